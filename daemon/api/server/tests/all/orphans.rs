//! A workspace whose parent was deleted without it: its owner and administrators manage it through the parent's id.

use std::sync::atomic::Ordering::Relaxed;

use hanse_base::id::ClusterId;
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::txn::{Operation, Outcome};
use hanse_store::workspace::WORKSPACES as STORED;
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, apply, synchronize};
use crate::tenants::{ACME, GLOBEX, WORKSPACES, named, publish, tenants};

async fn raised() -> Vec<Region> {
    let all = tenants().await;
    for region in &all {
        apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    }
    all
}

/// Alice makes `late` and `later` in `us`, of a type of their parent, while `eu` deletes that parent. Returns its address.
async fn orphaned(all: &[Region]) -> String {
    let (eu, us) = (&all[0], &all[1]);
    eu.by("alice", &format!("POST {ACME}{WORKSPACES}"), &named("old")).await.expect(201);
    let own =
        json!({"metadata": {"name": "own"}, "spec": {"extend": {"with": [{"name": "universal", "path": "root"}]}}});
    eu.post(&format!("{ACME}:old/apis/tenancy.kcp.io/v1alpha1/workspacetypes"), &own).await.expect(201);
    let id = ClusterId::new(&eu.id(&format!("{ACME}:old")).await).unwrap();
    synchronize(all);
    publish(all).await;
    eu.link.cut.store(true, Relaxed);
    eu.delete(&format!("{ACME}{WORKSPACES}/old")).await.expect(200);
    for name in ["late", "later"] {
        let new = json!({"metadata": {"name": name}, "spec": {"type": {"name": "own"}}});
        us.by("alice", &format!("POST {ACME}:old{WORKSPACES}"), &new).await.expect(201);
    }
    eu.link.cut.store(false, Relaxed);
    synchronize(all);
    let state = eu.home.read_local();
    let content =
        state.cluster_content(&id, None).filter(|key| key.resource() != STORED).cloned().map(Operation::Delete);
    let finish = Operation::FinishWorkspace { id: id.clone() };
    assert!(matches!(apply(&eu.home, content.chain([finish]).collect()), Outcome::Done { .. }));
    synchronize(all);
    publish(all).await;
    format!("/clusters/{id}")
}

#[tokio::test(start_paused = true)]
async fn the_owner_of_an_orphan_enters_moves_and_deletes_it_through_any_region() {
    for region in [0, 1] {
        let all = raised().await;
        let (former, at) = (orphaned(&all).await, &all[region]);
        let late = format!("{former}{WORKSPACES}/late");
        let shown = at.get_by("alice", &late).await.expect(200);
        assert!(shown["status"]["conditions"].to_string().contains("ParentDeleted"), "{shown}");
        for path in [format!("{former}:late{MAPS}"), format!("{former}:late/move"), format!("{former}/apis")] {
            at.get_by("alice", &path).await.expect(200);
            at.get_by("bob", &path).await.failure(403);
        }
        at.get_by("alice", &format!("{former}{WORKSPACES}")).await.failure(403);
        at.by("alice", &format!("POST {former}{WORKSPACES}"), &named("new")).await.failure(403);
        assert_eq!(at.get(&format!("{former}{WORKSPACES}")).await.expect(200)["items"].as_array().unwrap().len(), 2);
        at.by("bob", &format!("DELETE {late}"), &Value::Null).await.failure(403);
        at.by("bob", &format!("POST {late}/move"), &json!({"parent": "root:globex"})).await.failure(403);
        at.by("alice", &format!("POST {late}/move"), &json!({"parent": "root:globex"})).await.failure(403);
        at.by("alice", &format!("PATCH {late}"), &json!({"metadata": {"labels": {"a": "b"}}})).await.expect(200);
        at.by("alice", &format!("POST {late}/move"), &json!({"parent": "root:acme"})).await.expect(200);
        at.by("alice", &format!("DELETE {late}r"), &Value::Null).await.expect(200);
        synchronize(&all);
        let shown = at.get_by("alice", &format!("{ACME}{WORKSPACES}/late")).await.expect(200);
        assert!(!shown.to_string().contains("ParentDeleted"), "{shown}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_owner_of_a_workspace_with_a_whole_parent_has_no_such_rights() {
    let all = raised().await;
    all[1].post(&format!("{GLOBEX}{WORKSPACES}"), &named("team")).await.expect(201);
    all[1].grant(&format!("{GLOBEX}:team"), "alice", "cluster-admin").await;
    all[1].by("alice", &format!("DELETE {GLOBEX}{WORKSPACES}/team"), &Value::Null).await.failure(403);
    all[1].get_by("alice", &format!("{GLOBEX}/apis")).await.failure(403);
}

#[tokio::test(start_paused = true)]
async fn an_order_names_a_grandchild_that_another_region_has_just_acknowledged() {
    let all = raised().await;
    all[1].post(&format!("{ACME}:shop{WORKSPACES}"), &named("new")).await.expect(201);
    let merging = async {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        synchronize(&all);
    };
    let acme = format!("{WORKSPACES}/acme");
    tokio::join!(all[0].delete(&acme), merging).0.expect(200);
    synchronize(&all);
    all[1].delete(&format!("{ACME}{WORKSPACES}/shop")).await.expect(200);
    let state = all[1].home.read_local();
    assert_eq!(state.doomed().cloned().collect::<Vec<_>>(), [state.resolve("root:acme:shop:new").unwrap()]);
}

#[tokio::test(start_paused = true)]
async fn masters_see_that_a_deleted_workspace_is_empty() {
    let all = raised().await;
    let gone = orphaned(&all).await;
    for region in &all {
        let namespaces = format!("{gone}/api/v1/namespaces");
        assert_eq!(region.get_by("master", &namespaces).await.expect(200)["items"], json!([]));
        region.by("master", &format!("POST {namespaces}"), &named("new")).await.failure(404);
        region.get_by("alice", &namespaces).await.failure(403);
        region.get_by("master", "/clusters/unknown/api/v1/namespaces").await.failure(404);
    }
}
