//! A group that is restored from a backup continues above every revision that it has issued, and other groups' copies
//! of its documents are neither lost nor merged wrongly.

use bytes::Bytes;
use hanse_base::id::Revision;
use hanse_store::history::HistoryLimits;
use hanse_store::machine::Machine;
use hanse_store::restored::Learned;
use hanse_store::roster::{MemberRole, MembershipChange};
use hanse_store::snapshot::restore;
use hanse_store::txn::{Operation, Refusal};
use hanse_tree::batch::Cursor;
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
use hanse_tree::row::Row;
use proptest::prelude::{any, proptest};

use crate::act::{Act, act, command};
use crate::members::{member, region};
use crate::rig::{
    configmap, create, data, deliver, done, group, id, key, machine, missing, names, put, refused, rename, revision,
    snapshot, txn, update, workspace,
};

/// Thirty years after 1970.
pub(crate) const NOW_MS: u64 = 946_684_800_000;

/// The group again, from the bytes of its state, as `hansed restore` does it.
pub(crate) fn revived(name: &str, backup: &[u8], at_ms: u64) -> Machine {
    let mut state = restore(&mut &*backup, &group(name), HistoryLimits::default()).unwrap();
    state.revive(at_ms, Revision(0), member(9, MemberRole::Voter));
    state.check();
    let mut bytes = Vec::new();
    state.write(&mut bytes).unwrap();
    let mut machine = Machine::new(group(name));
    machine.restore(&mut &*bytes).unwrap();
    machine.publish();
    assert_eq!(snapshot(&machine), bytes, "a restored state is written as it was read");
    machine
}

/// Another group's copy of the documents, as the restored group pulls it.
pub(crate) fn copy(from: &Machine, of: &Machine) -> Documents {
    let owner = of.state().group();
    let mut copy = Documents::new(owner.clone(), ROWS_PER_DOCUMENT_MAX);
    let batch = from.state().copy_of(owner).changes_after(&Cursor::default(), usize::MAX, usize::MAX);
    for change in batch.changes {
        copy.merge(&change.document, change.sequence, &change.bytes).unwrap();
    }
    copy
}

/// Another group's copy, split into the parts for `Operation::Learn`.
pub(crate) fn parts(from: &Machine, of: &Machine) -> Vec<Learned> {
    Learned::parts(of.state(), from.state().group(), &copy(from, of), &from.state().cursor(of.state().group()))
}

/// The restored group learns from the other's copy; then the two exchange their changes.
pub(crate) fn learn(restored: &mut Machine, other: &mut Machine) {
    let group = other.state().group().clone();
    assert!(restored.state().must_learn_from(&group));
    for part in parts(other, restored) {
        done(restored, txn(vec![Operation::Learn(part)]));
    }
    assert!(!restored.state().must_learn_from(&group));
    deliver(restored, other);
    deliver(other, restored);
    other.state().check();
    assert!(missing(restored, other).is_empty());
}

