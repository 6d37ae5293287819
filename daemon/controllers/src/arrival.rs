//! Logical clusters that move between groups ([`hanse_store::transit`]).
//!
//! A group holds a part of such a logical cluster's objects before the arrival and after the departure. The controllers
//! plan nothing for it then. On arrival, one pass over its objects finds the work that its former home has left.

use hanse_base::id::{ClusterId, Revision};
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::state::State;
use hanse_store::transit::Transit;

use crate::quota::{self, RESOURCE_QUOTAS};
use crate::reference::CUSTOM_RESOURCE_DEFINITIONS;
use crate::role::CLUSTER_ROLES;
use crate::signing::SIGNING_REQUESTS;
use crate::task::{Item, Now, Step, Task};
use crate::triggers::{self, Triggers};
use crate::workspace::LOGICAL_CLUSTERS;
use crate::{cluster_path, initial_scan, namespace_defaults};

/// Maximum number of objects that one step examines before it yields to other items.
const SLICE_OBJECTS_MAX: usize = 500;

/// Whether a logical cluster is in transit, and not at home here.
pub(crate) fn is_away(state: &State, id: &ClusterId) -> bool {
    state.cluster(id).is_none() && state.get(&Transit::key(id)).is_some()
}

/// Whether a logical cluster is at home here, and was not yet before this revision. An event up to then is a part of
/// its transport, and a deletion among them tells nothing of an owner. The commit that opens it always has one.
pub(crate) fn has_arrived_since(state: &State, id: &ClusterId, revision: Revision) -> bool {
    state.cluster(id).is_some() && state.custody(id).is_some_and(|custody| revision <= custody.arrived)
}

/// The next step of the pass over a logical cluster that has arrived.
pub(crate) fn step(state: &State, id: &ClusterId, triggers: &mut Triggers, task: &mut Task, now: Now) -> Step {
    if task.walk.ended {
        return Step::Gone;
    }
    let (after, mut found, mut seen) = (task.walk.after.take(), Vec::new(), 0);
    for key in state.cluster_content(id, after.as_ref()).take(SLICE_OBJECTS_MAX) {
        examine(state, key, triggers, &mut found, now);
        task.walk.after = Some(key.clone());
        seen += 1;
    }
    task.walk.ended = seen < SLICE_OBJECTS_MAX;
    Step::Found(found)
}

/// Finds the work for one object, as the initial scan does.
fn examine(state: &State, key: &Key, triggers: &mut Triggers, found: &mut Vec<Item>, now: Now) {
    let Some(object) = state.get(key) else { return };
    found.extend(triggers::waiting(state, key));
    if object.owners().next().is_some() {
        found.extend(initial_scan::dependent(state, key, triggers, now));
    }
    match key.resource() {
        CUSTOM_RESOURCE_DEFINITIONS => {
            found.extend(triggers::ending(state, key));
            if triggers.refused(state, key) {
                found.push(Item::CrdNaming(key.clone()));
            }
        }
        NAMESPACES if object.deleting() => found.push(Item::Namespace(key.clone())),
        NAMESPACES if namespace_defaults::misses(state, key, &triggers.settings) => {
            found.push(Item::NamespaceDefaults(key.clone()));
        }
        RESOURCE_QUOTAS => found.push(quota::item(key)),
        LOGICAL_CLUSTERS => found.extend(cluster_path::item(state, key.cluster())),
        CLUSTER_ROLES => found.extend(triggers.aggregations.examine(state, key)),
        SIGNING_REQUESTS => found.push(Item::Certificate(key.clone())),
        _ => {}
    }
}

#[cfg(test)]
mod arrival_test;
