//! Roles that are made of others.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::SystemClock;
use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::Reconciler;
use hanse_store::budget::{Limits, Measure};
use hanse_store::format;
use hanse_store::home::{Home, HomeError};
use hanse_store::key::Key;
use hanse_store::memory::MemoryHome;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Txn};
use hanse_store::watch_hub::WatchHub;
use serde_json::{Value, json};

use super::{AGGREGATED_BYTES_MAX, Aggregations, CLUSTER_ROLES};
use crate::rig_test::{Group, cluster, key, object, workspace};
use crate::run::Controllers;
use crate::settings::Settings;
use crate::work_queue::WorkQueue;

fn role_key(name: &str) -> Key {
    key(CLUSTER_ROLES, "root", "", name)
}

fn rule(verb: &str, resource: &str) -> Value {
    json!({"verbs": [verb], "apiGroups": [""], "resources": [resource]})
}

fn role(name: &str, label: &str, rules: &[Value]) -> Value {
    let mut value = object(name, "", &[]);
    value["metadata"]["labels"] = json!({(label): "true"});
    value["rules"] = rules.into();
    value
}

fn made_of(name: &str, labels: &[&str]) -> Value {
    let mut value = object(name, "", &[]);
    let selectors = labels.iter().map(|label| json!({"matchLabels": {(*label): "true"}}));
    value["aggregationRule"] = json!({"clusterRoleSelectors": selectors.collect::<Vec<_>>()});
    value["rules"] = Value::Null;
    value
}

fn rules(group: &Group, name: &str) -> Value {
    group.get(&role_key(name)).unwrap()["rules"].clone()
}

#[test]
fn a_role_has_the_rules_of_those_that_it_selects() {
    let mut group = Group::new();
    group.put(&role_key("made"), &made_of("made", &["b", "a"]));
    let (get, list) = (rule("get", "pods"), rule("list", "pods"));
    group.put(&role_key("x"), &role("x", "a", &[get.clone(), list.clone()]));
    group.put(&role_key("z"), &role("z", "b", &[rule("z", "z"), rule("z", "z")]));
    group.put(&role_key("y"), &role("y", "b", &[list.clone(), json!({"nonResourceURLs": ["/x"], "verbs": ["get"]})]));
    group.put(&role_key("other"), &role("other", "c", &[rule("other", "other")]));
    group.settle();
    let expected = json!([list, {"verbs": ["get"], "nonResourceURLs": ["/x"]}, rule("z", "z"), get]);
    assert_eq!(rules(&group, "made"), expected, "selector by selector, by name, each rule once");
    group.delete(&role_key("y"));
    group.settle();
    assert_eq!(rules(&group, "made"), json!([rule("z", "z"), get, list]));
    for name in ["x", "z"] {
        group.delete(&role_key(name));
    }
    group.settle();
    assert_eq!(rules(&group, "made"), json!([]));
    assert_eq!(group.settle(), 0);
}

#[test]
fn the_rules_of_an_aggregated_role_are_its_controllers() {
    let mut group = Group::new();
    let mut value = made_of("made", &["a"]);
    value["kind"] = "ClusterRole".into();
    value["apiVersion"] = "rbac.authorization.k8s.io/v1".into();
    group.put(&role_key("made"), &value);
    group.put(&role_key("x"), &role("x", "a", &[rule("get", "pods")]));
    group.settle();
    let shown = group.get(&role_key("made")).unwrap();
    assert_eq!(shown["rules"], json!([rule("get", "pods")]));
    let managers = shown["metadata"]["managedFields"].as_array().unwrap();
    let own = managers.iter().find(|entry| entry["manager"] == "clusterrole-aggregation-controller").unwrap();
    assert_eq!((&own["operation"], &own["fieldsV1"]), (&json!("Apply"), &json!({"f:rules": {}})));
    assert_eq!(shown["aggregationRule"], value["aggregationRule"]);
    assert_eq!(group.settle(), 0);
    group.delete(&role_key("x"));
    group.settle();
    assert_eq!(group.get(&role_key("made")).unwrap()["rules"], json!([]));
    assert_eq!(group.settle(), 0);
}

