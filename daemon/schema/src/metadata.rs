//! Accessors for object metadata. The checks are in [`validation`].

pub mod validation;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::types::meta::OBJECT_META;
use crate::value::Lookup;

/// Annotations of one object may have this many bytes together, keys included.
pub const ANNOTATIONS_BYTES_MAX: usize = 256 * 1024;
/// The finalizer that makes dependents lose their owner.
pub const FINALIZER_ORPHAN: &str = "orphan";
/// The finalizer that makes an object wait for its dependents.
pub const FINALIZER_FOREGROUND: &str = "foregroundDeletion";

/// The metadata of an object.
#[must_use]
pub fn of(object: &Value) -> Option<&Map<String, Value>> {
    object.field("metadata").and_then(Value::as_object)
}

/// Returns the metadata of an object, and creates it if absent. Returns `None` only if the value is not an object.
pub fn of_mut(object: &mut Value) -> Option<&mut Map<String, Value>> {
    if of(object).is_none() {
        object.as_object_mut()?.insert("metadata".to_owned(), Value::Object(Map::new()));
    }
    object.field_mut("metadata")?.as_object_mut()
}

/// The text in this field of the metadata, empty when there is none.
#[must_use]
pub fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    of(object).and_then(|metadata| metadata.field(field)).and_then(Value::as_str).unwrap_or_default()
}

/// `metadata.name`, empty when there is none.
#[must_use]
pub fn name(object: &Value) -> &str {
    text(object, "name")
}

/// `metadata.namespace`, empty when there is none.
#[must_use]
pub fn namespace(object: &Value) -> &str {
    text(object, "namespace")
}

/// `metadata.generateName`, empty when there is none.
#[must_use]
pub fn generate_name(object: &Value) -> &str {
    text(object, "generateName")
}

/// `metadata.uid`, empty when there is none.
#[must_use]
pub fn uid(object: &Value) -> &str {
    text(object, "uid")
}

/// `metadata.resourceVersion`, empty when there is none.
#[must_use]
pub fn resource_version(object: &Value) -> &str {
    text(object, "resourceVersion")
}

/// `metadata.generation`, 0 when there is none.
#[must_use]
pub fn generation(object: &Value) -> i64 {
    of(object).and_then(|metadata| metadata.field("generation")).and_then(Value::as_i64).unwrap_or(0)
}

/// `metadata.labels`.
#[must_use]
pub fn labels(object: &Value) -> Option<&Map<String, Value>> {
    of(object)?.field("labels")?.as_object()
}

/// The value of a label.
#[must_use]
pub fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    labels(object)?.field(key)?.as_str()
}

/// `metadata.annotations`.
#[must_use]
pub fn annotations(object: &Value) -> Option<&Map<String, Value>> {
    of(object)?.field("annotations")?.as_object()
}

/// The value of an annotation.
#[must_use]
pub fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    annotations(object)?.field(key)?.as_str()
}

/// `metadata.finalizers`.
pub fn finalizers(object: &Value) -> impl Iterator<Item = &str> {
    texts(of(object).and_then(|metadata| metadata.field("finalizers")))
}

/// `metadata.ownerReferences`.
#[must_use]
pub fn owner_references(object: &Value) -> &[Value] {
    items(of(object).and_then(|metadata| metadata.field("ownerReferences")))
}

/// Whether `deletionTimestamp` is set.
#[must_use]
pub fn is_deleting(object: &Value) -> bool {
    of(object).and_then(|metadata| metadata.field("deletionTimestamp")).is_some_and(Value::is_string)
}

/// Sets a metadata field at its position in [`OBJECT_META`], so that equal metadata have equal bytes.
pub fn set_field(metadata: &mut Map<String, Value>, field: &str, value: Value) {
    if let Some(old) = metadata.field_mut(field) {
        *old = value;
        return;
    }
    let fields = OBJECT_META.fields;
    let place = |name: &str| fields.iter().position(|known| known.name == name).unwrap_or(fields.len());
    let own = place(field);
    let index = metadata.keys().position(|name| place(name) > own).unwrap_or(metadata.len());
    metadata.shift_insert(index, field.to_owned(), value);
}

/// Removes a metadata field. The others keep their order.
pub fn remove_field(object: &mut Value, field: &str) {
    if let Some(metadata) = of_mut(object) {
        metadata.shift_remove(field);
    }
}

/// Removes a `resourceVersion` of `"0"`: upstream parses it as a number, and 0 means unset.
pub fn drop_zero_version(object: &mut Value) {
    if resource_version(object) == "0" {
        remove_field(object, "resourceVersion");
    }
}

/// Removes duplicate owner references and returns their uids. The object must be in canonical form, so that equal
/// references have equal bytes.
pub fn single_owners(object: &mut Value) -> Vec<String> {
    let (mut seen, mut twice) = (BTreeSet::new(), Vec::new());
    let owners = object.field_mut("metadata").and_then(|metadata| metadata.field_mut("ownerReferences"));
    if let Some(Value::Array(owners)) = owners {
        owners.retain(|owner| {
            let is_first = seen.insert(owner.to_string());
            if !is_first {
                twice.push(owner["uid"].as_str().unwrap_or_default().to_owned());
            }
            is_first
        });
    }
    twice
}

/// Removes the fields that only the server may set from a new object.
pub fn wipe_system_fields(metadata: &mut Map<String, Value>) {
    for field in ["uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] {
        metadata.shift_remove(field);
    }
}

/// Marks an object as terminating; its finalizers keep it in the store. `now` must be a time in canonical form. Does
/// nothing if the object is already terminating.
pub fn begin_deletion(object: &mut Value, now: &str) {
    if is_deleting(object) {
        return;
    }
    let generation = generation(object);
    let Some(metadata) = of_mut(object) else { return };
    set_field(metadata, "deletionTimestamp", Value::from(now));
    set_field(metadata, "deletionGracePeriodSeconds", Value::from(0));
    if generation > 0 {
        set_field(metadata, "generation", Value::from(generation.saturating_add(1)));
    }
}

fn items(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(crate) fn texts(value: Option<&Value>) -> impl Iterator<Item = &str> {
    items(value).iter().filter_map(Value::as_str)
}

pub(crate) const IS_IMMUTABLE: &str = "field is immutable";
/// Name of the only LogicalCluster in a logical cluster.
pub const LOGICAL_CLUSTER_NAME: &str = "cluster";

/// Sets an annotation, or removes it.
pub(crate) fn annotate(object: &mut Value, key: &str, value: Option<Value>) {
    let mut annotations = annotations(object).cloned().unwrap_or_default();
    if annotations.shift_remove(key).is_none() && value.is_none() {
        return;
    }
    annotations.extend(value.map(|value| (key.to_owned(), value)));
    annotations.sort_keys();
    if annotations.is_empty() {
        remove_field(object, "annotations");
    } else if let Some(metadata) = of_mut(object) {
        set_field(metadata, "annotations", annotations.into());
    }
}

#[cfg(test)]
mod metadata_test;
