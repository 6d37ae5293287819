//! The messages of `OpenAPIv3.proto` that this server's documents use. A value that may be a reference is wrapped in a
//! `oneof` message.

use super::{FieldEncoding, Message, PLAIN};

/// `Document`
pub(in super::super) static DOCUMENT: Message = Message {
    fields: &[
        ("openapi", 1, FieldEncoding::Text),
        ("info", 2, FieldEncoding::One(&INFO)),
        ("paths", 4, FieldEncoding::One(&PATHS)),
        ("components", 5, FieldEncoding::One(&COMPONENTS)),
    ],
    extensions: 9,
    ..PLAIN
};

static INFO: Message = Message {
    fields: &[
        ("title", 1, FieldEncoding::Text),
        ("description", 2, FieldEncoding::Text),
        ("version", 6, FieldEncoding::Text),
    ],
    extensions: 7,
    ..PLAIN
};

static PATHS: Message = Message { entries: Some((1, FieldEncoding::One(&PATH_ITEM))), extensions: 2, ..PLAIN };

static COMPONENTS: Message =
    Message { fields: &[("schemas", 1, FieldEncoding::One(&SCHEMAS))], extensions: 10, ..PLAIN };

/// `SchemasOrReferences`, and `Properties`, which has the same form.
static SCHEMAS: Message = Message { entries: Some((1, FieldEncoding::One(&SCHEMA))), ..PLAIN };

static PATH_ITEM: Message = Message {
    fields: &[
        ("$ref", 1, FieldEncoding::Text),
        ("summary", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("get", 4, FieldEncoding::One(&OPERATION)),
        ("put", 5, FieldEncoding::One(&OPERATION)),
        ("post", 6, FieldEncoding::One(&OPERATION)),
        ("delete", 7, FieldEncoding::One(&OPERATION)),
        ("options", 8, FieldEncoding::One(&OPERATION)),
        ("head", 9, FieldEncoding::One(&OPERATION)),
        ("patch", 10, FieldEncoding::One(&OPERATION)),
        ("parameters", 13, FieldEncoding::Each(&PARAMETER)),
    ],
    extensions: 14,
    ..PLAIN
};

static OPERATION: Message = Message {
    fields: &[
        ("tags", 1, FieldEncoding::Texts),
        ("summary", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("externalDocs", 4, FieldEncoding::One(&EXTERNAL_DOCS)),
        ("operationId", 5, FieldEncoding::Text),
        ("parameters", 6, FieldEncoding::Each(&PARAMETER)),
        ("requestBody", 7, FieldEncoding::One(&REQUEST_BODY)),
        ("responses", 8, FieldEncoding::One(&RESPONSES)),
        ("deprecated", 10, FieldEncoding::Bool),
    ],
    extensions: 13,
    ..PLAIN
};

static PARAMETER: Message = Message {
    fields: &[
        ("name", 1, FieldEncoding::Text),
        ("in", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("required", 4, FieldEncoding::Bool),
        ("deprecated", 5, FieldEncoding::Bool),
        ("allowEmptyValue", 6, FieldEncoding::Bool),
        ("schema", 10, FieldEncoding::One(&SCHEMA)),
    ],
    extensions: 14,
    path: &[1],
    ..PLAIN
};

static REQUEST_BODY: Message = Message {
    fields: &[
        ("description", 1, FieldEncoding::Text),
        ("content", 2, FieldEncoding::One(&MEDIA_TYPES)),
        ("required", 3, FieldEncoding::Bool),
    ],
    extensions: 4,
    path: &[1],
    ..PLAIN
};

static RESPONSES: Message = Message {
    fields: &[("default", 1, FieldEncoding::One(&RESPONSE))],
    entries: Some((2, FieldEncoding::One(&RESPONSE))),
    extensions: 3,
    ..PLAIN
};

static RESPONSE: Message = Message {
    fields: &[("description", 1, FieldEncoding::Text), ("content", 3, FieldEncoding::One(&MEDIA_TYPES))],
    extensions: 5,
    path: &[1],
    ..PLAIN
};

static MEDIA_TYPES: Message = Message { entries: Some((1, FieldEncoding::One(&MEDIA_TYPE))), ..PLAIN };

static MEDIA_TYPE: Message = Message { fields: &[("schema", 1, FieldEncoding::One(&SCHEMA))], extensions: 5, ..PLAIN };

/// `SchemaOrReference`
static SCHEMA: Message = Message {
    fields: &SCHEMA_FIELDS,
    extensions: 36,
    path: &[1],
    instead: |schema| schema.contains_key("$ref").then_some(&REFERENCE),
    ..PLAIN
};

/// `Schema`, where no reference is allowed.
static NOT: Message = Message { fields: &SCHEMA_FIELDS, extensions: 36, ..PLAIN };

static SCHEMA_FIELDS: [(&str, u32, FieldEncoding); 33] = [
    ("nullable", 1, FieldEncoding::Bool),
    ("readOnly", 3, FieldEncoding::Bool),
    ("writeOnly", 4, FieldEncoding::Bool),
    ("externalDocs", 6, FieldEncoding::One(&EXTERNAL_DOCS)),
    ("example", 7, FieldEncoding::Any),
    ("deprecated", 8, FieldEncoding::Bool),
    ("title", 9, FieldEncoding::Text),
    ("multipleOf", 10, FieldEncoding::Double),
    ("maximum", 11, FieldEncoding::Double),
    ("exclusiveMaximum", 12, FieldEncoding::Bool),
    ("minimum", 13, FieldEncoding::Double),
    ("exclusiveMinimum", 14, FieldEncoding::Bool),
    ("maxLength", 15, FieldEncoding::Int),
    ("minLength", 16, FieldEncoding::Int),
    ("pattern", 17, FieldEncoding::Text),
    ("maxItems", 18, FieldEncoding::Int),
    ("minItems", 19, FieldEncoding::Int),
    ("uniqueItems", 20, FieldEncoding::Bool),
    ("maxProperties", 21, FieldEncoding::Int),
    ("minProperties", 22, FieldEncoding::Int),
    ("required", 23, FieldEncoding::Texts),
    ("enum", 24, FieldEncoding::Anys),
    ("type", 25, FieldEncoding::Text),
    ("allOf", 26, FieldEncoding::Each(&SCHEMA)),
    ("oneOf", 27, FieldEncoding::Each(&SCHEMA)),
    ("anyOf", 28, FieldEncoding::Each(&SCHEMA)),
    ("not", 29, FieldEncoding::One(&NOT)),
    ("items", 30, FieldEncoding::Wrapped(&FieldEncoding::One(&SCHEMA))),
    ("properties", 31, FieldEncoding::One(&SCHEMAS)),
    ("additionalProperties", 32, FieldEncoding::BoolOr(&SCHEMA)),
    ("default", 33, FieldEncoding::Default),
    ("description", 34, FieldEncoding::Text),
    ("format", 35, FieldEncoding::Text),
];

static REFERENCE: Message = Message {
    fields: &[
        ("$ref", 1, FieldEncoding::Text),
        ("summary", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
    ],
    path: &[2],
    ..PLAIN
};

static EXTERNAL_DOCS: Message = Message {
    fields: &[("description", 1, FieldEncoding::Text), ("url", 2, FieldEncoding::Text)],
    extensions: 3,
    ..PLAIN
};
