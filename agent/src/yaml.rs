//! Reads YAML so that kubectl would find the same values in it.

use std::io::{self, Read};

use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

/// Size limit of one file.
pub const BYTES_MAX: usize = 64 << 20;
const DEPTH_MAX: usize = 250;

/// Reads a file as UTF-8, or as UTF-16 if it has a byte order mark.
///
/// # Errors
/// It cannot be read, is too long, or is no text.
pub fn read_text(file: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {} MiB", BYTES_MAX >> 20)));
    }
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&rest.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>()).ok()
    };
    let text = match bytes.as_slice() {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => str::from_utf8(rest).ok().map(str::to_owned),
    };
    text.ok_or_else(|| io::Error::other("it is no text: save it as UTF-8"))
}

/// Parses the non-empty documents of a text.
///
/// # Errors
/// It is no YAML. The message quotes no input, because a line can hold credentials.
pub fn documents(text: &str, duplicate_keys: DuplicateKeyPolicy) -> Result<Vec<Value>, String> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX, max_documents: 100_000, max_nodes: 10_000_000, max_events: 20_000_000,
            enforce_alias_anchor_ratio: false,
        },
        duplicate_keys: duplicate_keys,
        legacy_octal_numbers: true,
        with_snippet: false,
    };
    let documents: Vec<Value> = serde_saphyr::from_str_multiple_with_options(text, options).or_else(|error| {
        // JSON objects may follow each other without a separator.
        let stream = serde_json::Deserializer::from_str(text).into_iter().collect::<Result<Vec<_>, _>>();
        stream.ok().filter(|stream| stream.len() > 1).ok_or_else(|| error.to_string())
    })?;
    Ok(documents.into_iter().filter(|document| !document.is_null()).collect())
}
