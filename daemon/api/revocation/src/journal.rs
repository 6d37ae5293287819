//! Records the revocations that no publication shows: those in Roles, RoleBindings, the other rules of ClusterRoles,
//! service accounts, the Secrets of their tokens, and the claims of APIBindings. It also records those in published
//! objects, whose publications end with the deletion of their workspace.
//!
//! Publishing all these objects would cost every region memory for every workspace. So the leader publishes an *entry*
//! only for an object that has lost something, and keeps it current from then on. The journal has a fixed size. Its
//! *header* tells from which revision on it is complete.

mod entries;
mod keeper;

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::export::BINDINGS;
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{OVERHEAD_BYTES, Object};
use hanse_store::published::{
    AGENTS, AUTHENTICATIONS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS, WORKSPACE_TYPES,
};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::keeper::JournalKeeper;
use crate::error::{RevocationError, commit};
use crate::narrowing::{SECRETS, access_fields};
use hanse_api_authz::policy::{ROLE_BINDINGS, ROLES};
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_publication::excerpt::{JOURNAL, JOURNAL_HEADER, scope};

/// The resources whose changes are examined.
pub(crate) const RESOURCES: [&str; 11] = [
    CLUSTER_ROLE_BINDINGS,
    LOGICAL_CLUSTERS,
    AGENTS,
    AUTHENTICATIONS,
    WORKSPACE_TYPES,
    ROLE_BINDINGS,
    ROLES,
    CLUSTER_ROLES,
    SERVICE_ACCOUNTS,
    SECRETS,
    BINDINGS,
];
/// Those among them whose publications have all fields that give access.
pub(crate) const PUBLISHED: [&str; 5] =
    [CLUSTER_ROLE_BINDINGS, LOGICAL_CLUSTERS, AGENTS, AUTHENTICATIONS, WORKSPACE_TYPES];
/// The memory that the entries may take, in every region.
const BYTES_MAX: u64 = 2 << 20;
/// A larger version of an object is left out of its entry.
const VERSION_BYTES_MAX: usize = 16 << 10;
/// The most lineages that a header remembers.
const LINEAGES_MAX: usize = 64;
/// The most entries in one transaction.
const BATCH_MAX: usize = 128;
/// The most attempts to write the entry of a Secret that changes meanwhile.
const ATTEMPTS_MAX: usize = 5;

/// The newest version of an object that has lost something.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    pub(crate) key: Key,
    /// The revision of the object's last change.
    pub(crate) revision: Revision,
    pub(crate) version: Version,
    /// When it was written. That orders it and the writes of another region.
    #[serde(default)]
    pub(crate) at_ms: u64,
}

/// An object as far as it gives access.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Version {
    Deleted,
    Fields(Value),
    TooLarge,
}

impl Entry {
    /// Whether a keeper can have written it. Another region may send anything.
    fn fits(&self) -> bool {
        RESOURCES.contains(&self.key.resource())
            && !matches!(&self.version, Version::Fields(fields) if !is_small(fields))
    }
}

impl Version {
    fn of(fields: Option<Value>) -> Self {
        match fields {
            None => Self::Deleted,
            Some(fields) if !is_small(&fields) => Self::TooLarge,
            Some(fields) => Self::Fields(fields),
        }
    }
}

fn is_small(fields: &Value) -> bool {
    fields.to_string().len() <= VERSION_BYTES_MAX
}

/// What a reader must know about the history of the journal's region.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    /// Every revocation after this revision has an entry.
    pub(crate) complete_after: Revision,
    /// For this lineage and those that it continues: the revision of the state that it began from, and its first own
    /// one. It has never seen the writes between the two.
    pub(crate) gaps: Vec<(Revision, Revision)>,
}

impl Header {
    /// The stored header, brought up to the present lineage. A first one begins with the events that the state has.
    pub(crate) fn of(state: &State) -> Self {
        let mut header = Self::stored(state).unwrap_or(Self { complete_after: state.oldest(), gaps: Vec::new() });
        if let Some(gap) = state.restored().map(|restored| (restored.backup, restored.begun))
            && !header.gaps.contains(&gap)
        {
            header.gaps.push(gap);
            header.gaps.drain(..header.gaps.len().saturating_sub(LINEAGES_MAX));
        }
        header
    }

    /// The operation that stores it, unless the state has it.
    pub(crate) fn put(&self, state: &State) -> Option<Operation> {
        (Self::stored(state).as_ref() != Some(self)).then(|| record::put(&header_key(), self))
    }

    fn stored(state: &State) -> Option<Self> {
        Self::within(state, &records())
    }

    /// The header of this region's journal, or of its copy of another one's.
    pub(crate) fn within(state: &State, journal: &Scope) -> Option<Self> {
        record::decode(state.get(&journal.key(JOURNAL_HEADER)?)?)
    }
}

/// The entries of this region's journal, or of its copy of another one's.
pub(crate) fn entries_within<'a>(state: &'a State, journal: &'a Scope) -> impl Iterator<Item = Entry> + 'a {
    state.list(journal, None).filter_map(|(_, object)| record::decode(object))
}

pub(crate) fn header_key() -> Key {
    records().key(JOURNAL_HEADER).expect("a constant name")
}

pub(crate) fn records() -> Scope {
    scope(JOURNAL, Some(&record::cluster()))
}

