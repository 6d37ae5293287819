//! The workspaces of a region that is away or removed.

use std::sync::atomic::Ordering::Relaxed;

use hanse_api_workspace::adoption::Adopter;
use hanse_base::id::RegionName;
use hanse_store::format;
use hanse_store::roster::{MembershipChange, Roster};
use hanse_store::txn::{Operation, Outcome};
use serde_json::{Value, json};

use crate::fixture::{Region, apply, regions, synchronize};
use crate::tenants::{WORKSPACES, named, settle, tenants};

/// The name and one more cell of each row.
async fn cells(region: &Region, path: &str, column: usize) -> Value {
    let accept = [("accept", "application/json;as=Table;v=v1;g=meta.k8s.io")];
    let table = region.send(&format!("GET {path}"), &accept, "").await.expect(200);
    table["rows"].as_array().unwrap().iter().map(|row| json!([row["cells"][0], row["cells"][column]])).collect()
}

fn remove_ap(region: &Region) {
    let ap = RegionName::new("ap").unwrap();
    let known = MembershipChange::SetNeighbour { region: ap.clone(), roster: Roster::default() };
    let changes = [known, MembershipChange::RemoveRegion { region: ap }].map(Operation::Membership);
    assert!(matches!(apply(&region.home, changes.into()), Outcome::Done { .. }));
}

fn raise(region: &Region) {
    apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
}

/// Runs a step in each region, and exchanges their rows. Returns whether no row was stranded.
async fn adopt(living: &[Region]) -> bool {
    let mut is_done = true;
    for region in living {
        is_done &= Adopter::new(region.link.clone(), region.clock.clone()).step().await.unwrap();
    }
    synchronize(living);
    is_done
}

#[tokio::test(start_paused = true)]
async fn tables_mark_the_workspaces_and_the_shard_of_a_region_while_it_is_away() {
    let all = tenants().await;
    settle(&all).await;
    let (eu, shards) = (&all[0], "/apis/core.kcp.io/v1alpha1/shards");
    let revision = eu.home_revision();
    for (is_cut, phase, schedulable) in [(true, "Unavailable", "Unavailable"), (false, "Ready", "True")] {
        all[1].link.cut.store(is_cut, Relaxed);
        assert_eq!(cells(eu, WORKSPACES, 3).await, json!([["acme", "Ready"], ["globex", phase]]));
        assert_eq!(cells(eu, shards, 4).await, json!([["root", "True"], ["us", schedulable]]));
        assert_eq!(eu.get(&format!("{WORKSPACES}/globex")).await.expect(200)["status"]["phase"], "Ready");
    }
    assert_eq!(eu.home_revision(), revision, "nothing is written");
}

#[tokio::test(start_paused = true)]
async fn the_workspaces_of_a_removed_region_are_lost_and_can_be_deleted_through_any_region() {
    let all = regions(&["eu", "us", "ap"]);
    let (living, eu, us, ap) = (&all[..2], &all[0], &all[1], &all[2]);
    ap.post(WORKSPACES, &named("shop")).await.expect(201);
    synchronize(&all);
    ap.post(WORKSPACES, &named("late")).await.expect(201);
    // The founder never hears of `late`.
    synchronize(&all[1..]);
    ap.link.cut.store(true, Relaxed);
    let [shop, late] = ["shop", "late"].map(|name| format!("{WORKSPACES}/{name}"));

    raise(us);
    remove_ap(us);
    assert!(!adopt(living).await);
    us.delete(&shop).await.failure(503);
    remove_ap(eu);
    assert!(!adopt(living).await);
    eu.get(&late).await.failure(404);
    eu.delete(&shop).await.failure(503);

    raise(eu);
    assert!(!adopt(living).await);
    assert!(adopt(living).await);
    for (region, path) in [(eu, &shop), (us, &shop), (eu, &late), (us, &late)] {
        let status = &region.get(path).await.expect(200)["status"];
        assert!(
            status["phase"] == "Unavailable" && status["conditions"].to_string().contains("ContentLost"),
            "{status}"
        );
    }
    for (region, path) in [(eu, &shop), (us, &late)] {
        assert!(region.delete(path).await.expect(200)["metadata"]["deletionTimestamp"].is_string());
    }
}
