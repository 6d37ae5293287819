//! Aggregated ClusterRoles give no access back after a restore.

use hanse_api_revocation::backup_filter::{BackupFilter, Taken};
use hanse_base::id::Revision;
use hanse_store::home::Home;
use hanse_store::published::CLUSTER_ROLES;
use serde_json::{Value, json};

use super::{SECRETS, backup, compare_with_all, restore, restored, review, spread, status, texts};
use crate::fixture::MAPS;
use crate::people::world;
use crate::tenants::{ACCESS, GLOBEX, RBAC, WORKSPACES, role};

#[tokio::test]
async fn a_role_whose_rules_an_aggregation_has_replaced_does_not_get_them_back() {
    let all = world().await;
    let (us, path) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles/reader"));
    us.grant(GLOBEX, "bob", ACCESS).await;
    us.grant_role(GLOBEX, "bob", &role("reader", "list", "", "secrets configmaps")).await;
    let saved = backup(us);

    let rule = json!({"clusterRoleSelectors": [{"matchLabels": {"example.com/reads": "yes"}}]});
    us.merge(&path, &json!({"aggregationRule": rule})).await.expect(200);
    spread(&all).await;
    // As the controller does.
    us.merge(&path, &role("reader", "list", "", "configmaps")).await.expect(200);
    spread(&all).await;
    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!([status(us, "bob", MAPS).await, status(us, "bob", SECRETS).await], [200, 403]);
}

#[tokio::test]
async fn a_role_with_a_new_label_leaves_an_aggregation_whose_rule_becomes_stricter_later() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let sum = |tiers: &[&str]| {
        let selector = json!({"matchExpressions": [{"key": "tier", "operator": "In", "values": tiers}]});
        json!({"metadata": {"name": "sum"}, "aggregationRule": {"clusterRoleSelectors": [selector]}})
    };
    let part = |tier: &str| json!({"metadata": {"name": "part", "labels": {"tier": tier}}});
    us.post(&roles, &sum(&["a", "b"])).await.expect(201);
    us.post(&roles, &part("a")).await.expect(201);
    let saved = backup(us);

    for (name, patch) in [("part", part("b")), ("sum", sum(&["a"]))] {
        us.merge(&format!("{roles}/{name}"), &patch).await.expect(200);
        spread(&all).await;
    }
    restore(us, &saved);
    compare_with_all(&all, 1).await;
    let expected =
        ["ClusterRole part lost the label tier=a", "ClusterRole sum got the narrower aggregation rule `tier in (a)`"];
    assert_eq!(texts(&review(us).await.repeated), expected);
}

/// No controller runs here, so the aggregated role has what the comparison leaves it.
#[tokio::test]
async fn a_role_that_has_lost_an_unread_label_leaves_an_aggregation_that_demands_it_later() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let selecting = |labels: Value| json!({"clusterRoleSelectors": [{"matchLabels": labels}]});
    let mut part = role("part", "list", "", "secrets");
    part["metadata"]["labels"] = json!({"a": "x", "b": "x"});
    us.post(&roles, &part).await.expect(201);
    let mut sum = role("sum", "list", "", "secrets");
    sum["aggregationRule"] = selecting(json!({"a": "x"}));
    us.grant(GLOBEX, "bob", ACCESS).await;
    us.grant_role(GLOBEX, "bob", &sum).await;
    assert_eq!(status(us, "bob", SECRETS).await, 200);
    let saved = backup(us);

    let stricter = json!({"aggregationRule": selecting(json!({"a": "x", "b": "x"}))});
    for (name, patch) in [("part", json!({"metadata": {"labels": {"b": null}}})), ("sum", stricter)] {
        us.merge(&format!("{roles}/{name}"), &patch).await.expect(200);
        spread(&all).await;
    }
    let ([_, sum], _) = restored(&all[0], &saved, (CLUSTER_ROLES, ""), ["part", "sum"]);
    assert_eq!(sum.unwrap()["rules"], json!([]));

    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!(texts(&review(us).await.repeated)[0], "ClusterRole part lost the label b=x");
    assert_eq!(status(us, "bob", SECRETS).await, 403);
}

#[tokio::test]
async fn an_aggregated_role_that_was_created_again_with_less_is_listed() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let sum = |resources| {
        let mut sum = role("sum", "list", "", resources);
        sum["aggregationRule"] = json!({"clusterRoleSelectors": [{"matchLabels": {"example.com/reads": "yes"}}]});
        sum
    };
    us.post(&roles, &sum("secrets configmaps")).await.expect(201);
    let saved = backup(us);

    us.delete(&format!("{roles}/sum")).await.expect(200);
    us.post(&roles, &sum("configmaps")).await.expect(201);
    spread(&all).await;
    restore(us, &saved);
    compare_with_all(&all, 1).await;
    let expected = "ClusterRole sum was created again, and aggregates fewer permissions";
    assert_eq!(texts(&review(us).await.undecided), [expected]);
}

