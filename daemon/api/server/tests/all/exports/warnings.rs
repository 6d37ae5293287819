//! The conditions and Events that say why a consumer's objects are not served.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_store::format;
use hanse_store::txn::Operation;
use tokio::task::JoinSet;

use super::*;
use crate::fixture::apply;

pub(super) fn raise(region: &Region) {
    apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
}

/// `TYPE REASON COUNT` of the Events about the binding, sorted.
async fn events(region: &Region) -> Vec<String> {
    let uid = region.binding("boats").await["metadata"]["uid"].as_str().unwrap().to_owned();
    let list = region.get(&format!("{GLOBEX}/api/v1/events?fieldSelector=involvedObject.uid={uid}")).await.expect(200);
    let shown = |event: &Value| format!("{} {} {}", event["type"], event["reason"], event["count"]).replace('"', "");
    let mut all: Vec<String> = list["items"].as_array().unwrap().iter().map(shown).collect();
    all.sort();
    all
}

/// Lets the paused time pass, with a step of the leader every ten seconds.
async fn pass(region: &Region, seconds: u64) {
    for _ in 0..seconds / 10 {
        region.clock.0.fetch_add(10_000, Relaxed);
        tokio::time::sleep(Duration::from_secs(10)).await;
        region.reconcile().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_binding_says_whether_a_provider_watches_and_is_written_only_when_that_changes() {
    let all = bound(&Value::Null).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let (mut tasks, (_stop, stopped)) = (JoinSet::new(), tokio::sync::watch::channel(false));
    for region in &all {
        tasks.spawn(Arc::clone(&region.api).record_providers(stopped.clone()));
    }
    rest(&all).await;
    assert!(condition(&us.binding("boats").await, "ProviderWatching").is_null(), "an older daemon may hold the watch");
    raise(us);
    // None of these is a provider's watch in `us`.
    let _in_eu = all[0].open_as(&format!("GET {every}{ALL_BOATS}?watch=1"), "alice").await;
    let _of_consumer = us.open_as(&format!("GET {GLOBEX}{BOATS}?watch=1"), "bob").await;
    us.get_by("bob", &format!("{every}{ALL_BOATS}?watch=1")).await.failure(403);
    us.get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200);
    pass(us, 10).await;
    let unserved = us.binding("boats").await;
    assert_eq!([says(&unserved, "ProviderWatching"), says(&unserved, "Ready")], ["NoProvider", "True"]);
    assert_eq!(events(us).await, ["Warning NoProvider 1"]);

    // The home of the consumer counts a watch that another region forwards.
    let watch = all[0].open_as(&format!("GET {one}{BOATS}?watch=1"), "alice").await;
    pass(us, 10).await;
    let served = us.binding("boats").await;
    assert_eq!(says(&served, "ProviderWatching"), "True");
    pass(us, 600).await;
    drop(watch);
    pass(us, 100).await;
    let watch = us.open_as(&format!("GET {every}{ALL_BOATS}?watch=1"), "alice").await;
    pass(us, 300).await;
    drop(watch);
    pass(us, 100).await;
    // A new leader waits the whole time again.
    *us.reconciler.lock().await = us.api.export_reconciler();
    pass(us, 170).await;
    assert_eq!(us.binding("boats").await, served);

    pass(us, 50).await;
    assert_eq!(says(&us.binding("boats").await, "ProviderWatching"), "NoProvider");
    assert_eq!(events(us).await, ["Normal ProviderWatching 1", "Warning NoProvider 2"]);
    let idle = us.home_revision();
    pass(us, 600).await;
    assert_eq!(us.home_revision(), idle);
}

#[tokio::test(start_paused = true)]
async fn a_watch_of_one_consumer_does_not_count_for_another() {
    let all = offered(&Value::Null).await;
    let (eu, (_stop, stopped)) = (&all[0], tokio::sync::watch::channel(false));
    let mut tasks = JoinSet::new();
    tasks.spawn(Arc::clone(&eu.api).record_providers(stopped));
    raise(eu);
    for consumer in [ACME, ""] {
        eu.post(&format!("{consumer}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    }
    let watched = async |consumer: &str| {
        says(&eu.get(&format!("{consumer}{BINDINGS}/boats")).await.expect(200), "ProviderWatching") == "True"
    };
    let every = eu.virtual_workspace("boats").await.0;
    for (cluster, expected) in [("root", [true, false]), ("*", [true, true])] {
        let watch = eu.open_as(&format!("GET {}{ALL_BOATS}?watch=1", every.replace('*', cluster)), "alice").await;
        pass(eu, 10).await;
        assert_eq!([watched("").await, watched(ACME).await], expected);
        drop(watch);
        pass(eu, 300).await;
        assert_eq!([watched("").await, watched(ACME).await], [false, false]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_claim_is_a_warning_until_it_is_decided() {
    let all = bound(&Value::Null).await;
    let us = &all[1];
    raise(us);
    rest(&all).await;
    assert_eq!(says(&us.binding("boats").await, "PermissionClaimsDecided"), "True");
    let claims = json!({"spec": {"permissionClaims": [claim("secrets", "*"), claim("configmaps", "get")]}});
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &claims).await.expect(200);
    rest(&all).await;
    assert_eq!(events(us).await, ["Warning NoProvider 1", "Warning UndecidedClaims 1"]);
    let rejected = decided("secrets", "*", "Rejected");
    let half = us.decide(&json!([rejected])).await;
    let message = condition(&half, "PermissionClaimsDecided")["message"].as_str().unwrap();
    assert!(message.starts_with("undecided claims on configmaps:") && says(&half, "Ready") == "True", "{half}");
    let whole = us.decide(&json!([rejected, decided("configmaps", "get", "Accepted")])).await;
    assert_eq!(says(&whole, "PermissionClaimsDecided"), "True");
    rest(&all).await;
    assert_eq!(events(us).await[0], "Normal PermissionClaimsDecided 1");

    // A new leader does not bring expired Events back.
    us.clock.0.fetch_add(3_600_000, Relaxed);
    us.delete(&format!("{GLOBEX}/api/v1/namespaces/default/events")).await.expect(200);
    *us.reconciler.lock().await = us.api.export_reconciler();
    us.reconcile().await;
    assert!(events(us).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_provider_learns_which_claim_is_missing() {
    let all = bound(&Value::Null).await;
    let (us, (_, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let lease = us.get_by("alice", &format!("{one}/apis/coordination.k8s.io/v1/namespaces/default/leases/a")).await;
    lease.failure(404);
    assert!(lease.header("warning").contains("does not claim leases.coordination.k8s.io"), "{lease:?}");
    let unknown = us.get_by("alice", &format!("{one}/apis/sea.example.com/v1/whales")).await;
    assert_eq!((unknown.status, unknown.header("warning")), (404, ""));
}
