//! Each region reports what a subtree uses there, and the others count it.

use std::ops::Range;

use hanse_api_workspace::reports::Reporter;
use hanse_base::id::ClusterId;
use hanse_runner::reconciler::Reconciler;
use hanse_store::budget::Limits;
use hanse_store::budget::report::{KIND, Report};
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::txn::Operation;
use hanse_store::{format, record};
use serde_json::json;

use crate::fixture::{Region, apply, region, synchronize};
use crate::tenants::{ACME, WORKSPACES, follower, named, publish, tenants};

fn reporter(region: &Region) -> Reporter {
    Reporter::new(region.home.clone(), region.clock.clone(), Limits::default())
}

fn raise(region: &Region) {
    apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
}

fn id(region: &Region, path: &str) -> ClusterId {
    region.home.read_local().resolve(path).unwrap()
}

/// Sets the budget of `root:acme` for objects.
async fn limit(all: &[Region], objects: &str) {
    let patch = json!({"metadata": {"annotations": {"budget.hanse.dev/objects": objects}}});
    all[0].merge(&format!("{WORKSPACES}/acme"), &patch).await.expect(200);
    synchronize(all);
}

/// Creates or deletes ConfigMaps in `root:acme:shop`.
fn change(us: &Region, names: Range<u32>, creates: bool) {
    let (shop, draft) = (id(us, "root:acme:shop"), Draft::of(&named("m")).unwrap());
    let keys = names.map(|name| Key::new("configmaps", &shop, "default", &name.to_string()).unwrap());
    let operation = |key| if creates { Operation::Put(key, draft.clone()) } else { Operation::Delete(key) };
    apply(&us.home, keys.map(operation).collect());
}

/// Runs one round in `us`. Returns the objects of `root:acme` there, and those of them that `eu` counts.
async fn round(all: &[Region], reporter: &mut Reporter) -> (u64, u64) {
    reporter.reconcile().await.unwrap();
    publish(all).await;
    (all[1].home.read_local().tally().subtree(&id(&all[0], "root:acme")).objects, elsewhere(&all[0]))
}

/// The objects of `root:acme` that other regions have reported to this one.
fn elsewhere(region: &Region) -> u64 {
    let (state, acme) = (region.home.read_local(), id(region, "root:acme"));
    state.check();
    state.used(&acme).objects - state.tally().subtree(&acme).objects
}

fn reports(region: &Region) -> u64 {
    region.home.read_local().count(&record::scope(KIND))
}

/// Two regions that check budgets. `root:acme` may have 3,200 objects, so a step is 100.
async fn budgeted() -> Vec<Region> {
    let all = tenants().await;
    all.iter().for_each(raise);
    limit(&all, "3200").await;
    all
}

#[tokio::test]
async fn a_report_follows_the_use_in_steps() {
    let all = budgeted().await;
    let (us, mut reporter) = (&all[1], reporter(&all[1]));
    let (first, counted) = round(&all, &mut reporter).await;
    assert_eq!((counted, reports(us)), (0, 0));
    change(us, 0..100, true);
    assert_eq!(round(&all, &mut reporter).await, (first + 100, first + 100));
    change(us, 100..199, true);
    assert_eq!(round(&all, &mut reporter).await, (first + 199, first + 100));
    change(us, 199..200, true);
    assert_eq!(round(&all, &mut reporter).await, (first + 200, first + 200));
    change(us, 60..200, false);
    assert_eq!(round(&all, &mut reporter).await, (first + 60, first + 60));
    assert_eq!(reports(us), 1, "no other subtree is near a budget");

    let before = us.home_revision();
    let wake = reporter.reconcile().await.unwrap();
    assert!(us.home_revision() == before && wake.timeout.is_none() && wake.changes.is_some());
    change(us, 0..60, false);
    assert_eq!(round(&all, &mut reporter).await, (first, 0));
    assert_eq!(reports(us), 0);
}

#[tokio::test]
async fn a_report_comes_and_goes_with_a_budget_and_a_descendant() {
    let all = budgeted().await;
    let (us, mut reporter) = (&all[1], reporter(&all[1]));
    change(us, 0..10, true);
    let (used, counted) = round(&all, &mut reporter).await;
    assert_eq!(counted, 0);
    for (budget, expected) in [("320", used), ("unlimited", 0), ("320", used)] {
        limit(&all, budget).await;
        assert_eq!(round(&all, &mut reporter).await, (used, expected), "{budget}");
    }
    us.post(&format!("{ACME}{WORKSPACES}/shop/move"), &json!({"parent": "root:globex"})).await.expect(200);
    assert_eq!(round(&all, &mut reporter).await, (0, 0));
    assert_eq!(reports(us), 0);
}

#[tokio::test]
async fn wrong_reports_are_mended_and_those_of_a_removed_region_go() {
    let all = budgeted().await;
    let (eu, us, mut running) = (&all[0], &all[1], reporter(&all[1]));
    change(us, 0..100, true);
    let (used, _) = round(&all, &mut running).await;
    // As a former leader's late commit or a backup leaves them: for a running reporter, and for a new one.
    let (acme, wrong) = (id(eu, "root:acme"), Report { objects: 3_000, ..Report::default() });
    for mut reporter in [running, reporter(us)] {
        apply(&us.home, [acme.as_str(), "gone"].map(|name| record::put(&record::key(KIND, name), &wrong)).into());
        publish(&all).await;
        assert_eq!(elsewhere(eu), 3_000);
        assert_eq!(round(&all, &mut reporter).await, (used, used));
        assert_eq!(reports(us), 1);
    }
    assert!(follower(eu, us).forget().await.unwrap());
    assert_eq!(elsewhere(eu), 0);
}

#[tokio::test]
async fn nothing_is_reported_in_an_older_format_or_by_the_only_region() {
    let all = tenants().await;
    limit(&all, "32").await;
    let mut of_us = reporter(&all[1]);
    let (used, counted) = round(&all, &mut of_us).await;
    assert!(used > 0 && counted == 0);
    raise(&all[1]);
    assert_eq!(round(&all, &mut of_us).await, (used, used));

    let alone = region();
    raise(&alone);
    let workspace = json!({"metadata": {"name": "acme", "annotations": {"budget.hanse.dev/objects": "32"}}});
    alone.post(WORKSPACES, &workspace).await.expect(201);
    let wake = reporter(&alone).reconcile().await.unwrap();
    assert!(reports(&alone) == 0 && wake.changes.is_none() && wake.timeout.is_none());
}