#[tokio::test]
async fn a_role_that_has_left_an_aggregation_stays_out_and_keeps_its_other_labels() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let selectors = json!([{"matchLabels": {"example.com/monitoring": "yes"}}]);
    let sum = json!({"metadata": {"name": "monitoring"}, "aggregationRule": {"clusterRoleSelectors": selectors}});
    us.post(&roles, &sum).await.expect(201);
    let mut part = role("part", "list", "", "secrets");
    part["metadata"]["labels"] = json!({"example.com/monitoring": "yes", "version": "1"});
    us.post(&roles, &part).await.expect(201);
    let saved = backup(us);

    let relabelled = json!({"metadata": {"labels": {"example.com/monitoring": null, "version": "2"}}});
    us.merge(&format!("{roles}/part"), &relabelled).await.expect(200);
    spread(&all).await;
    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!(us.get(&format!("{roles}/part")).await.expect(200)["metadata"]["labels"], json!({"version": "1"}));
}

#[tokio::test]
async fn a_role_loses_its_dropped_rules_also_if_a_person_must_decide_about_its_labels() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let to_view = "rbac.authorization.k8s.io/aggregate-to-view";
    let terms = json!([{"key": "app", "operator": "Exists"}, {"key": to_view, "operator": "DoesNotExist"}]);
    let rest = json!({"metadata": {"name": "rest"}, "aggregationRule": {"clusterRoleSelectors": [{"matchExpressions": terms}]}});
    us.post(&roles, &rest).await.expect(201);
    let mut part = role("part", "list", "", "secrets configmaps");
    part["metadata"]["labels"] = json!({"app": "x", to_view: "true"});
    us.grant(GLOBEX, "bob", ACCESS).await;
    us.grant_role(GLOBEX, "bob", &part).await;
    let saved = backup(us);

    let mut narrower = role("part", "list", "", "configmaps");
    narrower["metadata"]["labels"] = json!({to_view: null});
    us.merge(&format!("{roles}/part"), &narrower).await.expect(200);
    spread(&all).await;
    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!([status(us, "bob", MAPS).await, status(us, "bob", SECRETS).await], [200, 403]);
    let expected =
        format!("ClusterRole part got other labels, and left the aggregation by `{to_view}=true`: it is still in that");
    assert_eq!(texts(&review(us).await.undecided), [expected]);
}

#[tokio::test]
async fn the_default_roles_follow_a_stored_member_and_a_stored_lower_role() {
    let without_label = json!({"metadata": {"labels": {"rbac.authorization.k8s.io/aggregate-to-admin": null}}});
    for (name, patch, lists_maps) in
        [("system:aggregate-to-edit", json!({"rules": []}), 200), ("edit", without_label, 403)]
    {
        let all = world().await;
        let us = &all[1];
        us.grant(GLOBEX, "bob", ACCESS).await;
        us.grant(GLOBEX, "bob", "admin").await;
        assert_eq!(status(us, "bob", SECRETS).await, 200);

        us.merge(&format!("{GLOBEX}{RBAC}/clusterroles/{name}"), &patch).await.expect(200);
        assert_eq!([status(us, "bob", MAPS).await, status(us, "bob", SECRETS).await], [lists_maps, 403], "{name}");
    }
}

#[tokio::test]
async fn a_lost_label_and_a_stricter_rule_hold_although_the_workspace_is_deleted_before_they_are_recorded() {
    let all = world().await;
    let (us, roles) = (&all[1], format!("{GLOBEX}{RBAC}/clusterroles"));
    let selecting = |labels: Value| json!({"clusterRoleSelectors": [{"matchLabels": labels}]});
    us.post(&roles, &json!({"metadata": {"name": "part", "labels": {"a": "x", "b": "x"}}})).await.expect(201);
    us.post(&roles, &json!({"metadata": {"name": "sum"}, "aggregationRule": selecting(json!({"a": "x"}))}))
        .await
        .expect(201);
    let saved = backup(us);

    us.merge(&format!("{roles}/part"), &json!({"metadata": {"labels": {"b": null}}})).await.expect(200);
    let stricter = json!({"aggregationRule": selecting(json!({"a": "x", "b": "x"}))});
    us.merge(&format!("{roles}/sum"), &stricter).await.expect(200);
    us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
    spread(&all).await;
    let ([part], _) = restored(&all[0], &saved, (CLUSTER_ROLES, ""), ["part"]);
    assert_eq!(part.unwrap()["metadata"]["labels"], json!({"a": "x"}));
}

#[tokio::test]
async fn a_default_role_that_got_another_aggregation_rule_stays_without_its_rules() {
    let all = world().await;
    let us = &all[1];
    us.grant(GLOBEX, "bob", ACCESS).await;
    us.grant(GLOBEX, "bob", "edit").await;
    let saved = backup(us);

    let other = json!({"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"x": "y"}}]}, "rules": []});
    us.merge(&format!("{GLOBEX}{RBAC}/clusterroles/edit"), &other).await.expect(200);
    spread(&all).await;

    // The file of a parcel is newer than its objects.
    let taken = Taken { group: "ap", revision: Revision(u64::MAX), time_ms: 4_000_000_000_000 };
    let mut filter = BackupFilter::new(&us.home.read_local(), &[], taken);
    filter.keep(&[saved.resolve("root:globex").unwrap()].into());
    let (key, default) = filter.implied().next().unwrap();
    let stored: Value = serde_json::from_slice(&filter.apply(key, default).unwrap()).unwrap();
    assert_eq!((key.name(), &stored["rules"]), ("edit", &json!([])));

    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!(status(us, "bob", SECRETS).await, 403);
}
