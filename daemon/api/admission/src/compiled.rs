//! A cache of compiled policies, bindings and webhook configurations.

use std::sync::Arc;

use hanse_base::id::Revision;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;

use hanse_api_http::cache::Cache;
use hanse_api_http::memory::tree_bytes;
use hanse_api_publication::copy::Origin;

/// Compiled configurations of one kind, by key and revision. A compiled configuration takes about as much memory as its
/// object, so the cache holds fewer large ones.
pub(crate) struct CompiledCache<T> {
    small: Cache<(Key, Revision), Arc<T>>,
    large: Cache<(Key, Revision), Arc<T>>,
}

impl<T> CompiledCache<T> {
    /// Creates an empty cache.
    pub(crate) fn new() -> Self {
        Self { small: Cache::new(SMALL_CACHED), large: Cache::new(LARGE_CACHED) }
    }

    /// All configurations of `resource` in a logical cluster, sorted by name.
    pub(crate) fn all(
        &self,
        state: &State,
        origin: &Origin,
        resource: &str,
        compile: impl Fn(&Key, &Object) -> T,
    ) -> Vec<Arc<T>> {
        let scope = origin.scope(resource);
        if state.count(&scope) == 0 {
            return Vec::new();
        }
        state.list(&scope, None).map(|(key, object)| self.get(key, object, &compile)).collect()
    }

    /// Returns one configuration, and compiles it on a cache miss.
    pub(crate) fn get(&self, key: &Key, object: &Object, compile: impl Fn(&Key, &Object) -> T) -> Arc<T> {
        let place = (key.clone(), object.revision());
        if let Some(known) = self.small.get(&place).or_else(|| self.large.get(&place)) {
            return known;
        }
        let compiled = Arc::new(compile(key, object));
        let cache = if object.bytes().len() <= SMALL_BYTES { &self.small } else { &self.large };
        cache.put_weighted(place, Arc::clone(&compiled), tree_bytes(&object.text()));
        compiled
    }
}

/// Above this, an object is large.
const SMALL_BYTES: usize = 32 * 1024;
/// The cache's capacity for small objects. Entries not used recently are evicted, and recompiled on their next use.
const SMALL_CACHED: usize = 4_096;
/// The cache's capacity for large objects.
const LARGE_CACHED: usize = 64;
