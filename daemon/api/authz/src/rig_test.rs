//! A group in memory, for the tests of this crate.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId, RegionName};
use hanse_store::history::HistoryLimits;
use hanse_store::key::Key;
use hanse_store::memory::MemoryHome;
use hanse_store::object::Draft;
use hanse_store::txn::{Operation, Outcome, Region, Txn};
use serde_json::{Value, json};

use hanse_api_authn::user::{AUTHENTICATED, User};

/// The home of `root`, with a window of this many events.
pub(crate) fn group(events: usize) -> Arc<MemoryHome> {
    let (eu, limits) = (GroupId::new("eu").unwrap(), HistoryLimits::default());
    let home = MemoryHome::with_limits(eu.clone(), HistoryLimits { history_events_max: events, ..limits });
    let region = Region { name: RegionName::new("eu").unwrap(), url: "https://eu.example".to_owned(), founder: eu };
    apply(&home, vec![Operation::Describe(region), Operation::FoundRoot(Vec::new())]);
    home
}

pub(crate) fn apply(home: &MemoryHome, operations: Vec<Operation>) {
    let outcome = home.apply(&[Txn { time_ms: 1, preconditions: Vec::new(), operations }]).remove(0);
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

pub(crate) fn id(text: &str) -> ClusterId {
    ClusterId::new(text).unwrap()
}

pub(crate) fn key(resource: &str, cluster: &str, namespace: &str, name: &str) -> Key {
    Key::new(resource, &id(cluster), namespace, name).unwrap()
}

pub(crate) fn put(key: Key, object: &Value) -> Operation {
    Operation::Put(key, Draft::of(object).unwrap())
}

/// A binding of users to `cluster-admin`.
pub(crate) fn binding(name: &str, users: &[&str]) -> Value {
    let subjects: Vec<Value> = users.iter().map(|user| json!({"kind": "User", "name": user})).collect();
    json!({"metadata": {"name": name}, "subjects": subjects, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}})
}

pub(crate) fn user(name: &str) -> User {
    User { name: name.to_owned(), groups: vec![AUTHENTICATED.to_owned()], ..User::default() }
}
