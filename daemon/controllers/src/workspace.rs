//! Finalizes workspaces that are being deleted: waits for their terminators, empties their logical cluster, then
//! removes them. Also starts the cascading deletion of their descendants.
//!
//! Each group does this for the logical clusters whose home it is. A workspace with a child in another region waits
//! until the child's home, which sees the same deletion order ([`hanse_store::deletion`]), has deleted the child.
//! Wording is kcp's (pkg/reconciler/core/logicalclusterdeletion).

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::key::{Key, NAMESPACES, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use hanse_store::workspace::WORKSPACES;
use serde_json::{Map, Value};

use crate::batch::Batch;
use crate::namespace::{KUBERNETES, mark_terminating, spec_finalizers};
use crate::object::{Condition, begin_deletion, draft, fields_of, finalizers, parse, set_condition};
use crate::phase::{copy_lists, names, set_phase};
use crate::remaining::RemainingObjects;
use crate::role::CLUSTER_ROLES;
use crate::task::{Now, Step, Task};

/// Group-resource of LogicalCluster objects.
pub(crate) const LOGICAL_CLUSTERS: &str = "logicalclusters.core.kcp.io";
/// The finalizer that keeps a LogicalCluster until its content is deleted.
const LOGICAL_CLUSTER_DELETION: &str = "core.kcp.io/logicalcluster-deletion";
/// The finalizer that keeps a Workspace until its logical cluster is deleted.
const LOGICAL_CLUSTER: &str = "core.kcp.io/logicalcluster";
/// Row content above this size is shortened before an update, because the tree limits a row to 256 KiB.
const CONTENT_BYTES_MAX: usize = 192 * 1024;

/// Starts the deletion of workspaces whose parent is being deleted.
pub(crate) fn begin(state: &State, task: &Task, now: Now) -> Step {
    let mut batch = task.batch();
    let doomed = state.doomed().count();
    if doomed == 0 {
        return Step::Gone;
    }
    // Rotate the start after each refusal, so that one refused workspace does not starve the others.
    for id in state.doomed().skip(task.refusals() % doomed) {
        if batch.is_full() {
            break;
        }
        if let Some((operation, bytes)) = update(state, id, now.wall_ms, |_| {}) {
            batch.push(operation, bytes);
        }
    }
    if batch.is_empty() { Step::Gone } else { Step::Submit(batch.into_txn(now.wall_ms)) }
}

/// The next step for a logical cluster.
pub(crate) fn step(state: &State, id: &ClusterId, task: &mut Task, now: Now) -> Step {
    let deleting = state.cluster(id).is_some_and(|cluster| cluster.deleting);
    if !deleting || state.tree().get(id).is_none() {
        return Step::Gone;
    }
    let mut batch = task.batch();
    let descriptions = parts(state, id, LOGICAL_CLUSTERS);
    let terminators = descriptions.first().map(|part| names(&part.value["status"]["terminators"])).unwrap_or_default();
    if !terminators.is_empty() {
        let message = format!("Terminators still exist: [{terminators}]");
        tell(state, id, &descriptions, &waiting("TerminatorExists", message), &mut batch, now.wall_ms);
        return if batch.is_empty() { Step::Rest } else { Step::Submit(batch.into_txn(now.wall_ms)) };
    }
    if !task.sweep.ended() {
        let after = task.sweep.after();
        let content = state.cluster_content(id, after.as_ref());
        task.sweep.slice(state, content, &FRAME, &mut batch, now.wall_ms);
    }
    let goes_on = !task.sweep.ended() || batch.is_full();
    if goes_on || !(batch.is_empty() || task.sweep.remaining().is_empty()) {
        return if batch.is_empty() { Step::Again } else { Step::Submit(batch.into_txn(now.wall_ms)) };
    }
    let frame = Frame::of(state, id, descriptions);
    let remaining = frame.remaining(state, task.sweep.remaining());
    if remaining.is_empty() {
        frame.end(&mut batch);
    } else if batch.is_empty() {
        frame.report(state, &remaining, &mut batch, now.wall_ms);
    }
    if batch.is_empty() { Step::Rest } else { Step::Submit(batch.into_txn(now.wall_ms)) }
}

/// The resources that are deleted last, so that users can inspect the logical cluster until the end.
const FRAME: [&str; 5] = [NAMESPACES, WORKSPACES, LOGICAL_CLUSTERS, CLUSTER_ROLES, CLUSTER_ROLE_BINDINGS];
const CLUSTER_ROLE_BINDINGS: &str = "clusterrolebindings.rbac.authorization.k8s.io";

struct Frame<'a> {
    id: &'a ClusterId,
    namespaces: Vec<FrameObject>,
    descriptions: Vec<FrameObject>,
    /// ClusterRoles and their bindings, with their finalizers.
    access: Vec<(Key, Arc<Object>, Vec<String>)>,
    children: u64,
}

