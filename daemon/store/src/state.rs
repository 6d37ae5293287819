//! The state that a group's log has produced, at one revision.
//!
//! A published state is an immutable snapshot. It is made of persistent maps and shares its structure with earlier and
//! later states, so a clone is cheap and readers need no lock.

use std::ops::Bound;
use std::sync::Arc;

use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_base::mutant::Mutant;
use hanse_tree::batch::{ChangeLog, Cursor};
use hanse_tree::documents::{Documents, ROWS_PER_DOCUMENT_MAX};
use hanse_tree::tree::Tree;
use imbl::{OrdMap, OrdSet};
use sha2::{Digest, Sha256};

use crate::budget::Budget;
use crate::budget::tally::{Tally, Use};
use crate::chunk::Pool;
pub use crate::content::Usage;
use crate::content::{Content, uncounted};
use crate::deletion::Order;
use crate::format;
use crate::growth::charge::Unmeasured;
use crate::history::{Compacted, Event, History, HistoryLimits};
use crate::key::{Key, Scope};
use crate::object::{Draft, Object};
use crate::owned::{Dependent, Owned};
use crate::reservation::Reservations;
use crate::restored::Restored;
use crate::roster::Membership;
use crate::staged::Staged;
use crate::txn::{Refusal, Region};
use crate::workspace::{WORKSPACES, is_inactive};

/// The revision of an empty group. Not 0: in the API, `resourceVersion` 0 means "any".
pub const FIRST_REVISION: Revision = Revision(1);
/// Id of the logical cluster at the top of the tree.
pub const ROOT: &str = "root";

/// The state of one group.
///
/// Invariants:
/// - the revision is that of the window's newest event, or of a later jump; no object has a higher one;
/// - `content` counts exactly the objects, and records no last change that is earlier than an object's revision;
/// - `owned` has exactly the owners of the objects, and the objects that wait for the garbage collector;
/// - every object's logical cluster is at home here, in transit, or `system:`, except for Workspace objects: these are the
///   projection of the tree, one for each node that has a parent, and `shown` has their keys;
/// - the tree has the rows of all documents, this group's and other groups', except those in `ignored`;
/// - `ending_namespaces`, `inactive`, `ending_clusters`, `doomed`, `orders`, `tally`, `reported`, `budgets`, `mounting`
///   and `moved` are exact indexes of the objects, clusters and tree.
#[derive(Debug, Clone)]
pub struct State {
    pub(crate) group: GroupId,
    /// The format that the group writes: see [`crate::format`].
    pub(crate) format: u8,
    pub(crate) region: Option<Arc<Region>>,
    pub(crate) objects: OrdMap<Key, Arc<Object>>,
    /// The chunks that objects share. Not part of the logical state.
    pub(crate) pool: Pool,
    /// The changes of the transaction that is being applied. Not part of the logical state.
    pub(crate) unmeasured: Vec<Unmeasured>,
    pub(crate) content: Content,
    pub(crate) owned: Owned,
    pub(crate) history: History,
    /// Namespaces that are being deleted.
    pub(crate) ending_namespaces: OrdSet<Key>,
    /// Logical clusters whose LogicalCluster has the phase `Inactive`.
    pub(crate) inactive: OrdSet<ClusterId>,
    /// Logical clusters at home here.
    pub(crate) clusters: OrdMap<ClusterId, Cluster>,
    /// Logical clusters that are being deleted.
    pub(crate) ending_clusters: OrdSet<ClusterId>,
    /// Logical clusters whose deletion has not started, but that their parent's deletion covers.
    pub(crate) doomed: OrdSet<ClusterId>,
    /// The deletion orders in the rows of all groups.
    pub(crate) orders: OrdMap<ClusterId, Arc<Order>>,
    pub(crate) reservations: Reservations,
    /// The federation's membership.
    pub(crate) membership: Arc<Membership>,
    /// The staged objects of workspaces that are being restored.
    pub(crate) staged: OrdMap<ClusterId, Staged>,
    /// Set if the group was restored from a backup.
    pub(crate) restored: Option<Restored>,
    pub(crate) tree: Tree,
    /// What each subtree uses in this region.
    pub(crate) tally: Tally,
    /// What each subtree uses in the other regions, by their reports.
    pub(crate) reported: OrdMap<ClusterId, Use>,
    /// The budgets that rows set.
    pub(crate) budgets: OrdMap<ClusterId, Box<Budget>>,
    /// The workspaces whose row contains the word `"mount"`.
    pub(crate) mounting: OrdSet<ClusterId>,
    /// The workspaces whose row has a later epoch than the first, deleted ones included.
    pub(crate) moved: OrdSet<ClusterId>,
    /// Rows whose id has another owner: those of former homes, this group among them, and mere claims.
    pub(crate) ignored: OrdSet<(GroupId, ClusterId)>,
    /// Key of the Workspace object of each logical cluster that has one.
    pub(crate) shown: OrdMap<ClusterId, Key>,
    /// The documents that this group writes.
    pub(crate) own: Documents,
    /// Whether the group's own documents were restarted under a new generation since the last commit.
    pub(crate) restarted: bool,
    /// The copies of other groups' documents.
    pub(crate) others: OrdMap<GroupId, Documents>,
}

