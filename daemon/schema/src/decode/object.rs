//! Decodes an object of any served kind: by its descriptor if it is built in, and by its schema otherwise.

use serde_json::Value;

use super::{DecodeError, Decoded, FieldValidation, decode_typed};
use crate::kind::{Kind, Shape};
use crate::structural;

/// Decodes an object that was sent to an endpoint of this kind.
///
/// # Errors
/// The body is malformed, has a value of the wrong type, is of another kind or version, or fails strict field
/// validation.
pub fn decode(kind: &Kind, body: &[u8], validation: FieldValidation) -> Result<Decoded, DecodeError> {
    match &kind.shape {
        Shape::Typed(descriptor) => decode_typed(kind, descriptor, body, validation),
        Shape::Structural(custom) => structural::decode::decode(kind, &custom.schema, body, validation),
    }
}

/// Restores the canonical form of a patched object, with the checks of [`decode`].
///
/// # Errors
/// The same as for [`decode`].
pub fn redecode(kind: &Kind, patched: &Value, validation: FieldValidation) -> Result<Decoded, DecodeError> {
    decode(kind, patched.to_string().as_bytes(), validation)
}
