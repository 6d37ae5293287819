//! YAML: converts request bodies to JSON, and encodes responses for clients that ask for `application/yaml`.
//!
//! Reading has the semantics of upstream's `sigs.k8s.io/yaml`, which is YAML 1.1: see `resolve.rs`. Alias expansion and
//! nesting depth are bounded.
//!
//! Writing produces block style. Any string that is not certainly a plain word is double-quoted, with JSON's escapes
//! plus escapes for all characters that YAML forbids. So every YAML parser yields the original JSON.

mod build;
mod object;
mod plain;
mod problem;
mod resolve;
mod tree;

use std::borrow::Cow;

use bytes::Bytes;
use serde_json::Value;

use crate::status::ApiError;
use build::Builder;
pub use object::{applied, applied_duplicates, as_json, object};
use problem::Problem;
use tree::Tree;

/// A longer key is written after a `?`: parsers look only 1,024 characters ahead for the colon.
const IMPLICIT_KEY_BYTES_MAX: usize = 1000;

/// Only a few tokens fit between two of these.
const PUNCTUATION: &[u8] = b",:[]{}-?&*!\n\r";

/// A YAML document as JSON.
#[derive(Debug, Clone, PartialEq)]
pub struct YamlDocument {
    /// The value; null for an empty text.
    pub value: Value,
    /// A strict parser's messages about duplicate keys: `line 3: key "a" already set in map`.
    pub duplicates: Vec<String>,
}

impl YamlDocument {
    /// The duplicates as upstream's strict reader words them.
    pub fn complaint(&self) -> Option<String> {
        let lines = self.duplicates.join("\n  ");
        (!self.duplicates.is_empty()).then(|| format!("yaml: unmarshal errors:\n  {lines}"))
    }
}

/// Parses the first document of a text. For a duplicate key, the last value wins.
///
/// # Errors
/// The text is not YAML, cannot be represented as JSON, or exceeds a limit.
pub fn to_json(body: &[u8]) -> Result<YamlDocument, Problem> {
    // Fast path: nearly every body is JSON, which is also YAML. Anything else goes through the YAML parser.
    if let Some(value) = plain::json(body) {
        return Ok(YamlDocument { value, duplicates: Vec::new() });
    }
    let text = readable(body)?;
    // The scanner queues all tokens of a collection in brackets before it yields the first, so they are counted ahead.
    problem::reserve(text.bytes().filter(|byte| PUNCTUATION.contains(byte)).count())?;
    let Some((tree, root)) = Tree::read(&text)? else {
        return Ok(YamlDocument { value: Value::Null, duplicates: Vec::new() });
    };
    let mut builder = Builder::new(&tree);
    let value = builder.value(root)?;
    Ok(YamlDocument { value, duplicates: builder.duplicates() })
}

/// Decodes the text, and rejects characters that YAML forbids.
fn readable(body: &[u8]) -> Result<Cow<'_, str>, Problem> {
    let text: Cow<'_, str> = match body {
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes)?.into(),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes)?.into(),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            std::str::from_utf8(rest).or(Err(Problem::new("invalid leading UTF-8 octet")))?.into()
        }
    };
    if text.chars().all(is_allowed) { Ok(text) } else { Err(Problem::new("control characters are not allowed")) }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Problem> {
    let (pairs, []) = bytes.as_chunks() else { return Err(Problem::new("incomplete UTF-16 character")) };
    char::decode_utf16(pairs.iter().copied().map(unit))
        .collect::<Result<_, _>>()
        .or(Err(Problem::new("incomplete UTF-16 surrogate pair")))
}

/// Whether a YAML document may contain the character unescaped (`c-printable`, without the byte-order mark).
fn is_allowed(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{fefe}' | '\u{ff00}'..='\u{fffd}' | '\u{10000}'..)
}

/// Encodes a JSON document as YAML.
///
/// # Errors
/// The bytes are not JSON, which never happens for this server's responses.
pub fn from_json(json: &[u8]) -> Result<Bytes, ApiError> {
    let value: Value = serde_json::from_slice(json)
        .or_else(|_too_deep| hanse_schema::json::parse(json))
        .map_err(|error| ApiError::Internal(format!("an answer is not JSON and cannot be shown as YAML: {error}")))?;
    let mut text = String::with_capacity(json.len() + json.len() / 4);
    block(&mut text, &value, 0);
    Ok(Bytes::from(text))
}

