//! Maps store events to the work items that they enqueue. The work queue itself handles terminating namespaces and
//! logical clusters.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::ClusterId;
use hanse_schema::export::BINDINGS;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::Key;
use hanse_store::state::State;

use crate::reference::CUSTOM_RESOURCE_DEFINITIONS;
use crate::reference::Crds;
use crate::role::{Aggregations, CLUSTER_ROLES};
use crate::settings::Settings;
use crate::signing::SIGNING_REQUESTS;
use crate::task::Item;
use crate::{cluster_path, crd_naming, namespace_defaults, quota};

/// Indexes for mapping events to items. They may be lost: the initial scan of a term rebuilds them.
#[derive(Debug, Default)]
pub(crate) struct Triggers {
    pub(crate) settings: Settings,
    pub(crate) aggregations: Aggregations,
    pub(crate) crds: Crds,
    pub(crate) names: crd_naming::Names,
    /// The owners that wait for their dependents, by uid.
    waiting: BTreeMap<(ClusterId, String), Key>,
    /// Objects with an owner of an unknown kind. They are requeued when a CRD or an APIBinding of their logical cluster
    /// changes.
    unresolved: BTreeMap<ClusterId, BTreeSet<Key>>,
    unresolved_count: usize,
    /// CRDs whose instances are being deleted.
    ending: BTreeSet<Key>,
    /// CRDs that appear to have a naming conflict.
    refused: BTreeSet<Key>,
    /// The number of [`Item::Arrival`]s in the work queue.
    pub(crate) arrivals: usize,
}

