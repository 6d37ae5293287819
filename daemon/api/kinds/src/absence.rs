//! Marks the table rows of Workspaces and Shards whose region this daemon cannot reach.
//!
//! Reachability is one daemon's passing knowledge. So it changes a table's cell at the time of the response, and never
//! a stored object.

use std::collections::BTreeSet;

use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use serde_json::Value;

use crate::shard::REPRESENTATION;
use hanse_api_http::federation::Federation;

/// The reachable regions at one moment, for the tables of one kind.
#[derive(Debug)]
pub(crate) struct Absence {
    /// The position of the cell to mark.
    column: usize,
    /// Whether an object depends on the region in its label.
    depends: fn(&Value) -> bool,
    reachable: BTreeSet<String>,
}

impl Absence {
    /// `None` for other kinds than Workspace and Shard.
    pub(crate) fn of(kind: &Kind, federation: &dyn Federation) -> Option<Self> {
        let (heading, depends): (&str, fn(&Value) -> bool) = match (&*kind.storage.0, &*kind.storage.1) {
            ("tenancy.kcp.io", "workspaces") => ("Phase", is_no_mount),
            ("core.kcp.io", "shards") => ("Schedulable", is_copy),
            _ => return None,
        };
        let column = kind.columns.iter().position(|column| column.name == heading)?;
        let regions = federation.regions().into_iter().filter(|view| view.local || view.reachable);
        Some(Self { column, depends, reachable: regions.map(|view| view.region.to_string()).collect() })
    }

    /// Marks the cells of an object's row if its region is away or removed.
    pub(crate) fn mark(&self, object: &Value, cells: &mut [Value]) {
        let is_away = metadata::label(object, "region").is_some_and(|region| !self.reachable.contains(region));
        if let Some(cell) = cells.get_mut(self.column).filter(|_| is_away && (self.depends)(object)) {
            *cell = "Unavailable".into();
        }
    }
}

/// Every region serves a mounted cluster, also while its home is away.
fn is_no_mount(workspace: &Value) -> bool {
    workspace["spec"]["mount"].is_null()
}

/// The original of a Shard is the local region's.
fn is_copy(shard: &Value) -> bool {
    metadata::annotation(shard, REPRESENTATION).is_some()
}
