//! Budgets of subtrees: which writes they refuse, who may raise them, and what `/budget` shows.

use hanse_store::format;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, apply, region, synchronize};
use crate::tenants::{ACCESS, ACME, SHOP, WORKSPACES, named, role, tenants};

const TEAM: &str = "/clusters/root:acme:team";
const TENANCY: &str = "tenancy.kcp.io";

fn workspace(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": {"name": "universal", "path": "root"}}})
}

fn budget(measure: &str, amount: Option<&str>) -> Value {
    json!({"metadata": {"annotations": {(format!("budget.hanse.dev/{measure}")): amount}}})
}

/// One region with `root:acme`, whose administrator is alice, and `root:acme:team`, which ed has made.
async fn acme(format: u8) -> Region {
    let region = region();
    apply(&region.home, vec![Operation::RaiseFormat { to: format, roster: 0 }]);
    region.post(WORKSPACES, &workspace("acme")).await.expect(201);
    region.grant(ACME, "alice", "cluster-admin").await;
    let_ed_manage(&region, ACME).await;
    region.by("ed", &format!("POST {ACME}{WORKSPACES}"), &workspace("team")).await.expect(201);
    region
}

async fn let_ed_manage(region: &Region, parent: &str) {
    region.grant(parent, "ed", ACCESS).await;
    let manager = role("manager", "get create update patch delete", TENANCY, "workspaces workspaces/move");
    region.grant_role(parent, "ed", &manager).await;
}

/// Sets a budget of `root:acme` this much above its use.
async fn leave_room(region: &Region, measure: &str, room: u64) {
    let shown = region.get(&format!("{ACME}/budget")).await.expect(200);
    let limit = shown["items"][0]["budgets"][measure]["used"].as_u64().unwrap() + room;
    region.merge(&format!("{WORKSPACES}/acme"), &budget(measure, Some(&limit.to_string()))).await.expect(200);
}

/// Asserts that this budget of `root:acme` refuses a write, and its dry run.
async fn expect_over(region: &Region, measure: &str, line: &str, body: &Value) {
    for query in ["?dryRun=All", ""] {
        let message = region.by("admin", &format!("{line}{query}"), body).await.failure(403);
        assert!(message.ends_with(&format!("hanse ws budget root:acme --{measure} AMOUNT")), "{line}: {message}");
    }
}

