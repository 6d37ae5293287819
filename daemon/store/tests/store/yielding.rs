//! A restored group yields to the names that another group knows.

use hanse_store::machine::Machine;
use hanse_store::txn::{Operation, Txn};
use hanse_store::yielding::Owners;
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};

use crate::restored::{NOW_MS, copy, parts, revived};
use crate::rig::{create, deliver, done, group, id, key, raised, reloaded, rename, snapshot, txn, update};

/// The steps of a comparison with one group. Then the two exchange their changes.
fn compare(restored: &mut Machine, other: &mut Machine) {
    let mut parts = parts(other, restored);
    let last = parts.pop().unwrap();
    let commit = |machine: &mut Machine, operation| done(machine, Txn { time_ms: NOW_MS, ..txn(vec![operation]) });
    for part in parts {
        commit(restored, Operation::Learn(part));
    }
    for yielding in restored.state().yieldings(&copy(other, restored), Some(&Owners::new())) {
        commit(restored, Operation::Yield(yielding));
    }
    commit(restored, Operation::Learn(last));

    deliver(restored, other);
    deliver(other, restored);
    reloaded(restored).state().check();
    assert_eq!(restored.state().tree_digest(), other.state().tree_digest());
}

fn delete(machine: &mut Machine, workspace: &str) {
    let version = machine.state().tree().get(&id(workspace)).unwrap().row.version;
    let namespace = Operation::Delete(key("namespaces", workspace, "", "default"));
    done(machine, txn(vec![update(workspace, version, "", true), namespace]));
    done(machine, txn(vec![Operation::FinishWorkspace { id: id(workspace) }]));
}

fn holder(machine: &Machine, path: &str) -> Option<String> {
    machine.state().resolve(path).map(String::from)
}

/// `eu` holds `root` and `old`, whose name is `shop`. Returns `eu`, `us`, and a backup of `eu`.
fn with_shop() -> (Machine, Machine, Vec<u8>) {
    let (mut eu, mut us) = (raised("eu"), raised("us"));
    done(&mut eu, txn(vec![create("old", "root", "shop")]));
    deliver(&eu, &mut us);
    let backup = snapshot(&eu);
    (eu, us, backup)
}

#[test]
fn a_deleted_workspace_comes_back_behind_the_one_that_has_its_name_in_another_region() {
    let (mut eu, mut us, backup) = with_shop();
    delete(&mut eu, "old");
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("new", "root", "shop")]));

    let mut eu = revived("eu", &backup, NOW_MS);
    compare(&mut eu, &mut us);
    assert_eq!(holder(&us, "root:shop").as_deref(), Some("new"));
    assert_eq!(holder(&us, "root:shop-old").as_deref(), Some("old"));
    assert!(eu.state().yieldings(&copy(&us, &eu), Some(&Owners::new())).is_empty());
}

#[test]
fn a_workspace_that_has_come_back_stays_behind_its_successor_when_that_one_is_lost() {
    let (mut eu, mut us, backup) = with_shop();
    let without_successor = snapshot(&us);
    delete(&mut eu, "old");
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("new", "root", "shop")]));
    let mut eu = revived("eu", &backup, NOW_MS);
    compare(&mut eu, &mut us);

    compare(&mut revived("us", &without_successor, NOW_MS + 60_000), &mut eu);
    assert_eq!(holder(&eu, "root:shop").as_deref(), Some("new"));
}

#[test]
fn a_lost_successor_keeps_its_name_although_its_region_first_hears_of_the_workspace_that_has_come_back() {
    let (mut eu, mut us, backup) = with_shop();
    let without_successor = snapshot(&us);
    delete(&mut eu, "old");
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("new", "root", "shop")]));
    let mut eu = revived("eu", &backup, NOW_MS);
    compare(&mut eu, &mut us);

    let mut us = revived("us", &without_successor, NOW_MS + 60_000);
    deliver(&eu, &mut us);
    compare(&mut us, &mut eu);
    assert_eq!(holder(&eu, "root:shop").as_deref(), Some("new"));
}

#[test]
fn a_lost_workspace_keeps_its_name_against_the_loser_of_a_conflict() {
    let (mut eu, mut us) = (raised("eu"), raised("us"));
    let backup = snapshot(&eu);
    done(&mut eu, txn(vec![create("winner", "root", "shop")]));
    done(&mut us, txn(vec![create("loser", "root", "shop")]));
    deliver(&eu, &mut us);
    assert_eq!(holder(&us, "root:shop").as_deref(), Some("winner"));

    let mut eu = revived("eu", &backup, NOW_MS);
    deliver(&us, &mut eu);
    compare(&mut eu, &mut us);
    assert_eq!(holder(&us, "root:shop").as_deref(), Some("winner"));
}

#[test]
fn a_lost_successor_that_only_the_second_copy_has_keeps_its_name() {
    let (mut eu, mut us, backup) = with_shop();
    let mut ap = raised("ap");
    delete(&mut eu, "old");
    deliver(&eu, &mut us);
    done(&mut eu, txn(vec![create("new", "root", "shop")]));
    deliver(&eu, &mut ap);

    let mut eu = revived("eu", &backup, NOW_MS);
    compare(&mut eu, &mut us);
    compare(&mut eu, &mut ap);
    assert_eq!(holder(&ap, "root:shop").as_deref(), Some("new"));
}

#[test]
fn a_deleted_workspace_comes_back_behind_a_lost_one_of_its_own_region() {
    let (mut eu, mut us, backup) = with_shop();
    delete(&mut eu, "old");
    done(&mut eu, txn(vec![create("new", "root", "shop")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("team", "new", "team")]));

    compare(&mut revived("eu", &backup, NOW_MS), &mut us);
    assert_eq!(holder(&us, "root:shop:team").as_deref(), Some("team"));
}

#[test]
fn a_renamed_workspace_keeps_its_new_name_and_its_children_their_paths() {
    let (mut eu, mut us, backup) = with_shop();
    done(&mut eu, txn(vec![rename("old", 1, "root", "store")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("new", "root", "shop")]));
    done(&mut us, txn(vec![create("team", "old", "team")]));

    compare(&mut revived("eu", &backup, NOW_MS), &mut us);
    assert_eq!(holder(&us, "root:shop").as_deref(), Some("new"));
    assert_eq!(holder(&us, "root:store:team").as_deref(), Some("team"));
}

#[test]
fn a_late_copy_undoes_nothing_that_the_new_lineage_has_done() {
    let (mut eu, mut us, backup) = with_shop();
    for (version, name) in [(1, "a"), (2, "b"), (3, "c")] {
        done(&mut eu, txn(vec![rename("old", version, "root", name)]));
    }
    done(&mut eu, txn(vec![create("lost", "root", "lab")]));
    deliver(&eu, &mut us);

    let mut eu = revived("eu", &backup, NOW_MS);
    done(&mut eu, txn(vec![rename("old", 1, "root", "mine")]));
    done(&mut eu, txn(vec![create("young", "root", "lab")]));
    compare(&mut eu, &mut us);
    assert_eq!(holder(&us, "root:mine").as_deref(), Some("old"));
    assert_eq!(holder(&us, "root:lab").as_deref(), Some("young"));
}

#[test]
fn only_a_newer_copy_without_the_row_shows_a_deletion() {
    let eu = revived("eu", &with_shop().2, NOW_MS);
    let empty = Documents::new(group("eu"), ROWS_PER_DOCUMENT_MAX);
    assert_eq!([None, Some(&Owners::new())].map(|newer| eu.state().yieldings(&empty, newer).len()), [0, 1]);
}
