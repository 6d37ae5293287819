//! APIExportEndpointSlices, which list an export's URL in each region, and the Partitions that select among the
//! regions.

use std::collections::{BTreeMap, BTreeSet};

use hanse_api_kinds::path_reference::PathReference;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::{items, text};
use hanse_store::state::{ROOT, State};
use serde_json::{Map, Value, json};

use super::changes::{Changes, listed, owned_by};
use super::dependency::Dependency;
use super::offer::Offer;
use hanse_api_http::request::EXPORT_SERVICE;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{EXPORT_LABEL, hashed};
use hanse_api_kinds::stored_object::{parsed, set_label};
use hanse_api_kinds::{reference, shard};

pub(super) const SLICES: &str = "apiexportendpointslices.apis.kcp.io";
pub(super) const PARTITIONS: &str = "partitions.topology.kcp.io";
pub(super) const PARTITION_SETS: &str = "partitionsets.topology.kcp.io";

/// The labels and the virtual workspace URL of each Shard.
pub(super) fn regions(state: &State) -> Vec<(Value, String)> {
    let all = shard::scope();
    let shards = state.list(&all, None).filter_map(|(_, shard)| parsed(&shard.bytes()).ok());
    shards
        .map(|shard| (shard["metadata"]["labels"].clone(), text(&shard["spec"]["virtualWorkspaceURL"]).to_owned()))
        .collect()
}

/// Creates the default slice, named after the export, if it is missing.
pub(super) fn default_slice(changes: &mut Changes<'_>, export: &Value) -> Result<(), ApiError> {
    let name = metadata::name(export);
    let is_unwanted = metadata::is_deleting(export)
        || metadata::annotation(export, "apiexports.apis.kcp.io/skip-endpointslice").is_some();
    if is_unwanted || changes.get(SLICES, "", name).is_some() {
        return Ok(());
    }
    let mut slice =
        json!({"metadata": {"name": name, "ownerReferences": owned_by(export)}, "spec": {"export": {"name": name}}});
    write_slice(changes, &mut slice, Some((changes.cluster.as_str(), name)));
    changes.put(SLICES, slice)
}

pub(super) fn compute_slice_status(changes: &mut Changes<'_>, slice: &mut Value) {
    reference::pin(changes.state, slice);
    let pinned = reference::as_pinned(changes.state, slice);
    let export = PathReference::of(&pinned["spec"]["export"]);
    let offer = Offer::referred(changes.services, changes.state, changes.cluster, &export);
    let own = (SLICES, metadata::name(slice));
    let dependency = match &offer {
        Some(offer) => Dependency::Export(offer.id()),
        None => Dependency::ExportNamed(export.name),
    };
    changes.depends(own, dependency);
    if let Some(partition) = slice["spec"]["partition"].as_str() {
        changes.depends_on(own, (PARTITIONS, "", partition));
    }
    write_slice(changes, slice, offer.as_ref().map(|offer| (offer.origin.cluster.as_str(), &*offer.name)));
}

fn write_slice(changes: &mut Changes<'_>, slice: &mut Value, export: Option<(&str, &str)>) {
    let missing = export.is_none().then(|| ("APIExportNotFound", "the export is not there".to_owned()));
    changes.set_condition(slice, "APIExportValid", missing.as_ref());
    if let Some((cluster, name)) = export {
        set_label(slice, EXPORT_LABEL, &hashed(&format!("{cluster}:{name}")));
    }
    let path = export.map(|(cluster, name)| format!("{EXPORT_SERVICE}{cluster}/{name}"));
    write_endpoints(changes, slice, path.as_deref());
}

/// Lists the URL with this path for each region of the slice's partition.
pub(super) fn write_endpoints(changes: &mut Changes<'_>, slice: &mut Value, path: Option<&str>) {
    let selector = match slice["spec"].get("partition").map(text).unwrap_or_default() {
        "" => Some(Selector::default()),
        name => changes
            .get(PARTITIONS, "", name)
            .and_then(|partition| Selector::from_object(&partition["spec"]["selector"], "").ok()),
    };
    let missing = selector.is_none().then(|| ("PartitionInvalidReference", "the partition is not there".to_owned()));
    changes.set_condition(slice, "PartitionValid", missing.as_ref());
    let mut urls = BTreeSet::new();
    if let Some((path, selector)) = path.zip(selector.as_ref()) {
        let chosen = regions(changes.state).into_iter().filter(|(labels, _)| selector.matches(labels.as_object()));
        urls.extend(chosen.map(|(_, url)| format!("{url}{path}")));
    }
    slice["status"]["endpoints"] = listed(urls.into_iter().map(|url| json!({"url": url})).collect());
    slice["status"]["shardSelector"] =
        json!(selector.filter(|selector| !selector.is_empty()).map(|selector| selector.to_string()));
}

/// Maintains one Partition for each combination of values that the selected regions have in the set's dimensions.
pub(super) fn compute_set_status(changes: &mut Changes<'_>, set: &mut Value) -> Result<(), ApiError> {
    if metadata::is_deleting(set) {
        return Ok(());
    }
    let partitions = Dependency::Deletion(changes.cluster.clone(), PARTITIONS.to_owned());
    changes.depends((PARTITION_SETS, metadata::name(set)), partitions);
    let spec = set.get("spec").cloned().unwrap_or_default();
    let chooser = Selector::from_object(&spec["shardSelector"], "").unwrap_or_default();
    let mut regions = regions(changes.state);
    regions.retain(|(labels, _)| chooser.matches(labels.as_object()));
    // The Shard `root` is an alias of the founding region.
    let is_twice = |labels: &Value, url: &str| {
        labels["name"] == ROOT && regions.iter().filter(|(_, other)| other == url).count() > 1
    };
    let partition = |(labels, url): &(Value, String)| {
        let values =
            items(&spec["dimensions"]).iter().map(|key| Some((text(key).to_owned(), labels.get(text(key))?.clone())));
        let mut selector = json!({"matchLabels": spec["shardSelector"]["matchLabels"], "matchExpressions": spec["shardSelector"]["matchExpressions"]});
        let mut name = metadata::name(set).to_owned();
        for (key, value) in values.collect::<Option<Map<_, _>>>().filter(|_| !is_twice(labels, url))? {
            name = format!("{name}-{}", text(&value));
            selector["matchLabels"][key] = value;
        }
        Some((
            format!("{name:.240}-{:.5}", hashed(&format!("{}{selector}", metadata::uid(set))).to_lowercase()),
            selector,
        ))
    };
    let mut desired: BTreeMap<String, Value> = regions.iter().filter_map(partition).collect();
    set["status"]["count"] = desired.len().into();
    for key in
        changes.state.dependents(changes.cluster, metadata::uid(set), None).filter(|key| key.resource() == PARTITIONS)
    {
        if !desired.contains_key(key.name()) {
            changes.delete(key);
        }
    }
    desired.retain(|name, _| changes.get(PARTITIONS, "", name).is_none());
    for (name, selector) in desired {
        changes.put(
            PARTITIONS,
            json!({"metadata": {"name": name, "ownerReferences": owned_by(set)}, "spec": {"selector": selector}}),
        )?;
    }
    changes.set_condition(set, "PartitionSetValid", None);
    changes.set_condition(set, "PartitionsReady", None);
    Ok(())
}
