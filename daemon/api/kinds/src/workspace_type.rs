//! WorkspaceTypes: the built-in types of `root`, and the fields that the server sets on every type.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::state::{ROOT, State};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::logical_cluster::PATH_ANNOTATION;
use crate::shard;
use crate::stored_object::{parsed, set_annotation};
use hanse_api_http::federation::locate::root;
use hanse_api_http::lifecycle::STAGES;

pub use hanse_store::published::{AUTHENTICATIONS, WORKSPACE_TYPES};

/// Annotation of a Workspace whose type is not in `root`: the id of the type's logical cluster. The type's path may
/// later name another workspace.
pub const TYPE_CLUSTER: &str = "internal.tenancy.kcp.io/type-cluster";
/// Maximum number of types that one type extends, directly or indirectly. Above it: 403.
pub const EXTENDED_MAX: usize = 64;
/// The exports of `root` that every workspace has without a stored binding.
pub const SYSTEM_EXPORTS: [&str; 2] = ["tenancy.kcp.io", "topology.kcp.io"];

/// kcp's built-in types. Each applies unless `root` has an object of the same name, so that no region depends on `root`
/// for them.
pub static BUILT_IN: LazyLock<[Arc<Value>; 5]> = LazyLock::new(|| {
    let of_root = |name: &str| json!({"name": name, "path": ROOT});
    let only = |names: &[&str]| json!({"types": names.iter().copied().map(of_root).collect::<Value>()});
    let exports = SYSTEM_EXPORTS.map(|export| json!({"path": ROOT, "export": export}));
    [
        ("universal", json!({"initializer": true, "defaultAPIBindings": exports})),
        (ROOT, json!({"limitAllowedParents": {"none": true}})),
        ("home", json!({"limitAllowedParents": {"none": true}})),
        ("organization", json!({"limitAllowedParents": only(&[ROOT]), "limitAllowedChildren": only(&["universal"])})),
        ("team", json!({"limitAllowedParents": only(&["organization", "team"])})),
    ]
    .map(|(name, mut spec)| {
        spec["defaultChildWorkspaceType"] = of_root(if name == ROOT { "organization" } else { "universal" });
        if name != "universal" {
            spec["extend"] = json!({"with": [of_root("universal")]});
        }
        Arc::new(json!({"metadata": {"name": name}, "spec": spec}))
    })
});

/// The addresses of all regions.
pub fn region_urls(state: &State) -> BTreeSet<String> {
    let all = shard::scope();
    let url = |bytes: &[u8]| Some(parsed(bytes).ok()?["spec"]["virtualWorkspaceURL"].as_str()?.to_owned());
    let own = state.region().map(|region| region.url.clone());
    state.list(&all, None).filter_map(|(_, shard)| url(&shard.bytes())).chain(own).collect()
}

/// Writes a type's path, and the addresses of its virtual workspaces.
pub fn compute_status(object: &mut Value, state: &State, cluster: &ClusterId, urls: &BTreeSet<String>) {
    set_annotation(object, PATH_ANNOTATION, &state.tree().path_or_id(cluster));
    let name = metadata::name(object);
    let of_region = |url| {
        STAGES.map(|stage| json!({"url": format!("{url}{}{cluster}:{name}", stage.prefix), "type": stage.phase.to_lowercase()}))
    };
    let since = metadata::text(object, "creationTimestamp");
    let conditions = ["Ready", "VirtualWorkspaceURLsReady"]
        .map(|kind| json!({"type": kind, "status": "True", "lastTransitionTime": since}));
    object["status"] =
        json!({"conditions": conditions, "virtualWorkspaces": urls.iter().flat_map(of_region).collect::<Value>()});
}

/// The logical cluster and the name of a workspace's type.
pub fn type_of(state: &State, id: &ClusterId) -> Option<(ClusterId, String)> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Row {
        metadata: Metadata,
        spec: Value,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Metadata {
        annotations: BTreeMap<String, String>,
    }
    if id.as_str() == ROOT {
        return Some((root(), ROOT.to_owned()));
    }
    let row: Row = serde_json::from_slice(&state.tree().get(id)?.row.content.unpack()).ok()?;
    let cluster = row.metadata.annotations.get(TYPE_CLUSTER).map_or(ROOT, String::as_str);
    Some((ClusterId::new(cluster).ok()?, row.spec["type"]["name"].as_str()?.to_owned()))
}
