//! Retains recent events that have left the group's window, per logical cluster and resource. A busy tenant moves the
//! group's window quickly, but cannot evict its neighbours' events from here.
//!
//! When the events exceed their budget, the logical clusters that retain the most lose events, from their largest
//! resources. Time comes from the transactions' timestamps. No outcome of a transaction depends on the retained events.

use std::sync::Arc;

use hanse_base::id::Revision;
use imbl::{OrdMap, Vector};
use smol_str::SmolStr;

use super::Event;

/// Invariant: a topic has all of its events that have left the window and are newer than both `horizon` and its own
/// `lost`.
#[derive(Debug, Clone, Default)]
pub(super) struct Retained {
    horizon: Revision,
    /// The group's revision at some recent times, oldest first.
    marks: Vector<(u64, Revision)>,
    clusters: OrdMap<SmolStr, Arc<Vec<Topic>>>,
    topics: usize,
    bytes: usize,
}

/// One resource of one logical cluster.
#[derive(Debug, Clone, Default)]
struct Topic {
    resource: Arc<str>,
    /// The newest event that was dropped.
    lost: Revision,
    events: Vector<Arc<Event>>,
    bytes: usize,
}

impl Retained {
    pub(super) fn new(horizon: Revision) -> Self {
        Self { horizon, ..Self::default() }
    }

    /// Retains the event that has just left the window.
    pub(super) fn push(&mut self, event: Arc<Event>, bytes_max: usize) {
        if self.topics >= TOPICS_MAX {
            self.forget_up_to(event.revision);
        }
        if event.revision <= self.horizon {
            return;
        }
        let [resource, cluster, ..] = event.key.parts();
        let topics = Arc::make_mut(self.clusters.entry(cluster.into()).or_default());
        let at = topics.binary_search_by_key(&resource, |topic| &topic.resource).unwrap_or_else(|at| {
            topics.reserve_exact(1);
            topics.insert(at, Topic { resource: resource.into(), ..Topic::default() });
            self.topics += 1;
            at
        });
        self.bytes += weight(&event);
        topics[at].bytes += weight(&event);
        topics[at].events.push_back(event);
        if self.bytes > bytes_max {
            // Trimming visits every logical cluster, so it frees space for many events at once.
            self.trim(bytes_max - bytes_max / 16);
        }
    }

    /// Records the time of the transaction after `revision`, and drops expired events.
    pub(super) fn advance(&mut self, time_ms: u64, revision: Revision) {
        match self.marks.back() {
            // Some transactions carry no time.
            _ if time_ms == 0 => return,
            // A clock that was once far ahead must not stop expiry permanently.
            Some((last_ms, _)) if last_ms.saturating_sub(time_ms) > RETAINED_MS => self.marks.clear(),
            Some((last_ms, _)) if time_ms.saturating_sub(*last_ms) < MARK_INTERVAL_MS => return,
            _ => {}
        }
        self.marks.push_back((time_ms, revision));
        let mut horizon = self.horizon;
        while let Some(&(then_ms, then)) = self.marks.front()
            && time_ms.saturating_sub(then_ms) > RETAINED_MS
        {
            horizon = then;
            self.marks.pop_front();
        }
        if horizon > self.horizon {
            self.forget_up_to(horizon);
        }
    }

    /// A topic's events after the revision. If some are missing, returns the oldest available revision as the error.
    pub(super) fn after(
        &self,
        cluster: &str,
        resource: &str,
        revision: Revision,
    ) -> Result<impl Iterator<Item = &Arc<Event>> + use<'_>, Revision> {
        let topic =
            self.clusters.get(cluster).and_then(|topics| topics.iter().find(|topic| *topic.resource == *resource));
        let oldest = topic.map_or(self.horizon, |topic| topic.lost.max(self.horizon));
        if revision < oldest {
            return Err(oldest);
        }
        Ok(topic.into_iter().flat_map(move |Topic { events, .. }| {
            let (Ok(start) | Err(start)) = events.binary_search_by_key(&revision.next(), |event| event.revision);
            (start..events.len()).filter_map(|at| events.get(at))
        }))
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn check(&self) {
        let topics = || self.clusters.values().flat_map(|topics| topics.iter());
        for topic in topics() {
            assert_eq!(topic.bytes, topic.events.iter().map(|event| weight(event)).sum::<usize>());
            assert!(topic.events.iter().all(|event| event.revision > topic.lost.max(self.horizon)));
        }
        assert_eq!((self.topics, self.bytes), (topics().count(), topics().map(|topic| topic.bytes).sum()));
    }

    fn forget_up_to(&mut self, horizon: Revision) {
        (self.horizon, self.topics) = (horizon, 0);
        for (cluster, mut topics) in std::mem::take(&mut self.clusters) {
            Arc::make_mut(&mut topics).retain_mut(|topic| {
                while topic.events.front().is_some_and(|event| event.revision <= horizon) {
                    self.bytes -= topic.drop_oldest();
                }
                !topic.events.is_empty() || topic.lost > horizon
            });
            self.topics += topics.len();
            if !topics.is_empty() {
                self.clusters.insert(cluster, topics);
            }
        }
    }

    fn trim(&mut self, budget: usize) {
        let size = |topics: &[Topic]| topics.iter().map(|topic| topic.bytes).sum::<usize>();
        let share = fair_share(self.clusters.values().map(|topics| size(topics)).collect(), budget);
        for (cluster, topics) in self.clusters.clone().iter().filter(|(_, topics)| size(topics) > share) {
            let share = fair_share(topics.iter().map(|topic| topic.bytes).collect(), share);
            let mut topics = topics.to_vec();
            for topic in &mut topics {
                while topic.bytes > share {
                    self.bytes -= topic.drop_oldest();
                }
            }
            self.clusters.insert(cluster.clone(), Arc::new(topics));
        }
    }
}

impl Topic {
    /// Returns the bytes that it frees.
    fn drop_oldest(&mut self) -> usize {
        let Some(event) = self.events.pop_front() else { return 0 };
        self.lost = event.revision;
        self.bytes -= weight(&event);
        weight(&event)
    }
}

/// Max-min fairness: the largest cap under which all sizes together fit into the budget.
fn fair_share(mut sizes: Vec<usize>, mut budget: usize) -> usize {
    sizes.sort_unstable();
    for (done, size) in sizes.iter().enumerate() {
        let share = budget / (sizes.len() - done);
        if *size > share {
            return share;
        }
        budget -= size;
    }
    usize::MAX
}

/// The structs count, too: no other limit bounds the number of small events.
fn weight(event: &Event) -> usize {
    event.bytes() + size_of::<Event>() + size_of_val(&*event.object)
}

/// Longer than the minute between two bookmarks of a watch.
const RETAINED_MS: u64 = 75_000;
/// The interval at which expired events are dropped.
const MARK_INTERVAL_MS: u64 = 5_000;
/// The maximum number of topics with retained or recently dropped events. At the limit all retained events are dropped.
const TOPICS_MAX: usize = 262_144;
