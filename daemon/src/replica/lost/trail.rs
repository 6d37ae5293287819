//! Collects the creations and deletions after a revision while a log is replayed. It reads the events of each entry, so
//! it is exact even if the revision lies inside an entry, and it keeps no second state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use hanse_base::id::{ClusterId, LogIndex, Revision};
use hanse_raft::machine::{Machine, MachineError, Snapshot};
use hanse_schema::export::BOUND_CLUSTER;
use hanse_store::event_kind::EventKind;
use hanse_store::growth::COPY_PREFIX;
use hanse_store::history::Event;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::transit::PARCEL_PREFIX;
use hanse_store::workspace::WORKSPACES;

use crate::replica::home::StoreMachine;

pub(super) const SHARDS: &str = "shards.core.kcp.io";
/// Stands for the resources that have lost their last object: a state does not know their names.
const EMPTIED: &str = "resources that have no objects left";

/// What happened after a revision, and the last state does not show.
#[derive(Debug, Default)]
pub(super) struct Trail {
    /// The last revision that the region has kept.
    pub(super) after: Revision,
    /// All events after this revision were seen. It exceeds `after` if a snapshot has replaced some.
    pub(super) listed_after: Revision,
    /// The objects that were created after `after`, and still exist.
    pub(super) created: BTreeSet<Key>,
    /// The region's own objects that existed at `after` and were deleted. A new object may have the key now.
    pub(super) deleted: BTreeMap<Key, Deletion>,
    /// The resources in which deletions may have happened that were not seen.
    pub(super) doubts: BTreeMap<ClusterId, BTreeSet<String>>,
}

/// The end of an object. A Workspace also ends at its old place when it is moved.
#[derive(Debug, Clone)]
pub(super) struct Deletion {
    pub(super) revision: Revision,
    pub(super) uid: Option<String>,
    /// The logical cluster of a Workspace.
    pub(super) workspace: Option<ClusterId>,
}

impl Trail {
    /// Whether some events after `after` were not seen.
    pub(super) fn has_gap(&self) -> bool {
        self.listed_after > self.after
    }

    /// Reads the events that have led from the revision `before` to the state.
    fn follow(&mut self, before: Revision, state: &State) {
        let from = before.max(self.after);
        if state.revision() <= from {
            return;
        }
        if state.oldest() > from {
            self.doubt(state);
        }
        for event in state.events_after(from.max(state.oldest())).into_iter().flatten() {
            self.note(state, event);
        }
    }

    fn note(&mut self, state: &State, event: &Event) {
        let Event { kind, key, object, revision, .. } = event;
        if *kind == EventKind::Added {
            self.created.insert(key.clone());
        } else if *kind == EventKind::Deleted && !self.created.remove(key) && is_own(state, key, object) {
            let deletion = Deletion { revision: *revision, uid: object.uid(), workspace: workspace_of(key, object) };
            self.deleted.insert(key.clone(), deletion);
        }
    }

    /// Notes that the events before the state's window are unknown.
    fn doubt(&mut self, state: &State) {
        self.listed_after = state.oldest();
        let after = self.after;
        for (cluster, _) in state.clusters() {
            let resources = state.cluster_resources(cluster).chain([EMPTIED]);
            for resource in resources.filter(|resource| state.last_change(cluster, resource) > after) {
                self.doubts.entry(cluster.clone()).or_default().insert(resource.to_owned());
            }
        }
    }
}

/// Whether an object is the region's own data: no record, no bound CRD, nothing in transit, and nothing that stands for
/// another region's.
pub(super) fn is_own(state: &State, key: &Key, object: &Object) -> bool {
    match key.resource() {
        WORKSPACES => {
            let node = workspace_of(key, object).and_then(|id| state.tree().get(&id));
            node.is_some_and(|node| node.owner == *state.group())
        }
        SHARDS => key.name() == state.group().as_str(),
        resource => {
            !resource.starts_with(COPY_PREFIX)
                && !resource.starts_with(record::PREFIX)
                && key.cluster_str() != BOUND_CLUSTER
                && !resource.starts_with(PARCEL_PREFIX)
                && !is_elsewhere(state, &key.cluster())
        }
    }
}

/// Whether a logical cluster has left, or has not arrived yet. The events of a move are no losses.
fn is_elsewhere(state: &State, id: &ClusterId) -> bool {
    let lives_elsewhere = state.home_of(id).is_some_and(|home| home != state.group());
    state.cluster(id).is_none() && (lives_elsewhere || state.transit(id).is_some())
}

/// The logical cluster of a Workspace; `None` for other objects.
fn workspace_of(key: &Key, object: &Object) -> Option<ClusterId> {
    if key.resource() != WORKSPACES {
        return None;
    }
    let workspace = hanse_schema::json::parse(&object.bytes()).ok()?;
    ClusterId::new(workspace["spec"]["cluster"].as_str()?).ok()
}

/// The store's machine, which leaves a [`Trail`].
pub(super) struct TrailedMachine {
    store: StoreMachine,
    trail: Arc<Mutex<Trail>>,
}

impl TrailedMachine {
    /// Also returns the trail, because a replay consumes the machine.
    pub(super) fn new(machine: hanse_store::machine::Machine, after: Revision) -> (Self, Arc<Mutex<Trail>>) {
        let trail = Arc::new(Mutex::new(Trail { after, listed_after: after, ..Trail::default() }));
        (Self { store: StoreMachine(machine), trail: Arc::clone(&trail) }, trail)
    }

    fn follow(&self, before: Revision) {
        self.trail.lock().unwrap_or_else(PoisonError::into_inner).follow(before, self.store.0.state());
    }
}

impl Machine for TrailedMachine {
    fn apply(&mut self, index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError> {
        let before = self.store.0.state().revision();
        let outcomes = self.store.apply(index, commands)?;
        self.follow(before);
        Ok(outcomes)
    }

    fn publish(&mut self) {
        self.store.publish();
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.store.snapshot()
    }

    fn restore(&mut self, reader: &mut dyn io::Read) -> Result<(), MachineError> {
        let before = self.store.0.state().revision();
        self.store.restore(reader)?;
        self.follow(before);
        Ok(())
    }
}
