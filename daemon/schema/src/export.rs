//! APIs that one workspace exports and others bind: kcp's `apis.kcp.io` group.
//!
//! An APIResourceSchema is served as the CustomResourceDefinition that [`crd`] builds from it.

pub mod change;
pub mod conversion;
pub mod decision;
pub(crate) mod names;
pub(crate) mod v1alpha1;
pub(crate) mod validate;

use serde_json::{Value, json};

use crate::decode::{DecodeError, decode_type};
use crate::types::crd::resource::CUSTOM_RESOURCE_DEFINITION;
use crate::value::{items, text};

/// The API group of exports and bindings.
pub const GROUP: &str = "apis.kcp.io";
/// kcp's own exports in `root`. Every workspace serves their kinds, with or without a binding.
pub const BUILT_IN_EXPORTS: [&str; 3] = ["tenancy.kcp.io", "topology.kcp.io", "migration.kcp.io"];
/// The API group of cached resources.
pub const CACHE_GROUP: &str = "cache.kcp.io";
/// The group-resource under which ClusterCachedResources are stored.
pub const CACHED_RESOURCES: &str = "clustercachedresources.cache.kcp.io";
/// A label and a field in the spec of a bound CRD whose objects come from a cached resource.
pub const CACHED: &str = "cached";
/// The group-resource under which APIBindings are stored.
pub const BINDINGS: &str = "apibindings.apis.kcp.io";
/// The resource under which a group stores the CRDs that it serves for exports. No URL names this resource.
pub const BOUND_CRDS: &str = "bound/definitions";
/// The logical cluster of bound CRDs. A bound CRD's namespace is its [`storage_name`], and its name is
/// [`bound_export`].
pub const BOUND_CLUSTER: &str = "system:bound-crds";
/// Annotation of a stored export or binding: its claims that have a `resourceSelector` of v1alpha1.
pub const SELECTING_CLAIMS: &str = "apis.v1alpha2.kcp.io/v1alpha1-permission-claims";
/// Annotation of an APIExport, which its bindings get too: the verbs of each role, by `<plural>.<group>[/<subresource>]`.
pub const EXPORT_ROLES: &str = "extra.apis.kcp.io/hanse-roles";
/// Annotation of an APIBinding, a ClusterRoleBinding or a LogicalCluster: with `true`, the roles `view`, `edit` and `admin`
/// have more than Kubernetes' rules.
pub const PLATFORM_ROLES: &str = "authorization.hanse.dev/platform-roles";

/// The resource that the objects of an exported kind are stored under. The provider's logical cluster is part of it, because any region
/// can publish any hash.
#[must_use]
pub fn storage_name((group, plural): (&str, &str), identity: &str, provider: &str) -> String {
    let dot = if group.is_empty() { "" } else { "." };
    format!("{plural}{dot}{group}:{identity}:{provider}")
}

/// The user-facing resource name for a storage name.
#[must_use]
pub fn shown_name(storage: &str) -> &str {
    storage.split(':').next().unwrap_or_default()
}

/// The provider's logical cluster, for a [`storage_name`].
#[must_use]
pub fn provider_of(storage: &str) -> Option<&str> {
    storage.splitn(3, ':').nth(2)
}

/// The export of a binding, as `<logical cluster>:<name>`.
#[must_use]
pub fn bound_export(binding: &Value) -> String {
    format!(
        "{}:{}",
        text(&binding["status"]["apiExportClusterName"]),
        text(&binding["spec"]["reference"]["export"]["name"])
    )
}

/// The storage names of a binding's resources, each with its entry in `status.boundResources`.
pub fn bound_resources(binding: &Value) -> impl Iterator<Item = (String, &Value)> {
    let provider = text(&binding["status"]["apiExportClusterName"]);
    items(&binding["status"]["boundResources"])
        .iter()
        .map(move |bound| (storage_name(resource_of(bound), text(&bound["schema"]["identityHash"]), provider), bound))
}

/// Group and plural of a claim, or of a bound resource.
#[must_use]
pub fn resource_of(entry: &Value) -> (&str, &str) {
    (text(&entry["group"]), text(&entry["resource"]))
}

/// Converts an APIResourceSchema to a defaulted CustomResourceDefinition.
///
/// # Errors
/// The result does not decode as a CRD, for example because a version's schema is malformed.
pub fn crd(schema: &Value) -> Result<Value, DecodeError> {
    let mut spec = schema["spec"].clone();
    let versions = spec.get_mut("versions").and_then(Value::as_array_mut).into_iter().flatten();
    for document in versions.filter_map(|version| version.get_mut("schema")) {
        *document = json!({"openAPIV3Schema": document.take()});
    }
    let sent = json!({"metadata": {"annotations": schema["metadata"]["annotations"]}, "spec": spec});
    let mut crd = decode_type(&CUSTOM_RESOURCE_DEFINITION, sent.to_string().as_bytes())?;
    crate::crd::default::apply(&mut crd);
    Ok(crd)
}

/// The v1alpha1 `resourceSelector` entries that limit a binding's accepted claim. An empty list means all objects.
#[must_use]
pub fn claimed_places(binding: &Value, claim: &Value) -> Vec<Value> {
    items(&v1alpha1::resource_selector(binding, claim)).to_vec()
}

/// Like [`claimed_places`], but for the `resourceSelector` of the binding's export.
#[must_use]
pub fn asked_places(binding: &Value, claim: &Value) -> Vec<Value> {
    items(&v1alpha1::export_selector(binding, claim)).to_vec()
}

/// Copies the export's selectors to the binding, where [`asked_places`] reads them.
pub fn set_asked_places(binding: &mut Value, export: &Value) {
    v1alpha1::copy_selectors(export, binding);
}

/// The condition of this type; null where there is none.
#[must_use]
pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    items(&object["status"]["conditions"]).iter().find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

pub(crate) fn default_export(export: &mut Value) {
    let resources = export.pointer_mut("/spec/resources").and_then(Value::as_array_mut).into_iter().flatten();
    for resource in resources.filter(|resource| resource["storage"]["virtual"].is_null()) {
        resource["storage"] = json!({"crd": {}});
    }
}

pub(crate) fn default_binding(binding: &mut Value) {
    if text(&binding["spec"]["deletionPolicy"]).is_empty() {
        binding["spec"]["deletionPolicy"] = "Delete".into();
    }
}
