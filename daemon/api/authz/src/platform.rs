//! The permissions that `view`, `edit` and `admin` have beyond Kubernetes' rules.
//!
//! Each depends on the annotation [`PLATFORM_ROLES`], which the server sets on new objects only. So an upgrade widens no
//! grant.
//!
//! | annotated object | effect |
//! | --- | --- |
//! | an APIBinding | the three roles cover the resources that it serves, as a ClusterRole that aggregates to them would |
//! | a ClusterRoleBinding of `admin` | its subjects have the `MANAGING` rules |
//! | a LogicalCluster | new ClusterRoleBindings of `admin` get the annotation |
//!
//! The managing rules belong to no role. A user who has only them cannot copy them into one, and accepts only claims
//! within the own permissions ([`crate::escalation`]).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use hanse_schema::export::{EXPORT_ROLES, GROUP, PLATFORM_ROLES, resource_of};
use hanse_schema::kinds::KINDS;
use hanse_schema::metadata;
use hanse_schema::value::items;
use serde_json::Value;

use crate::defaults::{READ, WRITE, on};
use crate::role::{AGGREGATED, Role};
use crate::rule::{Rule, TENANCY};
use hanse_api_http::status::qualified;

const SUBRESOURCES: [&str; 3] = ["", "/status", "/scale"];

type Declaration = BTreeMap<String, BTreeMap<String, Vec<String>>>;

/// The rules with which an `admin` manages child workspaces and APIBindings. They do not raise a budget.
pub(crate) static MANAGING: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let all = [READ, WRITE].join(" ");
    vec![
        on(&all, TENANCY, "workspaces"),
        on("create", TENANCY, "workspaces/move"),
        on(READ, TENANCY, "workspacetypes"),
        on(READ, "core.kcp.io", "logicalclusters"),
        on(&all, GROUP, "apibindings"),
    ]
});

/// Whether an object has the annotation.
pub fn is_marked(object: &Value) -> bool {
    metadata::annotation(object, PLATFORM_ROLES) == Some("true")
}

/// Whether the `roleRef` of a ClusterRoleBinding names `admin`.
pub fn binds_admin(binding: &Value) -> bool {
    binding["roleRef"]["name"] == "admin" && binding["roleRef"]["kind"] != "Role"
}

/// The verbs that an export can give to a role, and that a claim can give to a provider.
pub(crate) fn object_verbs() -> impl Iterator<Item = &'static str> {
    READ.split(' ').chain(WRITE.split(' '))
}

/// The addition of an APIBinding to each of the [`AGGREGATED`] roles.
///
/// The declaration only selects among [`object_verbs`] on the resources that the binding serves. So no export, however
/// malformed, gives a permission on anything else.
pub(crate) fn additions(binding: Option<&Value>) -> [Option<Role>; 3] {
    let Some(binding) = binding.filter(|binding| is_marked(binding)) else { return Default::default() };
    let declared: Option<Declaration> =
        metadata::annotation(binding, EXPORT_ROLES).map(|text| serde_json::from_str(text).unwrap_or_default());
    let served = || items(&binding["status"]["boundResources"]).iter().map(resource_of).filter(|own| is_custom(*own));
    std::array::from_fn(|rank| {
        let mut by_verbs = BTreeMap::<(&str, Vec<&str>), Vec<String>>::new();
        for ((group, plural), part) in served().flat_map(|resource| SUBRESOURCES.map(|part| (resource, part))) {
            let name = qualified(group, plural) + part;
            let has = |verb: &&str| match &declared {
                Some(roles) => {
                    let verbs = roles.get(AGGREGATED[rank]).and_then(|role| role.get(&name));
                    verbs.is_some_and(|verbs| verbs.iter().any(|own| own == verb))
                }
                None => has_by_default(AGGREGATED[rank], part, verb),
            };
            let verbs: Vec<&str> = object_verbs().filter(has).collect();
            if !verbs.is_empty() {
                by_verbs.entry((group, verbs)).or_default().push(format!("{plural}{part}"));
            }
        }
        let rules = by_verbs
            .into_iter()
            .map(|((group, verbs), resources)| Rule { resources, ..on(&verbs.join(" "), group, "") });
        let rules: Vec<Rule> = rules.collect();
        (!rules.is_empty()).then_some(Role { rules, aggregates_to: std::array::from_fn(|target| target >= rank) })
    })
}

/// As for Kubernetes' workloads: `view` reads, and `edit` also writes everything but the status.
fn has_by_default(role: &str, subresource: &str, verb: &str) -> bool {
    match (role, subresource) {
        ("view", _) => READ.split(' ').any(|own| own == verb),
        ("edit", "") => WRITE.split(' ').any(|own| own == verb),
        ("edit", "/scale") => matches!(verb, "update" | "patch"),
        _ => false,
    }
}

/// Whether a rule for a resource matches nothing but a custom resource of that name.
fn is_custom((group, plural): (&str, &str)) -> bool {
    ![group, plural].iter().any(|name| name.contains(['*', '/']))
        && !KINDS.iter().any(|kind| kind.group == group && kind.plural == plural)
}

/// Checks the annotation [`EXPORT_ROLES`] of an APIExport.
///
/// # Errors
/// A message for the export's author.
pub fn check_declaration(export: &Value, declaration: &str) -> Result<(), String> {
    let example = r#"must be JSON such as {"view": {"boats.example.com": ["get", "list"]}}"#;
    let roles: Declaration = serde_json::from_str(declaration).or(Err(example))?;
    let offered = items(&export["spec"]["resources"])
        .iter()
        .filter_map(|one| Some(qualified(one["group"].as_str().unwrap_or_default(), one["name"].as_str()?)));
    let names: std::collections::BTreeSet<String> =
        offered.flat_map(|name| SUBRESOURCES.map(|part| format!("{name}{part}"))).collect();
    for (role, resources) in &roles {
        if !AGGREGATED.contains(&role.as_str()) {
            return Err(format!("{role:?} is not one of view, edit and admin"));
        }
        if let Some(name) = resources.keys().find(|name| !names.contains(*name)) {
            return Err(format!("{name:?} is not a resource of this export, or its status or scale"));
        }
        if let Some(verb) = resources.values().flatten().find(|verb| !object_verbs().any(|own| own == *verb)) {
            return Err(format!("{verb:?} is not one of the verbs {READ} {WRITE}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Another region may publish any export.
    #[test]
    fn no_declaration_reaches_beyond_the_served_custom_resources() {
        let bound = json!([
            {"group": "sea", "resource": "boats"}, {"group": "*", "resource": "*"}, {"group": "", "resource": "secrets"},
            {"group": "events.k8s.io", "resource": "events"}, {"group": "", "resource": "serviceaccounts/token"},
        ]);
        let granted = |declaration: &str| {
            let annotations = json!({PLATFORM_ROLES: "true", EXPORT_ROLES: declaration});
            let binding = json!({"metadata": {"annotations": annotations}, "status": {"boundResources": bound}});
            additions(Some(&binding)).into_iter().flatten().flat_map(|role| role.rules).collect::<Vec<_>>()
        };
        let names = [
            "boats.sea",
            "boats.sea/exec",
            "ships.sea",
            "*.*",
            "*",
            "secrets",
            "events.events.k8s.io",
            "serviceaccounts/token",
        ];
        let all: Value = names.into_iter().map(|name| (name, json!(["get", "*", "impersonate", "bind"]))).collect();
        assert_eq!(granted(&json!({"view": all, "cluster-admin": all}).to_string()), [on("get", "sea", "boats")]);
        assert_eq!(granted("{"), []);
    }
}
