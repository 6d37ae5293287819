//! Groups hear of each other's workspaces.

use bytes::Bytes;
use hanse_store::machine::Machine;
use hanse_store::txn::{Operation, Outcome, Precondition, Refusal, Txn};
use hanse_tree::batch::ChangeLog;
use hanse_tree::document::DocumentId;
use hanse_tree::documents::Documents;
use hanse_tree::row::Row;

use crate::rig::{
    create, deliver, done, group, id, key, machine, missing, names, put, raised, refused, rename, revision, scope,
    snapshot, txn, update, workspace,
};

#[test]
fn a_name_that_two_took_has_one_winner_everywhere_in_whatever_order_they_hear() {
    let [mut eu, mut us, mut ap] = ["eu", "us", "ap"].map(machine);
    done(&mut us, txn(vec![create("w1", "root", "same")]));
    done(&mut ap, txn(vec![create("w2", "root", "same")]));
    deliver(&us, &mut eu);
    deliver(&ap, &mut eu);
    deliver(&ap, &mut us);
    deliver(&us, &mut ap);
    for machine in [&eu, &us, &ap] {
        machine.state().check();
        assert_eq!(machine.state().tree_digest(), eu.state().tree_digest());
        assert_eq!(names(machine, "root"), names(&eu, "root"));
        let winner = machine.state().resolve("root:same").unwrap();
        let loser = if winner == id("w1") { id("w2") } else { id("w1") };
        assert_eq!(machine.state().resolve(loser.as_str()), Some(loser.clone()), "the other keeps its id");
        let derived = machine.state().workspace_key(&loser).unwrap().name().to_owned();
        let shown = workspace(machine, "root", &derived).unwrap();
        let condition = &shown["status"]["conditions"][0];
        assert_eq!((condition["type"].as_str(), condition["status"].as_str()), (Some("NameConflict"), Some("True")));
        assert!(condition["message"].as_str().unwrap().contains(winner.as_str()));
        assert!(workspace(machine, "root", "same").unwrap()["status"].get("conditions").is_none());
        assert_eq!(machine.state().resolve(&format!("root:{derived}")), Some(loser));
    }
    // The loser takes another name: the conflict is over, everywhere.
    let winner = us.state().resolve("root:same").unwrap();
    let (loser, home, other) = if winner == id("w1") { ("w2", &mut ap, &mut us) } else { ("w1", &mut us, &mut ap) };
    done(home, txn(vec![rename(loser, 1, "root", "mine")]));
    deliver(home, other);
    deliver(home, &mut eu);
    for machine in [home, other, &mut eu] {
        assert_eq!(names(machine, "root"), ["mine", "same"]);
        assert!(workspace(machine, "root", "mine").unwrap()["status"].get("conditions").is_none());
    }
}

#[test]
fn the_parents_home_gives_the_name_before_those_who_could_not_ask() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut us, txn(vec![create("w1", "root", "same")]));
    for number in 0..3 {
        done(&mut eu, txn(vec![create(&format!("early{number}"), "root", &format!("early{number}"))]));
    }
    done(&mut eu, txn(vec![create("w2", "root", "same")]));
    deliver(&us, &mut eu);
    deliver(&eu, &mut us);
    for machine in [&eu, &us] {
        assert_eq!(machine.state().resolve("root:same"), Some(id("w2")));
    }
}

#[test]
fn a_name_is_free_again_when_the_workspace_that_it_was_held_for_has_come_and_gone() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    let (parent, name) = (id("root"), "org".to_owned());
    done(&mut eu, txn(vec![Operation::ReserveName { parent, name, id: id("w1") }]));
    done(&mut us, txn(vec![create("w1", "root", "org")]));
    deliver(&us, &mut eu);
    done(&mut us, txn(vec![rename("w1", 1, "root", "firm")]));
    deliver(&us, &mut eu);
    done(&mut eu, txn(vec![create("w2", "root", "org")]));
    assert_eq!(names(&eu, "root"), ["firm", "org"]);
}

