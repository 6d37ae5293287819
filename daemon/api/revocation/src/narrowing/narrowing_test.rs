use hanse_base::id::ClusterId;
use hanse_store::key::Key;
use hanse_store::published::{AGENTS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ISSUERS, USERS};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::credentials::token_digest;
use super::{AGGREGATIONS, Change, KINDS, LOGICAL_CLUSTERS, REQUIRED_GROUPS, SECRETS, narrow};

fn change(resource: &str, name: &str, older: Option<&Value>, newer: Option<&Value>) -> Option<Change> {
    let key = Key::new(resource, &ClusterId::new("w").unwrap(), "", name).unwrap();
    narrow(&key, older, newer).map(|narrowing| narrowing.change)
}

fn replaced(resource: &str, older: &Value, newer: &Value) -> Value {
    match change(resource, "x", Some(older), Some(newer)) {
        Some(Change::Replace(object)) => object,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_binding_of_another_role_under_the_same_name_keeps_no_subject() {
    let binding = |role: &str| json!({"roleRef": {"name": role}, "subjects": [{"kind": "User", "name": "ann"}]});
    let (older, newer) = (binding("admin"), binding("view"));
    assert_eq!(change(CLUSTER_ROLE_BINDINGS, "x", Some(&older), Some(&newer)), Some(Change::Delete));
    assert_eq!(change(CLUSTER_ROLE_BINDINGS, "x", None, Some(&newer)), None);
}

#[test]
fn a_stored_role_narrows_the_default_of_its_name_and_never_widens_it() {
    let stored = json!({"rules": [{"verbs": ["get"], "apiGroups": [""], "resources": ["secrets", "configmaps"]}]});
    let Some(Change::Replace(view)) = change(CLUSTER_ROLES, "view", None, Some(&stored)) else {
        panic!("it is narrowed")
    };
    assert_eq!(view["rules"], json!([{"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"]}]));
    assert!(view["aggregationRule"].is_null());
}

#[test]
fn an_aggregation_rule_is_narrowed_only_where_the_newer_one_selects_less() {
    let role = |labels: Value| json!({"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": labels}]}});
    let (wide, strict) = (role(json!({"a": "1"})), role(json!({"a": "1", "b": "1"})));
    assert_eq!(replaced(CLUSTER_ROLES, &wide, &strict)["aggregationRule"], strict["aggregationRule"]);
    assert_eq!(change(CLUSTER_ROLES, "x", Some(&strict), Some(&wide)), None);
    assert_eq!(change(CLUSTER_ROLES, "x", Some(&wide), Some(&role(json!({"c": "1"})))), Some(Change::Unknown));
}

/// An aggregation rule with one selector for each text: a key, an operator, and values.
fn aggregation(selectors: &[&str]) -> Value {
    let selector = |text: &&str| {
        let words = Vec::from_iter(text.split(' '));
        json!({"matchExpressions": [{"key": words[0], "operator": words[1], "values": words[2..]}]})
    };
    json!({"clusterRoleSelectors": Vec::from_iter(selectors.iter().map(selector))})
}

#[test]
fn selectors_are_compared_by_what_they_select() {
    for (wide, strict) in [
        ("l In 3 2 1", "l In 1"),
        ("l Exists", "l In 1"),
        ("l NotIn 1", "l NotIn 1 2"),
        ("l NotIn 1", "l DoesNotExist"),
    ] {
        let [wide, strict] = [wide, strict].map(|first| json!({"aggregationRule": aggregation(&[first, "m Exists"])}));
        assert_eq!(replaced(CLUSTER_ROLES, &wide, &strict), strict);
        assert_eq!(change(CLUSTER_ROLES, "x", Some(&strict), Some(&wide)), None);
    }
}

#[test]
fn a_rule_that_excludes_labels_does_not_stay_beside_an_unrelated_one() {
    let [positive, excluding, other] = ["l In 1", "l DoesNotExist", "m In 1"]
        .map(|term| json!({"aggregationRule": aggregation(&[term]), "rules": []}));
    assert_eq!(change(CLUSTER_ROLES, "x", Some(&positive), Some(&other)), Some(Change::Unknown));
    assert_eq!(replaced(CLUSTER_ROLES, &excluding, &other), json!({"rules": []}));
}

#[test]
fn a_member_loses_a_label_only_if_it_has_left_an_aggregation() {
    let role = |labels: &Value| json!({"metadata": {"labels": labels}});
    let without_labels = Some(Change::Replace(role(&json!({}))));
    for (selectors, older, newer, expected) in [
        (&["a In 1"][..], json!({"a": "1"}), json!({"a": "2"}), without_labels.clone()),
        (&["a In 1", "b In 1"], json!({"a": "1", "b": "1"}), json!({}), without_labels),
        (&["a In 1 2"], json!({"a": "1"}), json!({"a": "2"}), None),
        (&["a Exists"], json!({"a": "1"}), json!({"a": "2"}), None),
        (&["a In 1", "b In 1"], json!({"a": "1"}), json!({"b": "1"}), None),
        (&["a DoesNotExist"], json!({"a": "1"}), json!({}), None),
        (&["a DoesNotExist"], json!({}), json!({"a": "1"}), Some(Change::Unknown)),
    ] {
        let mut newer = role(&newer);
        newer[AGGREGATIONS] = json!([aggregation(selectors)]);
        assert_eq!(change(CLUSTER_ROLES, "x", Some(&role(&older)), Some(&newer)), expected, "{newer}");
    }
}

