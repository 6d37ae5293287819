//! `APIResourceSchema` and `APIConversion` of `apis.kcp.io/v1alpha1`.

use crate::field::{FieldKind, JsonType, List, Presence, TypeDescriptor, field};
use crate::types::crd::resource::{
    CUSTOM_RESOURCE_COLUMN_DEFINITION, CUSTOM_RESOURCE_CONVERSION, CUSTOM_RESOURCE_DEFINITION_NAMES,
    CUSTOM_RESOURCE_SUBRESOURCES, SELECTABLE_FIELD,
};
use crate::types::meta::OBJECT_META;

/// Defines a resource for exports; named PREFIX.PLURAL.GROUP.
pub static API_RESOURCE_SCHEMA: TypeDescriptor = TypeDescriptor {
    name: "APIResourceSchema",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "defines a resource for exports; named PREFIX.PLURAL.GROUP",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&API_RESOURCE_SCHEMA_SPEC), Presence::Optional, "the resource; immutable"),
    ],
};

static API_RESOURCE_SCHEMA_SPEC: TypeDescriptor = TypeDescriptor {
    name: "APIResourceSchemaSpec",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "a resource, as a CustomResourceDefinition has it",
    atomic: false,
    fields: &[
        field("group", FieldKind::String, Presence::Optional, "API group").required(),
        field(
            "names",
            FieldKind::Object(&CUSTOM_RESOURCE_DEFINITION_NAMES),
            Presence::Optional,
            "names of the resource and the kind",
        )
        .required(),
        field("scope", FieldKind::String, Presence::Optional, "Namespaced or Cluster").required(),
        field(
            "versions",
            FieldKind::List(List::of(&FieldKind::Object(&API_RESOURCE_VERSION))),
            Presence::Optional,
            "its versions",
        )
        .required(),
        field("nameValidation", FieldKind::String, Presence::Optional, "DNS1123Subdomain or PathSegmentName"),
        field(
            "conversion",
            FieldKind::Object(&CUSTOM_RESOURCE_CONVERSION),
            Presence::Optional,
            "how objects are converted where there is no APIConversion",
        ),
    ],
};

static API_RESOURCE_VERSION: TypeDescriptor = TypeDescriptor {
    name: "APIResourceVersion",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "a version of an exported resource",
    atomic: false,
    fields: &[
        field("name", FieldKind::String, Presence::Optional, "name of the version").required(),
        field("served", FieldKind::Bool, Presence::Optional, "whether it is served").required(),
        field("storage", FieldKind::Bool, Presence::Optional, "whether objects are stored in it").required(),
        field("deprecated", FieldKind::Bool, Presence::Optional, "whether clients are warned"),
        field("deprecationWarning", FieldKind::String, Presence::Optional, "the warning"),
        field("schema", FieldKind::Json(JsonType::Extension), Presence::Optional, "the OpenAPI schema of its objects")
            .required(),
        field(
            "subresources",
            FieldKind::Object(&CUSTOM_RESOURCE_SUBRESOURCES),
            Presence::Optional,
            "parts that are written apart",
        ),
        field(
            "additionalPrinterColumns",
            FieldKind::List(List::of(&FieldKind::Object(&CUSTOM_RESOURCE_COLUMN_DEFINITION))),
            Presence::Optional,
            "columns that kubectl get prints",
        ),
        field(
            "selectableFields",
            FieldKind::List(List::of(&FieldKind::Object(&SELECTABLE_FIELD))),
            Presence::Optional,
            "fields that selectors can ask for",
        ),
    ],
};

/// Converts between the versions of the APIResourceSchema of the same name.
pub static API_CONVERSION: TypeDescriptor = TypeDescriptor {
    name: "APIConversion",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "converts between the versions of the APIResourceSchema of the same name",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&API_CONVERSION_SPEC), Presence::Optional, "the rules").required(),
    ],
};

static API_CONVERSION_SPEC: TypeDescriptor = TypeDescriptor {
    name: "APIConversionSpec",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "rules for pairs of versions",
    atomic: false,
    fields: &[field(
        "conversions",
        FieldKind::List(List::of(&FieldKind::Object(&API_VERSION_CONVERSION))),
        Presence::Optional,
        "one for each direction",
    )
    .required()],
};

static API_VERSION_CONVERSION: TypeDescriptor = TypeDescriptor {
    name: "APIVersionConversion",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "rules for one direction",
    atomic: false,
    fields: &[
        field("from", FieldKind::String, Presence::Optional, "the version that an object has").required(),
        field("to", FieldKind::String, Presence::Optional, "the version that it gets").required(),
        field(
            "rules",
            FieldKind::List(List::of(&FieldKind::Object(&API_CONVERSION_RULE))),
            Presence::Optional,
            "fields that differ; the others are copied",
        )
        .required(),
        field(
            "preserve",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "fields that an annotation keeps for the way back",
        ),
    ],
};

static API_CONVERSION_RULE: TypeDescriptor = TypeDescriptor {
    name: "APIConversionRule",
    package: "io.kcp.apis.v1alpha1",
    go_package: "v1alpha1",
    doc: "moves one field",
    atomic: false,
    fields: &[
        field("field", FieldKind::String, Presence::Optional, "where it is, such as .spec.name").required(),
        field("destination", FieldKind::String, Presence::Optional, "where it goes").required(),
        field(
            "transformation",
            FieldKind::String,
            Presence::Optional,
            "a CEL expression of self that gives its new value",
        ),
    ],
};
