//! A group that continues from an older state yields to the newer names that another group's copy of its rows has.
//!
//! | the copy's row | the workspace here |
//! | --- | --- |
//! | was renamed or moved later | takes the copy's placements, so every path stays as the other regions know it |
//! | was deleted | is back, and claims its name after all other claims |
//! | is forgotten, and the workspace was between two regions | is back in the same way when its parcel opens |
//! | is forgotten, after a move away and a deletion there | is forgotten again. While its last home keeps the tombstone, objects here become a parcel |
//! | is forgotten, and a restore of a former home has brought the workspace back | stays there. The objects here become a parcel |
//!
//! Lamport timestamps order the placements. A new lineage continues them at its first revision, which is above every
//! timestamp of the lost one. So no copy undoes a rename that the new lineage has made.

use std::collections::BTreeMap;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_base::mutant::Mutant;
use hanse_tree::documents::Documents;
use hanse_tree::packed::Packed;
use hanse_tree::row::{Placement, Row};
use serde::{Deserialize, Serialize};

use crate::apply::{Steps, malformed};
use crate::format;
use crate::handover::with_heir;
use crate::restored::STEPS_PER_SECOND;
use crate::state::State;
use crate::transit::{Phase, Transit};
use crate::txn::Refusal;
use crate::workspace::is_deleting;

/// A change of one workspace's place or home. It has no effect unless this group has the objects, or a row of their departure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Yielding {
    /// The workspace takes the placements of this encoded row, if they are newer than its own.
    Follow(ClusterId, Bytes),
    /// The workspace was deleted. It claims its name last, also from a parcel.
    ClaimLast(ClusterId),
    /// The workspace has left this group, and was deleted. The row that tells of its departure goes.
    Forget(ClusterId),
    /// The workspace has left this group, and that one has its latest row. The objects here go to the operator.
    Depart(ClusterId, GroupId),
    /// The workspace was deleted, and that group has brought an earlier epoch of it back. As [`Yielding::Depart`], but no chain
    /// of heirs leads there, so the row here goes.
    Withdraw(ClusterId, GroupId),
    /// The workspace was deleted, and this lineage has renamed or moved it since. It keeps that place.
    Remain(ClusterId),
}

/// The rows that count in another group's tree.
pub type Owners = BTreeMap<ClusterId, Owner>;

/// The row that counts for one id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    group: GroupId,
    epoch: Epoch,
    heir: Option<GroupId>,
    /// The Lamport timestamp of its last placement.
    placed: Option<u64>,
}

impl State {
    /// What another group's copy of this group's rows demands. `newer` is given if the copy is newer than this state, and has
    /// that group's owners of the ids that are [absent](State::absent_from).
    #[must_use]
    pub fn yieldings(&self, copy: &Documents, newer: Option<&Owners>) -> Vec<Yielding> {
        if Mutant::PastDisplaces.lives() {
            return Vec::new();
        }
        let yielding = |id: &ClusterId| {
            let (own, row) = (&self.tree.get(id)?.row, copy.get(id)?);
            let placed = last_lamport(own)?;
            let seen = last_lamport(&row).filter(|_| row.epoch >= own.epoch && row.heir().is_none())?;
            let is_deleted = row.deleted || is_deleting(&row.content.unpack());
            if is_deleted && seen >= placed {
                return Some(Yielding::ClaimLast(id.clone()));
            }
            if is_deleted && !self.is_old(own) && self.is_inherited(own) {
                return self.returning(own);
            }
            let places = Row { content: Packed::default(), custody: None, ..row };
            (seen > placed).then(|| places.encode().ok()).flatten().map(|row| Yielding::Follow(id.clone(), row.into()))
        };
        let forgotten = newer.into_iter().flat_map(|owners| self.forgotten(copy, owners));
        self.living().filter_map(yielding).chain(forgotten).collect()
    }

    /// The rows of the workspaces whose objects this group has from before this lineage, and that a copy lacks.
    #[must_use]
    pub fn absent_from(&self, copy: &Documents) -> Vec<Row> {
        let packed = Vec::from_iter(self.transits().into_iter().filter_map(|(id, _)| self.unopened_row(&id)));
        let at_home = self.living().filter_map(|id| Some(&*self.tree.get(id)?.row));
        at_home.chain(&packed).filter(|row| self.is_inherited(row) && copy.get(&row.id).is_none()).cloned().collect()
    }

