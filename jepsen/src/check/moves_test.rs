//! The rules of a move, together with the checkers that get the history without it.

use serde_json::{Value, json};

use super::{BYSTANDER, MOVE, check, pauses, undisturbed};
use crate::check::linear::Budget;
use crate::check::sample::History;
use crate::check::{linearizable, order, watch};
use crate::verdict::Status;

const CONFLICT: &str = "409 Conflict: it was changed";

/// `k` is written with the value 1 at revision 5, and the workspace moves between the times 100 and 200.
fn moved() -> History {
    let mut history = History::default();
    history.whole("create", "k", 0, 10, json!(1), 5);
    history.whole(MOVE, "", 100, 200, json!({}), 0);
    history
}

/// The name and the summary of the first check that fails.
fn broken(history: History) -> String {
    let (moves, unmoved) = check(&history.sorted());
    let checks =
        [moves, linearizable::check(&unmoved, Budget::default()), order::check(&unmoved), watch::check(&unmoved)];
    let failed = checks.iter().find(|check| check.status == Status::Failed);
    failed.map(|check| format!("{}: {}", check.name, check.summary)).unwrap_or_default()
}

#[track_caller]
fn breaks(history: History, rule: &str) {
    let said = broken(history);
    assert!(said.starts_with(rule), "{said:?}");
}

fn watched(history: &mut History, time: u64, from: Option<u64>, stream: Value) {
    history.begin(50, time, "watch", "", json!(null)).revision = from;
    history.ok(50, time + 90, stream, None);
}

#[test]
fn a_move_gives_new_revisions_to_reads_lists_initial_events_and_preconditions() {
    let mut history = moved();
    history.whole("read", "k", 210, 220, json!(1), 900);
    history.whole("list", "", 230, 240, json!({"k": [1, 900]}), 905);
    history.begin(1, 250, "update", "k", json!(2)).revision = Some(900);
    history.ok(1, 260, json!(2), 906);
    history.begin(1, 270, "delete", "k", json!(null)).revision = Some(906);
    history.ok(1, 280, json!(null), None);
    let events = json!([["ADDED", "k", 1, 900], ["MODIFIED", "k", 2, 906], ["DELETED", "k", 2, 907]]);
    watched(&mut history, 205, None, json!({"events": events, "mark": [1, 905], "end": "left"}));
    let ops = history.clone().sorted();
    assert_eq!(linearizable::check(&ops, Budget::default()).status, Status::Failed);
    assert_eq!(check(&ops).0.status, Status::Ok);
    assert_eq!(broken(history), "");
}

#[test]
fn each_new_revision_takes_a_move_of_its_own() {
    let mut early = moved();
    early.whole("read", "k", 20, 30, json!(1), 900);
    breaks(early, "moves: moved");
    let mut twice = moved();
    twice.whole("read", "k", 110, 120, json!(1), 900);
    twice.whole("read", "k", 130, 140, json!(1), 950);
    breaks(twice.clone(), "moves: moved");
    let mut refused = twice.clone();
    refused.begin(1, 20, MOVE, "", json!(null));
    refused.fail(1, 135, "403 Forbidden: no");
    breaks(refused, "moves: moved");
    twice.begin(1, 20, MOVE, "", json!(null));
    twice.info(1, 30, "no answer");
    assert_eq!(broken(twice), "");
}

#[test]
fn a_revision_never_falls_and_an_old_one_is_no_precondition() {
    let mut history = moved();
    history.whole("read", "k", 110, 120, json!(1), 900);
    let (mut read, mut written) = (history.clone(), history.clone());
    read.whole("read", "k", 130, 140, json!(1), 5);
    breaks(read, "moves: rising");
    written.whole("update", "k", 130, 140, json!(2), 6);
    breaks(written, "moves: rising");
    history.begin(1, 130, "update", "k", json!(2)).revision = Some(5);
    history.ok(1, 140, json!(2), 901);
    breaks(history, "moves: rising");
}

#[test]
fn a_conflict_is_excused_only_by_a_move_since_the_read() {
    let conflict = |mut history: History, time: u64, expect: u64| {
        history.begin(1, time, "update", "k", json!(2)).revision = Some(expect);
        history.fail(1, time + 10, CONFLICT);
        history
    };
    assert_eq!(broken(conflict(moved(), 300, 5)), "");
    breaks(conflict(moved(), 20, 5), "linearizable");
    let mut read = moved();
    read.whole("read", "k", 210, 220, json!(1), 900);
    breaks(conflict(read, 300, 900), "linearizable");
}

#[test]
fn a_move_hides_no_lost_or_doubled_write_and_no_false_deletion() {
    let mut lost = moved();
    lost.whole("update", "k", 110, 120, json!(2), 6);
    lost.whole("read", "k", 210, 220, json!(1), 900);
    breaks(lost, "linearizable");
    let mut missing = moved();
    missing.whole("list", "", 210, 220, json!({}), 905);
    breaks(missing, "linearizable");
    let mut ahead = moved();
    ahead.whole("list", "", 210, 220, json!({"k": [1, 900]}), 800);
    assert_ne!(broken(ahead), "");
    for (word, rule) in [("MODIFIED", "moves: once"), ("DELETED", "moves: live")] {
        let mut history = moved();
        watched(&mut history, 150, Some(5), json!({"events": [[word, "k", 1, 900]], "end": "closed"}));
        breaks(history, rule);
    }
}

#[test]
fn only_refusals_of_the_object_and_the_expiry_of_a_position_are_no_failures() {
    for (f, expect, error, status) in [
        ("update", Some(5), CONFLICT, Status::Ok),
        ("update", None, "404 NotFound: no k", Status::Ok),
        ("update", None, CONFLICT, Status::Failed),
        ("update", None, "not the object: 404 NotFound: no workspace", Status::Failed),
        ("read", None, "503 ServiceUnavailable: it moves", Status::Failed),
        (BYSTANDER, None, "it ended", Status::Failed),
    ] {
        let mut history = moved();
        history.begin(1, 20, f, "k", json!(2)).revision = expect;
        history.fail(1, 30, error);
        assert_eq!(undisturbed(&history.sorted()).status, status, "{f}: {error}");
    }
    for (from, end, status) in
        [(Some(5), "expired", Status::Ok), (None, "expired", Status::Failed), (Some(5), "broken", Status::Failed)]
    {
        let mut history = moved();
        watched(&mut history, 20, from, json!({"events": [], "end": end}));
        assert_eq!(undisturbed(&history.sorted()).status, status, "{from:?}: {end}");
    }
}

#[test]
fn a_pause_is_the_longest_write_around_a_switch() {
    const MS: u64 = 1_000_000;
    let mut history = History::default();
    history.whole(MOVE, "", 0, 900 * MS, json!({"copying_ns": 800 * MS}), 0);
    history.whole("update", "k", 10 * MS, 500 * MS, json!(1), 5);
    assert_eq!(pauses(&history.clone().sorted()).status, Status::Unproven);
    history.whole("update", "k", 790 * MS, 860 * MS, json!(2), 6);
    history.whole("update", "k", 890 * MS, 910 * MS, json!(3), 7);
    let summary = pauses(&history.sorted()).summary;
    assert!(summary.contains("median 70 ms, maximum 70 ms; the slowest write of the run took 490 ms"), "{summary}");
}
