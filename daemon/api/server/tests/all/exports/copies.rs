//! A lagging or full copy of publications does not keep revoked access alive.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SCHEMAS};
use hanse_api_publication::mirror::PublicationMirror;
use hanse_base::id::ClusterId;
use hanse_store::home::Home;

use super::*;
use crate::tenants::{RBAC, WORKSPACES, named, publish};

/// Copies the publications of `eu` to `us`, up to `copy_bytes_max`.
async fn follow(all: &[Region], copy_bytes_max: u64) {
    let limits = WorkspaceLimits { copy_bytes_max, ..WorkspaceLimits::default() };
    let mut follower =
        PublicationMirror::new(all[1].link.clone(), all[1].clock.clone(), all[0].home.group().clone(), limits);
    for _ in 0..5 {
        follower.step(Duration::ZERO).await.unwrap();
    }
}

fn bulk(prefix: &str, bytes: usize) -> Value {
    let mut bulk = schema(prefix, "Load");
    bulk["spec"]["versions"][0]["schema"]["description"] = "x".repeat(bytes).into();
    bulk
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_stands_still_lets_the_home_decide() {
    let all = bound(&Value::Null).await;
    let (eu, us, group) = (&all[0], &all[1], all[0].home.group());
    let boats = format!("{}{ALL_BOATS}", us.virtual_workspace("boats").await.0);
    let account = format!("{ACME}/api/v1/namespaces/default/serviceaccounts/default");
    eu.grant(ACME, "@system:serviceaccounts", "cluster-admin").await;
    let token = eu.account_token(ACME).await;
    rest(&all).await;
    let requests = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = us.link.forwarded.lock().unwrap().len();
        for user in ["alice", &token] {
            us.get_by(user, &boats).await.expect(200);
        }
        assert_eq!(us.link.forwarded.lock().unwrap().len(), before, "a current copy decides alone");
        eu.delete(&format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin-alice")).await.expect(200);
        eu.delete(&account).await.expect(200);
        tokio::time::sleep(Duration::from_secs(2)).await;
        us.get_by("alice", &boats).await.failure(403);
        us.get_by(&token, &boats).await.failure(401);
        assert!(us.api.lags().lag(&us.home.read_local(), group) >= Duration::from_secs(1));
        publish(&all).await;
        assert_eq!(us.api.lags().lag(&us.home.read_local(), group), Duration::ZERO);
    };
    tokio::select! {
        () = us.api.lags().watch(&*us.link, group.clone()) => panic!("it ends only when it is dropped"),
        () = requests => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_copy_takes_revocations_and_completes_itself_when_there_is_room() {
    let all = bound(&Value::Null).await;
    let (eu, us, limit) = (&all[0], &all[1], 1_000_000);
    let boats = format!("{}{ALL_BOATS}", us.virtual_workspace("boats").await.0);
    let left_out = || copy::left_out(&us.home.read_local(), eu.home.group());
    eu.post(WORKSPACES, &named("big")).await.expect(201);
    for user in ["nina", "ed"] {
        eu.grant(ACME, user, "cluster-admin").await;
    }
    synchronize(&all);
    let ids = [eu.id("/clusters/root:big").await, eu.id(ACME).await];
    let [big, acme] = ids.map(|id| ClusterId::new(&id).unwrap());
    eu.define("/clusters/root:big", &bulk("a", 900_000)).await;
    eu.post(&format!("/clusters/root:big{EXPORTS}"), &export_of("loads", &["a.loads"])).await.expect(201);
    follow(&all, limit).await;
    fair_copies::put(&eu.home, &big, CLUSTER_ROLE_BINDINGS, 0..1_500, &crate::tenants::binding("joe", "view"));
    follow(&all, limit).await;
    eu.define(ACME, &bulk("c", 10_000)).await;
    eu.post(&format!("{ACME}{EXPORTS}"), &export_of("loads", &["c.loads"])).await.expect(201);
    let grants = format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin");
    eu.delete(&format!("{grants}-nina")).await.expect(200);
    eu.merge(&format!("{grants}-ed"), &json!({"subjects": [{"kind": "User", "name": "a-longer-name"}]}))
        .await
        .expect(200);
    follow(&all, limit).await;
    assert!((16..20).contains(&left_out()), "many objects share one marker");
    assert!(!copy::is_whole(&us.home.read_local(), &big));
    let schemas = us.home.read_local().count(&copy::scope(eu.home.group(), SCHEMAS, Some(&acme)));
    assert_eq!(schemas, 2, "a small tenant's export gets into the reserve");
    eu.link.cut.store(true, Relaxed);
    for (user, status) in [("nina", 403), ("ed", 403), ("alice", 200)] {
        us.get_by(user, &boats).await.expect(status);
    }

    // A revocation that is too large for the copy.
    eu.link.cut.store(false, Relaxed);
    eu.merge(&format!("{grants}-alice"), &json!({"subjects": [{"kind": "User", "name": "x".repeat(200_000)}]}))
        .await
        .expect(200);
    follow(&all, limit).await;
    us.get_by("alice", &boats).await.failure(403);
    eu.link.cut.store(true, Relaxed);
    assert!(us.get_by("alice", &boats).await.failure(503).contains("no room"));

    eu.link.cut.store(false, Relaxed);
    eu.delete(&format!("/clusters/root:big{V1}/apiresourceschemas/a.loads.sea.example.com")).await.expect(200);
    follow(&all, limit).await;
    assert_eq!(left_out(), 0);
    eu.link.cut.store(true, Relaxed);
    us.get_by("alice", &boats).await.failure(403);
}

#[tokio::test(start_paused = true)]
async fn beyond_the_most_markers_one_stands_for_all_workspaces() {
    let all = tenants().await;
    let (eu, us) = (&all[0].home, &all[1].home);
    publish(&all).await;
    let id = all[0].id(ACME).await;
    let [acme, root, place] = [id.as_str(), "root", "system:published:eu"].map(|id| ClusterId::new(id).unwrap());
    for first in (0..10_000).step_by(2_000) {
        fair_copies::put(us, &place, "published/left-out", first..first + 2_000, &json!({"metadata": {}}));
    }
    assert!(copy::is_whole(&us.read_local(), &root));
    fair_copies::put(eu, &acme, CLUSTER_ROLES, ["new"], &role("new", "get", "tenancy.kcp.io", "workspaces"));
    fair_copies::put(eu, &acme, CLUSTER_ROLE_BINDINGS, ["new"], &crate::tenants::binding("joe", "new"));
    follow(&all, 0).await;
    assert_eq!(copy::left_out(&us.read_local(), eu.group()), 10_001);
    assert!(!copy::is_whole(&us.read_local(), &root));
}

#[tokio::test(start_paused = true)]
async fn a_full_copy_lists_no_workspace_by_a_grant_whose_revocation_it_has_left_out() {
    let all = bound(&Value::Null).await;
    let (eu, us, limit) = (&all[0], &all[1], 100_000);
    let is_listed = async |list: &str| {
        let page = us.get_by("nina", &format!("//access/{list}")).await.expect(200);
        page["items"].as_array().unwrap().iter().any(|item| item["path"] == "root:acme")
    };
    eu.grant(ACME, "nina", "cluster-admin").await;
    follow(&all, limit).await;
    assert!(is_listed("tree").await && is_listed("workspaces").await);

    let revocation = json!({"subjects": [{"kind": "User", "name": "x".repeat(200_000)}]});
    eu.merge(&format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin-nina"), &revocation).await.expect(200);
    follow(&all, limit).await;
    assert!(copy::left_out(&us.home.read_local(), eu.home.group()) > 0);
    assert_eq!([is_listed("tree").await, is_listed("workspaces").await], [false, false]);
}
