//! The public keys that verify other regions' tokens and agent certificates. Each region publishes its keys on its
//! Shard. They are valid only for the logical clusters whose home is in that region.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::metadata;
use hanse_store::state::State;

use crate::copy;
use hanse_api_authn::token::PublicKeys;
use hanse_api_http::cache::Cache;
use hanse_api_kinds::shard::{self, SHARDS};
use hanse_api_kinds::stored_object::parsed;

/// Annotation of a Shard.
pub const KEYS_ANNOTATION: &str = "hanse.dev/service-account-keys";
/// Capacity of the key cache, in regions. Evicted keys are parsed again on their next use.
const REGIONS_CACHED: usize = 256;

/// The parsed keys, with the revision of the copy that they come from.
pub struct RegionKeys(Cache<GroupId, (Revision, Arc<PublicKeys>)>);

impl Default for RegionKeys {
    fn default() -> Self {
        Self(Cache::new(REGIONS_CACHED))
    }
}

impl RegionKeys {
    /// The public keys of the home of `cluster`; `None` if the home is unknown or this region has no copy of its keys.
    pub fn of_cluster(&self, state: &State, cluster: &ClusterId) -> Option<Arc<PublicKeys>> {
        self.of_group(state, state.home_of(cluster)?)
    }

    /// The public keys in the local copy of a group's Shard; `None` if there is no copy or it has no keys.
    pub fn of_group(&self, state: &State, group: &GroupId) -> Option<Arc<PublicKeys>> {
        let object = state.get(&copy::key(group, SHARDS, &shard::cluster(), group.as_str())?)?;
        let before = match self.0.get(group) {
            Some((revision, keys)) if revision == object.revision() => return Some(keys),
            before => before.map(|(_, keys)| keys),
        };
        let shard = parsed(&object.bytes()).ok()?;
        let text = metadata::annotation(&shard, KEYS_ANNOTATION)?;
        // A Shard changes with every new workspace. Reuse unchanged keys, to keep their cache of verified tokens.
        let keys = before.filter(|keys| keys.text() == text).unwrap_or_else(|| PublicKeys::parse(text));
        self.0.put(group.clone(), (object.revision(), Arc::clone(&keys)));
        Some(keys)
    }
}
