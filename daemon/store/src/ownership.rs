//! Decides which group owns a workspace id: the first group whose row arrived. No group owns `root`.
//!
//! Any group can write a row with any id into its own documents. If that row counted, the group would receive the
//! workspace's requests with their credentials, or could hide the workspace with a tombstone. So such a row stays in
//! the copy of its document and never enters the tree. The documents do not record the order of arrival, so a snapshot
//! lists the ignored rows.
//!
//! An id changes its owner only when that owner's region is removed: see [`crate::adoption`].

use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_tree::row::Row;

use crate::format;
use crate::state::{ROOT, State};

impl State {
    /// The rows that claim another group's id, by their group and that id. Leaves out both sides of an adoption.
    pub fn ignored_rows(&self) -> impl Iterator<Item = &(GroupId, ClusterId)> {
        let is_founder = move |group: &GroupId| self.region().is_some_and(|region| region.founder == *group);
        self.ignored
            .iter()
            .filter(move |(group, id)| !(self.is_removed(group) || (is_founder(group) && self.awaits_acceptance(id))))
    }

    /// Decides whether an incoming row enters the tree. Records it as ignored otherwise.
    pub(crate) fn accept_row(&mut self, group: &GroupId, id: &ClusterId) -> bool {
        if self.format < format::WITH_OWNERS || Mutant::AnyRowCounts.lives() {
            return true;
        }
        if id.as_str() == ROOT || self.tree.get(id).is_some_and(|node| node.owner != *group) {
            self.ignored.insert((group.clone(), id.clone()));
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
