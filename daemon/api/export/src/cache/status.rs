//! The status of the objects that lead to a cache: endpoint slices, and exports with `storage.virtual`.

use hanse_schema::export::condition;
use hanse_schema::metadata;
use hanse_schema::value::text;
use serde_json::Value;

use super::source::{CacheSource, Slice};
use crate::changes::Changes;
use crate::dependency::Dependency;
use crate::endpoints::{self, PARTITIONS};
use crate::offer::Offer;
use hanse_api_http::request::CACHE_SERVICE;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::{CACHE_HEADERS, CACHE_SLICES, EXPORTS, SCHEMAS};

/// The condition of an export whose cached resources can all be read.
const STORAGE_VALID: &str = "VirtualStorageValid";

/// Completes a ClusterCachedResource that a client writes. Its reconciler writes the rest.
pub(crate) fn of_written(changes: &Changes<'_>, cached: &mut Value) {
    if cached["status"]["phase"].is_null() {
        cached["status"]["phase"] = "Initializing".into();
    }
    changes.set_path(cached);
}

pub(crate) fn of_slice(changes: &mut Changes<'_>, object: &mut Value) {
    let (state, cluster, name) = (changes.state, changes.cluster, metadata::name(object).to_owned());
    let (own, slice) = ((CACHE_SLICES, name.as_str()), Slice::of(state, cluster, object));
    changes.depends_on(own, (PARTITIONS, "", text(&object["spec"]["partition"])));
    let header = slice.cache.and_then(|(cluster, cache)| {
        changes.depends(own, Dependency::Cache(cluster.clone(), cache.clone()));
        state.get(&Origin::of(state, &cluster).key(CACHE_HEADERS, &cache)?)
    });
    let why = "the ClusterCachedResource is missing, or not ready";
    let no_cache = header.is_none().then(|| ("ClusterCachedResourceNotFound", why.to_owned()));
    changes.set_condition(object, "ResourceValid", no_cache.as_ref());
    let offer = slice.export.and_then(|export| {
        changes.depends_on(own, (EXPORTS, "", &export));
        Offer::find(changes.services, state, cluster, &export)
    });
    let no_export = match offer {
        Some(offer) if offer.resources().filter_map(|resource| resource.cache).any(|own| own.slice == name) => None,
        Some(_) => Some("no resource of the export names this slice in storage.virtual"),
        None => Some("this workspace has no such export: a slice must be beside its export"),
    };
    let no_export = no_export.map(|why| ("APIExportInvalidReference", why.to_owned()));
    changes.set_condition(object, "APIExportValid", no_export.as_ref());
    let path = no_cache.or(no_export).is_none().then(|| format!("{CACHE_SERVICE}{cluster}/{name}"));
    endpoints::write_endpoints(changes, object, path.as_deref());
}

/// Sets [`STORAGE_VALID`], if the export has or had a cached resource.
pub(crate) fn of_export(changes: &mut Changes<'_>, offer: &Offer, export: &mut Value) {
    let (state, own, mut problems) = (changes.state, (EXPORTS, offer.name.as_str()), Vec::new());
    for resource in offer.resources() {
        let Some(storage) = resource.cache else { continue };
        changes.depends_on(own, (CACHE_SLICES, "", storage.slice));
        if let Some((cluster, name)) = Slice::read(state, &offer.origin, storage.slice).and_then(|slice| slice.cache) {
            changes.depends(own, Dependency::Cache(cluster, name));
        }
        let why = match changes.get(SCHEMAS, "", resource.schema) {
            Some(schema) if schema["spec"]["scope"] != "Cluster" => {
                Some("its schema must be cluster-scoped".to_owned())
            }
            _ => CacheSource::of(state, offer, &resource).err(),
        };
        problems
            .push(why.map(|why| ("CachedResourceUnavailable", format!("{} cannot be read: {why}", resource.plural))));
    }
    if !problems.is_empty() || !condition(export, STORAGE_VALID).is_null() {
        changes.set_condition(export, STORAGE_VALID, problems.iter().flatten().next());
    }
}
