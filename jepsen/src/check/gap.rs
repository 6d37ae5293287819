//! Availability: the longest time in which clients sent requests and none succeeded.
//!
//! A gap starts when a client begins to wait and ends with a successful response for that logical cluster. Time without
//! requests does not count: when clients use many logical clusters in turn (`names`, `tree`) and have long moved on to
//! others, the gap ends with the last result. A rejection that reports the object's state (404, 409) counts neither as
//! waiting nor as success, because any daemon may have produced it. A fault's gap is the longest one that overlaps the
//! fault's window.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::pair::{Operation, operations};
use crate::history::{Kind, Op, Process};

/// A fault and the interval in which it was active.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    /// The name of the nemesis.
    pub fault: String,
    /// The fault's details, in the nemesis' own format.
    pub detail: String,
    /// The time when the fault started.
    pub begin_ns: u64,
    /// The time when the fault was undone, or the end of the history.
    pub end_ns: u64,
}

/// An interval without a successful response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Gap {
    /// The time when a client began to wait.
    pub begin_ns: u64,
    /// The time when a client got a successful response again.
    pub end_ns: u64,
}

/// The gaps of several faults of one kind, sorted by length.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Gaps(Vec<Duration>);

/// The availability measured in a run.
#[derive(Debug, Clone, Default)]
pub struct Availability {
    /// The longest gap for writes.
    pub write: Option<Gap>,
    /// The longest gap for reads.
    pub read: Option<Gap>,
    /// The write gap of each occurrence, by kind of fault.
    pub by_fault: BTreeMap<String, Gaps>,
}

/// Names of the operations that write.
const WRITES: [&str; 4] = ["create", "update", "delete", "move"];
/// Names of the operations that accept stale data or wait long. They do not measure availability.
const LOOSE: [&str; 4] = ["watch", "tree", "resolve", "converge"];
/// A client that has sent no request for this long has moved on to other logical clusters.
const QUIET_NS: u64 = 1_000_000_000;

impl Gap {
    /// Returns the length of the gap.
    #[must_use]
    pub fn length(&self) -> Duration {
        Duration::from_nanos(self.end_ns.saturating_sub(self.begin_ns))
    }
}

impl Gaps {
    /// Returns the number of gaps.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the gap at this percentile (nearest rank).
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        let place = (self.0.len() * percent).div_ceil(100).max(1) - 1;
        self.0.get(place).copied()
    }

    /// Returns the longest gap.
    #[must_use]
    pub fn max(&self) -> Option<Duration> {
        self.0.last().copied()
    }

    /// Adds a gap.
    pub fn add(&mut self, length: Duration) {
        let place = self.0.partition_point(|own| *own <= length);
        self.0.insert(place, length);
    }
}

/// Lists the faults of a history in the order of their start.
///
/// A nemesis named `kill` records `invoke` and `info` of `start-kill`, with the details of the fault, and of
/// `stop-kill` when it undoes the fault. It records `fail` if it did nothing. `heal` undoes every fault.
#[must_use]
pub fn windows(history: &[Op]) -> Vec<Window> {
    let mut windows: Vec<Window> = Vec::new();
    let mut open: BTreeMap<&str, usize> = BTreeMap::new();
    let mut begun: BTreeMap<&str, u64> = BTreeMap::new();
    for op in history.iter().filter(|op| op.process == Process::NEMESIS) {
        if let Some(fault) = op.f.strip_prefix("start-") {
            match op.kind {
                Kind::Invoke => drop(begun.insert(fault, op.time_ns)),
                Kind::Fail => drop(begun.remove(fault)),
                Kind::Info | Kind::Ok => {
                    let begin_ns = begun.remove(fault).unwrap_or(op.time_ns);
                    open.insert(fault, windows.len());
                    windows.push(Window { fault: fault.to_owned(), detail: detail(op), begin_ns, end_ns: u64::MAX });
                }
            }
        } else if op.kind != Kind::Invoke {
            let undone = op.f.strip_prefix("stop-");
            let is_undone = |fault: &str| undone == Some(fault) || op.f == "heal";
            open.retain(|fault, place| {
                if is_undone(fault) {
                    windows[*place].end_ns = op.time_ns;
                }
                !is_undone(fault)
            });
        }
    }
    let end = history.last().map_or(0, |op| op.time_ns);
    for window in &mut windows {
        window.end_ns = window.end_ns.min(end);
    }
    windows
}

