//! Warns a workspace with compute of objects that will act otherwise than they would in a cluster.

use hanse_base::id::ClusterId;
use hanse_delivery::pod_security::{ENFORCE, LEVELS};
use hanse_delivery::{dns, order};
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use serde_json::Value;

use super::binding::exists;
use hanse_api_context::Context;
use hanse_api_kinds::binding::Binding;

/// The API versions and kinds of the objects that are asked of the cluster, and that others name as their owners.
const ASKED_OWNERS: [(&str, &str); 2] = [("v1", "Pod"), ("apps/v1", "ReplicaSet")];

/// The warnings for an object of any kind. `compute` is the binding of the workloads.
pub(super) fn of_any_kind(
    context: &Context<'_>,
    cluster: &ClusterId,
    compute: &Binding,
    object: &Value,
    old: &Value,
) -> impl Iterator<Item = String> + use<> {
    let of_kind = match (&*context.kind.group, &*context.kind.plural) {
        ("", "configmaps") => of_names(context, cluster, compute, object),
        ("rbac.authorization.k8s.io", "rolebindings" | "clusterrolebindings") => of_rights(object),
        ("", plural @ ("resourcequotas" | "limitranges")) => of_limit(compute, plural),
        ("", "namespaces") => metadata::label(object, ENFORCE).and_then(|level| of_level(compute, level)),
        _ => None,
    };
    let has_new_owners = metadata::owner_references(object) != metadata::owner_references(old);
    of_kind.into_iter().chain(of_owners(object).filter(|_| has_new_owners))
}

/// The warning for a DNS name that will not resolve in the binding's cluster.
pub(super) fn of_names(
    context: &Context<'_>,
    cluster: &ClusterId,
    binding: &Binding,
    object: &Value,
) -> Option<String> {
    let (prefix, state) = (binding.prefix.as_ref()?, context.home.read_local());
    let is_own = |namespace: &str| exists(&state, cluster, namespace);
    order::content(object).find_map(|(_, value)| dns::warning(value, prefix, &is_own))
}

fn of_level(compute: &Binding, level: &str) -> Option<String> {
    if LEVELS.contains(&level) {
        return of_limit(compute, "namespaces");
    }
    Some(format!("the label {ENFORCE} has no effect: it must be one of {}", LEVELS.join(", ")))
}

/// A limit goes down only if the agent may read it.
fn of_limit(compute: &Binding, plural: &str) -> Option<String> {
    let name = &compute.name;
    compute.claims.iter().all(|claim| claim.storage != plural).then(|| {
        format!(
            "it does not limit what runs in the cluster, because the binding {name} has no accepted claim on {plural}"
        )
    })
}

/// Only a Role goes down, and only for the accounts of its own namespace.
fn of_rights(binding: &Value) -> Option<String> {
    let (kind, role) = (text(&binding["roleRef"]["kind"]), text(&binding["roleRef"]["name"]));
    let stays_behind = |subject: &&Value| {
        let is_local = ["", metadata::namespace(binding)].contains(&text(&subject["namespace"]));
        subject["kind"] == "ServiceAccount" && (kind != "Role" || !is_local)
    };
    let account = text(&items(&binding["subjects"]).iter().find(stays_behind)?["name"]);
    Some(format!(
        "the account {account} gets the {kind} {role} only in this workspace: in the cluster, its pods get the Roles that \
         are bound to it in its own namespace"
    ))
}

fn of_owners(object: &Value) -> Option<String> {
    let is_asked = |owner: &&Value| ASKED_OWNERS.contains(&(text(&owner["apiVersion"]), text(&owner["kind"])));
    let owner = metadata::owner_references(object).iter().find(is_asked)?;
    let (kind, name) = (text(&owner["kind"]), text(&owner["name"]));
    Some(format!("it will outlast its owner, the {kind} {name}, which exists only in the cluster: delete it yourself"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::of_rights;

    #[test]
    fn only_a_role_for_an_account_of_its_namespace_goes_down() {
        for (role, subject, namespace, warns) in [
            ("Role", "ServiceAccount", "own", false),
            ("Role", "ServiceAccount", "other", true),
            ("ClusterRole", "ServiceAccount", "own", true),
            ("ClusterRole", "User", "", false),
        ] {
            let subjects = json!([{"kind": subject, "namespace": namespace, "name": "app"}]);
            let binding = json!({"metadata": {"namespace": "own"}, "roleRef": {"kind": role}, "subjects": subjects});
            assert_eq!(of_rights(&binding).is_some(), warns, "{binding}");
        }
    }
}
