//! A deletion takes the workspaces that stood below its workspace when the order was given, and no others.

use hanse_store::deletion::ORDER_NAMES_MAX;
use hanse_store::format::WITH_TOMBSTONE_EXPIRY;
use hanse_store::machine::Machine;
use hanse_store::txn::{Operation, Refusal};

use crate::rig::{
    create, deliver, done, id, key, machine, raise, raised, refused, reloaded, rename, txn, update, workspace,
};

/// The same on a replica that begins with a snapshot.
fn doomed(machine: &Machine) -> Vec<String> {
    assert!(machine.state().doomed().eq(reloaded(machine).state().doomed()));
    machine.state().doomed().map(ToString::to_string).collect()
}

fn finish(workspace: &str) -> Vec<Operation> {
    vec![
        Operation::Delete(key("namespaces", workspace, "", "default")),
        Operation::FinishWorkspace { id: id(workspace) },
    ]
}

fn is_orphan(machine: &Machine, parent: &str, name: &str) -> bool {
    workspace(machine, parent, name).unwrap()["status"]["conditions"][0]["type"] == "ParentDeleted"
}

/// `org` in `eu`; `team` below it, `shop` below that, and `other` in `us`.
fn federation() -> [Machine; 2] {
    let [mut eu, mut us] = ["eu", "us"].map(raised);
    done(&mut eu, txn(vec![create("org", "root", "org")]));
    deliver(&eu, &mut us);
    done(
        &mut us,
        txn(vec![create("team", "org", "team"), create("shop", "team", "shop"), create("other", "root", "other")]),
    );
    deliver(&us, &mut eu);
    [eu, us]
}

#[test]
fn an_order_goes_down_the_tree_and_spares_what_came_below_it_later() {
    let [mut eu, mut us] = federation();
    done(&mut eu, txn(vec![update("org", 1, "x", true)]));
    // `us` has not heard of it.
    done(
        &mut us,
        txn(vec![
            create("late", "org", "late"),
            rename("other", 1, "team", "other"),
            rename("shop", 1, "team", "renamed"),
        ]),
    );
    done(&mut eu, txn(vec![update("org", 2, "a write of the status keeps the order", true)]));
    deliver(&eu, &mut us);
    assert_eq!(doomed(&us), ["team"]);
    done(&mut us, txn(vec![update("team", 1, "x", true)]));
    assert_eq!(doomed(&us), ["shop"]);
    assert!(matches!(refused(&mut us, txn(finish("team"))), Refusal::NotEmpty { .. }));
    done(&mut us, txn([vec![update("shop", 2, "x", true)], finish("shop"), finish("team")].concat()));
    deliver(&us, &mut eu);
    done(&mut eu, txn(finish("org")));
    deliver(&eu, &mut us);
    for machine in [&eu, &us] {
        assert!(doomed(machine).is_empty() && is_orphan(machine, "org", "late") && is_orphan(machine, "team", "other"));
        assert_eq!(machine.state().resolve("org:late"), Some(id("late")));
    }
    done(&mut us, txn(vec![rename("late", 1, "root", "late")]));
    assert!(!is_orphan(&us, "root", "late"));
}

#[test]
fn a_workspace_that_had_left_when_the_order_was_given_stays_though_it_returns() {
    let [mut eu, mut us] = federation();
    done(&mut us, txn(vec![rename("team", 1, "root", "team")]));
    // `eu` has not heard of that.
    done(&mut eu, txn(vec![update("org", 1, "x", true)]));
    done(&mut us, txn(vec![rename("team", 2, "org", "team")]));
    deliver(&eu, &mut us);
    deliver(&us, &mut eu);
    assert!(doomed(&us).is_empty());
    done(&mut eu, txn(finish("org")));
}

#[test]
fn a_workspace_that_an_older_state_puts_back_below_a_deletion_stays() {
    let [mut eu, mut us] = federation();
    let mut restored = reloaded(&us);
    done(&mut us, txn(vec![rename("team", 1, "root", "team")]));
    deliver(&us, &mut eu);
    done(&mut eu, txn(vec![update("org", 1, "x", true)]));
    deliver(&eu, &mut restored);
    assert!(doomed(&restored).is_empty());
    done(&mut eu, txn(finish("org")));
    deliver(&eu, &mut restored);
    assert!(doomed(&restored).is_empty() && is_orphan(&restored, "org", "team"));
}

#[test]
fn a_subtree_that_is_too_large_for_one_order_is_deleted_level_by_level() {
    let [mut eu, mut us] = federation();
    done(&mut eu, txn((0..ORDER_NAMES_MAX).map(|n| create(&format!("w{n}"), "org", &format!("w{n}"))).collect()));
    done(&mut eu, txn(vec![update("org", 1, "x", true)]));
    assert_eq!(eu.state().doomed().count(), ORDER_NAMES_MAX);
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![update("team", 1, "x", true)]));
    assert_eq!(us.state().doomed().collect::<Vec<_>>(), [&id("shop")]);
}

#[test]
fn orphans_get_their_condition_when_their_group_is_raised() {
    let [mut eu, mut us] = ["eu", "us"].map(machine);
    done(&mut eu, txn(vec![create("org", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("team", "org", "team")]));
    done(&mut eu, txn([vec![update("org", 1, "x", true)], finish("org")].concat()));
    deliver(&eu, &mut us);
    assert!(!is_orphan(&us, "org", "team"), "replicas of an older version show none");
    raise(&mut us);
    assert!(is_orphan(&us, "org", "team"));
}

#[test]
fn a_parent_without_a_row_shows_as_unknown_from_format_8_until_its_row_arrives() {
    let [mut eu, mut us] = ["eu", "us"].map(raised);
    done(&mut eu, txn(vec![create("org", "root", "org")]));
    deliver(&eu, &mut us);
    done(&mut us, txn(vec![create("team", "org", "team")]));

    let mut ap = machine("ap");
    done(&mut ap, txn(vec![Operation::RaiseFormat { to: WITH_TOMBSTONE_EXPIRY - 1, roster: 0 }]));
    deliver(&us, &mut ap);
    assert!(!is_orphan(&ap, "org", "team"), "replicas of an older version show none");

    raise(&mut ap);
    let condition = &workspace(&ap, "org", "team").unwrap()["status"]["conditions"][0];
    assert_eq!([&condition["type"], &condition["status"]], ["ParentDeleted", "Unknown"]);

    deliver(&eu, &mut ap);
    assert!(!is_orphan(&ap, "org", "team"));
}
