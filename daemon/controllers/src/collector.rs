//! The garbage collector: deletes objects whose owners are gone, and releases owners that wait for their dependents.
//!
//! The rules are upstream's (k8s.io/kubernetes/pkg/controller/garbagecollector). The collector keeps no graph: the
//! store indexes dependents by owner uid (`daemon/store/src/owned.rs`), and an owner is looked up at the key that its
//! reference names.

use std::collections::BTreeSet;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::metadata::{self, FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use hanse_store::budget::Limits;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;

use crate::batch::Batch;
use crate::misplaced;
use crate::object::{draft, parse};
use crate::reference::{Crds, Owner, Reference, is_elsewhere, look, references, waits_in_foreground, without};
use crate::removal::{Propagation, release, remove};
use crate::task::{Now, Step, Task, Walk};

/// Maximum number of dependents that one step examines before it yields to other items.
const SLICE_DEPENDENTS_MAX: usize = 500;
/// Maximum number of a dependent's own dependents that are examined for a cycle.
const CIRCLE_DEPENDENTS_MAX: usize = 100_000;
/// Maximum number of objects in foreground deletion that are followed in search of a cycle.
const CIRCLE_WAITING_MAX: usize = 1_000;

/// Context of one garbage collection step: the state that it reads and the batch that it writes.
pub(crate) struct Collection<'a> {
    pub(crate) state: &'a State,
    pub(crate) crds: &'a mut Crds,
    /// The default budgets.
    pub(crate) budgets: Limits,
    pub(crate) batch: Batch,
    pub(crate) wall_ms: u64,
}

/// An owner that is known to have been deleted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DeletedOwner<'a> {
    /// Empty for a cluster-scoped owner.
    pub(crate) namespace: &'a str,
    pub(crate) uid: &'a str,
}

impl DeletedOwner<'_> {
    /// Whether a reference held by an object in `namespace` points to this owner. A namespaced owner owns nothing
    /// outside its namespace.
    fn is_meant(&self, namespace: &str, reference: &Reference<'_>) -> bool {
        self.uid == reference.uid && (self.namespace.is_empty() || self.namespace == namespace)
    }
}

/// The collector's decision about an object with owners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The object is left unchanged.
    Stays,
    /// The object no longer blocks the owner that is gone or waiting.
    Freed,
    /// This transaction removes the object.
    Goes,
    /// The object is marked for deletion and waits for its finalizers.
    Ends,
    /// The kind of an owner is not known.
    Unresolved,
}

