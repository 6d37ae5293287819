//! The type `APIBinding` of `apis.kcp.io/v1alpha2`, as far as its list needs it.

use crate::field::{FieldKind, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;

/// Binds an APIExport; this version has no exports, so there are no bindings.
pub static API_BINDING: TypeDescriptor = TypeDescriptor {
    name: "APIBinding",
    package: "io.kcp.apis.v1alpha2",
    go_package: "v1alpha2",
    doc: "binds an APIExport; this version has no exports, so there are no bindings",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
    ],
};