/// A logical cluster that is at home in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cluster {
    /// The ownership epoch: 1 in the group that created it, and one more with each change of owner.
    pub epoch: Epoch,
    /// Whether it is being deleted. It then accepts no new objects.
    pub deleting: bool,
}

impl State {
    pub(crate) fn new(group: GroupId, limits: HistoryLimits) -> Self {
        Self {
            format: format::FIRST,
            region: None,
            objects: OrdMap::new(),
            pool: Pool::default(),
            unmeasured: Vec::new(),
            content: Content::default(),
            owned: Owned::default(),
            history: History::new(FIRST_REVISION, limits),
            ending_namespaces: OrdSet::new(),
            inactive: OrdSet::new(),
            clusters: OrdMap::new(),
            ending_clusters: OrdSet::new(),
            doomed: OrdSet::new(),
            orders: OrdMap::new(),
            reservations: Reservations::default(),
            membership: Arc::default(),
            staged: OrdMap::new(),
            restored: None,
            tree: Tree::default(),
            tally: Tally::default(),
            reported: OrdMap::new(),
            budgets: OrdMap::new(),
            mounting: OrdSet::new(),
            moved: OrdSet::new(),
            ignored: OrdSet::new(),
            shown: OrdMap::new(),
            own: Documents::new(group.clone(), ROWS_PER_DOCUMENT_MAX),
            restarted: false,
            others: OrdMap::new(),
            group,
        }
    }

    /// Creates or replaces the object at the key, under the next revision.
    pub(crate) fn put_object(&mut self, key: Key, draft: Draft) -> Result<(), Refusal> {
        let previous = self.objects.get(&key).cloned();
        let revision = self.revision().next();
        let Some(event) = Event::put(key, draft, previous, revision, &self.pool) else {
            return Err(Refusal::Malformed { why: "an object has no place for its revision".into() });
        };
        match &event.previous {
            None => self.content.add(&event.key, event.object.size(), revision),
            Some(previous) => self.content.change(&event.key, previous.size(), event.object.size(), revision),
        }
        self.owned.replace(&event.key, event.previous.as_deref(), Some(&event.object));
        self.tally_object(&event.key, event.previous.as_deref(), Some(&event.object));
        self.objects.insert(event.key.clone(), Arc::clone(&event.object));
        if event.key.as_bytes().starts_with(NAMESPACES_PREFIX) {
            if event.object.deleting() {
                self.ending_namespaces.insert(event.key.clone());
            } else {
                self.ending_namespaces.remove(&event.key);
            }
        }
        self.index_phase(&event.key, Some(&event.object));
        self.announce(event);
        Ok(())
    }

