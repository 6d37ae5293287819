//! Checks a history in which a standby took over a region.
//!
//! - **resumes**: every daemon of another region acknowledges a write again
//! - **one-owner**: after the command, the daemons other than the old one create no name twice and lose no write
//! - **fence**: the old daemon acknowledges nothing once it should have heard of the takeover
//! - **lost**: each acknowledged write that the region lacks in the end is in the output of `hansed lost`
//!
//! `create` has the name as its key, and a value that no other write has. A name is used in one logical cluster only.
//! All lists are final ones; their value is `{name: [value, revision]}`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::pair::{Operation, Refusal, evidence, operations};
use crate::history::{Kind, Op, Process};
use crate::verdict::{Check, Status};

/// The record of the command. Its invocation follows the loss of the voter, and names `old` and `standby`.
pub const TAKEOVER: &str = "takeover";
/// The record from which the old daemon must not serve. `after_ms` is the time since it was healed.
pub const FENCED: &str = "fenced";
/// The record of what `hansed lost` wrote: `{file: [name]}`.
pub const LOST: &str = "lost";

/// Checks all rules.
#[must_use]
pub fn check(history: &[Op]) -> Vec<Check> {
    let record =
        |kind: Kind, f: &str| history.iter().find(|op| op.process == Process::NEMESIS && op.kind == kind && op.f == f);
    let Some(command) = record(Kind::Invoke, TAKEOVER) else {
        return vec![Check::new(TAKEOVER, Status::Unproven, "no standby took over: run `jepsen takeover`".to_owned())];
    };
    let (creations, mut lists): (Vec<Operation<'_>>, Vec<Operation<'_>>) =
        operations(history).into_iter().partition(|operation| operation.invoke.f == "create");
    lists.retain(Operation::is_ok);
    let (by_old, mut by_others): (Vec<Operation<'_>>, Vec<Operation<'_>>) =
        creations.iter().copied().partition(|creation| command.value["old"] == daemon(creation));
    by_others.retain(|creation| creation.invoke.time_ns > command.time_ns);
    vec![
        resumes(&by_others, command),
        one_owner(&by_others, &lists),
        fence(&by_old, record(Kind::Info, FENCED)),
        lost(&creations, &lists, record(Kind::Info, LOST)),
    ]
}

fn daemon<'a>(operation: &Operation<'a>) -> &'a str {
    operation.invoke.daemon.as_deref().unwrap_or_default()
}

fn name<'a>(operation: &Operation<'a>) -> &'a str {
    operation.invoke.key.as_deref().unwrap_or_default()
}

/// Whether a creation was acknowledged, and a final list lacks its name or has another creation's value.
fn is_missing(creation: &Operation<'_>, lists: &[Operation<'_>]) -> bool {
    let mut own = lists.iter().filter(|list| list.invoke.cluster == creation.invoke.cluster);
    creation.is_ok() && own.any(|list| list.last().value[name(creation)][0] != creation.invoke.value)
}

