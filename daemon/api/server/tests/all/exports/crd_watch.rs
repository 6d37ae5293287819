//! A watch of CustomResourceDefinitions in a workspace whose bindings change.

use super::*;

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const SIGNAL: [&str; 2] = ["ADDED apibindingchanges.notices.hanse.dev", "DELETED apibindingchanges.notices.hanse.dev"];

#[tokio::test(start_paused = true)]
async fn a_watch_of_crds_signals_each_change_of_the_bound_kinds_and_no_other() {
    let all = offered(&json!([claim("secrets", "*")])).await;
    let us = &all[1];
    let listed = us.get(&format!("{GLOBEX}{CRDS}")).await.expect(200);
    let from = |revision: &Value| format!("{GLOBEX}{CRDS}?watch=1&resourceVersion={}", revision.as_str().unwrap());
    let since = from(&listed["metadata"]["resourceVersion"]);
    let mut open = us.watch(&since).await;
    let mut selective = us.watch(&format!("{since}&fieldSelector=metadata.name=owns.sea.example.com")).await;
    let mut neighbour = us.watch(&format!("{}{CRDS}?watch=1", crate::tenants::SHOP)).await;
    us.bind("boats").await;
    assert_eq!(open.shown(2).await, SIGNAL);
    assert_eq!(us.get(&format!("{GLOBEX}{CRDS}")).await.expect(200)["items"], json!([]));

    // A client that was away gets the signal, and does not get it again after it resumes.
    let mut late = us.watch(&since).await;
    let added = late.next().await.unwrap();
    assert_eq!(added["type"], "ADDED");
    let mut resumed = us.watch(&from(&added["object"]["metadata"]["resourceVersion"])).await;
    us.decide(&json!([decided("secrets", "*", "Accepted")])).await;
    rest(&all).await;
    assert!(tokio::time::timeout(std::time::Duration::from_secs(5), resumed.next()).await.is_err());

    all[0].define(ACME, &schema("b", "Boat")).await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    rest(&all).await;
    assert_eq!(open.shown(2).await, SIGNAL, "a new schema");
    us.delete(&format!("{GLOBEX}{BINDINGS}/boats")).await.expect(200);
    rest(&all).await;
    assert_eq!(open.shown(2).await, SIGNAL, "the binding is gone");
    assert_eq!((selective.next().await, neighbour.next().await), (None, None));
}