    /// What this group tells a new lineage of these workspaces.
    pub fn owners(&self, ids: impl Iterator<Item = ClusterId>) -> Owners {
        let owner = |id: &ClusterId| {
            let (group, epoch) = self.believed(id)?;
            let row = self.tree.get(id).map(|node| &*node.row);
            Some(Owner {
                group: group.clone(),
                epoch,
                heir: row.and_then(Row::heir).cloned(),
                placed: row.and_then(last_lamport),
            })
        };
        ids.filter_map(|id| Some((id.clone(), owner(&id)?))).collect()
    }

    /// A newer copy lacks a row only because this group has forgotten it, after the workspace's deletion. Such a row must
    /// not take its name back, and must not count here while the other groups believe another one.
    fn forgotten(&self, copy: &Documents, owners: &Owners) -> Vec<Yielding> {
        let departed = self.own.rows().filter(|row| self.has_left(row) && copy.get(&row.id).is_none());
        let absent = self.absent_from(copy).into_iter().filter_map(|row| {
            let Some(owner) = owners.get(&row.id).filter(|owner| owner.group != self.group) else {
                return self.returning(&row);
            };
            let lamports = row.placements.iter().map(|placement| placement.lamport);
            let inherited = lamports.filter(|lamport| *lamport < self.first_lamport()).max();
            if owner.epoch > row.epoch {
                Some(Yielding::Depart(row.id, owner.group.clone()))
            } else if owner.placed <= inherited {
                // The workspace is just arriving here. The source of a move has no placement that its target lacks.
                None
            } else if owner.heir.as_ref() == Some(&self.group) {
                self.returning(&row)
            } else {
                Some(Yielding::Withdraw(row.id, owner.group.clone()))
            }
        });
        departed.map(|row| Yielding::Forget(row.id)).chain(absent).collect()
    }

    /// What becomes of a workspace that is back after its deletion. `None` if it has claimed its name last already.
    fn returning(&self, row: &Row) -> Option<Yielding> {
        if self.is_old(row) {
            Some(Yielding::ClaimLast(row.id.clone()))
        } else {
            (!has_last_claim(row)).then(|| Yielding::Remain(row.id.clone()))
        }
    }

    fn living(&self) -> impl Iterator<Item = &ClusterId> {
        self.clusters().filter(|(_, cluster)| !cluster.deleting).map(|(id, _)| id)
    }

    /// Whether a row of this group tells of a move before this lineage, and no parcel here is still to be opened for it.
    fn has_left(&self, row: &Row) -> bool {
        let is_over = !self.counts(&self.group, &row.id) || self.unopened_row(&row.id).is_none();
        row.heir().is_some() && self.is_old(row) && !self.has_arrived_since(row) && is_over
    }

    /// The row in a whole parcel, unless this group has seen that the target has opened it.
    fn unopened_row(&self, id: &ClusterId) -> Option<Row> {
        let is_unopened = match self.transit(id)?.phase {
            Phase::Left | Phase::Kept => self.tree.get(id).is_some_and(|node| node.owner == self.group),
            Phase::Received => true,
            _ => false,
        };
        self.parcel_row(id).filter(|_| is_unopened)
    }

    /// Whether this lineage has let a deleted workspace claim its name last, and a copy's row is from before that.
    pub(crate) fn has_returned_since(&self, own: &Row, copied: &Row) -> bool {
        let has_claimed = has_last_claim(own) && !self.is_old(own) && last_lamport(own) > last_lamport(copied);
        has_claimed && self.format >= format::WITH_YIELDING && self.restored.is_some()
    }

    /// Whether the workspace was here before this lineage, also if that has renamed it since.
    fn is_inherited(&self, row: &Row) -> bool {
        let was_placed_before =
            row.placements.first().is_some_and(|placement| placement.lamport < self.first_lamport());
        self.is_old(row) || (was_placed_before && !self.has_arrived_since(row))
    }

    fn has_arrived_since(&self, row: &Row) -> bool {
        row.custody.as_ref().is_some_and(|custody| custody.arrived.0 >= self.first_lamport())
    }