    /// Updates `inactive` for the object that is now stored at the key.
    pub(crate) fn index_phase(&mut self, key: &Key, object: Option<&Object>) {
        if !key.as_bytes().starts_with(LOGICAL_CLUSTERS_PREFIX) {
            return;
        }
        if object.is_some_and(is_inactive) {
            self.inactive.insert(key.cluster());
        } else {
            self.inactive.remove(key.cluster_str());
        }
    }

    /// Removes the object at the key, under the next revision; without effect when there is none.
    pub(crate) fn remove_object(&mut self, key: &Key) {
        if Mutant::DeletionForgotten.lives() {
            return;
        }
        let Some((key, previous)) = self.objects.remove_with_key(key) else { return };
        let revision = self.revision().next();
        self.content.remove(&key, previous.size(), revision);
        self.owned.replace(&key, Some(&previous), None);
        self.tally_object(&key, Some(&previous), None);
        self.ending_namespaces.remove(&key);
        self.index_phase(&key, None);
        self.announce(Event::deleted(key, previous, revision, &self.pool));
    }

    fn announce(&mut self, event: Event) {
        let is_in_live_cluster = self.clusters.get(event.key.cluster_str()).is_some_and(|cluster| !cluster.deleting);
        let event = Arc::new(Event { is_in_live_cluster, ..event });
        self.unmeasured.push(Unmeasured::Event(Arc::clone(&event)));
        self.history.push(event);
    }

    /// The group.
    #[must_use]
    pub fn group(&self) -> &GroupId {
        &self.group
    }

    /// The format that the group writes: see [`crate::format`].
    #[must_use]
    pub fn format(&self) -> u8 {
        self.format
    }

    /// The description of the group's region; `None` until the group is founded.
    #[must_use]
    pub fn region(&self) -> Option<&Region> {
        self.region.as_deref()
    }

    /// The federation's members and join tokens.
    #[must_use]
    pub fn membership(&self) -> &Arc<Membership> {
        &self.membership
    }

