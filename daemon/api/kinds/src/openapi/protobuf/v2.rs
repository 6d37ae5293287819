//! The messages of `OpenAPIv2.proto` that this server's documents use.

use serde_json::Value;

use super::{FieldEncoding, Message, PLAIN};

/// `Info`
pub(in super::super) static INFO: Message = Message {
    fields: &[
        ("title", 1, FieldEncoding::Text),
        ("version", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
    ],
    extensions: 7,
    ..PLAIN
};

/// `PathItem`
pub(in super::super) static PATH_ITEM: Message = Message {
    fields: &[
        ("$ref", 1, FieldEncoding::Text),
        ("get", 2, FieldEncoding::One(&OPERATION)),
        ("put", 3, FieldEncoding::One(&OPERATION)),
        ("post", 4, FieldEncoding::One(&OPERATION)),
        ("delete", 5, FieldEncoding::One(&OPERATION)),
        ("options", 6, FieldEncoding::One(&OPERATION)),
        ("head", 7, FieldEncoding::One(&OPERATION)),
        ("patch", 8, FieldEncoding::One(&OPERATION)),
        ("parameters", 9, FieldEncoding::Each(&PARAMETER)),
    ],
    extensions: 10,
    ..PLAIN
};

static OPERATION: Message = Message {
    fields: &[
        ("tags", 1, FieldEncoding::Texts),
        ("summary", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("externalDocs", 4, FieldEncoding::One(&EXTERNAL_DOCS)),
        ("operationId", 5, FieldEncoding::Text),
        ("produces", 6, FieldEncoding::Texts),
        ("consumes", 7, FieldEncoding::Texts),
        ("parameters", 8, FieldEncoding::Each(&PARAMETER)),
        ("responses", 9, FieldEncoding::One(&RESPONSES)),
        ("schemes", 10, FieldEncoding::Texts),
        ("deprecated", 11, FieldEncoding::Bool),
    ],
    extensions: 13,
    ..PLAIN
};

/// `ParametersItem`: the parameter's `in` field selects the message.
static PARAMETER: Message = Message {
    instead: |parameter| match parameter.get("in").and_then(Value::as_str) {
        Some("body") => Some(&BODY_PARAMETER),
        Some("path") => Some(&PATH_PARAMETER),
        _ => Some(&QUERY_PARAMETER),
    },
    ..PLAIN
};

static BODY_PARAMETER: Message = Message {
    fields: &[
        ("description", 1, FieldEncoding::Text),
        ("name", 2, FieldEncoding::Text),
        ("in", 3, FieldEncoding::Text),
        ("required", 4, FieldEncoding::Bool),
        ("schema", 5, FieldEncoding::One(&SCHEMA)),
    ],
    extensions: 6,
    path: &[1, 1],
    ..PLAIN
};

static QUERY_PARAMETER: Message = Message {
    fields: &[
        ("required", 1, FieldEncoding::Bool),
        ("in", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("name", 4, FieldEncoding::Text),
        ("type", 6, FieldEncoding::Text),
        ("format", 7, FieldEncoding::Text),
        ("default", 10, FieldEncoding::Any),
        ("uniqueItems", 20, FieldEncoding::Bool),
    ],
    extensions: 23,
    path: &[1, 2, 3],
    ..PLAIN
};

static PATH_PARAMETER: Message = Message {
    fields: &[
        ("required", 1, FieldEncoding::Bool),
        ("in", 2, FieldEncoding::Text),
        ("description", 3, FieldEncoding::Text),
        ("name", 4, FieldEncoding::Text),
        ("type", 5, FieldEncoding::Text),
        ("format", 6, FieldEncoding::Text),
        ("default", 9, FieldEncoding::Any),
        ("uniqueItems", 19, FieldEncoding::Bool),
    ],
    extensions: 22,
    path: &[1, 2, 4],
    ..PLAIN
};

static RESPONSES: Message = Message { entries: Some((1, FieldEncoding::One(&RESPONSE))), extensions: 2, ..PLAIN };

static RESPONSE: Message = Message {
    fields: &[
        ("description", 1, FieldEncoding::Text),
        ("schema", 2, FieldEncoding::Wrapped(&FieldEncoding::One(&SCHEMA))),
    ],
    extensions: 5,
    path: &[1],
    ..PLAIN
};

/// `Schema`
pub(in super::super) static SCHEMA: Message = Message {
    fields: &[
        ("$ref", 1, FieldEncoding::Text),
        ("format", 2, FieldEncoding::Text),
        ("title", 3, FieldEncoding::Text),
        ("description", 4, FieldEncoding::Text),
        ("default", 5, FieldEncoding::Any),
        ("multipleOf", 6, FieldEncoding::Double),
        ("maximum", 7, FieldEncoding::Double),
        ("exclusiveMaximum", 8, FieldEncoding::Bool),
        ("minimum", 9, FieldEncoding::Double),
        ("exclusiveMinimum", 10, FieldEncoding::Bool),
        ("maxLength", 11, FieldEncoding::Int),
        ("minLength", 12, FieldEncoding::Int),
        ("pattern", 13, FieldEncoding::Text),
        ("maxItems", 14, FieldEncoding::Int),
        ("minItems", 15, FieldEncoding::Int),
        ("uniqueItems", 16, FieldEncoding::Bool),
        ("maxProperties", 17, FieldEncoding::Int),
        ("minProperties", 18, FieldEncoding::Int),
        ("required", 19, FieldEncoding::Texts),
        ("enum", 20, FieldEncoding::Anys),
        ("additionalProperties", 21, FieldEncoding::BoolOr(&SCHEMA)),
        ("type", 22, FieldEncoding::Types),
        ("items", 23, FieldEncoding::Wrapped(&FieldEncoding::One(&SCHEMA))),
        ("allOf", 24, FieldEncoding::Each(&SCHEMA)),
        ("properties", 25, FieldEncoding::One(&PROPERTIES)),
        ("discriminator", 26, FieldEncoding::Text),
        ("readOnly", 27, FieldEncoding::Bool),
        ("externalDocs", 29, FieldEncoding::One(&EXTERNAL_DOCS)),
        ("example", 30, FieldEncoding::Any),
    ],
    extensions: 31,
    ..PLAIN
};

static PROPERTIES: Message = Message { entries: Some((1, FieldEncoding::One(&SCHEMA))), ..PLAIN };

static EXTERNAL_DOCS: Message = Message {
    fields: &[("description", 1, FieldEncoding::Text), ("url", 2, FieldEncoding::Text)],
    extensions: 3,
    ..PLAIN
};