#[test]
fn a_deletion_without_an_order_takes_its_children_until_it_ends() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut eu, txn(vec![create("w1", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("w2", "w1", "team")]));
    assert_eq!(workspace(&us, "w1", "team").unwrap()["spec"]["URL"], "https://us.example:6443/clusters/root:org:team");
    done(&mut eu, txn(vec![update("w1", 1, "x", true)]));
    deliver(&eu, &mut us);
    assert_eq!(us.state().doomed().cloned().collect::<Vec<_>>(), [id("w2")]);
    assert_eq!(refused(&mut us, txn(vec![create("w3", "w1", "x")])), Refusal::Deleting { what: "w1".into() });
    // The home has not heard of the child and ends the parent.
    done(&mut eu, txn(vec![Operation::Delete(key("namespaces", "w1", "", "default"))]));
    done(&mut eu, txn(vec![Operation::FinishWorkspace { id: id("w1") }]));
    deliver(&eu, &mut us);
    assert_eq!(us.state().doomed().count(), 0, "a tombstone takes nothing");
    assert_eq!(us.state().resolve("w2"), Some(id("w2")), "it can be reached by its id");
    assert_eq!(us.state().home_of(&id("w1")), None, "other regions do not lead to what is gone");
    assert_eq!(refused(&mut us, txn(vec![create("w3", "w1", "x")])), Refusal::Missing { what: "w1".into() });
    deliver(&us, &mut eu);
    assert_eq!(eu.state().tree_digest(), us.state().tree_digest());
}

#[test]
fn changes_that_are_held_are_skipped_and_those_that_are_broken_refused() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut us, txn(vec![create("w1", "root", "a")]));
    done(&mut us, txn(vec![create("w2", "root", "b")]));
    let changes: Vec<_> = missing(&us, &eu);
    let [first, second] = changes.as_slice() else { panic!("{changes:?}") };
    assert!(matches!(refused(&mut eu, second.clone()), Refusal::Malformed { .. }), "a gap");
    done(&mut eu, first.clone());
    let before = snapshot(&eu);
    done(&mut eu, first.clone());
    assert!(snapshot(&eu) == before);
    let bytes = |txn: &Txn| match &txn.operations[0] {
        Operation::MergeChanges { changes, .. } => changes[0].clone(),
        _ => unreachable!(),
    };
    let merge = |group_name: &str, sequence, changes| {
        let document = DocumentId { group: group(group_name), ordinal: 0, generation: 0 };
        txn(vec![Operation::MergeChanges { document, sequence, changes }])
    };
    for broken in [
        merge("us", 2, vec![Bytes::from_static(b"junk")]),
        merge("us", 1, vec![bytes(second)]),
        merge("ap", 1, vec![bytes(first)]),
        merge("eu", 1, vec![bytes(first)]),
        txn([first.operations.clone(), first.operations.clone()].concat()),
    ] {
        assert!(matches!(refused(&mut eu, broken.clone()), Refusal::Malformed { .. }), "{broken:?}");
    }
    assert_eq!(eu.state().others().count(), 1, "who has said nothing valid takes no place");
    // What stands before a broken change is taken.
    done(&mut eu, merge("us", 1, vec![bytes(first), bytes(second), Bytes::from_static(b"junk")]));
    assert_eq!(names(&eu, "root"), ["a", "b"]);
}

