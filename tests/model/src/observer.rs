//! Whom a group believes to own the workspace. It holds only the latest row of each other group, and can miss rows.
//!
//! From the believed owner G at epoch e, it repeats these steps until none applies:
//!
//! 1. If G's row is above e, it believes G at that epoch: the workspace has come back.
//! 2. If G's row is at e and names an heir whose row is above e, it believes the heir at the heir's epoch.
//! 3. If G or that heir is removed, it believes the highest row above e.
//!
//! A row below e, which a takeover can leave, changes nothing. Requests go to the heir that G's row at e names, or
//! else to G. That is read from the rows each time, because a takeover can take the heir back.

use crate::group::{REGIONS, RegionId, Row};
use crate::{Handover, Mutant};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Observer {
    pub(crate) owner: RegionId,
    pub(crate) epoch: u8,
    rows: [Row; REGIONS as usize],
    /// Rows on their way, by region and in the order of their commits.
    pub(crate) pending: Vec<Published>,
    pub(crate) epoch_fell: bool,
    pub(crate) merged_old_lineage: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Published {
    region: RegionId,
    row: Row,
    /// How many takeovers of the region have followed.
    age: u8,
    /// The observer has committed the notice of a later lineage.
    fenced: bool,
}

impl Observer {
    pub(crate) fn new(first: Row) -> Self {
        let rows = [first, Row::default(), Row::default()];
        Self { owner: 0, epoch: first.epoch, rows, pending: Vec::new(), epoch_fell: false, merged_old_lineage: false }
    }

    pub(crate) fn publish(&mut self, region: RegionId, row: Row) {
        let end = self.pending.partition_point(|other| other.region <= region);
        self.pending.insert(end, Published { region, row, age: 0, fenced: false });
    }

    pub(crate) fn begin_lineage(&mut self, region: RegionId) {
        self.pending.iter_mut().filter(|other| other.region == region).for_each(|other| other.age += 1);
    }

    /// A removed region's rows that are still on their way never arrive.
    pub(crate) fn remove(&mut self, model: &Handover, region: RegionId) {
        self.pending.retain(|other| other.region != region);
        self.follow(model, Some(region));
    }

    /// Merges a pending row, and skips those before it. Its session has brought the notice of its lineage.
    pub(crate) fn merge(&mut self, model: &Handover, index: usize, removed: Option<RegionId>) {
        let merged = self.pending.remove(index);
        self.merged_old_lineage |= merged.fenced;
        self.rows[usize::from(merged.region)] = merged.row;
        let mut position = 0;
        self.pending.retain_mut(|other| {
            let earlier = other.region == merged.region && position < index;
            position += 1;
            other.fenced |= earlier && other.age > merged.age;
            !earlier || (other.fenced && model.has(Mutant::MergeFromOldLineage))
        });
        self.follow(model, removed);
    }

    pub(crate) fn forwards_to(&self) -> RegionId {
        self.heir().unwrap_or(self.owner)
    }

    fn row(&self, region: RegionId) -> Row {
        self.rows[usize::from(region)]
    }

    fn heir(&self) -> Option<RegionId> {
        let row = self.row(self.owner);
        row.heir.filter(|_| row.epoch == self.epoch)
    }

    fn follow(&mut self, model: &Handover, removed: Option<RegionId>) {
        while let Some((owner, epoch)) = self.next(model, removed) {
            self.epoch_fell |= epoch < self.epoch;
            (self.owner, self.epoch) = (owner, epoch);
        }
    }

    fn next(&self, model: &Handover, removed: Option<RegionId>) -> Option<(RegionId, u8)> {
        let above = |region| Some((region, self.row(region).epoch)).filter(|(_, epoch)| *epoch > self.epoch);
        let heir = self.heir();
        if let Some(heir) = heir.filter(|_| model.has(Mutant::BelieveSourceAlone)) {
            return Some((heir, self.epoch + 1));
        }
        let heir_is_removed = heir.is_some() && heir == removed && !model.has(Mutant::WaitForRemovedHeir);
        let chain_is_broken = removed == Some(self.owner) || heir_is_removed;
        above(self.owner)
            .filter(|_| !model.has(Mutant::IgnoreReturn))
            .or_else(|| heir.and_then(above))
            .or_else(|| (0..REGIONS).filter(|_| chain_is_broken).filter_map(above).max_by_key(|(_, epoch)| *epoch))
    }
}
