//! `topology.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::kcp::CONDITION;
use crate::types::meta::{LABEL_SELECTOR, OBJECT_META};

/// A set of regions.
pub static PARTITION: TypeDescriptor = TypeDescriptor {
    name: "Partition",
    package: "io.kcp.topology.v1alpha1",
    go_package: "v1alpha1",
    doc: "a set of regions",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&PARTITION_SPEC), Presence::Optional, "which regions"),
    ],
};

static PARTITION_SPEC: TypeDescriptor = TypeDescriptor {
    name: "PartitionSpec",
    package: "io.kcp.topology.v1alpha1",
    go_package: "v1alpha1",
    doc: "chooses regions",
    atomic: false,
    fields: &[field("selector", FieldKind::Object(&LABEL_SELECTOR), Presence::Optional, "over the labels of Shards")],
};

/// Divides regions into Partitions by their labels.
pub static PARTITION_SET: TypeDescriptor = TypeDescriptor {
    name: "PartitionSet",
    package: "io.kcp.topology.v1alpha1",
    go_package: "v1alpha1",
    doc: "divides regions into Partitions by their labels",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&PARTITION_SET_SPEC), Presence::Optional, "how to divide"),
        field("status", FieldKind::Object(&PARTITION_SET_STATUS), Presence::Optional, "the result"),
    ],
};

static PARTITION_SET_SPEC: TypeDescriptor = TypeDescriptor {
    name: "PartitionSetSpec",
    package: "io.kcp.topology.v1alpha1",
    go_package: "v1alpha1",
    doc: "how regions are divided",
    atomic: false,
    fields: &[
        field(
            "dimensions",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "labels of Shards; each combination of values makes a Partition",
        ),
        field("shardSelector", FieldKind::Object(&LABEL_SELECTOR), Presence::Optional, "the regions that take part"),
    ],
};

static PARTITION_SET_STATUS: TypeDescriptor = TypeDescriptor {
    name: "PartitionSetStatus",
    package: "io.kcp.topology.v1alpha1",
    go_package: "v1alpha1",
    doc: "the state of a PartitionSet",
    atomic: false,
    fields: &[
        field("count", FieldKind::Int32, Presence::Optional, "number of its Partitions"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
    ],
};