#[tokio::test]
async fn a_full_subtree_takes_no_new_object_until_one_is_deleted() {
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    let names = json!({"plural": "boats", "kind": "Boat"});
    let spec = json!({"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]});
    let crd = json!({"metadata": {"name": "boats.example.com"}, "spec": spec});
    let event = json!({"metadata": {"name": "e"}, "involvedObject": {"namespace": "default"}});
    for format in [format::WITH_MOVES, format::NEWEST] {
        let (region, maps) = (acme(format).await, format!("{TEAM}{MAPS}"));
        leave_room(&region, "objects", 1).await;
        // A namespace comes with its service account.
        expect_over(&region, "objects", &format!("POST {TEAM}/api/v1/namespaces"), &named("n")).await;
        region.post(&maps, &named("a")).await.expect(201);
        for (path, body) in [
            (MAPS, &named("b")),
            ("/api/v1/namespaces/default/events", &event),
            ("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd),
            (WORKSPACES, &workspace("w")),
        ] {
            expect_over(&region, "objects", &format!("POST {TEAM}{path}"), body).await;
        }
        region.post(&maps, &named("a")).await.expect(409);
        region.post(&format!("{ACME}{WORKSPACES}"), &workspace("team")).await.expect(409);
        region.post(MAPS, &named("outside")).await.expect(201);
        region.delete(&format!("{maps}/a")).await.expect(200);
        region.post(&maps, &named("b")).await.expect(201);
    }
}

#[tokio::test]
async fn a_full_subtree_refuses_growth_but_not_what_makes_room() {
    for format in [format::WITH_MOVES, format::NEWEST] {
        let region = acme(format).await;
        let (map, team) = (format!("{TEAM}{MAPS}/a"), format!("{ACME}{WORKSPACES}/team"));
        let held = json!({"name": "a", "finalizers": ["a.example/1", "a.example/2"]});
        let large = json!({"metadata": held, "data": {"large": "x".repeat(100_000)}});
        region.post(&format!("{TEAM}{MAPS}"), &large).await.expect(201);
        leave_room(&region, "bytes", 0).await;
        let labelled = json!({"metadata": {"labels": {"a": "b".repeat(60)}}});
        expect_over(&region, "bytes", &format!("PATCH {map}"), &labelled).await;
        expect_over(&region, "bytes", &format!("PATCH {team}"), &labelled).await;
        let released = |bytes| json!({"metadata": {"finalizers": ["a.example/1"]}, "data": {"k": "x".repeat(bytes)}});
        expect_over(&region, "bytes", &format!("PATCH {map}"), &released(2_000)).await;
        region.merge(&map, &released(300)).await.expect(200);
        region.by("ed", &format!("PATCH {team}"), &budget("objects", Some("50"))).await.expect(200);
        region.annotate(TEAM, "core.kcp.io/inactive", Some("true")).await;
        region.annotate(TEAM, "core.kcp.io/inactive", None).await;
        region.delete(&map).await.expect(200);
        region.delete(&team).await.expect(200);
    }
}

#[tokio::test]
async fn raising_a_budget_takes_a_permission_in_the_parent() {
    let region = acme(format::NEWEST).await;
    let (patch, create) = (format!("PATCH {ACME}{WORKSPACES}/team"), format!("POST {ACME}{WORKSPACES}"));
    for (user, amount, status) in [
        ("ed", Some("17Gi"), 403),
        ("ed", Some("1Gi"), 200),
        ("ed", Some("2Gi"), 403),
        ("ed", None, 403),
        ("alice", Some("unlimited"), 200),
        ("ed", Some("1Ti"), 200),
        ("ed", None, 200),
    ] {
        let reply = region.by(user, &patch, &budget("bytes", amount)).await;
        assert_eq!(reply.status, status, "{user} {amount:?}: {reply:?}");
        assert!(status == 200 || reply.failure(403).contains("workspaces/budget"));
    }
    for (amount, status) in [("65", 403), ("64", 201)] {
        let mut new = budget("depth", Some(amount));
        new["metadata"]["name"] = "new".into();
        region.by("ed", &create, &new).await.expect(status);
    }
    region.by("alice", &format!("PATCH {WORKSPACES}/acme"), &budget("bytes", Some("1Ti"))).await.expect(403);
    let wrong = region.by("alice", &patch, &budget("bytes", Some("1GB"))).await.failure(422);
    assert!(wrong.contains("write an amount such as"), "{wrong}");
    let unknown = region.by("alice", &patch, &budget("byte", Some("1"))).await.failure(422);
    assert!(unknown.contains("published-bytes"), "{unknown}");
}

#[tokio::test]
async fn a_mutating_policy_raises_no_budget_for_a_user_who_may_not() {
    let region = acme(format::NEWEST).await;
    let group = format!("{ACME}/apis/admissionregistration.k8s.io/v1");
    let rule =
        json!({"operations": ["CREATE"], "apiGroups": [TENANCY], "apiVersions": ["*"], "resources": ["workspaces"]});
    let expression = "Object{metadata: Object.metadata{annotations: {'budget.hanse.dev/bytes': '1Ti'}}}";
    let mutation = json!({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}});
    let spec =
        json!({"matchConstraints": {"resourceRules": [rule]}, "reinvocationPolicy": "Never", "mutations": [mutation]});
    for (resource, spec) in [("policies", spec), ("policybindings", json!({"policyName": "p"}))] {
        let object = json!({"metadata": {"name": "p"}, "spec": spec});
        region.post(&format!("{group}/mutatingadmission{resource}"), &object).await.expect(201);
    }
    let create = format!("POST {ACME}{WORKSPACES}");
    assert!(region.by("ed", &create, &workspace("new")).await.failure(403).contains("workspaces/budget"));
    let made = region.by("alice", &create, &workspace("new")).await.expect(201);
    assert_eq!(made["metadata"]["annotations"]["budget.hanse.dev/bytes"], "1Ti");
}

#[tokio::test]
async fn a_new_parent_must_allow_a_raised_budget_and_have_room() {
    let region = acme(format::NEWEST).await;
    region.post(WORKSPACES, &workspace("other")).await.expect(201);
    let other = "/clusters/root:other";
    let_ed_manage(&region, other).await;
    region.merge(&format!("{ACME}{WORKSPACES}/team"), &budget("bytes", Some("1Ti"))).await.expect(200);
    region.by("ed", &format!("POST {ACME}{WORKSPACES}/team/move"), &json!({"name": "crew"})).await.expect(200);
    let (line, order) = (format!("POST {ACME}{WORKSPACES}/crew/move"), json!({"parent": "root:other"}));
    assert!(region.by("ed", &line, &order).await.failure(403).contains("workspaces/budget"));
    region.grant_role(other, "ed", &role("raiser", "update", TENANCY, "workspaces/budget")).await;
    region.by("ed", &line, &order).await.expect(200);
    leave_room(&region, "workspaces", 0).await;
    let back = format!("POST {other}{WORKSPACES}/crew/move");
    expect_over(&region, "workspaces", &back, &json!({"parent": "root:acme"})).await;
}

#[tokio::test(start_paused = true)]
async fn another_region_refuses_a_child_without_reserving_its_name_and_shows_why() {
    let all = tenants().await;
    let create = format!("POST {ACME}{WORKSPACES}");
    leave_room(&all[0], "workspaces", 0).await;
    synchronize(&all);
    expect_over(&all[1], "workspaces", &create, &named("more")).await;

    let shown = all[0].get_by("alice", &format!("{SHOP}/budget")).await.expect(200);
    let [shop, acme] = &shown["items"].as_array().unwrap()[..] else { panic!("root has no limits: {shown}") };
    assert_eq!([&shop["path"], &acme["path"]], ["root:acme:shop", "root:acme"]);
    assert_eq!(shop["budgets"]["objects"], json!({"used": 6, "limit": 10_000_000, "default": true}));
    assert_eq!(acme["budgets"]["workspaces"], json!({"used": 1, "limit": 1, "default": false}));
    assert_eq!(acme["budgets"]["depth"], json!({"used": 1, "limit": 64, "default": true}));
    all[0].get_by("bob", &format!("{SHOP}/budget")).await.expect(403);
    all[0].grant(ACME, "vera", ACCESS).await;
    all[1].get_by("vera", &format!("{ACME}/budget")).await.expect(200);

    leave_room(&all[0], "workspaces", 1).await;
    synchronize(&all);
    all[1].by("alice", &create, &named("more")).await.expect(201);
}
