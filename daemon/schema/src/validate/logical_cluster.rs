//! Validation rules of LogicalCluster.

use serde_json::Value;

use super::{at, text};
use crate::cause::Cause;
use crate::kind::Subresource;
use crate::metadata::texts;

/// All identifying fields of `spec.owner` are required.
pub(crate) fn logical_cluster(object: &Value, causes: &mut Vec<Cause>) {
    if at(object, &["spec", "owner"]).is_some() {
        for field in ["apiVersion", "resource", "name", "cluster", "uid"] {
            if text(object, &["spec", "owner", field]).is_empty() {
                causes.push(Cause::required(format!("spec.owner.{field}"), ""));
            }
        }
    }
}

/// Validates an update: fields set at creation are immutable, initializers and terminators can only be removed, and the
/// phase cannot go back.
pub(crate) fn logical_cluster_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    for field in ["createdBy", "initializers"] {
        let path = ["spec", field];
        if at(object, &path) != at(old, &path) {
            let bad = at(object, &path);
            causes.push(Cause::invalid_value(format!("spec.{field}"), bad, crate::metadata::IS_IMMUTABLE));
        }
    }
    let (phase, old_phase) = (text(object, &["status", "phase"]), text(old, &["status", "phase"]));
    if let (Some(new), Some(stored)) = (rank(phase), rank(old_phase))
        && new < stored
    {
        let detail = format!("cannot transition from \"{old_phase}\" to \"{phase}\"");
        causes.push(Cause::invalid("status.phase", phase, detail));
    }
    // `status.initializers` starts as the list in `spec` when the phase becomes Initializing, and can then only shrink.
    if rank(old_phase) < rank("Initializing") {
        return;
    }
    let path = ["status", "initializers"];
    if texts(at(object, &path)).any(|added| !texts(at(old, &path)).any(|stored| stored == added)) {
        causes.push(Cause::invalid_value("status.initializers", at(object, &path), "must not be added"));
    }
}

/// The position of a phase in the lifecycle. Unavailable and Inactive have none, because they can occur at any time.
fn rank(phase: &str) -> Option<usize> {
    ["Scheduling", "Initializing", "Ready", "Terminating", "Deleting"].iter().position(|known| *known == phase)
}
