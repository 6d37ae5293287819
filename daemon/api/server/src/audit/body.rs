//! Decodes request and response bodies for audit events, and withholds those with secrets.

use hanse_schema::kinds::by_plural;
use hanse_schema::protobuf;
use serde_json::Value;

use hanse_api_http::request::ResourcePath;
use hanse_api_http::yaml;

/// Whether bodies at this path hold secrets. Error messages may quote them, too.
pub(super) fn is_secret(path: &ResourcePath) -> bool {
    matches!(&*path.resource, "secrets" | "tokenreviews") || path.subresource.as_deref() == Some("token")
}

/// A body as JSON. `None` for one that is unreadable, or a secret that was sent to the wrong path.
pub(super) fn shown(path: &ResourcePath, bytes: &[u8]) -> Option<Value> {
    let value = decoded(path, bytes)?;
    let is_secret =
        matches!(value["kind"].as_str(), Some("Secret" | "SecretList" | "List" | "TokenReview" | "TokenRequest"));
    (!is_secret && (value.is_object() || value.is_array())).then_some(value)
}

/// The name of the object in a body.
pub(super) fn name(path: &ResourcePath, bytes: &[u8]) -> Option<Value> {
    decoded(path, bytes)?.pointer("/metadata/name").cloned()
}

fn decoded(path: &ResourcePath, bytes: &[u8]) -> Option<Value> {
    if bytes.starts_with(b"k8s\0") {
        protobuf::decode(by_plural(&path.group, &path.version, &path.resource)?, bytes).ok()
    } else {
        hanse_schema::json::parse(bytes).ok().or_else(|| yaml::to_json(bytes).ok().map(|read| read.value))
    }
}

/// Removes `managedFields` from an object, or from the items of a list.
pub(super) fn remove_managed_fields(value: &mut Value) {
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.shift_remove("managedFields");
    }
    value.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten().for_each(remove_managed_fields);
}
