//! Tests that a write is charged what it really adds to the memory, whatever its JSON says.

use std::sync::Arc;

use hanse_store::growth::reserve::{Holder, MemoryReserve};
use hanse_store::history::HistoryLimits;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::txn::Operation;

use crate::reserve::{tenants, write};
use crate::rig::{configmap, create, done, draft, draft_with, key, machine_with, put, reloaded, txn, update};

/// A tenant's share is a quarter of it: about four large texts.
const RESERVE: u64 = 1_800_000;
const LARGE: usize = 100_000;
const OBJECTS: usize = 24;

/// Text that shares nothing with that of another seed.
fn noise(seed: usize, bytes: usize) -> String {
    let mut state = (seed as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let word = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        format!("{state:016x}")
    };
    (0..bytes / 16).map(word).collect()
}

fn large(number: usize, seed: usize) -> Operation {
    put(&configmap("b", &format!("c{number}")), &noise(seed, LARGE))
}

/// The tenant `b` has [`OBJECTS`] objects.
fn filled(object: impl Fn(usize) -> Operation) -> Machine {
    let mut machine = tenants();
    done(&mut machine, txn((0..OBJECTS).map(object).collect()));
    machine
}

/// The number of writes before the first refusal. A neighbour must still be able to write then.
fn accepted(machine: &mut Machine, holder: Holder, operation: impl Fn(usize) -> Operation) -> usize {
    let reserve = MemoryReserve::new(holder, RESERVE);
    let count = (0..OBJECTS).take_while(|number| write(machine, &reserve, operation(*number)).is_ok()).count();
    write(machine, &reserve, create("quiet", "a", "quiet")).unwrap();
    count
}

#[test]
fn an_update_that_ends_the_sharing_of_text_is_charged_also_after_a_snapshot() {
    let mut machine = filled(|number| large(number, 0));
    let mut replica = reloaded(&machine);
    for machine in [&mut machine, &mut replica] {
        assert_eq!(accepted(machine, Holder::Local, |number| large(number, number + 1)), 4);
    }
}

#[test]
fn an_update_that_frees_what_it_takes_and_a_copy_of_stored_text_pass() {
    let mut machine = filled(|number| large(number, number));
    assert_eq!(accepted(&mut machine, Holder::Local, |number| large(number, number + 100)), OBJECTS);
    let mut machine = filled(|number| large(number, 0));
    assert_eq!(accepted(&mut machine, Holder::Local, |number| large(number + 100, 0)), OBJECTS);
}

#[test]
fn deleting_shared_text_gives_no_room() {
    let mut machine = filled(|number| large(number, 0));
    let reserve = MemoryReserve::new(Holder::Local, RESERVE);
    for number in 1..OBJECTS {
        write(&mut machine, &reserve, Operation::Delete(configmap("b", &format!("c{number}")))).unwrap();
    }
    let created = (1..OBJECTS).take_while(|number| write(&mut machine, &reserve, large(*number, *number)).is_ok());
    assert_eq!(created.count(), 4);
}

#[test]
fn an_object_that_is_being_deleted_cannot_be_rewritten_without_bound() {
    let ending = |number: usize, seed: usize| {
        Operation::Put(configmap("b", &format!("c{number}")), draft_with(&noise(seed, LARGE), true))
    };
    let mut machine = filled(|number| ending(number, 0));
    assert_eq!(accepted(&mut machine, Holder::Local, |number| ending(number, number + 1)), 4 + 10);
}

#[test]
fn an_object_that_leaves_its_skeleton_is_charged() {
    let object = |number: usize, seed: usize| {
        put(&key("configmaps", "b", &format!("n{number}"), "kube-root-ca.crt"), &noise(seed, LARGE))
    };
    let mut machine = filled(|number| object(number, 0));
    assert_eq!(accepted(&mut machine, Holder::Local, |number| object(number, number + 1)), 4);
}

#[test]
fn owners_are_charged_for_their_index() {
    let owned = |number: usize| {
        let owners = (1000..1500).map(|uid| uid.to_string().into()).collect();
        Operation::Put(configmap("b", &format!("c{number}")), Draft { owners, ..draft("") })
    };
    let mut machine = filled(|number| put(&configmap("b", &format!("c{number}")), ""));
    assert_eq!(accepted(&mut machine, Holder::Local, owned), 5);
}

