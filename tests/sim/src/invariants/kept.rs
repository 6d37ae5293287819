//! No workspace and no object disappears without an order, apart from what a restore is documented to lose.

use hanse_store::key::Key;
use hanse_store::state::State;

use super::{Broken, broken};
use crate::message::Forest;
use crate::tenants::model::Model;

/// Looks at the tree of any replica, however old: a tombstone never comes without an order.
///
/// # Errors
/// A workspace that must exist is deleted there.
pub fn in_tree(model: &Model, forest: &Forest) -> Result<(), Broken> {
    let is_deleted = |id: &String| forest.nodes.iter().any(|(node, .., is_deleted)| node == id && *is_deleted);
    match model.whole().find(|(id, _)| is_deleted(id)) {
        Some((id, one)) => {
            broken("kept", format!("workspace {id} ({}) has a tombstone, and no order named it", one.name))
        }
        None => Ok(()),
    }
}

/// Looks at a state of a region that holds everything acknowledged.
///
/// # Errors
/// A workspace of that region or one of its Secrets must exist, and is gone or going.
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
    }
    Ok(())
}

/// The deletion of a workspace was acknowledged, while all regions knew the same tree.
///
/// # Errors
/// Its content was lost, and a whole workspace stood below it.
pub fn deleted_knowingly(model: &Model, id: &str) -> Result<(), Broken> {
    let is_lost = model.workspaces.get(id).is_some_and(|one| one.is_lost);
    match model.whole().find(|(_, one)| is_lost && one.parent == id && one.unsure_parents.is_empty()) {
        Some((child, _)) => {
            broken("kept", format!("the empty row of {id} is deleted with the whole workspace {child}"))
        }
        None => Ok(()),
    }
}
