//! The state of the whole model, and its steps.

use crate::group::{Call, Group, REGIONS, Received, RegionId, Row, Staged, Writes};
use crate::observer::Observer;
use crate::{Handover, Mutant};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Region {
    pub(crate) group: Group,
    /// An earlier state of the group: what is settled.
    pub(crate) standby: Group,
    lineage: u8,
    /// The writes that were acknowledged here and are not settled.
    unsettled: Writes,
}

/// The regions, the calls between them, and the observer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub(crate) regions: [Region; REGIONS as usize],
    /// A removed region keeps its last state, and takes no step.
    pub(crate) removed: Option<RegionId>,
    /// Every call that was made and can still have an effect, sorted.
    calls: Vec<Call>,
    pub(crate) observer: Observer,
    /// For each region, one bit for each epoch to which a settled `Leave` has entitled it. Kept only for the observer.
    pub(crate) heirs: [u16; REGIONS as usize],
    /// The acknowledged writes, without those that a takeover or removal was allowed to lose.
    pub(crate) expected: Writes,
    /// The number of writes, and so the highest revision that a client has seen. The clock is never below it.
    pub(crate) writes: u8,
    moves: u8,
    takeovers: u8,
}

/// One step. A number is a region, unless it says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The owner acknowledges a write.
    Write(u8),
    /// The first region offers the workspace to the second.
    Offer(u8, u8),
    /// The source cancels.
    Withdraw(u8),
    /// The source stops serving.
    Leave(u8),
    /// The target commits `Stage` or `Arrive`.
    Deliver(Call),
    /// The target serves the parcel that it has received.
    Open(u8),
    /// The source sees the row that this call has led to, and commits `Drop`.
    Drop(Call),
    /// The source arrives from its own parcel.
    Reclaim(u8),
    /// The target discards its copy, as after a timeout.
    Discard(u8),
    /// The standby catches up.
    Settle(u8),
    /// The standby takes over.
    Takeover(u8),
    /// The region is lost for good, and removed.
    Remove(u8),
    /// The observer merges the pending row with this index.
    Merge(usize),
}

impl World {
    pub(crate) fn new() -> Self {
        let mut group = Group::default();
        group.arrive(1, Writes::default(), None, 0);
        Self {
            regions: [Region { group, standby: group, ..Region::default() }, Region::default(), Region::default()],
            removed: None,
            calls: Vec::new(),
            observer: Observer::new(group.row),
            heirs: [1 << group.row.epoch, 0, 0],
            expected: Writes::default(),
            writes: 0,
            moves: 0,
            takeovers: 0,
        }
    }

    pub(crate) fn region(&self, id: RegionId) -> &Region {
        &self.regions[usize::from(id)]
    }

    fn region_mut(&mut self, id: RegionId) -> &mut Region {
        &mut self.regions[usize::from(id)]
    }

    /// The regions that are not removed.
    pub(crate) fn members(&self) -> impl Iterator<Item = RegionId> + use<> {
        let removed = self.removed;
        (0..REGIONS).filter(move |id| removed != Some(*id))
    }

    pub(crate) fn actions(&self, model: &Handover, actions: &mut Vec<Action>) {
        let bounds = model.bounds;
        for id in self.members() {
            let Region { group, standby, .. } = self.region(id);
            if group.serves() && self.writes < bounds.writes {
                actions.push(Action::Write(id));
            }
            if group.serves() && group.offer.is_none() && self.moves < bounds.moves {
                // The two other regions are interchangeable until the first offer.
                let targets = self.members().filter(|target| *target != id && (self.moves > 0 || *target == 1));
                actions.extend(targets.map(|target| Action::Offer(id, target)));
            }
            if group.offer.is_some() || (group.parcel_for().is_some() && model.has(Mutant::WithdrawAfterLeave)) {
                actions.push(Action::Withdraw(id));
            }
            if group.staged.is_some() {
                actions.push(Action::Discard(id));
            }
            // A takeover that loses nothing matters only through the lineage in the source's pages.
            let stages = bounds.writes > 0 && group.offer.or(group.parcel_for()).is_some();
            if self.takeovers < bounds.takeovers && (group != standby || stages) {
                actions.push(Action::Takeover(id));
            }
            if bounds.removal && self.removed.is_none() && self.moves > 0 {
                actions.push(Action::Remove(id));
            }
            actions.extend(self.own_steps(model, id));
        }
        actions.extend(self.calls.iter().flat_map(|call| [Action::Deliver(*call), Action::Drop(*call)]));
        actions.extend((0..self.observer.pending.len()).map(Action::Merge));
    }

