//! Drills: restored data that tests a backup, and must have no effect outside itself.
//!
//! A workspace is a drill if its id begins with `drill-`. No generated id has a hyphen. The id is in the key of every
//! object and event, so the mark holds through a rename, a move and a deletion, and nobody can remove it.
//!
//! A whole region is a drill if its state has a record that says so. A recovery and a backup keep that record.

use hanse_base::id::ClusterId;

use crate::key::Key;
use crate::record;
use crate::state::State;
use crate::txn::Operation;

const PREFIX: &str = "drill-";

/// Whether the logical cluster with this id is a drill.
#[must_use]
pub fn is_drill(cluster: &str) -> bool {
    cluster.starts_with(PREFIX)
}

/// Turns a generated id into that of a drill. An id that is too long for the prefix stays as it is.
#[must_use]
pub fn marked(id: ClusterId) -> ClusterId {
    if is_drill(id.as_str()) { id } else { ClusterId::new(&format!("{PREFIX}{id}")).unwrap_or(id) }
}

/// The operation that makes a whole region a drill.
#[must_use]
pub fn mark_region() -> Operation {
    record::put(&region_key(), &true)
}

fn region_key() -> Key {
    record::key("drill", "region")
}

impl State {
    /// Whether the whole region is a drill.
    #[must_use]
    pub fn is_drill(&self) -> bool {
        self.get(&region_key()).is_some()
    }

    /// Whether a workspace that is a drill has its home here.
    #[must_use]
    pub fn has_drills(&self) -> bool {
        let Ok(first) = ClusterId::new(&format!("{PREFIX}0")) else { return false };
        self.clusters.range(first..).next().is_some_and(|(id, _)| is_drill(id.as_str()))
    }
}
