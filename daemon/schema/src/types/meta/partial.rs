//! Response types that are not resources: partial objects (apimachinery's `meta/v1`).

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::{LIST_META, OBJECT_META};

/// An object of any kind, with its metadata only.
pub static PARTIAL_OBJECT_METADATA: TypeDescriptor = TypeDescriptor {
    name: "PartialObjectMetadata",
    package: "io.k8s.apimachinery.pkg.apis.meta.v1",
    go_package: "v1",
    doc: "an object of any kind, with its metadata only",
    atomic: false,
    fields: &[
        field("kind", FieldKind::String, Presence::OmitEmpty, "kind of this object"),
        field("apiVersion", FieldKind::String, Presence::OmitEmpty, "group and version of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Always, "standard metadata").wire(&[1]),
    ],
};

/// A list of objects of any kind, with their metadata only.
pub static PARTIAL_OBJECT_METADATA_LIST: TypeDescriptor = TypeDescriptor {
    name: "PartialObjectMetadataList",
    package: "io.k8s.apimachinery.pkg.apis.meta.v1",
    go_package: "v1",
    doc: "a list of objects of any kind, with their metadata only",
    atomic: false,
    fields: &[
        field("kind", FieldKind::String, Presence::OmitEmpty, "kind of this object"),
        field("apiVersion", FieldKind::String, Presence::OmitEmpty, "group and version of this object"),
        field("metadata", FieldKind::Object(&LIST_META), Presence::Always, "standard metadata").wire(&[1]),
        field(
            "items",
            FieldKind::List(List::of(&FieldKind::Object(&PARTIAL_OBJECT_METADATA))),
            Presence::Always,
            "the objects",
        )
        .wire(&[2]),
    ],
};
