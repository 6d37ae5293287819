//! Fields that the server sets: defaults for those that a client omits, and those that only the server may write.
//!
//! The functions for each kind are upstream's `SetDefaults_*` and strategies, and are listed in the table of kinds.
//! [`for_create`] and [`for_update`] are the common steps of upstream's `rest.BeforeCreate` and `rest.BeforeUpdate`.

pub mod account_token;
pub(crate) mod admission;
pub mod certificate;
pub(crate) mod limit_range;
pub(crate) mod rbac;

use serde_json::{Map, Value};

use crate::decode::written_field;
use crate::kind::{Kind, Subresource};
use crate::metadata::{self, set_field};
use crate::value::Lookup;

/// Label that every namespace carries with its own name.
pub const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Applies the kind's defaults. Run it after decoding, on every object that a client sends or a patch produces.
pub fn defaults(kind: &Kind, object: &mut Value) {
    (kind.rules.default)(object);
}

/// Prepares a new object for storage: clears the fields that clients cannot set, and sets the server's. The caller sets
/// those that need a clock or randomness (`uid`, `creationTimestamp`, a generated name).
pub fn for_create(kind: &Kind, object: &mut Value) {
    if let Some(metadata) = metadata::of_mut(object) {
        metadata::wipe_system_fields(metadata);
        if kind.generation {
            set_field(metadata, "generation", Value::from(1));
        }
    }
    let dropped =
        kind.keeps.iter().find(|(part, _)| *part == Subresource::Object).map_or(&[][..], |(_, fields)| *fields);
    if kind.subresources.contains(&Subresource::Status) && dropped.contains(&"status") {
        reset(kind, object, "status", None);
    }
    (kind.rules.create)(object);
}

/// Prepares an updated object for storage: resets the fields that a write to `part` cannot change, and increments the
/// generation if the desired state changed. Copies an absent `uid` from the stored object, and leaves a wrong one for
/// validation.
pub fn for_update(kind: &Kind, part: Subresource, object: &mut Value, old: &Value) {
    let kept = kind.keeps.iter().find(|(of, _)| *of == part).map_or(&[][..], |(_, fields)| *fields);
    if part == Subresource::Status && kind.schema().is_some() {
        keep_all_but_status(object, old);
    }
    for field in kept {
        if *field == "metadata" {
            keep_metadata(object, old);
        } else {
            reset(kind, object, field, old.get(field));
        }
    }
    keep_system_fields(object, old);
    (kind.rules.update)(object, old, part);
    if kind.generation {
        let step = i64::from(part != Subresource::Status && wanted_differs(kind, object, old));
        // A stored generation may have any value if it came from a backup or a manual edit.
        let generation = metadata::generation(old).saturating_add(step);
        if let (Some(metadata), true) = (metadata::of_mut(object), generation > 0) {
            set_field(metadata, "generation", Value::from(generation));
        }
    }
}

/// A namespace carries its name as a label.
pub(crate) fn namespace(object: &mut Value) {
    let name = metadata::name(object).to_owned();
    if !name.is_empty()
        && let Some(metadata) = metadata::of_mut(object)
        && let Some(labels) = child(metadata, "labels")
    {
        set_sorted(labels, NAMESPACE_NAME_LABEL, Value::String(name));
    }
    if let Some(status) = object.as_object_mut().and_then(|object| child(object, "status")) {
        status.entry("phase").or_insert_with(|| Value::from("Active"));
    }
}

/// A new namespace is `Active` and has the `kubernetes` finalizer, which delays its deletion until it is empty.
pub(crate) fn namespace_create(object: &mut Value) {
    let Some(map) = object.as_object_mut() else { return };
    map.insert("status".to_owned(), serde_json::json!({"phase": "Active"}));
    if let Some(Value::Array(finalizers)) =
        child(map, "spec").map(|spec| spec.entry("finalizers").or_insert_with(|| Value::Array(Vec::new())))
        && !finalizers.iter().any(|finalizer| finalizer == "kubernetes")
    {
        finalizers.push(Value::from("kubernetes"));
    }
    namespace(object);
}

/// An update cannot remove the name label.
pub(crate) fn namespace_update(object: &mut Value, _: &Value, _: Subresource) {
    namespace(object);
}

