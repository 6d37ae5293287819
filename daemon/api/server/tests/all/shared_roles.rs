//! Roles that a workspace has without storing them: those of `system:admin`, and the default ones in lists.

use serde_json::{Value, json};

use crate::fixture::{MAPS, Region};
use crate::tenants::{ACCESS, ACME, GLOBEX, RBAC, role, tenants};

const SHARED: &str = "/clusters/system:admin";

async fn share(region: &Region, resource: &str, object: &Value) {
    region.by("master", &format!("POST {SHARED}{RBAC}/{resource}"), object).await.expect(201);
}

#[tokio::test]
async fn a_role_in_system_admin_can_be_bound_in_every_workspace_of_its_region() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    for (region, cluster) in [(eu, ACME), (us, GLOBEX)] {
        region.grant(cluster, "ed", ACCESS).await;
        region.grant(cluster, "ed", "maps").await;
    }
    eu.get_by("ed", &format!("{ACME}{MAPS}")).await.expect(403);
    share(eu, "clusterroles", &role("maps", "list", "", "configmaps")).await;
    eu.get_by("ed", &format!("{ACME}{MAPS}")).await.expect(200);
    eu.get_by("ed", &format!("{GLOBEX}{MAPS}")).await.expect(403);
    let line = format!("POST {ACME}/apis/authorization.k8s.io/v1/selfsubjectrulesreviews");
    let rules = eu.by("ed", &line, &json!({"spec": {"namespace": "default"}})).await.expect(201);
    assert!(rules["status"]["resourceRules"].to_string().contains("configmaps"), "{rules}");

    eu.post(&format!("{ACME}{RBAC}/clusterroles"), &role("maps", "get", "", "secrets")).await.expect(201);
    eu.get_by("ed", &format!("{ACME}{MAPS}")).await.expect(403);
    eu.delete(&format!("{ACME}{RBAC}/clusterroles/maps")).await.expect(200);
    eu.by("master", &format!("DELETE {SHARED}{RBAC}/clusterroles/maps"), &Value::Null).await.expect(200);
    eu.get_by("ed", &format!("{ACME}{MAPS}")).await.expect(403);
}

#[tokio::test]
async fn a_binding_in_system_admin_grants_in_every_workspace_and_no_tenant_changes_that() {
    let all = tenants().await;
    let eu = &all[0];
    share(eu, "clusterroles", &role("maps", "list", "", "configmaps")).await;
    for name in [ACCESS, "maps"] {
        share(eu, "clusterrolebindings", &crate::tenants::binding("ed", name)).await;
    }
    eu.post(&format!("{ACME}{RBAC}/clusterroles"), &role("maps", "list", "", "secrets")).await.expect(201);
    eu.get_by("ed", &format!("{ACME}{MAPS}")).await.expect(200);
    eu.get_by("ed", &format!("{ACME}/api/v1/secrets")).await.expect(403);
    eu.get_by("ed", &format!("{SHARED}{MAPS}")).await.expect(403);
    let mine = eu.get_by("ed", "//access/workspaces").await.expect(200);
    assert!(mine["items"].as_array().unwrap().iter().any(|item| item["path"] == "root:acme"), "{mine}");
}

#[tokio::test]
async fn lists_show_the_default_roles_and_an_update_of_one_stores_a_copy() {
    let all = tenants().await;
    let (eu, roles) = (&all[0], format!("{ACME}{RBAC}/clusterroles"));
    eu.post(&roles, &role("own", "get", "", "secrets")).await.expect(201);
    let listed = async |query: &str| eu.get(&format!("{roles}?{query}")).await.expect(200);
    let whole = listed("").await["items"].as_array().unwrap().clone();
    let names: Vec<&str> = whole.iter().map(|role| role["metadata"]["name"].as_str().unwrap()).collect();
    assert_eq!(names[..4], ["admin", "cluster-admin", "edit", "own"]);

    let (mut paged, mut token) = (Vec::new(), Some(String::new()));
    while let Some(next) = token {
        let page = listed(&format!("limit=7&continue={next}")).await;
        paged.extend_from_slice(page["items"].as_array().unwrap());
        token = page["metadata"]["continue"].as_str().map(str::to_owned);
        eu.post(&format!("{ACME}{MAPS}"), &json!({"metadata": {"generateName": "m"}})).await.expect(201);
    }
    assert_eq!(paged, whole);
    let mut watch = eu.watch(&format!("{roles}?watch=1&fieldSelector=metadata.name=view")).await;
    assert_eq!(watch.shown(1).await, ["ADDED view"]);

    let mut view = eu.get(&format!("{roles}/view")).await.expect(200);
    assert_eq!(view["metadata"], whole.last().unwrap()["metadata"]);
    view["metadata"]["labels"]["mine"] = "true".into();
    eu.put(&format!("{roles}/view"), &view).await.expect(201);
    eu.put(&format!("{roles}/view"), &view).await.expect(409);
    assert_eq!(listed("labelSelector=mine").await["items"].as_array().unwrap().len(), 1);
    assert_eq!(listed("").await["items"].as_array().unwrap().len(), whole.len());
}
