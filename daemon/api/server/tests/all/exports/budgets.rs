//! Bound CRDs that exceed a budget, or that a region has no room for.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_store::home::{Home, HomeError};

use super::*;
use crate::relocation::{drive, offer};
use crate::tenants::{WORKSPACES, named};

/// Sets the budget of bytes of `root:acme`.
async fn limit(all: &[Region], bytes: &str) {
    let patch = json!({"metadata": {"annotations": {"budget.hanse.dev/bytes": bytes}}});
    all[0].merge(&format!("{WORKSPACES}/acme"), &patch).await.expect(200);
    synchronize(all);
}

/// Lets the time of a retry pass.
pub(super) async fn later(all: &[Region]) {
    tokio::time::advance(Duration::from_secs(2)).await;
    rest(all).await;
}

fn large(prefix: &str, kind: &str, bytes: usize) -> Value {
    let mut large = schema(prefix, kind);
    large["spec"]["versions"][0]["schema"]["description"] = "x".repeat(bytes).into();
    large
}

pub(super) fn message<'a>(object: &'a Value, kind: &str) -> &'a str {
    condition(object, kind)["message"].as_str().unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn exports_that_multiply_a_schema_beyond_the_budget_are_refused_at_once() {
    let all = offered(&Value::Null).await;
    limit(&all, "4Mi").await;
    all[0].define(ACME, &large("a", "Load", 550_000)).await;
    for number in 0..8 {
        let reply = all[0].post(&format!("{ACME}{EXPORTS}"), &export_of(&format!("e{number}"), &["a.loads"])).await;
        if number < 6 {
            reply.expect(201);
        } else {
            assert!(reply.failure(403).contains("exceeded budget: bytes of the workspace root:acme"));
        }
    }
    all[0].delete(&format!("{ACME}{EXPORTS}/e0")).await.expect(200);
    all[0].reconcile().await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("e6", &["a.loads"])).await.expect(201);
}

#[tokio::test(start_paused = true)]
async fn a_schema_that_too_many_exports_name_is_refused_at_once() {
    let all = offered(&Value::Null).await;
    limit(&all, "4Mi").await;
    for number in 0..10 {
        all[0].post(&format!("{ACME}{EXPORTS}"), &export_of(&format!("e{number}"), &["a.loads"])).await.expect(201);
    }
    let refused = all[0].post(&format!("{ACME}{V1}/apiresourceschemas"), &large("a", "Load", 550_000)).await;
    assert!(refused.failure(403).contains("exceeded budget"));
    all[0].define(ACME, &large("a", "Load", 50_000)).await;
}

#[tokio::test(start_paused = true)]
async fn a_binding_waits_in_silence_until_the_budget_is_raised() {
    let all = offered(&Value::Null).await;
    let us = &all[1];
    limit(&all, "100").await;
    let binding = us.bind("boats").await;
    assert_eq!(says(&binding, "Ready"), "DefinitionRefused");
    assert!(message(&binding, "Ready").contains("hanse ws budget root:acme --bytes"), "{binding}");
    rest(&all).await;
    let before = (us.home_revision(), us.reconciler.lock().await.examined());
    tokio::time::advance(Duration::from_secs(2)).await;
    us.reconcile().await;
    let after = (us.home_revision(), us.reconciler.lock().await.examined());
    assert_eq!(after, before);
    limit(&all, "1Gi").await;
    later(&all).await;
    assert_eq!(says(&us.binding("boats").await, "Ready"), "True");
    assert!(!us.home.read_local().resources().any(|resource| resource == "records/refused-definition"));
}

#[tokio::test(start_paused = true)]
async fn a_region_without_room_keeps_the_old_schema_and_says_why() {
    let all = bound(&Value::Null).await;
    let export = format!("{ACME}{EXPORTS}/boats");
    rest(&all).await;
    all[0].define(ACME, &large("b", "Boat", 20_000)).await;
    all[0].merge(&export, &export_of("boats", &["b.boats"])).await.expect(200);
    settle(&all).await;
    for region in &all {
        let full = HomeError::StorageFull { group: region.home.group().clone(), why: "3 MiB are free".to_owned() };
        *region.gate.failure.lock().unwrap() = Some(full);
        region.reconcile().await;
    }
    let (shown, binding) = (all[0].get(&export).await.expect(200), all[1].binding("boats").await);
    assert_eq!([says(&shown, "SchemasValid"), says(&binding, "Ready")], ["DefinitionRefused", "True"]);
    for said in [message(&shown, "SchemasValid"), message(&binding, "BindingUpToDate")] {
        assert!(said.contains("3 MiB are free"), "{said}");
    }
    all[1].merge(&format!("{GLOBEX}{BOATS}/cog"), &json!({"spec": {"crew": 3}})).await.expect(200);
    for region in &all {
        *region.gate.failure.lock().unwrap() = None;
    }
    later(&all).await;
    assert_eq!(says(&all[0].get(&export).await.expect(200), "SchemasValid"), "True");
    assert_eq!(says(&all[1].binding("boats").await, "BindingUpToDate"), "True");
}

