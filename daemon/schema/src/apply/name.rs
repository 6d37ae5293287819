//! Names of managers.

use serde_json::Value;

use crate::cause::{Cause, is_printable};
use crate::value::Lookup;

/// Returns a request's manager name: the `fieldManager` parameter, or else the `User-Agent` up to the first slash,
/// without unprintable characters and truncated to [`NAME_BYTES_MAX`].
#[must_use]
pub fn manager(parameter: &str, user_agent: &str) -> String {
    if !parameter.is_empty() {
        return parameter.to_owned();
    }
    let mut name = String::new();
    for c in user_agent.split('/').next().unwrap_or_default().chars().filter(|c| is_printable(*c)) {
        if name.len() + c.len_utf8() > NAME_BYTES_MAX {
            break;
        }
        name.push(c);
    }
    name
}

/// Validates the manager name at path `field`.
pub fn validate(name: &str, field: &str, causes: &mut Vec<Cause>) {
    if name.len() > NAME_BYTES_MAX {
        causes.push(Cause::too_long(field, NAME_BYTES_MAX));
    }
    for (at, c) in name.char_indices().filter(|(_, c)| !is_printable(*c)) {
        causes.push(Cause::invalid(
            field,
            name,
            format!("invalid character U+{:04X} (at position {at})", u32::from(c)),
        ));
        if causes.len() >= CAUSES_MAX {
            return;
        }
    }
}

/// Validates `metadata.managedFields` of an object before it is stored.
pub fn validate_entries(object: &Value, causes: &mut Vec<Cause>) {
    let entries =
        object.field("metadata").and_then(|metadata| metadata.field("managedFields")).and_then(Value::as_array);
    for (index, entry) in entries.into_iter().flatten().enumerate() {
        if causes.len() >= CAUSES_MAX {
            return;
        }
        let at = |name: &str| format!("metadata.managedFields[{index}].{name}");
        let text = |name: &str| entry.field(name).and_then(Value::as_str).unwrap_or_default();
        let operation = text("operation");
        if !matches!(operation, "Apply" | "Update") {
            causes.push(Cause::invalid(at("operation"), operation, "must be `Apply` or `Update`"));
        }
        let fields_type = text("fieldsType");
        if !matches!(fields_type, "" | "FieldsV1") {
            causes.push(Cause::invalid(at("fieldsType"), fields_type, "must be `FieldsV1`"));
        }
        let manager = text("manager");
        if manager.len() > NAME_BYTES_MAX || !manager.chars().all(is_printable) {
            validate(manager, &at("manager"), causes);
        }
        if text("subresource").len() > SUBRESOURCE_BYTES_MAX {
            causes.push(Cause::too_long(at("subresource"), SUBRESOURCE_BYTES_MAX));
        }
    }
}

/// Maximum length of a manager name.
pub const NAME_BYTES_MAX: usize = 128;

/// Maximum length of a subresource name.
const SUBRESOURCE_BYTES_MAX: usize = 256;

/// Validation of one object stops at this many causes.
const CAUSES_MAX: usize = 100;
