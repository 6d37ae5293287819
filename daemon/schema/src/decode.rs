//! Decodes a request body into an object in canonical form. The entry point is [`object::decode`].
//!
//! One pass over the text, driven by the kind's descriptors, checks types and drops unknown fields. The result has its
//! fields in descriptor order, its map keys sorted, and zero values omitted or written as upstream does. Equal objects
//! therefore have equal bytes. Error messages are those of Kubernetes' decoders (`sigs.k8s.io/json` and the API
//! server's `transformDecodeError`), because kubectl prints them.
//!
//! If a scalar or list field occurs twice, the last occurrence wins. Repeated objects and maps are merged, as in Go.

mod base64;
mod decoder;
mod number;
pub mod object;
pub(crate) mod untyped;
pub(crate) mod zero;

use serde_json::{Map, Value};

use crate::cause::quote;
use crate::field::TypeDescriptor;
use crate::json::{Duplicates, Malformed, Reader, lossy, words};
use crate::kind::Kind;

pub(crate) use base64::decoded_len;
use decoder::Decoder;
pub(crate) use number::canonical_json;
pub use number::canonical_number;
pub(crate) use zero::{build, written_field, zero};

/// The handling of unknown and duplicate fields (KEP-2885).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum FieldValidation {
    /// Reports nothing.
    Ignore,
    /// Returns a warning for each. The default.
    #[default]
    Warn,
    /// Rejects the object.
    Strict,
}

/// A decoded request body.
#[derive(Clone, Debug, PartialEq)]
pub struct Decoded {
    /// The object, in canonical form, with its `kind` and `apiVersion`.
    pub value: Value,
    /// Texts for `Warning` headers; at most 100.
    pub warnings: Vec<String>,
}

/// The reason that a body is rejected, always a client error. The response is 400 `BadRequest`, or 422 `Invalid` if the
/// object results from a patch. `Display` gives the complete message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Not a JSON object, or nested too deep.
    #[error("{0}")]
    Malformed(String),
    /// A value has the wrong type.
    #[error("{what}: {why}")]
    Mistyped {
        /// The start of the message, which names the kind that was sent.
        what: String,
        /// Go's message about the value.
        why: String,
    },
    /// An object of another kind or version than the endpoint's.
    #[error("{0}")]
    Mismatched(String),
    /// Unknown or duplicate fields, in a strict request.
    #[error("{what}: {why}")]
    Strict {
        /// The start of the message, which names the kind that was sent.
        what: String,
        /// The list of these fields.
        why: String,
    },
}

impl DecodeError {
    /// The message without the prefix about the sent object, for objects that result from a patch.
    #[must_use]
    pub fn why(&self) -> &str {
        match self {
            Self::Malformed(why) | Self::Mismatched(why) | Self::Mistyped { why, .. } | Self::Strict { why, .. } => why,
        }
    }
}

fn decode_typed(
    kind: &Kind,
    descriptor: &'static TypeDescriptor,
    body: &[u8],
    validation: FieldValidation,
) -> Result<Decoded, DecodeError> {
    let text = lossy(body);
    let mut decoder = Decoder::new(Reader::new(&text), validation);
    let mut slots = match decoder.root(descriptor) {
        Ok(slots) => slots,
        Err(malformed) => return Err(malformed_json(&kind.kind, &text, malformed)),
    };
    let Some(slots) = &mut slots else { return Err(not_an_object(&kind.kind, &text)) };
    if let Some(why) = decoder.unidentified() {
        return Err(DecodeError::Malformed(unidentified(&kind.kind, &text, &why)));
    }
    let identity = Identity::of(kind, descriptor, slots);
    if let Some(mistyped) = decoder.mistyped() {
        return Err(DecodeError::Mistyped { what: identity.prefix(kind), why: mistyped });
    }
    identity.agree(kind)?;
    let complaints = decoder.complaints();
    if validation == FieldValidation::Strict && !complaints.is_empty() {
        let why = format!("strict decoding error: {}", complaints.join(", "));
        return Err(DecodeError::Strict { what: identity.prefix(kind), why });
    }
    Ok(Decoded { value: Value::Object(build(descriptor, slots)), warnings: complaints })
}

/// Decodes an object of a type that is not a served kind, such as `DeleteOptions`. Ignores `kind` and `apiVersion`, and
/// drops unknown fields. An empty body is an empty object.
///
/// # Errors
/// The body is malformed, or has a value of the wrong type.
pub fn decode_type(descriptor: &'static TypeDescriptor, body: &[u8]) -> Result<Value, DecodeError> {
    let text = lossy(body);
    if text.trim_ascii().is_empty() {
        return Ok(Value::Object(Map::new()));
    }
    let mut decoder = Decoder::new(Reader::new(&text), FieldValidation::Ignore);
    let mut slots = decoder.root(descriptor).map_err(|malformed| malformed_json(descriptor.name, &text, malformed))?;
    let Some(slots) = &mut slots else { return Err(not_an_object(descriptor.name, &text)) };
    match decoder.mistyped() {
        Some(why) => Err(DecodeError::Mistyped { what: in_version(descriptor.name, "v1", descriptor.name), why }),
        None => Ok(Value::Object(build(descriptor, slots))),
    }
}