#[tokio::test(start_paused = true)]
async fn a_fence_that_finds_no_room_holds_up_no_other_work() {
    let all = bound(&json!([claim("secrets", "*")])).await;
    let (us, secrets) = (&all[1], format!("{}/api/v1/secrets", all[1].virtual_workspace("boats").await.0));
    us.decide(&json!([decided("secrets", "*", "Accepted")])).await;
    us.post(&format!("{GLOBEX}/api/v1/namespaces/default/secrets"), &named("key")).await.expect(201);
    rest(&all).await;
    assert_eq!(field(&us.get_by("alice", &secrets).await.expect(200), "name"), ["key"]);
    all[0].define(ACME, &schema("b", "Boat")).await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    settle(&all).await;
    us.decide(&json!([])).await;
    us.gate.lacks_memory.store(true, Relaxed);
    us.reconcile().await;
    assert!(us.home.read_local().resources().any(|resource| resource == "records/refused-definition"));
    assert!(field(&us.get_by("alice", &secrets).await.expect(200), "name").is_empty());
}

#[tokio::test(start_paused = true)]
async fn objects_wait_for_a_successor_whose_definition_is_refused() {
    let all = bound(&Value::Null).await;
    let (us, old) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
    all[0].post(&format!("{ACME}{EXPORTS}"), &sibling("next", &["a.boats"])).await.expect(201);
    settle(&all).await;
    limit(&all, "100").await;
    assert_eq!(says(&us.bind("next").await, "Ready"), "DefinitionRefused");
    us.delete(&old).await.expect(200);
    rest(&all).await;
    assert_eq!(says(&us.binding("boats").await, "BindingResourceDeleteSuccess"), "WaitingForSuccessor");
    limit(&all, "1Gi").await;
    later(&all).await;
    us.get(&old).await.failure(404);
    us.get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn objects_wait_for_a_successor_while_their_own_definition_is_refused() {
    let all = bound(&Value::Null).await;
    let (us, old) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
    all[0].define(ACME, &large("b", "Boat", 20_000)).await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &sibling("next", &["b.boats"])).await.expect(201);
    rest(&all).await;
    us.bind("next").await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    settle(&all).await;
    limit(&all, "100").await;
    us.delete(&old).await.expect(200);
    rest(&all).await;
    assert_eq!(says(&us.binding("boats").await, "BindingResourceDeleteSuccess"), "WaitingForSuccessor");
    limit(&all, "1Gi").await;
    later(&all).await;
    us.get(&old).await.failure(404);
    us.get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_moves_with_a_definition_that_exceeds_the_budget() {
    let all = bound(&Value::Null).await;
    all[0].delete(&format!("{ACME}{EXPORTS}/boats")).await.expect(200);
    rest(&all).await;
    limit(&all, "100").await;
    offer(&all, &all[1].id(GLOBEX).await, (1, 0));
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    all[0].get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_workspace_without_room_gets_no_default_binding_that_its_type_gains() {
    let all = offered(&Value::Null).await;
    let (us, types) = (&all[1], format!("{GLOBEX}/apis/tenancy.kcp.io/v1alpha1/workspacetypes"));
    let base = json!({"with": [{"path": "root", "name": "universal"}]});
    let spec = json!({"extend": base, "defaultAPIBindingLifecycle": "Maintain"});
    us.post(&types, &json!({"metadata": {"name": "port"}, "spec": spec})).await.expect(201);
    for name in ["full", "roomy"] {
        let workspace = json!({"metadata": {"name": name}, "spec": {"type": {"name": "port"}}});
        us.by("bob", &format!("POST {GLOBEX}{WORKSPACES}"), &workspace).await.expect(201);
    }
    let budget = json!({"metadata": {"annotations": {"budget.hanse.dev/bytes": "100"}}});
    us.merge(&format!("{GLOBEX}{WORKSPACES}/full"), &budget).await.expect(200);
    rest(&all).await;
    let gains = json!({"spec": {"defaultAPIBindings": [{"path": "root:acme", "export": "boats"}]}});
    us.merge(&format!("{types}/port"), &gains).await.expect(200);
    rest(&all).await;
    us.get(&format!("{GLOBEX}:roomy{BOATS}")).await.expect(200);
    us.get(&format!("{GLOBEX}:full{BOATS}")).await.failure(404);
}