fn failed(check: &str, summary: String, operations: &[Operation<'_>]) -> Check {
    Check { evidence: evidence(operations.iter().copied()), ..Check::new(check, Status::Failed, summary) }
}

/// `creations` began after the command, at other daemons than the old one.
fn resumes(creations: &[Operation<'_>], command: &Op) -> Check {
    const NAME: &str = "resumes";
    let mut first_ms: BTreeMap<&str, Option<u64>> = BTreeMap::new();
    for creation in creations.iter().filter(|creation| command.value["standby"] != daemon(creation)) {
        let first = first_ms.entry(daemon(creation)).or_default();
        if creation.is_ok() {
            let after_ms = (creation.last().time_ns - command.time_ns) / 1_000_000;
            *first = Some(first.map_or(after_ms, |known| known.min(after_ms)));
        }
    }
    let mut times = Vec::new();
    for (daemon, first) in first_ms {
        let Some(after_ms) = first else {
            return failed(NAME, format!("{daemon} acknowledged no write after the command"), &[]);
        };
        times.push(format!("{after_ms} ms through {daemon}"));
    }
    if times.is_empty() {
        return Check::new(NAME, Status::Unproven, "nobody wrote through another region".to_owned());
    }
    Check::new(NAME, Status::Ok, format!("from the command to the first write: {}", times.join(", ")))
}

/// `creations` began after the command, at other daemons than the old one.
fn one_owner(creations: &[Operation<'_>], lists: &[Operation<'_>]) -> Check {
    const NAME: &str = "one-owner";
    let mut created = BTreeMap::new();
    for creation in creations.iter().filter(|creation| creation.is_ok()) {
        if let Some(earlier) = created.insert(name(creation), *creation) {
            return failed(NAME, format!("{} was created twice", name(creation)), &[earlier, *creation]);
        }
    }
    if let Some(missing) = creations.iter().find(|creation| is_missing(creation, lists)) {
        let summary = format!("{} acknowledged {} after the command, and it is gone", daemon(missing), name(missing));
        return failed(NAME, summary, &[*missing]);
    }
    let refused = creations.iter().filter(|creation| creation.refusal() == Some(Refusal::Exists)).count();
    let status = if refused == 0 || lists.is_empty() { Status::Unproven } else { Status::Ok };
    let (names, lists) = (created.len(), lists.len());
    Check::new(
        NAME,
        status,
        format!("{names} names were created once and are in {lists} lists; {refused} second creations were refused"),
    )
}

/// `creations` went to the old daemon.
fn fence(creations: &[Operation<'_>], fenced: Option<&Op>) -> Check {
    const NAME: &str = "fence";
    let Some(fenced) = fenced else {
        return Check::new(NAME, Status::Unproven, "the old daemon was not seen to stop".to_owned());
    };
    let later = || creations.iter().filter(|creation| creation.invoke.time_ns > fenced.time_ns);
    if let Some(served) = later().find(|creation| creation.is_ok()) {
        return failed(NAME, format!("the old daemon acknowledged {} after its return", name(served)), &[*served]);
    }
    let (asked, after_ms) = (later().count(), &fenced.value["after_ms"]);
    let summary = format!("from {after_ms} ms after its return, the old daemon acknowledged none of {asked} writes");
    Check::new(NAME, if asked == 0 { Status::Unproven } else { Status::Ok }, summary)
}

fn lost(creations: &[Operation<'_>], lists: &[Operation<'_>], output: Option<&Op>) -> Check {
    let Some(files) = output.and_then(|output| output.value.as_object()) else {
        return Check::new(LOST, Status::Unproven, "hansed lost did not run".to_owned());
    };
    let mut found: BTreeSet<&str> = BTreeSet::new();
    for (file, names) in files {
        let names: BTreeSet<&str> = names.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let own = creations.iter().filter(|creation| names.contains(name(creation)));
        let clusters: BTreeSet<&str> = own.filter_map(|creation| creation.invoke.cluster.as_deref()).collect();
        if clusters.len() > 1 {
            return failed(LOST, format!("{file} has objects of several workspaces: {clusters:?}"), &[]);
        }
        found.extend(names);
    }
    let missing = || creations.iter().filter(|creation| is_missing(creation, lists));
    let absent: Vec<&Operation<'_>> = missing().filter(|creation| !found.contains(name(creation))).collect();
    if let Some(first) = absent.first() {
        let summary = format!("{} acknowledged writes are neither in the region nor in the output", absent.len());
        return failed(LOST, summary, &[**first]);
    }
    match missing().count() {
        0 => Check::new(LOST, Status::Unproven, "the region lacks no acknowledged write".to_owned()),
        count => Check::new(
            LOST,
            Status::Ok,
            format!("the region lacks {count} acknowledged writes, and hansed lost has them all"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{FENCED, LOST, TAKEOVER, check};
    use crate::check::sample::History;
    use crate::history::{Kind, Process};
    use crate::verdict::Status;

    const MS: u64 = 1_000_000;

    fn record(history: &mut History, at_ms: u64, kind: Kind, f: &str, value: Value) {
        let op = history.push(0, at_ms * MS, kind, f);
        (op.process, op.value) = (Process::NEMESIS, value);
    }

    /// A creation that takes 1 ms, and whose value is its time.
    fn create(history: &mut History, at_ms: u64, daemon: &str, name: &str, error: Option<&str>) {
        history.begin(at_ms, at_ms * MS, "create", name, json!(at_ms)).daemon = Some(daemon.to_owned());
        match error {
            None => history.ok(at_ms, (at_ms + 1) * MS, json!(at_ms), 1_u64),
            Some(error) => history.fail(at_ms, (at_ms + 1) * MS, error),
        }
    }

    /// The takeover loses `b`. The old daemon creates `c` while it is cut off, and the new one does so too.
    fn history(files: Value) -> History {
        let mut history = History::default();
        create(&mut history, 10, "us-1", "a", None);
        create(&mut history, 20, "ap-1", "b", None);
        record(&mut history, 100, Kind::Invoke, TAKEOVER, json!({"old": "eu-1", "standby": "eu-2"}));
        create(&mut history, 110, "eu-1", "c", None);
        create(&mut history, 120, "us-1", "c", None);
        create(&mut history, 130, "eu-2", "c", Some("409 AlreadyExists: it is there"));
        record(&mut history, 200, Kind::Info, FENCED, json!({"after_ms": 7}));
        create(&mut history, 210, "eu-1", "d", Some("503 ServiceUnavailable: replaced"));
        record(&mut history, 300, Kind::Info, LOST, files);
        history.whole("list", "", 400 * MS, 401 * MS, json!({"a": [10, 1], "c": [120, 2]}), 2);
        history
    }

    fn broken(history: History) -> Vec<String> {
        let checks = check(&history.sorted()).into_iter();
        checks.filter(|check| check.status == Status::Failed).map(|check| check.name).collect()
    }

    #[test]
    fn a_takeover_may_lose_what_hansed_lost_finds() {
        let checks = check(&history(json!({"w.yaml": ["b", "c"]})).sorted());
        assert!(checks.iter().all(|check| check.status == Status::Ok), "{checks:?}");
        assert!(checks[0].summary.ends_with(": 21 ms through us-1"), "{checks:?}");
        assert_eq!(check(&[])[0].status, Status::Unproven);
    }

    #[test]
    fn each_rule_of_a_takeover_can_be_broken() {
        for (daemon, name, error, rule) in [
            ("ap-1", "e", Some("503 ServiceUnavailable: away"), "resumes"),
            ("ap-1", "c", None, "one-owner"),
            ("ap-1", "e", None, "one-owner"),
            ("eu-1", "e", None, "fence"),
        ] {
            let mut history = history(json!({"w.yaml": ["b", "c", "e"]}));
            create(&mut history, 250, daemon, name, error);
            assert_eq!(broken(history), [rule], "{name} through {daemon}");
        }
        for name in ["b", "c"] {
            assert_eq!(broken(history(json!({"w.yaml": [name]}))), [LOST], "only {name} is found");
        }
        let mut mixed = history(json!({"w.yaml": ["b", "c"]}));
        for op in mixed.ops.iter_mut().filter(|op| op.key.as_deref() == Some("b")) {
            op.cluster = Some("root".to_owned());
        }
        assert_eq!(broken(mixed), [LOST]);
    }
}
