//! A workspace that moves between regions, or is restored under its own id, has one owner. Among the newest lineages at
//! most one group serves it, and some group holds it. No group's epoch of it falls. When the faults are over, its move
//! ends and all groups agree.
//!
//! The check takes the latest state that any replica of each group has applied. No group knows more of another than that.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_store::handover::revival::Revival;
use hanse_store::handover::{Handover, Step};
use hanse_store::state::State;
use hanse_store::transit::Phase;
use hanse_store::txn::{Operation, Outcome, Txn};

use super::{Broken, broken};

/// The newest lineage of each group.
#[derive(Debug, Default)]
pub struct Owners {
    groups: BTreeMap<GroupId, Lineage>,
    /// The workspaces whose move has ever begun, or whose tombstone was passed on or restored over.
    moved: BTreeSet<ClusterId>,
    /// The workspaces of whose moves a restore has brought back a part. Only [`Owners::at_rest`] judges them: a restored
    /// source has the workspace until it is compared, and a restored target may have lost the objects.
    rewound: BTreeSet<ClusterId>,
    /// The steps of moves that groups have taken, in order.
    pub steps: Vec<(GroupId, Handover)>,
}

#[derive(Debug)]
struct Lineage {
    name: GroupId,
    /// The last entry that a replica has applied, and the state after it.
    index: u64,
    state: State,
}

impl Owners {
    /// The latest state of a group.
    #[must_use]
    pub fn state(&self, group: &GroupId) -> Option<&State> {
        self.groups.get(group).map(|lineage| &lineage.state)
    }

    /// Whether some workspace has changed its home.
    #[must_use]
    pub fn has_moved(&self) -> bool {
        !self.moved.is_empty()
    }

    fn states(&self) -> impl Iterator<Item = &State> {
        self.groups.values().map(|lineage| &lineage.state)
    }

    /// Records the first state of a group's new lineage.
    ///
    /// # Errors
    /// A workspace now has two owners, or is nowhere.
    pub fn begins(&mut self, lineage: &GroupId, state: &State) -> Result<(), Broken> {
        self.groups.insert(state.group().clone(), Lineage { name: lineage.clone(), index: 0, state: state.clone() });
        self.check()
    }

    /// Records that a region is about to be restored from a backup that was taken during a workspace's move.
    pub fn rewinds(&mut self, id: &ClusterId) {
        self.rewound.insert(id.clone());
    }

    /// Records that a group's region was removed, and has no daemon left.
    pub fn removed(&mut self, group: &GroupId) {
        if let Some(Lineage { state, .. }) = self.groups.remove(group) {
            self.moved.retain(|id| state.cluster(id).is_none() && state.home_of(id) != Some(group));
        }
    }

    /// Records an entry that a replica has applied, with its commands and their outcomes.
    ///
    /// # Errors
    /// A workspace now has two owners, is nowhere, or has a lower epoch.
    pub fn applied(
        &mut self,
        (lineage, index): (&GroupId, u64),
        state: &State,
        (commands, outcomes): (&[Bytes], &[Bytes]),
    ) -> Result<(), Broken> {
        let group = state.group();
        if let Some(before) = self.groups.get(group) {
            if before.name != *lineage || before.index >= index {
                return Ok(());
            }
            // An owner may forget its tombstone.
            let was_deleted = |id: &ClusterId| {
                before.state.tree().get(id).is_some_and(|node| node.row.deleted && node.owner == *group)
            };
            self.moved.retain(|id| !was_deleted(id) || state.tree().get(id).is_some());
            if let Some(id) = self.moved.iter().find(|id| state.epoch(id) < before.state.epoch(id)) {
                return broken("owner", format!("the epoch of {id} falls to {} in {group}", state.epoch(id)));
            }
        }
        self.groups.insert(group.clone(), Lineage { name: lineage.clone(), index, state: state.clone() });
        for (command, outcome) in commands.iter().zip(outcomes) {
            let is_done = matches!(Outcome::decode(outcome), Ok(Outcome::Done { .. }));
            match Txn::decode(command).ok().filter(|_| is_done).and_then(|mut txn| txn.operations.pop()) {
                Some(Operation::Handover(step)) => {
                    // A restored source repeats these two, also for a workspace that is forgotten.
                    if !matches!(step.step, Step::Drop | Step::Discard) {
                        self.moved.insert(step.id.clone());
                    }
                    self.steps.push((group.clone(), step));
                }
                Some(Operation::Revival(Revival::Bequeath { ids, .. })) => self.moved.extend(ids),
                Some(Operation::Revival(Revival::Restore { kept, .. })) => {
                    self.moved.extend(kept.into_iter().map(|(id, _)| id));
                }
                _ => {}
            }
        }
        self.check()
    }

    fn serving(&self, id: &ClusterId) -> Vec<&GroupId> {
        self.states().filter(|state| state.cluster(id).is_some()).map(State::group).collect()
    }

    fn check(&self) -> Result<(), Broken> {
        for id in self.moved.difference(&self.rewound) {
            let serving = self.serving(id);
            if serving.len() > 1 {
                return broken("owner", format!("{id} is served by {serving:?}"));
            }
            let holds = |state: &State| {
                (state.cluster(id).is_some() && !state.is_content_lost(id))
                    || state.tree().get(id).is_some_and(|node| node.row.deleted)
                    || state
                        .transit(id)
                        .is_some_and(|it| matches!(it.phase, Phase::Left | Phase::Kept | Phase::Received))
            };
            if !self.states().any(holds) {
                return broken("owner", format!("no region holds {id}"));
            }
        }
        Ok(())
    }

    /// Checks that all moves have ended. Of a move that was given up, the source may still have the reason and the target
    /// some pages: both wait for minutes.
    ///
    /// # Errors
    /// A move is under way, or a group does not know the owner.
    pub fn at_rest(&self) -> Result<(), Broken> {
        for id in &self.moved {
            let serving = self.serving(id).first().copied();
            let epoch = self.states().map(|state| state.epoch(id)).max();
            for state in self.states() {
                let (group, phase) = (state.group(), state.transit(id).map(|transit| transit.phase));
                if !matches!(phase, None | Some(Phase::Withdrawn(_) | Phase::Receiving { .. })) {
                    return broken("owner", format!("the move of {id} does not end: {group} is at {phase:?}"));
                }
                if (state.home_of(id), Some(state.epoch(id))) != (serving, epoch) {
                    let believed = format!("{:?} at epoch {}", state.home_of(id), state.epoch(id));
                    return broken("owner", format!("{serving:?} serves {id}, and {group} believes {believed}"));
                }
            }
        }
        Ok(())
    }
}
