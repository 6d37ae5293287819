//! Which workspaces a deletion takes along: those that stood below its workspace when the order was given.
//!
//! The place of a workspace does not prove that. A restore can put it back below a parent that it has left, and a region that is
//! cut off can create or move one below a parent that is gone. So the commit that begins a deletion writes an `Order` into the
//! row, with the placements of all descendants that its home knows. Each home deletes a workspace of its own when the parent's
//! deletion has come to its content, and the order names the workspace at that place. All others stay, as *orphans*.
//!
//! A deletion without an order takes all children that the workspace has until it ends. That is the deletion of an older format, and
//! that of a subtree too large for one row, whose children then write orders of their own. A tombstone takes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use hanse_tree::row::ROW_BYTES_MAX;
use hanse_tree::tree::Node;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::format;
use crate::state::State;
use crate::workspace::{PHASE_LABEL, is_content_lost};

/// Workspaces that one order names, at most.
pub const ORDER_NAMES_MAX: usize = 4_096;
/// The field of a row's content that holds the order. No Workspace object shows it.
const FIELD: &str = "deletion";
/// Bytes of an order, and those of a row that stay free beside it for placements and conditions.
const ORDER_BYTES_MAX: usize = ROW_BYTES_MAX / 2;
const SPARE_BYTES: usize = ROW_BYTES_MAX / 8;

/// Why a workspace is being deleted, and what goes with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    /// The workspace that a client has deleted.
    of: ClusterId,
    /// Its descendants, each with the lamport of its placement. Only the row of `of` has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    names: BTreeMap<ClusterId, u64>,
}

impl State {
    /// How many children the deletion of a workspace waits for.
    #[must_use]
    pub fn children_to_delete(&self, id: &ClusterId) -> usize {
        self.tree.children(id).filter(|(_, child)| self.tree.get(child).is_some_and(|node| self.is_named(node))).count()
    }

    /// Whether a workspace has children, or holds a name for one that another region is about to place below it.
    #[must_use]
    pub fn expects_children(&self, id: &ClusterId) -> bool {
        self.tree.children(id).next().is_some() || self.reservations.any_below(id)
    }

    /// Whether a restore has brought back the row of a workspace, and not its objects.
    #[must_use]
    pub fn is_content_lost(&self, id: &ClusterId) -> bool {
        self.tree.get(id).is_some_and(|node| is_content_lost(&node.row.content))
    }

    /// The live workspaces below one that have their content, and whose deletion has not begun.
    pub fn whole_descendants(&self, id: &ClusterId) -> impl Iterator<Item = &ClusterId> {
        self.live_descendants(id).map(|node| &node.row.id).filter(|id| !self.is_ending(id) && !self.is_content_lost(id))
    }

    /// Whether the deletion of a workspace has come to its content, of which its children are a part.
    pub(crate) fn takes_children(&self, id: &ClusterId) -> bool {
        let is_over = self.tree.get(id).is_some_and(|node| node.row.deleted) && !Mutant::DeletionTakesAll.lives();
        !is_over && self.is_ending(id) && !self.awaits_terminators(id)
    }

    pub(crate) fn awaits_terminators(&self, id: &ClusterId) -> bool {
        let object = self.shown.get(id).and_then(|key| self.objects.get(key));
        object.is_some_and(|object| object.label(PHASE_LABEL) == Some("Terminating"))
    }

    /// Whether a workspace has to go now, because its parent goes.
    pub(crate) fn goes_with_parent(&self, id: &ClusterId) -> bool {
        let node = self.tree.get(id);
        node.is_some_and(|node| {
            node.parent.as_ref().is_some_and(|parent| self.takes_children(parent)) && self.is_named(node)
        })
    }

    /// Updates the entry of a logical cluster in `doomed`.
    pub(crate) fn judge(&mut self, id: &ClusterId) {
        if self.clusters.get(id).is_some_and(|cluster| !cluster.deleting) && self.goes_with_parent(id) {
            self.doomed.insert(id.clone());
        } else {
            self.doomed.remove(id);
        }
    }

