//! Counts objects by resource, logical cluster and namespace. The counts serve as an index: they find the content of a
//! logical cluster or namespace without scanning other tenants' objects.
//!
//! One object is not counted in its namespace: the copy of a workspace's `workspace-admin` binding. Most workspaces of
//! other regions publish nothing else, and the count would cost each of them 200 bytes.

mod counts;

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use imbl::OrdMap;
use smol_str::SmolStr;

use crate::key::{Key, Scope};
use crate::object::Object;
use counts::{Count, Counts};

/// Object counts and the revisions of the last changes. Entries with a count of zero are removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Content {
    /// Counts for the whole group, by resource.
    totals: OrdMap<Arc<str>, u64>,
    places: OrdMap<ContentScope, Counts>,
    /// The revision at which each logical cluster last lost its last object of some resource. This one number bounds
    /// the last change of all resources of which the cluster has no objects.
    emptied: OrdMap<SmolStr, Revision>,
    /// The last change of each resource in the whole group. Not stored in snapshots.
    newest: OrdMap<Arc<str>, Revision>,
}

/// Above this many entries, `newest` drops a resource when its last object is deleted, because tenants choose resource
/// names.
const NEWEST_KEPT_MAX: usize = 1_024;

/// A logical cluster, and a namespace or [`WHOLE`].
type ContentScope = (SmolStr, SmolStr);
const WHOLE: &str = "";
/// The resource and the name of the object that is not counted in its namespace.
const COPIED_BINDINGS: &str = "published/clusterrolebindings.rbac.authorization.k8s.io";
const ADMIN_BINDING: &str = "workspace-admin";

/// The storage that a logical cluster uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Objects of all resources.
    pub objects: u64,
    /// The bytes of their JSON.
    pub bytes: u64,
}

