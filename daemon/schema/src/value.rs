//! Lenient accessors for JSON values whose shape is expected but not guaranteed.

use serde_json::Value;

/// The items of a JSON list; empty for any other value.
#[must_use]
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A JSON string; empty for any other value.
#[must_use]
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The strings of a JSON list.
#[must_use]
pub fn texts(list: &Value) -> Vec<String> {
    items(list).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}
