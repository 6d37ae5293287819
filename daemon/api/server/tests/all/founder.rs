//! What a region decides when its copy of the founding region has expired, or has never arrived.

use std::sync::atomic::Ordering::Relaxed;

use serde_json::{Value, json};

use crate::fixture::Region;
use crate::tenants::{GLOBEX, RBAC, SHOP, WORKSPACES, binding, named, publish, settle, tenants};

const TYPES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspacetypes";

/// Cuts off `eu`, and lets the age limit pass in `us`.
fn lose_founder(all: &[Region]) {
    all[0].link.cut.store(true, Relaxed);
    all[1].clock.0.fetch_add(86_401_000, Relaxed);
}

fn typed(name: &str, of_type: &str, path: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": {"name": of_type, "path": path}}})
}

#[tokio::test]
async fn without_any_copy_the_built_in_types_and_the_defaults_of_the_host_apply() {
    let all = tenants().await;
    let (us, create) = (&all[1], format!("POST {SHOP}{WORKSPACES}"));
    all[0].link.cut.store(true, Relaxed);
    us.by("alice", &create, &named("a")).await.expect(201);
    // Without a path, the search passes `acme`, which is lost too.
    us.by("alice", &create, &typed("b", "universal", "")).await.expect(201);
    assert!(us.by("alice", &create, &typed("c", "team", "root")).await.failure(403).contains("only allows"));
    assert!(us.by("alice", &create, &typed("c", "project", "root")).await.failure(503).contains("no copy"));
    us.get_by("alice", "//apis").await.expect(200);
    us.get_by("alice", "//metrics").await.expect(503);
}

#[tokio::test]
async fn an_expired_copy_defines_all_types_and_grants_only_the_built_in_ones() {
    let all = tenants().await;
    settle(&all).await;
    let (eu, us) = (&all[0], &all[1]);
    let labels = json!({"spec": {"additionalWorkspaceLabels": {"tier": "gold"}}});
    eu.merge(&format!("{TYPES}/universal"), &labels).await.expect(200);
    let universal = json!({"name": "universal", "path": "root"});
    let spec = json!({"extend": {"with": [universal]}, "defaultChildWorkspaceType": universal});
    eu.post(TYPES, &json!({"metadata": {"name": "project"}, "spec": spec})).await.expect(201);
    eu.grant("", "bob", "cluster-admin").await;
    let mut narrowed = binding("bob", "system:kcp:universal-workspacetype-use");
    narrowed["metadata"]["name"] = "system:kcp:authenticated:universal-workspacetype-use".into();
    eu.post(&format!("{RBAC}/clusterrolebindings"), &narrowed).await.expect(201);
    publish(&all).await;
    let create = format!("POST {GLOBEX}{WORKSPACES}");
    us.by("bob", &create, &typed("old", "project", "root")).await.expect(201);
    assert_eq!(us.get_by("bob", "//metrics").await.status, 200);

    lose_founder(&all);
    assert_eq!(us.by("bob", &create, &named("a")).await.expect(201)["metadata"]["labels"]["tier"], "gold");
    // The type of a parent only restricts, so it needs no grant.
    us.by("bob", &format!("POST {GLOBEX}:old{WORKSPACES}"), &named("b")).await.expect(201);
    assert!(us.by("bob", &create, &typed("c", "project", "root")).await.failure(503).contains("86401 s old"));
    us.get_by("bob", "//metrics").await.expect(503);
    let refused = us.by("alice", &format!("POST {SHOP}{WORKSPACES}"), &named("d")).await;
    assert!(refused.failure(403).contains("missing verb='use'"), "a restriction stays");

    let exports = json!([{"path": "root", "export": "tenancy.kcp.io"}]);
    let spec = json!({"extend": {"with": [universal]}, "defaultAPIBindings": exports});
    us.by("bob", &format!("POST {GLOBEX}{TYPES}"), &json!({"metadata": {"name": "own"}, "spec": spec}))
        .await
        .expect(201);
    us.by("bob", &create, &typed("e", "own", "")).await.expect(201);
}
