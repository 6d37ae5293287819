//! The use of every subtree in this region: an index of the objects and the tree, exact after each transaction.
//!
//! A write updates one entry for each ancestor of its workspace. A subtree that uses nothing has no entry, so a leaf of
//! another region costs nothing here.

use std::ops::{Add, Sub};
use std::sync::Arc;

use hanse_base::id::ClusterId;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::{Measure, report};
use crate::format;
use crate::growth::charge::Unmeasured;
use crate::key::{Key, Scope};
use crate::object::Object;
use crate::published::{EXPORTS, OF_ALL, OF_PROVIDERS};
use crate::state::{ROOT, SYSTEM_PREFIX, State};
use crate::tombstone::TOMBSTONE_BYTES;
use crate::workspace::WORKSPACES;

/// The resource of bound definitions. The name of each starts with its provider's id and a colon.
pub const BOUND_DEFINITIONS: &str = "bound/definitions";

/// How the bytes of a resource count towards [`Measure::Published`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Not at all.
    Local,
    /// In a logical cluster that has an export.
    OfProviders,
    /// Always.
    Published,
}

impl Reach {
    /// The reach of a resource.
    #[must_use]
    pub fn of(resource: &str) -> Self {
        match resource {
            _ if OF_ALL.contains(&resource) => Self::Published,
            _ if OF_PROVIDERS.contains(&resource) => Self::OfProviders,
            _ => Self::Local,
        }
    }
}

/// What a workspace or a subtree uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Use {
    /// The objects of workspaces that are at home here, without Workspace objects.
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The part of `bytes` that other regions may need.
    pub published: u64,
    /// Descendants in all regions.
    pub workspaces: u64,
    /// The bytes that every region derives for itself: Workspace objects, bound definitions and tombstones. They count
    /// once.
    pub derived: u64,
}

impl Use {
    /// The amount that counts against a budget. The depth is no sum, and is 0 here.
    #[must_use]
    pub fn of(&self, measure: Measure) -> u64 {
        match measure {
            Measure::Bytes => self.bytes + self.derived,
            Measure::Objects => self.objects,
            Measure::Workspaces => self.workspaces,
            Measure::Depth => 0,
            Measure::Published => self.published + self.derived,
        }
    }

    fn zip(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            objects: join(self.objects, other.objects),
            bytes: join(self.bytes, other.bytes),
            published: join(self.published, other.published),
            workspaces: join(self.workspaces, other.workspaces),
            derived: join(self.derived, other.derived),
        }
    }
}

impl Add for Use {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }
}

impl Sub for Use {
    type Output = Self;

    /// Stops at zero.
    fn sub(self, other: Self) -> Self {
        self.zip(other, u64::saturating_sub)
    }
}

/// The use of all subtrees. Cheap to clone, and a clone keeps no object alive.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    entries: OrdMap<ClusterId, Arc<Entry>>,
    /// The bytes of each provider's bound definitions.
    definitions: OrdMap<ClusterId, u64>,
    /// The parent of each deleted workspace.
    tombstones: OrdMap<ClusterId, ClusterId>,
    /// The number of tombstones below each parent.
    tombstone_counts: OrdMap<ClusterId, u64>,
    /// The workspaces whose own use or parent may have changed in this transaction.
    unsettled: Vec<ClusterId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    /// The workspace whose `subtree` includes this one's.
    parent: Option<ClusterId>,
    own: Use,
    subtree: Use,
}

impl Tally {
    /// What a workspace uses without its descendants.
    #[must_use]
    pub fn own(&self, id: &ClusterId) -> Use {
        self.entries.get(id).map(|entry| entry.own).unwrap_or_default()
    }

    /// What a workspace and its descendants use.
    #[must_use]
    pub fn subtree(&self, id: &ClusterId) -> Use {
        self.entries.get(id).map(|entry| entry.subtree).unwrap_or_default()
    }