#[test]
fn roles_that_are_made_of_each_other_come_to_rest() {
    let mut group = Group::new();
    for (name, label, selects) in [("a", "in-b", "in-a"), ("b", "in-a", "in-b"), ("c", "in-c", "in-c")] {
        let mut value = made_of(name, &[selects]);
        value["metadata"]["labels"] = json!({(label): "true"});
        group.put(&role_key(name), &value);
    }
    group.put(&role_key("x"), &role("x", "in-a", &[rule("get", "x")]));
    group.put(&role_key("y"), &role("y", "in-b", &[rule("get", "y")]));
    group.settle();
    let sorted = |name: &str| {
        let mut list: Vec<String> = rules(&group, name).as_array().unwrap().iter().map(Value::to_string).collect();
        list.sort();
        list
    };
    assert_eq!(sorted("a"), [rule("get", "x").to_string(), rule("get", "y").to_string()]);
    assert_eq!(sorted("b"), sorted("a"));
    assert_eq!(rules(&group, "c"), Value::Null, "a role is not made of itself");
    // A new leader finds what nobody has done.
    group.put(&role_key("x"), &role("x", "in-a", &[rule("list", "x")]));
    group.work_queue = WorkQueue::default();
    group.settle();
    assert!(rules(&group, "a").to_string().contains("list"));
}

#[test]
fn a_role_by_expressions_and_one_with_a_broken_selector() {
    let mut group = Group::new();
    let mut value = object("made", "", &[]);
    value["aggregationRule"] =
        json!({"clusterRoleSelectors": [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]});
    group.put(&role_key("made"), &value);
    let mut broken = made_of("broken", &["a"]);
    broken["aggregationRule"]["clusterRoleSelectors"][0]["matchExpressions"] = json!([{"key": "a", "operator": "Wat"}]);
    broken["rules"] = json!([rule("keep", "me")]);
    group.put(&role_key("broken"), &broken);
    group.put(&role_key("x"), &role("x", "a", &[rule("get", "pods")]));
    group.settle();
    assert_eq!(rules(&group, "made"), json!([rule("get", "pods")]));
    assert_eq!(rules(&group, "broken"), json!([rule("keep", "me")]));
}

#[test]
fn default_roles_are_selected_with_what_stored_ones_add_to_them() {
    let defaults = || {
        let mut view = made_of("view", &["to-view"]);
        view["metadata"]["labels"] = json!({"to-edit": "true"});
        vec![role("basics", "to-view", &[rule("get", "pods")]), view]
    };
    let mut group = Group::new();
    group.work_queue = WorkQueue::new(Settings { default_roles: Some(defaults), ..Settings::default() });
    group.put(&role_key("made"), &made_of("made", &["to-edit"]));
    group.put(&role_key("more"), &role("more", "to-view", &[rule("get", "boats")]));
    group.settle();
    assert_eq!(rules(&group, "made"), json!([rule("get", "pods"), rule("get", "boats")]));
    assert!(!group.exists(&role_key("view")));
    group.put(&role_key("view"), &role("view", "to-edit", &[rule("get", "own")]));
    group.settle();
    assert_eq!(rules(&group, "made"), json!([rule("get", "own")]), "a stored role replaces the default one");
}

