//! Checks the history of one workspace that moves between regions.
//!
//! A move gives every object a new `resourceVersion` and changes nothing else. [`check`] tests that:
//!
//! - **rising**: a request that begins after another has ended sees no lower revision of an object
//! - **once**: a value is written, and is an event, at the lowest of its revisions only
//! - **moved**: each further revision of a value takes a move of its own, between the sights of the two
//! - **live**: a DELETED event has a deletion of that value that did not fail
//!
//! It also returns the history as it would be without moves, for the other checkers: each value has its first revision
//! everywhere. A write that got 409 loses its precondition only if a move may have outdated that revision.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::pair::{Operation, Refusal, evidence, operations};
use super::watch::{End, Event, Stream};
use crate::gap::quantile;
use crate::history::{Kind, Op};
use crate::verdict::{Check, Status};

/// The checker's name.
pub const NAME: &str = "moves";
/// The operation that moves the workspace. The value of its `ok` has `copying_ns`, the last time at which the source
/// was seen copying, and `error`, a failed or wrong response about its state.
pub const MOVE: &str = "move";
/// A watch of another workspace. It is `ok` if it lasts until the end of the run.
pub const BYSTANDER: &str = "bystander";

type Violation<'a> = (String, Vec<Operation<'a>>);

/// How an operation learned of a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It has written the value.
    Wrote,
    /// The object had the revision at some time during the operation.
    Read,
    /// An event, which may arrive at any later time.
    Event,
}

type Sight<'a> = (Role, Operation<'a>);
/// The sights of one value, by revision.
type Revisions<'a> = BTreeMap<u64, Vec<Sight<'a>>>;

/// All revisions that clients saw.
#[derive(Default)]
struct Versions<'a> {
    /// By key, by the text of the value, and by revision.
    objects: BTreeMap<String, BTreeMap<String, Revisions<'a>>>,
    /// The text of the value of a key at a revision.
    values: HashMap<(String, u64), String>,
    /// The earliest and the latest time of each move that may have happened, sorted by the latter.
    moves: Vec<(u64, u64)>,
    broken: Option<Violation<'a>>,
}

/// Checks the revisions of a history. Also returns the history without the effects of its moves.
#[must_use]
pub fn check(history: &[Op]) -> (Check, Vec<Op>) {
    let operations = operations(history);
    let versions = Versions::of(&operations);
    let check = match versions.check(&operations) {
        Ok(renewed) => {
            let moves = versions.moves.len();
            let summary =
                format!("{renewed} new revisions of unchanged objects, each explained by one of {moves} moves");
            Check::new(NAME, if renewed == 0 { Status::Unproven } else { Status::Ok }, summary)
        }
        Err(violation) => failed(NAME, violation),
    };
    (check, versions.unmoved(history, &operations))
}

fn failed(name: &str, (summary, operations): Violation<'_>) -> Check {
    Check { name: name.to_owned(), status: Status::Failed, summary, evidence: evidence(operations) }
}

fn is_write(op: &Op) -> bool {
    matches!(op.f.as_str(), "create" | "update" | "delete")
}

fn key(op: &Op) -> &str {
    op.key.as_deref().unwrap_or_default()
}

/// The stream of a record that ends a watch.
fn stream(op: &Op) -> Option<Stream> {
    (op.f == "watch" && op.kind == Kind::Ok).then(|| serde_json::from_value(op.value.clone()).ok()).flatten()
}

