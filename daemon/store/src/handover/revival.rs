//! Restores a workspace under its own id, at a higher epoch. The id must be *vacant*: its row is a tombstone, or marks
//! the content as lost.
//!
//! Only the *holder* of a vacant id restores it, so other groups believe the new row by the usual rules
//! (`ownership`). The holder is the row's owner. To restore in another group, the holder first passes the id
//! on: a tombstone by naming an heir in it, and a workspace without content by an ordinary move. No group can ask for
//! that; an administrator of the holder orders it.
//!
//! `root` is served also while its content is lost, so its restore only adds the objects and removes the mark.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_tree::row::{Custody, FORMER_MAX, Row};
use hanse_tree::tree::Node;
use serde::{Deserialize, Serialize};

use crate::apply::{Steps, malformed};
use crate::format;
use crate::state::{ROOT, State};
use crate::transit::Phase;
use crate::txn::{NewWorkspace, Refusal, bounded};
use crate::workspace::lost;

/// An operation on vacant ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Revival {
    /// Makes another group the holder of tombstones. No effect on those that it holds already.
    Bequeath {
        /// The deleted logical clusters.
        #[serde(deserialize_with = "bounded")]
        ids: Vec<ClusterId>,
        /// The next holder.
        heir: GroupId,
    },
    /// Like [`Operation::CreateStaged`](crate::txn::Operation::CreateStaged), but some workspaces keep vacant ids.
    Restore {
        /// The id under which the objects are staged.
        stage: ClusterId,
        /// The workspaces, parents before their children.
        #[serde(deserialize_with = "bounded")]
        workspaces: Vec<NewWorkspace>,
        /// The vacant ids among them, each with the epoch at which the proposer saw it.
        #[serde(deserialize_with = "bounded")]
        kept: Vec<(ClusterId, Epoch)>,
        /// The group whose keys have signed their tokens. Every region must read [`format::WITH_MOVES`] if it is set.
        signer: Option<GroupId>,
    },
    /// Marks the content of `root` as lost, at its home. No effect if it has the mark.
    LoseRoot,
}

impl State {
    /// The holder of a vacant id. `None` if the workspace has its content, is being deleted, is unknown, or awaits its
    /// adoption.
    #[must_use]
    pub fn vacancy(&self, id: &ClusterId) -> Option<&GroupId> {
        if id.as_str() == ROOT && self.format < format::WITH_LOST_ROOT {
            return None;
        }
        let node = self.tree.get(id).filter(|node| !self.is_removed(&node.owner))?;
        if node.row.deleted {
            return Some(node.row.heir().filter(|heir| !self.is_removed(heir)).unwrap_or(&node.owner));
        }
        // The target of a move holds it once it has arrived.
        let holder = node.row.heir().filter(|heir| **heir != self.group).unwrap_or(&node.owner);
        (self.is_content_lost(id) && !self.is_ending(id) && !self.is_removed(holder)).then_some(holder)
    }
}