/// Describes a fault and its targets.
fn detail(op: &Op) -> String {
    let targets: Vec<&str> = op.value["targets"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let leader = if op.value["leader"] == true { ", a leader" } else { "" };
    match op.value["fault"].as_str() {
        Some(fault) => format!("{fault}: {}{leader}", targets.join(", ")),
        None if op.value.is_null() => String::new(),
        None => op.value.to_string(),
    }
}

/// Measures a history.
#[must_use]
pub fn availability(history: &[Op]) -> Availability {
    let operations = operations(history);
    let strict = |operation: &&Operation<'_>| !LOOSE.contains(&operation.invoke.f.as_str());
    let (writes, reads): (Vec<Operation<'_>>, Vec<Operation<'_>>) =
        operations.iter().filter(strict).copied().partition(|operation| WRITES.contains(&operation.invoke.f.as_str()));
    let (writes, reads) = (gaps(&writes), gaps(&reads));
    let longest = |gaps: &[Gap]| gaps.iter().max_by_key(|gap| gap.length()).copied();
    let mut by_fault: BTreeMap<String, Gaps> = BTreeMap::new();
    for window in windows(history) {
        let touching = writes.iter().filter(|gap| gap.begin_ns <= window.end_ns && gap.end_ns >= window.begin_ns);
        let own = touching.map(Gap::length).max().unwrap_or_default();
        by_fault.entry(window.fault).or_default().add(own);
    }
    Availability { write: longest(&writes), read: longest(&reads), by_fault }
}

/// Computes the gaps between successful responses, for each logical cluster.
fn gaps(operations: &[Operation<'_>]) -> Vec<Gap> {
    let mut clusters: BTreeMap<&str, Vec<&Operation<'_>>> = BTreeMap::new();
    for operation in operations {
        clusters.entry(operation.invoke.cluster.as_deref().unwrap_or_default()).or_default().push(operation);
    }
    let mut gaps = Vec::new();
    for mut operations in clusters.into_values() {
        operations.sort_by_key(|operation| operation.last().time_ns);
        let mut answered_ns: Option<u64> = None;
        // The earliest invocation among the operations that have completed since.
        let mut waiting_ns = u64::MAX;
        let mut heard_ns = 0;
        for operation in operations.into_iter().filter(|operation| operation.refusal().is_none()) {
            let since = |waiting_ns: u64| answered_ns.map_or(waiting_ns, |answered_ns| answered_ns.max(waiting_ns));
            if waiting_ns != u64::MAX && operation.invoke.time_ns > heard_ns + QUIET_NS {
                gaps.push(Gap { begin_ns: since(waiting_ns), end_ns: heard_ns });
                waiting_ns = u64::MAX;
            }
            heard_ns = operation.last().time_ns;
            waiting_ns = waiting_ns.min(operation.invoke.time_ns);
            if operation.is_ok() {
                let end_ns = operation.last().time_ns;
                gaps.push(Gap { begin_ns: since(waiting_ns), end_ns });
                (answered_ns, waiting_ns) = (Some(end_ns), u64::MAX);
            }
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::{Gap, availability, windows};
    use crate::check::sample::History;
    use crate::history::{Kind, Process};

    fn nemesis(history: &mut History, at: u64, kind: Kind, f: &str) {
        history.push(0, at, kind, f).process = Process::NEMESIS;
    }

    fn history() -> History {
        let mut history = History::default();
        history.whole("create", "k", 0, 10, json!(1), 5);
        nemesis(&mut history, 20, Kind::Invoke, "start-kill");
        nemesis(&mut history, 25, Kind::Info, "start-kill");
        history.begin(1, 30, "update", "k", json!(2));
        history.fail(1, 40, "503 ServiceUnavailable");
        history.whole("read", "k", 50, 60, json!(1), 5);
        history.whole("update", "k", 90, 130, json!(3), 6);
        nemesis(&mut history, 140, Kind::Info, "stop-kill");
        // Nobody asks for a long time.
        history.whole("update", "k", 5_000, 5_010, json!(4), 7);
        history
    }

    #[test]
    fn a_gap_is_a_time_in_which_somebody_waits() {
        let availability = availability(&history().sorted());
        assert_eq!(availability.write, Some(Gap { begin_ns: 30, end_ns: 130 }));
        assert_eq!(availability.read, Some(Gap { begin_ns: 50, end_ns: 60 }));
        let kill = &availability.by_fault["kill"];
        assert_eq!((kill.count(), kill.percentile(50), kill.max()), (1, kill.max(), Some(Duration::from_nanos(100))));
    }

    #[test]
    fn who_asks_no_more_and_who_is_told_what_there_is_do_not_wait() {
        const SECOND: u64 = 1_000_000_000;
        let mut history = History::default();
        history.whole("move", "k", 0, SECOND, json!(1), 5);
        history.begin(1, 2 * SECOND, "move", "k", json!(2));
        history.fail(1, 3 * SECOND, "503 ServiceUnavailable");
        history.begin(2, 3 * SECOND, "move", "k", json!(2));
        history.fail(2, 4 * SECOND, "503 ServiceUnavailable");
        // Refused by whoever was asked, out of reach or not.
        history.begin(1, 7 * SECOND, "move", "k", json!(2));
        history.fail(1, 8 * SECOND, "409 AlreadyExists: it is there");
        history.whole("move", "k", 40 * SECOND, 41 * SECOND, json!(3), 6);
        let write = availability(&history.clone().sorted()).write;
        assert_eq!(write, Some(Gap { begin_ns: 2 * SECOND, end_ns: 4 * SECOND }));
        // Who goes on asking waits.
        for at in 4..40 {
            history.begin(3, at * SECOND, "move", "k", json!(3));
            history.fail(3, (at + 1) * SECOND, "503 ServiceUnavailable");
        }
        let write = availability(&history.sorted()).write;
        assert_eq!(write, Some(Gap { begin_ns: 2 * SECOND, end_ns: 41 * SECOND }));
    }

    #[test]
    fn faults_are_there_from_their_beginning_until_they_are_undone() {
        let mut history = history();
        nemesis(&mut history, 200, Kind::Info, "start-partition");
        nemesis(&mut history, 210, Kind::Info, "start-pause");
        nemesis(&mut history, 215, Kind::Invoke, "start-disk");
        nemesis(&mut history, 216, Kind::Fail, "start-disk");
        nemesis(&mut history, 220, Kind::Info, "stop-pause");
        nemesis(&mut history, 230, Kind::Info, "stop-partition");
        nemesis(&mut history, 240, Kind::Info, "start-slow");
        nemesis(&mut history, 250, Kind::Info, "heal");
        let windows: Vec<(String, u64, u64)> = windows(&history.sorted())
            .into_iter()
            .map(|window| (window.fault, window.begin_ns, window.end_ns))
            .collect();
        let expected = [("kill", 20, 140), ("partition", 200, 230), ("pause", 210, 220), ("slow", 240, 250)];
        assert_eq!(windows, expected.map(|(fault, begin, end)| (fault.to_owned(), begin, end)));
    }

    #[test]
    fn percentiles_are_values_that_were_measured() {
        let mut gaps = super::Gaps::default();
        assert_eq!(gaps.percentile(50), None);
        for length in (1..=50).rev() {
            gaps.add(Duration::from_millis(length));
        }
        let percentile = |percent| gaps.percentile(percent).map(|length| length.as_millis());
        assert_eq!((percentile(50), percentile(99), percentile(100)), (Some(25), Some(50), Some(50)));
    }
}
