//! Tests that the rows of deleted workspaces count, and when they go.

use hanse_base::id::ClusterId;
use hanse_store::budget::Measure;
use hanse_store::machine::Machine;
use hanse_store::tombstone::{KEPT_MS_MAX, KEPT_MS_MIN, TOMBSTONE_BYTES};
use hanse_store::txn::{Operation, Txn};

use crate::rig::{create, deliver, done, id, key, machine, raise, raised, reloaded, txn, update};

/// The `creationTimestamp` of every workspace here.
const CREATED_MS: u64 = 1_767_225_600_000;
const NEVER_MS: u64 = u64::MAX;

fn delete(machine: &mut Machine, workspace: &str, lived_ms: u64) {
    let namespace = Operation::Delete(key("namespaces", workspace, "", "default"));
    let operations = vec![update(workspace, 1, "", true), namespace, Operation::FinishWorkspace { id: id(workspace) }];
    done(machine, Txn { time_ms: CREATED_MS + lived_ms, ..txn(operations) });
}

fn create_all(machine: &mut Machine, workspaces: &[(&str, &str)]) {
    done(machine, txn(workspaces.iter().map(|(name, parent)| create(name, parent, name)).collect()));
}

fn expired(machine: &Machine, now_ms: u64) -> Vec<ClusterId> {
    machine.state().expired_tombstones(now_ms).cloned().collect()
}

fn forget(machine: &mut Machine, ids: Vec<ClusterId>) {
    let txn = machine.state().forgetting(ids, 1);
    done(machine, txn);
}

fn published(machine: &Machine, workspace: &str) -> u64 {
    machine.state().used(&id(workspace)).of(Measure::Published)
}

#[test]
fn a_tombstone_counts_in_every_region_until_its_owner_forgets_it() {
    let (mut eu, mut us) = (raised("eu"), raised("us"));
    create_all(&mut eu, &[("a", "root"), ("x", "a"), ("newest", "root")]);
    delete(&mut eu, "x", 0);
    deliver(&eu, &mut us);
    assert_eq!([&eu, &us, &reloaded(&us)].map(|machine| published(machine, "a")), [TOMBSTONE_BYTES; 3]);
    assert!(expired(&us, NEVER_MS).is_empty());

    let row = eu.state().tree().get(&id("x")).unwrap().row.clone();
    let ids = expired(&eu, NEVER_MS);
    forget(&mut eu, ids);
    deliver(&eu, &mut us);
    for machine in [&eu, &us, &reloaded(&eu), &reloaded(&us)] {
        assert_eq!((published(machine, "a"), machine.state().tree().get(&id("x"))), (0, None));
    }
    assert!(eu.state().has_forgotten(&row));

    let before = reloaded(&eu);
    create_all(&mut eu, &[("later", "a")]);
    assert!(!before.state().has_forgotten(&eu.state().tree().get(&id("later")).unwrap().row), "it is lost");
}

#[test]
fn a_tombstone_counts_from_the_upgrade_on() {
    let mut eu = machine("eu");
    create_all(&mut eu, &[("a", "root"), ("x", "a"), ("newest", "root")]);
    delete(&mut eu, "x", 0);
    assert_eq!(published(&eu, "a"), 0);
    raise(&mut eu);
    assert_eq!(published(&eu, "a"), TOMBSTONE_BYTES);
    assert!(expired(&eu, NEVER_MS).is_empty(), "a few without an expiry stay");
}

#[test]
fn a_tombstone_lasts_as_long_as_its_workspace_has_lived() {
    for (lived_ms, kept_ms) in [(0, KEPT_MS_MIN), (3_600_000, 3_600_000), (2 * KEPT_MS_MAX, KEPT_MS_MAX)] {
        let mut eu = raised("eu");
        create_all(&mut eu, &[("x", "root"), ("newest", "root")]);
        delete(&mut eu, "x", lived_ms);
        let end_ms = CREATED_MS + lived_ms + kept_ms;
        assert_eq!([expired(&eu, end_ms - 1), expired(&eu, end_ms)], [vec![], vec![id("x")]]);
    }
}

#[test]
fn the_tombstones_of_an_orphans_parent_of_a_home_and_of_the_newest_workspace_stay() {
    let (mut eu, mut us) = (raised("eu"), raised("us"));
    create_all(&mut eu, &[("parent", "root"), ("homes", "root"), ("home", "homes"), ("a", "root"), ("newest", "root")]);
    deliver(&eu, &mut us);
    create_all(&mut us, &[("orphan", "parent")]);
    let names = ["parent", "home", "newest"];
    names.iter().for_each(|name| delete(&mut eu, name, 0));
    assert_eq!(expired(&eu, NEVER_MS), [id("parent")]);

    deliver(&us, &mut eu);
    forget(&mut eu, vec![id("parent"), id("home"), id("a")]);
    assert!(eu.state().tree().is_orphan(&id("orphan")));
    assert!(eu.state().tree().get(&id("home")).is_some() && eu.state().tree().is_live(&id("a")));
}
