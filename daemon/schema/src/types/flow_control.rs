//! Types of `flowcontrol.apiserver.k8s.io/v1`, with the fields that the server's own objects have: clients only read them.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;

/// Assigns requests to a priority level; read-only.
pub static FLOW_SCHEMA: TypeDescriptor = TypeDescriptor {
    name: "FlowSchema",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "which requests wait at which priority level; read-only",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&FLOW_SCHEMA_SPEC), Presence::Optional, "the requests and their level"),
    ],
};

static FLOW_SCHEMA_SPEC: TypeDescriptor = TypeDescriptor {
    name: "FlowSchemaSpec",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "requests and their level",
    atomic: false,
    fields: &[
        field(
            "priorityLevelConfiguration",
            FieldKind::Object(&PRIORITY_LEVEL_CONFIGURATION_REFERENCE),
            Presence::Optional,
            "the level",
        )
        .required(),
        field(
            "matchingPrecedence",
            FieldKind::Int32,
            Presence::Optional,
            "the matching schema with the lowest number counts",
        ),
        field(
            "distinguisherMethod",
            FieldKind::Object(&FLOW_DISTINGUISHER_METHOD),
            Presence::Optional,
            "who takes turns inside a workspace",
        ),
        field(
            "rules",
            FieldKind::List(List::of(&FieldKind::Object(&POLICY_RULES_WITH_SUBJECTS))),
            Presence::Optional,
            "one of them must match",
        ),
    ],
};

static PRIORITY_LEVEL_CONFIGURATION_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "PriorityLevelConfigurationReference",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "names a level",
    atomic: false,
    fields: &[field("name", FieldKind::String, Presence::Optional, "its name").required()],
};

static FLOW_DISTINGUISHER_METHOD: TypeDescriptor = TypeDescriptor {
    name: "FlowDistinguisherMethod",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "who takes turns",
    atomic: false,
    fields: &[field("type", FieldKind::String, Presence::Optional, "ByUser").required()],
};

static POLICY_RULES_WITH_SUBJECTS: TypeDescriptor = TypeDescriptor {
    name: "PolicyRulesWithSubjects",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "some requests of some users",
    atomic: false,
    fields: &[
        field("subjects", FieldKind::List(List::of(&FieldKind::Object(&SUBJECT))), Presence::Optional, "the users")
            .required(),
        field(
            "resourceRules",
            FieldKind::List(List::of(&FieldKind::Object(&RESOURCE_POLICY_RULE))),
            Presence::Optional,
            "requests for objects",
        ),
        field(
            "nonResourceRules",
            FieldKind::List(List::of(&FieldKind::Object(&NON_RESOURCE_POLICY_RULE))),
            Presence::Optional,
            "requests for paths",
        ),
    ],
};

static SUBJECT: TypeDescriptor = TypeDescriptor {
    name: "Subject",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "some users",
    atomic: false,
    fields: &[
        field("kind", FieldKind::String, Presence::Optional, "Group").required(),
        field("group", FieldKind::Object(&GROUP_SUBJECT), Presence::Optional, "the group"),
    ],
};

static GROUP_SUBJECT: TypeDescriptor = TypeDescriptor {
    name: "GroupSubject",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "a group",
    atomic: false,
    fields: &[field("name", FieldKind::String, Presence::Optional, "its name; * means all").required()],
};

static RESOURCE_POLICY_RULE: TypeDescriptor = TypeDescriptor {
    name: "ResourcePolicyRule",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "requests for objects; * means all",
    atomic: false,
    fields: &[
        field("verbs", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their verbs").required(),
        field("apiGroups", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their API groups")
            .required(),
        field("resources", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their resources")
            .required(),
        field("clusterScope", FieldKind::Bool, Presence::Optional, "whether requests without a namespace match"),
        field("namespaces", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their namespaces"),
    ],
};

static NON_RESOURCE_POLICY_RULE: TypeDescriptor = TypeDescriptor {
    name: "NonResourcePolicyRule",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "requests for paths; * means all",
    atomic: false,
    fields: &[
        field("verbs", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their verbs").required(),
        field("nonResourceURLs", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "their paths")
            .required(),
    ],
};

/// The concurrency limit of a priority level in one daemon; read-only.
pub static PRIORITY_LEVEL_CONFIGURATION: TypeDescriptor = TypeDescriptor {
    name: "PriorityLevelConfiguration",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "how many requests of one kind a daemon works on; read-only",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&PRIORITY_LEVEL_CONFIGURATION_SPEC), Presence::Optional, "its limits"),
    ],
};

static PRIORITY_LEVEL_CONFIGURATION_SPEC: TypeDescriptor = TypeDescriptor {
    name: "PriorityLevelConfigurationSpec",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "the limits of a level",
    atomic: false,
    fields: &[
        field("type", FieldKind::String, Presence::Optional, "Exempt or Limited").required(),
        field("limited", FieldKind::Object(&LIMITED_PRIORITY_LEVEL_CONFIGURATION), Presence::Optional, "the limits"),
    ],
};

static LIMITED_PRIORITY_LEVEL_CONFIGURATION: TypeDescriptor = TypeDescriptor {
    name: "LimitedPriorityLevelConfiguration",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "seats and queues",
    atomic: false,
    fields: &[
        field("nominalConcurrencyShares", FieldKind::Int32, Presence::Optional, "requests at work in one daemon"),
        field("limitResponse", FieldKind::Object(&LIMIT_RESPONSE), Presence::Optional, "what happens to further ones"),
        field("lendablePercent", FieldKind::Int32, Presence::Optional, "seats that other levels may use"),
        field("borrowingLimitPercent", FieldKind::Int32, Presence::Optional, "seats of other levels that it may use"),
    ],
};

static LIMIT_RESPONSE: TypeDescriptor = TypeDescriptor {
    name: "LimitResponse",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "what happens to a request without a seat",
    atomic: false,
    fields: &[
        field("type", FieldKind::String, Presence::Optional, "Queue").required(),
        field("queuing", FieldKind::Object(&QUEUING_CONFIGURATION), Presence::Optional, "the queues"),
    ],
};

static QUEUING_CONFIGURATION: TypeDescriptor = TypeDescriptor {
    name: "QueuingConfiguration",
    package: "io.k8s.api.flowcontrol.v1",
    go_package: "v1",
    doc: "each user has a queue of his own in each workspace",
    atomic: false,
    fields: &[
        field("handSize", FieldKind::Int32, Presence::Optional, "queues of one user"),
        field(
            "queueLengthLimit",
            FieldKind::Int32,
            Presence::Optional,
            "requests that wait in it; further ones get 429",
        ),
    ],
};
