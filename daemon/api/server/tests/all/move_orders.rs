//! Who may begin, see and cancel a move between regions, and when it is refused. Nothing here runs the move.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use hanse_runner::reconciler::Reconciler;
use hanse_store::format;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::fixture::{Region, Reply, apply, synchronize};
use crate::relocation::{drive, exchange};
use crate::tenants::{ACME, GLOBEX, SHOP, WORKSPACES, named, settle, tenants};

const MIGRATIONS: &str = "/apis/migration.kcp.io/v1alpha1/logicalclustermigrations";

fn upgrade(region: &Region) {
    apply(&region.home, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
}

async fn upgraded() -> Vec<Region> {
    let all = tenants().await;
    all.iter().for_each(upgrade);
    settle(&all).await;
    all
}

async fn order(region: &Region, user: &str, cluster: &str, to: &str) -> Reply {
    region.by(user, &format!("POST {cluster}/move"), &json!({"region": to})).await
}

#[tokio::test(start_paused = true)]
async fn a_move_is_begun_seen_and_cancelled_through_any_region() {
    let all = upgraded().await;
    let (eu, path) = (&all[0], format!("{SHOP}/move"));
    let brief = |reply: Reply| {
        let report = reply.expect(200);
        json!([report["phase"], report["region"], report["to"]])
    };
    let dry = eu.by("alice", &format!("POST {path}?dryRun=All"), &json!({"region": "eu"})).await;
    assert_eq!(brief(dry), json!(["Settled", "us", "eu"]));
    assert_eq!(brief(eu.get_by("alice", &path).await), json!(["Settled", "us", null]));
    for _ in 0..2 {
        assert_eq!(brief(order(eu, "alice", SHOP, "eu").await), json!(["Copying", "us", "eu"]));
    }
    assert!(order(eu, "alice", SHOP, "us").await.failure(409).contains("--cancel"));
    assert_eq!(brief(eu.by("alice", &format!("DELETE {path}"), &Value::Null).await), json!(["Withdrawn", "us", "eu"]));
    assert_eq!(brief(order(eu, "alice", SHOP, "us").await), json!(["Settled", "us", null]));
    assert_eq!(brief(eu.post(&path, &json!({"survives": "zone"})).await), json!(["Settled", "us", null]));
    for body in [json!({}), json!({"region": "mars"}), json!({"survives": "region"}), json!({"regoin": "eu"})] {
        eu.post(&path, &body).await.expect(400);
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_is_refused_while_a_region_is_older_cordoned_or_away() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    upgrade(eu);
    settle(&all).await;
    assert!(order(eu, "admin", ACME, "us").await.failure(409).contains("upgrade: us;"));
    upgrade(us);
    let cordon = async |value: Value| {
        settle(&all).await;
        let patch = json!({"metadata": {"annotations": {"experimental.core.kcp.io/unschedulable": value}}});
        us.merge("//services/admin/apis/core.kcp.io/v1alpha1/shards/us", &patch).await.expect(200);
        settle(&all).await;
    };
    Box::pin(cordon(json!("true"))).await;
    assert!(order(eu, "admin", ACME, "us").await.failure(403).contains("us is cordoned"));
    Box::pin(cordon(Value::Null)).await;
    us.link.cut.store(true, Ordering::Relaxed);
    assert!(order(eu, "admin", ACME, "us").await.failure(503).contains("us is out of reach"));
    us.link.cut.store(false, Ordering::Relaxed);
    order(eu, "admin", ACME, "us").await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn the_parent_decides_who_moves_a_workspace_but_a_home_is_its_owners() {
    let all = upgraded().await;
    let eu = &all[0];
    assert!(order(eu, "alice", ACME, "us").await.failure(403).contains("workspace"));
    order(eu, "alice", "/clusters/root", "us").await.expect(403);
    let missing = order(eu, "bob", "/clusters/root:acme:none", "eu").await.failure(403);
    assert_eq!(order(eu, "bob", SHOP, "eu").await.failure(403), missing);
    for method in ["GET", "DELETE"] {
        eu.by("bob", &format!("{method} {SHOP}/move"), &Value::Null).await.expect(403);
    }
    let home = eu.get_by("alice", &format!("{WORKSPACES}/~")).await.expect(200);
    let home = format!("/clusters/{}", home["spec"]["cluster"].as_str().unwrap());
    order(eu, "bob", &home, "us").await.expect(403);
    assert_eq!(order(eu, "alice", &home, "us").await.expect(200)["phase"], "Copying");
    assert_eq!(order(eu, "admin", "/clusters/root", "us").await.expect(200)["phase"], "Copying");
}

#[tokio::test(start_paused = true)]
async fn a_new_home_sets_out_for_the_region_that_the_user_came_by() {
    let all = upgraded().await;
    let (eu, us, home) = (&all[0], &all[1], format!("{WORKSPACES}/~"));
    us.get_by("alice", &home).await.expect(200);
    eu.get_by("bob", &format!("{home}?cameBy=us")).await.expect(200);
    assert_eq!(eu.get("/clusters/user:alice/move").await.expect(200)["to"], "us");
    assert_eq!(eu.get("/clusters/user:bob/move").await.expect(200)["phase"], "Settled");
}

#[tokio::test(start_paused = true)]
async fn a_selector_binds_until_it_is_removed() {
    let all = upgraded().await;
    let (eu, pinned) = (&all[0], format!("{ACME}:pinned"));
    let location = json!({"selector": {"matchLabels": {"region": "eu"}}});
    let workspace = json!({"metadata": {"name": "pinned"}, "spec": {"location": location}});
    eu.by("alice", &format!("POST {ACME}{WORKSPACES}"), &workspace).await.expect(201);
    let refusal = order(eu, "alice", &pinned, "us").await.expect(409);
    assert_eq!(refusal["reason"], "Pinned");
    assert!(refusal["message"].as_str().unwrap().contains("`hanse ws move :root:acme:pinned --region us --unpin`"));
    eu.by("alice", &format!("PATCH {ACME}{WORKSPACES}/pinned"), &json!({"spec": {"location": null}})).await.expect(200);
    order(eu, "alice", &pinned, "us").await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_policy_of_the_parent_forbids_a_region_from_another_one() {
    let all = upgraded().await;
    let (eu, admission) = (&all[0], format!("{ACME}/apis/admissionregistration.k8s.io/v1"));
    let rule = json!({
        "apiGroups": ["tenancy.kcp.io"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["workspaces"],
    });
    let check =
        json!({"expression": "object.spec.location.selector.matchLabels.region != 'eu'", "message": "not there"});
    let spec = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [check]});
    let policy = json!({"metadata": {"name": "p"}, "spec": spec});
    eu.post(&format!("{admission}/validatingadmissionpolicies"), &policy).await.expect(201);
    let binding = json!({"metadata": {"name": "p"}, "spec": {"policyName": "p", "validationActions": ["Deny"]}});
    eu.post(&format!("{admission}/validatingadmissionpolicybindings"), &binding).await.expect(201);
    synchronize(&all);
    assert!(order(eu, "alice", SHOP, "eu").await.failure(422).contains("not there"));
    assert_eq!(eu.get(&format!("{SHOP}/move")).await.expect(200)["phase"], "Settled");
}

#[tokio::test(start_paused = true)]
async fn an_administrators_migration_begins_a_move_and_its_deletion_cancels_it() {
    let all = upgraded().await;
    let (eu, mut migrator) = (&all[0], all[0].api.migration_reconciler());
    let id = eu.id(SHOP).await;
    let migration =
        |to: &str| json!({"metadata": {"name": to}, "spec": {"logicalCluster": id, "destinationShard": to}});
    eu.grant("/clusters/root", "bob", "cluster-admin").await;
    for (user, cluster) in [("alice", ACME), ("bob", "/clusters/root")] {
        let refused = eu.by(user, &format!("POST {cluster}{MIGRATIONS}"), &migration("eu")).await;
        assert!(refused.failure(403).contains("only administrators"));
    }
    for (to, phase) in [("mars", "Failed"), ("eu", "Migrating")] {
        eu.post(MIGRATIONS, &migration(to)).await.expect(201);
        for _ in 0..2 {
            drop(migrator.reconcile().await.unwrap());
        }
        assert_eq!(eu.get(&format!("{MIGRATIONS}/{to}")).await.expect(200)["status"]["phase"], phase);
    }
    assert_eq!(eu.get(&format!("{SHOP}/move")).await.expect(200)["phase"], "Copying");
    eu.delete(&format!("{MIGRATIONS}/eu")).await.expect(200);
    drop(migrator.reconcile().await.unwrap());
    eu.get(&format!("{MIGRATIONS}/eu")).await.expect(404);
    assert_eq!(eu.get(&format!("{SHOP}/move")).await.expect(200)["phase"], "Withdrawn");
}

/// Creates a migration in `holder`, and returns its path.
async fn migrate(region: &Region, holder: &str, name: &str, cluster: &str, to: &str) -> String {
    let spec = json!({"logicalCluster": region.id(cluster).await, "destinationShard": to});
    region.post(&format!("{holder}{MIGRATIONS}"), &json!({"metadata": {"name": name}, "spec": spec})).await.expect(201);
    format!("{holder}{MIGRATIONS}/{name}")
}

/// Runs the region's reconciler of migrations for a few rounds, and returns the status of one.
async fn reconciled(region: &Region, path: &str) -> Value {
    let mut migrator = region.api.migration_reconciler();
    for _ in 0..6 {
        drop(migrator.reconcile().await.unwrap());
    }
    region.get(path).await.expect(200)["status"].clone()
}

#[tokio::test(start_paused = true)]
async fn a_migration_outside_the_region_of_root_moves_only_workspaces_of_its_region() {
    let all = upgraded().await;
    let us = &all[1];
    let reference = json!({"export": {"path": "root", "name": "migration.kcp.io"}});
    let binding = json!({"metadata": {"name": "migration"}, "spec": {"reference": reference}});
    let bound = us.post(&format!("{GLOBEX}/apis/apis.kcp.io/v1alpha2/apibindings"), &binding).await.expect(201);
    assert_eq!(bound["status"]["phase"], "Bound");
    let foreign = Box::pin(migrate(us, GLOBEX, "foreign", ACME, "us")).await;
    let status = Box::pin(reconciled(us, &foreign)).await;
    assert_eq!(status["phase"], "Failed");
    assert!(status["conditions"][0]["message"].as_str().unwrap().contains("cannot order a move in region eu"));
    let own = Box::pin(migrate(us, GLOBEX, "own", SHOP, "eu")).await;
    assert_eq!(Box::pin(reconciled(us, &own)).await["phase"], "Migrating");
    us.by("bob", &format!("PATCH {own}"), &json!({"metadata": {"labels": {"a": "b"}}})).await.expect(403);
    assert_eq!(Box::pin(drive(&all, async || exchange(&all).await)).await, None);
    assert_eq!(Box::pin(reconciled(us, &own)).await["phase"], "Completed");
}

#[tokio::test(start_paused = true)]
async fn a_migration_that_arrives_with_its_workspace_orders_nothing() {
    let all = upgraded().await;
    let path = Box::pin(migrate(&all[1], SHOP, "sent", ACME, "us")).await;
    order(&all[0], "admin", SHOP, "eu").await.expect(200);
    assert_eq!(Box::pin(drive(&all, async || exchange(&all).await)).await, None);
    let status = Box::pin(reconciled(&all[0], &path)).await;
    assert_eq!(status["phase"], "Failed");
    assert!(status["conditions"][0]["message"].as_str().unwrap().contains("create it again"));
}

#[tokio::test(start_paused = true)]
async fn migrations_that_wait_do_not_block_later_ones() {
    let all = upgraded().await;
    let eu = &all[0];
    for number in 0..64 {
        Box::pin(migrate(eu, ACME, &format!("early-{number}"), ACME, "us")).await;
    }
    let late = Box::pin(migrate(eu, ACME, "late", ACME, "eu")).await;
    all[1].link.cut.store(true, Ordering::Relaxed);
    assert_eq!(Box::pin(reconciled(eu, &late)).await["phase"], "Completed");
    assert_eq!(eu.get(&format!("{ACME}{MIGRATIONS}/early-0")).await.expect(200)["status"]["phase"], "Preparing");
}

#[tokio::test(start_paused = true)]
async fn a_committed_order_is_reported_although_the_leader_is_lost_right_after() {
    let all = upgraded().await;
    let (eu, gate) = (&all[0], Arc::clone(&all[0].gate));
    *eu.gate.afterwards.lock().unwrap() = Some(Box::new(move |_| gate.reads_fail.store(true, Ordering::Relaxed)));
    eu.freeze();
    assert_eq!(order(eu, "admin", ACME, "us").await.expect(200)["phase"], "Copying");
    eu.gate.reads_fail.store(false, Ordering::Relaxed);
    eu.freeze();
    assert_eq!(eu.delete(&format!("{ACME}/move")).await.expect(200)["phase"], "Withdrawn");
}

#[tokio::test(start_paused = true)]
async fn the_child_of_a_full_workspace_moves() {
    let all = upgraded().await;
    all[0].annotate(ACME, "core.kcp.io/max-total-objects", Some("1")).await;
    order(&all[0], "alice", SHOP, "eu").await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn only_administrators_move_the_children_of_an_inactive_workspace() {
    let all = upgraded().await;
    let (eu, near) = (&all[0], format!("{ACME}:near"));
    eu.by("alice", &format!("POST {ACME}{WORKSPACES}"), &named("near")).await.expect(201);
    eu.annotate(ACME, "core.kcp.io/inactive", Some("true")).await;
    settle(&all).await;
    for (child, to) in [(near.as_str(), "us"), (SHOP, "eu")] {
        assert!(order(eu, "alice", child, to).await.failure(403).contains("marked inactive"));
        order(eu, "admin", child, to).await.expect(200);
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_request_for_a_home_waits_for_its_arrival() {
    let all = upgraded().await;
    let home = format!("{WORKSPACES}/~");
    let moving = Box::pin(drive(&all, async || synchronize(&all)));
    let (reply, _) = tokio::join!(Box::pin(all[1].get_by("alice", &home)), moving);
    assert_eq!(reply.expect(200)["metadata"]["labels"]["region"], "us");
}
