//! A path in a type or a slice stays with the workspace that it named.

use super::*;
use crate::tenants::{WORKSPACES, named};

const TYPES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspacetypes";

/// Renames `acme`, and gives its path to a workspace with an export and a type of the same names.
async fn take_path(all: &[Region]) {
    all[0].post(&format!("{WORKSPACES}/acme/move"), &json!({"name": "former"})).await.expect(200);
    all[0].post(WORKSPACES, &named("acme")).await.expect(201);
    all[0].post(&format!("{ACME}{EXPORTS}"), &named("boats")).await.expect(201);
    all[0].post(&format!("{ACME}{TYPES}"), &binding_type("base", "")).await.expect(201);
    rest(all).await;
}

fn binding_type(name: &str, path: &str) -> Value {
    let spec =
        json!({"defaultAPIBindings": [{"path": path, "export": "boats"}], "defaultAPIBindingLifecycle": "Maintain"});
    json!({"metadata": {"name": name}, "spec": spec})
}

fn of_type(name: &str, of_type: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": {"name": of_type, "path": "root"}}})
}

/// The providers of a workspace in `us`, beside `root`.
async fn providers(all: &[Region], name: &str) -> Vec<String> {
    let list = all[1].get(&format!("/clusters/root:{name}{BINDINGS}")).await.expect(200);
    let ids =
        list["items"].as_array().unwrap().iter().map(|one| one["status"]["apiExportClusterName"].as_str().unwrap());
    ids.filter(|id| *id != "root").map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn a_type_keeps_its_provider_and_its_base_until_the_entry_is_written_anew() {
    let all = offered(&json!([claim("secrets", "get")])).await;
    let (eu, us, chosen) = (&all[0], &all[1], [all[0].id(ACME).await]);
    eu.post(&format!("{ACME}{TYPES}"), &binding_type("base", "")).await.expect(201);
    let derived =
        json!({"metadata": {"name": "derived"}, "spec": {"extend": {"with": [{"path": "root:acme", "name": "base"}]}}});
    eu.post(TYPES, &derived).await.expect(201);
    eu.post(TYPES, &binding_type("direct", "root:acme")).await.expect(201);
    rest(&all).await;
    for name in ["derived", "direct"] {
        us.post(WORKSPACES, &of_type(&format!("{name}-before"), name)).await.expect(201);
    }
    take_path(&all).await;
    // Neither the same manifest nor a forged annotation resolves the path again.
    let (taker, mut same) = (eu.id(ACME).await, eu.get(&format!("{TYPES}/direct")).await.expect(200));
    let annotations = same["metadata"]["annotations"].as_object_mut().unwrap();
    annotations.values_mut().filter(|id| **id == chosen[0]).for_each(|id| *id = json!(taker));
    eu.put(&format!("{TYPES}/direct"), &same).await.expect(200);
    rest(&all).await;
    for name in ["derived", "direct"] {
        us.post(WORKSPACES, &of_type(&format!("{name}-after"), name)).await.expect(201);
        rest(&all).await;
        assert_eq!(providers(&all, &format!("{name}-before")).await, chosen);
        assert_eq!(providers(&all, &format!("{name}-after")).await, chosen);
    }
    let claims = json!({"spec": {"permissionClaims": [claim("secrets", "get"), claim("configmaps", "get")]}});
    eu.merge(&format!("/clusters/root:former{EXPORTS}/boats"), &claims).await.expect(200);
    rest(&all).await;
    assert!(
        us.get(&format!("/clusters/root:direct-before{BINDINGS}")).await.expect(200)["items"][0]["spec"]
            .to_string()
            .contains("configmaps")
    );

    eu.merge(&format!("{TYPES}/direct"), &json!({"spec": {"defaultAPIBindings": null}})).await.expect(200);
    eu.merge(&format!("{TYPES}/direct"), &binding_type("direct", "root:acme")).await.expect(200);
    rest(&all).await;
    us.post(WORKSPACES, &of_type("anew", "direct")).await.expect(201);
    assert_eq!(providers(&all, "anew").await, [taker]);
}

#[tokio::test(start_paused = true)]
async fn a_path_that_leads_nowhere_yet_stays_with_the_first_workspace_that_gets_it() {
    let all = tenants().await;
    all[0].post(TYPES, &binding_type("early", "root:later")).await.expect(201);
    let mut ids = Vec::new();
    for former in ["first", "second"] {
        ids.push(all[0].post(WORKSPACES, &named("later")).await.expect(201)["spec"]["cluster"].take());
        rest(&all).await;
        all[0].post(&format!("{WORKSPACES}/later/move"), &json!({"name": former})).await.expect(200);
    }
    rest(&all).await;
    all[1].post(WORKSPACES, &of_type("shop", "early")).await.expect(201);
    assert_eq!(json!(providers(&all, "shop").await), json!([ids[0]]));
}

#[tokio::test(start_paused = true)]
async fn an_endpoint_slice_keeps_its_export() {
    let all = offered(&Value::Null).await;
    let slices = format!("{GLOBEX}{V1}/apiexportendpointslices");
    let slice = json!({"metadata": {"name": "boats"}, "spec": {"export": {"path": "root:acme", "name": "boats"}}});
    let before = all[1].by("bob", &format!("POST {slices}"), &slice).await.expect(201);
    take_path(&all).await;
    let after =
        all[1].merge(&format!("{slices}/boats"), &json!({"metadata": {"labels": {"a": "b"}}})).await.expect(200);
    assert!(
        before["status"]["endpoints"].is_array() && after["status"]["endpoints"] == before["status"]["endpoints"],
        "{after}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_slice_of_an_export_takes_its_own_path_and_no_other() {
    let all = offered(&Value::Null).await;
    rest(&all).await;
    let slice = format!("{ACME}{V1}/apiexportendpointslices/boats");
    let endpoints = all[0].get(&slice).await.expect(200)["status"]["endpoints"].take();
    let with = |path: Value| json!({"spec": {"export": {"path": path}}});
    for (path, status) in
        [(json!("root:globex"), 422), (json!("root:none"), 422), (json!("root:acme"), 200), (Value::Null, 200)]
    {
        all[0].merge(&slice, &with(path)).await.expect(status);
        assert_eq!(all[0].get(&slice).await.expect(200)["status"]["endpoints"], endpoints);
    }
}
