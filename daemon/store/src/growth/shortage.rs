//! The [records](crate::record) by which a daemon tells its region that it is short of memory.
//!
//! Every member holds every write, wherever the write enters. So the member with the smallest reserve decides.

use hanse_base::id::DaemonId;
use serde::{Deserialize, Serialize};

use crate::key::Key;
use crate::record;
use crate::state::State;

/// The kind of the records. Each is named after its daemon's id.
pub const KIND: &str = "memory";
/// The resource of the records.
pub const RESOURCE: &str = "records/memory";

/// One daemon's shortage of memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryShortage {
    /// The bytes by which the state may grow from the start of the shortage; 0 if the memory is exhausted.
    pub reserve: u64,
    /// When the daemon last confirmed it, in milliseconds since 1970.
    pub confirmed_ms: u64,
    /// Whether only small tenants may grow: see [`MemoryReserve::critical`](super::reserve::MemoryReserve::critical).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_critical: bool,
}

/// The key of a daemon's record.
#[must_use]
pub fn key(daemon: DaemonId) -> Key {
    record::key(KIND, &daemon.0.to_string())
}

/// The shortages of the region's daemons.
#[must_use]
pub fn all(state: &State) -> Vec<(DaemonId, MemoryShortage)> {
    let scope = record::scope(KIND);
    let records = state.list(&scope, None);
    records.filter_map(|(key, object)| Some((DaemonId(key.name().parse().ok()?), record::decode(object)?))).collect()
}

/// The smallest reserve of the region's daemons; `None` if all have ample memory.
#[must_use]
pub fn reserve(state: &State) -> Option<u64> {
    all(state).into_iter().map(|(_, shortage)| shortage.reserve).min()
}
