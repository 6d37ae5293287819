//! Tests how the last memory is divided, and that deleted objects leave it.

use std::sync::Arc;

use hanse_store::growth::reserve::{Holder, MemoryReserve, NoRoom};
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::staged::Stage;
use hanse_store::txn::Operation;

use crate::rig::{configmap, create, done, draft, draft_with, id, key, machine, put, scope, txn, update};

const RESERVE: u64 = 800_000;
/// With its overhead, an object of this much data takes a little less than 5,000 bytes, and shares nothing.
const DATA_BYTES: usize = 4_500;

/// The workspaces `a` with the children `x` and `y`, `b`, and `homes` with the child `h`.
pub(crate) fn tenants() -> Machine {
    let mut machine = machine("eu");
    for (name, parent) in [("a", "root"), ("x", "a"), ("y", "a"), ("b", "root"), ("homes", "root"), ("h", "homes")] {
        done(&mut machine, txn(vec![create(name, parent, name)]));
    }
    machine
}

pub(crate) fn write(machine: &mut Machine, reserve: &MemoryReserve, operation: Operation) -> Result<(), NoRoom> {
    let txn = txn(vec![operation]);
    let _claim = reserve.admit(machine.state(), &txn)?;
    done(machine, txn);
    reserve.record(machine.state(), machine.charges());
    Ok(())
}

fn object(workspace: &str, number: usize) -> Operation {
    put(&configmap(workspace, &format!("c{number}")), &"x".repeat(DATA_BYTES))
}

/// Creates objects until one is refused. Returns their number, and the path in the refusal.
fn flood(machine: &mut Machine, reserve: &MemoryReserve, workspace: &str) -> (usize, String) {
    let refused = |number| Some((number, write(machine, reserve, object(workspace, number)).err()?.path?));
    (0..200).find_map(refused).unwrap()
}

#[test]
fn a_tenant_gets_a_quarter_and_its_child_a_sixteenth() {
    for (workspace, objects, path) in
        [("b", 40, "root:b"), ("x", 10, "root:a:x"), ("h", 40, "root:homes:h"), ("root", 40, "root")]
    {
        let mut machine = tenants();
        let reserve = MemoryReserve::new(Holder::Local, RESERVE);
        assert_eq!(flood(&mut machine, &reserve, workspace), (objects, path.to_owned()));
    }
}

#[test]
fn a_home_in_a_recreated_parent_is_a_tenant() {
    let mut machine = tenants();
    for (name, parent) in [("homes-2", "root"), ("g", "homes-2")] {
        done(&mut machine, txn(vec![create(name, parent, name)]));
    }
    let reserve = MemoryReserve::new(Holder::Local, RESERVE);
    assert_eq!(flood(&mut machine, &reserve, "g"), (40, "root:homes-2:g".to_owned()));
}

#[test]
fn floods_leave_room_for_the_quiet_and_a_deletion_gives_room_back() {
    let mut machine = tenants();
    let reserve = MemoryReserve::new(Holder::Local, RESERVE);
    assert_eq!(flood(&mut machine, &reserve, "b").0, 40);
    write(&mut machine, &reserve, Operation::Delete(configmap("b", "c0"))).unwrap();
    write(&mut machine, &reserve, object("b", 0)).unwrap();
    assert_eq!(flood(&mut machine, &reserve, "h").0, 30);
    flood(&mut machine, &reserve, "root");
    flood(&mut machine, &reserve, "x");
    write(&mut machine, &reserve, object("y", 0)).unwrap();
}

#[test]
fn writes_in_flight_and_labels_count() {
    let mut machine = tenants();
    let reserve = MemoryReserve::new(Holder::Local, RESERVE);
    let admit = |number| reserve.admit(machine.state(), &txn(vec![object("x", number)])).ok();
    let claims: Vec<_> = (0..50).filter_map(admit).collect();
    assert_eq!(claims.len(), 10);
    drop(claims);
    let labelled = |name: &str| {
        let labels = (1000..1500).map(|number| (number.to_string().into(), "".into())).collect();
        Operation::Put(configmap("x", name), Draft { labels, ..draft("") })
    };
    write(&mut machine, &reserve, labelled("first")).unwrap();
    write(&mut machine, &reserve, labelled("second")).unwrap_err();
    write(&mut machine, &reserve, object("x", 0)).unwrap();
}