    /// Whether anything still happens without faults, late calls, clients and operators.
    pub(crate) fn makes_progress(&self, model: &Handover) -> bool {
        !self.observer.pending.is_empty()
            || self.members().any(|id| self.own_steps(model, id).next().is_some())
            || self.members().flat_map(|id| self.calls_of(model, id)).any(|call| {
                self.after(model, Action::Deliver(call)).is_some() || self.after(model, Action::Drop(call)).is_some()
            })
    }

    fn own_steps(&self, model: &Handover, id: RegionId) -> impl Iterator<Item = Action> + use<> {
        let Region { group, standby, .. } = self.region(id);
        let leaves = group.offer.is_some() && group.previous.is_none_or(|previous| self.has_let_go(model, previous));
        let reclaims = self.removed.is_some()
            && group.parcel_for() == self.removed
            && (standby.row == group.row || model.has(Mutant::ReclaimBeforeLeaveIsSettled));
        let opens = group.received.is_some()
            && (standby.received == group.received || model.has(Mutant::OpenBeforeArriveIsSettled));
        [
            (group != standby, Action::Settle(id)),
            (leaves, Action::Leave(id)),
            (opens, Action::Open(id)),
            (reclaims, Action::Reclaim(id)),
        ]
        .into_iter()
        .filter_map(|(enabled, action)| enabled.then_some(action))
    }

    /// Whether the previous home can no longer reclaim. That stays true, so the owner may learn of it late.
    fn has_let_go(&self, model: &Handover, previous: RegionId) -> bool {
        let Region { group, standby, .. } = self.region(previous);
        let state = if model.has(Mutant::LeaveBeforePreviousDropIsSettled) { group } else { standby };
        self.removed == Some(previous) || state.objects.is_none() || model.has(Mutant::LeaveBeforePreviousDrop)
    }

    /// The calls that a region repeats in its present state.
    fn calls_of(&self, model: &Handover, source: RegionId) -> impl Iterator<Item = Call> + use<> {
        let Region { group, standby, lineage, .. } = *self.region(source);
        let call = group.offer.or(group.row.heir).zip(group.objects).map(|(target, writes)| Call {
            source,
            target,
            epoch: group.row.epoch + 1,
            lineage,
            writes,
            arrive: None,
        });
        let stages = model.bounds.writes > 0 && (group.serves() || !model.has(Mutant::NoStageFromParcel));
        let arrives = if group.serves() {
            model.has(Mutant::ArriveBeforeLeave)
        } else {
            standby.row == group.row || model.has(Mutant::ArriveBeforeLeaveIsSettled)
        };
        let arrive = call.filter(|_| arrives).map(|call| Call { arrive: Some(group.revision), ..call });
        call.filter(|_| stages).into_iter().chain(arrive)
    }

    /// The state after a step, unless the step is refused or changes nothing.
    pub(crate) fn after(&self, model: &Handover, action: Action) -> Option<Self> {
        let changed = match action {
            Action::Deliver(call) => Some((call.target, self.deliver(model, call)?)),
            Action::Drop(call) => Some((call.source, self.drop_parcel(model, call)?)),
            _ => None,
        };
        if changed.is_some_and(|(id, group)| self.region(id).group == group) {
            return None;
        }
        let mut next = self.clone();
        match changed {
            Some((id, group)) => next.region_mut(id).group = group,
            None => next.apply(model, action),
        }
        for id in next.members() {
            let row = next.region(id).group.row;
            if model.bounds.observer && row != self.region(id).group.row {
                next.observer.publish(id, row);
            }
            // With no takeover left, a standby that lags only delays steps.
            if next.takeovers == model.bounds.takeovers {
                next.apply(model, Action::Settle(id));
            }
            if model.bounds.observer {
                next.record_heir(id);
            }
        }
        next.make_calls(model);
        Some(next)
    }

    fn record_heir(&mut self, source: RegionId) {
        let Region { group, standby, .. } = *self.region(source);
        let Some(heir) = standby.row.heir else { return };
        self.heirs[usize::from(heir)] |= 1 << (standby.row.epoch + 1);
        if self.removed == Some(heir) && group.objects.is_some() {
            self.heirs[usize::from(source)] |= 1 << (standby.row.epoch + 2);
        }
    }

