//! The workspace tree, derived from the rows of all groups.

mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, LazyLock};

use hanse_base::id::{ClusterId, GroupId};
use imbl::{OrdMap, OrdSet};

use self::update::Work;
use crate::name::{Bid, Bids};
use crate::row::{Placement, Row};
use crate::structure::{self, Effect, Key};

/// The tree of all workspaces: a pure function of the rows that were put and not removed. Cheap to clone.
///
/// The node `root` always exists, with or without a row.
///
/// Invariants, which [`Self::check`] verifies: no node is below itself; below one parent, names are unique; the derived
/// sets agree with the rows.
///
/// Costs, for `n` nodes: a creation, a rename, and a move of a node without children cost `O(log n)`, in whatever order
/// they arrive. A move of a parent also costs its depth. A creation or move of a parent that arrives after a move with
/// a higher lamport costs `O(p log p)` for the `p` nodes that are or were parents, once for each call of
/// [`Self::put_all`]. A change of a parent's path also visits its descendants.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree {
    nodes: OrdMap<ClusterId, Arc<Entry>>,
    /// The bids that decide which node holds which name.
    bids: Bids,
    /// How many placements of winning rows name each parent, whether they count or not.
    mentions: OrdMap<ClusterId, usize>,
    /// `(parent, child)` for each deleted node that has a parent. The bids name the live children.
    tombstones: OrdSet<(ClusterId, ClusterId)>,
    /// Placements that are not the first of their node, or have no effect: only these make the order matter.
    moves: OrdSet<Key>,
    /// The highest lamport of all rows.
    lamport: u64,
}

/// One workspace as the tree shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The valid row.
    pub row: Arc<Row>,
    /// The group whose row it is: the home.
    pub owner: GroupId,
    /// The parent. None for `root`, and for a node all of whose placements would close a cycle; the latter can be
    /// reached by its id only.
    pub parent: Option<ClusterId>,
    /// The name below the parent, unique among live nodes. The id, if there is no parent.
    pub name: Arc<str>,
    /// The name that the row claims. Differs from `name` if another node has it.
    pub claimed_name: Arc<str>,
    /// Another node has the name that this one claims.
    pub conflict: bool,
}

/// The nodes that an update has affected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changed {
    /// Nodes that are new or gone, or whose row, owner, parent, name or conflict flag has changed. Siblings that win or
    /// lose a name are among them.
    pub nodes: BTreeSet<ClusterId>,
    /// Other nodes, whose path may have changed because an ancestor's has.
    pub paths: BTreeSet<ClusterId>,
}

impl Changed {
    /// Adds the nodes that a later update has affected.
    pub fn merge(&mut self, later: Self) {
        self.nodes.extend(later.nodes);
        self.paths.extend(later.paths);
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    node: Node,
    effect: Effect,
    /// How many rungs the node bids on; none if it is deleted or has no parent.
    rungs: u8,
    /// Rows of groups that do not own the node.
    others: Vec<(GroupId, Arc<Row>)>,
}

impl Tree {
    /// A tree of `root` only.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Inserts or replaces a group's row of a workspace.
    pub fn put(&mut self, group: &GroupId, row: Row) -> Changed {
        self.put_all([(group.clone(), row)])
    }

    /// Inserts or replaces many rows. Cheaper than one call for each.
    pub fn put_all(&mut self, rows: impl IntoIterator<Item = (GroupId, Row)>) -> Changed {
        let work = self.stage_all(rows);
        self.settle(work)
    }

    /// As [`Self::put_all`], for a caller that need not know the affected nodes.
    pub fn load(&mut self, mut rows: Vec<(GroupId, Row)>) {
        // In this order the maps fill from one end, which spares most cache misses.
        rows.sort_by(|(_, one), (_, other)| one.id.cmp(&other.id));
        let mut work = self.stage_all(rows);
        self.derive(&mut work);
    }

    fn stage_all(&mut self, rows: impl IntoIterator<Item = (GroupId, Row)>) -> Work {
        let mut work = Work::default();
        for (group, row) in rows {
            let id = row.id.clone();
            self.stage(&group, &id, Some(row), &mut work);
        }
        work
    }

