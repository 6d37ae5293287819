//! Indexes of the stored objects of one scope, each exact for the state that a reader has.
//!
//! An index is a persistent map, like the state. Its user keeps the newest one of a scope, and derives that of
//! another state from it: only the objects that differ are read again. Events name these objects. Without the events, a
//! comparison of revisions finds them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hanse_base::id::Revision;
use imbl::{OrdMap, OrdSet};

use crate::key::{Key, Scope};
use crate::object::Object;
use crate::state::State;

/// Skipping this many events costs about as much as comparing the revision of one object.
const EVENTS_PER_OBJECT: u64 = 16;
/// The number of changes by which a reader's state may be older than the newest index, and still need no comparison.
const RECENT_MAX: usize = 64;

/// A value for each object of a scope, and the objects by their terms. Cheap to clone.
#[derive(Debug)]
pub struct ScopeIndex<T> {
    entries: OrdMap<Key, Arc<Entry<T>>>,
    postings: OrdSet<Posting>,
}

/// A term and an object that has it. `None` serves only as the start of a range.
type Posting = (Arc<str>, Option<Key>);

#[derive(Debug)]
struct Entry<T> {
    revision: Revision,
    value: T,
    terms: Vec<Arc<str>>,
}

impl<T> Default for ScopeIndex<T> {
    fn default() -> Self {
        Self { entries: OrdMap::new(), postings: OrdSet::new() }
    }
}

impl<T> Clone for ScopeIndex<T> {
    fn clone(&self) -> Self {
        Self { entries: self.entries.clone(), postings: self.postings.clone() }
    }
}

impl<T> ScopeIndex<T> {
    /// The number of objects.
    pub fn count(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The number of all objects' terms.
    pub fn size(&self) -> usize {
        self.postings.len()
    }

    /// All values, in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.entries.values().map(|entry| &entry.value)
    }

    /// The objects that have a term, in the order of their keys.
    pub fn with<'a>(&'a self, term: &str) -> impl Iterator<Item = (&'a Key, &'a T)> + use<'a, T> {
        let term: Arc<str> = term.into();
        let first: Posting = (Arc::clone(&term), None);
        self.postings.range::<_, Posting>(first..).take_while(move |(own, _)| *own == term).filter_map(
            move |(_, key)| {
                let key = key.as_ref()?;
                Some((key, &self.entries.get(key)?.value))
            },
        )
    }

    /// The keys at which the scope differs from the index.
    fn compare(&self, state: &State, scope: &Scope) -> Vec<Key> {
        #[cfg(test)]
        tests::COMPARISONS.set(tests::COMPARISONS.get() + 1);
        let written = state
            .list(scope, None)
            .filter(|(key, object)| self.entries.get(*key).is_none_or(|entry| entry.revision != object.revision()));
        let deleted = self.entries.keys().filter(|key| state.get(key).is_none());
        written.map(|(key, _)| key).chain(deleted).cloned().collect()
    }

    /// Makes the entry of one key that of the state.
    fn refresh(&mut self, state: &State, key: &Key, read: &impl Fn(&Key, &Object) -> (T, Vec<String>)) {
        let object = state.get(key);
        if self.entries.get(key).map(|entry| entry.revision) == object.map(|object| object.revision()) {
            return;
        }
        if let Some(before) = self.entries.remove(key) {
            for term in &before.terms {
                let posting: Posting = (Arc::clone(term), Some(key.clone()));
                self.postings.remove(&posting);
            }
        }
        let Some(object) = object else { return };
        let (value, terms) = read(key, object);
        let terms: Vec<Arc<str>> = terms.into_iter().map(Arc::from).collect();
        for term in &terms {
            self.postings.insert((Arc::clone(term), Some(key.clone())));
        }
        self.entries.insert(key.clone(), Arc::new(Entry { revision: object.revision(), value, terms }));
    }
}

/// The newest known index of a scope.
#[derive(Debug)]
pub struct NewestIndex<T> {
    index: ScopeIndex<T>,
    /// The last change of the scope's resource that it reflects.
    changed: Revision,
    /// The highest revision at which it is known to be exact.
    checked: AtomicU64,
    /// All changes of the scope after `since`, in order.
    recent: Vec<(Revision, Key)>,
    since: Revision,
}

impl<T> NewestIndex<T> {
    /// The changes between the index and a later state. `None` if they are compacted, or too far apart.
    fn later(&self, state: &State, scope: &Scope) -> Option<Vec<(Revision, Key)>> {
        let checked = self.checked.load(Ordering::Relaxed);
        if state.revision().0.checked_sub(checked)? > EVENTS_PER_OBJECT * self.index.count() {
            return None;
        }
        let events = state.events_after(Revision(checked)).ok()?.filter(|event| scope.contains(&event.key));
        Some(events.map(|event| (event.revision, event.key.clone())).collect())
    }
}

