//! A workspace keeps its name and its parent until a request changes them. No restore and no takeover puts it back to an
//! earlier place, or gives its place to a workspace that comes back. A workspace whose tombstone is forgotten stays deleted.

use super::{Broken, broken};
use crate::message::Forest;
use crate::tenants::model::Model;

/// Checks a region's tree with all acknowledged writes. That of a new lineage is due when it serves.
///
/// # Errors
/// A workspace that must hold its place has another.
pub fn held(model: &Model, region: usize, forest: &Forest) -> Result<(), Broken> {
    for (id, parent, name, _) in &forest.nodes {
        let Some(one) = model.workspaces.get(id).filter(|one| one.holds_place && !one.is_ordered) else { continue };
        if (parent.as_ref(), name) != (Some(&one.parent), &one.name) {
            let parent = parent.as_deref().unwrap_or("nothing");
            let what =
                format!("region {region} has {id} as {name} below {parent}, not as {} below {}", one.name, one.parent);
            return broken("named", what);
        }
    }
    Ok(())
}

/// Checks a region's tree, after all regions have had the time to agree.
///
/// # Errors
/// The tree has a living workspace whose tombstone its home has forgotten.
pub fn stays_deleted(model: &Model, region: usize, forest: &Forest) -> Result<(), Broken> {
    let is_forgotten = |id: &String| model.workspaces.get(id).is_some_and(|one| one.is_forgotten);
    match forest.nodes.iter().find(|(id, .., is_deleted)| !is_deleted && is_forgotten(id)) {
        Some((id, _, name, _)) => {
            broken("named", format!("region {region} has {id} as {name}, and its home has forgotten its deletion"))
        }
        None => Ok(()),
    }
}
