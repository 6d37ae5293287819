//! One pass over all objects of a namespace or a logical cluster, which deletes each or marks it for deletion.
//!
//! A sweep runs in slices, one transaction each, and remembers its position. The position may be lost at any time: a
//! new sweep from the start finds the remaining objects.

use hanse_schema::crd::status;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;

use crate::batch::Batch;
use crate::object::{begin_deletion, draft, finalizers, parse, written_time};
use crate::reference::{CUSTOM_RESOURCE_DEFINITIONS, instances};
use crate::remaining::RemainingObjects;

/// Maximum number of objects that one slice examines before it yields to other items.
const SLICE_OBJECTS_MAX: usize = 2_000;

/// The position of a sweep, and the objects that it could not remove.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sweep {
    /// The last key that was looked at.
    after: Option<Key>,
    ended: bool,
    looked_at: u64,
    remaining: RemainingObjects,
}

impl Sweep {
    /// The key after which the next slice starts.
    pub(crate) fn after(&self) -> Option<Key> {
        self.after.clone()
    }

    /// Whether all objects have been looked at.
    pub(crate) fn ended(&self) -> bool {
        self.ended
    }

    /// How many objects have been looked at.
    pub(crate) fn looked_at(&self) -> u64 {
        self.looked_at
    }

    /// The objects that could not be removed.
    pub(crate) fn remaining(&self) -> &RemainingObjects {
        &self.remaining
    }

    /// Examines the next objects, until the batch is full or the slice limit is reached. Skips the resources in
    /// `passes_over`, which the caller deletes itself.
    pub(crate) fn slice<'a>(
        &mut self,
        state: &State,
        keys: impl Iterator<Item = &'a Key>,
        passes_over: &[&str],
        batch: &mut Batch,
        wall_ms: u64,
    ) {
        for (number, key) in keys.enumerate() {
            if number == SLICE_OBJECTS_MAX || batch.is_full() {
                return;
            }
            self.after = Some(key.clone());
            if passes_over.contains(&key.resource()) {
                continue;
            }
            let Some(object) = state.get(key) else { continue };
            self.looked_at += 1;
            let (finalizers, is_needed) = (finalizers(object), is_needed(state, key, object));
            if finalizers.is_empty() && !is_needed {
                batch.delete(key, object);
                continue;
            }
            self.remaining.add(key.resource(), &finalizers);
            if !object.deleting() {
                let mut value = parse(&object.bytes());
                if is_needed {
                    status::begin_deletion(&mut value, &written_time(wall_ms));
                }
                begin_deletion(&mut value, wall_ms);
                batch.replace(key, object, draft(&value));
            }
        }
        self.ended = true;
    }
}

/// Whether the object is a CRD that still has instances. It must outlive them, because clients need it to reach the
/// instances and remove their finalizers.
fn is_needed(state: &State, key: &Key, object: &Object) -> bool {
    key.resource() == CUSTOM_RESOURCE_DEFINITIONS && !object.deleting() && state.count(&instances(key)) > 0
}
