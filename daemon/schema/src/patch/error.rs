//! The errors that all types of patches share.

use serde_json::Value;

/// The reason that a patch is rejected, always a client error. `Display` gives the complete message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    /// Not a patch of this type: 400 `BadRequest`.
    #[error("{0}")]
    Malformed(String),
    /// More operations than are allowed: 413 `RequestEntityTooLarge`.
    #[error("{0}")]
    TooLarge(String),
    /// The patch does not fit the object: 422 with an empty reason, as upstream.
    #[error("{0}")]
    Inapplicable(String),
}

/// The error message for a patch that is not a JSON object.
pub(super) fn not_an_object(patch: &Value) -> String {
    let found = match patch {
        Value::Null | Value::Object(_) => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
    };
    format!("json: cannot unmarshal {found} into Go value of type map[string]interface {{}}")
}