#[test]
fn another_region_is_spared_publications_and_rows_that_end_their_sharing() {
    let us = || Holder::Region("us".to_owned());
    let role = |number: usize, seed: usize| {
        put(&key("clusterroles.rbac.authorization.k8s.io", "b", "", &format!("r{number}")), &noise(seed, LARGE))
    };
    assert_eq!(accepted(&mut tenants(), us(), |number| role(number, number)), 4);
    assert_eq!(accepted(&mut filled(|number| role(number, 0)), us(), |number| role(number, number + 1)), 4);

    let mut machine = filled(|number| create(&format!("w{number}"), "b", &format!("w{number}")));
    let row = |number: usize, version, seed| update(&format!("w{number}"), version, &noise(seed, LARGE), false);
    done(&mut machine, txn((0..OBJECTS).map(|number| row(number, 1, 0)).collect()));
    assert_eq!(accepted(&mut machine, us(), |number| row(number, 2, number + 1)), 4 + 10);
}

#[test]
fn large_rows_are_promised_the_memory_of_their_log() {
    let mut machine = filled(|number| create(&format!("w{number}"), "b", &format!("w{number}")));
    assert_eq!(machine.state().promised_memory(), 0);
    let row = |number: usize, version| update(&format!("w{number}"), version, &noise(number, 250_000), false);
    done(&mut machine, txn((0..OBJECTS).map(|number| row(number, 1)).collect()));
    let promised = machine.state().promised_memory();
    assert!(promised > 3_000_000, "{promised}");

    done(&mut machine, txn(vec![row(0, 2)]));
    assert!((250_000..251_000).contains(&(promised - machine.state().promised_memory())));
}

#[test]
fn in_a_critical_shortage_only_small_tenants_grow() {
    let mut machine = filled(|number| large(number, number));
    let reserve = MemoryReserve::new(Holder::Local, RESERVE).critical(true);
    write(&mut machine, &reserve, Operation::Delete(configmap("b", "c0"))).unwrap();
    assert_eq!(write(&mut machine, &reserve, large(0, 0)).unwrap_err().path.as_deref(), Some("root:b"));
    write(&mut machine, &reserve, large(1, 100)).unwrap_err();
    write(&mut machine, &reserve, put(&configmap("b", "c1"), "small")).unwrap();
    write(&mut machine, &reserve, put(&configmap("b", "c1"), "equal")).unwrap();
    write(&mut machine, &reserve, put(&configmap("a", "small"), "x")).unwrap();
}

#[test]
fn rows_from_other_regions_that_take_the_whole_reserve_leave_the_quiet_a_share() {
    let mut machine = tenants();
    let reserve = MemoryReserve::new(Holder::Local, RESERVE);
    done(&mut machine, txn((0..OBJECTS).map(|number| large(number, number)).collect()));
    reserve.record(machine.state(), machine.charges());
    write(&mut machine, &reserve, put(&configmap("b", "small"), "x")).unwrap_err();
    write(&mut machine, &reserve, put(&configmap("a", "small"), "x")).unwrap();
}

#[test]
fn the_history_counts_the_large_version_that_a_small_one_has_replaced() {
    let limits = HistoryLimits { history_events_max: 1_000, history_bytes_max: 3 * LARGE, retained_bytes_max: 0 };
    let mut machine = machine_with("eu", limits);
    let keys: Vec<_> = (0..OBJECTS).map(|number| configmap("root", &format!("c{number}"))).collect();
    done(&mut machine, txn(keys.iter().enumerate().map(|(seed, key)| put(key, &noise(seed, LARGE))).collect()));
    let versions: Vec<_> = keys.iter().map(|key| Arc::downgrade(machine.state().get(key).unwrap())).collect();

    done(&mut machine, txn(keys.iter().map(|key| put(key, "")).collect()));
    assert_eq!(versions.iter().filter(|version| version.upgrade().is_some()).count(), 2);
}
