//! Exports and bindings while providers and consumers move between regions.

use std::sync::atomic::Ordering::Relaxed;

use hanse_api_kinds::binding::crds_scope;
use hanse_store::home::Home;

use super::*;
use crate::relocation::{drive, offer};

/// The revisions of a region's bound CRDs.
fn definitions(region: &Region) -> Vec<u64> {
    let (state, scope) = (region.home.read_local(), crds_scope());
    state.list(&scope, None).map(|(_, crd)| crd.revision().0).collect()
}

#[tokio::test(start_paused = true)]
async fn a_binding_does_not_notice_that_its_provider_moves_and_moves_itself() {
    let all = bound(&json!([claim("configmaps", "get list")])).await;
    all.iter().for_each(warnings::raise);
    all[1].decide(&json!([decided("configmaps", "get list", "Accepted")])).await;
    let conversion = json!({"metadata": schema("a", "Boat")["metadata"], "spec": {"conversions": [
        {"from": "v1", "to": "v2", "rules": [{"field": ".spec.port", "destination": ".spec.port"}]},
    ]}});
    all[0].post(&format!("{ACME}{V1}/apiconversions"), &conversion).await.expect(201);
    rest(&all).await;
    let (before, served) = (all[1].binding("boats").await, definitions(&all[1]));
    offer(&all, &all[0].id(ACME).await, (0, 1));
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    assert_eq!(all[1].binding("boats").await, before);
    assert_eq!(definitions(&all[1]), served);

    offer(&all, &all[1].id(GLOBEX).await, (1, 0));
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    let status = all[0].binding("boats").await["status"].to_string();
    assert_eq!(status, before["status"].to_string().replace("in region us", "in region eu"));
    let (every, one) = all[0].virtual_workspace("boats").await;
    assert_eq!(field(&all[0].get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200), "name"), ["cog"]);
    all[0].get_by("alice", &format!("{one}/api/v1/configmaps")).await.expect(200);
    all[0].by("bob", &format!("POST {GLOBEX}{BOATS}"), &boat("hulk")).await.expect(201);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_brings_the_definition_of_a_deleted_export_along() {
    let all = bound(&Value::Null).await;
    all[0].delete(&format!("{ACME}{EXPORTS}/boats")).await.expect(200);
    rest(&all).await;
    assert_eq!((definitions(&all[0]).len(), definitions(&all[1]).len()), (0, 1));
    offer(&all, &all[1].id(GLOBEX).await, (1, 0));
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    rest(&all).await;
    assert_eq!((definitions(&all[0]).len(), definitions(&all[1]).len()), (1, 0));
    assert_eq!(all[0].get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200)["spec"]["port"], "Riga");
}

#[tokio::test(start_paused = true)]
async fn a_consumer_waits_while_its_region_holds_a_schema_back() {
    let all = bound(&Value::Null).await;
    let mut portless = schema("b", "Boat");
    portless["spec"]["versions"] = json!([version("v1", true, &json!({"crew": {"type": "integer"}}))]);
    all[0].define(ACME, &portless).await;
    all[1].link.cut.store(true, Relaxed);
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    all[1].link.cut.store(false, Relaxed);
    rest(&all).await;
    offer(&all, &all[1].id(GLOBEX).await, (1, 0));
    assert!(drive(&all, async || rest(&all).await).await.unwrap().contains("with another schema"));
    all[1].merge(&format!("{GLOBEX}{BOATS}/cog"), &json!({"spec": {"port": null}})).await.expect(200);
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    assert_eq!(says(&all[0].binding("boats").await, "BindingUpToDate"), "True");
}
