//! Finalizes a namespace that is being deleted: deletes its content, removes the `kubernetes` finalizer, then removes
//! the namespace.
//!
//! Order, conditions and wording are upstream's (k8s.io/kubernetes/pkg/controller/namespace/deletion).

use std::sync::Arc;

use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use serde_json::Value;

use crate::batch::Batch;
use crate::managed::{CONTROLLER_MANAGER, Write};
use crate::object::{Condition, draft, fields_of, parse, set_condition};
use crate::remaining::RemainingObjects;
use crate::task::{Now, Step, Task};

/// The finalizer in a namespace's spec that keeps it until its content is deleted.
pub(crate) const KUBERNETES: &str = "kubernetes";

/// The next step for a namespace.
pub(crate) fn step(state: &State, key: &Key, task: &mut Task, now: Now) -> Step {
    let Some(namespace) = state.get(key).filter(|namespace| namespace.deleting()) else { return Step::Gone };
    let mut batch = task.batch();
    if !task.sweep.ended() {
        let (cluster, after) = (key.cluster(), task.sweep.after());
        let content = state.namespace_content(&cluster, key.name(), after.as_ref());
        task.sweep.slice(state, content, &[], &mut batch, now.wall_ms);
        if !batch.is_empty() {
            return Step::Submit(batch.into_txn(now.wall_ms));
        }
        if !task.sweep.ended() {
            return Step::Again;
        }
    }
    let changed = if task.sweep.remaining().is_empty() {
        finalize(key, namespace, (&mut batch, now.wall_ms))
    } else {
        report(key, namespace, task.sweep.remaining(), &mut batch, now.wall_ms)
    };
    if changed { Step::Submit(batch.into_txn(now.wall_ms)) } else { Step::Rest }
}

/// Removes the finalizer from an empty namespace, or deletes the namespace if it has no other. Returns whether anything
/// changed.
fn finalize(key: &Key, namespace: &Arc<Object>, (batch, wall_ms): (&mut Batch, u64)) -> bool {
    let mut value = parse(&namespace.bytes());
    let mut others = spec_finalizers(&value);
    let listed = others.len();
    others.retain(|finalizer| finalizer != KUBERNETES);
    let kept = metadata::finalizers(&value).next().is_some();
    batch.require(Precondition::NamespaceEmpty(key.cluster(), key.name().to_owned()));
    if others.is_empty() && !kept {
        batch.delete(key, namespace);
        return true;
    }
    let finalized = others.len() != listed;
    set_spec_finalizers(&mut value, others);
    let changed =
        set_conditions(&mut value, &RemainingObjects::default(), wall_ms) | mark_terminating(&mut value) | finalized;
    if changed {
        batch.replace(key, namespace, draft(&with_manager(namespace, value, wall_ms)));
    }
    changed
}

/// Reports the remaining content in the status. Returns whether anything changed.
fn report(key: &Key, namespace: &Arc<Object>, remaining: &RemainingObjects, batch: &mut Batch, wall_ms: u64) -> bool {
    let mut value = parse(&namespace.bytes());
    let changed = set_conditions(&mut value, remaining, wall_ms) | mark_terminating(&mut value);
    if changed {
        batch.replace(key, namespace, draft(&with_manager(namespace, value, wall_ms)));
    }
    changed
}

/// Records this controller as the manager of the status that it has changed.
fn with_manager(stored: &Object, mut value: Value, wall_ms: u64) -> Value {
    let write = Write { resource: ("", NAMESPACES), part: Subresource::Status, manager: CONTROLLER_MANAGER, wall_ms };
    write.update(Some(&parse(&stored.bytes())), &mut value);
    value
}

/// Sets the phase to `Terminating`. Returns whether it changed.
pub(crate) fn mark_terminating(value: &mut Value) -> bool {
    let old = fields_of(value, "status").insert("phase".to_owned(), "Terminating".into());
    old.as_ref().and_then(Value::as_str) != Some("Terminating")
}

/// The finalizers in a namespace's spec.
pub(crate) fn spec_finalizers(value: &Value) -> Vec<String> {
    let list = value["spec"]["finalizers"].as_array().map(Vec::as_slice).unwrap_or_default();
    list.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn set_spec_finalizers(value: &mut Value, finalizers: Vec<String>) {
    let spec = fields_of(value, "spec");
    if finalizers.is_empty() {
        spec.shift_remove("finalizers");
    } else {
        spec.insert("finalizers".to_owned(), finalizers.into());
    }
}

/// Sets all five conditions. Returns whether any changed.
fn set_conditions(value: &mut Value, remaining: &RemainingObjects, wall_ms: u64) -> bool {
    let condition = |kind, failed: Option<(&'static str, String)>, reason, message: &str| match failed {
        Some((reason, message)) => Condition { kind, status: "True", severity: None, reason, message },
        None => Condition { kind, status: "False", severity: None, reason, message: message.to_owned() },
    };
    let resources =
        remaining.resources().map(|list| ("SomeResourcesRemain", format!("Some resources are remaining: {list}")));
    let finalizers = remaining.finalizers().map(|list| {
        ("SomeFinalizersRemain", format!("Some content in the namespace has finalizers remaining: {list}"))
    });
    // The first three cannot fail here: all resources are known, and a deletion is a transaction.
    let conditions = [
        condition(
            "NamespaceDeletionDiscoveryFailure",
            None,
            "ResourcesDiscovered",
            "All resources successfully discovered",
        ),
        condition(
            "NamespaceDeletionGroupVersionParsingFailure",
            None,
            "ParsedGroupVersions",
            "All legacy kube types successfully parsed",
        ),
        condition(
            "NamespaceDeletionContentFailure",
            None,
            "ContentDeleted",
            "All content successfully deleted, may be waiting on finalization",
        ),
        condition("NamespaceContentRemaining", resources, "ContentRemoved", "All content successfully removed"),
        condition(
            "NamespaceFinalizersRemaining",
            finalizers,
            "ContentHasNoFinalizers",
            "All content-preserving finalizers finished",
        ),
    ];
    // Not `any`, which would stop at the first that changes.
    conditions.iter().fold(false, |changed, condition| set_condition(value, condition, wall_ms) | changed)
}
