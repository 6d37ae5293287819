//! `/access/consumers`, and the pages of `/access/exports`.

use std::sync::atomic::Ordering;

use super::*;

const CONSUMERS: &str = "//access/consumers?export=root:acme:boats";

fn paths(page: &Value) -> Vec<&str> {
    page["items"].as_array().unwrap().iter().map(|item| item["path"].as_str().unwrap()).collect()
}

/// `root:acme` in `eu` has not decided the claim, and `root:globex` in `us` has accepted it.
async fn two_consumers() -> Vec<Region> {
    let all = bound(&json!([claim("secrets", "get")])).await;
    all[0].post(&format!("{ACME}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    all[1].decide(&json!([decided("secrets", "get", "Accepted")])).await;
    rest(&all).await;
    all
}

#[tokio::test(start_paused = true)]
async fn any_region_lists_and_sums_the_consumers_of_all() {
    let all = two_consumers().await;
    for region in &all {
        let ask = async |query: &str| region.get_by("alice", &format!("{CONSUMERS}&{query}")).await.expect(200);
        let page = ask("").await;
        let expected = json!({
            "path": "root:globex", "cluster": region.id(GLOBEX).await, "region": "us", "binding": "boats", "phase": "Bound",
            "versions": ["v1"], "upToDate": true, "claims": {"accepted": ["secrets"], "rejected": [], "undecided": []},
            "objects": {"boats.sea.example.com": 1}, "providerWatching": null,
        });
        assert_eq!(json!([page["items"][1], page["total"], page["incomplete"]]), json!([expected, 2, {}]));
        let eu = json!({"consumers": 1, "behind": 0, "watched": 0, "unwatched": 0, "undecided": 1, "versions": {"v1": 1}, "undecidedClaims": {"secrets": 1}});
        assert_eq!(page["regions"]["eu"], eu);
        let (first, second) = (ask("limit=1").await, ask("limit=1&continue=root:acme/boats").await);
        assert_eq!([paths(&first), paths(&second)], [["root:acme"], ["root:globex"]]);
        assert_eq!(json!([first["metadata"], second["metadata"]]), json!([{"continue": "root:acme/boats"}, {}]));
        let (undecided, found) = (ask("only=undecided").await, ask("search=glob").await);
        assert_eq!([paths(&undecided), paths(&found)], [["root:acme"], ["root:globex"]]);
        assert_eq!(json!([found["total"], found["regions"]]), json!([1, page["regions"]]));
    }
    all[1].link.cut.store(true, Ordering::Relaxed);
    let page = all[0].get_by("alice", CONSUMERS).await.expect(200);
    assert_eq!((paths(&page), &page["incomplete"]), (vec!["root:acme"], &json!({"us": "it is out of reach"})));
}

#[tokio::test(start_paused = true)]
async fn it_shows_no_more_than_the_url_of_the_export() {
    let all = two_consumers().await;
    let (eu, us) = (&all[0], &all[1]);
    let refusal = us.get_by("bob", CONSUMERS).await.failure(403);
    assert_eq!(us.get_by("bob", "//access/consumers?export=root:none:boats").await.failure(403), refusal);
    eu.by_with("admin", &format!("GET {CONSUMERS}"), &[("impersonate-user", "bob")], &Value::Null).await.expect(403);
    eu.get_by("alice", "//access/consumers?export=root:acme:none").await.expect(404);
    for target in ["//access/consumers", "//access/consumers?export=boats", &format!("{CONSUMERS}&only=some")] {
        eu.get_by("alice", target).await.expect(400);
    }
    us.annotate(GLOBEX, "core.kcp.io/inactive", Some("true")).await;
    assert_eq!(paths(&eu.get_by("alice", CONSUMERS).await.expect(200)), ["root:acme"]);
    eu.annotate(ACME, "core.kcp.io/inactive", Some("true")).await;
    assert!(eu.get_by("alice", CONSUMERS).await.failure(403).contains("marked inactive"));
}

#[tokio::test(start_paused = true)]
async fn the_catalog_has_a_search_and_pages() {
    let all = offered(&Value::Null).await;
    all[0].by("alice", &format!("POST {ACME}{EXPORTS}"), &export_of("anchors", &[])).await.expect(201);
    rest(&all).await;
    let ask = async |query: &str| {
        let page = all[1].get_by("bob", &format!("//access/exports?{query}")).await.expect(200);
        json!([
            page["items"].as_array().unwrap().iter().map(|own| &own["name"]).collect::<Vec<_>>(),
            page["metadata"],
            page["total"]
        ])
    };
    assert_eq!(ask("").await, json!([["anchors", "boats"], null, null]));
    assert_eq!(ask("may=bind&limit=1").await, json!([["anchors"], {"continue": "root:acme/anchors"}, 2]));
    assert_eq!(ask("limit=1&continue=root:acme/anchors").await, json!([["boats"], {}, 2]));
    assert_eq!(ask("limit=9&search=SEA.example").await, json!([["boats"], {}, 1]));
    assert_eq!(ask("limit=9&may=serve").await, json!([[], {}, 0]));
}
