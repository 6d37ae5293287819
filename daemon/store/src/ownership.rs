//! Decides which group owns a workspace id: the first group whose row arrived, and for `root` the founder.
//!
//! Any group can write a row with any id into its own documents. If that row counted, the group would receive the
//! workspace's requests with their credentials, or could hide the workspace with a tombstone. So such a row stays in
//! the copy of its document and never enters the tree. The documents do not record the order of arrival, so a snapshot
//! lists the ignored rows.
//!
//! An id changes its owner in two ways. The owner's row names an *heir*, and the heir has a row at a higher epoch
//! ([`crate::handover`]). Or the owner or its heir was removed, and any group has a row at a higher epoch; of these the
//! highest counts ([`crate::adoption`]). A former home keeps its row, so a group that was away follows the chain.

use std::cmp::Reverse;
use std::sync::Arc;

use hanse_base::id::Epoch;
use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_tree::row::Row;
use hanse_tree::tree::Changed;

use crate::format;
use crate::state::{ROOT, State};
use crate::yielding::{has_last_claim, last_lamport};

impl State {
    /// The rows that claim another group's id, by their group and that id. Leaves out both sides of a move or adoption.
    pub fn ignored_rows(&self) -> impl Iterator<Item = &(GroupId, ClusterId)> {
        self.ignored.iter().filter(move |(group, id)| {
            let Some(row) = self.others.get(group).and_then(|documents| documents.get(id)) else { return false };
            let owner = self.believed(id).map(|(owner, _)| owner);
            let is_next = row.custody.as_ref().is_some_and(|custody| custody.former.last() == owner);
            let is_adopted = Some(group) == self.owner_of_root() && self.awaits_acceptance(id);
            !(self.is_removed(group) || row.heir().is_some() || is_next || is_adopted)
        })
    }

    /// Whether a group has a later row of `root` than the one that counts, so that it would succeed a removed owner.
    #[must_use]
    pub fn has_later_root(&self) -> bool {
        let Ok(id) = ClusterId::new(ROOT) else { return false };
        let rows = self.others.iter().filter(|(group, _)| !self.is_removed(group));
        rows.filter_map(|(_, documents)| documents.get(&id)).any(|row| row.epoch > self.epoch(&id))
    }

    /// The group whose row of an id counts, and the epoch of that row.
    pub(crate) fn believed(&self, id: &ClusterId) -> Option<(&GroupId, Epoch)> {
        match self.tree.get(id) {
            Some(node) => Some((&node.owner, node.row.epoch)),
            None => self.region().filter(|_| id.as_str() == ROOT).map(|region| (&region.founder, Epoch(1))),
        }
    }

    /// The ignored row that takes the place of the one that counts.
    pub(crate) fn successor(&self, id: &ClusterId) -> Option<(GroupId, Row)> {
        let ((owner, epoch), heir) = (self.believed(id)?, self.tree.get(id).and_then(|node| node.row.heir()));
        // The founder's row of `root` was ignored if it came before this group's format had moves.
        if self.format >= format::WITH_MOVES && self.tree.get(id).is_none() && !self.counts(owner, id) {
            let row = self.others.get(owner).and_then(|documents| documents.get(id));
            if let Some(row) = row.filter(|_| !self.is_removed(owner)) {
                return Some((owner.clone(), row));
            }
        }
        let is_vacant = self.is_removed(owner) || heir.is_some_and(|heir| self.is_removed(heir));
        self.latest_ignored_row(id, |group, row| row.epoch > epoch && (is_vacant || Some(group) == heir))
    }

    /// The ignored row with the highest epoch, among the eligible rows of groups that are not removed.
    fn latest_ignored_row(
        &self,
        id: &ClusterId,
        is_eligible: impl Fn(&GroupId, &Row) -> bool,
    ) -> Option<(GroupId, Row)> {
        let groups = self.others.iter().filter(|(group, _)| !self.counts(group, id) && !self.is_removed(group));
        let rows = groups.filter_map(|(group, documents)| Some((group.clone(), documents.get(id)?)));
        rows.filter(|(group, row)| is_eligible(group, row)).min_by_key(|(_, row)| Reverse(row.epoch))
    }

    /// Follows the chain of successors of each id to its end. The caller projects the result.
    pub(crate) fn follow_heirs(&mut self, ids: &[ClusterId]) -> Changed {
        let mut all = Changed::default();
        for id in ids.iter().filter(|_| !Mutant::HeirNeverBelieved.lives()) {
            // Each round raises the epoch, and no group's row is taken twice.
            while let Some((group, row)) = self.successor(id).filter(|_| !self.clusters.contains_key(id)) {
                all.merge(self.believe(group, row));
            }
        }
        all
    }

