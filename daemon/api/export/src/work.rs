//! The reconciler's pending work in one logical cluster, and the transaction that does the next part of it.

use std::collections::BTreeSet;

use hanse_schema::export::BINDINGS;
use hanse_schema::metadata;
use hanse_store::key::Key;
use serde_json::Value;

use super::changes::Changes;
use super::endpoints::{PARTITION_SETS, SLICES};
use super::{binding, cache, claims, defaults, delivery, endpoints, events, identity, unbinding};
use hanse_api_http::status::ApiError;
use hanse_api_publication::excerpt::{CACHE_SLICES, EXPORTS, scope};

/// The resources whose status the reconciler computes.
pub(super) const KINDS: [&str; 5] = [BINDINGS, EXPORTS, SLICES, CACHE_SLICES, PARTITION_SETS];
/// The most objects that one transaction takes from the pending work.
const OBJECTS_MAX: usize = 512;

/// Work in one logical cluster. Even an empty one maintains the default bindings, and removes unserved objects.
#[derive(Default)]
pub(super) struct Work {
    /// Whether all objects and all labels need a check.
    pub(super) is_whole: bool,
    /// The objects of [`KINDS`] whose status may be outdated, or that are gone.
    pub(super) objects: BTreeSet<Key>,
    /// The resources whose claim labels may be wrong, named as claims name them.
    pub(super) labels: BTreeSet<String>,
    /// The number of consecutive rejected transactions. Each halves the next one.
    pub(super) refusals: u32,
}

impl Work {
    pub(super) fn is_empty(&self) -> bool {
        self.objects.is_empty() && self.labels.is_empty()
    }

    /// Adds the objects and the labels of a part that was taken, and not finished.
    pub(super) fn add(&mut self, part: Self) {
        self.objects.extend(part.objects);
        self.labels.extend(part.labels);
    }

    /// Builds the next transaction, and moves the work that it does to `taken`. Leaves the objects that are not ready.
    /// Relabelling gets its own transaction, so that no key is written twice.
    pub(super) fn next(
        &mut self,
        changes: &mut Changes<'_>,
        taken: &mut Self,
        is_ready: impl Fn(&Key) -> bool,
    ) -> Result<(), ApiError> {
        let (state, cluster) = (changes.state, changes.cluster);
        if std::mem::take(&mut self.is_whole) {
            self.labels.extend(state.cluster_resources(cluster).map(str::to_owned));
            for all in KINDS.map(|resource| scope(resource, Some(cluster))) {
                self.objects.extend(state.list(&all, None).map(|(key, _)| key.clone()));
            }
        }
        // Among many objects, one is always being written. A smaller transaction is less likely to conflict.
        let reduced = |most: usize| most.checked_shr(self.refusals).unwrap_or_default().max(1);
        let objects_max = reduced(OBJECTS_MAX);
        changes.operations_max = reduced(changes.operations_max);
        unbinding::remove_unserved(changes);
        if !changes.txn.operations.is_empty() {
            return Ok(());
        }
        let labels = std::mem::take(&mut self.labels);
        claims::relabel(changes, &labels);
        if !changes.txn.operations.is_empty() {
            taken.labels = labels;
            return Ok(());
        }
        taken.objects = self.objects.iter().filter(|key| is_ready(key)).take(objects_max).cloned().collect();
        for key in &taken.objects {
            self.objects.remove(key);
        }
        reconcile(changes, &taken.objects)
    }
}

fn reconcile(changes: &mut Changes<'_>, keys: &BTreeSet<Key>) -> Result<(), ApiError> {
    let (bindings, others): (Vec<&Key>, Vec<&Key>) = keys.iter().partition(|key| key.resource() == BINDINGS);
    let mut bindings: Vec<Value> = bindings.iter().filter_map(|key| changes.get(BINDINGS, "", key.name())).collect();
    defaults::maintain(changes, &mut bindings);
    if !bindings.is_empty() {
        let related = binding::related(changes, &bindings);
        bindings.extend(related);
        bindings.sort_by(|one, other| metadata::name(one).cmp(metadata::name(other)));
        binding::compute_status(changes, &mut bindings);
    }
    defaults::initialized(changes, &bindings)?;
    for object in bindings {
        if metadata::is_deleting(&object) {
            unbinding::step(changes, object)?;
        } else {
            events::record(changes, &object)?;
            delivery::lost::release_orders(changes, &object)?;
            delivery::away::mark_orders(changes, &object)?;
            changes.put(BINDINGS, object)?;
        }
    }
    for key in others {
        let Some(old) = changes.get(key.resource(), "", key.name()) else { continue };
        let mut object = old.clone();
        match key.resource() {
            _ if changes.is_full() => return Ok(()),
            EXPORTS => identity::compute_status(changes, &mut object, &old)?,
            CACHE_SLICES => cache::status::of_slice(changes, &mut object),
            SLICES => endpoints::compute_slice_status(changes, &mut object),
            _ => endpoints::compute_set_status(changes, &mut object)?,
        }
        changes.put(key.resource(), object)?;
    }
    Ok(())
}