    /// Saves memory: makes the rows share their content with these, which point into the changes that have just
    /// written them. The tree's value is unchanged. A restarted document rewrites all its rows, so no row keeps the previous generation alive.
    pub fn share(&mut self, rows: impl IntoIterator<Item = Row>) {
        for row in rows {
            if let Some(entry) = self.nodes.get_mut(&row.id).filter(|entry| entry.node.row.content == row.content) {
                Arc::make_mut(&mut Arc::make_mut(entry).node.row).content = row.content;
            }
        }
    }

    /// Removes a group's row of a workspace.
    pub fn remove(&mut self, group: &GroupId, id: &ClusterId) -> Changed {
        let mut work = Work::default();
        self.stage(group, id, None, &mut work);
        self.settle(work)
    }

    /// A workspace by its id, deleted or not.
    #[must_use]
    pub fn get(&self, id: &ClusterId) -> Option<&Node> {
        self.nodes.get(id).map(|entry| &entry.node)
    }

    /// All workspaces by id, deleted ones included.
    pub fn iter(&self) -> impl Iterator<Item = (&ClusterId, &Node)> + '_ {
        self.nodes.iter().map(|(id, entry)| (id, &entry.node))
    }

    /// The ids of [`Self::iter`], starting after `after`.
    pub fn ids_after<'a>(&'a self, after: Option<&ClusterId>) -> impl Iterator<Item = &'a ClusterId> + use<'a> {
        let start = after.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.nodes.range::<_, ClusterId>((start, Bound::Unbounded)).map(|(id, _)| id)
    }

    /// Each id with the groups that have a row for it, the owner first.
    pub fn claimants(&self) -> impl Iterator<Item = (&ClusterId, Vec<&GroupId>)> + '_ {
        self.nodes.iter().map(|(id, entry)| {
            (id, std::iter::once(&entry.node.owner).chain(entry.others.iter().map(|(group, _)| group)).collect())
        })
    }

    /// The live node with this name below a parent.
    #[must_use]
    pub fn child(&self, parent: &ClusterId, name: &str) -> Option<&ClusterId> {
        self.bids.holder(parent, &Arc::from(name)).map(|bid| &bid.id)
    }

    /// The live nodes below a parent, sorted by name.
    pub fn children<'a>(&'a self, parent: &ClusterId) -> impl Iterator<Item = (&'a str, &'a ClusterId)> + use<'a> {
        self.bids.names(parent)
    }

    /// The live node that a path names. Its first segment is `root` or an id, the others are names. The id may be that of a deleted
    /// node, so that its orphans have paths.
    #[must_use]
    pub fn resolve(&self, path: &str) -> Option<ClusterId> {
        let mut segments = path.split(':');
        let mut id = ClusterId::new(segments.next()?).ok()?;
        for segment in segments {
            id = self.child(&id, segment)?.clone();
        }
        (path.contains(':') || self.is_live(&id)).then_some(id)
    }

    /// The path of a live node from `root`. None if an ancestor is deleted or not known (yet), or if the path has more
    /// than [`PATH_SEGMENTS_MAX`] segments; such a node can be reached by its id.
    #[must_use]
    pub fn path(&self, id: &ClusterId) -> Option<String> {
        let (top, address) = self.top_and_address(id);
        (*top == *ROOT && self.is_live(top)).then_some(address)
    }

    /// The path of a node, or its id if it has none.
    #[must_use]
    pub fn path_or_id(&self, id: &ClusterId) -> String {
        self.path(id).unwrap_or_else(|| id.to_string())
    }

    /// The text by which [`Self::resolve`] finds a node: its path, which for an orphan begins with the id of its parent.
    #[must_use]
    pub fn address(&self, id: &ClusterId) -> String {
        self.top_and_address(id).1
    }

    /// Follows the parents of live nodes upwards. Returns the id at which that ends, and the path from there.
    fn top_and_address<'a>(&'a self, id: &'a ClusterId) -> (&'a ClusterId, String) {
        let mut segments = Vec::new();
        let mut top = id;
        while *top != *ROOT
            && segments.len() < PATH_SEGMENTS_MAX - 1
            && let Some(node) = self.get(top).filter(|node| !node.row.deleted)
            && let Some(parent) = &node.parent
        {
            segments.push(&*node.name);
            top = parent;
        }
        segments.push(top.as_str());
        segments.reverse();
        (top, segments.join(":"))
    }

    /// The ancestors of a node from its parent upwards, deleted ones included, as far as they are known.
    pub fn ancestors(&self, id: &ClusterId) -> impl Iterator<Item = &ClusterId> + '_ {
        let parent = |id: &ClusterId| self.get(id).and_then(|node| node.parent.as_ref());
        std::iter::successors(parent(id), move |id| parent(id))
    }

    /// The nodes for which [`Self::is_orphan`] holds. Scans every node.
    pub fn orphans(&self) -> impl Iterator<Item = &ClusterId> + '_ {
        self.nodes.keys().filter(|id| self.is_orphan(id))
    }

    /// The lamport for the next placement: above all in the tree. It saturates, so that a hostile row cannot stop
    /// others; from then on, the order of concurrent moves is that of groups and ids.
    #[must_use]
    pub fn next_lamport(&self) -> u64 {
        self.lamport.saturating_add(1)
    }

    /// Whether a move would put a node below itself.
    #[must_use]
    pub fn would_cycle(&self, id: &ClusterId, parent: &ClusterId) -> bool {
        id == parent || self.ancestors(parent).any(|ancestor| ancestor == id)
    }

    /// Checks the tree's invariants. For tests: it visits the whole tree.
    ///
    /// # Panics
    /// An invariant does not hold.
    pub fn check(&self) {
        let (mut bids, mut mentions, mut moves) = (BTreeSet::new(), BTreeMap::new(), BTreeSet::new());
        let (mut names, mut tombstones) = (BTreeSet::new(), BTreeSet::new());
        for (id, entry) in &self.nodes {
            let node = &entry.node;
            assert_eq!(node.row.id, *id, "a node stands under its id");
            assert!(self.ancestors(id).take(self.nodes.len() + 1).count() <= self.nodes.len(), "{id} is below itself");
            mentioned(&node.row).for_each(|parent| *mentions.entry(parent.clone()).or_default() += 1);
            tombstones.extend(entry.tombstone());
            moves.extend(troubles(&node.row, entry.effect));
            assert_eq!(node.parent.as_ref(), entry.placement().map(|placement| &placement.parent), "parent of {id}");
            assert_eq!(entry.rungs > 0, !node.row.deleted && node.parent.is_some(), "{id} bids while it is live");
            for rung in 0..entry.rungs {
                bids.insert(Bid::new(id, entry.placement().expect("bids have a place"), rung));
            }
            if let Some(parent) = node.parent.as_ref().filter(|_| !node.row.deleted) {
                assert!(names.insert((parent.clone(), node.name.clone())), "{} is taken twice", node.name);
                assert_eq!(self.child(parent, &node.name), Some(id), "{id} has its name");
                assert_eq!(node.conflict, node.name != node.claimed_name, "conflict of {id}");
            }
        }
        assert!(bids.iter().eq(self.bids.iter()), "bids");
        assert!(mentions.iter().eq(self.mentions.iter()), "mentions");
        assert!(tombstones.iter().eq(self.tombstones.iter()), "tombstones");
        assert!(moves.iter().eq(self.moves.iter()), "moves");
        assert_eq!(self.lamport, self.highest_lamport(), "lamport");
    }

    /// Whether a node is live, and its parent is deleted or has no row. A row is missing after its tombstone is forgotten,
    /// and before it has arrived.
    #[must_use]
    pub fn is_orphan(&self, id: &ClusterId) -> bool {
        let parent = self.get(id).filter(|node| !node.row.deleted).and_then(|node| node.parent.as_ref());
        parent.is_some_and(|parent| !self.is_live(parent))
    }

    /// Whether a node is known and not deleted. `root` is, without a row.
    #[must_use]
    pub fn is_live(&self, id: &ClusterId) -> bool {
        self.get(id).map_or(*id == *ROOT, |node| !node.row.deleted)
    }

    /// Whether any winning row names this one as a parent.
    #[must_use]
    pub fn placed_or_named_below(&self, id: &ClusterId) -> bool {
        self.mentions.contains_key(id)
    }

    /// The nodes whose parent this is, deleted ones included.
    fn placed_below<'a>(&'a self, id: &'a ClusterId) -> impl Iterator<Item = &'a ClusterId> {
        let deleted = self.tombstones.range((id.clone(), LOWEST.clone())..).take_while(move |(parent, _)| parent == id);
        self.children(id).map(|(_, child)| child).chain(deleted.map(|(_, child)| child))
    }

    fn highest_lamport(&self) -> u64 {
        let rows = self
            .nodes
            .values()
            .flat_map(|entry| std::iter::once(&entry.node.row).chain(entry.others.iter().map(|(_, row)| row)));
        rows.map(|row| lamport(row)).max().unwrap_or(0)
    }
}

