//! Reduces an object to what [`narrow`](super::narrow) reads of a newer version.

use std::collections::BTreeMap;

use hanse_schema::default::account_token::INVALID_SINCE;
use hanse_schema::export::{BINDINGS, PLATFORM_ROLES};
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::published::{
    AGENTS, AUTHENTICATIONS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS, WORKSPACE_TYPES,
};
use serde_json::{Value, json};

use super::credentials::{CONFIGURATIONS, token_digest};
use super::{SECRETS, default_of};
use hanse_api_authz::defaults;
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES};
use hanse_api_kinds::logical_cluster::{LOGICAL_CLUSTERS, wants_inactive};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::REQUIRED_GROUPS;

/// The fields of an object that give access. `None` for an account or a Secret whose deletion has begun.
pub(crate) fn access_fields(key: &Key, object: &Object) -> Option<Value> {
    let is_ending = object.deleting() && [SERVICE_ACCOUNTS, SECRETS].contains(&key.resource());
    let object = parsed(&object.bytes()).ok().filter(|_| !is_ending)?;
    let identity = json!({"uid": metadata::uid(&object)});
    Some(match key.resource() {
        CLUSTER_ROLE_BINDINGS | ROLE_BINDINGS => json!({"roleRef": object["roleRef"], "subjects": object["subjects"]}),
        ROLES | CLUSTER_ROLES => {
            // Until the controller has aggregated them, a stored default role has the default's rules.
            let rule = &object["aggregationRule"];
            let awaits_rules = rule.is_object()
                && object["rules"].is_null()
                && *rule == defaults::object(key.name(), [])["aggregationRule"];
            let rules = default_of(key)
                .filter(|_| awaits_rules)
                .map_or_else(|| object["rules"].clone(), |mut default| default["rules"].take());
            let metadata = json!({"uid": identity["uid"], "labels": object["metadata"]["labels"]});
            json!({"metadata": metadata, "rules": rules, "aggregationRule": object["aggregationRule"]})
        }
        BINDINGS => json!({
            "metadata": {"annotations": {PLATFORM_ROLES: metadata::annotation(&object, PLATFORM_ROLES)}},
            "spec": {"permissionClaims": object["spec"]["permissionClaims"]},
        }),
        LOGICAL_CLUSTERS => json!({
            "metadata": {"annotations": {REQUIRED_GROUPS: metadata::annotation(&object, REQUIRED_GROUPS)}},
            // The stored phase changes when a deletion begins.
            "status": {"phase": wants_inactive(&object).then_some("Inactive")},
        }),
        AGENTS => json!({
            "spec": {"tokenHash": object["spec"]["tokenHash"]},
            "status": {"keyHash": object["status"]["keyHash"], "tokenHash": object["status"]["tokenHash"]},
        }),
        WORKSPACE_TYPES => json!({"spec": {CONFIGURATIONS: object["spec"][CONFIGURATIONS]}}),
        AUTHENTICATIONS => json!({"spec": object["spec"]}),
        SECRETS => json!({
            "metadata": {"uid": identity["uid"], "labels": {INVALID_SINCE: metadata::label(&object, INVALID_SINCE)}},
            "tokenDigest": token_digest(&object),
        }),
        _ => json!({"metadata": identity}),
    })
}

/// The distinct aggregation rules of these ClusterRoles: see [`AGGREGATIONS`](super::AGGREGATIONS).
pub(crate) fn aggregation_rules<'a>(roles: impl Iterator<Item = &'a Object>) -> Value {
    let roles = roles.filter(|role| role.contains_word("clusterRoleSelectors"));
    let rules = roles.filter_map(|role| parsed(&role.bytes()).ok()?.get_mut("aggregationRule").map(Value::take));
    BTreeMap::from_iter(rules.map(|rule| (rule.to_string(), rule))).into_values().collect()
}