#[test]
fn a_founder_that_begins_empty_gets_its_workspaces_back_without_their_content() {
    let (mut eu, mut us) = (machine("eu"), machine("us"));
    done(&mut eu, txn(vec![create("org1", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("shop1", "root", "shop")]));
    done(&mut us, txn(vec![create("team1", "org1", "team")]));
    let mut empty = Machine::new(group("eu"));
    done(&mut empty, txn(vec![crate::rig::describe("eu", "eu")]));
    let mut eu = revived("eu", &snapshot(&empty), NOW_MS);
    done(&mut eu, txn(vec![Operation::FoundRoot(Vec::new())]));
    learn(&mut eu, &mut us);
    for region in [&crate::rig::reloaded(&eu), &us] {
        assert_eq!(names(region, "root"), ["org", "shop"]);
        assert_eq!(workspace(region, "root", "org").unwrap()["status"]["conditions"][0]["type"], "ContentLost");
        assert_eq!(region.state().resolve("root:org:team"), Some(id("team1")));
    }
    assert_eq!(eu.state().tree_digest(), us.state().tree_digest());
}

#[test]
fn a_restored_group_stands_above_everything_that_it_can_have_given_out() {
    let mut eu = machine("eu");
    done(&mut eu, txn(vec![put(&configmap("root", "a"), "before")]));
    let (backup, at) = (snapshot(&eu), revision(&eu));
    let (_, lost) = done(&mut eu, txn(vec![put(&configmap("root", "a"), "lost")]));
    for at_ms in [0, NOW_MS] {
        let mut restored = revived("eu", &backup, at_ms);
        let begun = revision(&restored);
        assert!(begun.0 > lost + (1 << 31), "{begun}");
        assert_eq!(data(&restored, &configmap("root", "a")).as_deref(), Some("before"));
        assert_eq!(restored.state().get(&configmap("root", "a")).unwrap().revision(), at);
        for old in [1, at.0, lost, begun.0 - 1] {
            let compacted = restored.state().events_after(Revision(old)).err().unwrap();
            assert_eq!(compacted.oldest, begun, "who watches from {old} lists again");
        }
        assert_eq!(done(&mut restored, txn(vec![put(&configmap("root", "b"), "after")])).0, begun.0 + 1);
        let marker = restored.state().restored().unwrap();
        assert_eq!((marker.backup, marker.begun, marker.at_ms), (at, begun, at_ms));
    }
    // Its daemon is the only member, and the others are told.
    let restored = revived("eu", &backup, NOW_MS);
    let membership = restored.state().membership();
    let roster = membership.roster().unwrap();
    assert_eq!(roster.members, [member(9, MemberRole::Voter)]);
    let known = eu.state().membership().roster().map_or(0, |roster| roster.version);
    assert!(roster.version > known + (1 << 31) && membership.version() > eu.state().membership().version());
    // The later of two restorations of one backup is above the first and all that this has written.
    let mut first = revived("eu", &backup, NOW_MS);
    for round in 0..50 {
        done(&mut first, txn(vec![put(&configmap("root", "a"), &round.to_string())]));
    }
    assert!(revision(&revived("eu", &backup, NOW_MS + 1000)) > revision(&first));
}

#[test]
fn the_later_of_two_beginnings_stands_above_the_first_whichever_backups_they_are_from() {
    let mut us = machine("us");
    let nightly = snapshot(&machine("eu"));
    let first = revived("eu", &nightly, NOW_MS);
    // Twice from what the first has written, and then from the same as the first, all within the hour.
    let hourly = snapshot(&first);
    let mut before = first;
    for (minutes, backup) in [(20, &hourly), (40, &hourly), (50, &nightly)] {
        let again = revived("eu", backup, NOW_MS + minutes * 60_000);
        assert!(revision(&again).0 > revision(&before).0 + 1_000_000, "{minutes}");
        let versions = |machine: &Machine| {
            let membership = machine.state().membership();
            (membership.version(), membership.roster().unwrap().version)
        };
        assert!(versions(&again).0 > versions(&before).0 && versions(&again).1 > versions(&before).1, "{minutes}");
        // So other regions hear of it.
        let roster = again.state().membership().roster().unwrap().clone();
        let change = MembershipChange::SetNeighbour { region: region("eu"), roster: roster.clone() };
        done(&mut us, txn(vec![Operation::Membership(change)]));
        assert_eq!(us.state().membership().neighbours()[&region("eu")], roster);
        before = again;
    }
    // A clock that is behind what is known does not count.
    assert!(revision(&revived("eu", &snapshot(&before), 0)) > revision(&before));
}

#[test]
fn a_later_copy_is_followed_again_and_workspaces_that_only_it_knows_are_shown_as_lost() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut eu, txn(vec![create("old", "root", "old"), create("moved", "root", "moved")]));
    done(&mut eu, txn(vec![create("kept", "root", "kept"), create("gone", "root", "gone")]));
    deliver(&eu, &mut us);
    let backup = snapshot(&eu);
    done(&mut eu, txn(vec![create("new", "root", "new"), rename("moved", 1, "root", "elsewhere")]));
    done(&mut eu, txn(vec![create("twice", "root", "twice"), create("brief", "root", "brief")]));
    done(&mut eu, txn(vec![update("gone", 1, "x", true), Operation::Delete(key("namespaces", "gone", "", "default"))]));
    done(&mut eu, txn(vec![Operation::FinishWorkspace { id: id("gone") }]));
    done(
        &mut eu,
        txn(vec![update("brief", 1, "x", true), Operation::Delete(key("namespaces", "brief", "", "default"))]),
    );
    done(&mut eu, txn(vec![Operation::FinishWorkspace { id: id("brief") }]));
    deliver(&eu, &mut us);
    // A child of a lost workspace, at home elsewhere.
    done(&mut us, txn(vec![create("child", "new", "child")]));

    let mut eu = revived("eu", &backup, NOW_MS);
    // Somebody is quicker than the learning.
    done(&mut eu, txn(vec![create("again", "root", "twice")]));
    assert!(eu.state().must_learn_from(&group("us")) && !missing(&eu, &us).is_empty());
    learn(&mut eu, &mut us);
    for machine in [&eu, &us] {
        assert_eq!(machine.state().tree_digest(), eu.state().tree_digest());
        // As the backup has it: the rename and the deletion are undone.
        for name in ["old", "kept", "gone", "moved", "new"] {
            assert_eq!(machine.state().resolve(&format!("root:{name}")), Some(id(name)), "{name}");
        }
        assert_eq!(machine.state().resolve("root:twice"), Some(id("again")), "the name is the quicker one's");
        assert_eq!(machine.state().resolve("twice"), Some(id("twice")), "the other keeps its id");
        assert_eq!(machine.state().resolve("root:new:child"), Some(id("child")));
        assert_eq!(machine.state().resolve("brief"), None, "what was made and deleted is gone");
        let shown = workspace(machine, "root", "new").unwrap();
        assert_eq!(shown["status"]["phase"], "Unavailable");
        assert_eq!(shown["status"]["conditions"][0]["type"], "ContentLost");
        assert_eq!(shown["status"]["conditions"][0]["lastTransitionTime"], "2000-01-01T00:00:00Z");
        assert_eq!(shown["spec"]["note"], "new");
        assert!(workspace(machine, "root", "old").unwrap()["status"].get("conditions").is_none());
    }
    assert_eq!(eu.state().restored().unwrap().lost, 2);
    // Life goes on: a lost one can be deleted, and what is written is followed.
    let version = eu.state().tree().get(&id("new")).unwrap().row.version;
    done(&mut eu, txn(vec![update("new", version, "end", true)]));
    done(&mut eu, txn(vec![create("next", "root", "next")]));
    deliver(&eu, &mut us);
    assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
    assert!(names(&us, "root").contains(&"next".to_owned()));
    // A group that was heard of later has its copy looked at, too.
    let mut ap = machine("ap");
    learn(&mut eu, &mut ap);
    assert_eq!(ap.state().cursor(&group("eu")), eu.state().cursor(&group("eu")));
    assert_eq!(names(&ap, "root"), names(&eu, "root"));
}

