//! Tests of the controllers of both groups while `root` moves from `eu` to `us`.

use std::time::Duration;

use hanse_base::id::{Epoch, GroupId, RegionName, Revision};
use hanse_store::format;
use hanse_store::handover::{Handover, Page, Step};
use hanse_store::key::Key;
use hanse_store::memory::MemoryHome;
use hanse_store::transit::scope;
use hanse_store::txn::{Operation, Region};
use serde_json::{Value, json};

use crate::object::written_time;
use crate::rig_test::{Group, WALL_MS, cluster, key, namespace, object};
use crate::settings::Settings;
use crate::work_queue::WorkQueue;

fn work_queue(root_ca: &str) -> WorkQueue {
    WorkQueue::new(Settings { root_ca: Some(root_ca.into()), ..Settings::default() })
}

fn groups() -> (Group, Group) {
    let eu = Group { work_queue: work_queue("eu"), ..Group::new() };
    let us = Group { home: MemoryHome::new(GroupId::new("us").unwrap()), work_queue: work_queue("us"), now: eu.now };
    let (name, founder) = (RegionName::new("us").unwrap(), GroupId::new("eu").unwrap());
    us.apply(vec![Operation::Describe(Region { name, url: "https://us".to_owned(), founder })]);
    for group in [&eu, &us] {
        group.apply(vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    }
    eu.put(&key("namespaces", "root", "", "a"), &namespace("a"));
    (eu, us)
}

fn take(group: &Group, peer: &str, step: Step) {
    let handover = Handover { id: cluster("root"), epoch: Epoch(1), peer: GroupId::new(peer).unwrap(), step };
    group.apply(vec![Operation::Handover(handover)]);
}

/// Sends the objects that `which` selects.
fn send(eu: &Group, us: &Group, is_last: bool, which: impl Fn(&Key) -> bool) {
    let (state, root) = (eu.state(), cluster("root"));
    let scopes: Vec<_> = state.moving_resources(&root).map(|resource| scope(resource, &root)).collect();
    let objects = scopes.iter().flat_map(|scope| state.list(scope, None)).filter(|(key, _)| which(key));
    let objects = objects.map(|(key, object)| (key.clone(), Some(object.draft()))).collect();
    let total = is_last.then(|| state.moving_objects(&root));
    take(us, "eu", Step::Receive(Page { revision: state.revision(), objects, is_synced: is_last, total }));
}

fn begin(eu: &Group, us: &Group) {
    take(eu, "us", Step::Offer);
    take(us, "eu", Step::Expect(Revision(0)));
}

fn map(name: &str) -> Key {
    key("configmaps", "root", "a", name)
}

fn owned(name: &str, owner: &str) -> Value {
    let mut value = object(name, "a", &[]);
    value["metadata"]["uid"] = name.into();
    if !owner.is_empty() {
        value["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": owner}]);
    }
    value
}

#[test]
fn nothing_is_done_in_transit_and_the_new_home_finishes_the_work() {
    let (mut eu, mut us) = groups();
    let (description, quota) =
        (key("logicalclusters.core.kcp.io", "root", "", "cluster"), key("resourcequotas", "root", "a", "q"));
    eu.put(&description, &json!({"metadata": {"name": "cluster", "resourceVersion": ""}, "status": {"URL": "x"}}));
    eu.put(&quota, &json!({"metadata": {"name": "q", "resourceVersion": ""}, "spec": {"hard": {"configmaps": "9"}}}));
    eu.put(&map("owner"), &owned("owner", ""));
    eu.put(&map("kept"), &owned("kept", "owner"));
    eu.settle();
    us.settle();
    // More than one slice of work that the source does not get to.
    for name in (0..600).map(|number| format!("lost-{number}")) {
        eu.put(&map(&name), &owned(&name, "gone"));
    }
    eu.delete_namespace("root", "b");
    begin(&eu, &us);
    send(&eu, &us, false, |key| key.name() != "owner");
    assert_eq!(us.settle(), 0, "an owner that is not copied yet is not gone");
    us.work_queue = work_queue("us");
    assert_eq!(us.settle(), 0, "nor is it for a new leader");
    take(&eu, "us", Step::Leave);
    assert_eq!((eu.settle(), eu.work_queue.waiting()), (0, 0));
    send(&eu, &us, true, |_| true);
    assert_eq!((us.settle(), us.work_queue.waiting()), (0, 0));

    take(&us, "eu", Step::Open);
    us.settle();
    assert_eq!([map("kept"), map("lost-0"), map("lost-99")].map(|key| us.exists(&key)), [true, false, false]);
    assert!(!us.exists(&key("namespaces", "root", "", "b")));
    assert_eq!(us.get(&description).unwrap()["status"]["URL"], "https://us/clusters/root");
    assert_eq!(us.get(&map("kube-root-ca.crt")).unwrap()["data"]["ca.crt"], "us");
    assert_eq!(us.get(&quota).unwrap()["status"]["used"]["configmaps"], "3");
}

#[test]
fn an_event_expires_only_at_home() {
    let (mut eu, mut us) = groups();
    let (event, mut old) = (key("events", "root", "a", "e"), object("e", "a", &[]));
    old["lastTimestamp"] = written_time(WALL_MS - 7_200_000).into();
    eu.put(&event, &old);
    begin(&eu, &us);
    take(&eu, "us", Step::Leave);
    send(&eu, &us, true, |_| true);
    assert_eq!((eu.settle(), us.settle()), (0, 0));
    take(&us, "eu", Step::Open);
    us.now.wall_ms += 601_000;
    us.now.monotonic += Duration::from_secs(601);
    us.settle();
    assert!(!us.exists(&event));
}

#[test]
fn an_owner_that_was_deleted_only_from_the_copy_is_not_gone() {
    let (eu, mut us) = groups();
    us.settle();
    // For an owner of an unknown kind, the collector has nothing but the event of its deletion.
    let mut kept = owned("kept", "owner");
    kept["metadata"]["ownerReferences"][0]["apiVersion"] = "sea.example.com/v1".into();
    eu.put(&map("owner"), &owned("owner", ""));
    eu.put(&map("kept"), &kept);
    begin(&eu, &us);
    send(&eu, &us, false, |_| true);
    take(&us, "eu", Step::Drop);
    take(&us, "eu", Step::Expect(Revision(0)));
    take(&eu, "us", Step::Leave);
    send(&eu, &us, true, |_| true);
    take(&us, "eu", Step::Open);
    us.settle();
    assert!(us.exists(&map("kept")));
    assert!(us.exists(&map("kube-root-ca.crt")), "the arrival was noticed");
}
