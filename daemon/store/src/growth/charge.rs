//! What a change adds to the memory of the daemons that hold it, and the workspace that has caused it.
//!
//! One model serves twice: it predicts the charge of an operation before it is proposed, and measures the charge of each
//! event that was applied. Every replica measures, so a tenant has one account however many daemons take its writes.

use std::sync::Arc;

use hanse_base::id::ClusterId;

use crate::budget::tally::{Reach, Use, provider_of};
use crate::event_kind::EventKind;
use crate::history::Event;
use crate::key::Key;
use crate::object::{Draft, OVERHEAD_BYTES, Object, relations_memory};
use crate::state::{ROOT, SYSTEM_PREFIX, State};
use crate::tombstone::TOMBSTONE_BYTES;
use crate::txn::NewWorkspace;
use crate::workspace::WORKSPACES;

/// The memory of a workspace besides its objects, its Workspace object and its row's content.
const WORKSPACE_BYTES: i64 = 1536;
/// The memory of an ordinary workspace in another region, and the JSON up to which a Workspace is ordinary.
const FOREIGN_WORKSPACE_BYTES: u64 = 2_400;
const ORDINARY_WORKSPACE_JSON_BYTES: u64 = 2_048;
/// A row is held three times at most: a document's log grows to twice its rows, and is then rewritten beside the old one.
const ROW_COPIES: i64 = 3;
/// A bound definition is also held compiled, which takes about twice its JSON.
const COMPILED_COPIES: i64 = 2;
/// What a region adds to a row's content in the Workspace object.
const RENDERING_BYTES: i64 = 1024;
/// The usual memory of an object besides its JSON, with its key and a few labels.
const OBJECT_BYTES: u64 = OVERHEAD_BYTES + 112;

/// The memory that a change adds; negative if it frees some.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Charge {
    /// The workspace that it is charged to. A Workspace object is charged to its parent.
    pub workspace: ClusterId,
    /// The bytes in each daemon of this region.
    pub here: i64,
    /// The bytes in each daemon of the other regions.
    pub elsewhere: i64,
}

/// A change of the state that the machine has not measured yet.
#[derive(Debug, Clone)]
pub(crate) enum Unmeasured {
    /// An object was written or deleted.
    Event(Arc<Event>),
    /// The number of tombstones below a parent has changed by so many.
    Tombstones(ClusterId, i64),
}

/// How one object changes.
struct Difference {
    /// The change of the number of objects: -1, 0 or 1.
    objects: i64,
    /// The change of its JSON.
    json: i64,
    /// The change of the memory of its bytes, which may be shared.
    body: i64,
    /// The change of the memory of its labels and owners.
    relations: i64,
}

impl State {
    /// Measures the changes since the last call, and counts their chunks as stored or released. Only for the machine's own
    /// state: a copy shares the chunks.
    pub(crate) fn measure_changes(&mut self, charges: &mut Vec<Charge>) {
        for change in std::mem::take(&mut self.unmeasured) {
            charges.extend(match change {
                Unmeasured::Event(event) => self.measure(&event),
                Unmeasured::Tombstones(workspace, count) => {
                    let bytes = count * TOMBSTONE_BYTES.cast_signed();
                    Some(Charge { workspace, here: bytes, elsewhere: bytes })
                }
            });
        }
    }

    /// Counts the chunks of a loaded state as stored.
    pub(crate) fn hold_objects(&mut self) {
        self.unmeasured = Vec::new();
        for object in self.objects.values() {
            object.body.hold();
        }
    }

    fn measure(&self, event: &Event) -> Option<Charge> {
        let (before, after) = (event.previous.as_deref(), (event.kind != EventKind::Deleted).then_some(&*event.object));
        let change = |part: fn(&Object) -> u64| {
            let added = after.map_or(0, part);
            added.cast_signed() - before.map_or(0, part).cast_signed()
        };

        let held = after.map_or(0, |object| object.body.hold());
        let released = before.map_or(0, |object| object.body.release());
        let difference = Difference {
            objects: change(|_| 1),
            json: change(|object| object.size() as u64),
            body: held.cast_signed() - released.cast_signed(),
            relations: change(Object::relations_memory),
        };
        self.charge(&event.key, &difference)
    }

    /// Predicts the charge of storing a draft. `None` for an object of the system.
    pub(super) fn charge_of_put(&self, key: &Key, draft: &Draft) -> Option<Charge> {
        let stored = self.get(key);
        // With the stored revision, the chunks end where they do now, and a longer revision is not charged.
        let bytes = draft.at(stored.map_or_else(|| self.revision().next(), |stored| stored.revision()))?;
        let relations_before = stored.map_or(0, |stored| stored.relations_memory());
        let difference = Difference {
            objects: i64::from(stored.is_none()),
            json: signed(bytes.len()) - signed(stored.map_or(0, |stored| stored.size())),
            body: self.pool.added_text(key, stored.map(|stored| &stored.body), &bytes),
            relations: relations_memory(&draft.labels, &draft.owners).cast_signed() - relations_before.cast_signed(),
        };
        self.charge(key, &difference)
    }