#[test]
fn a_hostile_row_spoils_nobody_elses() {
    let mut eu = machine("eu");
    done(&mut eu, txn(vec![create("w1", "root", "org")]));
    let before = workspace(&eu, "root", "org");
    let mut hostile = Documents::new(group("evil"), 4096);
    let placement = hanse_tree::row::Placement {
        lamport: u64::MAX,
        group: group("evil"),
        parent: id("root"),
        name: "org".into(),
        reserved: false,
    };
    for (number, content) in
        [&b"\xff\x00"[..], b"[1,2", br#"{"metadata":{"name":7,"labels":[]}}"#].into_iter().enumerate()
    {
        let (id, placements) = (id(&format!("evil{number}")), vec![placement.clone()]);
        let content = content.into();
        let epoch = hanse_base::id::Epoch(u64::MAX);
        hostile.put(&Row { id, epoch, version: u64::MAX, placements, deleted: false, content, custody: None }).unwrap();
    }
    for change in hostile.commit() {
        let (document, sequence) = (change.document, change.sequence);
        done(&mut eu, txn(vec![Operation::MergeChanges { document, sequence, changes: vec![change.bytes] }]));
    }
    assert_eq!(workspace(&eu, "root", "org"), before);
    assert_eq!(names(&eu, "root").len(), 4);
    done(&mut eu, txn(vec![create("w2", "root", "next")]));
    done(&mut eu, txn(vec![update("w1", 1, "x", false)]));
    assert!(revision(&eu).0 > 0);
}

#[test]
fn the_content_of_a_row_is_held_once_and_keeps_no_older_generation() {
    let mut eu = machine("eu");
    let content = |machine: &Machine, name: &str| machine.state().tree().get(&id(name)).unwrap().row.content.clone();
    // Two rows have one buffer only if both point into the change that has written them.
    let is_shared = |machine: &Machine| std::ptr::eq(content(machine, "a").buffer(), content(machine, "b").buffer());
    done(&mut eu, txn(vec![create("a", "root", "a"), create("b", "root", "b"), create("busy", "root", "busy")]));
    assert!(is_shared(&eu));
    let first = content(&eu, "a");
    for version in 1..20 {
        done(&mut eu, txn(vec![update("busy", version, &format!("{version:8000}"), false)]));
    }
    assert_ne!(eu.state().cursor(&group("eu")).get(0).unwrap().0, 0, "the document was restarted");
    assert!(is_shared(&eu) && !std::ptr::eq(first.buffer(), content(&eu, "a").buffer()));
    let bytes = snapshot(&eu);
    eu.restore(&mut bytes.as_slice()).unwrap();
    assert!(is_shared(&eu));
}

#[test]
fn superseded_large_rows_are_bounded_and_deleted_ones_are_freed_in_every_region() {
    const ROWS: usize = 8;
    const ROW_BYTES: usize = 200_000;
    // Checking the whole state after each step would take seconds.
    let submit = |machine: &mut Machine, txns: Vec<Txn>| {
        let outcomes = machine.apply_batch(&txns.iter().map(Txn::encode).collect::<Vec<_>>());
        assert!(outcomes.iter().all(|outcome| matches!(Outcome::decode(outcome), Ok(Outcome::Done { .. }))));
    };
    let bytes = |log: ChangeLog| -> usize {
        let changes = log.changes_after(&Default::default(), usize::MAX, usize::MAX).changes;
        changes.iter().map(|change| change.bytes.len()).sum()
    };
    let [mut eu, mut us] = ["eu", "us"].map(raised);
    let mut step = |operations: Vec<Operation>| {
        submit(&mut eu, vec![txn(operations)]);
        let merges = missing(&eu, &us);
        submit(&mut us, merges);
        bytes(eu.state().changes()).max(bytes(us.state().copy_of(&group("eu"))))
    };
    let (all, text) = ((0..ROWS).map(|number| format!("w{number}")), "x".repeat(ROW_BYTES));
    step(all.clone().map(|name| create(&name, "root", &name)).collect());
    for (version, deleting) in [(1, false), (2, false), (3, false), (4, true)] {
        let held = step(all.clone().map(|name| update(&name, version, &text, deleting)).collect());
        assert!(held < ROWS * ROW_BYTES * 2 + (2 << 20), "{held} bytes after version {version}");
    }
    let finish = |name: String| {
        [Operation::Delete(key("namespaces", &name, "", "default")), Operation::FinishWorkspace { id: id(&name) }]
    };
    assert!(step(all.flat_map(finish).collect()) < 1_000);
    assert_eq!(eu.state().tree_digest(), us.state().tree_digest());
}

#[test]
fn the_copy_of_an_owners_binding_is_content_of_its_namespace() {
    const BINDINGS: &str = "published/clusterrolebindings.rbac.authorization.k8s.io";
    const COPY: &str = "system:published:us";
    let [admin, other] = ["workspace-admin", "other"].map(|name| key(BINDINGS, COPY, "w1", name));
    let mut eu = raised("eu");
    done(&mut eu, txn(vec![put(&key(BINDINGS, COPY, "w2", "workspace-admin"), "x")]));
    for (operation, expected) in [
        (put(&admin, "x"), vec![&admin]),
        (put(&other, "x"), vec![&other, &admin]),
        (Operation::Delete(admin.clone()), vec![&other]),
        (Operation::Delete(other.clone()), vec![]),
    ] {
        done(&mut eu, txn(vec![operation]));
        let (state, copy) = (eu.state(), id(COPY));
        assert_eq!(state.namespace_content(&copy, "w1", None).collect::<Vec<_>>(), expected);
        assert_eq!(state.count(&scope(BINDINGS, Some(COPY), Some("w1"))), expected.len() as u64);
        assert_eq!(state.count(&scope(BINDINGS, Some(COPY), None)), expected.len() as u64 + 1);
        assert_eq!(state.rehearse(&[Precondition::NamespaceEmpty(copy, "w1".into())]).is_ok(), expected.is_empty());
    }
}
