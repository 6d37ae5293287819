//! WorkspaceTypes: those that `root` begins with, and what the server writes on each.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use crate::http::lifecycle::STAGES;
use crate::kinds::logical_cluster::PATH_ANNOTATION;
use crate::kinds::shard;
use crate::kinds::stored_object::{parsed, set_annotation};

/// Where WorkspaceTypes are stored.
pub(crate) const WORKSPACE_TYPES: &str = "workspacetypes.tenancy.kcp.io";
/// The exports of `root` that every workspace has without a binding.
pub(crate) const SYSTEM_EXPORTS: [&str; 2] = ["tenancy.kcp.io", "topology.kcp.io"];

/// kcp's types (kcp contract §5). They hold where `root` has no object of their name, so that no region depends on `root` for them.
pub(crate) static BUILT_IN: LazyLock<[Arc<Value>; 5]> = LazyLock::new(|| {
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
pub(crate) fn region_urls(state: &State) -> BTreeSet<String> {
    let all = shard::scope();
    let url = |bytes: &[u8]| Some(parsed(bytes).ok()?["spec"]["virtualWorkspaceURL"].as_str()?.to_owned());
    let own = state.region().map(|region| region.url.clone());
    state.list(&all, None).filter_map(|(_, shard)| url(&shard.bytes())).chain(own).collect()
}

/// Writes a type's path, and the addresses of its virtual workspaces.
pub(crate) fn settle(object: &mut Value, state: &State, cluster: &ClusterId, urls: &BTreeSet<String>) {
    set_annotation(object, PATH_ANNOTATION, &state.tree().path(cluster).unwrap_or_else(|| cluster.to_string()));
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