impl Node {
    /// All of a node that the paths below it depend on.
    fn step(&self) -> (Option<&ClusterId>, &str, bool) {
        (self.parent.as_ref(), &self.name, self.row.deleted)
    }
}

impl Entry {
    fn new(row: &Arc<Row>, owner: &GroupId) -> Self {
        let name: Arc<str> = row.id.as_str().into();
        let node = Node {
            row: row.clone(),
            owner: owner.clone(),
            parent: None,
            name: name.clone(),
            claimed_name: name,
            conflict: false,
        };
        Self { node, effect: Effect::default(), rungs: 0, others: Vec::new() }
    }

    /// The placement that counts.
    fn placement(&self) -> Option<&Placement> {
        self.effect.counts.map(|index| &self.node.row.placements[usize::from(index)])
    }

    /// The placement by which the node claims a name: none if it is deleted.
    fn claim(&self) -> Option<&Placement> {
        self.placement().filter(|_| !self.node.row.deleted)
    }

    /// The node's element of `Tree::tombstones`.
    fn tombstone(&self) -> Option<(ClusterId, ClusterId)> {
        let placement = self.placement().filter(|_| self.node.row.deleted)?;
        Some((placement.parent.clone(), self.node.row.id.clone()))
    }

    /// All that the node's bids and names come from.
    fn bidding(&self) -> (Option<&Placement>, bool) {
        (self.placement(), self.node.row.deleted)
    }

