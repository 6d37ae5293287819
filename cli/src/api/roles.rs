//! Translates a chart's aggregated ClusterRoles into an export's declaration of what `view`, `edit` and `admin` may do.

use std::collections::{BTreeMap, BTreeSet};

use hanse_schema::export::EXPORT_ROLES;
use hanse_schema::export::decision::resource_name;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

/// Each includes those before it.
const ROLES: [&str; 3] = ["view", "edit", "admin"];
const VERBS: [&str; 8] = ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];

/// The first of the three roles that a ClusterRole aggregates to.
pub(super) fn aggregated_to(role: &Value) -> Option<&'static str> {
    let labels = &role["metadata"]["labels"];
    ROLES.into_iter().find(|name| labels[format!("rbac.authorization.k8s.io/aggregate-to-{name}")] == "true")
}

/// Replaces the export's declaration if there are any `roles`. Returns lines about the rules that are left out, and about
/// the resources that a declaration gives to no role.
pub(super) fn declare(export: &mut Value, roles: &[Value]) -> Vec<String> {
    let (resources, mut lines) = (items(&export["spec"]["resources"]).to_vec(), Vec::new());
    let mut declared = BTreeMap::<&str, BTreeMap<String, BTreeSet<&str>>>::new();
    for (role, target) in roles.iter().filter_map(|role| Some((role, aggregated_to(role)?))) {
        let name = text(&role["metadata"]["name"]);
        lines.push(format!("the role {target} gets the rules of {name} for the export's resources"));
        for (index, rule) in items(&role["rules"]).iter().enumerate() {
            let granted: Vec<_> = resources.iter().flat_map(|resource| granted(rule, resource)).collect();
            if granted.is_empty() {
                lines
                    .push(format!("  skipped rules[{index}]: it names single objects, other verbs or other resources"));
            }
            for (resource, verb) in granted {
                declared.entry(target).or_default().entry(resource).or_default().insert(verb);
            }
        }
    }
    if !roles.is_empty() {
        export["metadata"]["annotations"][EXPORT_ROLES] = json!(declared).to_string().into();
    }
    if let Ok(stored) = serde_json::from_str::<Value>(text(&export["metadata"]["annotations"][EXPORT_ROLES])) {
        let closed =
            resources.iter().map(resource_name).filter(|name| ROLES.iter().all(|role| stored[role][name].is_null()));
        lines.extend(closed.map(|name| format!("view, edit and admin do not cover {name}")));
    }
    lines
}

/// The verbs that a rule grants on a resource of the export and on its subresources.
fn granted(rule: &Value, resource: &Value) -> Vec<(String, &'static str)> {
    let has =
        |list: &str, names: &[&str]| items(&rule[list]).iter().any(|own| own == "*" || names.contains(&text(own)));
    if !items(&rule["resourceNames"]).is_empty() || !has("apiGroups", &[text(&resource["group"])]) {
        return Vec::new();
    }
    let is_named =
        |part: &&str| has("resources", &[&format!("{}{part}", text(&resource["name"])), &format!("*{part}")]);
    let pairs = ["", "/status", "/scale"].into_iter().filter(is_named).flat_map(|part| VERBS.map(|verb| (part, verb)));
    pairs.filter(|(_, verb)| has("verbs", &[verb])).map(|(part, verb)| (resource_name(resource) + part, verb)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rules_for_the_exports_own_resources_are_declared() {
        let resources = json!([{"group": "sea", "name": "boats"}, {"group": "sea", "name": "docks"}]);
        let mut export = json!({"spec": {"resources": resources}});
        assert!(declare(&mut export, &[]).is_empty() && export["metadata"]["annotations"].is_null());
        let rules = json!([
            {"apiGroups": ["*"], "resources": ["boats", "secrets", "boats/exec"], "verbs": ["get", "impersonate"]},
            {"apiGroups": ["sea"], "resources": ["docks"], "resourceNames": ["one"], "verbs": ["*"]},
            {"apiGroups": ["sea"], "resources": ["*/scale"], "verbs": ["patch"]},
        ]);
        let labels = json!({"rbac.authorization.k8s.io/aggregate-to-admin": "true", "rbac.authorization.k8s.io/aggregate-to-edit": "true"});
        let lines = declare(&mut export, &[json!({"metadata": {"name": "sailor", "labels": labels}, "rules": rules})]);
        let declared = r#"{"edit":{"boats.sea":["get"],"boats.sea/scale":["patch"],"docks.sea/scale":["patch"]}}"#;
        assert_eq!(export["metadata"]["annotations"][EXPORT_ROLES], declared);
        assert!(lines[1].contains("rules[1]") && lines[2].ends_with("do not cover docks.sea"), "{lines:?}");
        assert_eq!(declare(&mut export, &[]), lines[2..], "files without roles keep the declaration");
    }
}
