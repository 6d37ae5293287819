//! Gives the workspaces of a removed region a new home: the founding region adopts them, without their content.
//!
//! Only its home writes a row, so the rows of a removed region are *stranded*. The founder writes each of them into its
//! own documents, at the next epoch and marked as lost. It copies tombstones too, because a region that joins later
//! never gets the removed region's documents. Placements stay as they are, so no name or deletion order changes.
//!
//! This is the one exception to the rule that an id keeps its first owner (`ownership`). Another group accepts the
//! founder's row once it has recorded the removal itself, and ignores the removed region's row from then on. If the row
//! comes after the removal, its merge does that. If it comes first, or before the group is raised to
//! [`format::WITH_ADOPTION`], it is ignored until [`Operation::AcceptAdoption`](crate::txn::Operation::AcceptAdoption)
//! names it.
//!
//! The founder may lack rows that another group has. So an [`Adoption`] carries the rows, and any group can supply one.
//! For an id that the founder knows, its own copy counts.
//!
//! An heir writes the next epoch, too. So only the heir supplies a row that names one. It does so once it has recorded
//! the removal and is not receiving the workspace: from then on it can neither open nor restore it.

use std::collections::BTreeMap;

use bytes::Bytes;
use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_tree::packed::Packed;
use hanse_tree::row::Row;
use hanse_tree::tree::Changed;
use serde::{Deserialize, Serialize};

use crate::apply::malformed;
use crate::format;
use crate::restored::cluster_of;
use crate::state::{ROOT, State};
use crate::transit::Phase;
use crate::txn::{DecodeError, Refusal, decoded, encoded};
use crate::workspace::lost_with_region;

/// The maximum number of rows that one transaction adopts or accepts.
pub const ROWS_MAX: usize = 500;
/// An adoption ends with the row that takes it above this size.
const BYTES_MAX: usize = 1 << 20;

/// Rows of a removed region, for the founder to adopt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// The removed region's group.
    pub group: GroupId,
    /// Its rows, encoded by [`Row::encode`].
    #[serde(deserialize_with = "crate::txn::bounded")]
    pub rows: Vec<Bytes>,
}

impl Adoption {
    /// Takes as many ids from the end of `ids` as fit in one transaction, and collects their rows, except those that
    /// an heir may still take.
    #[must_use]
    pub fn take(state: &State, group: &GroupId, ids: &mut Vec<ClusterId>) -> Self {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < ROWS_MAX
            && bytes < BYTES_MAX
            && let Some(id) = ids.pop()
        {
            if let Some(row) =
                state.tree.get(&id).filter(|_| !state.awaits_heir(&id)).and_then(|node| node.row.encode().ok())
            {
                bytes += row.len();
                rows.push(Bytes::from(row));
            }
        }
        Self { group: group.clone(), rows }
    }

    /// Drops the rows that cannot be decoded, and those whose ids are in the state's tree, unless their heir there is
    /// the removed group or the sender.
    pub fn retain_unknown(&mut self, state: &State, sender: &GroupId) {
        let is_meant = |heir: &GroupId| *heir == self.group || heir == sender;
        let is_news = |row: Row| state.tree.get(&row.id).is_none_or(|node| node.row.heir().is_some_and(is_meant));
        self.rows.retain(|row| Row::decode(row).is_ok_and(is_news));
    }

    /// The message to the founder: a version byte, and the fields in postcard.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encoded(format::WITH_ADOPTION, self)
    }

    /// Reads a message.
    ///
    /// # Errors
    /// The bytes are from a newer version, are not an adoption, or break a limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(decoded(bytes)?.1)
    }
}

impl State {
    /// Whether this group has recorded the removal of a group's region. A region's one group has the region's name.
    #[must_use]
    pub fn is_removed(&self, group: &GroupId) -> bool {
        self.membership.removed_regions().contains(group.as_str())
    }

    /// The ids that removed regions still own, by their groups. Scans the tree if any region was removed.
    #[must_use]
    pub fn stranded(&self) -> BTreeMap<GroupId, Vec<ClusterId>> {
        let mut stranded: BTreeMap<GroupId, Vec<ClusterId>> = BTreeMap::new();
        if !self.membership.removed_regions().is_empty() {
            for (id, node) in self.tree.iter().filter(|(_, node)| self.is_removed(&node.owner)) {
                stranded.entry(node.owner.clone()).or_default().push(id.clone());
            }
        }
        stranded
    }

    /// Whether an id is stranded here although the founder's row for it has arrived.
    #[must_use]
    pub fn awaits_acceptance(&self, id: &ClusterId) -> bool {
        // A later format accepts each row as soon as it can.
        self.format < format::WITH_MOVES
            && self.tree.get(id).is_some_and(|node| self.is_removed(&node.owner))
            && self.region().is_some_and(|region| !self.counts(&region.founder, id))
    }

