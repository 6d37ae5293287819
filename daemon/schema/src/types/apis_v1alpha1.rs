//! `APIExport`, `APIBinding` and `APIExportEndpointSlice` of `apis.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::api_binding::{BINDING_REFERENCE, BOUND_API_RESOURCE};
use crate::types::api_export::{API_EXPORT_STATUS, EXPORT_BINDING_REFERENCE, IDENTITY, MAXIMAL_PERMISSION_POLICY};
use crate::types::kcp::CONDITION;
use crate::types::meta::{LABEL_SELECTOR, OBJECT_META};

/// Offers APIs to other workspaces.
pub static API_EXPORT: TypeDescriptor = TypeDescriptor {
    name: "APIExport",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "offers APIs to other workspaces",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&API_EXPORT_SPEC), Presence::Optional, "what is offered"),
        field("status", FieldKind::Object(&API_EXPORT_STATUS), Presence::Optional, "what the server has made of it"),
    ],
};

static API_EXPORT_SPEC: TypeDescriptor = TypeDescriptor {
    name: "APIExportSpec",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "what an export offers and asks for",
    atomic: false,
    fields: &[
        field(
            "latestResourceSchemas",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "names of the APIResourceSchemas that are offered",
        ),
        field(
            "identity",
            FieldKind::Object(&IDENTITY),
            Presence::Optional,
            "keeps its objects apart from those of other exports; made when left out",
        ),
        field(
            "maximalPermissionPolicy",
            FieldKind::Object(&MAXIMAL_PERMISSION_POLICY),
            Presence::Optional,
            "an upper bound for what consumers may do",
        ),
        field(
            "permissionClaims",
            FieldKind::List(List::of(&FieldKind::Object(&PERMISSION_CLAIM))),
            Presence::Optional,
            "other resources of consumers that the provider asks for",
        ),
    ],
};

/// Serves the APIs of an export in this workspace.
pub static API_BINDING: TypeDescriptor = TypeDescriptor {
    name: "APIBinding",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "serves the APIs of an export in this workspace",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&API_BINDING_SPEC), Presence::Optional, "what is bound").required(),
        field("status", FieldKind::Object(&API_BINDING_STATUS), Presence::Optional, "what is served"),
    ],
};

static API_BINDING_SPEC: TypeDescriptor = TypeDescriptor {
    name: "APIBindingSpec",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "the export, and the decisions about its claims",
    atomic: false,
    fields: &[
        field("reference", FieldKind::Object(&BINDING_REFERENCE), Presence::Optional, "the export; immutable")
            .required(),
        field(
            "permissionClaims",
            FieldKind::List(List::of(&FieldKind::Object(&ACCEPTABLE_PERMISSION_CLAIM))),
            Presence::Optional,
            "decisions about the claims of the export",
        ),
    ],
};

static API_BINDING_STATUS: TypeDescriptor = TypeDescriptor {
    name: "APIBindingStatus",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "what a binding serves",
    atomic: false,
    fields: &[
        field("apiExportClusterName", FieldKind::String, Presence::Optional, "logical cluster of the export"),
        field(
            "boundResources",
            FieldKind::List(List::of(&FieldKind::Object(&BOUND_API_RESOURCE))),
            Presence::Optional,
            "the resources that are served",
        ),
        field("phase", FieldKind::String, Presence::Optional, "Binding or Bound"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
        field(
            "appliedPermissionClaims",
            FieldKind::List(List::of(&FieldKind::Object(&PERMISSION_CLAIM))),
            Presence::Optional,
            "the claims that are in force",
        ),
        field(
            "exportPermissionClaims",
            FieldKind::List(List::of(&FieldKind::Object(&PERMISSION_CLAIM))),
            Presence::Optional,
            "what the export claims",
        ),
    ],
};

static PERMISSION_CLAIM: TypeDescriptor = TypeDescriptor {
    name: "PermissionClaim",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "a resource of consumers that a provider asks for",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group of the resource; empty for the core group"),
        field("resource", FieldKind::String, Presence::Optional, "plural name of the resource").required(),
        field("all", FieldKind::Bool, Presence::Optional, "whether all objects are claimed"),
        field(
            "resourceSelector",
            FieldKind::List(List::of(&FieldKind::Object(&RESOURCE_SELECTOR))),
            Presence::Optional,
            "the objects that are claimed",
        ),
        field(
            "identityHash",
            FieldKind::String,
            Presence::Optional,
            "identity of the export that serves the resource; empty for a built-in one",
        ),
    ],
};

