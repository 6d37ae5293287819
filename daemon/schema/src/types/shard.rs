//! The type `Shard` of `core.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::kcp::CONDITION;
use crate::types::meta::OBJECT_META;

/// A region, as a place for workspaces.
pub static SHARD: TypeDescriptor = TypeDescriptor {
    name: "Shard",
    package: "io.kcp.core.v1alpha1",
    go_package: "v1alpha1",
    doc: "a region, as a place for workspaces",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&SHARD_SPEC), Presence::Optional, "addresses and limits"),
        field("status", FieldKind::Object(&SHARD_STATUS), Presence::Optional, "observed state"),
    ],
};

static SHARD_SPEC: TypeDescriptor = TypeDescriptor {
    name: "ShardSpec",
    package: "io.kcp.core.v1alpha1",
    go_package: "v1alpha1",
    doc: "addresses and limits of a region",
    atomic: false,
    fields: &[
        field("baseURL", FieldKind::String, Presence::Optional, "address of its API").required(),
        field("externalURL", FieldKind::String, Presence::Optional, "address of its API for users"),
        field("virtualWorkspaceURL", FieldKind::String, Presence::Optional, "address of its virtual workspaces"),
        field(
            "resourceLimits",
            FieldKind::Object(&SHARD_RESOURCE_LIMITS),
            Presence::Optional,
            "how many workspaces it takes",
        ),
    ],
};

static SHARD_RESOURCE_LIMITS: TypeDescriptor = TypeDescriptor {
    name: "ShardResourceLimits",
    package: "io.kcp.core.v1alpha1",
    go_package: "v1alpha1",
    doc: "how many workspaces a region takes",
    atomic: false,
    fields: &[
        field(
            "soft",
            FieldKind::Map(&FieldKind::Quantity),
            Presence::Optional,
            "from this number on, other regions go first",
        ),
        field("hard", FieldKind::Map(&FieldKind::Quantity), Presence::Optional, "from this number on, it takes none"),
    ],
};

static SHARD_STATUS: TypeDescriptor = TypeDescriptor {
    name: "ShardStatus",
    package: "io.kcp.core.v1alpha1",
    go_package: "v1alpha1",
    doc: "observed state of a region",
    atomic: false,
    fields: &[
        field("used", FieldKind::Map(&FieldKind::Quantity), Presence::Optional, "how many workspaces it has"),
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "latest observations",
        ),
    ],
};
