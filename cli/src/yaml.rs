//! Reads and writes YAML so that kubectl would find the same values in it.

pub(crate) use hanse_agent::yaml::{documents, read_text};
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

use crate::output::is_printable;

/// Serializes a value as YAML. Returns `None` if the result would not parse to the same value, or has unprintable
/// characters. The caller then writes JSON, which is valid YAML.
pub(crate) fn written(value: &Value) -> Option<String> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    let text = serde_saphyr::to_string_with_options(value, options).ok()?;
    let is_same = documents(&text, DuplicateKeyPolicy::Error).is_ok_and(|read| read == std::slice::from_ref(value));
    (is_same && text.chars().all(is_printable)).then_some(text)
}