    fn apply(&mut self, model: &Handover, action: Action) {
        let clock = self.writes;
        match action {
            Action::Write(id) => {
                let (write, region) = (1 << clock, self.region_mut(id));
                region.group.objects = region.group.objects.map(|writes| Writes(writes.0 | write));
                region.group.revision = clock + 1;
                region.unsettled.0 |= write;
                self.expected.0 |= write;
                self.writes += 1;
            }
            Action::Offer(id, target) => {
                self.region_mut(id).group.offer = Some(target);
                self.moves += 1;
            }
            Action::Withdraw(id) => {
                let group = &mut self.region_mut(id).group;
                (group.offer, group.row.heir) = (None, None);
            }
            Action::Leave(id) => {
                let group = &mut self.region_mut(id).group;
                (group.row.heir, group.previous) = (group.offer.take(), None);
            }
            Action::Open(id) => {
                let group = &mut self.region_mut(id).group;
                if let Some(Received { epoch, source, writes }) = group.received {
                    group.arrive(epoch, writes, Some(source), 0);
                }
            }
            Action::Reclaim(id) => {
                let group = &mut self.region_mut(id).group;
                let parcel = group.objects.unwrap_or_default();
                let revision = if model.has(Mutant::ReclaimWithoutClock) { 0 } else { clock };
                group.arrive(group.row.epoch + 2, parcel, None, revision);
                // What the heir has acknowledged is lost with it.
                self.expected.0 &= parcel.0;
            }
            Action::Discard(id) => self.region_mut(id).group.staged = None,
            Action::Settle(id) => {
                let region = self.region_mut(id);
                (region.standby, region.unsettled) = (region.group, Writes::default());
            }
            Action::Takeover(id) => {
                let old = *self.region(id);
                let group = Group { revision: clock, ..old.standby };
                let lineage = old.lineage + u8::from(model.bounds.writes > 0);
                *self.region_mut(id) = Region { group, standby: group, lineage, unsettled: Writes::default() };
                self.expected.0 &= !old.unsettled.0;
                self.observer.begin_lineage(id);
                self.takeovers += 1;
            }
            Action::Remove(id) => {
                self.removed = Some(id);
                self.observer.remove(model, id);
                // Only the invariants read its state, and only these fields.
                let last = self.region(id).group;
                let group = Group { row: last.row, objects: last.holds().then(Writes::default), ..Group::default() };
                *self.region_mut(id) = Region { group, standby: group, ..Region::default() };
            }
            Action::Merge(index) => self.observer.merge(model, index, self.removed),
            Action::Deliver(_) | Action::Drop(_) => {}
        }
    }

    /// The target's state after a call.
    fn deliver(&self, model: &Handover, call: Call) -> Option<Group> {
        let mut group = self.region(call.target).group;
        let is_late = call.epoch <= group.row.epoch && !model.has(Mutant::ArriveWithoutEpoch);
        if is_late || group.received.is_some() || self.removed == Some(call.target) {
            return None;
        }
        let copy = group.staged.filter(|staged| {
            staged.epoch == call.epoch && (staged.lineage == call.lineage || model.has(Mutant::StageWithoutLineage))
        });
        let writes = copy.map_or(call.writes, |staged| staged.writes.continued(call.writes));
        match call.arrive {
            None => group.staged = Some(Staged { epoch: call.epoch, lineage: call.lineage, writes }),
            Some(_) if copy.is_none() && model.bounds.writes > 0 => return None,
            Some(revision) => {
                let writes = if model.has(Mutant::StageWithoutCursor) { copy?.writes } else { writes };
                let revision = if model.has(Mutant::ArriveWithoutRevision) { 0 } else { revision };
                group.received = Some(Received { epoch: call.epoch, source: call.source, writes });
                (group.staged, group.revision) = (None, group.revision.max(revision));
            }
        }
        Some(group)
    }

    /// The source's state after it has seen the target's row, settled or not.
    fn drop_parcel(&self, model: &Handover, call: Call) -> Option<Group> {
        let (source, target) = (self.region(call.source).group, self.region(call.target));

        let Row { epoch, heir } = source.row;
        let answered = call.arrive.is_some()
            && target.group.row.epoch >= call.epoch
            && self.removed.is_none_or(|removed| removed != call.source && removed != call.target);
        let is_that_parcel = heir.is_some() && (epoch + 1 == call.epoch || model.has(Mutant::DropWithoutEpoch));
        (answered && is_that_parcel).then_some(Group { objects: None, ..source })
    }

    /// Makes every call as soon as it can be made, and forgets those that both ends will refuse for ever.
    fn make_calls(&mut self, model: &Handover) {
        let mut calls = std::mem::take(&mut self.calls);
        calls.extend(self.members().flat_map(|id| self.calls_of(model, id)));
        let checks_epochs = !model.has(Mutant::ArriveWithoutEpoch) && !model.has(Mutant::DropWithoutEpoch);
        calls.retain(|call| {
            let (source, target) = (self.region(call.source).standby, self.region(call.target).standby);
            let awaits_answer = call.arrive.is_some() && source.objects.is_some() && source.row.epoch < call.epoch;
            self.removed != Some(call.target) && (target.row.epoch < call.epoch || awaits_answer || !checks_epochs)
        });
        calls.sort_unstable();
        calls.dedup();
        self.calls = calls;
    }
}
