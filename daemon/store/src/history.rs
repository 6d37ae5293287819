//! The history window: the group's recent events, which serve watches and lists at past revisions.
//!
//! Each event takes the group's next revision, so the window is an array and a watch resumes by index. Only an arriving
//! workspace makes the revision jump. Recent events
//! that leave the window are retained per logical cluster and resource. A revision that neither covers is `Compacted`
//! (410 in the API).

mod retained;

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::Revision;
use imbl::Vector;

use crate::chunk::Pool;
use crate::event_kind::EventKind;
use crate::key::{Key, Scope};
use crate::object::{Draft, Object};
use retained::Retained;

/// One change of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The kind of change.
    pub kind: EventKind,
    /// The object's key.
    pub key: Key,
    /// The object as watchers see it. For a deletion, its last state with the deletion's revision.
    pub object: Arc<Object>,
    /// The previous object; `None` for a creation.
    pub previous: Option<Arc<Object>>,
    /// The group's revision after this event. No other event has it.
    pub revision: Revision,
    /// Whether the group was serving the logical cluster at that moment, and its deletion had not begun. Otherwise the
    /// change belongs to a move, to that deletion, or to an object of the system.
    pub is_in_live_cluster: bool,
}

impl Event {
    /// The event that stores a draft at the key. `None` when the draft has no gap for the revision.
    pub(crate) fn put(
        key: Key,
        draft: Draft,
        previous: Option<Arc<Object>>,
        revision: Revision,
        pool: &Pool,
    ) -> Option<Self> {
        let kind = if previous.is_some() { EventKind::Modified } else { EventKind::Added };
        let object = Object::announced(draft, revision, kind, pool, &key)?;
        Some(Self { kind, key, object: Arc::new(object), previous, revision, is_in_live_cluster: false })
    }

    /// The event that deletes the object at the key.
    pub(crate) fn deleted(key: Key, previous: Arc<Object>, revision: Revision, pool: &Pool) -> Self {
        let object = Arc::new(previous.farewell(revision, pool));
        Self { kind: EventKind::Deleted, key, object, previous: Some(previous), revision, is_in_live_cluster: false }
    }

    /// The event as one line of a watch: `{"type":"ADDED","object":{..}}` and a line feed. Watchers share it, unless the object has a skeleton.
    #[must_use]
    pub fn line(&self) -> Bytes {
        self.object.body.line(self.kind)
    }

    /// The bytes that count against the window's limit: the key, and the larger of both versions. The event keeps
    /// the previous version alive, which an earlier event counts only while it is in the window.
    fn bytes(&self) -> usize {
        let memory = |object: &Object| object.size() + usize::try_from(object.relations_memory()).unwrap_or(0);
        self.key.as_bytes().len() + memory(&self.object).max(self.previous.as_deref().map_or(0, memory))
    }
}

/// The requested revision is older than the window. The client must list again (410 in the API).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the past before revision {oldest} is compacted")]
pub struct Compacted {
    /// The oldest revision that is still available.
    pub oldest: Revision,
}

/// The window's limits. The oldest events are evicted first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryLimits {
    /// Number of events.
    pub history_events_max: usize,
    /// Their bytes, each counted once.
    pub history_bytes_max: usize,
    /// Bytes of recent events that are retained after they have left the window.
    pub retained_bytes_max: usize,
}

impl Default for HistoryLimits {
    fn default() -> Self {
        Self { history_events_max: 65_536, history_bytes_max: 64 << 20, retained_bytes_max: 64 << 20 }
    }
}

/// The history window. Invariant: it has all events of `oldest + 1 ..= newest`, and those above `jumped` have no gap.
#[derive(Debug, Clone)]
pub struct History {
    limits: HistoryLimits,
    oldest: Revision,
    newest: Revision,
    /// The target of the last [`History::jump`].
    jumped: Revision,
    events: Vector<Arc<Event>>,
    bytes: usize,
    retained: Retained,
}

impl History {
    /// An empty window that starts at the revision.
    #[must_use]
    pub fn new(oldest: Revision, limits: HistoryLimits) -> Self {
        Self {
            limits,
            oldest,
            newest: oldest,
            jumped: oldest,
            events: Vector::new(),
            bytes: 0,
            retained: Retained::new(oldest),
        }
    }