/// Coordinated leader election is off, as upstream by default. So a Lease cannot begin to use its fields.
pub(crate) fn lease_update(object: &mut Value, old: &Value, _: Subresource) {
    for field in ["strategy", "preferredHolder"] {
        if let (Some(Value::Object(spec)), None) = (object.get_mut("spec"), old["spec"].get(field)) {
            spec.shift_remove(field);
        }
    }
}

/// As in an update.
pub(crate) fn lease_create(object: &mut Value) {
    lease_update(object, &Value::Null, Subresource::Object);
}

/// The lists that may be empty and are never omitted. Upstream stores them as protobuf, and so returns null for `[]`.
pub(crate) fn null_lists(object: &mut Value) {
    for path in ["/rules", "/spec/limits"] {
        if let Some(list) = object.pointer_mut(path).filter(|list| list.as_array().is_some_and(Vec::is_empty)) {
            *list = Value::Null;
        }
    }
}

/// As at creation.
pub(crate) fn null_lists_update(object: &mut Value, _: &Value, _: Subresource) {
    null_lists(object);
}

/// Merges `stringData` into `data`, and defaults the type to `Opaque`.
pub(crate) fn secret(object: &mut Value) {
    let Some(map) = object.as_object_mut() else { return };
    if let Some(Value::Object(texts)) = map.shift_remove("stringData")
        && !texts.is_empty()
    {
        let data = map.entry("data").or_insert_with(|| Value::Object(Map::new()));
        if let Some(data) = data.as_object_mut() {
            for (key, text) in texts {
                let bytes = text.as_str().unwrap_or_default().as_bytes();
                data.insert(key, Value::String(base64::Engine::encode(&BASE64, bytes)));
            }
            data.sort_keys();
        }
    }
    let secret_type = map.entry("type").or_insert_with(|| Value::String(String::new()));
    if secret_type.as_str().unwrap_or_default().is_empty() {
        *secret_type = Value::from("Opaque");
    }
    reorder(map, &crate::types::core::SECRET);
}

/// A service account names its secrets by name only.
pub(crate) fn service_account_create(object: &mut Value) {
    let Some(secrets) = object.get_mut("secrets").and_then(Value::as_array_mut) else { return };
    for secret in secrets {
        let name = secret.get("name").cloned();
        *secret = Value::Object(name.map(|name| ("name".to_owned(), name)).into_iter().collect());
    }
}

/// As at creation.
pub(crate) fn service_account_update(object: &mut Value, _: &Value, _: Subresource) {
    service_account_create(object);
}

/// A Workspace always has `spec` and `status`, and its phase defaults to `Scheduling`. The API server resolves the
/// type's name, because it knows the parent.
pub(crate) fn workspace(object: &mut Value) {
    let Some(map) = object.as_object_mut() else { return };
    child(map, "spec");
    if let Some(status) = child(map, "status") {
        status.entry("phase").or_insert_with(|| Value::from("Scheduling"));
    }
    reorder(map, &crate::types::kcp::WORKSPACE);
}

/// `defaultChildWorkspaceType` defaults to `root:universal`.
pub(crate) fn workspace_type(object: &mut Value) {
    use crate::types::workspace_type::{WORKSPACE_TYPE, WORKSPACE_TYPE_SPEC};
    let Some(map) = object.as_object_mut() else { return };
    if let Some(spec) = child(map, "spec") {
        spec.entry("defaultChildWorkspaceType")
            .or_insert_with(|| serde_json::json!({"name": "universal", "path": "root"}));
        reorder(spec, &WORKSPACE_TYPE_SPEC);
    }
    reorder(map, &WORKSPACE_TYPE);
}

/// A LogicalCluster always has `spec`, `status` and `spec.directlyDeletable`.
pub(crate) fn logical_cluster(object: &mut Value) {
    let Some(map) = object.as_object_mut() else { return };
    if let Some(spec) = child(map, "spec") {
        spec.entry("directlyDeletable").or_insert(Value::Bool(false));
    }
    if let Some(status) = child(map, "status") {
        status.entry("phase").or_insert_with(|| Value::from("Scheduling"));
    }
    reorder(map, &crate::types::kcp::LOGICAL_CLUSTER);
}

/// Returns the object under this key, and creates it if absent.
fn child<'a>(map: &'a mut Map<String, Value>, key: &str) -> Option<&'a mut Map<String, Value>> {
    let value = map.entry(key).or_insert_with(|| Value::Object(Map::new()));
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    value.as_object_mut()
}