impl Content {
    /// Counts objects that come in key order. Equal to [`Content::add`] for each, and several times faster.
    pub(crate) fn of<'a>(objects: impl Iterator<Item = (&'a Key, &'a Arc<Object>)>) -> Self {
        let mut totals: Vec<Count> = Vec::new();
        // Each run of objects with one resource in one place. Inline names spare the sort a cache miss for each step.
        let (mut clusters, mut namespaces) = (Vec::new(), Vec::new());
        for (key, object) in objects {
            let [resource, cluster, namespace] = counted(key);
            let known = totals.last().map(|last| &last.resource).filter(|last| ***last == *resource);
            let resource = known.map_or_else(|| resource.into(), Arc::clone);
            let one = Count { resource, number: 1, bytes: object.size() as u64, changed: object.revision() };
            if namespace != WHOLE {
                let one = Count { bytes: 0, changed: Revision::default(), ..one.clone() };
                extend(&mut namespaces, place(cluster, namespace), one);
            }
            extend(&mut clusters, SmolStr::from(cluster), one.clone());
            match totals.last_mut().filter(|last| last.resource == one.resource) {
                Some(last) => last.add(&one),
                None => totals.push(one),
            }
        }
        let places =
            merged(clusters).map(|(cluster, counts)| ((cluster, WHOLE.into()), counts)).chain(merged(namespaces));
        Self {
            totals: totals.iter().map(|count| (Arc::clone(&count.resource), count.number)).collect(),
            places: places.collect(),
            emptied: OrdMap::new(),
            newest: totals.into_iter().map(|count| (count.resource, count.changed)).collect(),
        }
    }

    /// Counts an object that was created at the revision.
    pub(crate) fn add(&mut self, key: &Key, size: usize, revision: Revision) {
        let [resource, cluster, namespace] = counted(key);
        let resource =
            self.totals.get_key_value(resource).map_or_else(|| resource.into(), |(name, _)| Arc::clone(name));
        *self.totals.entry(Arc::clone(&resource)).or_default() += 1;
        self.note(&resource, revision);
        if namespace != WHOLE {
            let one = Count { resource: Arc::clone(&resource), number: 1, bytes: 0, changed: Revision::default() };
            self.raise(place(cluster, namespace), one);
        }
        self.raise(place(cluster, WHOLE), Count { resource, number: 1, bytes: size as u64, changed: revision });
    }

    fn note(&mut self, resource: &str, revision: Revision) {
        match self.newest.get_mut(resource) {
            Some(newest) => *newest = revision.max(*newest),
            None => drop(self.newest.insert(resource.into(), revision)),
        }
    }

    /// The revision of the resource's last change in any logical cluster. It may be an earlier one if the last change
    /// was a deletion before the snapshot that this replica started from.
    pub(crate) fn newest(&self, resource: &str) -> Revision {
        self.newest.get(resource).copied().unwrap_or_default()
    }

    fn raise(&mut self, place: ContentScope, mut by: Count) {
        let Some(counts) = self.places.get_mut(&place) else {
            return drop(self.places.insert(place, Counts::Few(Arc::from([by]))));
        };
        if let Some(count) = counts.get(&by.resource) {
            by.add(count);
        }
        counts.set(by);
    }

    /// Accounts for an object that was replaced at the revision.
    ///
    /// # Panics
    /// When the object was not counted.
    pub(crate) fn change(&mut self, key: &Key, before: usize, after: usize, revision: Revision) {
        let [resource, cluster, ..] = key.parts();
        let counts = self.places.get_mut(&place(cluster, WHOLE)).expect("each object is counted");
        let mut count = counts.get(resource).expect("each object is counted").clone();
        count.bytes = count.bytes + after as u64 - before as u64;
        count.changed = count.changed.max(revision);
        counts.set(count);
        self.note(resource, revision);
    }

    /// Accounts for an object that was deleted at the revision.
    ///
    /// # Panics
    /// When the object was not counted.
    pub(crate) fn remove(&mut self, key: &Key, size: usize, revision: Revision) {
        let [resource, cluster, namespace] = counted(key);
        match self.totals.get_mut(resource).expect("each object is counted") {
            1 => drop(self.totals.remove(resource)),
            total => *total -= 1,
        }
        if namespace != WHOLE {
            self.lower(&place(cluster, namespace), resource);
        }
        self.change(key, size, 0, revision);
        if self.lower(&place(cluster, WHOLE), resource) == 0 {
            self.emptied.insert(cluster.into(), revision);
            if self.newest.len() > NEWEST_KEPT_MAX && !self.totals.contains_key(resource) {
                self.newest.remove(resource);
            }
        }
    }

    /// Returns how many are left.
    fn lower(&mut self, place: &ContentScope, resource: &str) -> u64 {
        let counts = self.places.get_mut(place).expect("each object is counted");
        let count = counts.get(resource).expect("each object is counted").clone();
        let left = count.number - 1;
        counts.set(Count { number: left, ..count });
        if counts.len() == 0 {
            self.places.remove(place);
        }
        left
    }

    /// Drops the record of a removed logical cluster, which must be empty.
    pub(crate) fn forget(&mut self, cluster: &ClusterId) {
        self.emptied.remove(cluster.as_str());
    }

    /// A revision since which no object of the resource was created, changed or deleted in the logical cluster: that of
    /// the last such event while there are objects of the resource, and otherwise maybe a later one.
    pub(crate) fn last_change(&self, cluster: &ClusterId, resource: &str) -> Revision {
        let emptied = || self.emptied.get(cluster.as_str()).copied().unwrap_or_default();
        self.find(cluster, WHOLE, resource).map_or_else(emptied, |count| count.changed)
    }

    /// The number of objects in a scope; `None` for a namespace in all logical clusters, which is not counted. Does
    /// not include the object at [`uncounted`].
    pub(crate) fn count(&self, scope: &Scope) -> Option<u64> {
        match (&scope.cluster, scope.namespace.as_deref()) {
            (None, None) if scope.family().is_some() => None,
            (None, None) => Some(self.totals.get(&*scope.resource).copied().unwrap_or(0)),
            // An object without a namespace is not counted by namespace.
            (_, Some("")) | (None, Some(_)) => None,
            (Some(cluster), namespace) => {
                Some(self.find(cluster, namespace.unwrap_or(WHOLE), &scope.resource).map_or(0, |count| count.number))
            }
        }
    }

    /// The storage that a logical cluster uses.
    pub(crate) fn usage(&self, cluster: &ClusterId) -> Usage {
        self.at(cluster, WHOLE).map(Counts::usage).unwrap_or_default()
    }

    /// The storage that one resource uses in a logical cluster.
    pub(crate) fn usage_of(&self, cluster: &ClusterId, resource: &str) -> Usage {
        let count = self.find(cluster, WHOLE, resource);
        count.map(|count| Usage { objects: count.number, bytes: count.bytes }).unwrap_or_default()
    }

    /// The bytes of these resources in a logical cluster.
    pub(crate) fn bytes_of(&self, cluster: &ClusterId, resources: &[&str]) -> u64 {
        let Some(counts) = self.at(cluster, WHOLE) else { return 0 };
        resources.iter().filter_map(|resource| counts.get(resource)).map(|count| count.bytes).sum()
    }

    /// The logical clusters that have objects, in order.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = &str> {
        self.places.keys().filter(|(_, namespace)| namespace == WHOLE).map(|(cluster, _)| cluster.as_str())
    }

    /// The last-change revisions for a snapshot: one entry for each logical cluster that has or has had objects, in
    /// order.
    pub(crate) fn changes(&self) -> Vec<Changes<'_>> {
        let mut all: BTreeMap<&str, Changes<'_>> = BTreeMap::new();
        for (cluster, emptied) in &self.emptied {
            all.insert(cluster, Changes { cluster, emptied: *emptied, resources: Vec::new() });
        }
        for ((cluster, _), counts) in self.places.iter().filter(|((_, namespace), _)| namespace == WHOLE) {
            let new = || Changes { cluster, emptied: Revision::default(), resources: Vec::new() };
            all.entry(cluster)
                .or_insert_with(new)
                .resources
                .extend(counts.iter().map(|count| (&*count.resource, count.changed)));
        }
        all.into_values().collect()
    }

    /// Restores one entry of [`Content::changes`], for a logical cluster whose objects are already counted. Returns
    /// whether the entry is consistent with a state at the given revision.
    pub(crate) fn restore(&mut self, changes: &Changes<'_>, newest: Revision) -> bool {
        let mut none = Counts::default();
        let counts = self.places.get_mut(&place(changes.cluster, WHOLE)).unwrap_or(&mut none);
        if !counts.iter().map(|count| &*count.resource).eq(changes.resources.iter().map(|(resource, _)| *resource)) {
            return false;
        }
        for &(resource, changed) in &changes.resources {
            match counts.get(resource).filter(|count| (count.changed..=newest).contains(&changed)) {
                Some(count) => counts.set(Count { changed, ..count.clone() }),
                None => return false,
            }
        }
        changes.resources.iter().for_each(|(resource, changed)| self.note(resource, *changed));
        if changes.emptied != Revision::default() {
            self.emptied.insert(changes.cluster.into(), changes.emptied);
        }
        let empty = changes.resources.is_empty() && changes.emptied == Revision::default();
        !empty && changes.emptied <= newest
    }

    /// Checks that the counts equal those of `counted`, a recount of the objects, and that no object changed later than
    /// recorded here.
    ///
    /// # Panics
    /// When either check fails.
    pub(crate) fn check(&self, counted: &Self) {
        assert_eq!(self.totals, counted.totals, "the objects are counted");
        assert!(self.places.keys().eq(counted.places.keys()), "the objects are counted");
        for (known, seen) in self.places.values().zip(counted.places.values()) {
            assert_eq!(known.len(), seen.len(), "the objects are counted");
            for (known, seen) in known.iter().zip(seen.iter()) {
                assert_eq!(*known, Count { changed: known.changed, ..seen.clone() }, "the objects are counted");
                assert!(known.changed >= seen.changed, "each change is noted");
            }
        }
    }

    /// The group-resources that have objects, in order.
    pub(crate) fn resources(&self) -> impl Iterator<Item = &str> {
        self.totals.keys().map(|resource| &**resource)
    }

    /// The group-resources that have objects in a logical cluster, in order.
    pub(crate) fn cluster_resources(&self, cluster: &ClusterId) -> impl Iterator<Item = &str> {
        self.at(cluster, WHOLE).into_iter().flat_map(Counts::iter).map(|count| &*count.resource)
    }

    /// The group-resources that may have objects in a namespace, in order. Exact, except in a copy of publications.
    pub(crate) fn namespace_resources(&self, cluster: &ClusterId, namespace: &str) -> impl Iterator<Item = &str> {
        let is_copy = self.find(cluster, WHOLE, COPIED_BINDINGS).is_some();
        let counts = self.at(cluster, if is_copy { WHOLE } else { namespace }).filter(|_| namespace != WHOLE);
        counts.into_iter().flat_map(Counts::iter).map(|count| &*count.resource)
    }

    fn at(&self, cluster: &ClusterId, namespace: &str) -> Option<&Counts> {
        self.places.get(&place(cluster.as_str(), namespace))
    }

    fn find(&self, cluster: &ClusterId, namespace: &str, resource: &str) -> Option<&Count> {
        self.at(cluster, namespace)?.get(resource)
    }
}

