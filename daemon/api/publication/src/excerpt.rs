//! Selects the published objects and their published fields.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::{PLATFORM_ROLES, SELECTING_CLAIMS};
use hanse_schema::metadata;
use hanse_schema::value::items;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::published::{AUTHENTICATIONS, OF_ALL, OF_PROVIDERS, PEOPLE, WORKSPACE_TYPES};
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use hanse_api_authn::token::workspace_issuer::ISSUER_BASE;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::reference::PINNED;
use hanse_api_kinds::shard::{REPRESENTATION, SHARDS};

pub use hanse_store::published::{
    AGENTS, CACHE_ENTRIES, CACHE_HEADERS, CACHE_SLICES, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, CONVERSIONS, EXPORTS,
    ISSUERS, MOUNTS, SCHEMAS, SERVICE_ACCOUNTS, USERS,
};

/// The resources that affect authorization in a logical cluster.
pub const DECIDING: [&str; 9] = [
    EXPORTS,
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    LOGICAL_CLUSTERS,
    SHARDS,
    AUTHENTICATIONS,
    WORKSPACE_TYPES,
    ISSUERS,
    USERS,
];
/// The published resources, in the order of their keys. An object in a namespace is published as `<namespace>/<name>`.
pub(crate) static PUBLISHED: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let of_regions = [SHARDS, hanse_store::budget::report::RESOURCE];
    let refusals = [crate::removal::RESOURCE, crate::revoked_name::RESOURCE, JOURNAL];
    let mut all = [&OF_ALL[..], &OF_PROVIDERS, &PEOPLE, &[LOGICAL_CLUSTERS], &of_regions, &refusals].concat();
    all.sort_unstable();
    all
});

/// The storage name of the records of revocations in objects that are not published themselves.
pub const JOURNAL: &str = "records/revocations";
/// The name of the journal's header. An entry has its workspace as its namespace, and the header has none.
pub const JOURNAL_HEADER: &str = "header";

/// Annotation of a LogicalCluster: alternatives separated by `;`, each a list of groups separated by `,`.
pub const REQUIRED_GROUPS: &str = "authorization.kcp.io/required-groups";

/// The prefix of an export's annotations that are copied to its bindings.
pub const EXTRA: &str = "extra.apis.kcp.io/";

/// The resource, if this version knows it as published.
pub fn published(resource: &str) -> Option<&'static str> {
    PUBLISHED.iter().copied().find(|known| *known == resource)
}

/// The keys of the [`DECIDING`] objects of a logical cluster whose excerpts may have changed after a revision; `None`
/// if any may have.
pub(crate) fn changed_since<'a>(state: &'a State, cluster: &ClusterId, known: Revision) -> Option<BTreeSet<&'a Key>> {
    let keys = state.changed_keys(&DECIDING.map(|resource| scope(resource, Some(cluster))), known)?;
    // The first export and the last change what is published of every role.
    let exports = scope(EXPORTS, Some(cluster));
    let has_turned = keys.iter().any(|key| exports.contains(key))
        && (state.count_at(&exports, known)? == 0) != (state.count(&exports) == 0);
    (!has_turned).then_some(keys)
}

/// All objects of a resource, in one logical cluster or in the group.
pub fn scope(resource: &str, cluster: Option<&ClusterId>) -> Scope {
    Scope { resource: resource.to_owned(), cluster: cluster.cloned(), namespace: None }
}