    /// Whether a row was last placed before this lineage.
    fn is_old(&self, row: &Row) -> bool {
        last_lamport(row).is_some_and(|placed| placed < self.first_lamport())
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
            Yielding::Follow(id, newer) => self.follow(&id, &newer),
            Yielding::ClaimLast(id) => self.claim_last(&id),
            Yielding::Forget(id) => self.forget_departure(&id),
            Yielding::Depart(id, heir) => self.depart(&id, heir),
            Yielding::Withdraw(id, owner) => self.withdraw_row(&id, owner),
            Yielding::Remain(_) => Ok(()),
        }
    }

    /// Gives a workspace at home here the placements of a newer encoded row.
    fn follow(&mut self, id: &ClusterId, newer: &[u8]) -> Result<(), Refusal> {
        let Some(row) = self.placed_row_at_home(id) else { return Ok(()) };
        let newer = Row::decode(newer).map_err(|error| Refusal::Malformed { why: error.to_string() })?;
        let is_later = last_lamport(&newer) > last_lamport(&row);
        let row = next_version(Row { placements: newer.placements, ..row }).filter(|_| is_later);
        row.map_or(Ok(()), |row| self.write(row))
    }

    fn claim_last(&mut self, id: &ClusterId) -> Result<(), Refusal> {
        let Some(mut row) = self.placed_row_at_home(id).or_else(|| self.state.unopened_row(id)) else { return Ok(()) };
        let Some(claim) = row.placements.last().map(|last| self.last_claim(last)) else { return Ok(()) };
        row.place(claim);
        let Some(row) = next_version(row) else { return Ok(()) };

        if self.state.cluster(id).is_none() {
            self.relabel(&row)?;
        }
        // The target of a move writes its row when it opens the parcel.
        if row.heir() == Some(&self.state.group) { Ok(()) } else { self.write(row) }
    }

    /// A parcel that is still here goes to the operator: nobody can tell any more that its target has had all objects.
    fn forget_departure(&mut self, id: &ClusterId) -> Result<(), Refusal> {
        if !self.state.own.get(id).is_some_and(|row| self.state.has_left(&row)) {
            return Ok(());
        }
        self.state.forget_own_row(id);
        let left = self.state.transit(id).filter(|transit| transit.phase == Phase::Left);
        left.map_or(Ok(()), |left| self.set_transit(id, Some(Transit { phase: Phase::Kept, ..left })))
    }

    fn depart(&mut self, id: &ClusterId, heir: GroupId) -> Result<(), Refusal> {
        let row = self.placed_row_at_home(id).or_else(|| self.state.unopened_row(id));
        let Some(row) = row.filter(|_| heir != self.state.group) else { return Ok(()) };
        let epoch = row.epoch;
        if self.state.cluster(id).is_some() {
            self.leave(id, &heir)?;
        } else if row.heir() != Some(&self.state.group) {
            self.own(with_heir(row, &heir))?;
        }
        self.set_transit(id, Some(Transit { epoch, peer: heir, at_ms: self.time_ms, phase: Phase::Kept }))
    }

    fn withdraw_row(&mut self, id: &ClusterId, owner: GroupId) -> Result<(), Refusal> {
        self.depart(id, owner)?;
        let has_departed =
            self.state.cluster(id).is_none() && self.state.transit(id).is_some_and(|it| it.phase == Phase::Kept);
        if has_departed && self.state.own.get(id).is_some() {
            self.rows.retain(|row| row.id != *id);
            self.state.forget_own_row(id);
        }
        Ok(())
    }

    fn placed_row_at_home(&self, id: &ClusterId) -> Option<Row> {
        let node = self.state.cluster(id).and(self.state.tree.get(id))?;
        Some(Row::clone(&node.row)).filter(|row| !row.placements.is_empty())
    }

    /// The placements of a row that only a copy has. They stay as the other regions know them, unless a workspace has
    /// taken the name since. An older claim wins anyway, as long as it holds.
    pub(crate) fn returning_placements(&self, row: &Row, last: &Placement) -> Vec<Placement> {
        let state = &*self.state;
        if state.format < format::WITH_YIELDING || Mutant::PastDisplaces.lives() {
            return vec![Placement { lamport: state.tree.next_lamport(), ..self.last_claim(last) }];
        }
        let holder = state.tree.child(&last.parent, &last.name).and_then(|holder| state.tree.get(holder));
        let is_taken = holder.is_some_and(|holder| match holder.row.placements.as_slice() {
            _ if has_last_claim(&holder.row) => false,
            [.., claim] if holder.owner == state.group => claim.lamport >= state.first_lamport(),
            // Without a reservation, the holder may have lost against this very row.
            [.., claim] => claim.reserved && claim.lamport >= last.lamport,
            [] => false,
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

/// Whether a row's last placement is a [last claim](Steps::last_claim). That repeats the place before it.
pub(crate) fn has_last_claim(row: &Row) -> bool {
    matches!(row.placements.as_slice(), [.., before, claim] if (&before.parent, &before.name) == (&claim.parent, &claim.name))
}

pub(crate) fn last_lamport(row: &Row) -> Option<u64> {
    row.placements.last().map(|placement| placement.lamport)
}

/// The next version of a row with new placements, if it can be stored. A row at its size limit keeps only the last one.
fn next_version(mut row: Row) -> Option<Row> {
    row.version = row.version.saturating_add(1);
    if row.encode().is_err() {
        row.placements.drain(..row.placements.len().saturating_sub(1));
    }
    row.encode().is_ok().then_some(row)
}
