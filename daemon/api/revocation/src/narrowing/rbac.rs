//! Narrows roles and their bindings.

use std::collections::BTreeSet;

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::published::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES};
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use super::{Change, Narrowing, end_platform_roles};
use hanse_api_authz::defaults;
use hanse_api_authz::intersection::{TooManyRules, within};
use hanse_api_authz::policy::SHARED;
use hanse_api_authz::rule::{RBAC, Rule};
use hanse_api_kinds::stored_object::parsed;

/// A field of a ClusterRole's newer version: the keys of the labels by which its workspace's own roles aggregate others.
/// A key's value is true if a selector may also choose a role for lacking the label.
pub(crate) const SELECTED_LABELS: &str = "selectedLabels";
/// The most pairs of selectors that two aggregation rules are compared by.
const SELECTOR_PAIRS_MAX: usize = 10_000;
/// The most subjects that a description names.
const NAMED_MAX: usize = 8;

/// The default role or binding that is in force while nothing is stored at the key.
pub(crate) fn default_of(key: &Key) -> Option<Value> {
    match key.resource() {
        CLUSTER_ROLE_BINDINGS if key.cluster_str() == ROOT => defaults::root_binding(key.name()),
        CLUSTER_ROLES => {
            let mut role = defaults::object(key.name(), defaults::role(key.name())?);
            // The controller of aggregated roles would write all rules back.
            role.as_object_mut()?.shift_remove("aggregationRule");
            Some(role)
        }
        _ => None,
    }
}

/// The role of `system:admin` that is in force while nothing is stored at the key, as a role to store there.
pub(crate) fn shadowed_role(state: &State, key: &Key) -> Option<Value> {
    (key.resource() == CLUSTER_ROLES && key.cluster_str() != SHARED).then_some(())?;
    let shared = Key::new(CLUSTER_ROLES, &ClusterId::new(SHARED).ok()?, "", key.name()).ok()?;
    let role = parsed(&state.get(&shared)?.bytes()).ok()?;
    Some(json!({
        "apiVersion": role["apiVersion"], "kind": role["kind"], "metadata": {"name": key.name()}, "rules": role["rules"],
    }))
}

/// Takes some subjects out of a binding. A binding without any goes, unless a default one would take its place.
pub(crate) fn without_subjects(key: &Key, binding: &Value, goes: impl Fn(&Value) -> bool) -> Change {
    let kept: Vec<Value> = items(&binding["subjects"]).iter().filter(|subject| !goes(subject)).cloned().collect();
    if kept.is_empty() && default_of(key).is_none() {
        return Change::Delete;
    }
    let mut binding = binding.clone();
    binding["subjects"] = kept.into();
    Change::Replace(binding)
}

pub(super) fn binding(key: &Key, older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let newer = newer.filter(|newer| role_of(newer) == role_of(older));
    let kept: BTreeSet<_> = newer.into_iter().flat_map(|newer| items(&newer["subjects"])).map(identity).collect();
    let goes = |subject: &Value| !kept.contains(&identity(subject));
    let gone: Vec<String> = items(&older["subjects"]).iter().filter(|subject| goes(subject)).map(shown).collect();

    let (mut object, mut reasons) = (older.clone(), Vec::new());
    if !gone.is_empty() {
        let more = if gone.len() > NAMED_MAX { format!(" and {} more", gone.len() - NAMED_MAX) } else { String::new() };
        let names = gone[..gone.len().min(NAMED_MAX)].join(", ");
        reasons.push(format!("stopped giving the role {} to {names}{more}", role_of(older).0));
    }
    reasons
        .extend(newer.filter(|_| key.namespace().is_empty()).and_then(|newer| end_platform_roles(&mut object, newer)));
    (!reasons.is_empty())
        .then(|| Narrowing { change: without_subjects(key, &object, goes), description: reasons.join(", and ") })
}

/// The role's name, and whether it is a Role. The copy of a ClusterRoleBinding has no kind.
fn role_of(binding: &Value) -> (&str, bool) {
    (text(&binding["roleRef"]["name"]), binding["roleRef"]["kind"] == "Role")
}

fn identity(subject: &Value) -> [&str; 3] {
    ["kind", "namespace", "name"].map(|field| text(&subject[field]))
}

/// A subject as `hanse grant` takes it.
fn shown(subject: &Value) -> String {
    match identity(subject) {
        ["Group", _, name] => format!("group:{name}"),
        ["ServiceAccount", "", name] => format!("the service account {name}"),
        ["ServiceAccount", namespace, name] => format!("serviceaccount:{namespace}:{name}"),
        [_, _, name] => name.to_owned(),
    }
}

pub(super) fn role(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = newer else {
        return (!items(&older["rules"]).is_empty()).then(|| Narrowing::delete("was deleted"));
    };
    let (mut object, mut reasons) = (older.clone(), Vec::new());

    // A controller derives the rules of an aggregated role from other roles, which are compared themselves.
    if older["aggregationRule"].is_object() {
        let (before, after) = (&older["aggregationRule"], &newer["aggregationRule"]);
        if !selects_within(before, after) {
            if !after.is_object() || !selects_within(after, before) {
                return Some(Narrowing::unknown(format!("got the aggregation rule {after}")));
            }
            object["aggregationRule"] = after.clone();
            reasons.push("got a narrower aggregation rule".to_owned());
        }
    } else {
        match within(&Rule::list(&older["rules"]), &Rule::list(&newer["rules"])) {
            Ok(None) => {}
            Ok(Some(rules)) => {
                object["rules"] = rules.iter().map(Rule::to_json).collect();
                reasons.push("lost permissions".to_owned());
            }
            Err(TooManyRules) => return Some(Narrowing::unknown("got other rules, too many to compare")),
        }
    }

    let has_changed = |label: &str| metadata::label(older, label) != metadata::label(newer, label);
    let mut selected = newer[SELECTED_LABELS].as_object().into_iter().flatten();
    if let Some((label, _)) = selected.find(|(label, is_negated)| **is_negated == true && has_changed(label)) {
        reasons.push(format!("got another value of the label {label}, by which another role aggregates it"));
        return Some(Narrowing::unknown(reasons.join(", and ")));
    }
    let is_lost = |label: &str| {
        let is_of_defaults = label.starts_with(RBAC) && metadata::label(older, label) == Some("true");
        has_changed(label) && (is_of_defaults || !newer[SELECTED_LABELS][label].is_null())
    };
    if let Some(labels) = object["metadata"].get_mut("labels").and_then(Value::as_object_mut) {
        reasons.extend(labels.keys().filter(|label| is_lost(label)).map(|label| format!("lost the label {label}")));
        labels.retain(|label, _| !is_lost(label));
    }
    Narrowing::for_reasons(object, &reasons)
}

/// Whether each selector of one aggregation rule has all terms of a selector of the other, and so selects no more.
fn selects_within(narrow: &Value, wide: &Value) -> bool {
    let has_all_terms = |narrow: &Value, wide: &Value| {
        let mut labels = wide["matchLabels"].as_object().into_iter().flatten();
        let terms = items(&narrow["matchExpressions"]);
        labels.all(|(key, value)| narrow["matchLabels"][key] == *value)
            && items(&wide["matchExpressions"]).iter().all(|term| terms.contains(term))
    };
    let (narrow, wide) = (items(&narrow["clusterRoleSelectors"]), items(&wide["clusterRoleSelectors"]));
    let is_small = narrow.len().saturating_mul(wide.len()) <= SELECTOR_PAIRS_MAX;
    narrow == wide || (is_small && narrow.iter().all(|narrow| wide.iter().any(|wide| has_all_terms(narrow, wide))))
}
