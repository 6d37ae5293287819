//! Projects the tree into Workspace objects: one for each node that has a parent, stored in that parent under the
//! node's name. They are ordinary objects with this group's own revisions, so every region reads them locally.

use std::sync::{Arc, LazyLock};

use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_tree::tree::{Changed, Node};
use memchr::memmem::Finder;

use crate::event_kind::EventKind;
use crate::format;
use crate::key::Key;
use crate::object::{Draft, Object};
use crate::state::{ROOT, State};
use crate::workspace::{Facts, LostParent, WORKSPACES, completed, is_deleting, render, shard};

impl State {
    /// Updates the Workspace objects of these nodes to match the tree. An object whose bytes stay the same gets no
    /// event.
    pub(crate) fn project(&mut self, mut changed: Changed) {
        changed.nodes.append(&mut changed.paths);
        // The Shard `root` moves with `root`, which changes the annotations of the Workspaces in both regions.
        let root = ClusterId::new(ROOT).ok().filter(|root| changed.nodes.contains(root));
        if root.and_then(|root| self.tree.get(&root)).is_some_and(|node| node.row.epoch > Epoch(1)) {
            changed.nodes.extend(self.shown.keys().cloned());
        }
        let before =
            changed.nodes.into_iter().map(|id| (self.shows_deletion(&id) && !self.awaits_terminators(&id), id));
        let before: Vec<(bool, ClusterId)> = before.collect();
        let desired: Vec<Option<(Key, Draft)>> = before.iter().map(|(_, id)| self.render(id)).collect();
        // A name may pass from one workspace to another, so vacate all old keys before writing any new one.
        for ((_, id), desired) in before.iter().zip(&desired) {
            let key = desired.as_ref().map(|(key, _)| key);
            if self.shown.get(id).is_some_and(|shown| Some(shown) != key)
                && let Some(old) = self.shown.remove(id)
            {
                self.remove_object(&old);
            }
        }
        for ((_, id), desired) in before.iter().zip(desired) {
            if let Some((key, draft)) = desired {
                self.show(id, key, draft);
            }
        }
        let mut concerned = Vec::new();
        for (took_children, id) in before {
            self.index_row(&id);
            self.tally.unsettle(id.clone());
            concerned.append(&mut self.index_order(&id));
            if self.takes_children(&id) != took_children || !self.shown.contains_key(&id) {
                concerned.extend(self.tree.children(&id).map(|(_, child)| child.clone()));
            }
            concerned.push(id);
        }
        concerned.iter().for_each(|id| self.judge(id));
    }

    /// Updates `budgets`, `moved` and `mounting` from a workspace's row, so that no request has to unpack it.
    fn index_row(&mut self, id: &ClusterId) {
        static MOUNT: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#""mount""#));
        let content = self.tree.get(id).map(|node| node.row.content.unpack()).unwrap_or_default();
        self.index_budget(id, &content);
        self.index_move(id);
        if MOUNT.find(&content).is_some() {
            self.mounting.insert(id.clone());
        } else if self.mounting.contains(id) {
            self.mounting.remove(id);
        }
    }

    /// Builds the indexes of [`State::index_row`] anew.
    pub(crate) fn index_rows(&mut self) {
        (self.budgets, self.moved, self.mounting) = Default::default();
        self.tree.clone().iter().for_each(|(id, _)| self.index_row(id));
    }

    /// Whether a workspace may have `spec.mount`. Few others do.
    #[must_use]
    pub fn may_be_mount(&self, id: &ClusterId) -> bool {
        self.mounting.contains(id)
    }

    /// The workspaces for which [`State::may_be_mount`] holds.
    pub fn possible_mounts(&self) -> impl Iterator<Item = &ClusterId> {
        self.mounting.iter()
    }

    /// Like [`State::project`], for all nodes. Needed when the fields that the region adds to every Workspace have
    /// changed.
    pub(crate) fn project_all(&mut self) {
        let nodes = self.shown.keys().cloned().collect();
        self.project(Changed { nodes, ..Changed::default() });
    }

