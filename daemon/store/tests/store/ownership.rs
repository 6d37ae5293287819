//! An id stays with the group whose row came first.

use hanse_base::id::Epoch;
use hanse_store::machine::Machine;
use hanse_store::txn::Operation;
use hanse_tree::documents::Documents;
use hanse_tree::row::Row;

use crate::rig::{create, deliver, done, group, id, machine, raise, raised, reloaded, txn, update};

/// Delivers tombstones of the group `ap`, whose name sorts before the others'.
fn forge(to: &mut Machine, ids: &[&str], epoch: u64) {
    let mut documents = Documents::new(group("ap"), 4096);
    for forged in ids {
        let row = Row {
            id: id(forged),
            epoch: Epoch(epoch),
            version: 9,
            placements: vec![],
            deleted: true,
            content: b"".into(),
            custody: None,
        };
        documents.put(&row).unwrap();
    }
    for change in documents.commit() {
        let (document, sequence) = (change.document, change.sequence);
        done(to, txn(vec![Operation::MergeChanges { document, sequence, changes: vec![change.bytes] }]));
    }
}

/// `root:org` in `eu`, and `root:org:team` in `us`.
fn federation(make: fn(&str) -> Machine) -> [Machine; 2] {
    let [mut eu, mut us] = ["eu", "us"].map(make);
    done(&mut eu, txn(vec![create("w1", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("w2", "w1", "team")]));
    deliver(&us, &mut eu);
    [eu, us]
}

#[test]
fn another_groups_row_takes_no_id_by_its_epoch_or_its_name() {
    for epoch in [1, u64::MAX] {
        let [mut eu, mut us] = federation(raised);
        for machine in [&mut eu, &mut us] {
            forge(machine, &["w1", "root"], epoch);
            for state in [machine.state(), reloaded(machine).state()] {
                assert_eq!(state.resolve("root:org:team"), Some(id("w2")));
                assert_eq!((state.home_of(&id("w1")), state.doomed().count()), (Some(&group("eu")), 0));
            }
        }
        done(&mut eu, txn(vec![update("w1", 1, "x", false)]));
        let mut us = reloaded(&us);
        deliver(&eu, &mut us);
        assert_eq!(us.state().tree_digest(), eu.state().tree_digest());
    }
}

#[test]
fn a_group_that_is_raised_takes_its_own_ids_and_root_back() {
    let [mut eu, _us] = federation(machine);
    forge(&mut eu, &["w1", "root"], 2);
    assert_eq!(eu.state().resolve("root:org"), None, "replicas of an older version decide so");
    raise(&mut eu);
    assert_eq!(reloaded(&eu).state().resolve("root:org:team"), Some(id("w2")));
}