#[test]
#[ignore = "slow: fills whole documents"]
fn documents_that_only_the_copy_knows_are_taken_by_the_restored_group() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    let backup = snapshot(&eu);
    // More rows than one document holds.
    let many = ROWS_PER_DOCUMENT_MAX + 10;
    for chunk in (0..many).collect::<Vec<_>>().chunks(500) {
        let made = chunk.iter().map(|n| create(&format!("w{n}"), "root", &format!("w{n}"))).collect();
        done(&mut eu, txn(made));
    }
    deliver(&eu, &mut us);
    let mut eu = revived("eu", &backup, NOW_MS);
    learn(&mut eu, &mut us);
    assert_eq!(eu.state().restored().unwrap().lost, many as u64);
    assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
    done(&mut eu, txn(vec![create("next", "root", "next")]));
    deliver(&eu, &mut us);
    assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
}

#[test]
#[ignore = "slow: fills whole documents"]
fn a_row_that_only_copies_have_stands_in_the_document_that_they_have_it_in() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    for chunk in (0..ROWS_PER_DOCUMENT_MAX - 1).collect::<Vec<_>>().chunks(1_000) {
        done(&mut eu, txn(chunk.iter().map(|n| create(&format!("w{n}"), "root", &format!("w{n}"))).collect()));
    }
    let backup = snapshot(&eu);
    // The first document has room for one more row. The change counts as one, so that the new row begins the second.
    done(&mut eu, txn(vec![update("w0", 1, "x", false), create("late", "root", "late")]));
    assert_eq!(eu.state().cursor(&group("eu")).positions().count(), 2);
    deliver(&eu, &mut us);
    let mut eu = revived("eu", &backup, NOW_MS);
    learn(&mut eu, &mut us);
    assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
    assert_eq!(us.state().resolve("root:late"), Some(id("late")));
}

#[test]
fn a_generation_that_a_copy_holds_in_part_is_not_written_again() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    let many: Vec<String> = (0..2_000).map(|n| format!("w{n}")).collect();
    done(&mut eu, txn(many.iter().map(|name| create(name, "root", name)).collect()));
    deliver(&eu, &mut us);
    let backup = snapshot(&eu);
    // The document is written anew, and the group is lost when the other has the first change of that.
    done(&mut eu, txn(vec![update("w0", 1, "lost", false)]));
    deliver(&eu, &mut us);
    let begun = missing(&revived("eu", &snapshot(&eu), NOW_MS), &us);
    assert!(begun.len() > 1, "a generation of several changes");
    done(&mut us, begun[0].clone());
    assert_eq!(us.state().cursor(&group("eu")).get(0), Some((1, 2)));

    let mut eu = revived("eu", &backup, NOW_MS + 1_000);
    done(&mut eu, txn(vec![update("w0", 1, "other", false)]));
    learn(&mut eu, &mut us);
    assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
}