    /// Adds the fields that this version renders to the Workspaces in an older version's snapshot.
    ///
    /// Emits no events and keeps the revisions. Keeps all other fields too, even those that would be rendered
    /// differently today: whether a write causes an event must not depend on whether a replica loaded a snapshot or
    /// replayed the log.
    pub(crate) fn complete_workspaces(&mut self) {
        let owner_of_root = self.owner_of_root().map(ToString::to_string);
        for key in self.shown.values() {
            let Some(old) = self.objects.get(key) else { continue };
            if let Some(new) = completed(old, owner_of_root.as_deref())
                .and_then(|draft| Object::announced(draft, old.revision(), EventKind::Added, &self.pool, key))
            {
                self.content.change(key, old.size(), new.size(), new.revision());
                self.objects.insert(key.clone(), Arc::new(new));
            }
        }
    }

    /// Whether a version without the shard's hash has rendered the Workspaces. One of them stands for all.
    pub(crate) fn lacks_shard_hashes(&self) -> bool {
        let first = self.shown.values().next().and_then(|key| self.objects.get(key));
        first.is_some_and(|object| memchr::memmem::find(&object.bytes(), shard::SHARD_HASH.as_bytes()).is_none())
    }

    /// Whether the deletion of a workspace has started or finished, as far as this group knows.
    pub(crate) fn is_ending(&self, id: &ClusterId) -> bool {
        if let Some(cluster) = self.clusters.get(id) {
            return cluster.deleting;
        }
        let Some(node) = self.tree.get(id) else { return false };
        match self.shown.get(id) {
            Some(_) => self.shows_deletion(id),
            None => node.row.deleted || is_deleting(&node.row.content.unpack()),
        }
    }

    fn shows_deletion(&self, id: &ClusterId) -> bool {
        self.shown.get(id).and_then(|key| self.objects.get(key)).is_some_and(|object| object.deleting())
    }

    fn show(&mut self, id: &ClusterId, key: Key, draft: Draft) {
        // The object and `shown` share one allocation of the key.
        let key = self.shown.get(id).filter(|shown| **shown == key).cloned().unwrap_or_else(|| {
            self.shown.insert(id.clone(), key.clone());
            key
        });
        if !self.objects.get(&key).is_some_and(|object| object.is_of(&draft)) {
            self.put_object(key, draft).expect("a rendered object has a place for its revision");
        }
    }

    /// The key of a node's Workspace object; `None` for a node without a parent and for a tombstone.
    pub(crate) fn place(&self, node: &Node) -> Option<Key> {
        let parent = node.parent.as_ref().filter(|_| !node.row.deleted)?;
        Some(Key::new(WORKSPACES, parent, "", &node.name).expect("a node's name is one segment of a path"))
    }

    /// The node's Workspace object and its key.
    fn render(&self, id: &ClusterId) -> Option<(Key, Draft)> {
        let node = self.tree.get(id)?;
        Some((self.place(node)?, self.rendered(node, &node.row.content.unpack())?))
    }

    /// The Workspace object that a node would have with this content.
    pub(crate) fn rendered(&self, node: &Node, content: &[u8]) -> Option<Draft> {
        let (id, parent) = (&node.row.id, node.parent.as_ref()?);
        let base = self.region.as_ref().map_or("", |region| &region.url);
        let path = self.tree.path_or_id(id);
        let facts = Facts {
            id,
            parent,
            name: &node.name,
            owner: node.owner.as_str(),
            has_root: self.owner_of_root() == Some(&node.owner),
            region: self.region_of(&node.owner),
            url: format!("{base}/clusters/{path}"),
            conflict: node.conflict.then(|| (&*node.claimed_name, self.tree.child(parent, &node.claimed_name))),
            lost_parent: self.lost_parent(id, parent),
        };
        Some(render(&facts, content))
    }

    /// What an orphan's Workspace says of its parent. Replicas of earlier formats must render the same bytes.
    fn lost_parent(&self, id: &ClusterId, parent: &ClusterId) -> Option<LostParent> {
        let (lost, first_format) = match self.tree.get(parent) {
            Some(_) => (LostParent::Deleted, format::WITH_ORDERS),
            None => (LostParent::WithoutRow, format::WITH_TOMBSTONE_EXPIRY),
        };
        (self.format >= first_format && self.tree.is_orphan(id)).then_some(lost)
    }

    /// The region of a group. A region's one group has the region's name.
    fn region_of<'a>(&'a self, group: &'a GroupId) -> &'a str {
        match &self.region {
            Some(region) if *group == self.group => region.name.as_str(),
            _ => group.as_str(),
        }
    }
}