impl<T> ScopeIndex<T> {
    /// The index of a scope in a state. `read` gives an object's value and terms. It must depend on nothing but its
    /// arguments, and be the same function in all calls for a scope. `newest` gives what the caller has kept for the
    /// scope. The second result replaces that.
    pub fn of(
        state: &State,
        scope: &Scope,
        newest: impl FnOnce() -> Option<Arc<NewestIndex<T>>>,
        read: impl Fn(&Key, &Object) -> (T, Vec<String>),
    ) -> (Self, Option<Arc<NewestIndex<T>>>) {
        let (count, now) = (state.count(scope), state.revision());
        if count == 0 {
            return (Self::default(), None);
        }
        let changed = match &scope.cluster {
            Some(cluster) => state.last_change(cluster, &scope.resource),
            None => state.newest_change(&scope.resource),
        };
        let newest = newest();
        let mut index = newest.as_ref().map(|newest| newest.index.clone()).unwrap_or_default();
        let mut known = None;
        if let Some(newest) = &newest {
            // A snapshot forgets the revision of a group's last deletion, so the count must agree, too.
            if newest.changed == changed && index.count() == count {
                newest.checked.fetch_max(now.0, Ordering::Relaxed);
                return (index, None);
            }
            if now.0 < newest.checked.load(Ordering::Relaxed) {
                let keys = if newest.since <= now {
                    newest.recent.iter().filter(|(at, _)| *at > now).map(|(_, key)| key.clone()).collect()
                } else {
                    index.compare(state, scope)
                };
                keys.iter().for_each(|key| index.refresh(state, key, &read));
                return (index, None);
            }
            if let Some(later) = newest.later(state, scope) {
                later.iter().for_each(|(_, key)| index.refresh(state, key, &read));
                known = Some((newest.since, newest.recent.iter().cloned().chain(later).collect::<Vec<_>>()));
            }
        }
        let (mut since, mut recent) = known.unwrap_or_else(|| {
            index.compare(state, scope).iter().for_each(|key| index.refresh(state, key, &read));
            (now, Vec::new())
        });
        let forgotten = recent.len().saturating_sub(RECENT_MAX.min(index.entries.len()));
        if let Some((last, _)) = recent.drain(..forgotten).next_back() {
            since = last;
        }
        recent.shrink_to_fit();
        let newest = NewestIndex { index: index.clone(), changed, checked: AtomicU64::new(now.0), recent, since };
        (index, Some(Arc::new(newest)))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::sync::Arc;

    use hanse_base::id::{ClusterId, GroupId};
    use serde_json::json;

    use super::{NewestIndex, ScopeIndex};
    use crate::history::HistoryLimits;
    use crate::home::Home;
    use crate::key::{Key, Scope};
    use crate::memory::MemoryHome;
    use crate::object::{Draft, Object};
    use crate::state::State;
    use crate::txn::{Operation, Outcome, Txn};

    thread_local! {
        /// The number of times that all objects of a scope were visited.
        pub(super) static COMPARISONS: Cell<u64> = const { Cell::new(0) };
    }

    /// Keeps the newest index of one scope.
    #[derive(Default)]
    struct Kept(RefCell<Option<Arc<NewestIndex<()>>>>);

    impl Kept {
        fn of(
            &self,
            state: &State,
            scope: &Scope,
            read: impl Fn(&Key, &Object) -> ((), Vec<String>),
        ) -> ScopeIndex<()> {
            let (index, newest) = ScopeIndex::of(state, scope, || self.0.borrow().clone(), read);
            if newest.is_some() {
                *self.0.borrow_mut() = newest;
            }
            index
        }
    }

    /// Gives the object of this number a colour, or deletes it.
    fn write(home: &MemoryHome, number: usize, colour: Option<&str>) -> Arc<State> {
        let key = Key::new("things", &ClusterId::new("system:test").unwrap(), "", &number.to_string()).unwrap();
        let operation = match Draft::of(&json!({"metadata": {"labels": {"colour": colour.unwrap_or_default()}}})) {
            Some(draft) if colour.is_some() => Operation::Put(key, draft),
            _ => Operation::Delete(key),
        };
        let outcomes = home.apply(&[Txn { time_ms: 0, preconditions: Vec::new(), operations: vec![operation] }]);
        assert!(matches!(outcomes[0], Outcome::Done { .. }), "{outcomes:?}");
        home.read_local()
    }

    fn colour(_: &Key, object: &Object) -> ((), Vec<String>) {
        ((), object.label("colour").into_iter().map(str::to_owned).collect())
    }

    #[test]
    fn an_index_is_exact_for_every_state_in_any_order() {
        for history_events_max in [3, 1_000] {
            let limits = HistoryLimits { history_events_max, ..HistoryLimits::default() };
            let home = MemoryHome::with_limits(GroupId::new("eu").unwrap(), limits);
            let (indexes, scope, mut states) = (Kept::default(), Scope::all("things"), Vec::new());
            for step in 0..300_usize {
                let state = write(&home, step % 13, [Some("red"), Some("blue"), Some("red"), None][step / 5 % 4]);
                states.push(state);
                for state in [step, step.saturating_sub(2), step / 2].map(|at| &states[at]) {
                    if step % 10 < 6 {
                        let red = state.list(&scope, None).filter(|(_, object)| object.label("colour") == Some("red"));
                        let index = indexes.of(state, &scope, colour);
                        assert!(index.with("red").map(|(key, _)| key).eq(red.map(|(key, _)| key)), "step {step}");
                        assert_eq!(index.count(), state.count(&scope));
                    }
                }
            }
        }
    }

    #[test]
    fn a_change_costs_one_read_also_for_a_reader_with_the_state_before() {
        let home = MemoryHome::new(GroupId::new("eu").unwrap());
        let (indexes, scope, reads) = (Kept::default(), Scope::all("things"), Cell::new(0));
        COMPARISONS.set(0);
        let red = |state: &State| {
            let counted = |key: &Key, object: &Object| {
                reads.set(reads.get() + 1);
                colour(key, object)
            };
            let index = indexes.of(state, &scope, counted);
            index.with("red").count()
        };
        for number in 0..200 {
            assert_eq!(red(&write(&home, number, Some("red"))), number + 1);
        }
        let (before, after) = (home.read_local(), write(&home, 7, Some("blue")));
        assert_eq!([red(&after), red(&before), red(&after)], [199, 200, 199]);
        assert_eq!((reads.get(), COMPARISONS.get()), (202, 1));
    }
}