    /// Like [`State::follow_heirs`], for all ids. Needed when the rule's inputs other than rows have changed.
    pub(crate) fn follow_all_heirs(&mut self) {
        if self.format >= format::WITH_MOVES {
            let ids: Vec<ClusterId> = self.ignored.iter().map(|(_, id)| id.clone()).collect();
            let changed = self.follow_heirs(&ids);
            self.project(changed);
        }
    }

    /// Lets a group's row count, and ignores that of the owner before. The caller projects the result.
    pub(crate) fn believe(&mut self, group: GroupId, row: Row) -> Changed {
        let id = row.id.clone();
        let former =
            self.tree.get(&id).map(|node| (node.owner.clone(), id.clone())).filter(|(owner, _)| *owner != group);
        self.ignored.remove(&(group.clone(), id));
        self.change_owners(vec![(group, row)], former.into_iter().collect())
    }

    /// Takes a group's row out of the tree. The caller projects the result.
    ///
    /// Former homes forget their rows before the last home does. So a group that continues from an older state may find no
    /// chain of heirs to the latest row. That one counts when the row before it goes. After a tombstone, only a row counts
    /// that a restore has brought back: that has claimed its name again.
    pub(crate) fn remove_row(&mut self, group: &GroupId, id: &ClusterId) -> Changed {
        let removed = self.tree.get(id).filter(|node| node.owner == *group).map(|node| Arc::clone(&node.row));
        let mut changed = self.tree.remove(group, id);
        let Some(removed) = removed.filter(|_| self.format >= format::WITH_TOMBSTONE_EXPIRY) else { return changed };

        let is_next = |row: &Row| {
            if removed.deleted {
                stands_alone(row) && last_lamport(row) > last_lamport(&removed)
            } else {
                stands_alone(row) || (row.epoch > removed.epoch && row.custody.is_some())
            }
        };
        if let Some((owner, row)) = self.latest_ignored_row(id, |_, row| is_next(row)) {
            changed.merge(self.believe(owner, row));
        }
        changed
    }

    /// Decides whether an incoming row enters the tree. Records it as ignored otherwise.
    pub(crate) fn accept_row(&mut self, group: &GroupId, row: &Row) -> bool {
        let id = &row.id;
        if self.format < format::WITH_OWNERS || Mutant::AnyRowCounts.lives() {
            return true;
        }
        let is_rowless = id.as_str() == ROOT && self.format < format::WITH_MOVES;
        let owner = self.believed(id).map(|(owner, _)| owner);
        if is_rowless || owner.map_or(id.as_str() == ROOT, |owner| owner != group) {
            self.ignored.insert((group.clone(), id.clone()));
        } else if owner.is_none() && stands_alone(row) && self.format >= format::WITH_TOMBSTONE_EXPIRY {
            // The row before it was ignored in favour of one that is forgotten now.
            self.ignored.remove(&(group.clone(), id.clone()));
        }
        self.counts(group, id)
    }

    /// Whether a row of a group's documents is in the tree.
    pub(crate) fn counts(&self, group: &GroupId, id: &ClusterId) -> bool {
        self.ignored.is_empty() || !self.ignored.contains(&(group.clone(), id.clone()))
    }

    /// Filters a group's rows to those that are in the tree.
    pub(crate) fn counting(&self, group: &GroupId, rows: impl Iterator<Item = Row>) -> Vec<(GroupId, Row)> {
        rows.filter(|row| self.counts(group, &row.id)).map(|row| (group.clone(), row)).collect()
    }

    /// Keeps one row per id when the group is raised to [`format::WITH_OWNERS`]: the group's own, or else the one that
    /// has counted so far.
    pub(crate) fn settle_owners(&mut self) {
        let mut losers = Vec::new();
        for (id, groups) in self.tree.claimants().filter(|(id, groups)| groups.len() > 1 || id.as_str() == ROOT) {
            let owner = groups.iter().find(|group| ***group == self.group).or(groups.first());
            let others = groups.iter().filter(|group| id.as_str() == ROOT || Some(*group) != owner);
            losers.extend(others.map(|group| ((*group).clone(), id.clone())));
        }
        for (group, id) in losers {
            let changed = self.tree.remove(&group, &id);
            self.project(changed);
            self.ignored.insert((group, id));
        }
    }
}

/// Whether a row may count without a row before or after it. That of a former home does so only if a restore has brought it back.
fn stands_alone(row: &Row) -> bool {
    !row.placements.is_empty() && (row.heir().is_none() || has_last_claim(row))
}