/// Writes the value and a line feed, indented by `depth` levels. A nested block starts on its own line, or after the
/// dash in a list. The JSON parser bounds the depth.
fn block(text: &mut String, value: &Value, depth: usize) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (position, (key, value)) in map.iter().enumerate() {
                if position > 0 {
                    indent(text, depth);
                }
                let start = text.len();
                scalar(text, key);
                if text.len() - start > IMPLICIT_KEY_BYTES_MAX {
                    text.insert_str(start, "? ");
                    text.push('\n');
                    indent(text, depth);
                }
                text.push(':');
                nested(text, value, depth);
            }
        }
        Value::Array(list) if !list.is_empty() => {
            for (position, value) in list.iter().enumerate() {
                if position > 0 {
                    indent(text, depth);
                }
                text.push_str("- ");
                block(text, value, depth + 1);
            }
        }
        Value::String(string) => {
            scalar(text, string);
            text.push('\n');
        }
        // Empty containers, numbers, booleans and null are written as in JSON.
        other => {
            text.push_str(&other.to_string());
            text.push('\n');
        }
    }
}

/// Writes the value after a key: on the same line, or as a block on the following lines.
fn nested(text: &mut String, value: &Value, depth: usize) {
    let steps = match value {
        Value::Object(map) if !map.is_empty() => Some(depth + 1),
        // As upstream, a list is not indented relative to its key.
        Value::Array(list) if !list.is_empty() => Some(depth),
        _ => None,
    };
    match steps {
        Some(steps) => {
            text.push('\n');
            indent(text, steps);
            block(text, value, steps);
        }
        None => {
            text.push(' ');
            block(text, value, depth);
        }
    }
}

fn indent(text: &mut String, depth: usize) {
    text.extend(std::iter::repeat_n("  ", depth));
}

fn scalar(text: &mut String, string: &str) {
    if is_plain(string) {
        text.push_str(string);
    } else {
        for c in Value::from(string).to_string().chars() {
            // Escape the characters that JSON allows unescaped, but YAML forbids or treats as line breaks.
            if is_allowed(c) && !matches!(c, '\u{85}' | '\u{2028}' | '\u{2029}') {
                text.push(c);
            } else {
                text.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
        }
    }
}

/// Whether a string needs no quotes: it starts with a letter, contains only letters, digits and `-_./`, and is not a
/// YAML keyword.
fn is_plain(string: &str) -> bool {
    const WORDS: [&str; 11] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null", "nan", "inf"];
    let bytes = string.as_bytes();
    bytes.first().is_some_and(u8::is_ascii_alphabetic)
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(byte))
        && !WORDS.iter().any(|word| string.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod yaml_test;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::from_json;

    #[test]
    fn json_is_shown_in_block_style() {
        let value = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "data": {"a b": "two\nlines", "no": "true", "empty": "", "n": "1e3", "url": "https://x"},
            "list": [1, "a", {"b": [{"c": null}], "d": {}}, [], [["x"]]],
            "ok": true,
        });
        let expected = r#"apiVersion: v1
kind: ConfigMap
data:
  "a b": "two\nlines"
  "no": "true"
  empty: ""
  "n": "1e3"
  url: "https://x"
list:
- 1
- a
- b:
  - c: null
  d: {}
- []
- - - x
ok: true
"#;
        assert_eq!(from_json(value.to_string().as_bytes()).unwrap(), expected);
        assert!(from_json(b"{").is_err());
    }

    #[test]
    fn a_long_key_is_read_back() {
        let long = "k".repeat(2000);
        let value = json!({&long: [{&long: {&long: 1, "a": 2}}], "b": 3});
        assert_eq!(super::to_json(&from_json(value.to_string().as_bytes()).unwrap()).unwrap().value, value);
    }

    #[test]
    fn what_yaml_forbids_or_takes_for_the_end_of_a_line_is_escaped() {
        let value = json!(["\u{7f}\u{9e}\u{85}\u{2028}\u{feff}\u{ffff}", "\u{1}", "ü 船 \u{1f6a2}"]);
        let text = from_json(value.to_string().as_bytes()).unwrap();
        assert_eq!(text, "- \"\\u007f\\u009e\\u0085\\u2028\\ufeff\\uffff\"\n- \"\\u0001\"\n- \"ü 船 \u{1f6a2}\"\n");
        assert_eq!(super::to_json(&text).unwrap().value, value);
    }
}
