//! Compares two versions of an object, and takes from the older one the access that the newer one no longer gives. The
//! result never gives anything that the older one did not. Pure functions.

mod credentials;
mod fields;
mod rbac;
mod roles;
mod withdrawn;

use std::collections::BTreeSet;

use hanse_schema::export::{BINDINGS, PLATFORM_ROLES};
use hanse_schema::metadata;
use hanse_schema::value::{items, texts};
use hanse_store::key::Key;
use hanse_store::published::{
    AGENTS, AUTHENTICATIONS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, EXPORTS, ISSUERS, SERVICE_ACCOUNTS, USERS,
    WORKSPACE_TYPES,
};
use hanse_store::state::State;
use serde_json::Value;

pub(crate) use self::credentials::renewed;
pub(crate) use self::fields::{access_fields, aggregation_rules};
pub(crate) use self::rbac::{default_of, without_subjects};
pub(crate) use self::roles::{AGGREGATIONS, concerns_aggregation, has_other_aggregation, is_shut_out, may_lose_later};
pub(crate) use self::withdrawn::WithdrawnRules;
use hanse_api_authz::platform;
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES};
use hanse_api_kinds::logical_cluster::{self, INACTIVE, LOGICAL_CLUSTERS};
use hanse_api_kinds::permission_claim::PermissionClaim;
use hanse_api_kinds::stored_object::set_annotation;
use hanse_api_publication::excerpt::REQUIRED_GROUPS;

pub(crate) const SECRETS: &str = "secrets";
/// The resources that are compared, each with the name of its kind.
pub(crate) const KINDS: [(&str, &str); 14] = [
    (LOGICAL_CLUSTERS, "LogicalCluster"),
    (CLUSTER_ROLE_BINDINGS, "ClusterRoleBinding"),
    (CLUSTER_ROLES, "ClusterRole"),
    (USERS, "user"),
    (ISSUERS, "issuer"),
    (AUTHENTICATIONS, "WorkspaceAuthenticationConfiguration"),
    (WORKSPACE_TYPES, "WorkspaceType"),
    (AGENTS, "ClusterAgent"),
    (EXPORTS, "APIExport"),
    (ROLE_BINDINGS, "RoleBinding"),
    (ROLES, "Role"),
    (SERVICE_ACCOUNTS, "ServiceAccount"),
    (SECRETS, "Secret"),
    (BINDINGS, "APIBinding"),
];
/// The most alternatives of required groups that two annotations may combine to.
const ALTERNATIVES_MAX: usize = 1_024;

/// What the newer version has taken away.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Narrowing {
    pub(crate) change: Change,
    /// Completes a sentence that begins with the object's kind and name.
    pub(crate) description: String,
    /// A further loss that the change does not repeat, in the same form. A person must decide it.
    pub(crate) remainder: Option<String>,
}

/// The write that takes the same from the older version.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Change {
    Replace(Value),
    Delete,
    /// The object stays, with another uid: see [`renewed`].
    Renew,
    /// No write is known to take exactly that, so a person must decide.
    Unknown,
}

impl Narrowing {
    fn new(change: Change, description: impl Into<String>) -> Self {
        Self { change, description: description.into(), remainder: None }
    }

    fn replace(object: Value, description: impl Into<String>) -> Self {
        Self::new(Change::Replace(object), description)
    }

    fn delete(description: impl Into<String>) -> Self {
        Self::new(Change::Delete, description)
    }

    pub(crate) fn unknown(description: impl Into<String>) -> Self {
        Self::new(Change::Unknown, description)
    }

    /// As [`Narrowing::for_reasons`], beside the losses that no write can repeat.
    fn in_part(object: Value, reasons: &[String], undecided: &[String]) -> Option<Self> {
        let remainder = (!undecided.is_empty()).then(|| undecided.join(", and "));
        match Self::for_reasons(object, reasons) {
            Some(decided) => Some(Self { remainder, ..decided }),
            None => remainder.map(Self::unknown),
        }
    }

    /// The replacement of an object, if there are reasons for one.
    fn for_reasons(object: Value, reasons: &[String]) -> Option<Self> {
        (!reasons.is_empty()).then(|| Self::replace(object, reasons.join(", and ")))
    }
}

/// Compares the object at a key with a newer version, of which only the fields that give access are needed. `None`
/// stands for an absent object. Returns `None` if nothing was taken away.
pub(crate) fn narrow(key: &Key, older: Option<&Value>, newer: Option<&Value>) -> Option<Narrowing> {
    let default = default_of(key);
    let older = older.or(default.as_ref())?;
    let newer = newer.or(default.as_ref());
    match key.resource() {
        CLUSTER_ROLE_BINDINGS | ROLE_BINDINGS => rbac::binding(key, older, newer),
        CLUSTER_ROLES | ROLES => roles::role(older, newer),
        USERS => credentials::user(older, newer),
        ISSUERS => credentials::issuer(older, newer),
        AUTHENTICATIONS => credentials::workspace_issuers(older, newer),
        WORKSPACE_TYPES => credentials::workspace_type(older, newer),
        AGENTS => credentials::agent(older, newer),
        SERVICE_ACCOUNTS => credentials::account(older, newer),
        SECRETS => credentials::secret(older, newer),
        LOGICAL_CLUSTERS => description(older, newer?),
        BINDINGS => api_binding(older, newer),
        EXPORTS => export(older, newer),
        _ => None,
    }
}

/// Like [`narrow`], in a state whose shared roles are in force where a logical cluster has none of their name.
pub(crate) fn narrow_in_force(
    state: &State,
    key: &Key,
    older: Option<&Value>,
    newer: Option<&Value>,
) -> Option<Narrowing> {
    let shared = (older.is_none() && newer.is_some()).then(|| rbac::shared_role(state, key)).flatten();
    narrow(key, older.or(shared.as_ref()), newer)
}