    /// Updates the entry of a workspace in `orders`. Returns the workspaces that have to be judged again.
    pub(crate) fn index_order(&mut self, id: &ClusterId) -> Vec<ClusterId> {
        let new = self.order_in_row(id);
        if self.orders.get(id).map(Arc::as_ref) == new.as_ref() {
            return Vec::new();
        }
        let old = self.orders.remove(id);
        let named = old.as_deref().into_iter().chain(&new).flat_map(|order| order.names.keys());
        let concerned = named.chain(self.tree.children(id).map(|(_, child)| child)).cloned().collect();
        self.orders.extend(new.map(|order| (id.clone(), Arc::new(order))));
        concerned
    }

    pub(crate) fn order_in_row(&self, id: &ClusterId) -> Option<Order> {
        #[derive(Deserialize)]
        struct Content {
            deletion: Option<Order>,
        }
        let node = self.tree.get(id).filter(|node| !node.row.deleted && self.is_ending(id))?;
        serde_json::from_slice::<Content>(&node.row.content).ok()?.deletion
    }

    /// The content of a row whose deletion begins or goes on, with its order. No writer chooses, changes or drops that.
    pub(crate) fn with_order(&self, id: &ClusterId, content: Bytes) -> Bytes {
        let fields = (self.format >= format::WITH_ORDERS).then(|| serde_json::from_slice(&content).ok()).flatten();
        let Some(mut fields): Option<Map<String, Value>> = fields else { return content };
        fields.shift_remove(FIELD);
        let room = ROW_BYTES_MAX.saturating_sub(content.len() + SPARE_BYTES).min(ORDER_BYTES_MAX);
        let order = match self.is_ending(id) {
            true => self.orders.get(id).map(|order| json!(**order)),
            false => self.new_order(id).map(|order| json!(order)).filter(|order| order.to_string().len() <= room),
        };
        fields.extend(order.map(|order| (FIELD.to_owned(), order)));
        Value::Object(fields).to_string().into()
    }

    fn new_order(&self, id: &ClusterId) -> Option<Order> {
        let parent = self.tree.get(id)?.parent.as_ref().filter(|_| self.goes_with_parent(id));
        if let Some(order) = parent.and_then(|parent| self.orders.get(parent)) {
            return Some(Order { of: order.of.clone(), names: BTreeMap::new() });
        }
        let named = |node: &Node| {
            let placements = node.row.placements.iter().filter(|placed| Some(&placed.parent) == node.parent.as_ref());
            (node.row.id.clone(), placements.map(|placed| placed.lamport).max().unwrap_or_default())
        };
        let names: BTreeMap<_, _> = self.live_descendants(id).take(ORDER_NAMES_MAX + 1).map(named).collect();
        (names.len() <= ORDER_NAMES_MAX).then(|| Order { of: id.clone(), names })
    }

    /// Whether the order of its parent names a workspace at the place that it has. A rename since then makes no difference.
    fn is_named(&self, node: &Node) -> bool {
        let Some(parent) = &node.parent else { return false };
        let Some(order) = self.orders.get(parent).filter(|_| !Mutant::DeletionTakesAll.lives()) else { return true };
        let Some(lamport) = self.orders.get(&order.of).and_then(|order| order.names.get(&node.row.id)) else {
            return false;
        };
        let mut since = node.row.placements.iter().skip_while(|placed| placed.lamport != *lamport).peekable();
        since.peek().is_some() && since.all(|placed| placed.parent == *parent)
    }

    /// Depth first. Costs what it returns.
    fn live_descendants(&self, id: &ClusterId) -> impl Iterator<Item = &Node> {
        let mut levels = vec![self.tree.children(id)];
        std::iter::from_fn(move || {
            loop {
                let Some((_, child)) = levels.last_mut()?.next() else {
                    levels.pop();
                    continue;
                };
                levels.push(self.tree.children(child));
                return self.tree.get(child);
            }
        })
    }
}