    /// Adds the next event.
    ///
    /// # Panics
    /// When its revision is not the next one.
    pub(crate) fn push(&mut self, event: Arc<Event>) {
        assert_eq!(event.revision, self.newest().next(), "events are consecutive in revision");
        self.newest = event.revision;
        self.bytes += event.bytes();
        self.events.push_back(event);
        while self.events.len() > self.limits.history_events_max || self.bytes > self.limits.history_bytes_max {
            let Some(event) = self.events.pop_front() else { break };
            self.bytes -= event.bytes();
            self.oldest = event.revision;
            self.retained.push(event, self.limits.retained_bytes_max);
        }
    }

    /// Evicts events up to a revision until the window has at most `bytes_max`, and retains as many bytes of them.
    pub(crate) fn shorten(&mut self, bytes_max: usize, up_to: Revision) {
        while self.bytes > bytes_max && self.events.front().is_some_and(|event| event.revision <= up_to) {
            let Some(event) = self.events.pop_front() else { break };
            self.bytes -= event.bytes();
            self.oldest = event.revision;
            self.retained.push(event, bytes_max.min(self.limits.retained_bytes_max));
        }
    }

    /// Raises the revision without an event, unless it is that high already. The window keeps its events.
    pub(crate) fn jump(&mut self, to: Revision) {
        if to > self.newest {
            (self.newest, self.jumped) = (to, to);
        }
    }

    /// Records the time of the next transaction.
    pub(crate) fn advance(&mut self, time_ms: u64) {
        self.retained.advance(time_ms, self.newest());
    }

    /// The oldest revision that is available in every scope.
    #[must_use]
    pub fn oldest(&self) -> Revision {
        self.oldest
    }

    /// The last event's revision, or the target of a later jump.
    #[must_use]
    pub fn newest(&self) -> Revision {
        self.newest
    }

