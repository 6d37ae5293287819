//! Which objects are published, and which parts of them.

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::key::Scope;
use hanse_store::object::Object;
use serde_json::{Value, json};

use crate::kinds::logical_cluster::LOGICAL_CLUSTERS;
use crate::kinds::shard::{REPRESENTATION, SHARDS};
use crate::kinds::workspace_type::{AUTHENTICATIONS, WORKSPACE_TYPES};

pub(crate) const CLUSTER_ROLE_BINDINGS: &str = "clusterrolebindings.rbac.authorization.k8s.io";
pub(crate) const CLUSTER_ROLES: &str = "clusterroles.rbac.authorization.k8s.io";

/// The published resources, in the order of their keys. None has namespaces.
pub(crate) const PUBLISHED: [&str; 6] =
    [CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, LOGICAL_CLUSTERS, SHARDS, AUTHENTICATIONS, WORKSPACE_TYPES];

/// Annotation of a LogicalCluster: alternatives, divided by `;`, of groups, divided by `,`.
pub(crate) const REQUIRED_GROUPS: &str = "authorization.kcp.io/required-groups";

/// The resource, if this version knows it as published.
pub(crate) fn published(resource: &str) -> Option<&'static str> {
    PUBLISHED.into_iter().find(|known| *known == resource)
}

/// All objects of a resource, in one logical cluster or in the group.
pub(crate) fn scope(resource: &str, cluster: Option<&ClusterId>) -> Scope {
    Scope { resource: resource.to_owned(), cluster: cluster.cloned(), namespace: None }
}

/// What other regions get of an object; `None` where they need nothing of it.
pub(crate) fn excerpt(resource: &str, object: &Object) -> Option<Value> {
    let object: Value = serde_json::from_slice(&object.bytes()).ok()?;
    let mut metadata = json!({"name": metadata::name(&object)});
    Some(match resource {
        CLUSTER_ROLE_BINDINGS => {
            json!({"metadata": metadata, "roleRef": object["roleRef"], "subjects": object["subjects"]})
        }
        CLUSTER_ROLES => {
            let labels =
                metadata::labels(&object).into_iter().flatten().map(|(key, value)| (key.clone(), value.clone()));
            metadata["labels"] = labels.filter(|(key, _)| key.starts_with("rbac.authorization.k8s.io/")).collect();
            let rules: Vec<&Value> =
                object["rules"].as_array().into_iter().flatten().filter(|rule| counts_elsewhere(rule)).collect();
            json!({"metadata": metadata, "rules": rules})
        }
        LOGICAL_CLUSTERS => {
            match metadata::annotation(&object, REQUIRED_GROUPS) {
                Some(groups) => metadata["annotations"] = json!({REQUIRED_GROUPS: groups}),
                None if matches!(object["status"]["phase"].as_str(), Some("Ready" | "Deleting")) => return None,
                None => {}
            }
            json!({"metadata": metadata, "spec": object["spec"], "status": object["status"]})
        }
        SHARDS if metadata::annotation(&object, REPRESENTATION).is_some() => return None,
        SHARDS => object,
        _ => json!({"metadata": metadata, "spec": object["spec"]}),
    })
}

/// Other regions decide about paths, kcp's kinds and impersonation only.
fn counts_elsewhere(rule: &Value) -> bool {
    let texts = |field| rule[field].as_array().into_iter().flatten().filter_map(Value::as_str);
    texts("nonResourceURLs").next().is_some()
        || texts("apiGroups").any(|group| group == "*" || group.ends_with(".kcp.io"))
        || texts("verbs").any(|verb| verb == "*" || verb == "impersonate")
}
