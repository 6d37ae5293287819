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
    let has_boats = || us.home.view().cluster_resources(&id).any(|resource| resource.starts_with("boats."));
    us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
    us.reconcile().await;
    assert!(has_boats());
    apply(&us.home, vec![Operation::Delete(Key::new(hanse_schema::export::BINDINGS, &id, "", "boats").unwrap())]);
    us.reconcile().await;
    assert!(!has_boats());
}
