//! Checks that a stored object is compatible with a new schema of its APIExport.

use std::sync::Arc;

use serde_json::Value;

use crate::cause::aggregate;
use crate::kind::Kind;
use crate::structural::{decode, object};
use crate::value::text;

/// Returns the reason that the object would be invalid by a new CRD, if any. It could still be read, and updated where
/// that leaves its invalid fields alone. `kinds` are the kinds that the CRD serves.
#[must_use]
pub fn invalidates(kinds: &[Arc<Kind>], stored: &Value) -> Option<String> {
    let kind = kinds.first()?;
    let version = kind.custom()?.version(text(&stored["apiVersion"]))?;
    let mut read = stored.clone();
    decode::restore(&mut read, &version.schema);
    read["apiVersion"] = kind.api_version().into();
    let causes = object::create(kind, &version.schema, &read);
    (!causes.is_empty()).then(|| aggregate(&causes))
}

/// Returns the reason that a new CRD would lose the object or one of its fields, if any.
#[must_use]
pub fn breaks(kinds: &[Arc<Kind>], stored: &Value) -> Option<String> {
    let Some((kind, custom)) = kinds.first().and_then(|kind| Some((kind, kind.custom()?))) else {
        return Some("no version would be served".to_owned());
    };
    if stored["kind"] != *kind.kind || kind.namespaced == crate::metadata::namespace(stored).is_empty() {
        return Some("its kind or scope would change".to_owned());
    }
    let own = text(&stored["apiVersion"]);
    let Some(version) = custom.version(own) else { return Some(format!("it is stored in {own}, which would go")) };
    let mut read = stored.clone();
    decode::restore(&mut read, &version.schema);
    if let Some(field) = lost(stored, &read) {
        return Some(format!("{field} would be dropped"));
    }
    if custom.conversion.is_some() {
        return None;
    }
    let unreadable = kinds.iter().find_map(|kind| custom.rules.convert(&mut read.clone(), &kind.api_version()).err());
    // Simulates a round trip: the next write converts the object to the storage version, and a read converts it back.
    for version in [custom.version(&custom.storage_version)?, version] {
        if let Err(why) = custom.rules.convert(&mut read, &version.api_version) {
            return Some(why);
        }
        decode::restore(&mut read, &version.schema);
    }
    read["metadata"] = stored["metadata"].clone();
    let unconverted = |field| {
        format!("{field} would be lost in {}: an APIConversion must move or preserve it", custom.storage_version)
    };
    unreadable.or_else(|| lost(stored, &read).map(unconverted))
}

/// The path of a field that `after` lacks. The decoder has bounded the depth.
fn lost(before: &Value, after: &Value) -> Option<String> {
    match before {
        Value::Null => None,
        _ if after.is_null() => Some(String::new()),
        Value::Object(fields) => {
            fields.iter().find_map(|(name, value)| Some(format!(".{name}{}", lost(value, &after[name])?)))
        }
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(at, item)| Some(format!("[{at}]{}", lost(item, &after[at])?)))
        }
        _ => None,
    }
}
