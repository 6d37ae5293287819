//! Narrows bindings, and finds the role or binding that is in force where none is stored.

use std::collections::BTreeSet;

use hanse_base::id::ClusterId;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::published::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES};
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use super::{Change, Narrowing, end_platform_roles};
use hanse_api_authz::defaults;
use hanse_api_authz::policy::SHARED;
use hanse_api_kinds::stored_object::parsed;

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
pub(super) fn shared_role(state: &State, key: &Key) -> Option<Value> {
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
    (!reasons.is_empty()).then(|| Narrowing::new(without_subjects(key, &object, goes), reasons.join(", and ")))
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
