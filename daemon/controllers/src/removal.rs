//! Deletes an object as the API server does: at once, or by setting `deletionTimestamp` if it has finalizers.

use std::sync::Arc;

use hanse_schema::crd::status;
use hanse_schema::metadata::{self, FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::object::Object;
use serde_json::Value;

use crate::batch::Batch;
use crate::namespace::{mark_terminating, spec_finalizers};
use crate::object::{Condition, begin_deletion, draft, set_list, written_time};
use crate::reference::CUSTOM_RESOURCE_DEFINITIONS;

/// The `propagationPolicy` of a deletion: its effect on the object's dependents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Propagation {
    /// They are deleted after it.
    Background,
    /// They are deleted before it.
    Foreground,
    /// They are kept.
    Orphan,
}

/// Deletes an object, provided that it is unchanged since `seen`. `value` is the object, possibly with changes to write
/// as well. Returns true if the object is removed, and false if it waits for finalizers.
pub(crate) fn remove(
    (key, seen): (&Key, &Arc<Object>),
    mut value: Value,
    propagation: Propagation,
    batch: &mut Batch,
    wall_ms: u64,
) -> bool {
    let mut finalizers: Vec<String> = metadata::finalizers(&value).map(str::to_owned).collect();
    finalizers.retain(|finalizer| finalizer != FINALIZER_FOREGROUND && finalizer != FINALIZER_ORPHAN);
    match propagation {
        Propagation::Background => {}
        Propagation::Foreground => finalizers.push(FINALIZER_FOREGROUND.to_owned()),
        Propagation::Orphan => finalizers.push(FINALIZER_ORPHAN.to_owned()),
    }
    set_list(&mut value, "finalizers", finalizers.into_iter().map(Value::from).collect());
    if key.resource() == CUSTOM_RESOURCE_DEFINITIONS && !metadata::is_deleting(&value) {
        status::begin_deletion(&mut value, &written_time(wall_ms));
    }
    let keeps = key.resource() == NAMESPACES && !spec_finalizers(&value).is_empty();
    if metadata::finalizers(&value).next().is_none() && !keeps {
        batch.delete(key, seen);
        return true;
    }
    begin_deletion(&mut value, wall_ms);
    if key.resource() == NAMESPACES {
        mark_terminating(&mut value);
    }
    batch.replace(key, seen, draft(&value));
    false
}

/// Removes a finalizer, and deletes the object if it is being deleted and this was the last one. Returns whether the
/// object had the finalizer.
pub(crate) fn release(key: &Key, seen: &Arc<Object>, mut value: Value, finalizer: &str, batch: &mut Batch) -> bool {
    let mut finalizers: Vec<String> = metadata::finalizers(&value).map(str::to_owned).collect();
    let listed = finalizers.len();
    finalizers.retain(|other| other != finalizer);
    if finalizers.len() == listed {
        return false;
    }
    let keeps = key.resource() == NAMESPACES && !spec_finalizers(&value).is_empty();
    if finalizers.is_empty() && metadata::is_deleting(&value) && !keeps {
        batch.delete(key, seen);
    } else {
        set_list(&mut value, "finalizers", finalizers.into_iter().map(Value::from).collect());
        batch.replace(key, seen, draft(&value));
    }
    true
}

/// The `Terminating` condition of a CRD.
pub(crate) fn terminating(status: &'static str, reason: &'static str, message: &str) -> Condition {
    Condition { kind: "Terminating", status, severity: None, reason, message: message.to_owned() }
}
