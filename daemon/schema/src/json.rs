//! JSON text: a reader that the decoder pulls from, and the words for what is wrong with a text.
//!
//! serde_json can read the same language. It is not used here because Kubernetes' clients see three things that it does not
//! give: duplicate keys, the literal of a number of the wrong type, and Go's messages for malformed text. The reader is tested
//! against serde_json on random and mutated input.

mod complaint;
mod reader;

use serde_json::Value;

pub(crate) use complaint::complaint;
pub(crate) use reader::{Duplicates, Malformed, Reader, Token};

/// How many values an object may hold: items of lists, entries of maps, and the fields that are written for each object in
/// it even when they are not given. In memory a value is many times larger than its shortest text, so a limit of bytes
/// alone does not bound memory. Objects that people store are far below; more is refused.
pub(crate) const VALUES_MAX: usize = 100_000;

/// How deep objects and lists may be nested in any text. [`depth_limit`] leaves room below it for managed fields, lists and reviews.
pub const DEPTH_MAX: usize = 256;
/// Managed fields name a field this much deeper than it stands.
const MANAGED_LEVELS: usize = 5;

/// Reads a text that may hold custom resources: they go deeper than serde_json reads, and their large numbers are floats, as in Go.
///
/// # Errors
/// Go's message about malformed text.
pub fn parse(bytes: &[u8]) -> Result<Value, String> {
    let text = crate::decode::untyped::text(bytes);
    let mut reader = Reader::new(&text);
    let read = reader.plain_value().and_then(|value| reader.end().map(|()| value));
    read.map_err(|malformed| crate::decode::words(malformed, &text))
}

/// Levels that an object may have. Built-in kinds stay within the 128 that serde_json reads.
#[must_use]
pub fn depth_limit(kind: &crate::kind::Kind) -> usize {
    if kind.custom().is_some() { 240 } else { 110 }
}

/// Levels of an object. Its managed fields count as the fields that they name, so they make no object too deep.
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
