//! An inactive workspace is neither provider nor consumer, and administrators can revoke in it.

use super::*;
use crate::fixture::MAPS;
use crate::tenants::{RBAC, SHOP, binding};

const INACTIVE: &str = "core.kcp.io/inactive";

#[tokio::test(start_paused = true)]
async fn an_inactive_provider_reaches_nobody_and_gets_no_new_consumer() {
    let all = bound(&Value::Null).await;
    let (eu, us, (every, one)) = (&all[0], &all[1], all[1].virtual_workspace("boats").await);
    let token = eu.account_token(ACME).await;
    let mut watch = us.open_as(&format!("GET {every}{ALL_BOATS}?watch=1"), "alice").await;
    assert_eq!(watch.shown(1).await, ["ADDED cog"]);
    eu.annotate(ACME, INACTIVE, Some("true")).await;
    rest(&all).await;
    // As the controllers show it on the Workspace.
    let shown = json!({"status": {"phase": "Inactive"}});
    eu.by("master", "PATCH /apis/tenancy.kcp.io/v1alpha1/workspaces/acme/status", &shown).await.expect(200);
    rest(&all).await;
    assert_eq!(watch.next().await, None);
    for (user, place) in [("alice", &every), ("alice", &one), ("admin", &every), (&token, &every)] {
        assert!(us.get_by(user, &format!("{place}{ALL_BOATS}")).await.failure(403).contains("marked inactive"));
    }
    assert!(us.post(&format!("{SHOP}{BINDINGS}"), &binding_of("boats")).await.failure(403).contains("marked inactive"));
    us.by("bob", &format!("POST {GLOBEX}{BOATS}"), &boat("hulk")).await.expect(201);
}

#[tokio::test(start_paused = true)]
async fn a_providers_cache_loses_an_inactive_consumer_and_gets_it_back() {
    let all = bound(&Value::Null).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let boats = format!("{every}{ALL_BOATS}");
    for (value, expected) in [(Some("true"), &[][..]), (None, &["cog"])] {
        let before = us.get_by("alice", &boats).await.expect(200);
        let resume =
            format!("GET {boats}?watch=1&resourceVersion={}", before["metadata"]["resourceVersion"].as_str().unwrap());
        us.annotate(GLOBEX, INACTIVE, value).await;
        assert_eq!(us.open_as(&resume, "alice").await.next().await.unwrap()["object"]["code"], 410);
        assert_eq!(field(&us.get_by("alice", &boats).await.expect(200), "name"), expected);
        assert_eq!(us.get_by("alice", &format!("{one}{BOATS}")).await.status == 403, value.is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn administrators_revoke_in_an_inactive_workspace_and_do_nothing_else() {
    let all = bound(&Value::Null).await;
    let (us, grants) = (&all[1], format!("{GLOBEX}{RBAC}/clusterrolebindings"));
    us.annotate(GLOBEX, INACTIVE, Some("true")).await;
    us.get_by("bob", &grants).await.failure(403);
    us.post(&grants, &binding("nina", "view")).await.failure(403);
    us.get(&format!("{GLOBEX}{MAPS}")).await.failure(403);
    all[0].get(&grants).await.expect(200);
    all[0].delete(&format!("{grants}/cluster-admin-bob")).await.expect(200);
    us.merge(&format!("{GLOBEX}{BINDINGS}/boats"), &json!({"spec": {"permissionClaims": null}})).await.expect(200);
    us.delete(&format!("{GLOBEX}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
}
