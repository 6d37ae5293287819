//! No workspace or object disappears without a deletion request, apart from the documented losses of a restore.

use hanse_base::id::ClusterId;
use hanse_store::key::Key;
use hanse_store::published::CLUSTER_ROLE_BINDINGS;
use hanse_store::state::{ROOT, State};

use super::{Broken, broken};
use crate::message::Forest;
use crate::tenants::model::{Model, Root};

/// Checks the tree of any replica, however stale: every tombstone needs a deletion request.
///
/// # Errors
/// The tree marks a workspace as deleted that must exist.
pub fn in_tree(model: &Model, forest: &Forest) -> Result<(), Broken> {
    let is_deleted = |id: &String| forest.nodes.iter().any(|(node, .., is_deleted)| node == id && *is_deleted);
    match model.whole().find(|(id, one)| is_deleted(id) && !one.is_revived) {
        Some((id, one)) => {
            broken("kept", format!("workspace {id} ({}) has a tombstone, and no order named it", one.name))
        }
        None => Ok(()),
    }
}

/// Checks a state of a region that includes all acknowledged writes.
///
/// # Errors
/// A workspace of that region or one of its Secrets or grants must exist, but is missing or terminating.
pub fn at_home(model: &Model, region: usize, state: &State) -> Result<(), Broken> {
    for (id, one) in model.whole().filter(|(_, one)| one.region == region) {
        let cluster = state.clusters().find(|(own, cluster)| own.as_str() == id && !cluster.deleting);
        let Some((cluster, _)) = cluster.filter(|(own, _)| state.workspace_key(own).is_some()) else {
            return broken("kept", format!("workspace {id} ({}) is gone or going, and no order named it", one.name));
        };
        let get = |name: &str| state.get(&Key::new("secrets", cluster, "default", name).ok()?);
        if let Some(name) = one.secrets.iter().find(|name| get(name).is_none()) {
            return broken("kept", format!("the Secret {name} of workspace {id} is gone"));
        }
        let get = |name: &str| state.get(&Key::new(CLUSTER_ROLE_BINDINGS, cluster, "", name).ok()?);
        if let Some((name, _)) = one.grants.iter().find(|(name, grant)| !grant.may_be_gone && get(name).is_none()) {
            return broken("kept", format!("{name} of workspace {id} is gone, and nobody has revoked it"));
        }
    }
    Ok(())
}

/// Checks a state of a region that includes all acknowledged writes.
///
/// # Errors
/// `root` has lost its objects without the mark `ContentLost`, or has the mark without a loss.
pub fn root_is_marked(model: &Model, state: &State) -> Result<(), Broken> {
    let Some(root) = ClusterId::new(ROOT).ok().filter(|root| state.cluster(root).is_some()) else { return Ok(()) };
    match (model.root, state.is_content_lost(&root)) {
        (Root::Lost, false) => broken("kept", "root has lost its objects, and is not marked".to_owned()),
        (Root::Intact | Root::Restored(_), true) => broken("kept", "root is marked, and has lost nothing".to_owned()),
        _ => Ok(()),
    }
}

/// Checks a workspace deletion that was acknowledged while all regions had the same tree.
///
/// # Errors
/// The workspace's content had been lost, and it had an intact child.
pub fn deleted_knowingly(model: &Model, id: &str) -> Result<(), Broken> {
    let is_lost = model.workspaces.get(id).is_some_and(|one| one.is_lost);
    match model.whole().find(|(_, one)| is_lost && one.parent == id && one.unsure_parents.is_empty()) {
        Some((child, _)) => {
            broken("kept", format!("the empty row of {id} is deleted with the whole workspace {child}"))
        }
        None => Ok(()),
    }
}