impl<'a> Versions<'a> {
    fn of(operations: &[Operation<'a>]) -> Self {
        let mut versions = Self::default();
        for operation in operations {
            if operation.invoke.f == MOVE && operation.outcome() != Kind::Fail {
                versions.moves.push((operation.invoke.time_ns, operation.returned_ns().unwrap_or(u64::MAX)));
            } else if operation.is_ok() {
                versions.learn(*operation);
            }
        }
        versions.moves.sort_unstable_by_key(|(_, end)| *end);
        // A write that met its precondition has seen that revision.
        for write in operations.iter().filter(|write| is_write(write.invoke) && write.is_ok()) {
            let (key, Some(expect)) = (key(write.invoke), write.invoke.revision) else { continue };
            if let Some(value) = versions.value(key, expect).cloned() {
                versions.add(key, value, expect, (Role::Read, *write));
            }
        }
        versions
    }

    fn learn(&mut self, operation: Operation<'a>) {
        let (invoke, end) = (operation.invoke, operation.last());
        match (invoke.f.as_str(), end.revision) {
            ("create" | "update", Some(revision)) => {
                self.add(key(invoke), invoke.value.to_string(), revision, (Role::Wrote, operation));
            }
            ("read", Some(revision)) => self.add(key(invoke), end.value.to_string(), revision, (Role::Read, operation)),
            ("list", _) => {
                for (key, item) in end.value.as_object().into_iter().flatten() {
                    if let Some(revision) = item[1].as_u64() {
                        self.add(key, item[0].to_string(), revision, (Role::Read, operation));
                    }
                }
            }
            _ => {
                let Some(stream) = stream(end) else { return };
                let initial = stream.mark.map_or(0, |(count, _)| count);
                for (place, Event(word, key, value, revision)) in stream.events.iter().enumerate() {
                    if word != "DELETED" {
                        let role = if place < initial { Role::Read } else { Role::Event };
                        self.add(key, value.to_string(), *revision, (role, operation));
                    }
                }
            }
        }
    }

    fn add(&mut self, key: &str, value: String, revision: u64, sight: Sight<'a>) {
        let known = self.values.entry((key.to_owned(), revision)).or_insert_with(|| value.clone());
        if *known != value {
            self.broken = Some((format!("once: {key:?} at {revision} is both {known} and {value}"), vec![sight.1]));
        }
        let revisions = self.objects.entry(key.to_owned()).or_default().entry(value).or_default();
        revisions.entry(revision).or_default().push(sight);
    }

    fn value(&self, key: &str, revision: u64) -> Option<&String> {
        self.values.get(&(key.to_owned(), revision))
    }

    /// All revisions of the value that a key has at one.
    fn revisions(&self, key: &str, revision: u64) -> Option<&Revisions<'a>> {
        self.objects.get(key)?.get(self.value(key, revision)?)
    }

    fn first(&self, key: &str, revision: u64) -> u64 {
        self.revisions(key, revision).and_then(|revisions| revisions.keys().next().copied()).unwrap_or(revision)
    }