/// The published fields of an object; `None` if other regions do not need the object. Whether they need a schema or
/// a conversion depends on the exports: see [`crate::index`].
pub fn excerpt(state: &State, key: &Key, object: &Object) -> Option<Value> {
    let (resource, provides) = (key.resource(), state.count(&scope(EXPORTS, Some(&key.cluster()))) > 0);
    if OF_PROVIDERS.contains(&resource) && !provides || resource == SERVICE_ACCOUNTS && object.deleting() {
        return None;
    }
    let object: Value = serde_json::from_slice(&object.bytes()).ok()?;
    let mut metadata = json!({"name": metadata::name(&object)});
    Some(match resource {
        // In `root`, it replaces the default binding of its name.
        CLUSTER_ROLE_BINDINGS if items(&object["subjects"]).is_empty() && key.cluster_str() != ROOT => return None,
        CLUSTER_ROLE_BINDINGS => {
            if let Some(value) = metadata::annotation(&object, PLATFORM_ROLES) {
                metadata["annotations"] = json!({PLATFORM_ROLES: value});
            }
            json!({"metadata": metadata, "roleRef": object["roleRef"], "subjects": object["subjects"]})
        }
        CLUSTER_ROLES => {
            let labels =
                metadata::labels(&object).into_iter().flatten().map(|(key, value)| (key.clone(), value.clone()));
            metadata["labels"] = labels.filter(|(key, _)| key.starts_with("rbac.authorization.k8s.io/")).collect();
            let rules: Vec<&Value> = object["rules"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|rule| provides || counts_elsewhere(rule))
                .collect();
            if rules.is_empty() && !may_replace_default(key.name()) {
                return None;
            }
            json!({"metadata": metadata, "rules": rules})
        }
        LOGICAL_CLUSTERS => of_logical_cluster(&object, metadata)?,
        SHARDS if metadata::annotation(&object, REPRESENTATION).is_some() => return None,
        SHARDS | CACHE_ENTRIES => object,
        AGENTS | MOUNTS => json!({"metadata": metadata, "spec": object["spec"], "status": object["status"]}),
        EXPORTS => {
            let annotations = metadata::annotations(&object)
                .into_iter()
                .flatten()
                .filter(|(key, _)| key.starts_with(EXTRA) || *key == SELECTING_CLAIMS);
            metadata["annotations"] = annotations.map(|(key, value)| (key.clone(), value.clone())).collect();
            json!({"metadata": metadata, "spec": object["spec"], "status": {"identityHash": object["status"]["identityHash"]}})
        }
        WORKSPACE_TYPES | CACHE_SLICES => {
            for (key, id) in
                metadata::annotations(&object).into_iter().flatten().filter(|(key, _)| key.starts_with(PINNED))
            {
                metadata["annotations"][key] = id.clone();
            }
            json!({"metadata": metadata, "spec": object["spec"]})
        }
        USERS | ISSUERS if key.cluster_str() != ROOT || metadata::is_deleting(&object) => return None,
        USERS | ISSUERS => {
            metadata["uid"] = metadata::uid(&object).into();
            metadata["creationTimestamp"] = metadata::text(&object, "creationTimestamp").into();
            json!({"metadata": metadata, "spec": object["spec"]})
        }
        SCHEMAS | SERVICE_ACCOUNTS => {
            metadata["uid"] = metadata::uid(&object).into();
            json!({"metadata": metadata, "spec": object["spec"]})
        }
        _ if object["webhooks"].is_array() => json!({"metadata": metadata, "webhooks": object["webhooks"]}),
        _ => json!({"metadata": metadata, "spec": object["spec"]}),
    })
}

/// The excerpt of a LogicalCluster; `None` for the usual one, about which other regions need to know nothing.
fn of_logical_cluster(object: &Value, mut metadata: Value) -> Option<Value> {
    for key in [REQUIRED_GROUPS, ISSUER_BASE] {
        if let Some(value) = metadata::annotation(object, key) {
            metadata["annotations"][key] = value.into();
        }
    }
    let is_usual =
        metadata["annotations"].is_null() && matches!(object["status"]["phase"].as_str(), Some("Ready" | "Deleting"));
    (!is_usual).then(|| json!({"metadata": metadata, "spec": object["spec"], "status": object["status"]}))
}

/// The excerpt of a ClusterRoleBinding without the fields that follow from the others. Every workspace has one.
pub(crate) fn short_binding(binding: &Value) -> Value {
    let mut subjects = items(&binding["subjects"]).to_vec();
    for subject in subjects.iter_mut().filter_map(Value::as_object_mut) {
        subject.retain(|field, _| field != "apiGroup");
    }
    json!({"metadata": binding["metadata"], "roleRef": {"name": binding["roleRef"]["name"]}, "subjects": subjects})
}

/// Whether a default role may have this name. A stored role takes that role's rules away, even if it has none itself.
pub fn may_replace_default(name: &str) -> bool {
    name.starts_with("system:") || ["cluster-admin", "admin", "edit", "view"].contains(&name)
}

/// Whether other regions need a rule. They authorize only non-resource URLs, kcp's kinds and impersonation. The caller
/// keeps all rules of a provider, because any may be part of a maximal permission policy.
pub fn counts_elsewhere(rule: &Value) -> bool {
    let texts = |field| rule[field].as_array().into_iter().flatten().filter_map(Value::as_str);
    texts("nonResourceURLs").next().is_some()
        || texts("apiGroups").any(|group| group == "*" || group.ends_with(".kcp.io"))
        || texts("verbs").any(|verb| verb == "*" || verb == "impersonate")
}