    /// Predicts the charge of a new workspace.
    pub(super) fn charge_of_creation(&self, new: &NewWorkspace) -> Charge {
        let row = (signed(new.content.len()) + RENDERING_BYTES) * (ROW_COPIES + 1) + WORKSPACE_BYTES;
        let mut sum = Charge { workspace: new.parent.clone(), here: row, elsewhere: row };
        for charge in new.objects.iter().filter_map(|(key, draft)| self.charge_of_put(key, draft)) {
            sum.here += charge.here;
            sum.elsewhere += charge.elsewhere;
        }
        sum
    }

    /// Predicts the charge of replacing a row's content. `None` for `root` and for an unknown workspace.
    pub(super) fn charge_of_row(&self, id: &ClusterId, content: &[u8]) -> Option<Charge> {
        let (node, key) = (self.tree.get(id)?, self.shown.get(id)?);
        let (stored, draft) = (self.get(key)?, self.rendered(node, content)?);
        let bytes = draft.at(stored.revision())?;
        let difference = Difference {
            objects: 0,
            json: signed(content.len()) - signed(node.row.content.len()),
            body: self.pool.added_text(key, Some(&stored.body), &bytes),
            relations: relations_memory(&draft.labels, &[]).cast_signed() - stored.relations_memory().cast_signed(),
        };
        self.charge(key, &difference)
    }

    fn charge(&self, key: &Key, difference: &Difference) -> Option<Charge> {
        let Difference { objects, json, body, relations } = *difference;
        let indexes = objects * (OVERHEAD_BYTES.cast_signed() + signed(key.as_bytes().len())) + relations;
        // Another region may not share the text that this one shares. But an update that ends sharing here does so there.
        let copy = indexes + if objects == 0 { json.max(body) } else { json };

        if let Some(workspace) = provider_of(key) {
            let compiled = json * COMPILED_COPIES;
            return Some(Charge { workspace, here: indexes + body + compiled, elsewhere: copy + compiled });
        }
        if key.cluster_str().starts_with(SYSTEM_PREFIX) {
            return None;
        }

        let workspace = key.cluster();
        if key.resource() == WORKSPACES {
            let row = json * ROW_COPIES + objects * WORKSPACE_BYTES;
            return Some(Charge { workspace, here: indexes + body + row, elsewhere: copy + row });
        }
        let is_published = match Reach::of(key.resource()) {
            Reach::Published => true,
            Reach::OfProviders => self.provides(&workspace),
            Reach::Local => false,
        };
        Some(Charge { workspace, here: indexes + body, elsewhere: if is_published { copy } else { 0 } })
    }

    /// The memory that large rows will take as they are updated, beyond what they take now. Updates that keep a row's
    /// size are charged nothing, so a daemon keeps this much free.
    #[must_use]
    pub fn promised_memory(&self) -> u64 {
        let groups = std::iter::once(&self.own).chain(self.others.values());
        groups.flat_map(|group| group.documents()).map(|document| document.headroom_bytes() as u64).sum()
    }
}

/// Estimates the memory of all workspaces and their objects. It ignores that they share text.
#[must_use]
pub fn estimated_memory(state: &State) -> u64 {
    ClusterId::new(ROOT).map_or(0, |root| estimated(state.tally().subtree(&root)))
}

/// Estimates the memory of a use. It ignores shared text, labels and owners.
#[must_use]
pub fn estimated(used: Use) -> u64 {
    let rows = used.derived * ROW_COPIES.cast_unsigned() + used.workspaces * WORKSPACE_BYTES.cast_unsigned();
    rows + used.bytes + used.objects * OBJECT_BYTES
}

/// Estimates the memory of so many objects with so much JSON in a region that shares no text with them.
#[must_use]
pub fn arriving(objects: u64, bytes: u64) -> u64 {
    // Large objects take a tenth more for their chunks.
    estimated(Use { objects, bytes, ..Use::default() }) + bytes / 10
}

/// Estimates the memory that the tree takes in every region.
#[must_use]
pub fn tree_memory(state: &State) -> u64 {
    let Use { workspaces, derived, .. } =
        ClusterId::new(ROOT).map(|root| state.tally().subtree(&root)).unwrap_or_default();
    let large = derived.saturating_sub(workspaces * ORDINARY_WORKSPACE_JSON_BYTES);
    workspaces * FOREIGN_WORKSPACE_BYTES + large * (ROW_COPIES.cast_unsigned() + 1)
}

fn signed(bytes: usize) -> i64 {
    (bytes as u64).cast_signed()
}
