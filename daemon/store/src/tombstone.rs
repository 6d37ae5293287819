//! Tombstones: the rows of deleted workspaces. Every region holds them, so they count against the budgets of their
//! ancestors, and their owner forgets them once they have expired and no region needs them.
//!
//! A restore keeps a workspace's id only while its tombstone exists. A tombstone therefore lasts as long as its workspace
//! has lived, within [`KEPT_MS_MIN`] and [`KEPT_MS_MAX`]. On average a tenant then has no more tombstones than workspaces.
//!
//! The leader proposes [`Operation::ForgetTombstones`] after every region has the tombstones, and after it has merged all
//! that those regions wrote before. So it knows each child that another region has placed below a deleted workspace.

use hanse_base::id::{ClusterId, Epoch};
use hanse_tree::packed::Packed;
use hanse_tree::row::Row;
use hanse_tree::tree::Node;
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::apply::malformed;
use crate::budget::is_container;
use crate::format;
use crate::key::Key;
use crate::record;
use crate::state::{ROOT, State};
use crate::txn::{Operation, Refusal, Txn};

/// The memory of a tombstone in each daemon.
pub const TOMBSTONE_BYTES: u64 = 1024;
/// The least time for which a tombstone is kept.
pub const KEPT_MS_MIN: u64 = 60_000;
/// The most time for which a tombstone is kept, unless it is needed.
pub const KEPT_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// Tombstones of older formats have no expiry. They are kept while their parent has at most this many.
const UNDATED_KEPT_MAX: u64 = 256;

/// The content of a tombstone.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Expiry {
    expires_ms: u64,
}

impl State {
    /// The content of the tombstone that replaces a row at this time.
    pub(crate) fn tombstone_content(&self, row: &Row, now_ms: u64) -> Packed {
        if self.format < format::WITH_TOMBSTONE_EXPIRY {
            return Packed::default();
        }
        let lived_ms = created_ms(row).map_or(KEPT_MS_MAX, |created_ms| now_ms.saturating_sub(created_ms));
        json!({"expiresMs": now_ms.saturating_add(lived_ms.clamp(KEPT_MS_MIN, KEPT_MS_MAX))}).to_string().into()
    }

    /// The deleted workspaces whose row in this group's documents has expired, and is not needed as far as this group
    /// knows.
    pub fn expired_tombstones(&self, now_ms: u64) -> impl Iterator<Item = &ClusterId> {
        let has_expired = move |id: &ClusterId, parent: &ClusterId| {
            let content = self.tree.get(id).map(|node| node.row.content.unpack()).unwrap_or_default();
            match serde_json::from_slice::<Expiry>(&content) {
                Ok(Expiry { expires_ms }) => expires_ms <= now_ms,
                Err(_) => self.tally.tombstones_below(parent) > UNDATED_KEPT_MAX,
            }
        };
        let expired = self.tally.tombstones().filter(move |(id, parent)| has_expired(id, parent));
        expired.map(|(id, _)| id).filter(|id| self.may_forget(id))
    }

    /// The transaction that forgets these tombstones, and records how far this group has forgotten.
    #[must_use]
    pub fn forgetting(&self, ids: Vec<ClusterId>, time_ms: u64) -> Txn {
        let lamports = ids.iter().filter_map(|id| self.tree.get(id)).map(|node| highest_lamport(&node.row));
        let (key, lamport) = (horizon_key(), lamports.fold(self.forgotten_lamport(), u64::max));
        let operations = vec![Operation::ForgetTombstones(ids), record::put(&key, &lamport)];
        Txn { time_ms, preconditions: vec![record::unchanged(self, &key)], operations }
    }

    /// Whether a row in another group's copy of this group's documents is one that this group has forgotten, and not one
    /// that it has lost. A lost row was placed after all that this state knows, unless it has moved here.
    #[must_use]
    pub fn has_forgotten(&self, row: &Row) -> bool {
        let may_have_arrived = row.epoch > Epoch(1) && !row.deleted;
        !may_have_arrived
            && self.tree.get(&row.id).is_none()
            && (1..=self.forgotten_lamport()).contains(&highest_lamport(row))
    }

    fn forgotten_lamport(&self) -> u64 {
        self.get(&horizon_key()).and_then(|stored| record::decode(stored)).unwrap_or(0)
    }

    /// Applies [`Operation::ForgetTombstones`].
    pub(crate) fn forget_tombstones(&mut self, ids: &[ClusterId]) -> Result<(), Refusal> {
        if self.format < format::WITH_TOMBSTONE_EXPIRY {
            return Err(malformed("the group's format forgets no tombstones"));
        }
        for id in ids {
            if self.may_forget(id) {
                self.forget_own_row(id);
            }
        }
        Ok(())
    }

    pub(crate) fn forget_own_row(&mut self, id: &ClusterId) {
        self.own.forget(id);
        if self.ignored.remove(&(self.group.clone(), id.clone())).is_none() {
            let changed = self.remove_row(&self.group.clone(), id);
            self.project(changed);
        }
    }

    /// Whether the workspace is deleted, and this group has a row of it that nothing refers to.
    fn may_forget(&self, id: &ClusterId) -> bool {
        let Some(node) = self.tree.get(id).filter(|node| node.row.deleted) else { return false };
        if self.own.get(id).is_none() || self.transit(id).is_some() || has_derived_id(node) {
            return false;
        }
        // A former home forgets first. Without the tombstone, its row would count again.
        if node.owner != self.group {
            return !self.counts(&self.group, id);
        }
        let mut others = self.others.iter().filter(|(group, _)| !self.is_removed(group));
        let has_other_row = others.any(|(_, documents)| documents.get(id).is_some());

        // The newest placement stays, so that no Lamport timestamp is used twice.
        let is_newest = highest_lamport(&node.row).saturating_add(1) >= self.tree.next_lamport();
        !has_other_row && !is_newest && node.row.heir().is_none() && !self.tree.placed_or_named_below(id)
    }
}

/// Whether it was a user's home, or their parent. Their successors' ids derive from the tombstones of their predecessors.
fn has_derived_id(node: &Node) -> bool {
    let first_parent = node.row.placements.first().map(|placement| placement.parent.as_str());
    is_container(node.row.id.as_str()) || first_parent.is_some_and(|parent| parent != ROOT && is_container(parent))
}

fn highest_lamport(row: &Row) -> u64 {
    row.placements.iter().map(|placement| placement.lamport).max().unwrap_or(0)
}

fn created_ms(row: &Row) -> Option<u64> {
    let content: Value = serde_json::from_slice(&row.content.unpack()).ok()?;
    let created = OffsetDateTime::parse(content["metadata"]["creationTimestamp"].as_str()?, &Rfc3339).ok()?;
    u64::try_from(created.unix_timestamp()).ok()?.checked_mul(1000)
}

/// The record of the highest Lamport timestamp among the forgotten rows.
fn horizon_key() -> Key {
    record::key("forgotten", "lamport")
}
