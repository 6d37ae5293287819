//! Decides whether a transaction grows the state. A group refuses such transactions first when disk space is low.
//!
//! Deletions, the writes that complete them, small updates and tree maintenance do not count as growth, so that tenants
//! and controllers can free space. Neither do small objects in the copies of other regions' publications: a new one can
//! be a revocation. Small records are exempt for the same reason: one can fence a region.
//!
//! Short memory is divided among the tenants instead: see [`charge`], [`reserve`] and [`shortage`].

pub mod charge;
mod ledger;
pub mod reserve;
pub mod shortage;

use crate::handover::revival::Revival;
use crate::record;
use crate::state::State;
use crate::txn::{Operation, Txn};

/// Bytes that an update may add to an object without counting as growth: enough for a deletion timestamp or a
/// condition.
pub const SLACK_BYTES: usize = 1024;

/// The prefix of the resource names under which copies of publications are stored.
pub const COPY_PREFIX: &str = "published/";
/// Like [`SLACK_BYTES`], for an object in a publication's copy, whether new or updated.
pub const COPY_SLACK_BYTES: usize = 4 * 1024;

impl Txn {
    /// Estimates, before the transaction is applied, whether it grows this state.
    #[must_use]
    pub fn grows(&self, state: &State) -> bool {
        self.operations.iter().any(|operation| grows(operation, state))
    }
}

fn grows(operation: &Operation, state: &State) -> bool {
    match operation {
        Operation::Handover(handover) => handover.grows(),
        Operation::Put(key, draft) if is_vital(key.resource()) => {
            draft.bytes.len() > state.get(key).map_or(0, |object| object.size()) + COPY_SLACK_BYTES
        }
        Operation::Put(key, draft) => {
            let present = state.get(key).map(|object| object.bytes().len());
            present.is_none_or(|bytes| draft.bytes.len() > bytes + SLACK_BYTES)
        }
        Operation::CreateWorkspace(_) | Operation::Stage(_) | Operation::CreateStaged(_) => true,
        Operation::Revival(revival) => matches!(revival, Revival::Restore { .. }),
        Operation::UpdateWorkspace { id, content, deleting, .. } => {
            !deleting && content.len() > state.tree().get(id).map_or(0, |node| node.row.content.len()) + SLACK_BYTES
        }
        Operation::Delete(_)
        | Operation::MoveWorkspace { .. }
        | Operation::FinishWorkspace { .. }
        | Operation::ReserveName { .. }
        | Operation::MergeChanges { .. }
        | Operation::Membership(_)
        | Operation::RaiseFormat { .. }
        | Operation::Learn(_)
        | Operation::Salvage(_)
        | Operation::Adopt(_)
        | Operation::AcceptAdoption(_)
        | Operation::Unstage { .. }
        | Operation::Distrust { .. }
        | Operation::Yield(_)
        | Operation::ForgetTombstones(_)
        | Operation::Describe(_)
        | Operation::FoundRoot(_) => false,
    }
}

fn is_vital(resource: &str) -> bool {
    resource.starts_with(COPY_PREFIX) || resource.starts_with(record::PREFIX)
}