/// The shared role or the default that is in force while nothing is stored at the key.
pub(crate) fn implied_at(state: &State, key: &Key) -> Option<Value> {
    rbac::shared_role(state, key).or_else(|| default_of(key))
}

/// The kind and the name of an object, as a sentence about it begins.
pub(crate) fn named(key: &Key) -> String {
    let kind = KINDS.into_iter().find(|(resource, _)| *resource == key.resource()).unwrap_or_default().1;
    match (key.resource(), key.namespace()) {
        (LOGICAL_CLUSTERS, _) => "the workspace".to_owned(),
        (_, "") => format!("{kind} {}", key.name()),
        (_, namespace) => format!("{kind} {namespace}/{}", key.name()),
    }
}

/// Marks a LogicalCluster as inactive.
pub(crate) fn deactivate(description: &mut Value) {
    set_annotation(description, INACTIVE[0], "true");
    logical_cluster::compute_status(description);
}

fn description(older: &Value, newer: &Value) -> Option<Narrowing> {
    let (mut object, mut reasons) = (older.clone(), Vec::new());
    if newer["status"]["phase"] == "Inactive" && !logical_cluster::wants_inactive(older) {
        deactivate(&mut object);
        reasons.push("was made inactive".to_owned());
    }

    let (before, after) = (alternatives(older), alternatives(newer));
    if before.len().saturating_mul(after.len()) > ALTERNATIVES_MAX && before != after {
        return Narrowing::in_part(object, &reasons, &["got other required groups".to_owned()]);
    }
    let is_implied = before == after || before.iter().all(|groups| after.iter().any(|other| other.is_subset(groups)));
    if !is_implied {
        let both = before.iter().flat_map(|groups| after.iter().map(move |other| groups | other));
        let both: BTreeSet<String> = both.map(|groups| Vec::from_iter(groups).join(",")).collect();
        let required = Vec::from_iter(both).join(";");
        set_annotation(&mut object, REQUIRED_GROUPS, &required);
        reasons.push(format!("got the required groups {required}"));
    }
    Narrowing::for_reasons(object, &reasons)
}

/// The sets of groups of which a user needs one. Without the annotation, that is the empty set.
fn alternatives(description: &Value) -> BTreeSet<BTreeSet<&str>> {
    match metadata::annotation(description, REQUIRED_GROUPS).unwrap_or_default() {
        "" => [BTreeSet::new()].into(),
        required => required.split(';').map(|groups| groups.split(',').collect()).collect(),
    }
}

/// A deleted binding stays, because its deletion would delete its objects. Its claims end.
fn api_binding(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let (mut object, mut reasons) = (older.clone(), Vec::new());
    let decisions: Vec<PermissionClaim<'_>> = newer.into_iter().flat_map(PermissionClaim::all).collect();
    for (index, claim) in PermissionClaim::all(older).enumerate().filter(|(_, claim)| claim.is_accepted) {
        // A rejection takes precedence, as in the binding's status.
        let is_same = |other: &&PermissionClaim<'_>| other.decides(&claim) || claim.decides(other);
        let decision = decisions.iter().filter(is_same).min_by_key(|decision| decision.is_accepted);
        let verbs = decision.map(|decision| still_accepted(&claim, decision)).unwrap_or_default();

        let stored = &mut object["spec"]["permissionClaims"][index];
        if verbs.is_empty() {
            stored["state"] = "Rejected".into();
            reasons.push(format!("rejected or narrowed the claim on {}", claim.name()));
        } else if verbs != texts(&stored["verbs"]) {
            reasons.push(format!("accepted the claim on {} only for {}", claim.name(), verbs.join(",")));
            stored["verbs"] = verbs.into();
        }
    }
    reasons.extend(newer.and_then(|newer| end_platform_roles(&mut object, newer)));
    Narrowing::for_reasons(object, &reasons)
}

/// The verbs of a claim that a newer decision accepts for all of the claim's objects.
fn still_accepted(claim: &PermissionClaim<'_>, decision: &PermissionClaim<'_>) -> Vec<String> {
    let has_all_objects = decision.selector == claim.selector || decision.selector["matchAll"] == true;
    if !decision.is_accepted || !has_all_objects {
        return Vec::new();
    }
    let has = |claim: &PermissionClaim<'_>, verb: &str| claim.verbs().any(|own| own == "*" || own == verb);
    if has(claim, "*") && !has(decision, "*") {
        return decision.verbs().map(str::to_owned).collect();
    }
    claim.verbs().filter(|verb| has(decision, verb)).map(str::to_owned).collect()
}

/// Clears the annotation that widens the default roles, if the newer version has.
fn end_platform_roles(object: &mut Value, newer: &Value) -> Option<String> {
    (platform::is_marked(object) && !platform::is_marked(newer)).then(|| {
        set_annotation(object, PLATFORM_ROLES, "false");
        format!("lost the annotation {PLATFORM_ROLES}")
    })
}

/// Consumers depend on an export, so nothing of it is changed.
fn export(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = newer else { return Some(Narrowing::unknown("was deleted")) };
    let policy = &newer["spec"]["maximalPermissionPolicy"];
    if !policy.is_null() && *policy != older["spec"]["maximalPermissionPolicy"] {
        return Some(Narrowing::unknown("got a maximal permission policy"));
    }
    let claims: BTreeSet<String> = items(&newer["spec"]["permissionClaims"]).iter().map(Value::to_string).collect();
    let has_all = items(&older["spec"]["permissionClaims"]).iter().all(|claim| claims.contains(&claim.to_string()));
    (!has_all).then(|| Narrowing::unknown("got other permission claims"))
}

#[cfg(test)]
mod narrowing_test;
