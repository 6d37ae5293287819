//! Verb × resource × relation × workspace, as real requests through the home and through another region.
//!
//! The decisions are those of Kubernetes' page "Using RBAC Authorization" (user-facing roles) and of kcp's page "Authorizers".

use crate::fixture::{Region, request, synchronize};
use crate::tenants::{ACCESS, ACME, GLOBEX, RBAC, SHOP, WORKSPACES, binding, named, tenants};

const RESOURCES: [&str; 9] = [
    "/api/v1/namespaces/default/configmaps",
    "/api/v1/namespaces/kube-system/configmaps",
    "/api/v1/namespaces/default/secrets",
    "/api/v1/namespaces/default/resourcequotas",
    "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
    "/api/v1/namespaces",
    "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    WORKSPACES,
];
/// For each of the resources: `w` every verb, `r` get, list and watch, `-` none.
const ALL: &str = "wwwwwwwww";
const VIEW: &str = "rr-r-r---";
const EDIT: &str = "wwwr-r---";
const NAMESPACE: &str = "w-wrw----";
const TREE: &str = "--------r";
const NONE: &str = "---------";

/// It has the bindings of `acme`, and requires the groups `acme` and `staff`, or `editors`.
const VAULT: &str = "/clusters/root:vault";
const PLACES: [&str; 6] = [ACME, SHOP, GLOBEX, VAULT, "/clusters/root", "/clusters/root:none"];
const RELATIONS: [(&str, [&str; 6]); 12] = [
    ("master", [ALL, ALL, ALL, ALL, ALL, ALL]),
    ("admin", [ALL, ALL, ALL, ALL, ALL, ALL]),
    // cluster-admin, and the creator of the child.
    ("alice", [ALL, ALL, NONE, ALL, TREE, NONE]),
    ("bob", [NONE, NONE, ALL, NONE, TREE, NONE]),
    // Roles are not inherited. She is in one of two required groups.
    ("vera", [VIEW, NONE, NONE, NONE, TREE, NONE]),
    // Through a group.
    ("ed", [EDIT, NONE, NONE, EDIT, TREE, NONE]),
    // admin of the namespace default.
    ("nina", [NAMESPACE, NONE, NONE, NONE, TREE, NONE]),
    // Access without a role, and a role without access.
    ("guest", [NONE, NONE, NONE, NONE, TREE, NONE]),
    ("locked", [NONE, NONE, NONE, NONE, TREE, NONE]),
    // Service accounts of one name, each bound to view at home.
    (ACME, [VIEW, NONE, NONE, NONE, TREE, NONE]),
    (VAULT, [NONE, NONE, NONE, VIEW, TREE, NONE]),
    ("", [NONE, NONE, NONE, NONE, NONE, NONE]),
];
/// Method, path suffix, and whether the verb reads. The targets do not exist and the bodies are invalid, so nothing
/// changes.
const VERBS: [(&str, &str, bool); 8] = [
    ("GET", "/x", true),
    ("GET", "", true),
    ("GET", "?watch=1", true),
    ("POST", "", false),
    ("PUT", "/x", false),
    ("PATCH", "/x", false),
    ("DELETE", "/x", false),
    ("DELETE", "?labelSelector=x", false),
];

async fn furnish(region: &Region, place: &str) {
    for user in ["vera", "@editors", "nina", "guest"] {
        region.grant(place, user, ACCESS).await;
    }
    for (user, role) in
        [("vera", "view"), ("@editors", "edit"), ("locked", "admin"), ("system:serviceaccount:default:default", "view")]
    {
        region.grant(place, user, role).await;
    }
    region.post(&format!("{place}{RBAC}/namespaces/default/rolebindings"), &binding("nina", "admin")).await.expect(201);
}

#[tokio::test]
async fn every_relation_may_what_kubernetes_and_kcp_document_and_no_more() {
    let all = tenants().await;
    let eu = &all[0];
    eu.post(WORKSPACES, &named("vault")).await.expect(201);
    eu.grant(VAULT, "alice", "cluster-admin").await;
    eu.annotate(VAULT, "authorization.kcp.io/required-groups", Some("acme,staff;editors")).await;
    furnish(eu, ACME).await;
    furnish(eu, VAULT).await;
    synchronize(&all);
    let mut cases = 0;
    for (relation, rights) in RELATIONS {
        let bearer = match relation {
            "" => String::new(),
            ACME | VAULT => format!("Bearer {}", eu.account_token(relation).await),
            user => format!("Bearer {user}"),
        };
        for (place, rights) in PLACES.into_iter().zip(rights) {
            for (resource, right) in RESOURCES.into_iter().zip(rights.chars()) {
                for (method, end, reads) in VERBS {
                    let line = format!("{method} {place}{resource}{end}");
                    for (region, name) in all.iter().zip(["eu", "us"]) {
                        let request = request(&line, &[("authorization", &bearer)], "");
                        let status = region.api.respond(request, None).await.status().as_u16();
                        let allowed = right == 'w' || right == 'r' && reads;
                        let expected: &[u16] = if allowed { &[200, 400, 404, 405, 415] } else { &[403] };
                        assert!(expected.contains(&status), "{relation:?} at {name}: {line}: {status}");
                    }
                    cases += 1;
                }
            }
        }
    }
    assert_eq!(cases, 5_184);
}
