//! Shrinks an object's non-linearizable history to a small counterexample.
//!
//! Each step is sound: the shrunk history is invalid only if the whole history is.
//!
//! 1. Cut the end, at the earliest time that leaves the history invalid. Operations that start later are dropped, and
//!    those that complete later become unknown.
//! 2. Cut the start, at the latest such time. Operations that completed earlier are dropped, and the object's initial
//!    state is unknown.
//! 3. Drop reads and rejections, one after another. Drop a write only together with all operations that observed its
//!    value, and only if it is an update, so that the object's existence does not change. Conflicts are dropped with
//!    it, because it may have caused them.

use std::collections::HashSet;

use super::linear::{Budget, Call, Search, search};
use super::linearizable::{Part, Step, Violation};
use super::object::{Action, Cell, Ending, Object, Verb};
use super::pair::{Operation, Refusal};

/// The most searches for shrinking one violation. After that, the history shrunk so far is the evidence.
const SEARCHES_MAX: u32 = 3_000;
/// The budget of each search. A search that exceeds it counts as linearizable, so that the evidence is never false.
const BUDGET: Budget = Budget { steps_max: 200_000, memo_entries_max: 200_000 };

/// Builds the evidence for a non-linearizable subhistory. `stuck` is the call at which the search stopped.
pub(crate) fn smallest<'a>(part: &Part<'a>, stuck: usize) -> Violation<'a> {
    let mut shrinking = Shrinking { steps: part.steps.clone(), begin: Cell::Absent, searches: 0 };
    shrinking.cut_end();
    shrinking.cut_begin();
    shrinking.leave_out();
    let core = shrinking.steps.len();
    let operations = with_writers(&shrinking.steps, part);
    let what = match shrinking.last_word().or_else(|| part.steps.get(stuck).map(|(operation, _)| *operation)) {
        Some(operation) => format!(
            "no order of {core} operations explains what process {} saw of {:?} at index {}",
            serde_json::to_string(&operation.invoke.process).unwrap_or_default(),
            operation.invoke.f,
            operation.last().index,
        ),
        None => format!("no order explains {core} operations"),
    };
    Violation { what, operations }
}

/// Returns the steps' operations and, to help the reader, the writes of the observed values, which may have been cut
/// off.
fn with_writers<'a>(steps: &[Step<'a>], part: &Part<'a>) -> Vec<Operation<'a>> {
    let seen: HashSet<_> = steps
        .iter()
        .filter_map(|(_, call)| match call.action {
            Action::Read(seen) => seen.map(|(value, _)| value),
            Action::Write(..) => None,
        })
        .collect();
    let is_writer = |action: Action| match action {
        Action::Write(Verb::Create(value) | Verb::Update(value), ..) => seen.contains(&value),
        _ => false,
    };
    let writers = part.steps.iter().filter(|(_, call)| is_writer(call.action)).map(|(operation, _)| *operation);
    // `pair::evidence` removes the duplicates.
    steps.iter().map(|(operation, _)| *operation).chain(writers).collect()
}

struct Shrinking<'a> {
    steps: Vec<Step<'a>>,
    begin: Cell,
    searches: u32,
}

impl<'a> Shrinking<'a> {
    fn is_wrong(&mut self, steps: &[Step<'a>], begin: Cell) -> bool {
        if self.searches >= SEARCHES_MAX {
            return false;
        }
        self.searches += 1;
        let calls: Vec<Call<Action>> = steps.iter().map(|(_, call)| call.clone()).collect();
        matches!(search(&Object { begin }, &calls, BUDGET), Search::Violation { .. })
    }

    /// Returns the operation that completed last. Its result is the one that no order explains.
    fn last_word(&self) -> Option<Operation<'a>> {
        let ended = self.steps.iter().filter_map(|(operation, call)| Some((call.returned_ns?, *operation)));
        ended.max_by_key(|(returned_ns, _)| *returned_ns).map(|(_, operation)| operation)
    }

    fn cut_end(&mut self) {
        let mut ends: Vec<u64> = self.steps.iter().filter_map(|(_, call)| call.returned_ns).collect();
        ends.sort_unstable();
        let all = self.steps.clone();
        // Bisect for the earliest end at which the history is invalid. The full history is invalid.
        let (mut low, mut high) = (0, ends.len().saturating_sub(1));
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.is_wrong(&ended_by(&all, ends[middle]), Cell::Absent) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        if let Some(end) = ends.get(low) {
            self.keep_if_wrong(ended_by(&all, *end), Cell::Absent);
        }
    }