    /// Whether an heir may still write the next epoch of a stranded id.
    fn awaits_heir(&self, id: &ClusterId) -> bool {
        let heir = self.tree.get(id).and_then(|node| node.row.heir());
        heir.is_some_and(|heir| *heir != self.group && !self.is_removed(heir))
            || self.transit(id).is_some_and(|it| matches!(it.phase, Phase::Receiving { .. } | Phase::Received))
    }

    /// Adopts the rows that are stranded or unknown here, and skips all others. A refusal changes nothing.
    pub(crate) fn adopt(&mut self, adoption: &Adoption, time_ms: u64) -> Result<(), Refusal> {
        let Adoption { group, rows } = adoption;
        let is_founder = self.owner_of_root() == Some(&self.group);
        if self.format < format::WITH_ADOPTION || !is_founder || rows.len() > ROWS_MAX {
            return Err(malformed("only a founding region in a format with adoptions adopts, and not so many rows"));
        }
        if !self.is_removed(group) {
            return Err(Refusal::Forbidden { why: format!("the founding region has not removed the region {group}") });
        }
        let (mut adopted, mut former) = (BTreeMap::new(), Vec::new());
        for row in rows {
            let offered = Row::decode(row).map_err(|error| Refusal::Malformed { why: error.to_string() })?;
            let row = match self.tree.get(&offered.id) {
                // It must hold no objects when it becomes a home. The transit ends by itself.
                _ if self.transit(&offered.id).is_some() => continue,
                _ if offered.custody.is_some() && self.format < format::WITH_MOVES => continue,
                Some(node) if node.row.heir() == Some(group) && offered.epoch > node.row.epoch => {
                    former.extend((node.owner != self.group).then(|| (node.owner.clone(), offered.id.clone())));
                    offered
                }
                Some(node) if node.owner == *group => {
                    former.push((group.clone(), offered.id));
                    Row::clone(&node.row)
                }
                None if offered.id.as_str() != ROOT => offered,
                _ => continue,
            };
            adopted.insert(row.id.clone(), adopted_row(&row, group, time_ms));
        }
        for row in adopted.values() {
            self.ignored.remove(&(self.group.clone(), row.id.clone()));
            self.own.put(row).expect("the row's limits were checked when it was made");
            if !row.deleted {
                let cluster = cluster_of(row);
                self.clusters.insert(row.id.clone(), cluster);
                self.ending_clusters.extend(cluster.deleting.then(|| row.id.clone()));
            }
        }
        let rows = adopted.into_values().map(|row| (self.group.clone(), row)).collect();
        let changed = self.change_owners(rows, former);
        self.project(changed);
        Ok(())
    }

    /// Lets the founder's rows count for those of the ids that await it. The caller projects the result.
    pub(crate) fn accept_adoption(&mut self, ids: &[ClusterId]) -> Changed {
        if self.format >= format::WITH_MOVES {
            return self.follow_heirs(ids);
        }
        let founder = self.region().map(|region| region.founder.clone());
        let Some(founder) = founder.filter(|_| self.format >= format::WITH_ADOPTION) else { return Changed::default() };
        let (mut rows, mut former) = (Vec::new(), Vec::new());
        for id in ids {
            if self.awaits_acceptance(id)
                && let Some(node) = self.tree.get(id).filter(|node| node.owner != founder)
                && let Some(row) = self.others.get(&founder).and_then(|documents| documents.get(id))
            {
                former.push((node.owner.clone(), id.clone()));
                rows.push((founder.clone(), row));
                self.ignored.remove(&(founder.clone(), id.clone()));
            }
        }
        self.change_owners(rows, former)
    }

    /// Puts the new rows before it removes the former ones, so that no node leaves the tree in between.
    pub(crate) fn change_owners(&mut self, rows: Vec<(GroupId, Row)>, former: Vec<(GroupId, ClusterId)>) -> Changed {
        let mut changed = self.tree.put_all(rows);
        for (group, id) in former {
            changed.merge(self.tree.remove(&group, &id));
            self.ignored.insert((group, id));
        }
        changed
    }
}

/// The founder's row for a workspace of the removed region `group`.
fn adopted_row(row: &Row, group: &GroupId, time_ms: u64) -> Row {
    let with = |content: &[u8]| Row {
        epoch: Epoch(row.epoch.0.saturating_add(1)),
        version: row.version.saturating_add(1),
        content: if row.deleted {
            Packed::default()
        } else {
            lost_with_region(content, group.as_str(), time_ms).into()
        },
        // The keys of a removed region count no more, and it gives nothing away.
        custody: None,
        ..row.clone()
    };
    let marked = with(&row.content.unpack());
    // If the marked row is too large, drop its content and keep the mark.
    if marked.encode().is_ok() { marked } else { with(b"{}") }
}
