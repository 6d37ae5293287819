//! `APIExport` of `apis.kcp.io/v1alpha2`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::kcp::CONDITION;
use crate::types::meta::{LABEL_SELECTOR_REQUIREMENT, OBJECT_META};

/// Offers APIs to other workspaces.
pub static API_EXPORT: TypeDescriptor = TypeDescriptor {
    name: "APIExport",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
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
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "what an export offers and asks for",
    atomic: false,
    fields: &[
        field(
            "resources",
            FieldKind::List(List::of(&FieldKind::Object(&RESOURCE_SCHEMA)).map(&["name", "group"])),
            Presence::Optional,
            "the resources that are offered",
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
            FieldKind::List(List::of(&FieldKind::Object(&PERMISSION_CLAIM)).map(&["group", "resource"])),
            Presence::Optional,
            "other resources of consumers that the provider asks for",
        ),
    ],
};

static RESOURCE_SCHEMA: TypeDescriptor = TypeDescriptor {
    name: "ResourceSchema",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "one offered resource",
    atomic: false,
    fields: &[
        field("name", FieldKind::String, Presence::Optional, "plural name").required(),
        field("group", FieldKind::String, Presence::Always, "API group").required(),
        field("schema", FieldKind::String, Presence::Optional, "name of its APIResourceSchema").required(),
        field("storage", FieldKind::Object(&RESOURCE_SCHEMA_STORAGE), Presence::Optional, "where its objects are"),
    ],
};

static RESOURCE_SCHEMA_STORAGE: TypeDescriptor = TypeDescriptor {
    name: "ResourceSchemaStorage",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "where objects are stored",
    atomic: false,
    fields: &[
        field("crd", FieldKind::Object(&MARKER), Presence::Optional, "as custom resources"),
        field(
            "virtual",
            FieldKind::Object(&VIRTUAL_STORAGE),
            Presence::Optional,
            "in a cached resource, which consumers only read",
        ),
    ],
};

static VIRTUAL_STORAGE: TypeDescriptor = TypeDescriptor {
    name: "ResourceSchemaStorageVirtual",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a cached resource",
    atomic: false,
    fields: &[
        field("reference", FieldKind::Object(&SLICE_REFERENCE), Presence::Optional, "the slice that leads to it")
            .required(),
        field("identityHash", FieldKind::String, Presence::Optional, "its status.identityHash").required(),
    ],
};

static SLICE_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "TypedLocalObjectReference",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "an endpoint slice of this workspace",
    atomic: false,
    fields: &[
        field("apiGroup", FieldKind::String, Presence::Optional, "cache.kcp.io"),
        field("kind", FieldKind::String, Presence::Optional, "ClusterCachedResourceEndpointSlice").required(),
        field("name", FieldKind::String, Presence::Optional, "its name").required(),
    ],
};

static MARKER: TypeDescriptor = TypeDescriptor {
    name: "Marker",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a choice without settings",
    atomic: false,
    fields: &[],
};

pub(super) static IDENTITY: TypeDescriptor = TypeDescriptor {
    name: "Identity",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "the identity of an export",
    atomic: false,
    fields: &[field(
        "secretRef",
        FieldKind::Object(&SECRET_REFERENCE),
        Presence::Optional,
        "a Secret with the entry key",
    )],
};

static SECRET_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "SecretReference",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a Secret of this workspace",
    atomic: false,
    fields: &[
        field("name", FieldKind::String, Presence::Optional, "its name"),
        field("namespace", FieldKind::String, Presence::Optional, "its namespace"),
    ],
};

pub(super) static MAXIMAL_PERMISSION_POLICY: TypeDescriptor = TypeDescriptor {
    name: "MaximalPermissionPolicy",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "an upper bound for consumers",
    atomic: false,
    fields: &[field(
        "local",
        FieldKind::Object(&MARKER),
        Presence::Optional,
        "the ClusterRoleBindings beside the export, for names with the prefix apis.kcp.io:binding:",
    )],
};

pub(super) static PERMISSION_CLAIM: TypeDescriptor = TypeDescriptor {
    name: "PermissionClaim",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a resource of consumers that a provider asks for",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group of the resource; empty for the core group"),
        field("resource", FieldKind::String, Presence::Optional, "plural name of the resource").required(),
        field(
            "verbs",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "what the provider may do; * for all",
        )
        .required(),
        field(
            "identityHash",
            FieldKind::String,
            Presence::Optional,
            "identity of the export that serves the resource; empty for a built-in one",
        ),
        field(
            "export",
            FieldKind::Object(&EXPORT_BINDING_REFERENCE),
            Presence::Optional,
            "the export that serves the resource, in place of identityHash; Hanse only",
        ),
        field(
            "defaultSelector",
            FieldKind::Object(&PERMISSION_CLAIM_SELECTOR),
            Presence::Optional,
            "the objects that default bindings open",
        ),
    ],
};

pub(super) static PERMISSION_CLAIM_SELECTOR: TypeDescriptor = TypeDescriptor {
    name: "PermissionClaimSelector",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "all objects, or those with certain labels",
    atomic: false,
    fields: &[
        field("matchLabels", FieldKind::Map(&FieldKind::String), Presence::Optional, "labels that they must have"),
        field(
            "matchExpressions",
            FieldKind::List(List::of(&FieldKind::Object(&LABEL_SELECTOR_REQUIREMENT))),
            Presence::Optional,
            "requirements on their labels",
        ),
        field("matchAll", FieldKind::Bool, Presence::Optional, "all objects"),
    ],
};

pub(super) static EXPORT_BINDING_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "ExportBindingReference",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "an APIExport",
    atomic: false,
    fields: &[
        field("path", FieldKind::String, Presence::Optional, "its workspace; this one when left out"),
        field("name", FieldKind::String, Presence::Optional, "its name").required(),
    ],
};

pub(super) static API_EXPORT_STATUS: TypeDescriptor = TypeDescriptor {
    name: "APIExportStatus",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "the state of an export",
    atomic: false,
    fields: &[
        field("identityHash", FieldKind::String, Presence::Optional, "SHA-256 of its identity"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
    ],
};
