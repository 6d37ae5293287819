//! `mounts.hanse.dev/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;

/// An agent that may offer clusters below this workspace.
pub static CLUSTER_AGENT: TypeDescriptor = TypeDescriptor {
    name: "ClusterAgent",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "an agent that may offer clusters below this workspace",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&CLUSTER_AGENT_SPEC), Presence::Optional, "what it may do").required(),
        field("status", FieldKind::Object(&CLUSTER_AGENT_STATUS), Presence::Optional, "who has joined"),
    ],
};

static CLUSTER_AGENT_SPEC: TypeDescriptor = TypeDescriptor {
    name: "ClusterAgentSpec",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "the invitation of an agent",
    atomic: false,
    fields: &[
        field(
            "owner",
            FieldKind::String,
            Presence::Optional,
            "user who becomes the administrator of each new workspace",
        )
        .required(),
        field(
            "regions",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "the regions that it connects to; only these can act in its clusters",
        )
        .required(),
        field("tokenHash", FieldKind::String, Presence::Optional, "SHA-256 of the secret with which it joins, in hex"),
        field("tokenExpires", FieldKind::Time, Presence::Optional, "when that secret ends"),
    ],
};

static CLUSTER_AGENT_STATUS: TypeDescriptor = TypeDescriptor {
    name: "ClusterAgentStatus",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "the agent that has joined",
    atomic: false,
    fields: &[
        field("keyHash", FieldKind::String, Presence::Optional, "SHA-256 of its public key, in hex"),
        field("tokenHash", FieldKind::String, Presence::Optional, "the secret that it has used up"),
    ],
};

/// A Kubernetes cluster behind a workspace.
pub static CLUSTER_MOUNT: TypeDescriptor = TypeDescriptor {
    name: "ClusterMount",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "a Kubernetes cluster behind a workspace",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&CLUSTER_MOUNT_SPEC), Presence::Optional, "who serves it, and where")
            .required(),
        field("status", FieldKind::Object(&CLUSTER_MOUNT_STATUS), Presence::Optional, "whether it answers"),
    ],
};

static CLUSTER_MOUNT_SPEC: TypeDescriptor = TypeDescriptor {
    name: "ClusterMountSpec",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "the two ends of a mount",
    atomic: false,
    fields: &[
        field("agent", FieldKind::String, Presence::Optional, "name of the ClusterAgent that serves it, if any")
            .required(),
        field("cluster", FieldKind::String, Presence::Optional, "id of the one workspace that leads to it").required(),
    ],
};

static CLUSTER_MOUNT_STATUS: TypeDescriptor = TypeDescriptor {
    name: "ClusterMountStatus",
    package: "dev.hanse.mounts.v1alpha1",
    go_package: "v1alpha1",
    doc: "the state of a mounted cluster",
    atomic: false,
    fields: &[
        field("URL", FieldKind::String, Presence::Optional, "where clients reach it"),
        field("phase", FieldKind::String, Presence::Optional, "Ready, Connecting, or Unknown if its object is missing"),
        field("message", FieldKind::String, Presence::Optional, "why it is not ready"),
        field("version", FieldKind::String, Presence::Optional, "its version of Kubernetes"),
        field(
            "lastContact",
            FieldKind::Time,
            Presence::Optional,
            "when its agent was last heard; up to a minute old while it is connected",
        ),
        field("caBundle", FieldKind::String, Presence::Optional, "without an agent: the authorities of its URL"),
    ],
};
