//! What a transaction would add to the use of subtrees, computed before it is applied.

use std::collections::BTreeSet;

use hanse_base::id::{ClusterId, Revision};

use super::tally::{Reach, Use, provider_of};
use crate::key::Key;
use crate::object::Draft;
use crate::published::EXPORTS;
use crate::state::State;
use crate::txn::{NewWorkspace, Operation};

/// At least what a region adds to a row's content in the Workspace object, unless the path is very long.
const RENDERING_BYTES: u64 = 1024;
/// The smallest size class of objects. The others are the powers of two above it.
const SIZE_CLASS_MIN: usize = 4096;

/// What a transaction adds to one workspace, and so to all subtrees that include it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Demand {
    /// The workspace. A new or moved workspace is charged to its parent.
    pub workspace: ClusterId,
    /// The added use.
    pub adds: Use,
    /// The levels of workspaces that arrive below it.
    pub levels: u64,
    /// Whether it only enlarges objects within their size class. Such a write passes a budget that is far exceeded
    /// already, so stored data stays changeable under a new budget. An object can thus double, or reach 4 KiB.
    pub is_edit: bool,
    /// For a move: the moved workspace. Its present ancestors count it already.
    pub moved: Option<ClusterId>,
}

impl Demand {
    /// A demand for new objects or bytes in a workspace.
    #[must_use]
    pub fn new(workspace: ClusterId, adds: Use) -> Self {
        Self { workspace, adds, levels: 0, is_edit: false, moved: None }
    }
}

impl State {
    /// The demands of a tenant's operations. Deletions make no room for their own transaction. Restores, changes of
    /// home and other regions' rows demand nothing.
    #[must_use]
    pub fn demands(&self, operations: &[Operation]) -> Vec<Demand> {
        let mut demands: Vec<Demand> = Vec::new();
        for demand in operations.iter().filter_map(|operation| self.demand(operation)) {
            match demands.iter_mut().find(|known| known.workspace == demand.workspace && known.moved == demand.moved) {
                Some(known) => {
                    known.adds = known.adds + demand.adds;
                    known.levels = known.levels.max(demand.levels);
                    known.is_edit &= demand.is_edit;
                }
                None => demands.push(demand),
            }
        }
        demands
    }

    /// The workspaces whose subtrees a demand enlarges, the lowest first.
    pub fn charged<'a>(&'a self, demand: &'a Demand) -> impl Iterator<Item = &'a ClusterId> {
        let counting: BTreeSet<&ClusterId> = demand.moved.iter().flat_map(|id| self.tree.ancestors(id)).collect();
        let all = std::iter::once(&demand.workspace).chain(self.tree.ancestors(&demand.workspace));
        all.take_while(move |id| !counting.contains(id))
    }

    /// The demand of one operation; `None` if it adds to no workspace.
    pub(crate) fn demand(&self, operation: &Operation) -> Option<Demand> {
        match operation {
            Operation::Put(key, draft) => self.demand_of_object(key, draft),
            Operation::CreateWorkspace(new) => Some(self.demand_of_workspace(new)),
            Operation::UpdateWorkspace { id, content, .. } => {
                let node = self.tree.get(id)?;
                let (bytes, is_edit) = enlargement(node.row.content.len(), content.len())?;
                Some(Demand { is_edit, ..Demand::new(node.parent.clone()?, Use { derived: bytes, ..Use::default() }) })
            }
            Operation::MoveWorkspace { id, parent, .. } => {
                let object = self.shown.get(id).and_then(|key| self.get(key)).map_or(0, |object| object.size() as u64);
                let adds = self.used(id) + Use { workspaces: 1, derived: object, ..Use::default() };
                Some(Demand { levels: self.levels(id), moved: Some(id.clone()), ..Demand::new(parent.clone(), adds) })
            }
            _ => None,
        }
    }

    fn demand_of_object(&self, key: &Key, draft: &Draft) -> Option<Demand> {
        let stored = self.get(key);
        // An update is not charged for a longer revision.
        let (bytes, is_edit) = match stored {
            Some(stored) => enlargement(stored.size(), draft.bytes.len() + digits(stored.revision()))?,
            None => ((draft.bytes.len() + digits(self.revision().next())) as u64, false),
        };
        if let Some(provider) = provider_of(key) {
            return Some(Demand { is_edit, ..Demand::new(provider, Use { derived: bytes, ..Use::default() }) });
        }
        let (id, _) = self.clusters.get_key_value(key.cluster_str())?;
        let published = match Reach::of(key.resource()) {
            Reach::Published if key.resource() == EXPORTS && !self.provides(id) => bytes + self.bytes_of_providers(id),
            Reach::Published => bytes,
            Reach::OfProviders if self.provides(id) => bytes,
            Reach::OfProviders | Reach::Local => 0,
        };
        let adds = Use { objects: u64::from(stored.is_none()), bytes, published, ..Use::default() };
        Some(Demand { is_edit, ..Demand::new(id.clone(), adds) })
    }

    fn demand_of_workspace(&self, new: &NewWorkspace) -> Demand {
        let mut adds = Use { workspaces: 1, derived: new.content.len() as u64 + RENDERING_BYTES, ..Use::default() };
        for (key, draft) in &new.objects {
            let bytes = (draft.bytes.len() + digits(self.revision()) + 1) as u64;
            let published = if Reach::of(key.resource()) == Reach::Published { bytes } else { 0 };
            adds = adds + Use { objects: 1, bytes, published, ..Use::default() };
        }
        Demand { levels: 1, ..Demand::new(new.parent.clone(), adds) }
    }

    /// The levels of a subtree, its top included. Visits every descendant.
    #[must_use]
    pub fn levels(&self, id: &ClusterId) -> u64 {
        let (mut level, mut levels) = (vec![id], 0);
        while !level.is_empty() {
            level = level.into_iter().flat_map(|id| self.tree.children(id).map(|(_, child)| child)).collect();
            levels += 1;
        }
        levels
    }
}

/// The added bytes, and whether the size class stays. `None` if nothing is added.
fn enlargement(before: usize, after: usize) -> Option<(u64, bool)> {
    (after > before).then(|| ((after - before) as u64, after <= before.next_power_of_two().max(SIZE_CLASS_MIN)))
}

fn digits(revision: Revision) -> usize {
    revision.0.checked_ilog10().map_or(1, |log| log as usize + 1)
}