    /// Returns the number of revisions that moves have given.
    fn check(&self, operations: &[Operation<'a>]) -> Result<usize, Violation<'a>> {
        if let Some(broken) = &self.broken {
            return Err(broken.clone());
        }
        let mut renewed = 0;
        for (key, values) in &self.objects {
            rising(key, values.values().flatten())?;
            for revisions in values.values() {
                self.moved(key, revisions)?;
                renewed += revisions.len() - 1;
            }
        }
        self.live(operations).map(|()| renewed)
    }

    /// The rules `once` and `moved`, for the revisions of one value.
    fn moved(&self, key: &str, revisions: &Revisions<'a>) -> Result<(), Violation<'a>> {
        let mut used = HashSet::new();
        for ((old, before), (new, after)) in revisions.iter().zip(revisions.iter().skip(1)) {
            if let Some((_, again)) = after.iter().find(|(role, _)| *role != Role::Read) {
                let what = format!("once: the value of {key:?} at {old} is written again at {new}");
                return Err((what, before.iter().take(1).map(|(_, by)| *by).chain([*again]).collect()));
            }
            let last = latest(before);
            let next = after.iter().map(|(_, by)| *by).min_by_key(|by| by.last().time_ns);
            let (from, to) = (last.map_or(0, |by| by.invoke.time_ns), next.map_or(0, |by| by.last().time_ns));
            // The move that ends first leaves the most for later revisions.
            if !self.between(from, to).any(|number| used.insert(number)) {
                let what = format!("moved: {key:?} went from {old} to {new} without a write or a move");
                return Err((what, last.into_iter().chain(next).collect()));
            }
        }
        Ok(())
    }

    /// The numbers of the moves that may have happened between two times.
    fn between(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = usize> {
        let moves = self.moves.iter().enumerate();
        moves.filter_map(move |(number, (begin, end))| (*begin <= to_ns && *end >= from_ns).then_some(number))
    }

    /// The rule `live`. Every deletion of the workload has a precondition.
    fn live(&self, operations: &[Operation<'a>]) -> Result<(), Violation<'a>> {
        let deletions = operations.iter().filter(|it| it.invoke.f == "delete" && it.outcome() != Kind::Fail);
        let deleted: HashSet<(String, String)> = deletions
            .filter_map(|it| {
                Some((key(it.invoke).to_owned(), self.value(key(it.invoke), it.invoke.revision?)?.clone()))
            })
            .collect();
        for operation in operations {
            let events = stream(operation.last()).map(|stream| stream.events).unwrap_or_default();
            for Event(word, key, value, revision) in events {
                if word == "DELETED" && !deleted.contains(&(key.clone(), value.to_string())) {
                    let what = format!("live: {key:?} is DELETED at {revision}, and nobody has deleted {value}");
                    return Err((what, vec![*operation]));
                }
            }
        }
        Ok(())
    }

    /// Whether a write got 409, and a move may lie between it and every sight of the revision that it names.
    fn is_outdated(&self, write: &Operation<'a>) -> bool {
        let Some(expect) = write.invoke.revision.filter(|_| write.refusal() == Some(Refusal::Conflict)) else {
            return false;
        };
        let sights = self.revisions(key(write.invoke), expect).and_then(|revisions| revisions.get(&expect));
        let last = sights.and_then(|sights| latest(sights));
        last.is_some_and(|last| self.between(last.invoke.time_ns, write.last().time_ns).next().is_some())
    }

    /// The history with first revisions. One above that of its list or mark stays, so that another checker finds it.
    fn unmoved(&self, history: &[Op], operations: &[Operation<'a>]) -> Vec<Op> {
        let outdated: HashSet<u64> =
            operations.iter().filter(|write| self.is_outdated(write)).map(|write| write.invoke.index).collect();
        let mut history = history.to_vec();
        for op in &mut history {
            if outdated.contains(&op.index) {
                op.revision = None;
            } else if (op.kind == Kind::Invoke && is_write(op)) || op.f == "read" {
                op.revision = op.revision.map(|revision| self.first(key(op), revision));
            } else if op.f == "list" {
                let most = op.revision;
                for (key, item) in op.value.as_object_mut().into_iter().flatten() {
                    if let Some(revision) = item[1].as_u64().filter(|revision| Some(*revision) <= most) {
                        item[1] = self.first(key, revision).into();
                    }
                }
            } else if let Some(mut stream) = stream(op) {
                let (count, mark) = stream.mark.unwrap_or_default();
                for event in stream.events.iter_mut().take(count).filter(|event| event.3 <= mark) {
                    event.3 = self.first(&event.1, event.3);
                }
                op.value = serde_json::to_value(stream).unwrap_or_default();
            }
        }
        history
    }
}

/// The last operation to begin of those during which the object had a revision.
fn latest<'a>(sights: &[Sight<'a>]) -> Option<Operation<'a>> {
    sights.iter().filter(|(role, _)| *role != Role::Event).map(|(_, by)| *by).max_by_key(|by| by.invoke.time_ns)
}

/// The rule `rising`, for all revisions of one object.
fn rising<'s, 'a: 's>(
    key: &str,
    revisions: impl Iterator<Item = (&'s u64, &'s Vec<Sight<'a>>)>,
) -> Result<(), Violation<'a>> {
    let mut revisions: Vec<_> = revisions.collect();
    revisions.sort_unstable_by_key(|(revision, _)| **revision);
    let mut lower: Option<(u64, Operation<'a>)> = None;
    for (revision, sights) in revisions {
        if let Some((old, late)) = lower
            && let Some((_, early)) = sights.iter().find(|(_, by)| by.last().time_ns < late.invoke.time_ns)
        {
            return Err((format!("rising: {key:?} was seen at {old} after {revision}"), vec![*early, late]));
        }
        let own = latest(sights).map(|by| (*revision, by));
        lower = lower.into_iter().chain(own).max_by_key(|(_, by)| by.invoke.time_ns);
    }
    Ok(())
}

/// Checks that no request failed, in a run without faults. The other checkers judge the refusals that tell the state of
/// an object.
#[must_use]
pub fn undisturbed(history: &[Op]) -> Check {
    let operations = operations(history);
    let failures: Vec<(String, Operation<'_>)> = operations.iter().filter_map(|it| Some((failure(it)?, *it))).collect();
    let Some((why, first)) = failures.first() else {
        let summary = format!("none of {} requests failed, and no watch of another workspace ended", operations.len());
        return Check::new("undisturbed", Status::Ok, summary);
    };
    let (f, daemon) = (&first.invoke.f, first.invoke.daemon.as_deref().unwrap_or_default());
    failed("undisturbed", (format!("{} requests failed; {f} at {daemon}: {why}", failures.len()), vec![*first]))
}

fn failure(operation: &Operation<'_>) -> Option<String> {
    let (invoke, end) = (operation.invoke, operation.last());
    if let Some(stream) = stream(end) {
        let has_position = invoke.revision.is_some() || stream.mark.is_some();
        let is_clean = matches!(stream.end, End::Left | End::Closed) || (stream.end == End::Expired && has_position);
        return (!is_clean).then(|| format!("the stream ended as {:?}", stream.end));
    }
    match operation.refusal() {
        _ if operation.is_ok() => end.value["error"].as_str().filter(|_| invoke.f == MOVE).map(str::to_owned),
        Some(Refusal::Exists | Refusal::Missing) if is_write(invoke) => None,
        Some(Refusal::Conflict) if invoke.revision.is_some() => None,
        _ => Some(end.error.clone().unwrap_or_else(|| "it did not end".to_owned())),
    }
}

/// Reports the pauses. That of a move is the longest write that was under way between the end of its copy and its end.
#[must_use]
pub fn pauses(history: &[Op]) -> Check {
    let operations = operations(history);
    let writes: Vec<(u64, u64)> =
        operations.iter().filter(|it| is_write(it.invoke)).map(|it| (it.invoke.time_ns, it.last().time_ns)).collect();
    let longest_ms = |from: u64, to: u64| {
        let during = writes.iter().filter(|(begin, end)| *begin <= to && *end >= from);
        during.map(|(begin, end)| (end - begin) / 1_000_000).max()
    };
    let (mut pauses_ms, mut lengths_ms) = (Vec::new(), Vec::new());
    for moved in operations.iter().filter(|it| it.invoke.f == MOVE && it.is_ok()) {
        let (begin, end) = (moved.invoke.time_ns, moved.last());
        pauses_ms.extend(longest_ms(end.value["copying_ns"].as_u64().unwrap_or(begin), end.time_ns));
        lengths_ms.push((end.time_ns - begin) / 1_000_000);
    }
    pauses_ms.sort_unstable();
    lengths_ms.sort_unstable();
    let summary = format!(
        "{} switches under writes: median {} ms, maximum {} ms; the slowest write of the run took {} ms, the median move {} ms",
        pauses_ms.len(),
        quantile(&pauses_ms, 0.5),
        quantile(&pauses_ms, 1.0),
        longest_ms(0, u64::MAX).unwrap_or(0),
        quantile(&lengths_ms, 0.5)
    );
    Check::new("pause", if pauses_ms.is_empty() { Status::Unproven } else { Status::Ok }, summary)
}

#[cfg(test)]
#[path = "moves_test.rs"]
mod tests;
