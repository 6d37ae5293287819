//! Cascading deletion of workspaces: a deletion covers the workspaces that were descendants when it was requested.
//!
//! A workspace's current position does not prove that. A restore can put it back below a parent that it has left, and a
//! partitioned region can create or move one below a parent that is gone. So the commit that starts a deletion writes
//! an `Order` into the row, with the placements of all descendants that its home knows. Each home deletes one of its
//! own workspaces when the parent's deletion has reached the parent's content and the order names the workspace at that
//! position. All other workspaces stay, as *orphans*.
//!
//! A deletion without an order covers all children that the workspace has until the deletion ends. That happens in
//! older formats, and for a subtree too large for one row, whose children then write their own orders. A tombstone
//! covers no children.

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

/// The maximum number of workspaces that one order names.
pub const ORDER_NAMES_MAX: usize = 4_096;
/// The field of a row's content that holds the order. No Workspace object shows it.
const FIELD: &str = "deletion";
/// The maximum size of an order. `SPARE_BYTES` of the row stay free for placements and conditions.
const ORDER_BYTES_MAX: usize = ROW_BYTES_MAX / 2;
const SPARE_BYTES: usize = ROW_BYTES_MAX / 8;

/// A deletion order: the workspace whose deletion caused this one, and the descendants that it covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    /// The workspace that a client has deleted.
    of: ClusterId,
    /// Its descendants, each with the Lamport timestamp of its placement. Only the row of `of` lists them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    names: BTreeMap<ClusterId, u64>,
}

impl State {
    /// How many children the deletion of a workspace waits for.
    #[must_use]
    pub fn children_to_delete(&self, id: &ClusterId) -> usize {
        self.tree.children(id).filter(|(_, child)| self.tree.get(child).is_some_and(|node| self.is_named(node))).count()
    }

    /// Whether a workspace has children, or a name reservation for one that another region is about to place below it.
    #[must_use]
    pub fn expects_children(&self, id: &ClusterId) -> bool {
        self.tree.children(id).next().is_some() || self.reservations.any_below(id)
    }

    /// Whether a workspace has lost its objects, by a restore or with its region.
    #[must_use]
    pub fn is_content_lost(&self, id: &ClusterId) -> bool {
        self.tree.get(id).is_some_and(|node| is_content_lost(&node.row.content.unpack()))
    }

    /// The live descendants of a workspace that have their content and are not being deleted.
    pub fn whole_descendants(&self, id: &ClusterId) -> impl Iterator<Item = &ClusterId> {
        self.live_descendants(id).map(|node| &node.row.id).filter(|id| !self.is_ending(id) && !self.is_content_lost(id))
    }

    /// Whether the deletion of a workspace has reached its content, which includes its children.
    pub(crate) fn takes_children(&self, id: &ClusterId) -> bool {
        let is_over = self.tree.get(id).is_some_and(|node| node.row.deleted) && !Mutant::DeletionTakesAll.lives();
        !is_over && self.is_ending(id) && !self.awaits_terminators(id)
    }

    pub(crate) fn awaits_terminators(&self, id: &ClusterId) -> bool {
        let object = self.shown.get(id).and_then(|key| self.objects.get(key));
        object.is_some_and(|object| object.label(PHASE_LABEL) == Some("Terminating"))
    }

    /// Whether a workspace must be deleted now because its parent is being deleted.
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

    /// Updates the entry of a workspace in `orders`. Returns the workspaces for which `judge` must run again.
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
        serde_json::from_slice::<Content>(&node.row.content.unpack()).ok()?.deletion
    }

    /// Adds the deletion order to the content of a row whose deletion starts or continues. Writers cannot set, change
    /// or drop the order.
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

    /// Whether its parent's order names a workspace at its current position. A later rename makes no difference.
    fn is_named(&self, node: &Node) -> bool {
        let Some(parent) = &node.parent else { return false };
        let Some(order) = self.orders.get(parent).filter(|_| !Mutant::DeletionTakesAll.lives()) else { return true };
        let Some(lamport) = self.orders.get(&order.of).and_then(|order| order.names.get(&node.row.id)) else {
            return false;
        };
        let mut since = node.row.placements.iter().skip_while(|placed| placed.lamport != *lamport).peekable();
        since.peek().is_some() && since.all(|placed| placed.parent == *parent)
    }

    /// Iterates depth first. The cost is proportional to the nodes consumed.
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
