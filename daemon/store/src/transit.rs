//! The record of a logical cluster that is on its way from or to this group, and the parcel that carries it.
//!
//! The objects of such a logical cluster are ordinary objects of the state, with this group's revisions and events. So
//! they come and go in small transactions, and the switch itself does not depend on their number. Only the group that
//! has the logical cluster among its [`State::clusters`] serves or changes them. Readers across logical clusters see
//! them in both groups for a while, and must act only on those that are at home.
//!
//! The *doors* are the exception: the LogicalCluster and the APIBindings, by which controllers and providers find a
//! logical cluster. A parcel has them under other resource names, so they are never visible in two groups.

use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_tree::row::Custody;
use serde::{Deserialize, Serialize};

use crate::format;
use crate::key::{Key, Scope};
use crate::record;
use crate::state::State;
use crate::txn::{Operation, Precondition, Refusal, Txn};
use crate::workspace::WORKSPACES;

/// The resources of the doors, in the order in which they close.
pub const DOORS: [&str; 2] = ["apibindings.apis.kcp.io", "logicalclusters.core.kcp.io"];
/// The prefix of the resources that only a parcel has. No URL can name them.
pub const PARCEL_PREFIX: &str = "parcel/";
const KIND: &str = "transits";

/// One move of one logical cluster, as one of its two groups records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transit {
    /// The logical cluster's epoch at the source. It identifies the move.
    pub epoch: Epoch,
    /// The other group.
    pub peer: GroupId,
    /// The time of the last change, in milliseconds since 1970.
    pub at_ms: u64,
    /// The progress.
    pub phase: Phase,
}

/// The progress of a [`Transit`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The source serves the logical cluster, and copies it.
    Offered {
        /// The bytes that the target has, as last reported.
        copied: u64,
        /// The reason why the move is waiting, if it is.
        waits: Option<String>,
    },
    /// The source serves the logical cluster, and has given the move up. It keeps the reason for a while.
    Withdrawn(String),
    /// The source holds a parcel, and the target does not serve yet. Nothing cancels the move any more.
    Left,
    /// The source holds a parcel that only an operator drops or sends: it was restored from a backup that is older than the
    /// move, or the target has lost the objects.
    Kept,
    /// The target holds a part of the objects.
    Receiving {
        /// Identifies the source's history: a takeover or a restore there voids the copy.
        history: Revision,
        /// The target has every object that the source has last changed up to this revision.
        synced: Revision,
    },
    /// The target holds the whole parcel, and serves it once its standby has it, too.
    Received,
    /// The group deletes its objects of the logical cluster.
    Discarding,
}

impl Transit {
    /// The key of a logical cluster's record.
    #[must_use]
    pub fn key(id: &ClusterId) -> Key {
        record::key(KIND, id.as_str())
    }

    /// The records of all logical clusters.
    #[must_use]
    pub fn scope() -> Scope {
        record::scope(KIND)
    }
}

impl State {
    /// The move of a logical cluster in which this group takes part.
    #[must_use]
    pub fn transit(&self, id: &ClusterId) -> Option<Transit> {
        record::decode(self.get(&Transit::key(id))?)
    }

    /// All moves in which this group takes part.
    #[must_use]
    pub fn transits(&self) -> Vec<(ClusterId, Transit)> {
        let scope = Transit::scope();
        let records = self.list(&scope, None);
        records.filter_map(|(key, object)| Some((ClusterId::new(key.name()).ok()?, record::decode(object)?))).collect()
    }

    /// The epoch of the row that counts here; 0 for an id that this group does not know.
    #[must_use]
    pub fn epoch(&self, id: &ClusterId) -> Epoch {
        self.believed(id).map_or(Epoch(0), |(_, epoch)| epoch)
    }

    /// The changes of home of a logical cluster, from the row that counts; `None` if it has never left one.
    #[must_use]
    pub fn custody(&self, id: &ClusterId) -> Option<&Custody> {
        self.tree.get(id)?.row.custody.as_deref()
    }

    /// The workspaces that have had another home, deleted ones included, in order.
    pub fn moved(&self) -> impl Iterator<Item = &ClusterId> {
        self.moved.iter()
    }

    /// Updates `moved` from a workspace's row.
    pub(crate) fn index_move(&mut self, id: &ClusterId) {
        if self.tree.get(id).is_some_and(|node| node.row.epoch > Epoch(1)) {
            self.moved.insert(id.clone());
        } else if self.moved.contains(id) {
            self.moved.remove(id);
        }
    }

    /// The resources of a logical cluster that a move copies now. The doors follow in the parcel.
    pub fn moving_resources<'a>(&'a self, id: &'a ClusterId) -> impl Iterator<Item = &'a str> {
        self.cluster_resources(id).filter(|resource| *resource != WORKSPACES && !DOORS.contains(resource))
    }

    /// The number of objects of [`State::moving_resources`].
    #[must_use]
    pub fn moving_objects(&self, id: &ClusterId) -> u64 {
        self.moving_resources(id).map(|resource| self.count(&scope(resource, id))).sum()
    }

    /// Whether the state may have an object at the key.
    pub(crate) fn has_place_for(&self, key: &Key) -> bool {
        key.resource() == WORKSPACES || self.is_home(key.cluster_str()) || self.transit(&key.cluster()).is_some()
    }

    /// The refusal of a write to a logical cluster that lives in another group, or is on its way.
    pub(crate) fn elsewhere(&self, key: &Key) -> Option<Refusal> {
        if self.format < format::WITH_MOVES || key.resource() == WORKSPACES || self.is_home(key.cluster_str()) {
            return None;
        }
        let cluster = key.cluster();
        (self.home_of(&cluster).is_some() || self.transit(&cluster).is_some()).then_some(Refusal::NotHome { cluster })
    }

    /// Like [`State::elsewhere`], for any object that a transaction names.
    pub(crate) fn departure(&self, txn: &Txn) -> Option<Refusal> {
        let written = txn.operations.iter().filter_map(|operation| match operation {
            Operation::Put(key, _) | Operation::Delete(key) => Some(key),
            _ => None,
        });
        let read = txn.preconditions.iter().filter_map(|precondition| match precondition {
            Precondition::Absent(key) | Precondition::At(key, _) | Precondition::Live(key) => Some(key),
            _ => None,
        });
        written.chain(read).find_map(|key| self.elsewhere(key))
    }
}

/// All objects of one resource in one logical cluster.
#[must_use]
pub fn scope(resource: &str, id: &ClusterId) -> Scope {
    Scope { resource: resource.to_owned(), cluster: Some(id.clone()), namespace: None }
}