/// The last-change revisions of one logical cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Changes<'a> {
    pub(crate) cluster: &'a str,
    /// When it last lost its last object of some resource; zero for never.
    pub(crate) emptied: Revision,
    /// The last change of each resource that has objects in it, ordered by resource.
    pub(crate) resources: Vec<(&'a str, Revision)>,
}

/// The key in a scope whose object [`Content::count`] omits, if it exists.
pub(crate) fn uncounted(scope: &Scope) -> Option<Key> {
    let namespace = scope.namespace.as_deref().filter(|_| scope.resource == COPIED_BINDINGS)?;
    Key::new(COPIED_BINDINGS, scope.cluster.as_ref()?, namespace, ADMIN_BINDING).ok()
}

/// The resource, the logical cluster and the namespace in which an object is counted.
fn counted(key: &Key) -> [&str; 3] {
    match key.parts() {
        [COPIED_BINDINGS, cluster, _, ADMIN_BINDING] => [COPIED_BINDINGS, cluster, WHOLE],
        [resource, cluster, namespace, _] => [resource, cluster, namespace],
    }
}

/// Adds a count to the last run if it continues that, or else begins a new run.
fn extend<P: PartialEq>(runs: &mut Vec<(P, Count)>, place: P, count: Count) {
    match runs.last_mut().filter(|(last, run)| *last == place && run.resource == count.resource) {
        Some((_, run)) => run.add(&count),
        None => runs.push((place, count)),
    }
}

