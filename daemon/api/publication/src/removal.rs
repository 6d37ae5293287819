//! Removals of the federation's users and issuers. Any region can remove one, also while the home of `root` is away.
//!
//! A removal is a record that names the object's uid. Each region publishes its records, and takes over those of all
//! others. So a removal travels through any region, and outlives the region where it began. The home of `root` then
//! deletes the object. The record stays, so that a restore of that home revives nobody.
//!
//! A second record names the hash of the user's token in place of a uid. So the token also stays void in a new object,
//! and in a token file. Older versions pass that record on like any other.
//!
//! A compromised region can therefore remove any user, but add none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::mutant::Mutant;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_schema::metadata;
use hanse_schema::people::{is_digits, is_user_name};
use hanse_schema::value::text;
use hanse_store::home::{Home, HomeError};
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::published::{PEOPLE, USERS};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::copy::{self, Origin};
use crate::excerpt::scope;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;

/// The storage name of the records.
pub const RESOURCE: &str = "records/removals";
/// The least time for which a record outlives its object. An older one goes only when there are too many.
const KEPT: Duration = Duration::from_secs(400 * 86_400);
/// Beyond this many records, a region takes over only the removals of objects that it has.
const RECORDS_MAX: u64 = 60_000;
/// Beyond this many, a region drops the oldest of those that are older than [`KEPT`].
const OLD_RECORDS_MAX: u64 = 40_000;
/// The most operations in one transaction.
const BATCH_MAX: usize = 1_000;
/// The least time between two rounds, and the most.
const PAUSE: Duration = Duration::from_millis(20);
const ROUND_EVERY: Duration = Duration::from_secs(86_400);

/// The removal of one FederationUser or FederationIssuer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Removal {
    /// The storage name of the object's resource.
    pub resource: String,
    /// The object's name.
    pub name: String,
    /// The object's uid, or the hash of a token. A later object with the same name has another.
    pub uid: String,
    /// The time of the removal, in milliseconds since 1970.
    pub removed_ms: u64,
}

impl Removal {
    /// The operation that stores the record; `None` if another region has sent malformed names.
    pub fn put(&self) -> Option<Operation> {
        let is_plain = PEOPLE.contains(&&*self.resource) && is_user_name(&self.name) && is_user_name(&self.uid);
        Some(record::put(&key(&self.uid).filter(|_| is_plain)?, self))
    }

    /// The removal of a token, by its hash in hexadecimal.
    pub fn of_token(name: &str, hash: &str, removed_ms: u64) -> Self {
        Self { resource: USERS.to_owned(), name: name.to_owned(), uid: hash.to_owned(), removed_ms }
    }

    /// The operations that store the record, and that of the user's token if this state has the user.
    pub fn puts(&self, state: &State) -> Vec<Operation> {
        let hash = self.object(state).and_then(|key| token_hash(state.get(&key)?));
        let hash = hash.filter(|hash| *hash != self.uid && !Mutant::EndedTokenReturns.lives());
        let of_token = hash.and_then(|hash| Self::of_token(&self.name, &hash, self.removed_ms).put());
        self.put().into_iter().chain(of_token).collect()
    }

    /// The local key of the object or of its copy, if that is still there.
    fn object(&self, state: &State) -> Option<Key> {
        let key = Origin::of(state, &root()).key(&self.resource, &self.name)?;
        let object = state.get(&key)?;
        let is_named = if is_digits(&self.uid) { token_hash(object)? == self.uid } else { object.uid()? == self.uid };
        is_named.then_some(key)
    }

    fn is_recent(&self, now_ms: u64) -> bool {
        Duration::from_millis(now_ms.abs_diff(self.removed_ms)) < KEPT
    }

    /// Whether a region that has `records` records takes this one over. Old records leave room for recent ones.
    fn is_wanted(&self, state: &State, records: u64, now_ms: u64) -> bool {
        let records_max = if self.is_recent(now_ms) { RECORDS_MAX } else { OLD_RECORDS_MAX };
        records < records_max || self.object(state).is_some()
    }

    /// The operation that deletes the object, at the home of `root`.
    fn deletion(&self, state: &State) -> Option<Operation> {
        state.cluster(&root()).and_then(|_| self.object(state)).map(Operation::Delete)
    }

    /// Records the removal in this group. At the home of `root` it also deletes the object, so that the name is free.
    ///
    /// # Errors
    /// The group is unavailable.
    pub async fn commit(&self, home: &dyn Home, now_ms: u64) -> Result<(), HomeError> {
        let state = home.read_linearizable().await?;
        if !is_removed(&state, &self.uid) && self.is_wanted(&state, state.count(&records()), now_ms) {
            submit(home, &state, self.puts(&state), now_ms).await?;
        }
        // If this is refused, the reconciler deletes the object.
        submit(home, &state, self.deletion(&state).into_iter().collect(), now_ms).await.map(drop)
    }
}

/// This region's records.
pub fn records() -> Scope {
    scope(RESOURCE, Some(&record::cluster()))
}

