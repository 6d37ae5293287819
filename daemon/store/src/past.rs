//! Reconstructs the state at an earlier revision from the newest state and the history window. Paginated lists
//! (`continue`) and `resourceVersionMatch=Exact` use it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::sync::Arc;

use hanse_base::id::Revision;

use crate::event_kind::EventKind;
use crate::history::Compacted;
use crate::key::{Key, Scope};
use crate::object::Object;
use crate::state::State;

/// About as many events can be skipped in the time that parsing one object takes.
const EVENTS_PER_OBJECT: u64 = 64;

impl State {
    /// The keys in the scopes whose objects were created, changed or deleted after the revision.
    ///
    /// Scans the events since the revision. Returns `None` if the window has lost some of them, or if they are so many
    /// that reading all objects of the scopes costs less.
    #[must_use]
    pub fn changed_keys(&self, scopes: &[Scope], after: Revision) -> Option<BTreeSet<&Key>> {
        let objects: u64 = scopes.iter().map(|scope| self.count(scope) + 1).sum();
        let prefixes: Vec<Vec<u8>> = scopes.iter().map(Scope::prefix).collect();
        let mut keys = BTreeSet::new();
        for (event, scanned) in self.events_after(after).ok()?.zip(0_u64..) {
            if scanned == objects * EVENTS_PER_OBJECT {
                return None;
            }
            let key = &event.key;
            if scopes
                .iter()
                .zip(&prefixes)
                .any(|(scope, prefix)| key.as_bytes().starts_with(prefix) && scope.contains(key))
            {
                keys.insert(key);
            }
        }
        Some(keys)
    }

    /// The object at the key as of the revision. A future revision reads the newest state.
    ///
    /// Scans the events since the revision.
    ///
    /// # Errors
    /// The revision is older than the window.
    pub fn get_at(&self, key: &Key, revision: Revision) -> Result<Option<Arc<Object>>, Compacted> {
        let scope = Scope { resource: key.resource().to_owned(), cluster: Some(key.cluster()), namespace: None };
        let changed = self.history.covering(&scope, revision)?.find(|event| event.key == *key);
        Ok(changed.map_or_else(|| self.get(key).cloned(), |event| event.previous.clone()))
    }

    /// The number of objects in the scope at the revision. `None` when the revision is older than the window.
    #[must_use]
    pub fn count_at(&self, scope: &Scope, revision: Revision) -> Option<u64> {
        let since = self.history.covering(scope, revision).ok()?.filter(|event| scope.contains(&event.key));
        let lost =
            since.map(|event| i64::from(event.kind == EventKind::Deleted) - i64::from(event.kind == EventKind::Added));
        self.count(scope).checked_add_signed(lost.sum())
    }

    /// At most `limit` objects of the scope as of the revision, in key order, starting after `after`. A future revision
    /// reads the newest state.
    ///
    /// Scans the events since the revision.
    ///
    /// # Errors
    /// The revision is older than the window.
    pub fn list_at(
        &self,
        scope: &Scope,
        revision: Revision,
        after: Option<&Key>,
        limit: usize,
    ) -> Result<Vec<(Key, Arc<Object>)>, Compacted> {
        // A key's first event after the revision has the object as of the revision.
        let mut before = BTreeMap::new();
        for event in self.history.covering(scope, revision)? {
            if scope.contains(&event.key)
                && after.is_none_or(|after| event.key > *after)
                && let Entry::Vacant(entry) = before.entry(&event.key)
            {
                entry.insert(event.previous.as_ref());
            }
        }
        let was = Merged { now: self.list(scope, after).peekable(), before: before.into_iter().peekable() };
        Ok(was.take(limit).map(|(key, object)| (key.clone(), Arc::clone(object))).collect())
    }
}

/// Merges two sequences in key order. For a key in both, `before` wins.
struct Merged<N: Iterator, B: Iterator> {
    now: Peekable<N>,
    before: Peekable<B>,
}

impl<'a, N, B> Iterator for Merged<N, B>
where
    N: Iterator<Item = (&'a Key, &'a Arc<Object>)>,
    B: Iterator<Item = (&'a Key, Option<&'a Arc<Object>>)>,
{
    type Item = (&'a Key, &'a Arc<Object>);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let unchanged = match (self.now.peek(), self.before.peek()) {
                (Some((now, _)), Some((before, _))) => now < before,
                (now, _) => now.is_some(),
            };
            if unchanged {
                return self.now.next();
            }
            let (key, was) = self.before.next()?;
            self.now.next_if(|(now, _)| *now == key);
            if let Some(object) = was {
                return Some((key, object));
            }
        }
    }
}