fn entry_key(key: &Key) -> Option<Key> {
    let name = hashed(&format!("{}/{}/{}", key.resource(), key.namespace(), key.name()));
    Key::new(JOURNAL, &record::cluster(), key.cluster_str(), &name).ok()
}

fn stored_entry(state: &State, entry_key: &Key) -> Option<Entry> {
    record::decode(state.get(entry_key)?)
}

/// Gives a Secret an entry before a token is bound to it, so that its deletion is recorded. Other Secrets have none.
/// `state` is from a linearizable read.
///
/// # Errors
/// The group is unavailable, or the Secret keeps changing.
pub async fn note_bound_token(services: &Services, mut state: Arc<State>, secret: &Key) -> Result<(), RevocationError> {
    let mut attempts = 1;
    loop {
        let entry_key = entry_key(secret).filter(|key| state.format() >= WITH_REVOCATIONS && state.get(key).is_none());
        let Some((entry_key, object)) = entry_key.zip(state.get(secret)) else { return Ok(()) };

        let (revision, version) = (object.revision(), Version::of(access_fields(secret, object)));
        let put =
            record::put(&entry_key, &Entry { key: secret.clone(), revision, version, at_ms: services.clock.wall_ms() });
        match write(services, vec![record::unchanged(&state, secret)], vec![put]).await {
            Err(RevocationError::Refused(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
            result => return result,
        }
        state = services.federation.local().read_linearizable().await?;
    }
}

/// Continues the journal of a lost lineage with the entries that a witness has. A later restore of a workspace needs
/// them, because the witness's copy now follows this lineage, which has `begun` at that revision.
pub(crate) async fn take_over(services: &Services, entries: &[Entry], begun: Revision) -> Result<(), RevocationError> {
    let lost = Vec::from_iter(entries.iter().filter(|entry| entry.revision < begun && entry.fits()));
    for batch in lost.chunks(BATCH_MAX) {
        let state = services.federation.local().read_linearizable().await?;
        let is_newer = |(key, entry): &(Key, &Entry)| {
            stored_entry(&state, key).is_none_or(|stored| stored.revision < entry.revision)
        };
        let newer = batch.iter().filter_map(|entry| Some((entry_key(&entry.key)?, *entry))).filter(is_newer);
        let (preconditions, puts) =
            newer.map(|(key, entry)| (record::unchanged(&state, &key), record::put(&key, entry))).unzip();
        if state.format() >= WITH_REVOCATIONS {
            write(services, preconditions, puts).await?;
        }
    }
    Ok(())
}

/// Commits entries, and then drops those that no longer fit.
async fn write(
    services: &Services,
    preconditions: Vec<Precondition>,
    puts: Vec<Operation>,
) -> Result<(), RevocationError> {
    commit(services, preconditions, puts).await?;

    let state = services.federation.local().read_local();
    let (revisions, keys): (Vec<Revision>, Vec<Key>) = surplus(&state).into_iter().unzip();
    let Some(newest) = revisions.into_iter().max() else { return Ok(()) };
    let mut header = Header::of(&state);
    header.complete_after = header.complete_after.max(newest);
    let operations = keys.into_iter().map(Operation::Delete).chain(header.put(&state)).collect();
    commit(services, vec![record::unchanged(&state, &header_key())], operations).await
}

/// The entries that exceed the journal's size, each with its revision. The tenant with the most bytes loses its oldest
/// first, so one tenant's churn displaces no other's entries.
fn surplus(state: &State) -> Vec<(Revision, Key)> {
    let records = records();
    let entries = || state.list(&records, None).filter(|(key, _)| !key.namespace().is_empty());
    let cost = |object: &Object| object.size() as u64 + OVERHEAD_BYTES;
    let mut bytes: u64 = entries().map(|(_, object)| cost(object)).sum();
    if bytes <= BYTES_MAX {
        return Vec::new();
    }

    let mut tenants = BTreeMap::<ClusterId, (u64, Vec<(&Key, &Arc<Object>)>)>::new();
    for (key, object) in entries() {
        let Ok(cluster) = ClusterId::new(key.namespace()) else { continue };
        let (used, own) = tenants.entry(tenant(state, cluster)).or_default();
        *used += cost(object);
        own.push((key, object));
    }
    let mut tenants = Vec::from_iter(tenants.into_values());
    for (_, own) in &mut tenants {
        own.sort_by_key(|(_, object)| std::cmp::Reverse(object.revision()));
    }

    // Dropping an eighth more spares the next steps this search.
    let mut dropped = Vec::new();
    while bytes > BYTES_MAX - BYTES_MAX / 8
        && let Some((used, own)) = tenants.iter_mut().max_by_key(|(used, _)| *used)
        && let Some((key, object)) = own.pop()
    {
        *used -= cost(object);
        bytes -= cost(object);
        dropped.push((record::decode::<Entry>(object).map_or(object.revision(), |entry| entry.revision), key.clone()));
    }
    dropped
}

/// The topmost workspace above a logical cluster that is neither `root` nor the parent of all homes.
fn tenant(state: &State, cluster: ClusterId) -> ClusterId {
    let is_tenant = |id: &&ClusterId| ![hanse_store::state::ROOT, hanse_store::budget::HOMES].contains(&id.as_str());
    state.tree().ancestors(&cluster).filter(is_tenant).last().cloned().unwrap_or(cluster)
}
