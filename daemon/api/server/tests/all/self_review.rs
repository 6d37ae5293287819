//! `kubectl auth whoami` without access to the workspace.

use serde_json::{Value, json};

use crate::fixture::synchronize;
use crate::tenants::{ACME, GLOBEX, WORKSPACES, tenants};

const WHO_AM_I: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

#[tokio::test]
async fn a_stranger_learns_the_own_name_and_nothing_about_the_workspace() {
    let all = tenants().await;
    let mount = json!({"ref": {"apiVersion": "mounts.hanse.dev/v1alpha1", "kind": "ClusterMount", "name": "edge"}});
    let edge = json!({"metadata": {"name": "edge"}, "spec": {"mount": mount}});
    all[0].post(&format!("{ACME}{WORKSPACES}"), &edge).await.expect(201);
    synchronize(&all);
    let mounted = format!("{ACME}:edge");
    all[0].get(&format!("{mounted}/api")).await.failure(503);
    let (ask, empty) = (|place: &str| format!("POST {place}{WHO_AM_I}"), json!({}));
    let at_home = all[0].by("bob", &ask(GLOBEX), &empty).await.expect(201);
    assert_eq!(at_home["status"]["userInfo"]["username"], "bob");
    let (account, id) = (all[0].account_token(ACME).await, format!("/clusters/{}", all[0].id(ACME).await));
    for region in &all {
        for place in [ACME, &id, &mounted, "/clusters/root:none", "/clusters/none", "/clusters/system:shards", "/"] {
            assert_eq!(region.by("bob", &ask(place), &empty).await.expect(201), at_home, "{place}");
        }
        let foreign = region.by(&account, &ask(GLOBEX), &empty).await.expect(201);
        assert_eq!(foreign["status"]["userInfo"]["username"], "system:serviceaccount:default:default");

        region.by("", &ask(ACME), &empty).await.failure(403);
        region.by("forged", &ask(ACME), &empty).await.failure(401);
        region.by_with("bob", &ask(ACME), &[("impersonate-user", "alice")], &empty).await.failure(403);
        region.by("bob", &format!("GET {ACME}{WHO_AM_I}"), &Value::Null).await.failure(403);
        for other in ["selfsubjectaccessreviews", "selfsubjectrulesreviews"] {
            region.by("bob", &format!("POST {ACME}/apis/authorization.k8s.io/v1/{other}"), &empty).await.failure(403);
        }
    }
    all[0].delete(&format!("{ACME}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
    for region in &all {
        for place in [ACME, GLOBEX, "/clusters/root:none"] {
            region.by(&account, &ask(place), &empty).await.failure(401);
        }
    }
}
