//! A group that continues from an older state yields to the newer names that another group's copy of its rows has.
//!
//! | the copy's row | the workspace here |
//! | --- | --- |
//! | was renamed or moved later | takes the copy's placements, so every path stays as the other regions know it |
//! | was deleted | is back, and claims its name after all other claims |
//! | is forgotten, after a move away and a deletion there | is forgotten again |
//!
//! Lamport timestamps order the placements. A new lineage continues them at its first revision, which is above every
//! timestamp of the lost one. So no copy undoes a rename that the new lineage has made.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_tree::documents::Documents;
use hanse_tree::packed::Packed;
use hanse_tree::row::{Placement, Row};
use serde::{Deserialize, Serialize};

use crate::apply::{Steps, malformed};
use crate::format;
use crate::restored::STEPS_PER_SECOND;
use crate::state::State;
use crate::txn::Refusal;
use crate::workspace::is_deleting;

/// A change of one workspace's place. Only `Forget` has an effect on a workspace that is not at home here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Yielding {
    /// The workspace takes the placements of this encoded row, if they are newer than its own.
    Follow(ClusterId, Bytes),
    /// The workspace was deleted. It claims its name last.
    ClaimLast(ClusterId),
    /// The workspace has left this group, and was deleted. The row that tells of its departure goes.
    Forget(ClusterId),
}

impl State {
    /// What another group's copy of this group's rows demands. A copy that `is_newer` than this state lacks a row only
    /// because the workspace was deleted, and its tombstone has been dropped.
    #[must_use]
    pub fn yieldings(&self, copy: &Documents, is_newer: bool) -> Vec<Yielding> {
        if Mutant::PastDisplaces.lives() {
            return Vec::new();
        }
        let yielding = |id: &ClusterId| {
            let own = &self.tree.get(id)?.row;
            let placed = last_lamport(own)?;
            let Some(row) = copy.get(id) else {
                return (is_newer && placed < self.first_lamport()).then(|| Yielding::ClaimLast(id.clone()));
            };

            let seen = last_lamport(&row).filter(|_| row.epoch >= own.epoch && row.heir().is_none())?;
            let is_deleted = row.deleted || is_deleting(&row.content.unpack());
            if is_deleted && seen >= placed {
                return Some(Yielding::ClaimLast(id.clone()));
            }
            let places = Row { content: Packed::default(), custody: None, ..row };
            (seen > placed).then(|| places.encode().ok()).flatten().map(|row| Yielding::Follow(id.clone(), row.into()))
        };
        self.clusters().filter(|(_, cluster)| !cluster.deleting).filter_map(|(id, _)| yielding(id)).collect()
    }

    /// The departures to `heir` that its copy of this group's rows no longer has. That copy must be newer than this state.
    /// No tombstone is left of these workspaces, so their rows would count again, and would hold their names.
    #[must_use]
    pub fn forgotten_departures(&self, heir: &GroupId, copy: &Documents) -> Vec<Yielding> {
        let is_forgotten = |row: &Row| row.heir() == Some(heir) && copy.get(&row.id).is_none() && self.has_left(row);
        self.own.rows().filter(|row| is_forgotten(row)).map(|row| Yielding::Forget(row.id)).collect()
    }

    /// Whether a row of this group tells of a finished move of a workspace that it had before this lineage.
    fn has_left(&self, row: &Row) -> bool {
        let has_arrived_since = row.custody.as_ref().is_some_and(|custody| custody.arrived.0 >= self.first_lamport());
        let is_old = last_lamport(row).is_some_and(|placed| placed < self.first_lamport()) && !has_arrived_since;
        is_old && row.heir().is_some() && self.transit(&row.id).is_none()
    }

    /// The Lamport timestamp of this group's next placement.
    pub(crate) fn next_lamport(&self) -> u64 {
        self.tree.next_lamport().max(self.first_lamport())
    }

    /// The least Lamport timestamp of a placement that this lineage has made.
    fn first_lamport(&self) -> u64 {
        match &self.restored {
            Some(restored) if self.format >= format::WITH_YIELDING => restored.begun.0,
            _ => 0,
        }
    }
}

impl Steps<'_> {
    /// Applies [`Operation::Yield`](crate::txn::Operation::Yield).
    pub(crate) fn give_way(&mut self, yielding: Yielding) -> Result<(), Refusal> {
        if self.state.format < format::WITH_YIELDING {
            return Err(malformed("the group's format does not yield to newer names"));
        }
        match yielding {
            Yielding::Follow(id, newer) => self.place_again(&id, Some(&newer)),
            Yielding::ClaimLast(id) => self.place_again(&id, None),
            Yielding::Forget(id) => {
                if self.state.own.get(&id).is_some_and(|row| self.state.has_left(&row)) {
                    self.state.forget_own_row(&id);
                }
                Ok(())
            }
        }
    }

    /// Gives a workspace at home here the placements of a newer encoded row, or else a last claim of its name.
    fn place_again(&mut self, id: &ClusterId, newer: Option<&[u8]>) -> Result<(), Refusal> {
        let Some(node) = self.state.cluster(id).and(self.state.tree.get(id)) else { return Ok(()) };
        let mut row = Row::clone(&node.row);
        let Some(last) = row.placements.last() else { return Ok(()) };

        if let Some(newer) = newer {
            let newer = Row::decode(newer).map_err(|error| Refusal::Malformed { why: error.to_string() })?;
            if last_lamport(&newer) <= Some(last.lamport) {
                return Ok(());
            }
            row.placements = newer.placements;
        } else {
            let claim = self.last_claim(last);
            row.place(claim);
        }

        // A row at its size limit has no room for further placements.
        if row.encode().is_err() {
            row.placements.drain(..row.placements.len() - 1);
        }
        row.version = row.version.saturating_add(1);
        if row.encode().is_err() { Ok(()) } else { self.write(row) }
    }

    /// The placements of a row that only a copy has. They stay as the other regions know them, unless a workspace has
    /// taken the name since. An older claim wins anyway, as long as it holds.
    pub(crate) fn returning_placements(&self, row: &Row, last: &Placement) -> Vec<Placement> {
        let state = &*self.state;
        if state.format < format::WITH_YIELDING || Mutant::PastDisplaces.lives() {
            return vec![Placement { lamport: state.tree.next_lamport(), ..self.last_claim(last) }];
        }
        let holder = state.tree.child(&last.parent, &last.name).and_then(|holder| state.tree.get(holder));
        let is_taken = holder.is_some_and(|holder| {
            let newer_from = if holder.owner == state.group { state.first_lamport() } else { last.lamport };
            last_lamport(&holder.row) >= Some(newer_from)
        });
        if is_taken { vec![self.last_claim(last)] } else { row.placements.clone() }
    }

    /// A claim of the same name that loses against all others. The clock puts it behind the claims of other regions that
    /// this one has not merged yet.
    fn last_claim(&self, placement: &Placement) -> Placement {
        let by_clock = (self.time_ms / 1000).saturating_mul(STEPS_PER_SECOND);
        Placement {
            lamport: self.state.next_lamport().max(by_clock),
            group: self.state.group.clone(),
            reserved: false,
            ..placement.clone()
        }
    }
}

fn last_lamport(row: &Row) -> Option<u64> {
    row.placements.last().map(|placement| placement.lamport)
}