#[test]
fn a_role_that_exceeds_a_budget_loses_rules_at_once_and_gains_them_when_there_is_room() {
    let mut group = Group::new();
    group.apply(vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    let budgets = Limits::NONE.with(Measure::Bytes, 25_000);
    group.work_queue = WorkQueue::new(Settings { budgets, ..Settings::default() });
    group.create_workspace("w", "root", &workspace());
    let at = |name: &str| key(CLUSTER_ROLES, "w", "", name);
    let (kept, revoked, large) = (rule("get", "a"), rule("get", "b"), rule("get", &"x".repeat(10_000)));
    group.put(&at("source"), &role("source", "a", &[kept.clone(), revoked]));
    for name in ["one", "two"] {
        group.put(&at(name), &made_of(name, &["a"]));
    }
    group.settle();
    let whole = [kept.clone(), large];
    group.put(&at("source"), &role("source", "a", &whole));
    assert_eq!(group.settle(), 2, "one transaction revokes, one aggregates, and none is refused");
    assert_eq!(group.get(&at("one")).unwrap()["rules"], json!(whole));
    assert_eq!(group.get(&at("two")).unwrap()["rules"], json!([kept]));

    let mut content = workspace();
    content["metadata"]["annotations"] = json!({"budget.hanse.dev/bytes": "1Mi"});
    let version = group.state().tree().get(&cluster("w")).unwrap().row.version;
    let content = content.to_string().into();
    group.apply(vec![Operation::UpdateWorkspace { id: cluster("w"), version, content, deleting: false }]);
    group.now.monotonic += Duration::from_secs(61);
    group.settle();
    assert_eq!(group.get(&at("two")).unwrap()["rules"], json!(whole));
    assert_eq!(group.work_queue.waiting(), 0);
}

/// A group that refuses what grows.
struct LowDisk(Arc<MemoryHome>);

impl Home for LowDisk {
    fn group(&self) -> &GroupId {
        self.0.group()
    }

    fn read_local(&self) -> Arc<State> {
        self.0.read_local()
    }

    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        self.0.read_linearizable()
    }

    fn read_from(&self, revision: Revision, timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        self.0.read_from(revision, timeout)
    }

    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
        if txn.grows(&self.read_local()) {
            let full = HomeError::StorageFull { group: self.group().clone(), why: "a low disk".to_owned() };
            return Box::pin(std::future::ready(Err(full)));
        }
        self.0.submit(txn)
    }

    fn has_room(&self) -> bool {
        false
    }

    fn hub(&self) -> &Arc<WatchHub> {
        self.0.hub()
    }
}

#[tokio::test]
async fn a_low_disk_holds_back_no_revocation() {
    let group = Group::new();
    let home = Arc::new(LowDisk(Arc::clone(&group.home)));
    let mut controllers = Controllers::new(home, Arc::new(SystemClock::default()), Settings::default());
    assert!(controllers.reconcile().await.is_ok());
    let (kept, mut made) = (rule("get", "a"), made_of("made", &["a"]));
    made["rules"] = json!([kept, rule("get", "revoked")]);
    group.put(&role_key("made"), &made);
    group.put(&role_key("source"), &role("source", "a", &[kept.clone(), rule("get", &"x".repeat(10_000))]));
    assert!(controllers.reconcile().await.is_ok());
    assert_eq!(rules(&group, "made"), json!([kept]));
    assert!(controllers.reconcile().await.is_ok(), "the refused addition must not pause the other items");
}

#[test]
fn the_copies_of_a_large_role_end_at_a_limit_and_still_lose_its_rules() {
    let mut group = Group::new();
    let names = Vec::from_iter((0..30).map(|number| format!("made-{number:02}")));
    for name in &names {
        group.put(&role_key(name), &made_of(name, &["a"]));
    }
    group.put(&role_key("large"), &role("large", "a", &[rule("get", &"x".repeat(900_000))]));
    group.settle();
    let filled = |group: &Group| names.iter().filter(|name| !rules(group, name)[0].is_null()).count();
    assert_eq!(filled(&group), AGGREGATED_BYTES_MAX.div_ceil(900_000));

    group.delete(&role_key("large"));
    group.settle();
    assert_eq!(filled(&group), 0);
}

#[test]
fn only_a_role_that_takes_part_in_an_aggregation_causes_work() {
    let (group, mut aggregations) = (Group::new(), Aggregations::default());
    let mut causes_work = |name: &str, value: Value| {
        let before = group.state().revision();
        group.put(&role_key(name), &value);
        let state = group.state();
        let event = state.events_after(before).unwrap().next().unwrap();
        aggregations.triggered(&state, event, &Settings::default()).is_some()
    };
    assert!(!causes_work("x", role("x", "a", &[])));
    assert!(causes_work("made", made_of("made", &["a"])));
    assert!(!causes_work("y", role("y", "b", &[])));
    assert!(causes_work("y", role("y", "a", &[])));
    assert!(causes_work("y", role("y", "b", &[])), "it was selected before");
    assert!(!causes_work("made", role("made", "b", &[])));
    assert!(!causes_work("z", role("z", "a", &[])));
}

#[test]
fn a_new_leader_learns_which_roles_are_selected() {
    let mut group = Group::new();
    group.put(&role_key("made"), &made_of("made", &["a"]));
    group.settle();
    group.work_queue = WorkQueue::default();
    group.settle();
    group.put(&role_key("x"), &role("x", "a", &[rule("get", "pods")]));
    group.settle();
    assert_eq!(rules(&group, "made"), json!([rule("get", "pods")]));
}
