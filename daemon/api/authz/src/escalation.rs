//! Privilege escalation prevention: a user without the verb `escalate` or `bind` can grant only permissions that the
//! user holds (k8s.io/kubernetes/pkg/registry/rbac, `policybased`).

use std::collections::BTreeMap;

use hanse_schema::cause::quote;
use hanse_schema::metadata;
use hanse_schema::value::items;
use serde_json::Value;

use crate::decision::Rights;
use crate::defaults::everything;
use crate::role::{RoleBinding, RoleKind};
use crate::rule::{Action, RBAC, Rule};
use hanse_api_http::status::{ApiError, Subject};

/// Maximum number of name comparisons for one write; a rule expands to the product of its lists. A write above the
/// limit gets 403.
const COMPARISONS_MAX: usize = 50_000_000;
/// Maximum number of missing permissions that a denial lists.
const MISSING_MAX: usize = 256;

/// Checks the write of a role or a binding. `write` is the request; `old` is null for a creation.
///
/// # Errors
/// 403 with the permissions that the user lacks; 404 for a binding to a role that does not exist.
pub fn check(rights: &Rights<'_>, write: &Action<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let forbidden = |why| ApiError::forbidden(Subject::new(RBAC, write.resource, metadata::name(object)), why);
    let granting = ["/rules", "/aggregationRule", "/subjects", "/roleRef", "/metadata/labels"];
    if !old.is_null() && granting.iter().all(|field| object.pointer(field) == old.pointer(field)) {
        return Ok(());
    }
    if write.resource.ends_with("bindings") {
        let binding = RoleBinding::of(write.namespace, object);
        let resource = if binding.role_kind == RoleKind::Role { "roles" } else { "clusterroles" };
        if rights.grant(&Action { verb: "bind", resource, name: &binding.role, ..*write }) {
            return Ok(());
        }
        let rules = rights
            .policy
            .rules(&binding)
            .ok_or_else(|| ApiError::NotFound(Subject::new(RBAC, resource, &binding.role)))?;
        return holds(rights, write.namespace, &rules.cloned().collect::<Vec<_>>()).map_err(forbidden);
    }
    if rights.grant(&Action { verb: "escalate", ..*write }) {
        return Ok(());
    }
    holds(rights, write.namespace, &Rule::list(&object["rules"])).map_err(forbidden)?;
    let aggregates = |role: &Value| !items(&role["aggregationRule"]["clusterRoleSelectors"]).is_empty();
    if (aggregates(object) || aggregates(old)) && holds(rights, "", &everything()).is_err() {
        return Err(forbidden("must have cluster-admin privileges to use the aggregationRule".to_owned()));
    }
    Ok(())
}

fn holds(rights: &Rights<'_>, namespace: &str, desired: &[Rule]) -> Result<(), String> {
    let held: Vec<&Rule> = rights.rules(namespace).collect();
    let names = |rule: &&Rule| [&rule.verbs, &rule.groups, &rule.resources, &rule.names, &rule.paths].map(Vec::len);
    let actions_max = COMPARISONS_MAX / held.iter().flat_map(names).sum::<usize>().max(1);
    let all = || desired.iter().flat_map(actions);
    if all().nth(actions_max).is_some() {
        return Err(
            "the role has too many permissions to compare with yours: split it, or ask for the verbs escalate and bind"
                .to_owned(),
        );
    }
    let is_held = |action: &Action<'_>| {
        held.iter().any(|rule| rule.grants(action) && (rule.names.is_empty() || !action.name.is_empty()))
    };
    let mut missing: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for action in all().filter(|action| !is_held(action)).take(MISSING_MAX) {
        missing.entry(target(&action)).or_default().push(quote(action.verb));
    }
    if missing.is_empty() {
        return Ok(());
    }
    let lines: Vec<String> =
        missing.iter().map(|(target, verbs)| format!("{{{target}, Verbs:[{}]}}", verbs.join(" "))).collect();
    let groups: Vec<String> = rights.user.groups.iter().map(|group| quote(group)).collect();
    Err(format!(
        "user {} (groups=[{}]) is attempting to grant RBAC permissions not currently held:\n{}",
        quote(&rights.user.name),
        groups.join(" "),
        lines.join("\n")
    ))
}

/// Expands a rule into single actions. A `*` is not expanded, so only another `*` covers it.
fn actions(rule: &Rule) -> impl Iterator<Item = Action<'_>> {
    rule.verbs.iter().flat_map(move |verb| {
        let on_resources = rule.groups.iter().flat_map(move |group| {
            rule.resources.iter().flat_map(move |whole| {
                let (resource, subresource) = whole.split_once('/').unwrap_or((whole, ""));
                let names = rule.names.iter().map(String::as_str).chain(rule.names.is_empty().then_some(""));
                names.map(move |name| Action { subresource, ..Action::new(verb, group, resource, name) })
            })
        });
        on_resources.chain(rule.paths.iter().map(|path| Action::on_path(verb, path)))
    })
}

fn target(action: &Action<'_>) -> String {
    if let Some(path) = action.path {
        return format!("NonResourceURLs:[{}]", quote(path));
    }
    let resource = format!("{}/{}", action.resource, action.subresource);
    let name = if action.name.is_empty() { String::new() } else { format!(", ResourceNames:[{}]", quote(action.name)) };
    format!("APIGroups:[{}], Resources:[{}]{name}", quote(action.group), quote(resource.trim_end_matches('/')))
}
