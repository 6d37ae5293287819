//! Brings one cache up to date, a batch at a time.
//!
//! Entries that need room have a transaction of their own. So a full budget delays no removal, and no status.

use std::collections::{BTreeMap, BTreeSet};

use hanse_schema::export::CACHED_RESOURCES;
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Precondition, Refusal, Txn};
use serde_json::{Value, json};

use super::header::{self, Header};
use super::plan::Plan;
use crate::changes::{Changes, Problem};
use crate::dependency::Dependency;
use crate::identity;
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_publication::excerpt::{CACHE_ENTRIES, CACHE_HEADERS, scope};

/// A batch ends with the object that reaches one of these limits.
const BATCH_OBJECTS: usize = 256;
const BATCH_BYTES: usize = 256 << 10;
/// The weight of an object without an entry in a batch. It may have been large.
const WITHHELD_BYTES: usize = BATCH_BYTES / 8;

/// The leader's progress with one ClusterCachedResource. A new one compares all objects.
#[derive(Default)]
pub(super) struct Replication {
    /// The [`Plan::fingerprint`] that the other fields are for.
    fingerprint: String,
    /// The names whose entries may be wrong.
    pending: BTreeSet<String>,
    /// The last name of the last batch. The next begins after it, so that busy objects starve no others.
    cursor: String,
    /// The names whose entries found no room, and whether they have none at all.
    waiting: BTreeMap<String, bool>,
    /// The last refusal for lack of room.
    shortage: String,
    /// The selected objects that cannot have an entry, with the reason.
    withheld: BTreeMap<String, String>,
    /// Whether every object has been compared once. The status stays as it is until then.
    is_compared: bool,
}

/// When a replication needs its next step, apart from events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Now,
    /// After a pause, because a transaction was refused.
    Later,
    Never,
}

/// The end of a transaction.
#[derive(PartialEq, Eq)]
enum Commit {
    Done,
    /// Another write came between.
    Conflict,
    NoRoom(String),
}

impl Replication {
    /// Notes a change of an original or of its entry.
    pub(super) fn touch(&mut self, name: &str) {
        self.pending.insert(name.to_owned());
    }

    /// Tries one batch of the entries again that found no room.
    pub(super) fn retry(&mut self) {
        self.pending.extend(self.waiting.keys().take(BATCH_OBJECTS).cloned());
    }

    /// Does the next part of the work for the ClusterCachedResource at `key`, which may be gone.
    pub(super) async fn step(
        &mut self,
        services: &Services,
        state: &State,
        key: &Key,
    ) -> Result<(Next, Vec<Dependency>), ApiError> {
        let cluster = key.cluster();
        let mut changes = Changes::new(services, state, &cluster);
        let mut plan = None;
        if let Some(old) = changes.get(CACHED_RESOURCES, "", key.name()) {
            let mut cached = old.clone();
            identity::verify(&mut changes, CACHED_RESOURCES, &mut cached, &old)?;
            let planned = Plan::of(&mut changes, &cached);
            changes.set_condition(&mut cached, "ResourceValid", planned.as_ref().err());
            let planned = planned.and_then(with_identity);
            self.follow(state, planned.as_ref().ok());
            // An object without room for its status must not stop the replication.
            if (self.is_compared || planned.is_err())
                && let Err(error) = self.report(&mut changes, planned.as_ref(), cached)
            {
                tracing::warn!(?key, why = error.message(), "the status of a cached resource cannot be written");
            }
            plan = planned.ok();
        }
        let dependencies = changes.dependencies.remove(key).unwrap_or_default();
        let mut removal = Changes::new(services, state, &cluster);
        remove_stale(&mut removal, key.name(), plan.as_ref().map(|plan| &plan.header))?;
        let next = match plan {
            _ if !removal.txn.operations.is_empty() => {
                if commit(services, removal.txn).await? == Commit::Done {
                    Next::Now
                } else {
                    Next::Later
                }
            }
            Some(plan) => self.copy(removal, &plan).await?,
            None => Next::Never,
        };
        let is_reported = commit(services, changes.txn).await? == Commit::Done;
        Ok((if next == Next::Never && !is_reported { Next::Later } else { next }, dependencies))
    }

