//! Bindings and workspaces whose deletion has begun.

use hanse_base::id::ClusterId;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::txn::Operation;

use super::*;
use crate::fixture::apply;
use crate::tenants::WORKSPACES;

fn finalizers(list: &[&str]) -> Value {
    json!({"metadata": {"finalizers": list}})
}

/// As [`bound`], with a finalizer on `cog`.
async fn moored() -> Vec<Region> {
    let all = bound(&Value::Null).await;
    all[1].merge(&format!("{GLOBEX}{BOATS}/cog"), &finalizers(&["sea.example.com/moored"])).await.expect(200);
    all
}

#[tokio::test(start_paused = true)]
async fn a_binding_cannot_be_forced_away_from_its_objects() {
    let all = moored().await;
    let (us, binding) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
    us.delete(&binding).await.expect(200);
    us.reconcile().await;
    assert!(us.merge(&binding, &finalizers(&[])).await.header("warning").contains("stays while objects need"));
    us.binding("boats").await;
    us.merge(&format!("{GLOBEX}{BOATS}/cog"), &finalizers(&[])).await.expect(200);
    us.reconcile().await;
    us.get(&binding).await.failure(404);
}

#[tokio::test(start_paused = true)]
async fn objects_without_a_binding_do_not_hold_a_deleted_workspace() {
    let all = moored().await;
    let (us, id) = (&all[1], ClusterId::new(&all[1].id(GLOBEX).await).unwrap());
    let has_boats = || us.home.read_local().cluster_resources(&id).any(|resource| resource.starts_with("boats."));
    us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
    us.reconcile().await;
    assert!(has_boats());
    apply(&us.home, vec![Operation::Delete(Key::new(hanse_schema::export::BINDINGS, &id, "", "boats").unwrap())]);
    us.reconcile().await;
    assert!(!has_boats());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_workspace_lets_the_provider_remove_his_finalizers_from_claimed_objects() {
    for ends in [true, false] {
        let all = bound(&json!([claim("secrets", "*")])).await;
        let (us, binding) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
        let secrets = format!("{}/api/v1/namespaces/default/secrets", us.virtual_workspace("boats").await.1);
        us.decide(&json!([decided("secrets", "*", "Accepted")])).await;
        let secret = json!({"metadata": {"name": "key", "finalizers": ["sea.example.com/key"]}});
        us.by("alice", &format!("POST {secrets}"), &secret).await.expect(201);
        if ends {
            us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
        }
        us.delete(&binding).await.expect(200);
        us.reconcile().await;
        us.by("alice", &format!("PATCH {secrets}/key"), &finalizers(&[])).await.expect(if ends { 200 } else { 403 });
        us.reconcile().await;
        us.get(&binding).await.failure(404);
    }
}

#[tokio::test(start_paused = true)]
async fn a_binding_that_is_being_deleted_offers_no_create() {
    let all = moored().await;
    let (us, one) = (&all[1], all[1].virtual_workspace("boats").await.1);
    let creates = async |place: &str| {
        let served = us.get(&format!("{place}/apis/sea.example.com/v1")).await.expect(200);
        served["resources"][0]["verbs"].as_array().unwrap().contains(&json!("create"))
    };
    assert!(creates(GLOBEX).await && creates(&one).await);
    us.delete(&format!("{GLOBEX}{BINDINGS}/boats")).await.expect(200);
    assert!(!creates(GLOBEX).await && !creates(&one).await);
    assert!(us.post(&format!("{GLOBEX}{BOATS}"), &boat("no:name")).await.failure(403).contains("is being deleted"));
}