/// Puts an entry into a map whose keys are sorted.
fn set_sorted(map: &mut Map<String, Value>, key: &str, value: Value) {
    let known = map.contains_key(key);
    map.insert(key.to_owned(), value);
    if !known {
        map.sort_keys();
    }
}

/// Sorts the fields of an object into descriptor order.
pub(crate) fn reorder(map: &mut Map<String, Value>, descriptor: &crate::field::TypeDescriptor) {
    let place = |name: &str| descriptor.fields.iter().position(|field| field.name == name);
    let places: Vec<_> = map.keys().map(|name| place(name)).collect();
    if places.is_sorted() {
        return;
    }
    let mut taken = std::mem::take(map);
    for field in descriptor.fields {
        if let Some(value) = taken.shift_remove(field.name) {
            map.insert(field.name.to_owned(), value);
        }
    }
}

/// Restores the stored value of a top-level field. Without a stored value, treats the field as omitted.
fn reset(kind: &Kind, object: &mut Value, field: &str, stored: Option<&Value>) {
    let Some(map) = object.as_object_mut() else { return };
    let known = kind.descriptor().and_then(|descriptor| descriptor.field(field));
    match stored.cloned().or_else(|| written_field(known?, None)) {
        Some(value) => {
            map.insert(field.to_owned(), value);
            match kind.descriptor() {
                Some(descriptor) => reorder(map, descriptor),
                None => map.sort_keys(),
            }
        }
        None => {
            map.shift_remove(field);
        }
    }
}

/// Resets everything except `metadata` and `status`, because a custom resource may have any top-level fields.
fn keep_all_but_status(object: &mut Value, old: &Value) {
    let (Some(new), Some(old)) = (object.as_object_mut(), old.as_object()) else { return };
    new.retain(|key, _| matches!(key.as_str(), "metadata" | "status") || old.contains_key(key));
    for (key, value) in old.iter().filter(|(key, _)| !matches!(key.as_str(), "metadata" | "status")) {
        new.insert(key.clone(), value.clone());
    }
    new.sort_keys();
}

/// Restores the stored metadata, except `resourceVersion` and `managedFields`.
fn keep_metadata(object: &mut Value, old: &Value) {
    let mut kept = metadata::of(old).cloned().unwrap_or_default();
    for field in ["resourceVersion", "managedFields"] {
        match metadata::of(object).and_then(|metadata| metadata.get(field)) {
            Some(value) => set_field(&mut kept, field, value.clone()),
            None => {
                kept.shift_remove(field);
            }
        }
    }
    if let Some(metadata) = metadata::of_mut(object) {
        *metadata = kept;
    }
}

fn keep_system_fields(object: &mut Value, old: &Value) {
    let Some(metadata) = metadata::of_mut(object) else { return };
    let stored = |field: &str| metadata::of(old).and_then(|old| old.field(field)).cloned();
    metadata.shift_remove("selfLink");
    for field in ["generation", "creationTimestamp"] {
        match stored(field) {
            Some(value) => set_field(metadata, field, value),
            None => {
                metadata.shift_remove(field);
            }
        }
    }
    // A requested deletion cannot be cancelled.
    if let Some(value) = stored("deletionTimestamp") {
        set_field(metadata, "deletionTimestamp", value);
    }
    for field in ["uid", "deletionGracePeriodSeconds"] {
        if let (None, Some(value)) = (metadata.field(field), stored(field)) {
            set_field(metadata, field, value);
        }
    }
}

/// Whether the desired state changed: any field except `metadata`, and except `status` if that is a subresource.
fn wanted_differs(kind: &Kind, object: &Value, old: &Value) -> bool {
    let (Some(new_map), Some(old_map)) = (object.as_object(), old.as_object()) else { return true };
    let apart = kind.subresources.contains(&Subresource::Status);
    // Writing a custom resource in another version is not a change.
    let counts = |key: &str| !(key == "metadata" || key == "apiVersion" || (apart && key == "status"));
    let wanted = |map: &'_ Map<String, Value>| map.keys().filter(|key| counts(key)).count();
    wanted(new_map) != wanted(old_map)
        || new_map.iter().any(|(key, value)| counts(key) && old_map.field(key) != Some(value))
}

const BASE64: base64::engine::GeneralPurpose = base64::engine::general_purpose::STANDARD;

#[cfg(test)]
mod default_test;