impl Steps<'_> {
    pub(crate) fn revive(&mut self, revival: Revival) -> Result<(), Refusal> {
        if self.state.format < format::WITH_MOVES {
            return Err(malformed("the group's format restores no workspace under its own id"));
        }
        match revival {
            Revival::Bequeath { ids, heir } => ids.iter().try_for_each(|id| self.bequeath(id, &heir)),
            Revival::LoseRoot => self.lose_root(),
            Revival::Restore { stage, workspaces, kept, signer } => {
                let kept: BTreeMap<ClusterId, Epoch> = kept.into_iter().collect();
                let ids: BTreeSet<ClusterId> = workspaces.iter().map(|new| new.id.clone()).collect();
                let staged = self.state.staged.remove(&stage).unwrap_or_default();
                for new in workspaces {
                    match kept.get(&new.id) {
                        Some(epoch) => self.reoccupy(new, *epoch, signer.as_ref())?,
                        None => self.create_workspace(new)?,
                    }
                }
                if staged.objects.iter().any(|(key, _)| !ids.contains(key.cluster_str())) {
                    return Err(malformed("an object that is restored belongs to another logical cluster"));
                }
                // The backup replaces whatever was written under the same key after the loss.
                staged.objects.into_iter().try_for_each(|(key, draft)| self.state.put_object(key, draft))
            }
        }
    }

    fn lose_root(&mut self) -> Result<(), Refusal> {
        let id = ClusterId::new(ROOT).expect("a constant that follows the grammar");
        if self.state.format < format::WITH_LOST_ROOT {
            return Err(malformed("the group's format does not mark root as lost"));
        }
        if self.state.cluster(&id).is_none() {
            return Err(Refusal::NotHome { cluster: id });
        }
        if self.state.is_content_lost(&id) {
            return Ok(());
        }

        let row = self.row_at_home(&id)?;
        self.own(Row { version: row.version.saturating_add(1), content: lost(b"{}", self.time_ms).into(), ..row })
    }

    fn bequeath(&mut self, id: &ClusterId, heir: &GroupId) -> Result<(), Refusal> {
        if self.state.vacancy(id) == Some(heir) {
            return Ok(());
        }
        let node = self.held(id)?;
        if !node.row.deleted || self.state.is_removed(heir) {
            return Err(malformed("only a tombstone is bequeathed, and not to a removed region"));
        }
        let epoch = if node.row.heir().is_none() { node.row.epoch } else { self.next_epoch(&node) };
        let custody = Custody { heir: Some(heir.clone()), ..self.next_custody(&node, None) };
        let version = node.row.version.saturating_add(1);
        self.own(Row { epoch, version, custody: Some(Arc::new(custody)), ..Row::clone(&node.row) })
    }

    /// Serves a vacant id again.
    fn reoccupy(&mut self, new: NewWorkspace, epoch: Epoch, signer: Option<&GroupId>) -> Result<(), Refusal> {
        let NewWorkspace { id, parent, name, reserved, content, .. } = new;
        let node = self.held(&id)?;
        if node.row.epoch != epoch {
            return Err(Refusal::Changed { current: node.row.epoch.0 });
        }
        if self.state.transit(&id).is_some_and(|transit| !matches!(transit.phase, Phase::Withdrawn(_))) {
            let why = format!(
                "{id} is moving, or this region keeps a parcel of it: wait, or drop the parcel as `hanse status` says"
            );
            return Err(Refusal::Forbidden { why });
        }
        if id.as_str() == ROOT {
            // No other group can have served it meanwhile, so its epoch and custody stay.
            self.state.cluster(&id).ok_or(Refusal::NotHome { cluster: id })?;
            let version = node.row.version.saturating_add(1);
            return self.own(Row { version, content: content.into(), ..Row::clone(&node.row) });
        }
        self.expect_parent(&parent)?;
        if self.state.tree.would_cycle(&id, &parent) {
            return Err(Refusal::Cycle { id });
        }
        self.expect_free(&parent, &name, &id)?;
        let custody = self.next_custody(&node, signer);
        let mut row = Row {
            id: id.clone(),
            epoch: self.next_epoch(&node),
            version: node.row.version.saturating_add(1),
            // An old deletion order, which a region may still hold, names one of the tombstone's placements.
            placements: if node.row.deleted { Vec::new() } else { node.row.placements.clone() },
            deleted: false,
            content: content.into(),
            custody: (node.row.custody.is_some() || !custody.former.is_empty()).then(|| Arc::new(custody)),
        };
        if node.conflict || self.state.tree.child(&parent, &name) != Some(&id) {
            row.place(self.placement(&parent, &name, reserved));
        }
        self.state.reservations.fulfil(&parent, &name, &id);
        self.set_transit(&id, None)?;
        self.own(row)
    }

    /// The node of a vacant id that this group holds.
    fn held(&self, id: &ClusterId) -> Result<Node, Refusal> {
        let node = self.state.tree.get(id).filter(|_| self.state.vacancy(id) == Some(&self.state.group));
        node.cloned().ok_or_else(|| Refusal::NotHome { cluster: id.clone() })
    }

    /// Skips the epoch that an heir may have used before its region was removed.
    fn next_epoch(&self, node: &Node) -> Epoch {
        let skips = node.row.heir().is_some_and(|heir| *heir != self.state.group);
        Epoch(node.row.epoch.0.saturating_add(1 + u64::from(skips)))
    }

    /// The custody of this group's next row of a vacant id.
    fn next_custody(&self, node: &Node, signer: Option<&GroupId>) -> Custody {
        let Custody { mut former, previous, .. } = node.row.custody.as_deref().cloned().unwrap_or_default();
        for group in signer.into_iter().chain([&node.owner]).filter(|group| **group != self.state.group) {
            former.retain(|known| known != group);
            former.push(group.clone());
        }
        former.drain(..former.len().saturating_sub(FORMER_MAX));
        let previous = previous.filter(|_| node.owner == self.state.group);
        Custody { heir: None, arrived: self.state.revision(), previous, former }
    }
}