/// The counts of each place, from runs whose resources are in order.
fn merged<P: Ord>(mut runs: Vec<(P, Count)>) -> impl Iterator<Item = (P, Counts)> {
    runs.sort_by(|(one, _), (other, _)| one.cmp(other));
    let mut runs = runs.into_iter().peekable();
    std::iter::from_fn(move || {
        let (place, first) = runs.next()?;
        let rest = std::iter::from_fn(|| runs.next_if(|(next, _)| *next == place).map(|(_, count)| count));
        let counts = Counts::of(std::iter::once(first).chain(rest));
        Some((place, counts))
    })
}

fn place(cluster: &str, namespace: &str) -> ContentScope {
    (cluster.into(), namespace.into())
}

#[cfg(test)]
mod tests {
    use super::Content;
    use crate::key::{Key, Scope};
    use hanse_base::id::{ClusterId, Revision};

    #[test]
    fn each_place_knows_what_it_holds_and_nothing_of_its_neighbours() {
        let (a, ab) = (ClusterId::new("a").unwrap(), ClusterId::new("ab").unwrap());
        let keys = [
            Key::new("configmaps", &a, "n", "x").unwrap(),
            Key::new("configmaps", &a, "n", "y").unwrap(),
            Key::new("secrets", &a, "nn", "x").unwrap(),
            Key::new("namespaces", &a, "", "n").unwrap(),
            Key::new("leases", &ab, "n", "x").unwrap(),
        ];
        let mut content = Content::default();
        keys.iter().for_each(|key| content.add(key, 10, Revision(7)));
        let count = |content: &Content, resource: &str, cluster: Option<&ClusterId>, namespace: Option<&str>| {
            let (cluster, namespace) = (cluster.cloned(), namespace.map(str::to_owned));
            content.count(&Scope { resource: resource.into(), cluster, namespace })
        };
        assert_eq!(content.resources().collect::<Vec<_>>(), ["configmaps", "leases", "namespaces", "secrets"]);
        assert_eq!(content.cluster_resources(&a).collect::<Vec<_>>(), ["configmaps", "namespaces", "secrets"]);
        assert_eq!(content.cluster_resources(&ab).collect::<Vec<_>>(), ["leases"]);
        assert_eq!(content.namespace_resources(&a, "n").collect::<Vec<_>>(), ["configmaps"]);
        assert_eq!(count(&content, "configmaps", None, None), Some(2));
        assert_eq!(count(&content, "configmaps", Some(&a), Some("n")), Some(2));
        assert_eq!(count(&content, "configmaps", Some(&ab), None), Some(0));
        assert_eq!(count(&content, "configmaps", None, Some("n")), None);
        keys.iter().for_each(|key| content.remove(key, 10, Revision(8)));
        [a, ab].iter().for_each(|cluster| content.forget(cluster));
        assert_eq!(content.newest("secrets"), Revision(8));
        assert_eq!(content, Content { newest: content.newest.clone(), ..Content::default() });
    }

    #[test]
    fn each_change_of_a_resource_is_noted_and_its_end_is_not_forgotten() {
        let (a, b) = (ClusterId::new("a").unwrap(), ClusterId::new("b").unwrap());
        let (x, y) = (Key::new("configmaps", &a, "n", "x").unwrap(), Key::new("configmaps", &a, "m", "y").unwrap());
        let mut content = Content::default();
        assert_eq!(content.last_change(&a, "configmaps"), Revision(0));
        content.add(&x, 10, Revision(5));
        content.add(&y, 10, Revision(6));
        content.change(&x, 10, 10, Revision(7));
        assert_eq!(content.last_change(&a, "configmaps"), Revision(7));
        content.remove(&y, 10, Revision(8));
        assert_eq!(content.last_change(&a, "configmaps"), Revision(8));
        assert_eq!(content.last_change(&a, "secrets"), Revision(0), "another resource is not touched by it");
        content.remove(&x, 10, Revision(9));
        assert_eq!(content.last_change(&a, "configmaps"), Revision(9));
        assert_eq!(content.last_change(&a, "secrets"), Revision(9), "all that is absent shares one number");
        assert_eq!(content.last_change(&b, "configmaps"), Revision(0));
        content.add(&y, 10, Revision(10));
        assert_eq!(content.last_change(&a, "configmaps"), Revision(10));
    }
}