#[test]
fn a_label_whose_removal_would_give_access_is_left_to_a_person() {
    let aggregations = [aggregation(&["a In 1"]), aggregation(&["a DoesNotExist"])];
    let newer = json!({"metadata": {"labels": {"a": "2"}}, AGGREGATIONS: aggregations});
    let older = json!({"metadata": {"labels": {"a": "1"}}});
    assert_eq!(change(CLUSTER_ROLES, "x", Some(&older), Some(&newer)), Some(Change::Unknown));
}

#[test]
fn a_role_that_is_no_longer_aggregated_keeps_the_permissions_of_both_versions() {
    let rules = |resources: &[&str]| json!([{"verbs": ["get"], "apiGroups": [""], "resources": resources}]);
    let older = json!({"aggregationRule": aggregation(&["a Exists"]), "rules": rules(&["pods", "secrets"])});
    let newer = json!({"rules": rules(&["pods", "services"])});
    assert_eq!(replaced(CLUSTER_ROLES, &older, &newer), json!({"rules": rules(&["pods"])}));
}

#[test]
fn an_issuer_keeps_only_the_audiences_and_groups_of_both_versions() {
    let issuer = |audiences: &[&str], mappings: Value| json!({"spec": {"issuer": {"audiences": audiences}, "claimMappings": mappings}});
    let older = issuer(&["kept", "old"], json!({"groups": {"claim": "groups"}}));
    assert_eq!(replaced(ISSUERS, &older, &issuer(&["kept", "new"], json!({}))), issuer(&["kept"], json!({})));
    assert_eq!(change(ISSUERS, "x", Some(&older), Some(&issuer(&["new"], json!({})))), Some(Change::Unknown));
}

#[test]
fn required_groups_of_both_versions_hold() {
    let requiring = |groups: &str| json!({"metadata": {"annotations": {REQUIRED_GROUPS: groups}}});
    assert_eq!(replaced(LOGICAL_CLUSTERS, &requiring("a;b"), &requiring("c")), requiring("a,c;b,c"));
    assert_eq!(change(LOGICAL_CLUSTERS, "x", Some(&requiring("a,b")), Some(&requiring("b;c"))), None);
}

#[test]
fn a_user_keeps_the_earlier_expiry_and_an_issuer_the_rules_of_both() {
    let user = |expires: &str| json!({"spec": {"expires": expires}});
    let (early, late) = (user("2026-01-01T00:00:00Z"), user("2027-01-01T00:00:00Z"));
    assert_eq!(replaced(USERS, &late, &early), early);
    assert_eq!(change(USERS, "x", Some(&early), Some(&late)), None);

    let issuer = |rules: Value| json!({"spec": {"claimValidationRules": rules}});
    assert_eq!(replaced(ISSUERS, &issuer(json!(["a"])), &issuer(json!(["b"]))), issuer(json!(["a", "b"])));
}

#[test]
fn a_replaced_key_a_used_invitation_and_an_overwritten_token_end() {
    let agent =
        |key: &str, used: &str| json!({"spec": {"tokenHash": "t"}, "status": {"keyHash": key, "tokenHash": used}});
    assert_eq!(replaced(AGENTS, &agent("old", "t"), &agent("new", "t")), agent("", "t"));
    assert_eq!(replaced(AGENTS, &agent("", ""), &agent("new", "t")), agent("", "t"));
    assert_eq!(change(AGENTS, "x", Some(&agent("old", "t")), Some(&agent("old", "t"))), None);

    let secret = |token: &str| json!({"type": "kubernetes.io/service-account-token", "data": {"token": token}});
    let newer = |token: &str| json!({"tokenDigest": token_digest(&secret(token))});
    assert_eq!(change(SECRETS, "x", Some(&secret("a")), Some(&newer("b"))), Some(Change::Delete));
    assert_eq!(change(SECRETS, "x", Some(&secret("a")), Some(&newer("a"))), None);
}

/// JSON of any shape, with the field names that the comparisons read.
fn junk() -> impl Strategy<Value = Value> {
    const FIELDS: [&str; 20] = [
        AGGREGATIONS,
        "aggregationRule",
        "clusterRoleSelectors",
        "matchLabels",
        "metadata",
        "annotations",
        "labels",
        "spec",
        "status",
        "rules",
        "verbs",
        "subjects",
        "roleRef",
        "permissionClaims",
        "state",
        "groups",
        "expires",
        "tokenHash",
        "phase",
        REQUIRED_GROUPS,
    ];
    let leaf = prop_oneof![
        Just(Value::Null),
        Just(json!(1)),
        prop::sample::select(&["*", "Accepted", "Inactive", "a;b"][..]).prop_map(Value::from)
    ];
    leaf.prop_recursive(4, 64, 8, |inner| {
        let fields = prop::collection::vec((prop::sample::select(&FIELDS[..]), inner.clone()), 0..8);
        prop_oneof![prop::collection::vec(inner, 0..3).prop_map(Value::from), fields.prop_map(Value::from_iter)]
    })
}

proptest! {
    #[test]
    fn nothing_that_another_region_sends_causes_a_panic(newer in junk()) {
        let older = json!({
            "metadata": {"labels": {}}, "roleRef": {"name": "admin"}, "subjects": [{"kind": "User", "name": "ann"}],
            "rules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}], "status": {"keyHash": "k"},
            "spec": {"groups": ["dev"], "permissionClaims": [{"state": "Accepted", "verbs": ["*"]}]},
        });
        for (resource, _) in KINDS {
            change(resource, "view", Some(&older), Some(&newer));
        }
    }
}
