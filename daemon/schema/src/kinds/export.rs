//! kcp's kinds for exporting and binding APIs.

use super::kcp::plain_kind;
use super::{NO_RULES, column, date, name};
use crate::export::{CACHE_GROUP, GROUP, condition, validate};
use crate::field::TypeDescriptor;
use crate::kind::{Cell, Column, Kind, Rules};
use crate::types::{api_binding, api_export, api_schema, apis_v1alpha1, cache, topology};

const TOPOLOGY: &str = "topology.kcp.io";

/// Returns all these kinds. For a kind with two versions, the storage version comes first.
pub(super) fn all() -> [Kind; 11] {
    let text = |name, about, path| column(name, about, Cell::OptionalText(path));
    let owner = Cell::Made(|partition, _| partition["metadata"]["ownerReferences"][0]["name"].clone());
    [
        Kind { version: "v1alpha2".into(), ..binding(&api_binding::API_BINDING) },
        Kind { version: "v1alpha2".into(), ..export(&api_export::API_EXPORT) },
        binding(&apis_v1alpha1::API_BINDING),
        Kind {
            rules: &Rules { validate: validate::conversion, ..NO_RULES },
            ..plain_kind(GROUP, &api_schema::API_CONVERSION)
        },
        Kind {
            columns: vec![
                name(),
                text("Export", "Name of the export.", &["spec", "export", "name"]),
                text("Partition", "Chooses the regions.", &["spec", "partition"]),
                date(),
            ],
            rules: &Rules { validate: validate::slice, validate_update: validate::slice_update, ..NO_RULES },
            ..plain_kind(GROUP, &apis_v1alpha1::API_EXPORT_ENDPOINT_SLICE)
        },
        export(&apis_v1alpha1::API_EXPORT),
        Kind {
            rules: &Rules { validate: validate::schema, validate_update: validate::schema_update, ..NO_RULES },
            ..plain_kind(GROUP, &api_schema::API_RESOURCE_SCHEMA)
        },
        Kind {
            columns: vec![name(), column("Owner", "The PartitionSet that made it.", owner), date()],
            rules: &Rules { validate: validate::partition, ..NO_RULES },
            ..plain_kind(TOPOLOGY, &topology::PARTITION)
        },
        Kind {
            columns: vec![
                name(),
                Column {
                    cell_type: "integer".into(),
                    ..column("Count", "Number of its partitions.", Cell::Made(|set, _| set["status"]["count"].clone()))
                },
                date(),
            ],
            rules: &Rules { validate: validate::partition, ..NO_RULES },
            ..plain_kind(TOPOLOGY, &topology::PARTITION_SET)
        },
        Kind {
            columns: vec![
                name(),
                text("ClusterCachedResource", "The cached resource.", &["spec", "clusterCachedResource", "name"]),
                date(),
            ],
            rules: &Rules {
                validate: validate::cache_slice,
                validate_update: validate::cache_slice_update,
                ..NO_RULES
            },
            ..plain_kind(CACHE_GROUP, &cache::ENDPOINT_SLICE)
        },
        Kind {
            columns: vec![name(), text("Resource", "The replicated resource.", &["spec", "resource"]), date()],
            rules: &Rules { validate: validate::cached_resource, ..NO_RULES },
            ..plain_kind(CACHE_GROUP, &cache::CACHED_RESOURCE)
        },
    ]
}

fn binding(object: &'static TypeDescriptor) -> Kind {
    let ready = Cell::Made(|binding, _| condition(binding, "Ready")["status"].clone());
    Kind {
        columns: vec![name(), date(), column("Ready", "Whether its resources are served.", ready)],
        rules: &Rules {
            default: crate::export::default_binding,
            validate: validate::binding,
            validate_update: validate::binding_update,
            warn: validate::claim_warnings,
            ..NO_RULES
        },
        ..plain_kind(GROUP, object)
    }
}

fn export(object: &'static TypeDescriptor) -> Kind {
    Kind {
        rules: &Rules {
            default: crate::export::default_export,
            validate: validate::export,
            warn: validate::claim_warnings,
            ..NO_RULES
        },
        ..plain_kind(GROUP, object)
    }
}