    /// Each workspace whose subtree uses anything, with [`Tally::own`] and [`Tally::subtree`].
    pub fn iter(&self) -> impl Iterator<Item = (&ClusterId, Use, Use)> {
        self.entries.iter().map(|(id, entry)| (id, entry.own, entry.subtree))
    }

    /// The workspaces whose use differs from that in an earlier tally. Skips the parts that both share.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a ClusterId> {
        earlier.entries.diff(&self.entries).map(|item| match item {
            DiffItem::Add(id, _) | DiffItem::Remove(id, _) | DiffItem::Update { new: (id, _), .. } => id,
        })
    }

    /// Each deleted workspace that still has a row, with its parent.
    pub fn tombstones(&self) -> impl ExactSizeIterator<Item = (&ClusterId, &ClusterId)> {
        self.tombstones.iter()
    }

    /// The number of deleted children of a workspace that still have a row.
    #[must_use]
    pub fn tombstones_below(&self, parent: &ClusterId) -> u64 {
        self.tombstone_counts.get(parent).copied().unwrap_or(0)
    }

    /// Notes that tombstones may count differently.
    pub(crate) fn unsettle_tombstones(&mut self) {
        self.unsettled.extend(self.tombstone_counts.keys().cloned());
    }

    /// Notes that a workspace's own use, its parent or its home may have changed.
    pub(crate) fn unsettle(&mut self, id: ClusterId) {
        if self.unsettled.last() != Some(&id) {
            self.unsettled.push(id);
        }
    }
}

impl State {
    /// The use of all subtrees in this region.
    #[must_use]
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Notes the change of one object.
    pub(crate) fn tally_object(&mut self, key: &Key, before: Option<&Object>, after: Option<&Object>) {
        if !key.cluster_str().starts_with(SYSTEM_PREFIX) {
            self.tally.unsettle(key.cluster());
        } else if let Some(provider) = provider_of(key) {
            let size = |object: Option<&Object>| object.map_or(0, |object| object.size() as u64);
            match self.tally.definitions.get(&provider).copied().unwrap_or(0) + size(after) - size(before) {
                0 => self.tally.definitions.remove(&provider),
                bytes => self.tally.definitions.insert(provider.clone(), bytes),
            };
            self.tally.unsettle(provider);
        } else {
            report::index(&mut self.reported, key, before, after);
        }
    }

    /// Brings the tally up to date.
    pub(crate) fn settle_tally(&mut self) {
        let mut unsettled = std::mem::take(&mut self.tally.unsettled);
        let parents: Vec<ClusterId> = unsettled.iter().flat_map(|id| self.index_tombstone(id)).flatten().collect();
        unsettled.extend(parents);
        // A parent and its child can swap places, so all moved subtrees leave before any arrives.
        let mut moved = Vec::new();
        for id in &unsettled {
            let parent = self.parent_of(id);
            if let Some(entry) = self.tally.entries.get(id).filter(|entry| entry.parent != parent).cloned() {
                self.tally.entries.insert(id.clone(), Arc::new(Entry { parent: None, ..*entry }));
                self.pass_up(entry.parent.clone(), entry.subtree, Use::default());
                moved.push((id, parent));
            }
        }
        for (id, parent) in moved {
            let Some(entry) = self.tally.entries.get_mut(id).filter(|entry| entry.parent != parent) else { continue };
            Arc::make_mut(entry).parent.clone_from(&parent);
            let subtree = entry.subtree;
            self.pass_up(parent, Use::default(), subtree);
        }
        for id in unsettled {
            let (before, after) = (self.tally.own(&id), self.own_use(&id));
            if before != after {
                self.pass_up(Some(id.clone()), before, after);
                if let Some(entry) = self.tally.entries.get_mut(&id) {
                    Arc::make_mut(entry).own = after;
                }
            }
        }
    }

