//! kcp's own exports in `root`, and their bindings in every workspace. Their kinds are built in, so these objects are
//! synthesized on read and never stored.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::export::{BINDINGS, BUILT_IN_EXPORTS, GROUP};
use hanse_schema::kind::Kind;
use hanse_schema::kinds::KINDS;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use hanse_api_kinds::binding::{EXPORT_LABEL, hashed};
use hanse_api_kinds::logical_cluster;
use hanse_api_kinds::permission_claim::identity_hash;
use hanse_api_kinds::stored_object::{CLUSTER_ANNOTATION, parsed, uuid_of};
use hanse_api_kinds::workspace_type::SYSTEM_EXPORTS;
use hanse_api_publication::excerpt::EXPORTS;

/// The state for a read of this kind, with the synthesized objects added.
pub fn shown(state: Arc<State>, cluster: Option<&ClusterId>, kind: &Kind) -> Arc<State> {
    let Some(cluster) = cluster.filter(|_| kind.group == GROUP) else { return state };
    let Some(since) = created(&state, cluster) else { return state };
    let (resource, since) = (kind.storage_name(), since.as_str());
    let implied = BUILT_IN_EXPORTS.into_iter().filter_map(|name| {
        let (mut object, conditions): (_, &[&str]) = match &*resource {
            BINDINGS if SYSTEM_EXPORTS.contains(&name) => {
                (binding(cluster, name), &["Ready", "APIExportValid", "BindingUpToDate", "InitialBindingCompleted"])
            }
            EXPORTS if cluster.as_str() == ROOT => (with_resources(export(name)), &["IdentityValid"]),
            _ => return None,
        };
        let key = Key::new(&resource, cluster, "", metadata::name(&object)).ok()?;
        object["metadata"]["uid"] = uid(key.as_bytes()).into();
        object["metadata"]["creationTimestamp"] = since.into();
        object["metadata"]["annotations"] = json!({CLUSTER_ANNOTATION: cluster.as_str()});
        object["status"]["conditions"] = conditions
            .iter()
            .map(|kind| json!({"type": kind, "status": "True", "lastTransitionTime": since}))
            .collect();
        Some((key, Draft::of(&object)?))
    });
    Arc::new(state.with_implied(implied))
}

/// The `creationTimestamp` of a logical cluster of this group, which its synthesized objects share.
pub fn created(state: &State, cluster: &ClusterId) -> Option<String> {
    let description = parsed(&state.get(&logical_cluster::key(cluster)?)?.bytes()).ok()?;
    Some(metadata::text(&description, "creationTimestamp").to_owned())
}

/// Whether `name` is one of the built-in exports and `cluster` is `root`.
pub fn is_export(cluster: &ClusterId, name: &str) -> bool {
    cluster.as_str() == ROOT && BUILT_IN_EXPORTS.contains(&name)
}

pub(super) fn export(name: &str) -> Value {
    json!({
        "apiVersion": "apis.kcp.io/v1alpha2", "kind": "APIExport", "metadata": {"name": name},
        "spec": {}, "status": {"identityHash": identity_hash(name.as_bytes())},
    })
}

/// A default binding as the server creates it, with the name that kcp would give it.
pub(super) fn default_binding(cluster: &ClusterId, (provider, path): (&str, &str), name: &str) -> Value {
    let end: String = hashed(&format!("{cluster}|{path}|{name}")).to_lowercase().chars().take(5).collect();
    json!({
        "apiVersion": "apis.kcp.io/v1alpha2", "kind": "APIBinding",
        "metadata": {"name": format!("{name:.247}-{end}"), "labels": {EXPORT_LABEL: hashed(&format!("{provider}:{name}"))}},
        "spec": {"reference": {"export": {"path": path, "name": name}}, "deletionPolicy": "Delete"},
        "status": {"apiExportClusterName": provider},
    })
}

/// Adds `spec.resources` to a built-in export. Only reads show them, because they have no bound CRDs.
fn with_resources(mut export: Value) -> Value {
    let offered = KINDS.iter().filter(|kind| kind.group == metadata::name(&export)).map(
        |kind| json!({"name": kind.plural, "group": kind.group, "schema": schema_name(kind), "storage": {"crd": {}}}),
    );
    let offered: Value = offered.collect();
    export["spec"]["resources"] = offered;
    export
}

fn schema_name(kind: &Kind) -> String {
    format!("built-in.{}", kind.qualified_resource())
}

fn binding(cluster: &ClusterId, name: &str) -> Value {
    let bound = KINDS.iter().filter(|kind| kind.group == name).map(|kind| {
        let schema = schema_name(kind);
        let schema =
            json!({"name": schema, "UID": uid(schema.as_bytes()), "identityHash": identity_hash(name.as_bytes())});
        json!({"group": name, "resource": kind.plural, "schema": schema, "storageVersions": [kind.version]})
    });
    let mut binding = default_binding(cluster, (ROOT, ROOT), name);
    binding["status"]["boundResources"] = bound.collect();
    binding["status"]["phase"] = "Bound".into();
    binding
}

/// The uid of a synthesized object, which is the same in every read.
pub fn uid(of: &[u8]) -> String {
    let hash = Sha256::digest(of);
    uuid_of(std::array::from_fn(|at| hash[at]))
}
