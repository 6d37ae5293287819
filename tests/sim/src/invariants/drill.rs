//! A drill has no effect outside itself. No provider sees a workspace that is one, and its exports serve nobody. A region
//! that is one calls no other daemon: the world checks that as it delivers the calls.

use super::{Broken, broken};
use crate::tenants::model::Model;

/// Checks a workspace that has served a provider, or whose objects a provider has seen.
///
/// # Errors
/// It is a drill.
pub fn hidden(model: &Model, id: &str) -> Result<(), Broken> {
    if model.is_drill(id) {
        return broken("drill", format!("the drill {id} takes part in an export"));
    }
    Ok(())
}

/// Checks the parent of a workspace after an acknowledged move.
///
/// # Errors
/// The parent is a drill, and the workspace is none.
pub fn closed(model: &Model, id: &str, parent: &str) -> Result<(), Broken> {
    if model.is_drill(parent) && !model.is_drill(id) {
        return broken("drill", format!("{id} has moved below the drill {parent}"));
    }
    Ok(())
}
