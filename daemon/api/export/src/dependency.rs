//! The inputs of each object's status, so that an event enqueues only the objects that it can affect.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::ClusterId;
use hanse_store::key::Key;

/// Something whose change may change the status of an object of the export kinds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    /// One object, present or not.
    Object(Key),
    /// The export `<logical cluster>:<name>`, with its schemas, its bound CRDs, their refusal, and its provider's presence.
    Export(String),
    /// Any export with this name, for a reference that does not resolve yet.
    ExportNamed(String),
    /// Whether a bound CRD exists whose storage name starts with `<plural>.<group>:<identity>:`.
    Identity(String),
    /// The header of the cache with this name, here or in a copy.
    Cache(ClusterId, String),
    /// Any object of a resource.
    Resource(ClusterId, String),
    /// The deletion of an object of a resource.
    Deletion(ClusterId, String),
    /// Any object of a logical cluster.
    Content(ClusterId),
    /// Any object of a logical cluster, while that is terminating.
    Ending(ClusterId),
    /// The wall clock reaching this time, in milliseconds since 1970.
    Time(u64),
}

/// The dependencies that each object had when its status was last computed.
#[derive(Default)]
pub(super) struct Dependencies {
    of_object: BTreeMap<Key, Vec<Dependency>>,
    dependents: BTreeMap<Dependency, BTreeSet<Key>>,
}

impl Dependencies {
    /// Replaces the dependencies of an object.
    pub(super) fn set(&mut self, key: &Key, dependencies: Vec<Dependency>) {
        for before in self.of_object.remove(key).unwrap_or_default() {
            let Some(dependents) = self.dependents.get_mut(&before) else { continue };
            dependents.remove(key);
            if dependents.is_empty() {
                self.dependents.remove(&before);
            }
        }
        for dependency in &dependencies {
            self.dependents.entry(dependency.clone()).or_default().insert(key.clone());
        }
        if !dependencies.is_empty() {
            self.of_object.insert(key.clone(), dependencies);
        }
    }

    /// The objects that have a dependency.
    pub(super) fn on(&self, dependency: &Dependency) -> impl Iterator<Item = &Key> + use<'_> {
        self.dependents.get(dependency).into_iter().flatten()
    }

    /// The earliest [`Dependency::Time`].
    pub(super) fn next_time_ms(&self) -> Option<u64> {
        match self.dependents.range(Dependency::Time(0)..).next() {
            Some((Dependency::Time(time_ms), _)) => Some(*time_ms),
            _ => None,
        }
    }

    /// Removes and returns the objects that have a dependency. The caller must compute their status again.
    pub(super) fn take(&mut self, dependency: &Dependency) -> BTreeSet<Key> {
        self.dependents.remove(dependency).unwrap_or_default()
    }
}