/// Parses any JSON, such as a patch. Returns the value and the paths of duplicate keys.
///
/// # Errors
/// The JSON is malformed. The message is Go's.
pub(crate) fn parse(body: &[u8]) -> Result<(Value, Vec<String>), String> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let mut duplicates = Duplicates::default();
    let value = reader.value(&mut duplicates).and_then(|value| reader.end().map(|()| value));
    value.map(|value| (value, duplicates.paths)).map_err(|malformed| words(malformed, &text))
}

/// The kind and version that a body declares, or the endpoint's own where it omits them.
pub(crate) struct Identity {
    kind: String,
    api_version: String,
}

impl Identity {
    /// Reads `kind` and `apiVersion`, and fills in the endpoint's where the body omits them.
    pub(crate) fn of(kind: &Kind, descriptor: &TypeDescriptor, slots: &mut [Option<Value>]) -> Self {
        Self {
            kind: fill(descriptor, slots, "kind", &kind.kind),
            api_version: fill(descriptor, slots, "apiVersion", &kind.api_version()),
        }
    }

    /// The prefix of error messages about the content.
    pub(crate) fn prefix(&self, kind: &Kind) -> String {
        in_version(&self.kind, &self.api_version, &kind.kind)
    }

    /// Checks that the body has the kind and version that the endpoint serves.
    pub(crate) fn agree(&self, kind: &Kind) -> Result<(), DecodeError> {
        if self.api_version != kind.api_version() {
            return Err(DecodeError::Mismatched(format!(
                "the API version in the data ({}) does not match the expected API version ({})",
                self.api_version,
                kind.api_version()
            )));
        }
        if self.kind != *kind.kind {
            return Err(DecodeError::Mismatched(format!(
                "{}: the kind in the data ({}) does not match the expected kind ({})",
                self.prefix(kind),
                self.kind,
                kind.kind
            )));
        }
        Ok(())
    }
}

/// Returns the prefix of error messages about the content. It names the version without the group.
#[must_use]
pub fn in_version(sent_kind: &str, api_version: &str, kind: &str) -> String {
    let version = api_version.rsplit('/').next().unwrap_or_default();
    format!("{sent_kind} in version {} cannot be handled as a {kind}", quote(version))
}

/// Sets the field to `own` if the body omits it, and returns the field's value.
fn fill(descriptor: &TypeDescriptor, slots: &mut [Option<Value>], name: &str, own: &str) -> String {
    let index = descriptor.fields.iter().position(|field| field.name == name);
    let Some(slot) = index.and_then(|index| slots.get_mut(index)) else { return own.to_owned() };
    match slot {
        Some(Value::String(text)) if !text.is_empty() => text.clone(),
        _ => {
            *slot = Some(Value::String(own.to_owned()));
            own.to_owned()
        }
    }
}

fn malformed_json(kind: &str, text: &str, malformed: Malformed) -> DecodeError {
    DecodeError::Malformed(unidentified(kind, text, &words(malformed, text)))
}

fn unidentified(kind: &str, text: &str, why: &str) -> String {
    unrecognized(kind, text.as_bytes(), &format!("couldn't get version/kind; json parse error: {why}"))
}

/// The error message for a body whose kind cannot be read.
#[must_use]
pub fn unrecognized(kind: &str, body: &[u8], why: &str) -> String {
    format!("the object provided is unrecognized (must be of type {kind}): {why} ({})", summary(body))
}

fn not_an_object(kind: &str, text: &str) -> DecodeError {
    let found = match text.trim_ascii_start().as_bytes().first() {
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "bool",
        _ => "number",
    };
    let wanted =
        r#"struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }"#;
    let why = format!("json: cannot unmarshal {found} into Go value of type {wanted}");
    DecodeError::Malformed(unidentified(kind, text, &why))
}

/// The beginning of a body for a message: as text when it looks like an object, else in hexadecimal.
fn summary(bytes: &[u8]) -> String {
    let start = bytes.get(..SUMMARY_BYTES).unwrap_or(bytes);
    let dots = if bytes.len() > SUMMARY_BYTES { " ..." } else { "" };
    match bytes.first() {
        None => "<empty>".to_owned(),
        Some(b'{') => format!("{}{dots}", String::from_utf8_lossy(start)),
        Some(_) => start.iter().fold(String::new(), |hex, byte| format!("{hex}{byte:02x}")) + dots,
    }
}

/// Unknown and duplicate fields beyond this many are not listed.
pub(crate) const COMPLAINTS_MAX: usize = 100;
const SUMMARY_BYTES: usize = 30;

#[cfg(test)]
mod decode_test;
