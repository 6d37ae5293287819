//! Finds the entries that serve a cached kind: from the export through its slice to the header. Calls no other region.
//!
//! A broken link gives 503. An empty list would tell clients that the objects were deleted.

use hanse_base::id::ClusterId;
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use serde_json::Value;

use super::header::Header;
use crate::offer::{Offer, Resource, provider};
use hanse_api_context::Context;
use hanse_api_context::services::Services;
use hanse_api_http::status::{ApiError, qualified};
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::reference;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::{CACHE_HEADERS, CACHE_SLICES, EXPORTS};
use hanse_api_publication::stay;

/// The place of a cached kind's objects in this group.
pub struct CacheSource {
    /// The entries, or their copies.
    pub entries: Scope,
    /// The keys of the export, the slice and the header.
    links: Vec<Key>,
    /// The logical clusters of the export and of the cache.
    clusters: Vec<ClusterId>,
}

impl CacheSource {
    /// The source of a kind; `None` if it is no cached kind.
    ///
    /// # Errors
    /// 503 with the link that is broken.
    pub fn of_kind(services: &Services, state: &State, found: &ServedKind) -> Result<Option<Self>, ApiError> {
        let Some(crd) = found.crd.as_ref().filter(|_| found.kind.is_cached()) else { return Ok(None) };
        let source = || {
            let offer = Offer::named(services, state, crd.name()).ok_or("its export is gone")?;
            let resource = offer.resources().find(|resource| resource.key == *crd);
            Self::of(state, &offer, &resource.ok_or("its export no longer offers it")?)
        };
        let resource = found.kind.qualified_resource();
        source().map(Some).map_err(|why| ApiError::Unavailable(format!("{resource} cannot be read: {why}")))
    }

    pub(super) fn of(state: &State, offer: &Offer, resource: &Resource<'_>) -> Result<Self, String> {
        let storage = resource.cache.ok_or("its export no longer has it as a cached resource")?;
        let of_slice =
            |what: &str| format!("the provider's ClusterCachedResourceEndpointSlice {} {what}", storage.slice);
        let slice = Slice::read(state, &offer.origin, storage.slice).ok_or_else(|| of_slice("is missing"))?;
        if slice.export.as_ref() != Some(&offer.name) {
            return Err(of_slice("names another export"));
        }
        let (cluster, name) = slice.cache.ok_or_else(|| of_slice("names a workspace that is gone"))?;
        let origin = Origin::of(state, &cluster);
        if origin.lacks_caches(state) || offer.origin.lacks_caches(state) {
            return Err(format!("region {} has no room for its copy: see `hanse status`", state.group()));
        }
        let of_cache = |what: &str| format!("the provider's ClusterCachedResource {name} {what}");
        let key = origin.key(CACHE_HEADERS, &name);
        let header = key.as_ref().and_then(|key| Header::read(state, key));
        let header = header.ok_or_else(|| of_cache("is missing, or not ready"))?;
        if header.identity != storage.identity {
            return Err(of_cache("has another identityHash than the export names"));
        }
        if header.resource != qualified(resource.group, resource.plural) {
            return Err(of_cache("replicates another resource"));
        }
        let links = [offer.origin.key(EXPORTS, &offer.name), offer.origin.key(CACHE_SLICES, storage.slice), key];
        let mut clusters = vec![offer.origin.cluster.clone(), cluster];
        clusters.dedup();
        Ok(Self { entries: origin.entries(&header.entries), links: links.into_iter().flatten().collect(), clusters })
    }

    /// The keys of which one is written when the source changes.
    pub fn inputs(&self, state: &State) -> Vec<Key> {
        let witnesses = self.clusters.iter().flat_map(|cluster| stay::witnesses(state, cluster));
        witnesses.chain(self.links.iter().cloned()).collect()
    }
}

/// The entries for a request in a consumer's logical cluster.
///
/// # Errors
/// 400 for a request across all consumers, as in kcp. Those of [`CacheSource::of_kind`], on a linearizable read.
pub async fn entries(
    services: &Services,
    consumer: Option<&ClusterId>,
    found: &ServedKind,
) -> Result<Option<Scope>, ApiError> {
    if consumer.is_none() {
        let why = "Wildcard request not supported: a cached resource is the same for all consumers, so name one";
        return Err(ApiError::BadRequest(why.to_owned()));
    }
    let home = services.federation.local();
    let source = match CacheSource::of_kind(services, &home.read_local(), found) {
        Ok(source) => source,
        Err(_) => CacheSource::of_kind(services, &*home.read_linearizable().await?, found)?,
    };
    Ok(source.map(|source| source.entries))
}

/// Checks that a request's entries are still the right ones in the state that it reads.
///
/// # Errors
/// 503.
pub fn expect_current(context: &Context<'_>, state: &State) -> Result<(), ApiError> {
    let source = CacheSource::of_kind(context.services, state, context.view.found())?;
    if source.as_ref().map(|source| &source.entries) == context.view.cache.as_deref() {
        return Ok(());
    }
    Err(ApiError::Unavailable("the cached resource has just moved or changed, please try again".to_owned()))
}

/// The name of the export that a slice belongs to.
pub fn export_of_slice(state: &State, cluster: &ClusterId, slice: &str) -> Option<String> {
    Slice::read(state, &Origin::of(state, cluster), slice)?.export
}

/// The resolved references of a ClusterCachedResourceEndpointSlice.
pub(super) struct Slice {
    /// The name of its export, if that is in the same logical cluster. No other export can name the slice.
    pub(super) export: Option<String>,
    /// The logical cluster and the name of its ClusterCachedResource.
    pub(super) cache: Option<(ClusterId, String)>,
}

impl Slice {
    pub(super) fn of(state: &State, cluster: &ClusterId, slice: &Value) -> Self {
        let pinned = reference::as_pinned(state, slice);
        let [export, cache] = ["export", "clusterCachedResource"].map(|field| {
            let reference = PathReference::of(&pinned["spec"][field]);
            Some((provider(state, cluster, &reference)?, reference.name))
        });
        Self { export: export.filter(|(own, _)| own == cluster).map(|(_, name)| name), cache }
    }

    pub(super) fn read(state: &State, origin: &Origin, name: &str) -> Option<Self> {
        let slice = parsed(&state.get(&origin.key(CACHE_SLICES, name)?)?.bytes()).ok()?;
        Some(Self::of(state, &origin.cluster, &slice))
    }
}
