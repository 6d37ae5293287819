//! Privilege escalation prevention: a user without the verb `escalate` or `bind` can grant only permissions that the
//! user holds (k8s.io/kubernetes/pkg/registry/rbac, `policybased`).

use std::collections::BTreeMap;

use hanse_schema::cause::quote;
use hanse_schema::export::{GROUP, PLATFORM_ROLES, SELECTING_CLAIMS};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::value::items;
use serde_json::Value;

use crate::decision::Rights;
use crate::defaults::everything;
use crate::platform::{MANAGING, is_marked, object_verbs};
use crate::role::{RoleBinding, RoleKind};
use crate::rule::{Action, RBAC, Rule};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::permission_claim::{PermissionClaim, claimable};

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

/// Checks the write of a ClusterRoleBinding that gives the managing rules of `admin` to somebody. The verb `bind` is enough
/// only in a workspace whose admins have them by default: elsewhere it was granted for less.
///
/// # Errors
/// 403 with a permission that the user lacks.
pub fn check_managing(
    rights: &Rights<'_>,
    object: &Value,
    old: &Value,
    is_default: impl Fn() -> bool,
) -> Result<(), ApiError> {
    let is_unchanged = RoleBinding::of("", old).manages && object["subjects"] == old["subjects"];
    let bind = Action::new("bind", RBAC, "clusterroles", "admin");
    if !RoleBinding::of("", object).manages || is_unchanged || rights.grant(&bind) && is_default() {
        return Ok(());
    }
    let Some(missing) = MANAGING.iter().flat_map(actions).find(|action| !rights.grant(action)) else { return Ok(()) };
    let why = format!(
        "this admin would manage child workspaces and bindings, and user {} does not hold {{{}, Verbs:[{}]}}",
        quote(&rights.user.name),
        target(&missing),
        quote(missing.verb)
    );
    Err(ApiError::forbidden(Subject::new(RBAC, "clusterrolebindings", metadata::name(object)), why))
}

/// Checks the write of an APIBinding by a user whom only the managing rules of `admin` allow it. Such a user can be the
/// provider, too, and therefore accepts only claims within the own permissions. Nor does that user extend the default
/// roles to a stored binding's objects: a new binding takes `bind` on the export, and an update does not.
///
/// # Errors
/// 403 naming the claim or the annotation.
pub fn check_binding(rights: &Rights<'_>, write: &Action<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let create = Action { verb: "create", ..*write };
    if rights.grant_by_role(write) && (!old.is_null() || rights.grant_by_role(&create)) {
        return Ok(());
    }
    let forbidden = |why| ApiError::forbidden(Subject::new(GROUP, "apibindings", metadata::name(object)), why);
    if !old.is_null() && is_marked(object) && !is_marked(old) {
        return Err(forbidden(format!(
            "{PLATFORM_ROLES} would let view, edit and admin cover its objects: a cluster-admin of the workspace can set it"
        )));
    }
    // This annotation holds the `resourceSelector` lists, which narrow accepted claims.
    let is_as_narrow = metadata::annotation(object, SELECTING_CLAIMS) == metadata::annotation(old, SELECTING_CLAIMS);
    // Of two acceptances of one claim the first counts, and a rejection overrides both. So a decision is unchanged only
    // together with all others on its resource.
    let is_new = |claim: &PermissionClaim<'_>| {
        let [new, old] = [object, old].map(|binding| {
            PermissionClaim::all(binding).filter(|other| other.resource == claim.resource).map(|other| other.json())
        });
        !is_as_narrow || !new.eq(old)
    };
    let mut accepted = PermissionClaim::all(object).filter(|claim| claim.is_accepted);
    let Some(claim) = accepted.find(|claim| !holds_claim(rights, claim) && is_new(claim)) else { return Ok(()) };
    let why = format!(
        "the claim on {} gives the provider more than user {} holds: a cluster-admin of the workspace can accept it",
        claim.name(),
        quote(&rights.user.name)
    );
    Err(forbidden(why))
}

/// A claim covers all namespaces and the status. A provider's writes of roles and of APIBindings pass no check of
/// escalation, so no permission equals a claim on them, except one that only reads roles.
fn holds_claim(rights: &Rights<'_>, claim: &PermissionClaim<'_>) -> bool {
    let (group, resource) = claim.resource;
    let has_status = claimable(claim.resource).is_none_or(|kind| kind.subresources.contains(&Subresource::Status));
    let holds = |verb: &str| {
        let action = Action::new(verb, group, resource, "");
        let writes_status = has_status && matches!(verb, "update" | "patch");
        rights.grant(&action) && (!writes_status || rights.grant(&Action { subresource: "status", ..action }))
    };
    let is_claimed = |verb: &&str| claim.verbs().any(|own| own == "*" || own == *verb);
    let only_reads = claim.verbs().all(|verb| matches!(verb, "get" | "list" | "watch"));
    group != GROUP && (group != RBAC || only_reads) && object_verbs().filter(is_claimed).all(holds)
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