    /// Revision of the last event.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.history.newest()
    }

    /// The object at the key.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Arc<Object>> {
        self.objects.get(key)
    }

    /// An equal key that shares its bytes with the state's, if there is an object at it.
    #[must_use]
    pub fn shared_key(&self, key: Key) -> Key {
        self.objects.get_key_value(&key).map(|(stored, _)| stored.clone()).unwrap_or(key)
    }

    /// The objects of the scope in key order, starting after `after`.
    ///
    /// A namespace across all logical clusters scans all objects of the resource. For any other scope the cost is
    /// proportional to the objects returned.
    pub fn list<'a>(
        &'a self,
        scope: &'a Scope,
        after: Option<&Key>,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Object>)> + use<'a> {
        let (start, end) = scope.range();
        let start = match (after, &start) {
            (Some(after), Bound::Included(first)) if after >= first => Bound::Excluded(after.clone()),
            _ => start,
        };
        let is_exact = scope.cluster.is_some() || scope.namespace.is_none() && scope.family().is_none();
        let within = ordered(&start, &end).then(|| self.objects.range::<_, Key>((start, end)));
        within.into_iter().flatten().filter(move |(key, _)| is_exact || scope.contains(key))
    }

    /// The number of all objects.
    #[must_use]
    pub fn objects(&self) -> u64 {
        self.objects.len() as u64
    }

    /// The number of objects in the scope. Reads a counter, except for a family or a namespace across all logical
    /// clusters, which need a scan.
    #[must_use]
    pub fn count(&self, scope: &Scope) -> u64 {
        match self.content.count(scope) {
            Some(count) => count + u64::from(uncounted(scope).is_some_and(|key| self.objects.contains_key(&key))),
            None => self.list(scope, None).count() as u64,
        }
    }

    /// The storage that a logical cluster uses. The cost is at most proportional to the number of its resources.
    #[must_use]
    pub fn usage(&self, cluster: &ClusterId) -> Usage {
        self.content.usage(cluster)
    }

    /// A revision since which no object of the resource was created, changed or deleted in the logical cluster. Exact
    /// while the resource has objects there. Otherwise it advances whenever the cluster loses the last object of any
    /// resource. A value derived from all objects of a resource can be cached until this revision changes.
    #[must_use]
    pub fn last_change(&self, cluster: &ClusterId, resource: &str) -> Revision {
        self.content.last_change(cluster, resource)
    }

    /// The revision of the last change of a resource in the whole group. After a snapshot is loaded it can be that of
    /// an earlier change, so replicas may disagree on it.
    #[must_use]
    pub fn newest_change(&self, resource: &str) -> Revision {
        self.content.newest(resource)
    }

    /// The keys of the objects that refer to an owner's uid, in order, starting after `after`. The iterator is lazy.
    pub fn dependents<'a>(
        &'a self,
        cluster: &ClusterId,
        uid: &str,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Key> + use<'a> {
        self.owned.of(cluster, uid, after)
    }

    /// All objects that have owners, once per owner, in index order, starting after `after`.
    pub fn owned(&self, after: Option<&Dependent>) -> impl Iterator<Item = &Dependent> {
        self.owned.all(after)
    }

    /// The objects that wait for the garbage collector: see [`Object::awaits_collection`].
    pub fn awaiting_collection(&self) -> impl Iterator<Item = &Key> {
        self.owned.waiting().iter()
    }

    /// The group-resources that have objects, in order.
    pub fn resources(&self) -> impl Iterator<Item = &str> {
        self.content.resources()
    }

    /// As [`State::resources`], in one logical cluster.
    pub fn cluster_resources<'a>(&'a self, cluster: &'a ClusterId) -> impl Iterator<Item = &'a str> {
        self.content.cluster_resources(cluster)
    }

    /// A private copy of the state with additional objects that are not stored, as if they had always existed. A stored
    /// object takes precedence.
    #[must_use]
    pub fn with_implied(&self, implied: impl IntoIterator<Item = (Key, Draft)>) -> Self {
        let mut state = self.clone();
        for (key, draft) in implied {
            if let Some(object) = Object::new(&draft, FIRST_REVISION).filter(|_| state.get(&key).is_none()) {
                state.content.add(&key, object.size(), FIRST_REVISION);
                state.objects.insert(key, Arc::new(object));
            }
        }
        state
    }

    /// The keys of all objects in a logical cluster, in order, starting after `after`. The iterator is lazy. Includes
    /// one Workspace object for each child.
    pub fn cluster_content<'a>(
        &'a self,
        cluster: &'a ClusterId,
        after: Option<&'a Key>,
    ) -> impl Iterator<Item = &'a Key> {
        let resources = self.content.cluster_resources(cluster);
        self.content_of(resources, Some(cluster.clone()), None, after)
    }

    /// The keys of all objects in a namespace, in order, starting after `after`. The iterator is lazy.
    pub fn namespace_content<'a>(
        &'a self,
        cluster: &'a ClusterId,
        namespace: &'a str,
        after: Option<&'a Key>,
    ) -> impl Iterator<Item = &'a Key> {
        let resources = self.content.namespace_resources(cluster, namespace);
        self.content_of(resources, Some(cluster.clone()), Some(namespace.to_owned()), after)
    }

    fn content_of<'a>(
        &'a self,
        resources: impl Iterator<Item = &'a str>,
        cluster: Option<ClusterId>,
        namespace: Option<String>,
        after: Option<&'a Key>,
    ) -> impl Iterator<Item = &'a Key> {
        let first = after.map_or("", Key::resource);
        resources.skip_while(move |resource| *resource < first).flat_map(move |resource| {
            let (resource, cluster, namespace) = (resource.to_owned(), cluster.clone(), namespace.clone());
            let (start, end) = Scope { resource, cluster, namespace }.range();
            let start = match (after, &start) {
                (Some(after), Bound::Included(first)) if after >= first => Bound::Excluded(after.clone()),
                _ => start,
            };
            let within = ordered(&start, &end).then(|| self.objects.range::<_, Key>((start, end)));
            within.into_iter().flatten().map(|(key, _)| key)
        })
    }

    /// The events after the revision, in order; none for a revision in the future.
    ///
    /// # Errors
    /// The revision is older than the window.
    pub fn events_after(&self, revision: Revision) -> Result<impl Iterator<Item = &Arc<Event>>, Compacted> {
        self.history.after(revision)
    }

    /// The oldest revision whose state and following events are still known.
    #[must_use]
    pub fn oldest(&self) -> Revision {
        self.history.oldest()
    }

    /// The history window.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The number of objects in all logical clusters.
    #[must_use]
    pub fn object_count(&self) -> usize {
        self.objects.len()
    }

    /// The number of logical clusters that are at home here.
    #[must_use]
    pub fn cluster_count(&self) -> usize {
        self.clusters.len()
    }

    /// The tree of all workspaces of the federation.
    #[must_use]
    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// A logical cluster that is at home here.
    #[must_use]
    pub fn cluster(&self, id: &ClusterId) -> Option<&Cluster> {
        self.clusters.get(id)
    }

    /// The logical clusters that are at home here, in order.
    pub fn clusters(&self) -> impl Iterator<Item = (&ClusterId, &Cluster)> {
        self.clusters.iter()
    }

    /// The home group of a logical cluster, as far as this group knows. Every group is the home of its own `system:`
    /// clusters. A deleted logical cluster has no home: its row stays, but no group serves it.
    ///
    /// During a move it is the heir, which may not serve yet: only [`State::cluster`] tells that this group does.
    #[must_use]
    pub fn home_of(&self, id: &ClusterId) -> Option<&GroupId> {
        if self.is_home(id.as_str()) {
            return Some(&self.group);
        }
        match self.tree.get(id) {
            Some(node) if node.row.deleted => None,
            Some(node) => Some(node.row.heir().filter(|heir| !self.is_removed(heir)).unwrap_or(&node.owner)),
            None => self.region.as_ref().map(|region| &region.founder).filter(|_| id.as_str() == ROOT),
        }
    }

    /// The group whose row of `root` counts: the founder, until `root` has arrived elsewhere. It alone removes regions.
    #[must_use]
    pub fn owner_of_root(&self) -> Option<&GroupId> {
        self.believed(&ClusterId::new(ROOT).ok()?).map(|(owner, _)| owner)
    }

    /// Whether objects of the logical cluster are kept here.
    pub(crate) fn is_home(&self, cluster: &str) -> bool {
        self.clusters.contains_key(cluster) || cluster.starts_with(SYSTEM_PREFIX)
    }

    /// Resolves a path to its logical cluster: `root:org:team`, or a path that starts with any logical cluster's id.
    #[must_use]
    pub fn resolve(&self, path: &str) -> Option<ClusterId> {
        let system = || ClusterId::new(path).ok().filter(|id| id.as_str().starts_with(SYSTEM_PREFIX));
        self.tree.resolve(path).or_else(system)
    }

    /// A hash of the whole tree, in hexadecimal. Groups that have the same rows have the same hash.
    ///
    /// Visits every workspace.
    ///
    /// # Panics
    /// Never: a row of the tree was decoded, or encoded before.
    #[must_use]
    pub fn tree_digest(&self) -> String {
        let mut hash = Sha256::new();
        let mut text = |text: &[u8]| {
            hash.update((text.len() as u64).to_le_bytes());
            hash.update(text);
        };
        for (id, node) in self.tree.iter() {
            let parent = node.parent.as_ref().map_or("", ClusterId::as_str);
            let names = [id.as_str(), node.owner.as_str(), parent, &*node.name, &*node.claimed_name];
            names.iter().for_each(|name| text(name.as_bytes()));
            text(&node.row.encode().expect("a row of the tree was decoded, or encoded before"));
        }
        hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Namespaces that are being deleted.
    pub fn ending_namespaces(&self) -> impl Iterator<Item = &Key> {
        self.ending_namespaces.iter()
    }

    /// Logical clusters at home here that an administrator has taken offline.
    pub fn inactive_clusters(&self) -> impl Iterator<Item = &ClusterId> {
        self.inactive.iter()
    }

    /// Logical clusters at home here that are being deleted.
    pub fn ending_clusters(&self) -> impl Iterator<Item = &ClusterId> {
        self.ending_clusters.iter()
    }

    /// Logical clusters at home here whose deletion has not started, but that their parent's deletion covers: see
    /// [`crate::deletion`].
    pub fn doomed(&self) -> impl Iterator<Item = &ClusterId> {
        self.doomed.iter()
    }

    /// The row that a Workspace object is projected from: its logical cluster, and its version in this group.
    #[must_use]
    pub fn workspace_row(&self, key: &Key) -> Option<(ClusterId, u64)> {
        let [resource, parent, namespace, name] = key.parts();
        if resource != WORKSPACES || !namespace.is_empty() {
            return None;
        }
        let id = self.tree.child(&ClusterId::new(parent).ok()?, name)?;
        self.tree.get(id).map(|node| (id.clone(), node.row.version))
    }

    /// The key of a logical cluster's Workspace object.
    #[must_use]
    pub fn workspace_key(&self, id: &ClusterId) -> Option<&Key> {
        self.shown.get(id)
    }

    /// The logical cluster that has a name below a parent, or for which the name is reserved at this time.
    #[must_use]
    pub fn name_holder(&self, parent: &ClusterId, name: &str, now_ms: u64) -> Option<&ClusterId> {
        self.tree.child(parent, name).or_else(|| self.reservations.holder(parent, name, now_ms))
    }

    /// Whether this group has merged a version of a workspace's row, or a later one.
    #[must_use]
    pub fn workspace_merged(&self, id: &ClusterId, version: u64) -> bool {
        self.tree.get(id).is_some_and(|node| node.row.version >= version)
    }

    /// The change log of the group's own documents, for peers to pull.
    #[must_use]
    pub fn changes(&self) -> ChangeLog {
        self.own.log()
    }

    /// The change log of this group's copy of another group's documents. Their owner pulls it after a restore.
    #[must_use]
    pub fn copy_of(&self, group: &GroupId) -> ChangeLog {
        let none = || Documents::new(group.clone(), ROWS_PER_DOCUMENT_MAX).log();
        self.others.get(group).map_or_else(none, Documents::log)
    }

    /// The position of this group's copy of a group's documents, or of the originals for this group itself.
    #[must_use]
    pub fn cursor(&self, group: &GroupId) -> Cursor {
        if *group == self.group {
            return self.own.cursor();
        }
        self.others.get(group).map(Documents::cursor).unwrap_or_default()
    }

    /// The other groups whose documents this group has copies of.
    pub fn others(&self) -> impl Iterator<Item = &GroupId> {
        self.others.keys()
    }
}

/// Whether the bounds form a valid range for a map.
fn ordered(start: &Bound<Key>, end: &Bound<Key>) -> bool {
    match (start, end) {
        (Bound::Included(start) | Bound::Excluded(start), Bound::Excluded(end)) => start < end,
        _ => true,
    }
}

const NAMESPACES_PREFIX: &[u8] = b"namespaces\0";
pub(crate) const LOGICAL_CLUSTERS_PREFIX: &[u8] = b"logicalclusters.core.kcp.io\0";
pub(crate) const SYSTEM_PREFIX: &str = "system:";
