//! Deletes Events an hour after their last write, as upstream does (there, each write renews the lease of the event's
//! key). The time of the last write is taken from the timestamps in the object.
//!
//! A scan compares each event's revision with that of the previous scan, and parses only new and changed events. Their
//! deadlines are kept in time order. A scan runs when the next event is due, but at most once a minute and at least
//! once in ten minutes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hanse_base::id::Revision;
use hanse_schema::time::{Moment, Precision};
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;

use crate::arrival::is_away;
use crate::object::parse;
use crate::task::{Now, Step, Task};

/// How long an event is kept after it was last written.
pub(crate) const EVENT_KEPT_MS: u64 = 3_600_000;
/// Minimum interval between two scans.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum interval between two scans while there are events: a new event may carry an old timestamp.
const LOOK_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// An event that is due while its logical cluster is in transit is examined again after this time.
const AWAY_POSTPONED_MS: u64 = 600_000;
/// Maximum number of events that one step compares before it yields to other items.
const SLICE_EVENTS_MAX: usize = 10_000;

/// Group-resource of events; those of `events.k8s.io` are the same objects.
const EVENTS: &str = "events";

/// The deletion deadlines of events.
///
/// Invariant: `deadlines` has exactly the entries of `by_key`, ordered by time.
#[derive(Debug, Default)]
pub(crate) struct Expiry {
    by_key: BTreeMap<Key, u64>,
    deadlines: BTreeSet<(u64, Key)>,
    /// Every event up to this revision has been parsed.
    parsed: Revision,
    look: Option<ExpiryScan>,
}

/// A scan in progress.
#[derive(Debug)]
struct ExpiryScan {
    after: Option<Key>,
    /// The revision at the start of the scan. Later changes are left to the next scan.
    up_to: Revision,
    ended: bool,
}

impl Expiry {
    /// Whether the group has any events.
    pub(crate) fn is_needed(state: &State) -> bool {
        state.count(&events()) > 0
    }

    /// The next step.
    pub(crate) fn step(&mut self, state: &State, task: &Task, now: Now) -> Step {
        let look = self.look.get_or_insert_with(|| ExpiryScan { after: None, up_to: state.revision(), ended: false });
        if !look.ended {
            let scope = events();
            let mut seen = 0;
            let mut changed = Vec::new();
            for (key, object) in state.list(&scope, look.after.as_ref()).take(SLICE_EVENTS_MAX) {
                seen += 1;
                look.after = Some(key.clone());
                if object.revision() > self.parsed {
                    changed.push((key.clone(), deadline(object, now.wall_ms)));
                }
            }
            look.ended = seen < SLICE_EVENTS_MAX;
            if look.ended {
                self.parsed = look.up_to;
            }
            changed.into_iter().for_each(|(key, deadline)| self.set(key, deadline));
            return Step::Again;
        }
        self.reap(state, task, now)
    }

    /// Deletes the events that are due. An entry stays until its event is seen to be gone, so a refused transaction
    /// loses nothing.
    fn reap(&mut self, state: &State, task: &Task, now: Now) -> Step {
        let mut batch = task.batch();
        let (mut gone, mut away) = (Vec::new(), Vec::new());
        for (deadline, key) in &self.deadlines {
            if *deadline > now.wall_ms || batch.is_full() {
                break;
            }
            match state.get(key) {
                Some(_) if is_away(state, &key.cluster()) => away.push(key.clone()),
                // The event changed after it was parsed: the next scan handles it.
                Some(event) if event.revision() > self.parsed => {}
                Some(event) => batch.delete(key, event),
                None => gone.push(key.clone()),
            }
        }
        for key in away {
            self.set(key, now.wall_ms.saturating_add(AWAY_POSTPONED_MS));
        }
        for key in gone {
            if let Some(deadline) = self.by_key.remove(&key) {
                self.deadlines.remove(&(deadline, key));
            }
        }
        if !batch.is_empty() {
            return Step::Submit(batch.into_txn(now.wall_ms));
        }
        self.look = None;
        match self.deadlines.first() {
            None => Step::Gone,
            Some((deadline, _)) => {
                let wait = Duration::from_millis(deadline.saturating_sub(now.wall_ms));
                Step::Later(wait.clamp(LOOK_INTERVAL, LOOK_INTERVAL_MAX))
            }
        }
    }

    fn set(&mut self, key: Key, deadline: u64) {
        if let Some(old) = self.by_key.insert(key.clone(), deadline) {
            self.deadlines.remove(&(old, key.clone()));
        }
        self.deadlines.insert((deadline, key));
    }
}

fn events() -> Scope {
    Scope { resource: EVENTS.to_owned(), cluster: None, namespace: None }
}

/// An event's deadline: an hour after its latest timestamp, including those in `managedFields`. A future or missing
/// time counts as now.
fn deadline(event: &Object, now_ms: u64) -> u64 {
    let event = parse(&event.bytes());
    let times = [
        (&event["lastTimestamp"], Precision::Seconds),
        (&event["series"]["lastObservedTime"], Precision::Micros),
        (&event["eventTime"], Precision::Micros),
        (&event["metadata"]["creationTimestamp"], Precision::Seconds),
    ];
    let writes = event["metadata"]["managedFields"].as_array().into_iter().flatten();
    let writes = writes.map(|entry| (&entry["time"], Precision::Seconds));
    let last = times.into_iter().chain(writes).filter_map(|(value, precision)| read_time(value, precision)).max();
    last.unwrap_or(now_ms).min(now_ms).saturating_add(EVENT_KEPT_MS)
}

fn read_time(value: &Value, precision: Precision) -> Option<u64> {
    let moment = Moment::parse(value.as_str()?, precision).ok().filter(|moment| !moment.is_zero())?;
    u64::try_from(moment.unix_ms()).ok()
}
