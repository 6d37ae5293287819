//! The public keys with which other regions sign tokens and agents' certificates. Each region publishes its own on its Shard, and
//! they count for the logical clusters at home there only.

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
/// Above it, the keys of regions that were not asked for lately are parsed again.
const REGIONS_CACHED: usize = 256;

/// The parsed keys, with the revision of the copy that they come from.
pub struct RegionKeys(Cache<GroupId, (Revision, Arc<PublicKeys>)>);

impl RegionKeys {
    pub fn new() -> Self {
        Self(Cache::new(REGIONS_CACHED))
    }

    pub fn of_cluster(&self, state: &State, cluster: &ClusterId) -> Option<Arc<PublicKeys>> {
        self.of_group(state, state.home_of(cluster)?)
    }

    pub fn of_group(&self, state: &State, group: &GroupId) -> Option<Arc<PublicKeys>> {
        let object = state.get(&copy::key(group, SHARDS, &shard::cluster(), group.as_str())?)?;
        let before = match self.0.get(group) {
            Some((revision, keys)) if revision == object.revision() => return Some(keys),
            before => before.map(|(_, keys)| keys),
        };
        let shard = parsed(&object.bytes()).ok()?;
        let text = metadata::annotation(&shard, KEYS_ANNOTATION)?;
        // A Shard changes with every new workspace; unchanged keys keep the tokens that they have verified.
        let keys = before.filter(|keys| keys.text() == text).unwrap_or_else(|| PublicKeys::parse(text));
        self.0.put(group.clone(), (object.revision(), Arc::clone(&keys)));
        Some(keys)
    }
}