    /// Begins anew if the plan has changed.
    fn follow(&mut self, state: &State, plan: Option<&Plan>) {
        let fingerprint = plan.map(Plan::fingerprint).unwrap_or_default();
        if fingerprint != self.fingerprint || plan.is_none() {
            let scopes = plan.into_iter().flat_map(|plan| [&plan.originals, &plan.entries]);
            let pending = scopes.flat_map(|all| state.list(all, None)).map(|(key, _)| key.name().to_owned()).collect();
            *self = Self { fingerprint, pending, ..Self::default() };
        }
    }

    /// Writes the entries of one batch. `shrinking` is empty.
    async fn copy(&mut self, mut shrinking: Changes<'_>, plan: &Plan) -> Result<Next, ApiError> {
        let (services, state) = (shrinking.services, shrinking.state);
        let mut growing = Changes::new(services, state, shrinking.cluster);
        let before = (self.is_compared, self.waiting.len(), self.withheld.len());
        let (mut batch, mut grown, mut bytes) = (Vec::new(), BTreeMap::new(), 0);
        while batch.len() < BATCH_OBJECTS
            && bytes < BATCH_BYTES
            && let Some(name) = &self.take_pending()
        {
            batch.push(name.clone());
            self.waiting.remove(name);
            self.withheld.remove(name);
            let Some((from, to)) = plan.originals.key(name).zip(plan.entries.key(name)) else { continue };
            let entry = state.get(&from).filter(|original| plan.selects(original)).map(|original| plan.entry(original));
            bytes += entry.as_ref().map_or(0, |entry| entry.as_ref().map_or(WITHHELD_BYTES, |entry| entry.bytes.len()));
            let entry = entry.and_then(|entry| entry.map_err(|why| self.withheld.insert(name.clone(), why)).ok());
            match (entry, state.get(&to)) {
                (None, None) => {}
                (None, Some(_)) => shrinking.delete(&to),
                (Some(entry), Some(held)) if held.is_of(&entry) => {}
                (Some(entry), Some(held)) if entry.bytes.len() < held.size() => shrinking.put_draft(to, entry),
                (Some(entry), held) => {
                    grown.insert(name.clone(), held.is_none());
                    growing.put_draft(to, entry);
                }
            }
        }
        let shrunk = commit(services, shrinking.txn).await?;
        match (shrunk, commit_budgeted(growing).await?) {
            (Commit::Done, Commit::Done) if self.waiting.len() < before.1 => self.retry(),
            (Commit::Done, Commit::Done) => {}
            (Commit::Done, Commit::NoRoom(why)) => {
                // The message has the present use. It stays, so that the status is not written at each attempt.
                if before.1 == 0 {
                    self.shortage = why;
                }
                self.waiting.extend(grown);
            }
            _ => {
                self.pending.extend(batch);
                return Ok(Next::Later);
            }
        }
        self.is_compared |= self.pending.is_empty();
        let has_news = before != (self.is_compared, self.waiting.len(), self.withheld.len());
        Ok(match (has_news || !self.pending.is_empty(), self.waiting.is_empty()) {
            (true, _) => Next::Now,
            (false, false) => Next::Later,
            (false, true) => Next::Never,
        })
    }

    fn take_pending(&mut self) -> Option<String> {
        let later = self.pending.range::<String, _>(&self.cursor..).find(|name| **name != self.cursor);
        self.cursor = later.or(self.pending.first())?.clone();
        self.pending.take(&self.cursor)
    }

