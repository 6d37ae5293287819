//! kcp's quota for a whole workspace.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use hanse_store::format;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::crds::{crd, crontab};
use crate::fixture::{MAPS, Region, Reply, apply, map, region, synchronize};
use crate::tenants::{ACME, GLOBEX, WORKSPACES, named, tenants};

const ROOT: &str = "/clusters/root";
const NAMESPACES: &str = "/api/v1/namespaces";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn raise(region: &Region) {
    apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    region.gate.others_between.store(true, Relaxed);
}

/// Creates a namespace with the annotated quota `all`.
async fn quota(region: &Region, cluster: &str, namespace: &str, hard: &Value) -> Reply {
    region.post(&format!("{cluster}{NAMESPACES}"), &named(namespace)).await.expect(201);
    let annotations = json!({"experimental.quota.kcp.io/cluster-scoped": "true"});
    let quota = json!({"metadata": {"name": "all", "annotations": annotations}, "spec": {"hard": hard}});
    let reply = region.post(&format!("{cluster}{NAMESPACES}/{namespace}/resourcequotas"), &quota).await;
    reply.expect(201);
    reply
}

async fn count(region: &Region, path: &str) -> usize {
    region.get(path).await.expect(200)["items"].as_array().unwrap().len()
}

/// Sends twelve creations at once, to the paths in turn. Returns how many succeed; the quota must refuse the others.
async fn race(region: &Region, paths: &[&str]) -> usize {
    let creations = paths
        .iter()
        .cycle()
        .zip(0..12)
        .map(|(path, number)| async move { region.post(path, &named(&format!("n{number}"))).await });
    let replies = join_all(creations).await;
    for reply in replies.iter().filter(|reply| reply.status != 201) {
        assert!(reply.failure(403).contains("exceeded quota: all, requested: "), "{reply:?}");
    }
    replies.iter().filter(|reply| reply.status == 201).count()
}

#[tokio::test]
async fn it_is_exact_over_all_namespaces_and_for_cluster_scoped_objects() {
    let region = region();
    raise(&region);
    let limit = count(&region, "/api/v1/secrets").await + 5;
    quota(&region, ROOT, "admin", &json!({"secrets": limit.to_string()})).await;
    let secrets = ["/api/v1/namespaces/default/secrets", "/api/v1/namespaces/admin/secrets"];
    assert_eq!(race(&region, &secrets).await, 5);

    let namespaces = count(&region, NAMESPACES).await + 3;
    let patch = json!({"spec": {"hard": {"count/namespaces": namespaces.to_string()}}});
    region.merge(&format!("{NAMESPACES}/admin/resourcequotas/all"), &patch).await.expect(200);
    assert_eq!(race(&region, &[NAMESPACES]).await, 3);
}

#[tokio::test]
async fn it_counts_definitions_and_their_objects_in_every_format() {
    for is_raised in [false, true] {
        let region = region();
        if is_raised {
            raise(&region);
        }
        let definitions = "count/customresourcedefinitions.apiextensions.k8s.io";
        quota(&region, ROOT, "admin", &json!({definitions: "1", "count/crontabs.example.com": "1"})).await;
        region.post(CRDS, &crd("v1")).await.expect(201);
        let other: Value = serde_json::from_str(&crd("v1").to_string().replace("example.com", "example.org")).unwrap();
        assert!(region.post(CRDS, &other).await.failure(403).contains(&format!("limited: {definitions}=1")));

        let crontabs = |namespace: &str| format!("/apis/example.com/v1/namespaces/{namespace}/crontabs");
        region.post(&crontabs("admin"), &crontab("v1", "a")).await.expect(201);
        let expected = "crontabs.example.com \"b\" is forbidden: exceeded quota: all, requested: \
                        count/crontabs.example.com=1, used: count/crontabs.example.com=1, limited: \
                        count/crontabs.example.com=1";
        for query in ["", "?dryRun=All"] {
            let path = format!("{}{query}", crontabs("default"));
            assert_eq!(region.post(&path, &crontab("v1", "b")).await.failure(403), expected);
        }
        region.delete(&format!("{}/a", crontabs("admin"))).await.expect(200);
        region.post(&crontabs("default"), &crontab("v1", "b")).await.expect(201);
    }
}

#[tokio::test]
async fn it_limits_the_children_that_any_region_creates_or_moves_there() {
    let all = tenants().await;
    all.iter().for_each(raise);
    let (eu, us, children) = (&all[0], &all[1], format!("{ACME}{WORKSPACES}"));
    let hard = |limit: &str| json!({"count/workspaces.tenancy.kcp.io": limit});
    quota(eu, ACME, "admin", &hard("3")).await;
    assert_eq!(race(eu, &[&children]).await, 2, "shop is the first");
    synchronize(&all);
    let patch = json!({"spec": {"hard": hard("5")}});
    eu.merge(&format!("{ACME}{NAMESPACES}/admin/resourcequotas/all"), &patch).await.expect(200);
    let creations = (0..6).map(|number| {
        let (children, name) = (&children, format!("far{number}"));
        async move { us.post(children, &named(&name)).await.status }
    });
    let mut statuses = join_all(creations).await;
    statuses.sort_unstable();
    assert_eq!(statuses, [201, 201, 403, 403, 403, 403]);
    us.post(&children, &named("shop")).await.failure(409);

    us.post(&format!("{GLOBEX}{WORKSPACES}"), &named("stray")).await.expect(201);
    let moved = us.post(&format!("{GLOBEX}{WORKSPACES}/stray/move"), &json!({"parent": "root:acme"})).await;
    assert!(moved.failure(403).contains("exceeded quota: all"));
    us.post(&format!("{children}/shop/move"), &json!({"name": "store"})).await.expect(200);
}

#[tokio::test]
async fn outside_the_namespace_admin_it_warns_and_counts_only_there() {
    let region = region();
    raise(&region);
    let reply = quota(&region, ROOT, "other", &json!({"count/configmaps": "0"})).await;
    assert!(reply.header("warning").contains("only in the namespace admin"), "{reply:?}");
    region.post(MAPS, &map("a", &json!({}))).await.expect(201);
    region.post("/api/v1/namespaces/other/configmaps", &map("a", &json!({}))).await.failure(403);
}
