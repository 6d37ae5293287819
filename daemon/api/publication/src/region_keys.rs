//! The public keys that verify other regions' tokens and agent certificates. Each region publishes its keys on its
//! Shard. They are valid only for the logical clusters whose home is or was in that region.
//!
//! A record keeps the keys of a removed region. A region that joins later has none, so each Shard repeats them.

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_schema::metadata;
use hanse_store::object::Object;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::copy;
use hanse_api_authn::token::PublicKeys;
use hanse_api_http::cache::Cache;
use hanse_api_kinds::shard::{self, SHARDS};
use hanse_api_kinds::stored_object::parsed;

/// Annotation of a Shard.
pub const KEYS_ANNOTATION: &str = "hanse.dev/service-account-keys";
/// Annotation of a Shard: a JSON object with the keys of each removed region.
pub const REMOVED_KEYS_ANNOTATION: &str = "hanse.dev/keys-of-removed-regions";
/// The kind of the records that hold the [`KeysByGroup`] of a removed region's last Shard.
const RECORDS: &str = "region-keys";
/// Capacity of the key cache, in regions. Evicted keys are parsed again on their next use.
const REGIONS_CACHED: usize = 256;

type KeysByGroup = BTreeMap<String, String>;

/// The parsed keys.
pub struct RegionKeys {
    /// With the revision of the copy that they come from.
    living: Cache<GroupId, (Revision, Arc<PublicKeys>)>,
    /// By their text.
    removed: Cache<String, Arc<PublicKeys>>,
}

impl Default for RegionKeys {
    fn default() -> Self {
        Self { living: Cache::new(REGIONS_CACHED), removed: Cache::new(REGIONS_CACHED) }
    }
}

impl RegionKeys {
    /// The public keys of the [`signers`] of `cluster`, as far as this region has them. Leaves out its own.
    pub fn of_cluster(&self, state: &State, cluster: &ClusterId) -> Vec<Arc<PublicKeys>> {
        let signers = signers(state, cluster);
        let of_former = |group: &GroupId| {
            let is_removed = state.is_removed(group) && state.home_of(cluster) != Some(group);
            is_removed.then(|| self.of_removed(state, group, &signers)).flatten()
        };
        signers.iter().filter_map(|group| self.of_group(state, group).or_else(|| of_former(group))).collect()
    }

    /// The public keys in the local copy of a group's Shard; `None` if there is no copy or it has no keys.
    pub fn of_group(&self, state: &State, group: &GroupId) -> Option<Arc<PublicKeys>> {
        let object = shard_of(state, group)?;
        let before = match self.living.get(group) {
            Some((revision, keys)) if revision == object.revision() => return Some(keys),
            before => before.map(|(_, keys)| keys),
        };
        let shard = parsed(&object.bytes()).ok()?;
        let text = metadata::annotation(&shard, KEYS_ANNOTATION)?;
        // A Shard changes with every new workspace. Reuse unchanged keys, to keep their cache of verified tokens.
        let keys = before.filter(|keys| keys.text() == text).unwrap_or_else(|| PublicKeys::parse(text));
        self.living.put(group.clone(), (object.revision(), Arc::clone(&keys)));
        Some(keys)
    }

    /// Without a record, believes the other signers: they could sign for the logical cluster themselves.
    fn of_removed(&self, state: &State, group: &GroupId, signers: &[&GroupId]) -> Option<Arc<PublicKeys>> {
        let told = |by: &GroupId| recorded(state, by).or_else(|| on_shard(state, by))?.remove(group.as_str());
        let text = std::iter::once(group).chain(signers.iter().copied()).find_map(told)?;
        Some(self.removed.get(&text).unwrap_or_else(|| {
            let keys = PublicKeys::parse(&text);
            self.removed.put(text.clone(), Arc::clone(&keys));
            keys
        }))
    }
}

/// The groups whose keys count for a logical cluster: its home first, then its former homes.
pub fn signers<'a>(state: &'a State, cluster: &ClusterId) -> Vec<&'a GroupId> {
    let Some(home) = state.home_of(cluster) else { return Vec::new() };
    let owner = state.tree().get(cluster).map(|node| &node.owner);
    let former = state.custody(cluster).into_iter().flat_map(|custody| &custody.former);
    std::iter::once(home).chain(owner.into_iter().chain(former).filter(|group| *group != home)).collect()
}

/// The value of [`REMOVED_KEYS_ANNOTATION`] for this region's Shard; `None` if it keeps no such keys.
pub fn of_removed_regions(state: &State) -> Option<String> {
    let scope = record::scope(RECORDS);
    let all: KeysByGroup = state
        .list(&scope, None)
        .filter_map(|(key, object)| record::decode::<KeysByGroup>(object)?.remove_entry(key.name()))
        .collect();
    (!all.is_empty()).then(|| json!(all).to_string())
}

/// The operation that records the keys on the copy of a group's Shard, before that copy is deleted.
pub(crate) fn keep(state: &State, group: &GroupId) -> Option<Operation> {
    Some(record::put(&record::key(RECORDS, group.as_str()), &on_shard(state, group)?))
}

fn shard_of<'a>(state: &'a State, group: &GroupId) -> Option<&'a Arc<Object>> {
    state.get(&copy::key(group, SHARDS, &shard::cluster(), group.as_str())?)
}

fn recorded(state: &State, group: &GroupId) -> Option<KeysByGroup> {
    record::decode(state.get(&record::key(RECORDS, group.as_str()))?)
}

/// A group's own keys, and those that it keeps of removed regions.
fn on_shard(state: &State, group: &GroupId) -> Option<KeysByGroup> {
    let shard: Value = parsed(&shard_of(state, group)?.bytes()).ok()?;
    let removed = metadata::annotation(&shard, REMOVED_KEYS_ANNOTATION);
    let mut all: KeysByGroup = removed.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    all.insert(group.to_string(), metadata::annotation(&shard, KEYS_ANNOTATION)?.to_owned());
    Some(all)
}
