//! Encodes OpenAPI documents as JSON or protobuf.

use std::collections::BTreeSet;

use bytes::Bytes;
use hanse_schema::openapi::v2::Share;
use serde_json::{Map, Value, json};

use super::protobuf::{self, FieldEncoding as Field, put_bytes};
use super::{Encoding, JSON, PROTOBUF_V2, PROTOBUF_V3};
use crate::document::Document;
use hanse_api_http::version;

/// Encodes a v3 document.
pub(super) fn v3(document: &Value, hash: &str, form: Encoding) -> Document {
    let (content_type, bytes) = match (form, document) {
        (Encoding::Protobuf, Value::Object(document)) => (PROTOBUF_V3, protobuf::v3::DOCUMENT.written(document).into()),
        _ => (JSON, Bytes::from(document.to_string())),
    };
    Document::named(content_type, hash, bytes)
}

/// Joins v3 documents of one group version as JSON. Of schemas with the same name, the first wins.
pub(super) fn v3_json(documents: impl Iterator<Item = Value>, hash: &str) -> Document {
    let entries = |value: &mut Value| value.as_object_mut().map(std::mem::take).unwrap_or_default();
    let (mut start, mut names, mut parts) = (String::new(), BTreeSet::new(), Parts::default());
    for mut document in documents {
        start = format!(r#"{{"openapi":{},"info":{},"paths":{{"#, document["openapi"], document["info"]);
        let mut schemas = entries(&mut document["components"]["schemas"]);
        schemas.retain(|name, _| names.insert(name.clone()));
        parts.add_json(entries(&mut document["paths"]), schemas);
    }
    let bytes =
        [start.as_bytes(), &parts.paths, br#"},"components":{"schemas":{"#, &parts.definitions, b"}}}"].concat();
    Document::named(JSON, hash, Bytes::from(bytes))
}

/// Builds the v2 document by concatenating the contributions of all group versions. Of schemas with the same name, the
/// first wins.
pub(super) fn v2(shares: impl Iterator<Item = Option<Share>>, hash: &str, form: Encoding) -> Document {
    let version = format!("v{}.{}.0", version::KUBERNETES_MAJOR, version::KUBERNETES_MINOR);
    let info = json!({"title": "Kubernetes", "version": version});
    let mut names = BTreeSet::new();
    let mut parts = Parts::default();
    for share in shares.flatten() {
        let definitions = share.definitions.into_iter().filter(|(name, _)| names.insert(name.clone())).collect();
        match form {
            Encoding::Json => parts.add_json(share.paths, definitions),
            Encoding::Protobuf => parts.add_protobuf(share.paths, definitions),
        }
    }
    let (content_type, bytes) = match form {
        Encoding::Json => (JSON, parts.json(&info)),
        Encoding::Protobuf => (PROTOBUF_V2, parts.protobuf(&info)),
    };
    Document::named(content_type, hash, Bytes::from(bytes))
}

/// The encoded paths and definitions of a document under construction.
#[derive(Default)]
struct Parts {
    paths: Vec<u8>,
    definitions: Vec<u8>,
}

impl Parts {
    fn add_json(&mut self, paths: Map<String, Value>, definitions: Map<String, Value>) {
        for (part, entries) in [(&mut self.paths, paths), (&mut self.definitions, definitions)] {
            for (key, value) in entries {
                let comma = if part.is_empty() { "" } else { "," };
                part.extend_from_slice(format!("{comma}{}:{value}", Value::from(key)).as_bytes());
            }
        }
    }

    fn add_protobuf(&mut self, paths: Map<String, Value>, definitions: Map<String, Value>) {
        for (path, item) in paths {
            protobuf::named(2, &path, Field::One(&protobuf::v2::PATH_ITEM), &item, &mut self.paths);
        }
        for (name, schema) in definitions {
            protobuf::named(1, &name, Field::One(&protobuf::v2::SCHEMA), &schema, &mut self.definitions);
        }
    }

    fn json(self, info: &Value) -> Vec<u8> {
        let start = format!(r#"{{"swagger":"2.0","info":{info},"paths":{{"#);
        [start.as_bytes(), &self.paths, br#"},"definitions":{"#, &self.definitions, b"}}"].concat()
    }

    fn protobuf(self, info: &Value) -> Vec<u8> {
        let mut document = Vec::with_capacity(self.paths.len() + self.definitions.len() + 64);
        put_bytes(1, b"2.0", &mut document);
        if let Value::Object(info) = info {
            put_bytes(2, &protobuf::v2::INFO.written(info), &mut document);
        }
        put_bytes(8, &self.paths, &mut document);
        put_bytes(9, &self.definitions, &mut document);
        document
    }
}
