//! Narrows roles and their bindings.

use std::collections::BTreeSet;

use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::published::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES};
use hanse_store::state::ROOT;
use serde_json::Value;

use super::{Change, Narrowing, end_platform_roles};
use hanse_api_authz::defaults;
use hanse_api_authz::intersection::{TooManyRules, within};
use hanse_api_authz::rule::{RBAC, Rule};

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
        if older["aggregationRule"] != newer["aggregationRule"] {
            return Some(Narrowing::unknown("got another aggregation rule"));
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

    let is_lost = |label: &str| {
        label.starts_with(RBAC)
            && metadata::label(older, label) == Some("true")
            && metadata::label(newer, label) != Some("true")
    };
    if let Some(labels) = object["metadata"].get_mut("labels").and_then(Value::as_object_mut) {
        reasons.extend(labels.keys().filter(|label| is_lost(label)).map(|label| format!("lost the label {label}")));
        labels.retain(|label, _| !is_lost(label));
    }
    Narrowing::for_reasons(object, &reasons)
}