/// Whether this region knows of the removal of the object with this uid, or of the token with this hash.
pub fn is_removed(state: &State, uid: &str) -> bool {
    key(uid).is_some_and(|key| state.get(&key).is_some())
}

/// Whether this region knows of the removal of a user or an issuer, or of the user's token.
pub fn has_ended(state: &State, object: &Value) -> bool {
    is_removed(state, metadata::uid(object)) || is_removed(state, text(&object["spec"]["tokenHash"]))
}

/// Stores the removals that this region lacks.
///
/// # Errors
/// The group is unavailable.
pub async fn take_over(home: &dyn Home, removals: Vec<Removal>, now_ms: u64) -> Result<(), HomeError> {
    let state = home.read_linearizable().await?;
    for batch in wanted(&state, removals.into_iter(), now_ms).chunks(BATCH_MAX) {
        submit(home, &state, batch.to_vec(), now_ms).await?;
    }
    Ok(())
}

fn token_hash(user: &Object) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        token_hash: String,
    }
    record::decode::<Spec>(user).map(|spec| spec.token_hash)
}

fn key(uid: &str) -> Option<Key> {
    Key::new(RESOURCE, &record::cluster(), "", uid).ok()
}

/// Commits operations, unless what they delete has changed. Returns whether it has committed them.
async fn submit(home: &dyn Home, state: &State, operations: Vec<Operation>, time_ms: u64) -> Result<bool, HomeError> {
    let mut preconditions = Vec::new();
    for operation in &operations {
        if let Operation::Delete(key) = operation {
            preconditions.push(record::unchanged(state, key));
            preconditions.extend((key.cluster() == root()).then(|| Precondition::ClusterHome(root())));
        }
    }
    if operations.is_empty() {
        return Ok(true);
    }
    Ok(matches!(home.submit(Txn { time_ms, preconditions, operations }).await?, Outcome::Done { .. }))
}

/// The other regions' records that this one lacks.
fn takeovers(state: &State, now_ms: u64) -> Vec<Operation> {
    let copies = scope(&copy::stored_as(RESOURCE), None);
    let lacking = state.list(&copies, None).filter(|(key, _)| !is_removed(state, key.name()));
    wanted(state, lacking.filter_map(|(_, object)| record::decode(object)), now_ms)
}

/// The operations that store those of the removals that this region lacks, and has room for.
fn wanted(state: &State, removals: impl Iterator<Item = Removal>, now_ms: u64) -> Vec<Operation> {
    let stored = state.count(&records());
    let mut taken = BTreeMap::new();
    for removal in removals {
        if !is_removed(state, &removal.uid) && removal.is_wanted(state, stored + taken.len() as u64, now_ms) {
            let puts = removal.puts(state);
            taken.insert(removal.uid, puts);
        }
    }
    taken.into_values().flatten().collect()
}

/// The deletions of removed objects, and of the oldest records while there are too many.
fn deletions(state: &State, now_ms: u64) -> Vec<Operation> {
    let records = records();
    let (mut objects, mut old) = (BTreeSet::new(), Vec::new());
    for (key, object) in state.list(&records, None) {
        let Some(removal) = record::decode::<Removal>(object) else { continue };
        match removal.object(state) {
            Some(object) => objects.extend(state.cluster(&root()).map(|_| object)),
            None if !removal.is_recent(now_ms) => old.push((removal.removed_ms, key.clone())),
            None => {}
        }
    }

    old.sort();
    old.truncate(usize::try_from(state.count(&records).saturating_sub(OLD_RECORDS_MAX)).unwrap_or(usize::MAX));
    objects.into_iter().chain(old.into_iter().map(|(_, key)| key)).map(Operation::Delete).collect()
}

/// Takes over other regions' removals, and completes them. The runner runs it on the group's leader.
pub struct RemovalKeeper {
    /// The local group.
    pub home: Arc<dyn Home>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
}

impl RemovalKeeper {
    async fn round(&self) -> Result<Wake, ReconcileError> {
        let (state, now_ms) = (self.home.read_local(), self.clock.wall_ms());
        let taken = if Mutant::RemovalStaysLocal.lives() { Vec::new() } else { takeovers(&state, now_ms) };
        for batch in [taken, deletions(&state, now_ms)].iter().flat_map(|all| all.chunks(BATCH_MAX)) {
            if !submit(&*self.home, &state, batch.to_vec(), now_ms).await? {
                return Ok(Wake::after(PAUSE));
            }
        }
        // The LogicalCluster signals that `root` has arrived here, or was restored with its users.
        let scopes = vec![records(), scope(&copy::stored_as(RESOURCE), None), scope(LOGICAL_CLUSTERS, Some(&root()))];
        let changes = Some(Changes::In(scopes, state.revision()));
        Ok(Wake { pause: PAUSE, timeout: Some(ROUND_EVERY), changes, signal: None })
    }
}

impl Reconciler for RemovalKeeper {
    const NAME: ReconcilerName = ReconcilerName::Removals;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(self.round())
    }
}