    /// Writes the status, and the header of a cache that has become complete.
    fn report(
        &self,
        changes: &mut Changes<'_>,
        plan: Result<&Plan, &Problem>,
        mut cached: Value,
    ) -> Result<(), ApiError> {
        let key = changes.key(CACHE_HEADERS, "", hanse_schema::metadata::name(&cached))?;
        let shortage = || ("NoRoom", format!("{} objects wait for room: {}", self.waiting.len(), self.shortage));
        let unstarted = match plan {
            Err(problem) => Some(problem.clone()),
            Ok(_) if changes.state.get(&key).is_some() => None,
            Ok(_) if !self.waiting.is_empty() => Some(shortage()),
            Ok(plan) => {
                changes.txn.preconditions.push(Precondition::ClusterLive(changes.cluster.clone()));
                changes.txn.operations.push(record::put(&key, &plan.header));
                None
            }
        };
        let withheld = self.withheld.first_key_value().map(|(name, why)| {
            (
                "ObjectsWithheld",
                format!("{} objects are not replicated; the first is {name}: {why}", self.withheld.len()),
            )
        });
        let incomplete = unstarted.clone().or((!self.waiting.is_empty()).then(shortage)).or(withheld);
        changes.set_condition(&mut cached, "ReplicationStarted", unstarted.as_ref());
        changes.set_condition(&mut cached, "ObjectsReplicated", incomplete.as_ref());
        cached["status"]["phase"] = json!(match unstarted {
            None => "Ready",
            Some(("Deleting", _)) => "Deleting",
            Some(_) => "Initializing",
        });
        let entries = plan.map_or(0, |plan| changes.state.count(&plan.entries));
        let missing = self.withheld.len() + self.waiting.values().filter(|is_missing| **is_missing).count();
        cached["status"]["resourceCounts"] = json!({"cache": entries, "local": entries + missing as u64});
        changes.set_path(&mut cached);
        changes.put(CACHED_RESOURCES, cached)
    }
}

fn with_identity(plan: Plan) -> Result<Plan, Problem> {
    if plan.header.identity.is_empty() {
        return Err(("MissingIdentityHash", "it has no identity yet: see the condition IdentityValid".to_owned()));
    }
    Ok(plan)
}

/// Deletes a part of the caches that this name had before `current`. The header goes first and alone, so that no reader
/// sees the entries go.
fn remove_stale(changes: &mut Changes<'_>, name: &str, current: Option<&Header>) -> Result<(), ApiError> {
    let (state, key) = (changes.state, changes.key(CACHE_HEADERS, "", name)?);
    if state.get(&key).is_some() && (current.is_none() || Header::read(state, &key).as_ref() != current) {
        changes.delete(&key);
        return Ok(());
    }
    let (all, kept) = (scope(CACHE_ENTRIES, Some(changes.cluster)), current.map(|header| &*header.entries));
    // Two ranges, so that the current entries are not visited.
    for start in std::iter::once(format!("{name}:")).chain(kept.map(|kept| format!("{kept}-"))) {
        let keys = state.list(&all, Some(&changes.key(CACHE_ENTRIES, &start, "-")?)).map(|(key, _)| key);
        let stale = keys.take_while(|key| header::owner(key) == name && Some(key.namespace()) != kept);
        stale.take(BATCH_OBJECTS).for_each(|key| changes.delete(key));
        if !changes.txn.operations.is_empty() {
            break;
        }
    }
    Ok(())
}

async fn commit_budgeted(mut changes: Changes<'_>) -> Result<Commit, ApiError> {
    let (services, budgets) = (changes.services, changes.services.workspaces.budgets);
    changes.txn.preconditions.push(Precondition::ClusterLive(changes.cluster.clone()));
    // The first check keeps a transaction that would fail out of the log.
    let fits = services.federation.local().read_local().expect_budget(&changes.txn.operations, &budgets);
    match fits.and_then(|()| changes.txn.budgeted(changes.state, budgets)) {
        Ok(txn) => commit(services, txn).await,
        Err(refusal) => Ok(Commit::NoRoom(refusal.to_string())),
    }
}

async fn commit(services: &Services, txn: Txn) -> Result<Commit, ApiError> {
    if txn.operations.is_empty() {
        return Ok(Commit::Done);
    }
    match services.federation.local().submit(txn).await {
        Ok(Outcome::Done { .. }) => Ok(Commit::Done),
        Ok(Outcome::Refused(refusal @ Refusal::OverBudget(_))) => Ok(Commit::NoRoom(refusal.to_string())),
        Ok(Outcome::Refused(_)) => Ok(Commit::Conflict),
        Err(error @ HomeError::StorageFull { .. }) => Ok(Commit::NoRoom(ApiError::from(error).message())),
        Err(error) => Err(error.into()),
    }
}
