//! The requests of kcp's kubectl plugins, sent by a tenant, and the response fields that the plugins read.

use serde_json::{Value, json};

use crate::exports::{BINDINGS, V1, binding_of, claim, decided, offered};
use crate::fixture::synchronize;
use crate::tenants::{ACME, CLUSTER, GLOBEX, SHOP, WORKSPACES, named, tenants};

const DISCOVERY: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";

#[tokio::test(start_paused = true)]
async fn the_plugins_get_the_answers_that_they_count_on_in_every_region() {
    for (index, name) in ["eu", "us"].into_iter().enumerate() {
        let all = tenants().await;
        let url = |path: &str| json!(format!("https://{name}.example:6443{path}"));
        let placed = json!({"metadata": {"name": "b"}, "spec": {"type": {"name": "team", "path": "root"}, "location": {"selector": {"matchLabels": {"name": "root"}}}}});
        let get = |path: String, status, field, value| (format!("GET {path}"), Value::Null, status, field, value);
        let create = |body, status, field, value| (format!("POST {ACME}{WORKSPACES}"), body, status, field, value);
        let table = [
            // ws use
            get(format!("{SHOP}/api"), 200, "/items/0/versions/0/version", json!("v1")),
            get(format!("{SHOP}/apis"), 200, "/kind", json!("APIGroupDiscoveryList")),
            get(format!("{SHOP}/apis/apis.kcp.io"), 200, "/preferredVersion/version", json!("v1alpha2")),
            get(format!("{ACME}{WORKSPACES}/shop"), 200, "/spec/type/name", json!("universal")),
            get(format!("{SHOP}/apis/apis.kcp.io/v1alpha2/apibindings"), 200, "/items/1/status/phase", json!("Bound")),
            // "not found", and "access denied"
            get(format!("{ACME}:none/api"), 403, "/reason", json!("Forbidden")),
            get(format!("{ACME}{WORKSPACES}/none"), 404, "/reason", json!("NotFound")),
            get(format!("{GLOBEX}/api"), 403, "/reason", json!("Forbidden")),
            // ws ~
            get(format!("{WORKSPACES}/~"), 200, "/metadata/name", json!("cluster")),
            get(format!("{WORKSPACES}/~"), 200, "/spec/URL", url("/clusters/v1u4alow0iv9")),
            // create workspace
            create(named("a"), 201, "/spec/type", json!({"name": "universal", "path": "root"})),
            create(named("a"), 409, "/reason", json!("AlreadyExists")),
            create(placed, 201, "/metadata/annotations/core.kcp.io~1shard", json!("root")),
            get(format!("{ACME}{WORKSPACES}/b"), 200, "/status/phase", json!("Ready")),
            // ws tree --wide
            get(format!("{ACME}{WORKSPACES}"), 200, "/items/2/spec/URL", url(SHOP)),
            get(format!("{SHOP}{WORKSPACES}"), 200, "/items", json!([])),
            get(format!("{SHOP}{CLUSTER}"), 200, "/metadata/annotations/kcp.io~1path", json!("root:acme:shop")),
        ];
        for (line, body, status, field, value) in table {
            let response = all[index].by_with("alice", &line, &[("accept", DISCOVERY)], &body).await.expect(status);
            assert_eq!(response.pointer(field), Some(&value), "{name}: {line}");
            synchronize(&all);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn bind_and_claims_get_their_answers_in_every_region() {
    for index in 0..2 {
        let all = offered(&json!([claim("secrets", "*")])).await;
        let (region, binding) = (&all[index], format!("{SHOP}{BINDINGS}/boats"));
        let export = region.get_by("alice", &format!("{ACME}{V1}/apiexports/boats")).await.expect(200);
        assert_eq!(export["spec"]["permissionClaims"], json!([{"resource": "secrets", "all": true}]));
        let mut sent = binding_of("boats");
        sent["spec"]["permissionClaims"] = json!([decided("secrets", "*", "Accepted")]);
        region.by("alice", &format!("POST {SHOP}{BINDINGS}"), &sent).await.expect(201);
        let mut bound = region.get_by("alice", &binding).await.expect(200);
        assert!(
            bound["status"]["phase"] == "Bound"
                && bound["status"]["appliedPermissionClaims"][0]["resource"] == "secrets"
        );
        assert_eq!(
            region.get_by("alice", &format!("{SHOP}/apis/sea.example.com/v1")).await.expect(200)["resources"][0]["name"],
            "boats"
        );
        bound["spec"]["permissionClaims"][0]["state"] = "Rejected".into();
        assert!(region.by("alice", &format!("PUT {binding}"), &bound).await.expect(200)["status"]["appliedPermissionClaims"].is_null());
    }
}
