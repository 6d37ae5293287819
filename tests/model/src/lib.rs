//! An exhaustive model of a workspace's handover between three regions with standbys, seen by an observer.
//!
//! The source S owns the workspace at epoch e, and drives the handover by calls to the target T. A commit is *settled*
//! once every standby that may take over holds it. A group serves the workspace by its own row, never by its belief.
//!
//! | step | rule |
//! | --- | --- |
//! | `Offer` | S names T, and goes on serving. `Withdraw` cancels until `Leave`. |
//! | `Stage` | A page names e + 1, S's lineage, and the cursor that it follows. T takes it if e + 1 is above its own row's epoch, and its copy stands exactly there. A first page replaces the copy. S can also stage from its parcel. |
//! | `Leave` | S's objects become a parcel, and its row names T as heir. The previous home must have settled its `Drop`, or be removed. |
//! | `Arrive` | S calls once `Leave` is settled. T checks the last page like any other, and raises its revision to S's. It now holds a whole parcel. |
//! | `Open` | Once that is settled, T writes its row at e + 1 and serves. After a takeover it opens the parcel again. |
//! | `Drop` | When it sees that row, S drops the parcel if it is the one of epoch e. The row keeps its heir. |
//! | `Reclaim` | If T is removed and `Leave` is settled, S arrives from its parcel at e + 2, with a revision from the clock. |
//!
//! In the store, `Stage` and `Arrive` are `Expect` and `Receive`, and `Reclaim` is `Return`. Restores from backups are not modelled.
//! `observer.rs` has the rules of belief, and [`Mutant`] shows that each condition is needed.
//!
//! A call can arrive at any time after it was made, any number of times, or never. A takeover resets a group to what
//! its standby held. The old lineage's calls and rows still arrive, but it commits nothing more: without its standby it
//! could settle nothing. A removal reaches all regions at once, and no takeover undoes it.

mod group;
mod invariant;
mod mutant;
mod observer;
mod world;

use stateright::{Model, Property};

pub use crate::invariant::Invariant;
pub use crate::mutant::Mutant;
pub use crate::world::{Action, World};

/// How much can happen in one run.
///
/// Contents never decide a row, and the observer decides nothing. So one search with writes and another with the
/// observer cover the same ground as a search with both, in far fewer states.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Offers, including those that are withdrawn or rolled back.
    pub moves: u8,
    /// Takeovers, in all regions together.
    pub takeovers: u8,
    /// Whether one region can be lost for good and removed.
    pub removal: bool,
    /// Acknowledged writes, at most 7. Without any, nothing is staged.
    pub writes: u8,
    /// Whether an observer merges the regions' rows.
    pub observer: bool,
}

/// The protocol within bounds.
#[derive(Clone, Copy, Debug)]
pub struct Handover {
    /// How much can happen.
    pub bounds: Bounds,
    /// A deliberate bug.
    pub mutant: Option<Mutant>,
}

impl Handover {
    fn has(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }
}

impl Model for Handover {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World::new()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        world.actions(self, actions);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        world.after(self, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        invariant::properties()
    }
}

#[cfg(test)]
mod search_test;
