//! Isolation between providers and consumers.

use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose};

use super::*;
use crate::tenants::{SHOP, named};

const SECRETS: &str = "/api/v1/namespaces/default/secrets";

#[tokio::test(start_paused = true)]
async fn a_provider_gets_the_verbs_that_both_sides_name() {
    let all = bound(&json!([claim("secrets", "get list patch")])).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.post(&format!("{GLOBEX}{SECRETS}"), &named("key")).await.expect(201);
    // get, list, patch, create, delete, deletecollection; and the number of objects that the provider lists across all
    // consumers.
    for (decisions, statuses, listed) in [
        (json!([]), [403, 403, 403, 403, 403, 403], 0),
        (json!([decided("secrets", "*", "Accepted")]), [200, 200, 200, 403, 403, 403], 1),
        (json!([decided("secrets", "get delete", "Accepted")]), [200, 403, 403, 403, 403, 403], 0),
        (json!([decided("secrets", "list", "Accepted")]), [403, 200, 403, 403, 403, 403], 1),
        (json!([decided("secrets", "*", "Rejected")]), [403, 403, 403, 403, 403, 403], 0),
        (json!([decided("configmaps", "*", "Accepted")]), [403, 403, 403, 403, 403, 403], 0),
    ] {
        us.decide(&decisions).await;
        let requests =
            [("GET", "/key"), ("GET", ""), ("PATCH", "/key"), ("POST", ""), ("DELETE", "/key"), ("DELETE", "")];
        for ((method, end), status) in requests.into_iter().zip(statuses) {
            for region in &all {
                assert_eq!(
                    region.by("alice", &format!("{method} {one}{SECRETS}{end}"), &json!({})).await.status,
                    status,
                    "{decisions}: {method} {end}"
                );
            }
        }
        let apply = [("content-type", "application/apply-patch+yaml")];
        us.send(&format!("PATCH {one}{SECRETS}/new?fieldManager=m"), &apply, "{apiVersion: v1, kind: Secret}")
            .await
            .failure(403);
        us.reconcile().await;
        assert_eq!(
            field(&us.get_by("alice", &format!("{every}/api/v1/secrets")).await.expect(200), "name").len(),
            listed,
            "{decisions}"
        );
    }
    assert_eq!(says(&us.binding("boats").await, "PermissionClaimsValid"), "InvalidPermissionClaims");
}

#[tokio::test(start_paused = true)]
async fn strangers_and_unbound_workspaces_stay_closed() {
    let all = bound(&Value::Null).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let unbound = every.replace('*', &us.id(SHOP).await);
    us.grant(SHOP, "nina", "cluster-admin").await;
    us.bind("other").await;
    for (user, line, body, status) in [
        ("nina", format!("POST {SHOP}{BINDINGS}"), binding_of("boats"), 403),
        ("nina", format!("POST {SHOP}{BINDINGS}"), binding_of("missing"), 403),
        ("bob", format!("GET {every}{ALL_BOATS}"), Value::Null, 403),
        ("bob", format!("GET {every}/apis"), Value::Null, 403),
        ("", format!("GET {one}{ALL_BOATS}"), Value::Null, 403),
        ("alice", format!("GET {GLOBEX}{ALL_BOATS}"), Value::Null, 403),
        ("alice", format!("POST {unbound}{BOATS}"), boat("cog"), 403),
        ("alice", format!("GET {}{BOATS}", every.replace('*', "root:globex")), Value::Null, 400),
        ("alice", format!("DELETE {every}{BOATS}"), Value::Null, 405),
        ("alice", format!("GET {one}{SECRETS}"), Value::Null, 404),
        ("alice", format!("GET {every}/apis/tenancy.kcp.io/v1alpha1/workspaces"), Value::Null, 404),
        ("alice", format!("GET {one}/access/who-can?verb=get&resource=secrets"), Value::Null, 404),
        ("alice", format!("PATCH {one}{BINDINGS}/boats"), json!({}), 403),
        ("alice", format!("GET {one}{BINDINGS}/other"), Value::Null, 404),
        ("alice", format!("GET {one}{BINDINGS}/boats"), Value::Null, 200),
    ] {
        for region in &all {
            assert_eq!(region.by(user, &line, &body).await.status, status, "{user}: {line}");
        }
    }
    assert_eq!(field(&us.get_by("alice", &format!("{one}{BINDINGS}")).await.expect(200), "name"), ["boats"]);
    assert_eq!(us.get_by("nina", "//access/exports").await.expect(200)["items"], json!([]));
    assert_eq!(us.get_by("bob", "//access/exports").await.expect(200)["items"][0]["serves"], false);
    let body =
        json!({"spec": {"boundAs": format!("boats.sea.example.com:0:{}", us.id(ACME).await)}}).to_string().into();
    let probe = ForwardedRequest {
        method: "GET".into(),
        target: "/exports/v1/broken".into(),
        headers: vec![],
        body,
        credentials: ClientCredentials::Anonymous,
        purpose: Purpose::Plain,
    };
    assert_eq!(all[0].forwarded(probe).await.status, 403, "only the provider's region asks about his objects");
}

#[tokio::test(start_paused = true)]
async fn two_exports_of_one_resource_never_mix() {
    let all = bound(&Value::Null).await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("rival", &["a.boats"])).await.expect(201);
    rest(&all).await;
    all[1].post(&format!("{SHOP}{BINDINGS}"), &binding_of("rival")).await.expect(201);
    all[1].post(&format!("{SHOP}{BOATS}"), &boat("hulk")).await.expect(201);
    assert_eq!(says(&all[1].bind("rival").await, "Ready"), "NamingConflicts");
    for (export, name, status) in [("boats", "cog", 200), ("rival", "hulk", 403)] {
        let (every, one) = all[1].virtual_workspace(export).await;
        assert_eq!(field(&all[1].get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200), "name"), [name]);
        all[1].get_by("alice", &format!("{one}{BOATS}/cog")).await.expect(status);
    }
}