#[test]
fn without_a_reserve_only_what_makes_room_passes() {
    let mut machine = tenants();
    let (old, ending) = (configmap("b", "old"), configmap("b", "ending"));
    let ends = |bytes| Operation::Put(ending.clone(), draft_with(&"x".repeat(bytes), true));
    done(&mut machine, txn(vec![put(&old, "xx"), ends(4_000)]));
    done(&mut machine, txn(vec![update("y", 1, &"x".repeat(3_900), false)]));
    let reserve = MemoryReserve::new(Holder::Local, 0);
    let copy = key("published/clusterroles", "system:published:us", "c", "role");
    for (operation, passes) in [
        (put(&configmap("b", "new"), ""), false),
        (put(&old, "xxx"), false),
        (put(&old, "yy"), true),
        (Operation::Put(old.clone(), draft_with("a deletion timestamp", true)), true),
        (ends(4_010), true),
        (ends(4_500), false),
        (Operation::Delete(old), true),
        (create("c", "root", "c"), false),
        (update("b", 1, "a budget", false), true),
        (update("b", 1, &"x".repeat(2_000), false), false),
        (update("b", 1, "new", true), true),
        // Only its deletion takes a workspace beyond the end of its size class, and only a little.
        (update("y", 2, &"x".repeat(4_400), false), false),
        (update("y", 2, &"x".repeat(4_400), true), true),
        (update("y", 2, &"x".repeat(6_000), true), false),
        (put(&copy, "a revocation"), true),
        (put(&copy, &"x".repeat(DATA_BYTES)), false),
        (Operation::Stage(Stage { id: id("c"), position: 0, objects: vec![(configmap("c", "a"), draft(""))] }), false),
    ] {
        assert_eq!(reserve.admit(machine.state(), &txn(vec![operation.clone()])).is_ok(), passes, "{operation:?}");
    }
}

#[test]
fn another_regions_reserve_limits_workspaces_and_no_objects() {
    let mut machine = tenants();
    let reserve = MemoryReserve::new(Holder::Region("us".to_owned()), 100_000);
    for number in 0..20 {
        write(&mut machine, &reserve, object("b", number)).unwrap();
    }
    let mut names = (0..20).map(|number| format!("w{number}"));
    let refusal = names.find_map(|name| write(&mut machine, &reserve, create(&name, "b", &name)).err());
    let refusal = refusal.unwrap().to_string();
    assert!(refusal.contains("region us") && refusal.contains("workspace root:b "), "{refusal}");
    write(&mut machine, &reserve, create("quiet", "a", "quiet")).unwrap();
}

#[test]
fn a_shortened_history_holds_no_deleted_object() {
    let mut machine = tenants();
    let (hub, first) = (Arc::clone(machine.hub()), configmap("b", "c0"));
    let mut watch = hub.subscribe(scope("configmaps", None, None), hub.tip());
    done(&mut machine, txn(vec![object("b", 0)]));
    let held = Arc::downgrade(machine.state().get(&first).unwrap());
    done(&mut machine, txn(vec![Operation::Delete(first)]));
    assert_eq!(watch.take().unwrap().unwrap().events.len(), 2);
    machine.apply_batch(&[txn(vec![object("b", 1)]).encode()]);
    assert!(held.upgrade().is_some());
    machine.shorten_history(1_000);
    machine.publish();
    hub.forget_compacted();
    assert!(held.upgrade().is_none());
    assert_eq!(watch.take().unwrap().unwrap().events.len(), 1, "an unpublished event stays");
}