impl Collection<'_> {
    /// Decides about one object from the state of its owners. `gone` is an owner known to be deleted, possibly with its
    /// CRD.
    pub(crate) fn judge(&mut self, key: &Key, gone: Option<DeletedOwner<'_>>) -> Verdict {
        // An object that is already being deleted needs no decision.
        let Some(object) = self.state.get(key).filter(|object| !object.deleting()) else { return Verdict::Stays };
        let value = parse(&object.bytes());
        let references = references(&value);
        let (mut solid, mut loose, mut waiting) = (false, Vec::new(), false);
        for reference in &references {
            let place = (&key.cluster(), key.namespace());
            match look(self.state, place, reference, self.crds) {
                Owner::Solid => solid = true,
                Owner::Dangling => loose.push(*reference),
                Owner::Waiting => {
                    waiting = true;
                    loose.push(*reference);
                }
                Owner::Unresolved if gone.is_some_and(|gone| gone.is_meant(key.namespace(), reference)) => {
                    loose.push(*reference);
                }
                Owner::Unresolved => return Verdict::Unresolved,
                Owner::Misplaced => {
                    if gone.is_none() {
                        misplaced::report(self, key, &value, reference);
                    }
                    return Verdict::Stays;
                }
            }
        }
        if loose.is_empty() {
            return Verdict::Stays;
        }
        if gone.is_none() {
            self.report_misplaced(key, &value, &loose);
        }
        if solid {
            let left = without(object, |uid| loose.iter().any(|reference| reference.uid == uid));
            self.batch.replace(key, object, draft(&left));
            return Verdict::Freed;
        }
        if waiting && self.has_dependents(key, &value) {
            return self.delete_in_foreground(key, object, value);
        }
        let held = |finalizer: &str| metadata::finalizers(&value).any(|other| other == finalizer);
        let propagation = match () {
            () if held(FINALIZER_ORPHAN) => Propagation::Orphan,
            () if held(FINALIZER_FOREGROUND) => Propagation::Foreground,
            () => Propagation::Background,
        };
        self.delete((key, object), value.clone(), propagation)
    }

    fn delete(&mut self, seen: (&Key, &Arc<Object>), value: Value, propagation: Propagation) -> Verdict {
        let gone = remove(seen, value, propagation, &mut self.batch, self.wall_ms);
        if gone { Verdict::Goes } else { Verdict::Ends }
    }

    /// Deletes an object after its own dependents. If one of them is already in foreground deletion, there may be a
    /// cycle: the object then stops blocking its owners.
    fn delete_in_foreground(&mut self, key: &Key, object: &Arc<Object>, mut value: Value) -> Verdict {
        let cluster = key.cluster();
        let dependents = self.state.dependents(&cluster, metadata::uid(&value), None).take(CIRCLE_DEPENDENTS_MAX);
        let waits = |key: &Key| self.state.get(key).is_some_and(|object| waits_in_foreground(object));
        let circle = dependents.filter(|dependent| *dependent != key).any(waits);
        if circle {
            unblock(&mut value, |_| true);
        }
        let verdict = self.delete((key, object), value, Propagation::Foreground);
        if circle { Verdict::Freed } else { verdict }
    }

    fn has_dependents(&self, key: &Key, value: &Value) -> bool {
        let uid = metadata::uid(value);
        !uid.is_empty() && self.state.dependents(&key.cluster(), uid, None).next().is_some()
    }

    fn report_misplaced(&mut self, key: &Key, value: &Value, loose: &[Reference<'_>]) {
        for reference in loose {
            let place = (&key.cluster(), key.namespace());
            if is_elsewhere(self.state, place, reference, self.crds) {
                misplaced::report(self, key, value, reference);
            }
        }
    }

    fn into_step(self) -> Step {
        Step::Submit(self.batch.into_txn(self.wall_ms))
    }
}

/// The next step for a deleted owner: examines its dependents in order.
pub(crate) fn abandoned(
    state: &State,
    crds: &mut Crds,
    budgets: Limits,
    cluster: &ClusterId,
    gone: DeletedOwner<'_>,
    task: &mut Task,
    now: Now,
) -> Step {
    let mut bench = Collection { state, crds, budgets, batch: task.batch(), wall_ms: now.wall_ms };
    walk(&mut bench, cluster, gone.uid, &mut task.walk, |bench, key| {
        bench.judge(key, Some(gone));
        false
    });
    match (bench.batch.is_empty(), task.walk.ended) {
        (false, _) => bench.into_step(),
        (true, false) => Step::Again,
        (true, true) => Step::Gone,
    }
}

/// The next step for an object that was created with owners or whose owners changed. Also returns whether the kind of
/// one owner is unknown.
pub(crate) fn dependent(
    state: &State,
    crds: &mut Crds,
    budgets: Limits,
    key: &Key,
    task: &Task,
    now: Now,
) -> (Step, bool) {
    let mut bench = Collection { state, crds, budgets, batch: task.batch(), wall_ms: now.wall_ms };
    let verdict = bench.judge(key, None);
    let step = if bench.batch.is_empty() { Step::Gone } else { bench.into_step() };
    (step, verdict == Verdict::Unresolved)
}

/// The next step for an owner with the `orphan` or `foregroundDeletion` finalizer.
pub(crate) fn waiting(state: &State, crds: &mut Crds, budgets: Limits, key: &Key, task: &mut Task, now: Now) -> Step {
    let Some(object) = state.get(key).filter(|object| object.awaits_collection()) else { return Step::Gone };
    let value = parse(&object.bytes());
    let (cluster, uid) = (key.cluster(), metadata::uid(&value).to_owned());
    let orphans = metadata::finalizers(&value).any(|finalizer| finalizer == FINALIZER_ORPHAN);
    let mut bench = Collection { state, crds, budgets, batch: task.batch(), wall_ms: now.wall_ms };
    walk(&mut bench, &cluster, &uid, &mut task.walk, |bench, dependent| {
        if orphans { bench.free(dependent, &uid) } else { bench.blocks(dependent, (key, &uid)) }
    });
    if !bench.batch.is_empty() {
        return bench.into_step();
    }
    if !task.walk.ended {
        return Step::Again;
    }
    if task.walk.blocking > 0 {
        return Step::Rest;
    }
    let finalizer = if orphans { FINALIZER_ORPHAN } else { FINALIZER_FOREGROUND };
    if release(key, object, value, finalizer, &mut bench.batch) { bench.into_step() } else { Step::Gone }
}

