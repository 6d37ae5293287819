//! `/top`: the largest and busiest workspaces of a subtree, across regions.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, synchronize};
use crate::tenants::{ACME, GLOBEX, SHOP, WORKSPACES, named, publish, tenants};

async fn top(region: &Region, query: &str) -> Value {
    region.get_by("alice", &format!("{ACME}/top?{query}")).await.expect(200)
}

fn paths(page: &Value) -> Vec<&str> {
    page["items"].as_array().unwrap().iter().map(|item| item["path"].as_str().unwrap()).collect()
}

/// 0 for a workspace that is not listed.
fn figure(page: &Value, path: &str, field: &str) -> u64 {
    let item = page["items"].as_array().unwrap().iter().find(|item| item["path"] == path);
    item.map_or(0, |item| item[field].as_u64().unwrap())
}

#[tokio::test(start_paused = true)]
async fn sizes_are_ranked_and_summed_across_regions() {
    let all = tenants().await;
    let large = json!({"metadata": {"name": "large"}, "data": {"k": "v".repeat(500_000)}});
    all[1].post(&format!("{SHOP}{MAPS}"), &large).await.expect(201);
    for region in &all {
        let (own, summed) = (top(region, "").await, top(region, "subtrees=true").await);
        assert_eq!(paths(&own), ["root:acme:shop", "root:acme"]);
        assert_eq!(paths(&summed), ["root:acme", "root:acme:shop"]);
        assert_eq!(json!([own["items"][0]["region"], own["incomplete"]]), json!(["us", []]));
        assert!((500_000..1_000_000).contains(&figure(&own, "root:acme:shop", "bytes")), "{own}");
        for field in ["objects", "bytes", "publishedBytes"] {
            let parts = figure(&own, "root:acme", field) + figure(&own, "root:acme:shop", field);
            assert_eq!(figure(&summed, "root:acme", field), parts, "{field}");
        }
        assert_eq!(figure(&summed, "root:acme", "workspaces"), 1);
        assert_eq!(paths(&top(region, "limit=1").await), ["root:acme:shop"]);
        assert_eq!(paths(&top(region, "by=workspaces").await), ["root:acme"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_forwarded_request_and_its_refusal_count_once() {
    let all = tenants().await;
    let quota = json!({"metadata": {"name": "q"}, "spec": {"hard": {"count/secrets": "0"}}});
    all[1].post(&format!("{SHOP}/api/v1/namespaces/default/resourcequotas"), &quota).await.expect(201);
    let before = figure(&top(&all[0], "by=requests").await, "root:acme:shop", "requests");
    for region in &all {
        region.get(&format!("{SHOP}{MAPS}")).await.expect(200);
        region.post(&format!("{SHOP}/api/v1/namespaces/default/secrets"), &named("s")).await.expect(403);
        region.get_by("bob", &format!("{SHOP}{MAPS}")).await.expect(403);
    }
    let page = top(&all[0], "by=refusals").await;
    assert_eq!(paths(&page), ["root:acme:shop"]);
    assert_eq!(["requests", "refusals"].map(|field| figure(&page, "root:acme:shop", field)), [before + 4, 2]);
    assert_eq!(figure(&top(&all[0], "by=refusals&subtrees=true").await, "root:acme", "refusals"), 2);
}

#[tokio::test(start_paused = true)]
async fn the_limit_of_a_workspace_causes_a_refusal() {
    let all = tenants().await;
    all[1].annotate(SHOP, "core.kcp.io/max-total-objects", Some("1")).await;
    all[1].post(&format!("{SHOP}{MAPS}"), &named("a")).await.expect(403);
    assert_eq!(figure(&top(&all[0], "by=refusals").await, "root:acme:shop", "refusals"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_write_of_a_workspace_in_another_region_counts_once() {
    let all = tenants().await;
    let requests = |page: Value| figure(&page, "root:acme", "requests");
    let before = requests(all[0].get("/top?by=requests").await.expect(200));
    let spec = json!({"location": {"selector": {"matchLabels": {"region": "us"}}}});
    for (region, name) in all.iter().zip(["forwarded", "direct"]) {
        let child = json!({"metadata": {"name": name}, "spec": spec});
        region.post(&format!("{ACME}{WORKSPACES}"), &child).await.expect(201);
    }
    assert_eq!(requests(all[0].get("/top?by=requests").await.expect(200)), before + 2);
}

#[tokio::test(start_paused = true)]
async fn only_an_administrator_sees_a_subtree_and_nothing_beside_it() {
    let all = tenants().await;
    all[0].grant(ACME, "vera", "view").await;
    synchronize(&all);
    for region in &all {
        for (user, cluster) in [("vera", ACME), ("bob", ACME), ("alice", GLOBEX), ("alice", "/clusters/root")] {
            region.get_by(user, &format!("{cluster}/top")).await.expect(403);
        }
        for by in ["bytes", "requests"] {
            let page = region.get_by("bob", &format!("{GLOBEX}/top?by={by}&subtrees=true")).await.expect(200);
            assert_eq!(paths(&page), ["root:globex"]);
        }
    }
    for query in ["by=depth", "limit=0", "limit=501", "limit=-1"] {
        all[0].get(&format!("{ACME}/top?{query}")).await.expect(400);
    }
}

#[tokio::test(start_paused = true)]
async fn a_region_that_does_not_answer_is_named() {
    let all = tenants().await;
    all[1].link.cut.store(true, Ordering::Relaxed);
    let page = top(&all[0], "").await;
    assert_eq!(paths(&page), ["root:acme"]);
    assert_eq!(page["incomplete"], json!([{"region": "us", "daemon": null, "reason": "is out of reach"}]));
}

#[tokio::test(start_paused = true)]
async fn another_region_ranks_a_subtree_whose_home_is_away() {
    let all = tenants().await;
    let token = all[0].account_token(ACME).await;
    all[0].grant(ACME, "@system:serviceaccounts", "cluster-admin").await;
    publish(&all).await;
    all[1].get_by(&token, &format!("{ACME}/top")).await.expect(200);
    all[0].link.cut.store(true, Ordering::Relaxed);
    let page = top(&all[1], "").await;
    assert_eq!((paths(&page)[0], &page["incomplete"][0]["region"]), ("root:acme:shop", &json!("eu")));
    all[1].get_by("bob", &format!("{ACME}/top")).await.expect(403);
    all[1].get_by(&token, &format!("{ACME}/top")).await.expect(503);
}

#[tokio::test(start_paused = true)]
async fn a_small_subtree_near_its_budget_goes_before_a_large_one() {
    let all = tenants().await;
    let large = json!({"metadata": {"name": "large"}, "data": {"k": "v".repeat(500_000)}});
    all[1].post(&format!("{GLOBEX}{MAPS}"), &large).await.expect(201);
    let budget = json!({"metadata": {"annotations": {"budget.hanse.dev/workspaces": "2"}}});
    all[0].merge(&format!("{WORKSPACES}/acme"), &budget).await.expect(200);
    let page = all[0].get("/top?by=budget").await.expect(200);
    assert_eq!(paths(&page), ["root:acme", "root:globex", "root:acme:shop"]);
    assert_eq!(page["items"][0]["budget"], json!({"measure": "workspaces", "used": 1, "limit": 2}));
    assert_eq!(
        json!([page["by"], page["subtrees"], page["items"][1]["budget"]["measure"]]),
        json!(["budget", true, "bytes"])
    );
}