/// One object of the frame.
struct FrameObject {
    key: Key,
    object: Arc<Object>,
    value: Value,
}

fn scope(id: &ClusterId, resource: &str) -> Scope {
    Scope { resource: resource.to_owned(), cluster: Some(id.clone()), namespace: None }
}

fn parts(state: &State, id: &ClusterId, resource: &str) -> Vec<FrameObject> {
    let part = |(key, object): (&Key, &Arc<Object>)| FrameObject {
        key: key.clone(),
        object: Arc::clone(object),
        value: parse(&object.bytes()),
    };
    state.list(&scope(id, resource), None).map(part).collect()
}

impl<'a> Frame<'a> {
    fn of(state: &State, id: &'a ClusterId, descriptions: Vec<FrameObject>) -> Self {
        let scopes = [CLUSTER_ROLES, CLUSTER_ROLE_BINDINGS].map(|resource| scope(id, resource));
        let access = scopes.iter().flat_map(|scope| state.list(scope, None));
        let access = access.map(|(key, object)| (key.clone(), Arc::clone(object), finalizers(object))).collect();
        let children = state.children_to_delete(id) as u64;
        Self { id, namespaces: parts(state, id, NAMESPACES), descriptions, access, children }
    }

    /// Everything that blocks the workspace's removal: remaining content, children, and other controllers' finalizers.
    fn remaining(&self, state: &State, content: &RemainingObjects) -> RemainingObjects {
        let mut remaining = content.clone();
        if self.children > 0 {
            remaining.add_many(WORKSPACES, self.children);
        }
        for namespace in &self.namespaces {
            let mut foreign = spec_finalizers(&namespace.value);
            foreign.retain(|finalizer| finalizer != KUBERNETES);
            foreign.extend(metadata::finalizers(&namespace.value).map(str::to_owned));
            if !foreign.is_empty() {
                remaining.add(NAMESPACES, &foreign);
            }
        }
        for description in &self.descriptions {
            let foreign = foreign_finalizers(&description.value, LOGICAL_CLUSTER_DELETION);
            if !foreign.is_empty() {
                remaining.add(LOGICAL_CLUSTERS, &foreign);
            }
        }
        for (key, _, finalizers) in self.access.iter().filter(|(.., finalizers)| !finalizers.is_empty()) {
            remaining.add(key.resource(), finalizers);
        }
        if let Some(node) = state.tree().get(self.id) {
            remaining.add_finalizers(&foreign_finalizers(&parse(&node.row.content.unpack()), LOGICAL_CLUSTER));
        }
        remaining
    }

    /// Deletes the `FRAME` objects and finishes the workspace, as far as the batch has room.
    fn end(&self, batch: &mut Batch) {
        let parts = self.namespaces.iter().chain(&self.descriptions).map(|part| (&part.key, &part.object));
        for (key, object) in self.access.iter().map(|(key, object, _)| (key, object)).chain(parts) {
            if batch.is_full() {
                return;
            }
            batch.delete(key, object);
        }
        if !batch.is_full() {
            batch.push(Operation::FinishWorkspace { id: self.id.clone() }, 0);
        }
    }