#[test]
fn what_is_learned_is_not_believed_blindly() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut eu, txn(vec![create("old", "root", "old")]));
    deliver(&eu, &mut us);
    // As older daemons have logged it: all in one.
    let rows = parts(&us, &eu).remove(1).rows;
    let good = Learned { group: group("us"), rows, seen: vec![(0, 0, 2)], whole: true };
    let malformed = |machine: &mut Machine, learned: Learned| {
        let refusal = refused(machine, txn(vec![Operation::Learn(learned)]));
        assert!(matches!(refusal, Refusal::Malformed { .. }), "{refusal}");
    };
    malformed(&mut eu, good.clone());
    let mut eu = revived("eu", &snapshot(&eu), NOW_MS);
    malformed(&mut eu, Learned { group: group("eu"), ..good.clone() });
    malformed(&mut eu, Learned { rows: vec![b"junk".as_slice().into()], ..good.clone() });
    malformed(&mut eu, Learned { seen: vec![(0, u32::MAX, 1)], ..good.clone() });
    malformed(&mut eu, Learned { seen: vec![(u32::MAX, 0, 1)], ..good.clone() });
    done(&mut eu, txn(vec![Operation::Learn(good.clone())]));
    // A second time it changes nothing.
    let before = snapshot(&eu);
    done(&mut eu, txn(vec![Operation::Learn(good)]));
    assert_eq!(snapshot(&eu), before);
}

#[test]
fn a_state_whose_revisions_are_nearly_used_up_is_refused() {
    for above in [1 << 63, u64::MAX] {
        let mut state = restore(&mut &*snapshot(&machine("eu")), &group("eu"), HistoryLimits::default()).unwrap();
        state.revive(NOW_MS, Revision(above), member(9, MemberRole::Voter));
        let mut bytes = Vec::new();
        state.write(&mut bytes).unwrap();
        let read = restore(&mut &*bytes, &group("eu"), HistoryLimits::default());
        assert!(read.is_err_and(|error| error.to_string().contains("revision is too high")), "{above}");
    }
}

#[test]
fn a_row_whose_version_is_the_last_of_all_is_changed_all_the_same() {
    let mut eu = machine("eu");
    done(&mut eu, txn(vec![create("old", "root", "old")]));
    let old = Row::clone(&eu.state().tree().get(&id("old")).unwrap().row);
    let row = Row { id: id("last"), version: u64::MAX, ..old };
    let mut eu = revived("eu", &snapshot(&eu), NOW_MS);
    let rows = vec![Bytes::from(row.encode().unwrap())];
    let learned = Learned { group: group("us"), rows, seen: Vec::new(), whole: false };
    done(&mut eu, txn(vec![Operation::Learn(learned)]));
    done(&mut eu, txn(vec![rename("last", u64::MAX, "root", "elsewhere")]));
    done(&mut eu, txn(vec![update("last", u64::MAX, "x", true)]));
    done(&mut eu, txn(vec![Operation::FinishWorkspace { id: id("last") }]));
    assert_eq!(eu.state().resolve("root:elsewhere"), None);
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig { cases: 60, ..Default::default() })]

    /// Both regions converge, for any actions before the backup, after it, and between restore and learning.
    #[test]
    fn regions_agree_after_any_restoration(
        before in proptest::collection::vec(act(), 0..40),
        lost in proptest::collection::vec(act(), 0..40),
        after in proptest::collection::vec(act(), 0..20),
        far in any::<bool>(),
    ) {
        let [mut eu, mut us] = ["eu", "us"].map(machine);
        let run = |eu: &mut Machine, act: &Act| {
            let command = command(act, eu, 1_000_000);
            eu.apply_batch(&[command]);
            eu.state().check();
            eu.publish();
        };
        before.iter().for_each(|act| run(&mut eu, act));
        deliver(&eu, &mut us);
        let backup = snapshot(&eu);
        for act in &lost {
            run(&mut eu, act);
            if far {
                deliver(&eu, &mut us);
            }
        }
        let mut eu = revived("eu", &backup, NOW_MS);
        after.iter().for_each(|act| run(&mut eu, act));
        learn(&mut eu, &mut us);
        after.iter().for_each(|act| run(&mut eu, act));
        deliver(&eu, &mut us);
        assert_eq!(eu.state().tree_digest(), us.state().tree_digest());
    }
}