    /// Updates the index of tombstones for one workspace. Returns the parents whose count has changed.
    fn index_tombstone(&mut self, id: &ClusterId) -> [Option<ClusterId>; 2] {
        let after = self.tree.get(id).filter(|node| node.row.deleted).and_then(|node| node.parent.clone());
        if self.tally.tombstones.get(id) == after.as_ref() {
            return [None, None];
        }
        let before = match &after {
            Some(parent) => self.tally.tombstones.insert(id.clone(), parent.clone()),
            None => self.tally.tombstones.remove(id),
        };

        for (parent, change) in before.iter().map(|parent| (parent, -1)).chain(after.iter().map(|parent| (parent, 1))) {
            match self.tally.tombstones_below(parent).saturating_add_signed(change) {
                0 => self.tally.tombstone_counts.remove(parent),
                count => self.tally.tombstone_counts.insert(parent.clone(), count),
            };
            self.unmeasured.push(Unmeasured::Tombstones(parent.clone(), change));
        }
        [before, after]
    }

    /// Replaces a part of the use of a subtree and of all that include it.
    fn pass_up(&mut self, mut next: Option<ClusterId>, before: Use, after: Use) {
        while let Some(id) = next {
            let Some(entry) = self.tally.entries.get_mut(&id).map(Arc::make_mut) else {
                next = self.parent_of(&id);
                let entry = Entry { parent: next.clone(), own: Use::default(), subtree: after };
                self.tally.entries.insert(id, Arc::new(entry));
                continue;
            };
            entry.subtree = entry.subtree + after - before;
            next = entry.parent.clone();
            if entry.subtree == Use::default() {
                self.tally.entries.remove(&id);
            }
        }
    }

    fn parent_of(&self, id: &ClusterId) -> Option<ClusterId> {
        self.tree.get(id).filter(|_| id.as_str() != ROOT)?.parent.clone()
    }

    fn own_use(&self, id: &ClusterId) -> Use {
        let children = self.content.usage_of(id, WORKSPACES);
        let tombstones = if self.format >= format::WITH_TOMBSTONE_EXPIRY { self.tally.tombstones_below(id) } else { 0 };
        let definitions = self.tally.definitions.get(id).copied().unwrap_or(0);
        let derived = children.bytes + definitions + tombstones * TOMBSTONE_BYTES;
        let everywhere = Use { workspaces: children.objects, derived, ..Use::default() };
        if !self.clusters.contains_key(id) {
            return everywhere;
        }
        let all = self.content.usage(id);
        let of_provider = if self.provides(id) { self.bytes_of_providers(id) } else { 0 };
        let published = self.content.bytes_of(id, &OF_ALL) + of_provider;
        Use { objects: all.objects - children.objects, bytes: all.bytes - children.bytes, published, ..everywhere }
    }

    pub(crate) fn provides(&self, id: &ClusterId) -> bool {
        self.content.usage_of(id, EXPORTS).objects > 0
    }

    /// The bytes that a logical cluster publishes only while it has an export.
    pub(super) fn bytes_of_providers(&self, id: &ClusterId) -> u64 {
        self.content.bytes_of(id, &OF_PROVIDERS)
    }

    /// Builds the tally and the reports anew, for a state that was loaded.
    pub(crate) fn count_budgets(&mut self) {
        (self.tally, self.reported) = Default::default();
        let objects = self.objects.clone();
        for scope in [Scope::all(BOUND_DEFINITIONS), Scope::all(report::COPIES)] {
            for (key, object) in objects.range::<_, Key>(scope.range()) {
                self.tally_object(key, None, Some(object));
            }
        }
        let with_objects = self.content.clusters().filter(|id| !id.starts_with(SYSTEM_PREFIX));
        self.tally.unsettled.extend(with_objects.filter_map(|id| ClusterId::new(id).ok()));
        self.tally.unsettled.extend(self.tree.iter().filter(|(_, node)| node.row.deleted).map(|(id, _)| id.clone()));
        self.settle_tally();
    }
}

/// The provider, if the key is that of a bound definition.
pub(crate) fn provider_of(key: &Key) -> Option<ClusterId> {
    let (provider, _) = (key.resource() == BOUND_DEFINITIONS).then(|| key.name().split_once(':'))??;
    ClusterId::new(provider).ok().filter(|id| id.as_str() != "system")
}