    /// Marks the namespaces, and the roles and bindings with finalizers, for deletion. Reports the remaining content on
    /// the workspace.
    fn report(&self, state: &State, remaining: &RemainingObjects, batch: &mut Batch, wall_ms: u64) {
        for namespace in self.namespaces.iter().filter(|namespace| !namespace.object.deleting()) {
            if batch.is_full() {
                return;
            }
            let mut value = namespace.value.clone();
            begin_deletion(&mut value, wall_ms);
            mark_terminating(&mut value);
            batch.replace(&namespace.key, &namespace.object, draft(&value));
        }
        for (key, object, _) in
            self.access.iter().filter(|(_, object, finalizers)| !finalizers.is_empty() && !object.deleting())
        {
            if batch.is_full() {
                return;
            }
            let mut value = parse(&object.bytes());
            begin_deletion(&mut value, wall_ms);
            batch.replace(key, object, draft(&value));
        }
        tell(state, self.id, &self.descriptions, &condition(remaining), batch, wall_ms);
    }
}

/// Sets the condition that explains the wait on both the LogicalCluster and the Workspace.
fn tell(
    state: &State,
    id: &ClusterId,
    descriptions: &[FrameObject],
    condition: &Condition,
    batch: &mut Batch,
    wall_ms: u64,
) {
    for description in descriptions {
        let mut value = description.value.clone();
        begin_deletion(&mut value, wall_ms);
        mark_deleting(&mut value);
        set_condition(&mut value, condition, wall_ms);
        if value != description.value {
            batch.replace(&description.key, &description.object, draft(&value));
        }
    }
    let reported = update(state, id, wall_ms, |content| {
        descriptions.iter().for_each(|description| copy_lists(content, &description.value));
        set_condition(content, condition, wall_ms);
    });
    if let Some((operation, bytes)) = reported {
        batch.push(operation, bytes);
    }
}

fn foreign_finalizers(value: &Value, own: &str) -> Vec<String> {
    metadata::finalizers(value).filter(|finalizer| *finalizer != own).map(str::to_owned).collect()
}

fn condition(remaining: &RemainingObjects) -> Condition {
    let resources = remaining.resources().map(|list| format!("Some resources are remaining: {list}"));
    let finalizers = remaining
        .finalizers()
        .map(|list| format!("Some content in the logical cluster has finalizers remaining: {list}"));
    let reason = if resources.is_some() { "SomeResourcesRemain" } else { "SomeFinalizersRemain" };
    let message = resources.into_iter().chain(finalizers).collect::<Vec<_>>().join("; ");
    waiting(reason, message)
}

fn waiting(reason: &'static str, message: String) -> Condition {
    Condition { kind: "WorkspaceContentDeleted", status: "False", severity: Some("Info"), reason, message }
}

fn mark_deleting(value: &mut Value) {
    set_phase(value, if value["status"]["terminators"][0].is_null() { "Deleting" } else { "Terminating" });
}

/// The operation that updates a workspace's row, and its size. `None` if the deletion has already started and the
/// content is unchanged.
fn update(state: &State, id: &ClusterId, wall_ms: u64, change: impl FnOnce(&mut Value)) -> Option<(Operation, usize)> {
    let node = state.tree().get(id)?;
    let old = parse(&node.row.content.unpack());
    // Near the size limit of a row, keep only the essential fields, so that the update fits.
    let mut new = if node.row.content.len() > CONTENT_BYTES_MAX { shortened(&old) } else { old.clone() };
    begin_deletion(&mut new, wall_ms);
    change(&mut new);
    mark_deleting(&mut new);
    let begun = state.cluster(id).is_some_and(|cluster| cluster.deleting);
    if begun && new == old {
        return None;
    }
    let content = Bytes::from(new.to_string());
    let bytes = content.len();
    Some((Operation::UpdateWorkspace { id: id.clone(), version: node.row.version, content, deleting: true }, bytes))
}

/// A Workspace reduced to the metadata that its deletion needs.
fn shortened(content: &Value) -> Value {
    let mut short = Value::Object(Map::new());
    let fields = fields_of(&mut short, "metadata");
    for field in ["uid", "creationTimestamp", "deletionTimestamp", "finalizers"] {
        if let Some(value) = content["metadata"].get(field) {
            fields.insert(field.to_owned(), value.clone());
        }
    }
    short
}
