//! The content that a ClusterCachedResource asks for in one state.

use std::sync::Arc;

use hanse_base::id::Revision;
use hanse_schema::export::{BINDINGS, CACHED_RESOURCES, resource_of};
use hanse_schema::kind::Kind;
use hanse_schema::kinds::by_storage;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::text;
use hanse_store::key::Scope;
use hanse_store::object::{Draft, Object};
use serde_json::Value;

use super::header::Header;
use crate::changes::{Changes, Problem};
use crate::dependency::Dependency;
use hanse_api_http::status::qualified;
use hanse_api_kinds::binding::{CLAIMED, hashed};
use hanse_api_kinds::crds::crd_of;
use hanse_api_kinds::stored_object::{self, parsed};
use hanse_api_publication::excerpt::{CACHE_ENTRIES, scope};
use hanse_api_publication::parameters::served;

/// The reason for a resource with namespaces.
pub(super) const NAMESPACED: &str = "ResourceNotClusterScoped";
const INVALID: &str = "ClusterCachedResourceInvalidReference";
/// Metadata that has a meaning in the provider's workspace only. Controllers would act on it.
const LOCAL_FIELDS: [&str; 4] = ["ownerReferences", "finalizers", "deletionTimestamp", "deletionGracePeriodSeconds"];

/// Maps the originals of a cached resource to entries.
pub(super) struct Plan {
    pub(super) header: Header,
    pub(super) originals: Scope,
    pub(super) entries: Scope,
    kind: Arc<Kind>,
    crd_revision: Revision,
    selector: Selector,
}

impl Plan {
    /// Reads a ClusterCachedResource, and notes what the result depends on.
    pub(super) fn of(changes: &mut Changes<'_>, cached: &Value) -> Result<Self, Problem> {
        let (state, cluster, spec) = (changes.state, changes.cluster, &cached["spec"]);
        if metadata::is_deleting(cached) || changes.is_ending() {
            return Err(("Deleting", "it is being deleted".to_owned()));
        }
        let (own, (group, plural)) = ((CACHED_RESOURCES, metadata::name(cached)), resource_of(spec));
        let crd = changes.services.crds.key(state, cluster, (group, plural));
        for key in crd_of(cluster, group, plural).into_iter().chain(crd.clone()) {
            changes.depends(own, Dependency::Object(key));
        }
        changes.depends(own, Dependency::Resource(cluster.clone(), BINDINGS.to_owned()));
        let kind = kind_of(changes, spec)?;
        changes.depends(own, Dependency::Resource(cluster.clone(), kind.storage_name()));
        let selector = Selector::from_object(&spec["labelSelector"], "");
        let resource = qualified(group, plural);
        let entries = format!("{}:{:.16}", own.1, hashed(&format!("{} {resource}", metadata::uid(cached))));
        Ok(Self {
            originals: scope(&kind.storage_name(), Some(cluster)),
            entries: Scope { namespace: Some(entries.clone()), ..scope(CACHE_ENTRIES, Some(cluster)) },
            header: Header { resource, identity: text(&cached["status"]["identityHash"]).to_owned(), entries },
            kind,
            crd_revision: crd.and_then(|key| Some(state.get(&key)?.revision())).unwrap_or_default(),
            selector: selector.or(Err((INVALID, "the label selector is invalid".to_owned())))?,
        })
    }

    /// Differs between two plans that can give other entries for the same objects.
    pub(super) fn fingerprint(&self) -> String {
        hashed(&format!("{} {} {} {}", self.header.entries, self.kind.version, self.crd_revision, self.selector))
    }

    pub(super) fn selects(&self, original: &Object) -> bool {
        self.selector.matches_with(|key| original.label(key))
    }

    /// The entry for an object, or the reason why it cannot have one.
    pub(super) fn entry(&self, original: &Object) -> Result<Draft, String> {
        let mut object = served(&self.kind, parsed(&original.bytes()).map_err(|error| error.message())?)?;
        for field in LOCAL_FIELDS {
            metadata::remove_field(&mut object, field);
        }
        if let Some(labels) = object.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
            labels.retain(|key, _| !key.starts_with(CLAIMED));
        }
        let draft = stored_object::draft(&object).map_err(|error| error.message())?;
        // Publications are read by this parser, which takes fewer levels than the API.
        serde_json::from_slice::<Value>(&draft.bytes).or(Err("it has more than 127 levels"))?;
        Ok(draft)
    }
}

/// The kind that the spec of a ClusterCachedResource names, if that can be cached.
pub(super) fn kind_of(changes: &Changes<'_>, spec: &Value) -> Result<Arc<Kind>, Problem> {
    let (group, plural) = resource_of(spec);
    let (resource, version) = (qualified(group, plural), text(&spec["version"]));
    let is_asked = |kind: &Arc<Kind>| match version {
        "" => kind.custom().is_some_and(|custom| custom.storage_version == kind.api_version()),
        _ => kind.version == version,
    };
    let versions = changes.services.crds.versions(changes.state, changes.cluster, group, plural);
    match by_storage(group, plural).cloned().or_else(|| versions.into_iter().find(is_asked)) {
        None => Err((INVALID, format!("the workspace does not serve {resource} in this version: define or bind it"))),
        Some(kind) if kind.namespaced => Err((NAMESPACED, format!("{resource} is not cluster-scoped"))),
        Some(kind) if kind.custom().is_none() => {
            Err((INVALID, format!("{resource} is built in: name a custom resource")))
        }
        Some(kind) if kind.is_cached() => Err((INVALID, format!("{resource} is a cached resource already"))),
        Some(kind) => Ok(kind),
    }
}