static ACCEPTABLE_PERMISSION_CLAIM: TypeDescriptor = TypeDescriptor {
    name: "AcceptablePermissionClaim",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "a decision about a claim",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group of the resource; empty for the core group"),
        field("resource", FieldKind::String, Presence::Optional, "plural name of the resource").required(),
        field("all", FieldKind::Bool, Presence::Optional, "whether all objects are claimed"),
        field(
            "resourceSelector",
            FieldKind::List(List::of(&FieldKind::Object(&RESOURCE_SELECTOR))),
            Presence::Optional,
            "the objects that are claimed",
        ),
        field(
            "identityHash",
            FieldKind::String,
            Presence::Optional,
            "identity of the export that serves the resource; empty for a built-in one",
        ),
        field("state", FieldKind::String, Presence::Optional, "Accepted or Rejected").required(),
    ],
};

static RESOURCE_SELECTOR: TypeDescriptor = TypeDescriptor {
    name: "ResourceSelector",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "objects by their place",
    atomic: false,
    fields: &[
        field("name", FieldKind::String, Presence::Optional, "their name; any when left out"),
        field("namespace", FieldKind::String, Presence::Optional, "their namespace; any when left out"),
    ],
};

/// The addresses at which a provider reaches its consumers.
pub static API_EXPORT_ENDPOINT_SLICE: TypeDescriptor = TypeDescriptor {
    name: "APIExportEndpointSlice",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "the addresses at which a provider reaches its consumers",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&API_EXPORT_ENDPOINT_SLICE_SPEC), Presence::Optional, "which addresses"),
        field("status", FieldKind::Object(&API_EXPORT_ENDPOINT_SLICE_STATUS), Presence::Optional, "the addresses"),
    ],
};

static API_EXPORT_ENDPOINT_SLICE_SPEC: TypeDescriptor = TypeDescriptor {
    name: "APIExportEndpointSliceSpec",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "an export, and some or all regions",
    atomic: false,
    fields: &[
        field("export", FieldKind::Object(&EXPORT_BINDING_REFERENCE), Presence::Optional, "the export; immutable")
            .required(),
        field(
            "partition",
            FieldKind::String,
            Presence::Optional,
            "a Partition of this workspace that chooses the regions",
        ),
    ],
};

pub(super) static API_EXPORT_ENDPOINT_SLICE_STATUS: TypeDescriptor = TypeDescriptor {
    name: "APIExportEndpointSliceStatus",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "the addresses of an export",
    atomic: false,
    fields: &[
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
        field(
            "endpoints",
            FieldKind::List(List::of(&FieldKind::Object(&API_EXPORT_ENDPOINT))),
            Presence::Optional,
            "one for each region",
        ),
        field("shardSelector", FieldKind::String, Presence::Optional, "the selector of the partition"),
    ],
};

static API_EXPORT_ENDPOINT: TypeDescriptor = TypeDescriptor {
    name: "APIExportEndpoint",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "the virtual workspace of an export in one region",
    atomic: false,
    fields: &[
        field(
            "shards",
            FieldKind::Object(&ENDPOINT_SELECTOR),
            Presence::Optional,
            "never set: a URL serves one region",
        ),
        field("url", FieldKind::String, Presence::Optional, "its address").required(),
    ],
};

/// kcp's Go clients send it, empty, with every slice that they write back.
static ENDPOINT_SELECTOR: TypeDescriptor = TypeDescriptor {
    name: "EndpointSelector",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "the shards that a URL serves",
    atomic: false,
    fields: &[
        field("matchAll", FieldKind::Bool, Presence::Optional, "all shards"),
        field("selector", FieldKind::Object(&LABEL_SELECTOR), Presence::Optional, "the shards with these labels"),
    ],
};
