//! `/access/tree`: the workspaces that a user may enter, as a tree in pages.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use crate::fixture::{Region, synchronize};
use crate::tenants::{ACCESS, ACME, SHOP, WORKSPACES, named, publish, tenants};

async fn tree(region: &Region, user: &str, query: &str) -> Value {
    region.get_by(user, &format!("//access/tree?{query}")).await.expect(200)
}

/// Each row as its depth, its path and the number of its descendants.
fn rows(page: &Value) -> String {
    let row = |row: &Value| format!("{} {} {}", row["depth"], row["path"].as_str().unwrap(), row["descendants"]);
    page["items"].as_array().unwrap().iter().map(row).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn rows_and_counts_cover_only_what_the_user_may_enter() {
    let all = tenants().await;
    all[1].grant(SHOP, "nina", ACCESS).await;
    publish(&all).await;
    for region in &all {
        assert_eq!(
            rows(&tree(region, "admin", "").await),
            "0 root 3, 1 root:acme 1, 2 root:acme:shop 0, 1 root:globex 0"
        );
        assert_eq!(rows(&tree(region, "nina", "").await), "0 root 1, 1 root:acme:shop 0");
        let own = tree(region, "nina", "under=root:acme:shop").await;
        assert_eq!(
            json!([own["workspace"]["region"], own["workspace"]["phase"], own["total"]]),
            json!(["us", "Ready", 0])
        );
        assert_eq!(own["regions"], json!([{"name": "us", "workspaces": 0, "survives": "zone", "reachable": true}]));
        let passage = tree(region, "nina", "under=root:acme").await;
        assert_eq!((&*rows(&passage), passage.get("workspace")), ("0 root:acme:shop 0", None));
        assert_eq!(tree(region, "nina", "under=root:globex").await, tree(region, "nina", "under=root:none").await);
        assert_eq!(tree(region, "nina", "search=globex").await["total"], 0);
    }
    // An impersonated user counts only in the workspace that has allowed it, here `root`.
    let as_nina = all[0].by_with("admin", "GET //access/tree", &[("impersonate-user", "nina")], &Value::Null).await;
    assert_eq!(rows(&as_nina.expect(200)), "0 root 0");
    all[0].get_by("", "//access/tree").await.expect(403);
}

#[tokio::test]
async fn filters_and_pages_follow_the_tree() {
    let all = tenants().await;
    let page = async |query: &str| {
        let page = tree(&all[0], "admin", query).await;
        (rows(&page), page["metadata"]["continue"].as_str().map(str::to_owned))
    };
    assert_eq!(page("under=root&limit=1").await, ("0 root:acme 1".to_owned(), Some("root:acme".to_owned())));
    // A workspace that appears before the token shifts no page.
    all[0].post(WORKSPACES, &named("abc")).await.expect(201);
    assert_eq!(page("under=root&limit=1&continue=root:acme").await, ("0 root:globex 0".to_owned(), None));
    assert_eq!(page("search=ACME&region=us&phase=Ready").await.0, "0 root:acme:shop 0");
    assert_eq!([page("mark=mount").await.0, page("phase=Deleting").await.0], ["", ""]);
    assert_eq!(page(&format!("under={}", all[0].id(ACME).await)).await.0, "0 root:acme:shop 0");
    for query in ["limit=0", "limit=501", "mark=other", "under=A%20B"] {
        all[0].get(&format!("//access/tree?{query}")).await.expect(400);
    }
}

#[tokio::test]
async fn a_region_that_is_away_keeps_its_rows_and_says_their_age() {
    let all = tenants().await;
    synchronize(&all);
    publish(&all).await;
    all[1].link.cut.store(true, Ordering::Relaxed);
    all[0].clock.0.fetch_add(90_000, Ordering::Relaxed);
    let page = tree(&all[0], "bob", "").await;
    assert_eq!(rows(&page), "0 root 1, 1 root:globex 0");
    assert_eq!(json!([page["regions"][1]["reachable"], page["regions"][1]["ageSeconds"]]), json!([false, 90]));
    all[0].clock.0.fetch_add(2 * 86_400_000, Ordering::Relaxed);
    let page = tree(&all[0], "bob", "").await;
    assert_eq!((&*rows(&page), &page["incomplete"]), ("0 root 0", &json!(["us"])));
}

#[tokio::test]
async fn only_an_administrator_reads_why_a_workspace_is_not_ready() {
    let all = tenants().await;
    let lost = json!({"type": "ContentLost", "status": "True", "message": "gone", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let status = json!({"status": {"phase": "Unavailable", "conditions": [lost]}});
    all[0].by("master", &format!("PATCH {WORKSPACES}/acme/status"), &status).await.expect(200);
    for (user, message) in [("admin", json!("gone")), ("alice", Value::Null)] {
        let own = tree(&all[0], user, "under=root:acme").await["workspace"].take();
        assert_eq!(json!([own["phase"], own["message"]]), json!(["Unavailable", message]), "{user}");
    }
}