    /// All rows, the valid one first.
    fn rows(&self) -> Vec<(GroupId, Arc<Row>)> {
        let mut rows = vec![(self.node.owner.clone(), self.node.row.clone())];
        rows.extend(self.others.iter().cloned());
        rows
    }
}

/// The parents that a row's placements name.
fn mentioned(row: &Row) -> impl Iterator<Item = &ClusterId> + '_ {
    structure::order(row).into_iter().map(|index| &row.placements[usize::from(index)].parent)
}

/// The placements that make the order matter.
fn troubles(row: &Row, effect: Effect) -> impl Iterator<Item = Key> + '_ {
    let order = structure::order(row);
    let troubled = move |(position, index): &(usize, u8)| *position > 0 || effect.idle & (1 << index) != 0;
    order.into_iter().enumerate().filter(troubled).map(|(_, index)| structure::key(row, index))
}

fn lamport(row: &Row) -> u64 {
    row.placements.iter().map(|placement| placement.lamport).max().unwrap_or(0)
}

/// Segments of a path, at most.
pub const PATH_SEGMENTS_MAX: usize = 256;

static ROOT: LazyLock<ClusterId> = LazyLock::new(|| ClusterId::new("root").expect("root is a cluster"));
/// No id sorts before this one: an id begins with a letter or a digit.
static LOWEST: LazyLock<ClusterId> = LazyLock::new(|| ClusterId::new("0").expect("a digit is a cluster"));

#[cfg(test)]
mod tree_test;
