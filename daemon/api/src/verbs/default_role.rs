//! Default ClusterRoles are code. Installers look them up by name, so GET shows one, and PATCH stores a copy that replaces it.

use serde_json::{Value, json};

use crate::access::defaults;
use crate::access::role::{Binding, RoleKind};
use crate::access::rule::{RBAC, Rule};
use crate::http::status::Failure;
use crate::verbs::call::Call;

/// What stands in for an object that is not stored; else 404.
pub(super) fn instead(call: &Call<'_>, name: &str) -> Result<Value, Failure> {
    let is_default = call.kind.group == RBAC && call.kind.plural == "clusterroles" && defaults::role(name).is_some();
    let cluster = call
        .cluster
        .filter(|_| is_default && call.claim.is_none())
        .ok_or_else(|| Failure::NotFound(call.subject(name)))?;
    let policy = call.services.policies.held(&call.home.view(), cluster);
    let binding = Binding { role: name.to_owned(), role_kind: RoleKind::Default, ..Binding::default() };
    let rules: Vec<Value> = policy.rules(&binding).into_iter().flatten().map(shown).collect();
    let metadata = json!({"name": name, "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}});
    Ok(json!({"kind": "ClusterRole", "apiVersion": call.kind.api_version(), "metadata": metadata, "rules": rules}))
}

fn shown(Rule { verbs, groups, resources, names, paths }: &Rule) -> Value {
    let fields = [
        ("verbs", verbs),
        ("apiGroups", groups),
        ("resources", resources),
        ("resourceNames", names),
        ("nonResourceURLs", paths),
    ];
    fields.into_iter().filter(|(_, list)| !list.is_empty()).map(|(name, list)| (name, json!(list))).collect()
}
