//! Sorts what is lost by workspace. A Workspace object belongs to its parent, where it is applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::workspace::WORKSPACES;

use super::trail::{Deletion, Trail, is_own};

/// The resources that others depend on, in the order in which they are applied.
const FIRST: [&str; 6] = [
    "namespaces",
    "customresourcedefinitions.apiextensions.k8s.io",
    "apiresourceschemas.apis.kcp.io",
    "apiexports.apis.kcp.io",
    "apibindings.apis.kcp.io",
    "workspacetypes.tenancy.kcp.io",
];

/// What one workspace has lost. The objects are shared with the state.
#[derive(Debug)]
pub(super) struct Loss {
    pub(super) cluster: ClusterId,
    /// The workspace's path on the old disk, or its id if it has none.
    pub(super) path: String,
    /// The objects that were created or changed, in the order in which they are applied.
    pub(super) changed: Vec<(Key, Arc<Object>)>,
    pub(super) deleted: Vec<(Key, Deletion)>,
    /// The former keys of the Workspaces that were moved here or renamed, by their present keys.
    pub(super) moved: BTreeMap<Key, Key>,
}

impl Loss {
    /// The file is named by the id, because the path may be another workspace's by now.
    pub(super) fn file_name(&self) -> String {
        format!("{}.yaml", self.cluster.as_str().replace(':', "."))
    }
}

/// The losses of all workspaces that have some, or may have; parents before their children.
pub(super) fn by_workspace(state: &State, trail: &Trail) -> Vec<Loss> {
    let mut losses = BTreeMap::new();
    for resource in state.resources() {
        let scope = Scope { resource: resource.to_owned(), cluster: None, namespace: None };
        for (key, object) in state.list(&scope, None) {
            if object.revision() > trail.after && is_own(state, key, object) {
                loss_of(&mut losses, state, key.cluster()).changed.push((key.clone(), Arc::clone(object)));
            }
        }
    }
    for (key, deletion) in &trail.deleted {
        let present = deletion.workspace.as_ref().and_then(|id| state.workspace_key(id));
        if present == Some(key) {
            // It was moved away and back.
            continue;
        }
        if let Some(present) = present {
            loss_of(&mut losses, state, present.cluster()).moved.insert(present.clone(), key.clone());
        }
        loss_of(&mut losses, state, key.cluster()).deleted.push((key.clone(), deletion.clone()));
    }
    for cluster in trail.doubts.keys() {
        loss_of(&mut losses, state, cluster.clone());
    }
    let mut losses: Vec<Loss> = losses.into_values().collect();
    for loss in &mut losses {
        loss.changed.sort_by_key(|(key, _)| rank(key.resource()));
    }
    losses.sort_by(|one, other| one.path.cmp(&other.path));
    losses
}

fn loss_of<'a>(losses: &'a mut BTreeMap<ClusterId, Loss>, state: &State, cluster: ClusterId) -> &'a mut Loss {
    losses.entry(cluster).or_insert_with_key(|cluster| Loss {
        cluster: cluster.clone(),
        path: path_of(state, cluster),
        changed: Vec::new(),
        deleted: Vec::new(),
        moved: BTreeMap::new(),
    })
}

/// A logical cluster's path, or its id if it has none.
pub(super) fn path_of(state: &State, cluster: &ClusterId) -> String {
    state.tree().path_or_id(cluster)
}

/// Workspaces come last: the permissions and policies of their parent decide about them.
fn rank(resource: &str) -> (usize, bool) {
    (FIRST.iter().position(|first| *first == resource).unwrap_or(FIRST.len()), resource == WORKSPACES)
}