    fn cut_begin(&mut self) {
        let mut begins: Vec<u64> = self.steps.iter().map(|(_, call)| call.invoked_ns).collect();
        begins.sort_unstable();
        let all = self.steps.clone();
        // Bisect for the latest start at which the history is invalid. That may be the original start.
        let (mut low, mut high) = (0, begins.len());
        while low + 1 < high {
            let middle = usize::midpoint(low, high);
            if self.is_wrong(&begun_at(&all, begins[middle]), Cell::Anything) {
                low = middle;
            } else {
                high = middle;
            }
        }
        if let Some(begin) = begins.get(low) {
            self.keep_if_wrong(begun_at(&all, *begin), Cell::Anything);
        }
    }

    /// Drops halves, quarters, ... and single operations, as long as the rest stays invalid.
    fn leave_out(&mut self) {
        let mut size = self.steps.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            let mut shrunk = false;
            while from < self.steps.len() {
                let to = (from + size).min(self.steps.len());
                let rest = without(&self.steps, from..to);
                if rest.len() < self.steps.len() && self.keep_if_wrong(rest, self.begin) {
                    shrunk = true;
                } else {
                    from = to;
                }
            }
            if size == 1 && !shrunk {
                return;
            }
            size = (size / 2).max(1);
        }
    }

    fn keep_if_wrong(&mut self, steps: Vec<Step<'a>>, begin: Cell) -> bool {
        let wrong = self.is_wrong(&steps, begin);
        if wrong {
            (self.steps, self.begin) = (steps, begin);
        }
        wrong
    }
}

/// The steps as they were known at a time.
fn ended_by<'a>(steps: &[Step<'a>], end_ns: u64) -> Vec<Step<'a>> {
    let known = steps.iter().filter(|(_, call)| call.invoked_ns <= end_ns);
    let known = known.filter_map(|(operation, call)| {
        let pending = call.returned_ns.is_none_or(|returned_ns| returned_ns > end_ns);
        let action = match call.action {
            action if !pending => action,
            Action::Write(verb, expect, Ending::Done(revision) | Ending::Unknown(revision)) => {
                Action::Write(verb, expect, Ending::Unknown(revision))
            }
            Action::Read(_) | Action::Write(_, _, Ending::Refused(_)) => return None,
        };
        let returned_ns = call.returned_ns.filter(|_| !pending);
        Some((*operation, Call { invoked_ns: call.invoked_ns, returned_ns, action }))
    });
    known.collect()
}

/// Returns the steps from a given time on. A write in flight at that time stays, because it may take effect later.
fn begun_at<'a>(steps: &[Step<'a>], begin_ns: u64) -> Vec<Step<'a>> {
    let rest = steps.iter().filter(|(_, call)| call.returned_ns.is_none_or(|returned_ns| returned_ns >= begin_ns));
    let rest = rest.filter_map(|(operation, call)| {
        let action = match call.action {
            action if call.invoked_ns >= begin_ns => action,
            // The write may have taken effect before the cut, so it becomes optional.
            Action::Write(verb, expect, Ending::Done(revision) | Ending::Unknown(revision)) => {
                Action::Write(verb, expect, Ending::Unknown(revision))
            }
            Action::Read(_) | Action::Write(_, _, Ending::Refused(_)) => return None,
        };
        let returned_ns = call.returned_ns.filter(|_| call.invoked_ns >= begin_ns);
        Some((*operation, Call { invoked_ns: call.invoked_ns, returned_ns, action }))
    });
    rest.collect()
}

/// Drops the droppable steps of a range, and the steps that observed their values.
fn without<'a>(steps: &[Step<'a>], range: std::ops::Range<usize>) -> Vec<Step<'a>> {
    let mut values = HashSet::new();
    let mut revisions = HashSet::new();
    let mut left_out = HashSet::new();
    for (place, (_, call)) in steps.iter().enumerate().filter(|(place, _)| range.contains(place)) {
        match call.action {
            Action::Read(_) | Action::Write(_, _, Ending::Refused(_)) => {
                left_out.insert(place);
            }
            Action::Write(Verb::Update(value), _, Ending::Done(revision) | Ending::Unknown(revision)) => {
                left_out.insert(place);
                values.insert(value);
                revisions.extend(revision);
            }
            Action::Write(..) => {}
        }
    }
    // Drop the dependent steps too. If one of them cannot be dropped, drop nothing.
    for (place, (_, call)) in steps.iter().enumerate() {
        match call.action {
            Action::Read(Some((value, _))) if values.contains(&value) => {
                left_out.insert(place);
            }
            Action::Write(_, _, Ending::Refused(Refusal::Conflict)) if !values.is_empty() => {
                left_out.insert(place);
            }
            Action::Write(_, Some(expect), ending) if revisions.contains(&expect) && !left_out.contains(&place) => {
                if !matches!(ending, Ending::Refused(_)) {
                    return steps.to_vec();
                }
                left_out.insert(place);
            }
            _ => {}
        }
    }
    steps.iter().enumerate().filter(|(place, _)| !left_out.contains(place)).map(|(_, step)| step.clone()).collect()
}
