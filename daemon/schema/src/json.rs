//! JSON parsing: a pull reader for the decoder, and Go's syntax error messages.
//!
//! Kubernetes clients observe three things that serde_json does not provide: duplicate keys, the literal of a number of
//! the wrong type, and Go's messages for malformed text. Tests compare the reader with serde_json on random and mutated
//! input.

mod complaint;
mod reader;

use std::borrow::Cow;

use serde_json::Value;

use complaint::complaint;
pub(crate) use reader::{Duplicates, Malformed, Reader, Token};

/// Maximum number of values in an object: list items, map entries, and the fields that are always written for each
/// nested object. A value in memory is many times larger than its shortest text, so a byte limit alone does not bound
/// memory. Real objects are far below the limit; larger ones are rejected.
pub(crate) const VALUES_MAX: usize = 100_000;
/// The error message for more than [`VALUES_MAX`] values.
pub(crate) const TOO_MANY_VALUES: &str = "exceeded max number of values";

/// Maximum nesting depth of any JSON text. [`crate::kind::Kind::depth_limit`] is lower, to leave room for managed
/// fields, lists and reviews.
pub const DEPTH_MAX: usize = 256;
/// The levels by which a field's entry in `managedFields` is deeper than the field.
const MANAGED_LEVELS: usize = 5;

/// Parses JSON that may contain custom resources. They may nest deeper than serde_json allows, and their large numbers
/// are floats, as in Go.
///
/// # Errors
/// The JSON is malformed. The message is Go's.
pub fn parse(bytes: &[u8]) -> Result<Value, String> {
    let text = lossy(bytes);
    let mut reader = Reader::new(&text);
    let read = reader.plain_value().and_then(|value| reader.end().map(|()| value));
    read.map_err(|malformed| words(malformed, &text))
}

/// The text of a body. Go replaces invalid UTF-8 instead of rejecting it.
pub(crate) fn lossy(body: &[u8]) -> Cow<'_, str> {
    // The strict check is faster: it reads a machine word at a time, and the lossy one a byte.
    std::str::from_utf8(body).map_or_else(|_| String::from_utf8_lossy(body), Cow::Borrowed)
}

/// The error message for a text that cannot be read.
pub(crate) fn words(malformed: Malformed, text: &str) -> String {
    match malformed {
        Malformed::Deep => "exceeded max depth".to_owned(),
        Malformed::Large => TOO_MANY_VALUES.to_owned(),
        Malformed::Syntax => complaint(text.as_bytes()),
        Malformed::Overflow => {
            let mut words = text.split(|c: char| c.is_ascii_whitespace() || "[]{}:,".contains(c));
            let literal = words.find(|word| word.parse().is_ok_and(f64::is_infinite)).unwrap_or_default();
            format!("json: cannot unmarshal number {literal} into Go value of type float64")
        }
    }
}

/// The depth of an object. Managed fields count as deep as the fields that they refer to, so they never push an object
/// over the limit.
#[must_use]
pub fn object_depth(object: &Value) -> usize {
    let of = |(name, value): (&String, &Value)| {
        depth(value).saturating_sub(if name == "metadata" { MANAGED_LEVELS } else { 0 })
    };
    1 + object.as_object().into_iter().flatten().map(of).max().unwrap_or(0)
}

pub(crate) fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(map) => 1 + map.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}