impl Triggers {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { settings, ..Self::default() }
    }

    /// The work items that an event enqueues.
    pub(crate) fn items(&mut self, state: &State, event: &Event) -> Vec<Item> {
        let mut items = Vec::new();
        self.collector(state, event, &mut items);
        self.crd(state, event, &mut items);
        items.extend(quota::triggered(state, event));
        items.extend(namespace_defaults::triggered(state, event, &self.settings));
        items.extend(cluster_path::triggered(state, event));
        if event.key.resource() == CLUSTER_ROLES {
            items.extend(self.aggregations.triggered(state, event, &self.settings));
        }
        if event.key.resource() == SIGNING_REQUESTS && event.kind != EventKind::Deleted {
            items.push(Item::Certificate(event.key.clone()));
        }
        items
    }

    fn collector(&self, state: &State, event: &Event, items: &mut Vec<Item>) {
        let (key, object) = (&event.key, &event.object);
        let previous = event.previous.as_ref();
        if event.kind == EventKind::Deleted {
            if let Some(abandoned) = abandoned(state, event) {
                items.push(abandoned);
            }
        } else {
            let same_owners = previous.is_some_and(|previous| previous.owners().eq(object.owners()));
            if object.owners().len() > 0 && !same_owners && !object.deleting() {
                items.push(Item::Dependent(key.clone()));
            }
            if let Some(waiting) = waiting(state, key) {
                items.push(waiting);
            }
        }
        if !self.waiting.is_empty() {
            let cluster = key.cluster();
            let before = previous.into_iter().flat_map(|previous| previous.owners());
            for uid in object.owners().chain(before) {
                if let Some(owner) = self.waiting.get(&(cluster.clone(), uid.to_owned())) {
                    items.push(Item::Waiting { key: owner.clone(), uid: uid.to_owned() });
                }
            }
        }
    }

    fn crd(&mut self, state: &State, event: &Event, items: &mut Vec<Item>) {
        let key = &event.key;
        if matches!(key.resource(), CUSTOM_RESOURCE_DEFINITIONS | BINDINGS)
            && let Some(keys) = self.unresolved.remove(&key.cluster())
        {
            self.unresolved_count -= keys.len();
            items.extend(keys.into_iter().map(Item::Dependent));
        }
        if key.resource() == CUSTOM_RESOURCE_DEFINITIONS {
            items.extend(ending(state, key));
            self.rivals(state, event, items);
        } else if key.resource() == BINDINGS {
            let mut refused = self.refused.range::<Key, _>(crd_naming::crds_beside(key).range()).peekable();
            if refused.peek().is_some() && crd_naming::may_unbind(event) {
                items.extend(refused.cloned().map(Item::CrdNaming));
            }
        } else if !self.ending.is_empty()
            && let Some(crd) = crate::reference::definition(key)
            && self.ending.contains(&crd)
        {
            items.push(Item::Crd(crd));
        }
    }

    /// Requeues the CRDs with a naming conflict when a CRD may have released a name that they want.
    fn rivals(&mut self, state: &State, event: &Event, items: &mut Vec<Item>) {
        let key = &event.key;
        self.refused(state, key);
        if self.refused.range::<Key, _>(crd_naming::crds_beside(key).range()).next().is_some() {
            items.extend(self.names.waiting(state, event).into_iter().map(Item::CrdNaming));
        }
    }

    /// Records and returns whether the CRD at the key appears to have a naming conflict.
    pub(crate) fn refused(&mut self, state: &State, key: &Key) -> bool {
        let refused = state.get(key).is_some_and(|crd| crd_naming::seems_refused(crd));
        if refused && self.refused.len() < UNRESOLVED_MAX {
            self.refused.insert(key.clone());
        } else {
            self.refused.remove(key);
        }
        refused
    }

    /// Records that an owner of this object has an unknown kind.
    pub(crate) fn unresolved(&mut self, key: &Key) {
        if self.unresolved_count < UNRESOLVED_MAX {
            let new = self.unresolved.entry(key.cluster()).or_default().insert(key.clone());
            self.unresolved_count += usize::from(new);
        } else {
            tracing::debug!(?key, "an owner is of an unknown kind, and too many are for this one to be remembered");
        }
    }

    /// Indexes an item that enters the work queue.
    pub(crate) fn opened(&mut self, item: &Item) {
        match item {
            Item::Waiting { key, uid } => {
                self.waiting.insert((key.cluster(), uid.clone()), key.clone());
            }
            Item::Crd(key) => drop(self.ending.insert(key.clone())),
            Item::Arrival(_) => self.arrivals += 1,
            _ => {}
        }
    }

    /// Forgets an item that leaves the work queue.
    pub(crate) fn closed(&mut self, item: &Item) {
        match item {
            Item::Waiting { key, uid } => drop(self.waiting.remove(&(key.cluster(), uid.clone()))),
            Item::Crd(key) => drop(self.ending.remove(key)),
            Item::Arrival(_) => self.arrivals -= 1,
            _ => {}
        }
    }

    /// Forgets the objects of the logical clusters that are no longer at home here.
    pub(crate) fn keep_at_home(&mut self, state: &State) {
        self.refused.retain(|key| state.cluster(&key.cluster()).is_some());
        self.names.keep_at_home(state);
        self.unresolved.retain(|id, _| state.cluster(id).is_some());
        self.unresolved_count = self.unresolved.values().map(BTreeSet::len).sum();
    }
}

/// The item for the dependents of a deleted object, if it has any. A terminating logical cluster needs none, because
/// all its content is deleted.
fn abandoned(state: &State, event: &Event) -> Option<Item> {
    state.owned(None).next()?;
    let cluster = event.key.cluster();
    let uid = event.object.uid().filter(|uid| !uid.is_empty())?;
    state.dependents(&cluster, &uid, None).next()?;
    let goes = state.cluster(&cluster).is_some_and(|cluster| cluster.deleting);
    let namespace = event.key.namespace().to_owned();
    (!goes).then_some(Item::Abandoned { cluster, namespace, uid })
}

/// The item for the object at the key, if it waits for the garbage collector.
pub(crate) fn waiting(state: &State, key: &Key) -> Option<Item> {
    let object = state.get(key).filter(|object| object.awaits_collection())?;
    Some(Item::Waiting { key: key.clone(), uid: object.uid()? })
}

/// The item for the CRD at the key, if it is being deleted.
pub(crate) fn ending(state: &State, key: &Key) -> Option<Item> {
    state.get(key).filter(|crd| crd.deleting()).map(|_| Item::Crd(key.clone()))
}

/// Maximum number of remembered objects with an owner of an unknown kind, and of CRDs with a naming conflict. The next
/// term's initial scan finds the others.
const UNRESOLVED_MAX: usize = 16_384;