    /// Bytes of the events, retained ones included, each counted once.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes + self.retained.bytes()
    }

    /// The limits.
    pub(crate) fn limits(&self) -> HistoryLimits {
        self.limits
    }

    /// The events after a revision, in order; none when the revision is the newest or lies in the future.
    ///
    /// # Errors
    /// The revision is older than the window.
    pub fn after(&self, revision: Revision) -> Result<impl Iterator<Item = &Arc<Event>>, Compacted> {
        if revision < self.oldest {
            return Err(Compacted { oldest: self.oldest });
        }
        let start = if revision >= self.jumped {
            let later = usize::try_from(self.newest.0.saturating_sub(revision.0)).unwrap_or(usize::MAX);
            self.events.len().saturating_sub(later)
        } else {
            let (Ok(start) | Err(start)) = self.events.binary_search_by_key(&revision.next(), |event| event.revision);
            start
        };
        Ok(self.events.focus().narrow(start..).into_iter())
    }

    /// Events after a revision, in order: a superset of the scope's events. For a scope within one logical cluster it
    /// reaches further back than [`History::after`].
    pub(crate) fn covering(
        &self,
        scope: &Scope,
        revision: Revision,
    ) -> Result<impl Iterator<Item = &Arc<Event>> + use<'_>, Compacted> {
        let cluster = scope.cluster.as_ref().filter(|_| revision < self.oldest);
        let retained = cluster.map(|cluster| self.retained.after(cluster.as_str(), &scope.resource, revision));
        let retained = retained.transpose().map_err(|oldest| Compacted { oldest: oldest.min(self.oldest) })?;
        let window = self.after(if retained.is_some() { self.oldest } else { revision })?;
        Ok(retained.into_iter().flatten().chain(window))
    }

    /// Checks the window's invariants.
    ///
    /// # Panics
    /// When one is broken.
    pub fn check(&self) {
        self.retained.check();
        assert!(self.retained.bytes() <= self.limits.retained_bytes_max);
        let mut revision = self.oldest;
        for event in &self.events {
            let has_no_gap = event.revision == revision.max(self.jumped).next();
            assert!(event.revision > revision && (event.revision <= self.jumped || has_no_gap), "events are in order");
            revision = event.revision;
            assert_eq!(event.object.revision(), revision, "an event's object has its revision");
            assert_eq!(event.kind == EventKind::Added, event.previous.is_none(), "what is added was not there");
        }
        assert_eq!(self.newest, revision.max(self.jumped));
        assert_eq!(self.bytes, self.events.iter().map(|event| event.bytes()).sum::<usize>());
        assert!(self.events.len() <= self.limits.history_events_max && self.bytes <= self.limits.history_bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use super::{Compacted, Event, History, HistoryLimits};
    use crate::chunk::Pool;
    use crate::key::Key;
    use crate::object::Draft;
    use bytes::Bytes;
    use hanse_base::id::{ClusterId, Revision};
    use std::sync::Arc;

    fn event(revision: u64) -> Arc<Event> {
        let key = Key::new("configmaps", &ClusterId::new("root").unwrap(), "default", "a").unwrap();
        let bytes = Bytes::from_static(br#"{"metadata":{"resourceVersion":""}}"#);
        let draft = Draft { bytes, revision_at: 32, ..Draft::default() };
        Arc::new(Event::put(key, draft, None, Revision(revision), &Pool::default()).unwrap())
    }

    fn revisions(history: &History, after: u64) -> Result<Vec<u64>, Compacted> {
        Ok(history.after(Revision(after))?.map(|event| event.revision.0).collect())
    }

    #[test]
    fn the_window_keeps_the_last_events_and_says_what_is_compacted() {
        let limits = HistoryLimits { history_events_max: 100, history_bytes_max: usize::MAX, retained_bytes_max: 0 };
        let mut history = History::new(Revision(1), limits);
        assert_eq!(revisions(&history, 1), Ok(vec![]));
        assert_eq!(revisions(&history, 0), Err(Compacted { oldest: Revision(1) }));
        for revision in 2..=1000 {
            history.push(event(revision));
            history.check();
        }
        assert_eq!(revisions(&history, 899), Err(Compacted { oldest: Revision(900) }));
        assert_eq!(revisions(&history, 900), Ok((901..=1000).collect()));
        assert_eq!(revisions(&history, 999), Ok(vec![1000]));
        assert_eq!(revisions(&history, 1000), Ok(vec![]));
        assert_eq!(revisions(&history, u64::MAX), Ok(vec![]));
    }

    #[test]
    fn a_jump_keeps_the_window_and_a_watch_resumes_on_either_side_of_it() {
        let limits = HistoryLimits { history_events_max: 5, history_bytes_max: usize::MAX, retained_bytes_max: 0 };
        let (mut history, mut all) = (History::new(Revision(1), limits), Vec::new());
        for (to, events) in [(0, 2), (10, 0), (20, 3), (21, 1), (40, 1), (50, 7)] {
            let before = history.newest();
            history.jump(Revision(to));
            assert_eq!(history.newest(), before.max(Revision(to)));
            for _event in 0..events {
                all.push(history.newest().next().0);
                history.push(event(history.newest().next().0));
            }
            history.check();
            let oldest = all.iter().rev().nth(5).copied().unwrap_or(1);
            for after in 0..60 {
                let later = all.iter().copied().filter(|revision| *revision > after).collect();
                let expected = if after < oldest { Err(Compacted { oldest: Revision(oldest) }) } else { Ok(later) };
                assert_eq!(revisions(&history, after), expected, "after {after}, with a jump to {to}");
            }
        }
    }

    #[test]
    fn watchers_share_the_line_of_a_large_object() {
        let object =
            |revision| format!(r#"{{"metadata":{{"resourceVersion":"{revision}"}},"data":"{}"}}"#, "x".repeat(20_000));
        let draft = Draft { bytes: object("").into(), revision_at: 32, ..Draft::default() };
        let large = Event::put(event(2).key.clone(), draft, None, Revision(2), &Pool::default()).unwrap();
        let line = large.line();
        assert_eq!(line, format!("{{\"type\":\"ADDED\",\"object\":{}}}\n", object("2")));
        assert_eq!(large.line().as_ptr(), line.as_ptr());
    }

    #[test]
    fn the_window_is_bounded_in_bytes_too() {
        let one = event(2).bytes();
        let limits = HistoryLimits { history_events_max: 100, history_bytes_max: one * 3, retained_bytes_max: 0 };
        let mut history = History::new(Revision(1), limits);
        for revision in 2..=9 {
            history.push(event(revision));
            history.check();
        }
        assert_eq!(revisions(&history, 6), Ok(vec![7, 8, 9]));
        assert!(revisions(&history, 5).is_err());
    }
}
