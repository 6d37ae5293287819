//! Keeps the newest [`ScopeIndex`] of many scopes.

use std::sync::Arc;

use hanse_api_http::cache::Cache;
use hanse_store::index::{NewestIndex, ScopeIndex};
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;

/// The indexes of many scopes.
pub(crate) struct ScopeIndexes<T> {
    by_scope: Cache<Scope, Arc<NewestIndex<T>>>,
}

impl<T> ScopeIndexes<T> {
    /// An empty cache whose generations hold this many scopes.
    pub(crate) fn new(scopes: usize) -> Self {
        Self { by_scope: Cache::new(scopes) }
    }

    /// The index of a scope in a state. `read` is as for [`ScopeIndex::of`].
    pub(crate) fn of(
        &self,
        state: &State,
        scope: &Scope,
        read: impl Fn(&Key, &Object) -> (T, Vec<String>),
    ) -> ScopeIndex<T> {
        let (index, newest) = ScopeIndex::of(state, scope, || self.by_scope.get(scope), read);
        if let Some(newest) = newest {
            self.by_scope.put(scope.clone(), newest);
        }
        index
    }
}