impl Collection<'_> {
    /// Orphans a dependent by removing its reference to the owner. Returns false: the dependent no longer blocks.
    fn free(&mut self, key: &Key, uid: &str) -> bool {
        if let Some(object) = self.state.get(key) {
            let left = without(object, |other| other == uid);
            self.batch.replace(key, object, draft(&left));
        }
        false
    }

    /// Decides about a dependent of an owner in foreground deletion. Returns whether the dependent still blocks the
    /// owner.
    fn blocks(&mut self, key: &Key, (owner, uid): (&Key, &str)) -> bool {
        let Some(object) = self.state.get(key) else { return false };
        let value = parse(&object.bytes());
        let blocks = references(&value).iter().any(|reference| reference.uid == uid && reference.blocks);
        // An object that owns itself would wait for itself forever.
        if key == owner {
            return false;
        }
        let verdict = self.judge(key, None);
        if !blocks || matches!(verdict, Verdict::Freed | Verdict::Goes) {
            return false;
        }
        if waits_in_foreground(object) && self.waits_for(key, owner) {
            let mut value = value;
            unblock(&mut value, |entry| entry["uid"] == uid);
            self.batch.replace(key, object, draft(&value));
            return false;
        }
        true
    }

    /// Whether `from` waits for `target` through a chain of blocking dependents in foreground deletion. Without this
    /// check, two objects that own each other and were both deleted by users would never be removed.
    fn waits_for(&self, from: &Key, target: &Key) -> bool {
        let cluster = from.cluster();
        let (mut next, mut seen) = (vec![from.clone()], BTreeSet::from([from.clone()]));
        while let Some(key) = next.pop() {
            let Some(uid) = self.state.get(&key).and_then(|object| object.uid()) else { continue };
            for dependent in self.state.dependents(&cluster, &uid, None) {
                let Some(object) = self.state.get(dependent).filter(|object| waits_in_foreground(object)) else {
                    continue;
                };
                let value = parse(&object.bytes());
                if !references(&value).iter().any(|reference| reference.uid == uid && reference.blocks) {
                    continue;
                }
                if dependent == target {
                    return true;
                }
                if seen.len() < CIRCLE_WAITING_MAX && seen.insert(dependent.clone()) {
                    next.push(dependent.clone());
                }
            }
        }
        false
    }
}

/// Clears `blockOwnerDeletion` in the owner references that `which` selects.
fn unblock(value: &mut Value, which: impl Fn(&Value) -> bool) {
    let list = value.pointer_mut("/metadata/ownerReferences").and_then(Value::as_array_mut);
    for entry in list.into_iter().flatten() {
        if entry["blockOwnerDeletion"] == true && which(entry) {
            entry["blockOwnerDeletion"] = false.into();
        }
    }
}

/// Examines the next dependents, until the batch is full or the slice limit is reached.
fn walk<'a>(
    bench: &mut Collection<'a>,
    cluster: &ClusterId,
    uid: &str,
    walk: &mut Walk,
    mut decide: impl FnMut(&mut Collection<'a>, &Key) -> bool,
) {
    if walk.ended {
        return;
    }
    let state = bench.state;
    for (number, key) in state.dependents(cluster, uid, walk.after.as_ref()).enumerate() {
        if number == SLICE_DEPENDENTS_MAX || bench.batch.is_full() {
            return;
        }
        walk.looked_at += 1;
        walk.blocking += u64::from(decide(bench, key));
        walk.after = Some(key.clone());
    }
    walk.ended = true;
}

#[cfg(test)]
mod collector_test;
