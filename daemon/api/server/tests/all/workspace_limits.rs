//! Administrators' settings for one workspace: size limits, and taking it offline.

use serde_json::json;

use crate::fixture::MAPS;
use crate::tenants::{ACME, CLUSTER, SHOP, WORKSPACES, named, settle, tenants};

#[tokio::test]
async fn a_full_workspace_takes_nothing_more_until_room_is_made() {
    let all = tenants().await;
    let (us, create) = (&all[1], format!("POST {SHOP}{MAPS}"));
    let (objects, bytes) = ("core.kcp.io/max-total-objects", "hanse.dev/max-total-bytes");
    // It begins with six objects.
    us.annotate(SHOP, objects, Some("7")).await;
    let event = |name: &str| json!({"metadata": {"name": name}, "involvedObject": {"namespace": "default"}});
    us.post(&format!("{SHOP}/api/v1/namespaces/default/events"), &event("a")).await.expect(201);
    us.by("alice", &create, &named("a")).await.expect(201);
    assert!(us.by("alice", &create, &named("b")).await.failure(403).contains("object count limit (7)"));
    us.post(&format!("{SHOP}/api/v1/namespaces/default/events"), &event("b")).await.expect(201);
    for key in [objects, bytes] {
        let set = |value: &str| json!({"metadata": {"annotations": {key: value}}});
        us.by("alice", &format!("PATCH {SHOP}{CLUSTER}"), &set("0")).await.expect(403);
        us.merge(&format!("{SHOP}{CLUSTER}"), &set("many")).await.expect(422);
    }
    let owned = json!({"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": "gone", "uid": "1"}]}});
    us.by("alice", &format!("PATCH {SHOP}{CLUSTER}"), &owned).await.expect(403);
    us.annotate(SHOP, objects, Some("0")).await;
    us.annotate(SHOP, bytes, Some("64Ki")).await;
    for (size, status, creation) in [(70_000, 200, 403), (70_001, 403, 403), (69_000, 200, 403), (10, 200, 201)] {
        us.merge(&format!("{SHOP}{MAPS}/a"), &json!({"data": {"k": "x".repeat(size)}})).await.expect(status);
        us.by("alice", &create, &named("b")).await.expect(creation);
    }
}

#[tokio::test]
async fn an_inactive_workspace_ends_its_watches_and_refuses_until_it_is_back() {
    let all = tenants().await;
    let (eu, path) = (&all[0], format!("{ACME}{MAPS}"));
    let mut watches = [
        all[1].watch(&format!("{path}?watch=1")).await,
        eu.open_as("GET /clusters/*/api/v1/secrets?watch=1", "master").await,
    ];
    assert_eq!(eu.annotate(ACME, "core.kcp.io/inactive", Some("true")).await["status"]["phase"], "Inactive");
    for watch in &mut watches {
        assert_eq!(watch.next().await, None);
    }
    assert!(eu.get(&path).await.failure(403).ends_with("marked inactive"));
    eu.get_by("alice", &format!("{SHOP}{MAPS}")).await.expect(200);
    let back = json!({"metadata": {"annotations": {"core.kcp.io/inactive": null}}});
    eu.by("alice", &format!("PATCH {ACME}{CLUSTER}"), &back).await.expect(403);
    assert_eq!(eu.annotate(ACME, "core.kcp.io/inactive", None).await["status"]["phase"], "Ready");
    eu.get_by("alice", &path).await.expect(200);
}

#[tokio::test]
async fn flow_control_shows_the_limits_of_the_home_and_cannot_be_written() {
    let all = tenants().await;
    settle(&all).await;
    let base = format!("{SHOP}/apis/flowcontrol.apiserver.k8s.io/v1");
    let schema = all[0].get_by("alice", &format!("{base}/flowschemas/leader-election")).await.expect(200);
    assert_eq!(schema["spec"]["rules"][0]["resourceRules"][0]["resources"], json!(["leases"]));
    let path = format!(
        "{base}/prioritylevelconfigurations/{}",
        schema["spec"]["priorityLevelConfiguration"]["name"].as_str().unwrap()
    );
    let level = all[0].get_by("alice", &path).await.expect(200);
    assert_eq!(level["spec"]["limited"]["nominalConcurrencyShares"], 256);
    assert_eq!(level["metadata"]["annotations"]["hanse.dev/user-requests-max"], "64");
    all[0].get_by("bob", &path).await.expect(403);
    for line in
        [format!("PUT {path}"), format!("PATCH {path}"), format!("DELETE {path}"), format!("POST {base}/flowschemas")]
    {
        all[0].by("alice", &line, &level).await.expect(405);
    }
}

#[tokio::test]
async fn a_full_workspace_takes_no_child_in_another_region() {
    let all = tenants().await;
    all[0].annotate(ACME, "core.kcp.io/max-total-objects", Some("1")).await;
    for region in &all {
        let refusal = region.by("alice", &format!("POST {ACME}{WORKSPACES}"), &named("more")).await.failure(403);
        assert!(refusal.contains("object count limit (1)"), "{refusal}");
    }
    all[1].delete(&format!("{ACME}{WORKSPACES}/shop")).await.expect(200);
}
