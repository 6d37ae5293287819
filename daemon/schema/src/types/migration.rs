//! `migration.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::kcp::CONDITION;
use crate::types::meta::OBJECT_META;

/// Moves a logical cluster to another region.
pub static LOGICAL_CLUSTER_MIGRATION: TypeDescriptor = TypeDescriptor {
    name: "LogicalClusterMigration",
    package: "io.kcp.migration.v1alpha1",
    go_package: "v1alpha1",
    doc: "moves a logical cluster to another region",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&SPEC), Presence::Optional, "what moves where"),
        field("status", FieldKind::Object(&STATUS), Presence::Optional, "how far the move has come"),
    ],
};

static SPEC: TypeDescriptor = TypeDescriptor {
    name: "LogicalClusterMigrationSpec",
    package: "io.kcp.migration.v1alpha1",
    go_package: "v1alpha1",
    doc: "what moves where",
    atomic: false,
    fields: &[
        field("logicalCluster", FieldKind::String, Presence::Optional, "id of the logical cluster").required(),
        field("destinationShard", FieldKind::String, Presence::Optional, "the region to move it to").required(),
    ],
};

static STATUS: TypeDescriptor = TypeDescriptor {
    name: "LogicalClusterMigrationStatus",
    package: "io.kcp.migration.v1alpha1",
    go_package: "v1alpha1",
    doc: "the state of a LogicalClusterMigration",
    atomic: false,
    fields: &[
        field("phase", FieldKind::String, Presence::Optional, "Preparing, Migrating, Completed or Failed"),
        field("originShard", FieldKind::String, Presence::Optional, "the region that it leaves"),
        field("entriesCopied", FieldKind::Int64, Presence::Optional, "the objects that have moved; set at the end"),
        field("dumpContinue", FieldKind::String, Presence::Optional, "not set by this server"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "observations about the object",
        ),
    ],
};
