//! The header of a cache. It has the name of its ClusterCachedResource, and does not change with the entries.

use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use serde::{Deserialize, Serialize};

/// Describes a complete cache to its readers. It is encoded like a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    /// `<plural>.<group>`.
    pub(super) resource: String,
    /// The identity hash.
    pub(super) identity: String,
    /// The namespace of the entries: `<name>:<hash>`. Another resource or a reused name gets another hash, so an old
    /// header never leads to new entries.
    pub(super) entries: String,
}

impl Header {
    pub(super) fn read(state: &State, key: &Key) -> Option<Self> {
        record::decode(state.get(key)?)
    }
}

/// The name of the ClusterCachedResource that a header or an entry belongs to.
pub(super) fn owner(key: &Key) -> &str {
    key.namespace().split_once(':').map_or(key.name(), |(name, _)| name)
}
