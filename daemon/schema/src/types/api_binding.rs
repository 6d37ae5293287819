//! `APIBinding` of `apis.kcp.io/v1alpha2`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::api_export::{EXPORT_BINDING_REFERENCE, PERMISSION_CLAIM, PERMISSION_CLAIM_SELECTOR};
use crate::types::kcp::CONDITION;
use crate::types::meta::OBJECT_META;

/// Serves the APIs of an export in this workspace.
pub static API_BINDING: TypeDescriptor = TypeDescriptor {
    name: "APIBinding",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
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
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "the export, and the decisions about its claims",
    atomic: false,
    fields: &[
        field("reference", FieldKind::Object(&BINDING_REFERENCE), Presence::Optional, "the export; immutable")
            .required(),
        field(
            "permissionClaims",
            FieldKind::List(List::of(&FieldKind::Object(&ACCEPTABLE_PERMISSION_CLAIM)).map(&[
                "group",
                "resource",
                "identityHash",
            ])),
            Presence::Optional,
            "decisions about the claims of the export",
        ),
        field(
            "deletionPolicy",
            FieldKind::String,
            Presence::Optional,
            "what its deletion does to objects that no other binding takes: Delete, or WaitForSuccessor",
        ),
    ],
};

static API_BINDING_STATUS: TypeDescriptor = TypeDescriptor {
    name: "APIBindingStatus",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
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
            FieldKind::List(List::of(&FieldKind::Object(&SCOPED_PERMISSION_CLAIM))),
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

pub(super) static BINDING_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "BindingReference",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "what a binding refers to",
    atomic: false,
    fields: &[field("export", FieldKind::Object(&EXPORT_BINDING_REFERENCE), Presence::Optional, "the export")],
};

static ACCEPTABLE_PERMISSION_CLAIM: TypeDescriptor = TypeDescriptor {
    name: "AcceptablePermissionClaim",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a decision about a claim",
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
        field(
            "selector",
            FieldKind::Object(&PERMISSION_CLAIM_SELECTOR),
            Presence::Optional,
            "the objects that the claim opens",
        )
        .required(),
        field("state", FieldKind::String, Presence::Optional, "Accepted or Rejected").required(),
    ],
};

static SCOPED_PERMISSION_CLAIM: TypeDescriptor = TypeDescriptor {
    name: "ScopedPermissionClaim",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a claim that is in force",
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
            "selector",
            FieldKind::Object(&PERMISSION_CLAIM_SELECTOR),
            Presence::Optional,
            "the objects that the claim opens",
        )
        .required(),
    ],
};

pub(super) static BOUND_API_RESOURCE: TypeDescriptor = TypeDescriptor {
    name: "BoundAPIResource",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "a resource that a binding serves",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group of the resource; empty for the core group"),
        field("resource", FieldKind::String, Presence::Optional, "plural name of the resource").required(),
        field("schema", FieldKind::Object(&BOUND_API_RESOURCE_SCHEMA), Presence::Optional, "its schema").required(),
        field(
            "storageVersions",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "the versions that its objects may be stored in",
        ),
    ],
};

static BOUND_API_RESOURCE_SCHEMA: TypeDescriptor = TypeDescriptor {
    name: "BoundAPIResourceSchema",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "an APIResourceSchema with an identity",
    atomic: false,
    fields: &[
        field("name", FieldKind::String, Presence::Optional, "its name").required(),
        field("UID", FieldKind::String, Presence::Optional, "its uid").required(),
        field("identityHash", FieldKind::String, Presence::Optional, "identity of the export").required(),
    ],
};
