//! An APIExport as this group knows it: the object itself, or its published copy.

use std::sync::Arc;

use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::permission_claim::PermissionClaim;
use hanse_base::id::ClusterId;
use hanse_schema::export::storage_name;
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::state::State;
use serde_json::Value;

use super::system;
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::look;
use hanse_api_http::request::ClusterText;
use hanse_api_kinds::binding::crd_key;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::EXPORTS;

/// An APIExport as this group holds it: the original, a published copy, or a system export.
pub struct Offer {
    /// The provider's logical cluster, and the local source of its publications.
    pub origin: Origin,
    pub(crate) name: String,
    pub(crate) object: Arc<Value>,
}

/// One resource of an export.
pub struct Resource<'a> {
    /// The API group; empty for the core group.
    pub group: &'a str,
    /// The plural name, as used in URLs.
    pub plural: &'a str,
    /// Name of the APIResourceSchema.
    pub(crate) schema: &'a str,
    /// The key of its bound CRD. The key's namespace is the storage name.
    pub key: Key,
    /// Set if the objects come from a cached resource.
    pub cache: Option<VirtualStorage<'a>>,
}

/// The `storage.virtual` of a resource.
#[derive(Clone, Copy)]
pub struct VirtualStorage<'a> {
    /// The name of a ClusterCachedResourceEndpointSlice beside the export.
    pub slice: &'a str,
    /// The identity hash that the cached resource must have.
    pub(crate) identity: &'a str,
}

impl<'a> VirtualStorage<'a> {
    /// Reads an item of `spec.resources`.
    pub(crate) fn of(resource: &'a Value) -> Option<Self> {
        let storage = Some(&resource["storage"]["virtual"]).filter(|storage| storage.is_object())?;
        Some(Self { slice: text(&storage["reference"]["name"]), identity: text(&storage["identityHash"]) })
    }
}

impl Resource<'_> {
    /// Whether an APIExport lists the resource with the same APIResourceSchema and kind of storage.
    pub(crate) fn is_in(&self, export: &Value) -> bool {
        let is_same =
            |own: &Value| own["schema"] == self.schema && VirtualStorage::of(own).is_some() == self.cache.is_some();
        items(&export["spec"]["resources"]).iter().any(is_same)
    }
}

impl Offer {
    /// Wraps an export that need not be stored yet.
    pub(super) fn of(state: &State, cluster: &ClusterId, export: Value) -> Self {
        Self { origin: Origin::of(state, cluster), name: metadata::name(&export).to_owned(), object: Arc::new(export) }
    }

    /// Looks up an export in the local state, then among the system exports. Calls no other region.
    pub fn find(services: &Services, state: &State, cluster: &ClusterId, name: &str) -> Option<Self> {
        let stored = services.policies.held(state, cluster).object(EXPORTS, name).cloned();
        let object = stored.or_else(|| system::is_export(cluster, name).then(|| Arc::new(system::export(name))))?;
        Some(Self { origin: Origin::of(state, cluster), name: name.to_owned(), object })
    }

    /// Finds an export by its [`Offer::id`].
    pub(crate) fn named(services: &Services, state: &State, id: &str) -> Option<Self> {
        let (cluster, name) = id.rsplit_once(':')?;
        Self::find(services, state, &ClusterId::new(cluster).ok()?, name)
    }

    /// Finds the export that a `{path, name}` reference in the logical cluster `from` names.
    pub(crate) fn referred(
        services: &Services,
        state: &State,
        from: &ClusterId,
        reference: &PathReference,
    ) -> Option<Self> {
        Self::find(services, state, &provider(state, from, reference)?, &reference.name)
    }

    /// `<logical cluster>:<name>`.
    pub fn id(&self) -> String {
        format!("{}:{}", self.origin.cluster, self.name)
    }

    /// The export's `status.identityHash`; empty if it has none.
    pub fn identity(&self) -> &str {
        text(&self.object["status"]["identityHash"])
    }

    /// The permission claims that the export requests from its consumers.
    pub fn claims(&self) -> impl Iterator<Item = PermissionClaim<'_>> + Clone {
        PermissionClaim::all(&self.object)
    }

    /// The claim that opens a resource. One that names the resource itself comes first.
    pub fn claim_on(&self, resource: (&str, &str)) -> Option<PermissionClaim<'_>> {
        let opening = self.claims().filter(|claim| claim.resources().any(|own| own == resource));
        opening.min_by_key(|claim| claim.resource != resource)
    }

    /// Whether the provider's roles bound the permissions of consumers.
    pub(crate) fn has_maximal_policy(&self) -> bool {
        self.object["spec"]["maximalPermissionPolicy"]["local"].is_object()
    }

    /// The exported resources; none while the export has no identity. Skips names with a colon, with which a publishing
    /// region could forge another provider's storage name.
    pub fn resources(&self) -> impl Iterator<Item = Resource<'_>> {
        items(&self.object["spec"]["resources"]).iter().filter_map(|resource| {
            let [group, plural, schema] = ["group", "name", "schema"].map(|field| text(&resource[field]));
            if self.identity().is_empty() || [group, plural, self.identity()].iter().any(|part| part.contains(':')) {
                return None;
            }
            let storage = storage_name((group, plural), self.identity(), self.origin.cluster.as_str());
            Some(Resource {
                group,
                plural,
                schema,
                key: crd_key(&storage, &self.id())?,
                cache: VirtualStorage::of(resource),
            })
        })
    }
}

/// Resolves the `path` of a reference to a logical cluster.
pub fn provider(state: &State, from: &ClusterId, reference: &PathReference) -> Option<ClusterId> {
    match &*reference.path {
        "" => Some(from.clone()),
        path => look(state, &ClusterText::new(path).ok()?).map(|located| located.cluster),
    }
}
