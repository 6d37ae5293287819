//! `cache.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::api_export::{EXPORT_BINDING_REFERENCE, IDENTITY};
use crate::types::apis_v1alpha1::API_EXPORT_ENDPOINT_SLICE_STATUS;
use crate::types::kcp::CONDITION;
use crate::types::meta::{LABEL_SELECTOR, OBJECT_META};

/// Replicates the objects of a cluster-scoped resource to all regions.
pub static CACHED_RESOURCE: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResource",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "replicates the objects of a cluster-scoped resource to all regions",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&CACHED_RESOURCE_SPEC), Presence::Optional, "which objects").required(),
        field("status", FieldKind::Object(&CACHED_RESOURCE_STATUS), Presence::Optional, "the progress"),
    ],
};

static CACHED_RESOURCE_SPEC: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResourceSpec",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "a custom or bound resource of this workspace",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group"),
        field(
            "version",
            FieldKind::String,
            Presence::Optional,
            "the version to replicate; the storage version when left out",
        ),
        field("resource", FieldKind::String, Presence::Optional, "plural name").required(),
        field(
            "identity",
            FieldKind::Object(&IDENTITY),
            Presence::Optional,
            "an export must name its hash; made when left out",
        ),
        field(
            "labelSelector",
            FieldKind::Object(&LABEL_SELECTOR),
            Presence::Optional,
            "selects the objects; all when left out",
        ),
    ],
};

static CACHED_RESOURCE_STATUS: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResourceStatus",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "the state of a replication",
    atomic: false,
    fields: &[
        field("identityHash", FieldKind::String, Presence::Optional, "SHA-256 of its identity"),
        field("resourceCounts", FieldKind::Object(&RESOURCE_COUNT), Presence::Optional, "numbers of objects"),
        field("phase", FieldKind::String, Presence::Optional, "Initializing, Ready or Deleting"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
    ],
};

static RESOURCE_COUNT: TypeDescriptor = TypeDescriptor {
    name: "ResourceCount",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "numbers of objects",
    atomic: false,
    fields: &[
        field("cache", FieldKind::Int64, Presence::Always, "those that are published").required(),
        field("local", FieldKind::Int64, Presence::Always, "those that are selected").required(),
    ],
};

/// Connects a cached resource to an export.
pub static ENDPOINT_SLICE: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResourceEndpointSlice",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "connects a cached resource to an export",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&ENDPOINT_SLICE_SPEC), Presence::Optional, "both ends"),
        field("status", FieldKind::Object(&API_EXPORT_ENDPOINT_SLICE_STATUS), Presence::Optional, "the addresses"),
    ],
};

static ENDPOINT_SLICE_SPEC: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResourceEndpointSliceSpec",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "a cached resource, an export, and some or all regions",
    atomic: false,
    fields: &[
        field(
            "clusterCachedResource",
            FieldKind::Object(&CACHED_RESOURCE_REFERENCE),
            Presence::Optional,
            "the cached resource; immutable",
        )
        .required(),
        field(
            "export",
            FieldKind::Object(&EXPORT_BINDING_REFERENCE),
            Presence::Optional,
            "the export that names this slice; immutable",
        )
        .required(),
        field(
            "partition",
            FieldKind::String,
            Presence::Optional,
            "a Partition of this workspace that chooses the regions",
        ),
    ],
};

static CACHED_RESOURCE_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "ClusterCachedResourceReference",
    package: "io.kcp.cache.v1alpha1",
    go_package: "v1alpha1",
    doc: "a ClusterCachedResource",
    atomic: false,
    fields: &[
        field("path", FieldKind::String, Presence::Optional, "its workspace; this one when left out"),
        field("name", FieldKind::String, Presence::Optional, "its name").required(),
    ],
};