#[tokio::test(start_paused = true)]
async fn consumers_keep_the_objects_of_a_deleted_export_and_its_claims_end() {
    let all = bound(&json!([claim("secrets", "*")])).await;
    all[1].decide(&json!([decided("secrets", "*", "Accepted")])).await;
    all[0].delete(&format!("{ACME}{EXPORTS}/boats")).await.expect(200);
    all[0].delete(&format!("{ACME}{V1}/apiresourceschemas/a.boats.sea.example.com")).await.expect(200);
    rest(&all).await;
    let binding = all[1].binding("boats").await;
    assert_eq!(
        (says(&binding, "APIExportValid"), &binding["status"]["appliedPermissionClaims"]),
        ("APIExportNotFound", &Value::Null)
    );
    all[1].post(&format!("{GLOBEX}{BOATS}"), &boat("hulk")).await.expect(201);
    all[1].get_by("alice", &format!("{}{BOATS}", all[1].virtual_workspace("boats").await.1)).await.failure(404);
    all[1].delete(&format!("{GLOBEX}{BINDINGS}/boats")).await.expect(200);
    rest(&all).await;
    for region in &all {
        assert!(
            !hanse_store::home::Home::read_local(&*region.home).resources().any(|resource| resource.starts_with("bo")),
            "boats and bound definitions are gone"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_needs_the_same_identity_and_schema() {
    for (successor, takes, outlook) in [
        (sibling("next", &["a.boats"]), true, "is its successor"),
        (export_of("next", &["a.boats"]), false, "no successor, because its export has another identity"),
        (sibling("next", &["b.boats"]), false, "no successor, because its export has another schema"),
    ] {
        let all = bound(&Value::Null).await;
        let (us, old) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
        all[0].define(ACME, &schema("b", "Boat")).await;
        all[0].post(&format!("{ACME}{EXPORTS}"), &successor).await.expect(201);
        rest(&all).await;
        let early = us.post(&format!("{GLOBEX}{BINDINGS}?dryRun=All"), &binding_of("next")).await.expect(201);
        assert!(condition(&early, "Ready")["message"].as_str().unwrap().contains(outlook), "{early}");
        us.merge(&old, &json!({"spec": {"deletionPolicy": "WaitForSuccessor"}})).await.expect(200);
        us.delete(&old).await.expect(200);
        rest(&all).await;
        assert_eq!(says(&us.binding("boats").await, "BindingResourceDeleteSuccess"), "WaitingForSuccessor");
        assert_eq!(says(&us.bind("next").await, "Ready"), if takes { "True" } else { "NamingConflicts" });
        rest(&all).await;
        us.get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
        us.merge(&old, &json!({"spec": {"deletionPolicy": "Delete"}})).await.expect(if takes { 404 } else { 200 });
        rest(&all).await;
        assert_eq!(says(&us.binding("next").await, "Ready"), "True");
        us.get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(if takes { 200 } else { 404 });
    }
}

#[tokio::test(start_paused = true)]
async fn the_maximal_permission_policy_bounds_a_consumer_in_another_region() {
    let all = bound(&Value::Null).await;
    all[0]
        .merge(&format!("{ACME}{EXPORTS}/boats"), &json!({"spec": {"maximalPermissionPolicy": {"local": {}}}}))
        .await
        .expect(200);
    all[0].grant_role(ACME, "@apis.kcp.io:binding:globex", &role("most", "get", "sea.example.com", "boats")).await;
    rest(&all).await;
    for (verb, method, status) in [("get", "GET", 200), ("delete", "DELETE", 403)] {
        all[1].by("bob", &format!("{method} {GLOBEX}{BOATS}/cog"), &Value::Null).await.expect(status);
        let review =
            json!({"spec": {"resourceAttributes": {"verb": verb, "group": "sea.example.com", "resource": "boats"}}});
        let response = all[1]
            .by("bob", &format!("POST {GLOBEX}/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"), &review)
            .await;
        assert_eq!(response.expect(201)["status"]["allowed"], status == 200);
    }
}

#[tokio::test(start_paused = true)]
async fn the_policy_of_a_claimed_export_decides_before_a_version_is_looked_up() {
    let all = offered(&Value::Null).await;
    let (eu, policy) = (&all[0], json!({"spec": {"maximalPermissionPolicy": {"local": {}}}}));
    let identity =
        eu.merge(&format!("{ACME}{EXPORTS}/boats"), &policy).await.expect(200)["status"]["identityHash"].take();
    let claim = json!({"group": "sea.example.com", "resource": "boats", "identityHash": identity, "verbs": ["*"]});
    let export = json!({"metadata": {"name": "docks"}, "spec": {"permissionClaims": [claim]}});
    eu.post(&format!("{ACME}{EXPORTS}"), &export).await.expect(201);
    rest(&all).await;
    let every = eu.virtual_workspace("docks").await.0;
    let list =
        async |version: &str| eu.get_by("alice", &format!("{every}/apis/sea.example.com/{version}/boats")).await.status;
    assert_eq!([list("v1").await, list("v9").await], [403, 403]);
    eu.grant_role(ACME, "apis.kcp.io:binding:alice", &role("most", "list", "sea.example.com", "boats")).await;
    rest(&all).await;
    assert_eq!([list("v1").await, list("v9").await], [200, 404]);
}
