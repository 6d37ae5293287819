//! Reconciles bound CRDs, bindings, claim labels and endpoint slices. The runner runs it on the group's leader.
//!
//! An event enqueues its object, and those whose status depends on it. So the cost of a change does not grow with the
//! number of other exports and bindings. A new leader's initial scan enqueues all objects of these kinds. The reconciler
//! keeps no state that this scan cannot rebuild.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::{ClusterId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{self, Wake};
use hanse_schema::export::{BINDINGS, BOUND_CRDS, provider_of};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::transit::Transit;
use hanse_store::txn::{Outcome, Refusal, Txn};
use serde_json::Value;
use tokio::time::Instant;

use super::changes::Changes;
use super::dependency::{Dependencies, Dependency};
use super::endpoints::{PARTITION_SETS, PARTITIONS, SLICES};
use super::offer::Offer;
use super::presence::{self, Expiry};
use super::shortage::{self, Shortage};
use super::work::{KINDS, Work};
use super::{claims, crd, endpoints};
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{Binding, EXPORT_LABEL, crds_scope, hashed};
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::shard::SHARDS;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::workspace_type::WORKSPACE_TYPES;
use hanse_api_publication::copy::{self, Origin};
use hanse_api_publication::excerpt::{CACHE_HEADERS, CACHE_SLICES, CONVERSIONS, EXPORTS, SCHEMAS, scope};

/// The minimum pause between steps, which batches a burst of events. After a longer step the pause is as long as the
/// step, up to `RETRY`, so that requests keep a core.
const PAUSE: Duration = Duration::from_millis(20);
/// The longest pause, and the least time between two checks of a schema that is held back or refused.
const RETRY: Duration = Duration::from_secs(1);
/// The maximum number of logical clusters in one step. Their transactions share log entries.
const CLUSTERS_AT_ONCE: usize = 128;

/// The reconciler for one leadership term.
pub struct ExportReconciler {
    services: Arc<Services>,
    /// The last revision whose events were processed; `None` before the initial scan.
    seen: Option<Revision>,
    /// The group's format at the last scan. A binding's conditions depend on it.
    format: u8,
    regions: Vec<(Value, String)>,
    providers: Expiry,
    /// Exports of any region, as `<logical cluster>:<name>`, whose bound CRDs may be outdated.
    unserved: BTreeSet<String>,
    /// Exports, schemas and conversions that are stored but not in use, such as those from a provider's next home. No
    /// event of theirs tells when they come into use.
    unused: BTreeSet<Key>,
    /// Exports with a schema that would break objects, and the time of the next check.
    held_back: BTreeMap<String, Instant>,
    /// Exports with a bound CRD that the group has no room for. `refused_last` is the round-robin cursor.
    refused: BTreeMap<String, Shortage>,
    refused_last: String,
    /// Work that needs memory or disk.
    postponed: BTreeMap<ClusterId, Work>,
    /// The time of the next check of `refused` and `postponed`; `None` while both are empty.
    retry_at: Option<Instant>,
    /// Exports whose dependents need reconciling.
    exports: BTreeSet<String>,
    /// Bound CRDs that their export may no longer offer.
    unoffered: BTreeSet<Key>,
    /// Bound CRDs that only a binding or a move keeps, by the label of their export's bindings.
    kept: BTreeMap<String, BTreeSet<Key>>,
    /// The work queue. `last` is the round-robin cursor.
    due: BTreeMap<ClusterId, Work>,
    last: Option<ClusterId>,
    dependencies: Dependencies,
    examined: u64,
}

/// The work that a transaction does.
struct Attempt {
    cluster: ClusterId,
    taken: Work,
    /// Whether a smaller transaction is possible.
    is_divisible: bool,
    /// Whether the transaction may have left a part of `taken` undone.
    is_partial: bool,
}

impl ExportReconciler {
    /// Creates the reconciler for one term. Its first step runs the initial scan.
    pub fn new(services: Arc<Services>) -> Self {
        Self {
            services,
            seen: None,
            format: 0,
            regions: Vec::new(),
            providers: Expiry::default(),
            unserved: BTreeSet::new(),
            unused: BTreeSet::new(),
            held_back: BTreeMap::new(),
            refused: BTreeMap::new(),
            refused_last: String::new(),
            postponed: BTreeMap::new(),
            retry_at: None,
            exports: BTreeSet::new(),
            unoffered: BTreeSet::new(),
            kept: BTreeMap::new(),
            due: BTreeMap::new(),
            last: None,
            dependencies: Dependencies::default(),
            examined: 0,
        }
    }

    /// The number of times that it has computed the status of an object, or checked the bound CRDs of an export.
    pub fn examined(&self) -> u64 {
        self.examined
    }

    /// Processes one batch of pending work. Returns true if none remains.
    ///
    /// # Errors
    /// The group is unavailable.
    pub async fn step(&mut self) -> Result<bool, ApiError> {
        let home = Arc::clone(self.services.federation.local());
        self.note(&home.read_local());
        let now = Instant::now();
        let again = self.held_back.iter().filter(|(_, at)| **at <= now);
        let again: Vec<String> = again.map(|(export, _)| export.clone()).collect();
        for export in again {
            self.serve(&export).await?;
        }
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.retry().await?;
        }
        while let Some(export) = self.unserved.pop_first() {
            self.serve(&export).await?;
            self.exports.insert(export);
        }
        let now_ms = self.services.clock.wall_ms();
        while let Some(due_ms) = self.dependencies.next_time_ms().filter(|due_ms| *due_ms <= now_ms) {
            self.wake(&Dependency::Time(due_ms));
        }
        let state = home.read_local();
        self.note(&state);
        self.spread(&state);
        let after = self.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self.due.range((after, Bound::Unbounded)).chain(&self.due).map(|(cluster, _)| cluster.clone());
        let in_turn: Vec<ClusterId> = in_turn.take(CLUSTERS_AT_ONCE.min(self.due.len())).collect();
        let mut submissions = Vec::new();
        for cluster in in_turn {
            if let Some((attempt, txn)) = self.decide(&state, &cluster) {
                submissions.push((attempt, home.submit(txn)));
            }
            self.last = Some(cluster);
            tokio::task::yield_now().await;
        }
        let (attempts, outcomes): (Vec<_>, Vec<_>) = submissions.into_iter().unzip();
        for (attempt, outcome) in attempts.into_iter().zip(join_all(outcomes).await) {
            self.conclude(attempt, outcome)?;
        }
        if self.due.is_empty() {
            while let Some(key) = self.unoffered.pop_first() {
                if !crd::collect(&self.services, &home.read_local(), &key).await? {
                    self.kept.entry(hashed(key.name())).or_default().insert(key);
                }
            }
        }
        self.providers.check(&self.services).await?;
        let lacks_room = !self.refused.is_empty() || !self.postponed.is_empty();
        self.retry_at = lacks_room.then_some(self.retry_at.unwrap_or(Instant::now() + RETRY));
        Ok(self.due.is_empty() && self.unserved.is_empty())
    }

    /// Takes up what was refused, where room has returned. Stops at the first export that is refused again.
    async fn retry(&mut self) -> Result<(), ApiError> {
        if self.services.federation.local().has_room() {
            for (cluster, work) in std::mem::take(&mut self.postponed) {
                self.due.entry(cluster).or_default().add(work);
            }
        }
        let mut in_turn: Vec<String> = self.refused.keys().cloned().collect();
        let first = in_turn.partition_point(|export| *export <= self.refused_last);
        in_turn.rotate_left(first);
        for export in in_turn {
            if self.refused.get(&export).is_some_and(|refused| refused.persists(&self.services)) {
                continue;
            }
            self.serve(&export).await?;
            if self.refused.contains_key(&export) {
                self.refused_last = export;
                break;
            }
        }
        Ok(())
    }

    /// A group without exports and bindings wakes for these kinds only. Otherwise any object may need a claim label.
    fn changes(&self) -> wake::Changes {
        let state = self.services.federation.local().read_local();
        let seen = self.seen.unwrap_or_default();
        let copies = copy::stored_as(EXPORTS);
        let mut scopes: Vec<_> = KINDS.into_iter().chain([&*copies]).map(|resource| scope(resource, None)).collect();
        scopes.push(presence::scope());
        if scopes.iter().all(|scope| state.count(scope) == 0) {
            // The end of a move can free a bound CRD.
            scopes.extend((!self.kept.is_empty()).then(Transit::scope));
            wake::Changes::In(scopes, seen)
        } else {
            wake::Changes::Any(seen)
        }
    }

    fn note(&mut self, state: &State) {
        match self.seen.replace(state.revision()).map(|seen| state.events_after(seen)) {
            Some(Ok(events)) if self.format == state.format() => {
                events.for_each(|event| self.enqueue_for(state, event))
            }
            _ => self.scan(state),
        }
        for key in std::mem::take(&mut self.unused).into_iter().filter(|key| state.get(key).is_some()) {
            if is_used(state, &key) {
                self.enqueue_users(state, &key);
            } else {
                self.unused.insert(key);
            }
        }
    }

    /// Enqueues everything.
    fn scan(&mut self, state: &State) {
        (self.dependencies, self.kept) = (Dependencies::default(), BTreeMap::new());
        (self.format, self.regions) = (state.format(), endpoints::regions(state));
        self.unoffered = state.list(&crds_scope(), None).map(|(key, _)| key.clone()).collect();
        for all in [EXPORTS, &copy::stored_as(EXPORTS)].map(|resource| scope(resource, None)) {
            for (key, _) in state.list(&all, None) {
                self.unserved.insert(export_at(key));
                self.unused.extend((!is_used(state, key)).then(|| key.clone()));
            }
        }
        for (_, stored) in state.list(&scope(shortage::RECORDS, None), None) {
            self.unserved.extend(shortage::export_of(stored));
        }
        // A binding deleted at the end of the last term may have left labels behind, and a type may have changed.
        let others = (!self.unserved.is_empty()).then_some(LOGICAL_CLUSTERS);
        for all in KINDS.into_iter().chain(others).map(|resource| scope(resource, None)) {
            for (key, _) in state.list(&all, None) {
                self.work(key).is_whole = true;
            }
        }
    }

    /// Enqueues an export, the exports that name a schema or a conversion, or the users of a cache.
    fn enqueue_users(&mut self, state: &State, key: &Key) {
        let (resource, origin) = copy::original(key);
        if resource == EXPORTS {
            self.unserved.insert(export_at(key));
        } else if let Ok(provider) = ClusterId::new(origin) {
            if resource == CACHE_HEADERS {
                return self.wake(&Dependency::Cache(provider, key.name().to_owned()));
            }
            let all = Origin::of(state, &provider).scope(EXPORTS);
            self.unserved.extend(self.services.crds.exports_naming(state, &all, key.name()).iter().map(export_at));
        }
    }

    fn enqueue_for(&mut self, state: &State, event: &Event) {
        let key = &event.key;
        match copy::original(key).0 {
            EXPORTS | SCHEMAS | CONVERSIONS | CACHE_HEADERS => {
                self.enqueue_users(state, key);
                self.unused.extend((!is_used(state, key)).then(|| key.clone()));
            }
            BOUND_CRDS => self.enqueue_for_crd(event),
            shortage::RECORDS => {
                let export = shortage::export_of(&event.object);
                // A request has met the refusal first.
                let is_new = |export: &String| event.kind != EventKind::Deleted && !self.refused.contains_key(export);
                let new = export.clone().filter(is_new);
                self.unserved.extend(new);
                self.exports.extend(export);
            }
            // A renewal changes no status.
            presence::RECORDS if event.kind == EventKind::Modified => return,
            presence::RECORDS => self.exports.extend(presence::export_of(&event.object)),
            SHARDS if std::mem::replace(&mut self.regions, endpoints::regions(state)) != self.regions => {
                for all in [SLICES, CACHE_SLICES, PARTITION_SETS].map(|resource| scope(resource, None)) {
                    state.list(&all, None).for_each(|(key, _)| self.enqueue(key.clone()));
                }
            }
            WORKSPACE_TYPES if String::from_utf8_lossy(&event.object.bytes()).contains("\"Maintain\"") => {
                for (key, _) in state.list(&scope(LOGICAL_CLUSTERS, None), None) {
                    self.work(key);
                }
            }
            BINDINGS => {
                let kept = event.object.label(EXPORT_LABEL).and_then(|label| self.kept.remove(label));
                self.unoffered.extend(kept.into_iter().flatten());
            }
            _ if !self.kept.is_empty() && Transit::scope().contains(key) => {
                self.unoffered.extend(std::mem::take(&mut self.kept).into_values().flatten());
            }
            _ => {}
        }
        self.enqueue_in_cluster(state, event);
    }

    fn enqueue_for_crd(&mut self, event: &Event) {
        let (storage, export) = (event.key.namespace(), event.key.name());
        self.exports.insert(export.to_owned());
        if event.kind != EventKind::Modified {
            let start = provider_of(storage).and_then(|provider| storage.strip_suffix(provider)).unwrap_or_default();
            self.wake(&Dependency::Identity(start.to_owned()));
        }
        // The export may offer a deleted one again, and a consumer may have brought a refused one along.
        if event.kind == EventKind::Deleted || event.kind == EventKind::Added && self.refused.contains_key(export) {
            self.unserved.insert(export.to_owned());
        }
    }

    /// Enqueues the work that an event causes in its own logical cluster.
    fn enqueue_in_cluster(&mut self, state: &State, event: &Event) {
        let (key, cluster) = (&event.key, event.key.cluster());
        let (resource, is_deleted) = (key.resource(), event.kind == EventKind::Deleted);
        if KINDS.contains(&resource) {
            self.enqueue(key.clone());
        }
        if resource == BINDINGS {
            for object in event.previous.iter().chain([&event.object]) {
                let binding = Binding::of(&parsed(&object.bytes()).unwrap_or_default());
                self.work(key).labels.extend(binding.claims.into_iter().map(|claim| claim.storage));
            }
        }
        // Also when it arrives from another group, whose reconciler may have left work.
        if resource == LOGICAL_CLUSTERS && (event.kind == EventKind::Modified || state.custody(&cluster).is_some()) {
            self.work(key).is_whole = true;
        }
        if !is_deleted && claims::is_mislabelled(&self.services.crds.bindings(state, &cluster), key, &event.object) {
            self.work(key).labels.insert(resource.to_owned());
        }
        // A PartitionSet also deletes the Partitions that name it as their owner without cause.
        if is_deleted || resource == PARTITIONS {
            self.wake(&Dependency::Deletion(cluster.clone(), resource.to_owned()));
        }
        if state.cluster(&cluster).is_some_and(|own| own.deleting) {
            self.wake(&Dependency::Ending(cluster.clone()));
        }
        self.wake(&Dependency::Object(key.clone()));
        self.wake(&Dependency::Content(cluster));
    }

    /// Enqueues the logical cluster of a key, and returns its work.
    fn work(&mut self, key: &Key) -> &mut Work {
        self.due.entry(key.cluster()).or_default()
    }

    fn enqueue(&mut self, key: Key) {
        self.work(&key).objects.insert(key);
    }

    fn wake(&mut self, dependency: &Dependency) {
        self.dependencies.take(dependency).into_iter().for_each(|key| self.enqueue(key));
    }

    /// Enqueues everything that depends on the changed exports.
    fn spread(&mut self, state: &State) {
        for export in std::mem::take(&mut self.exports) {
            self.unoffered.extend(self.services.crds.bound_crds_of(state, &export));
            if let Some((_, name)) = export.rsplit_once(':') {
                self.wake(&Dependency::ExportNamed(name.to_owned()));
            }
            self.wake(&Dependency::Export(export));
        }
    }

    /// Updates the bound CRDs of an export.
    async fn serve(&mut self, export: &str) -> Result<(), ApiError> {
        let (state, begun) = (self.services.federation.local().read_local(), Instant::now());
        let provider = export.rsplit_once(':').and_then(|(provider, _)| ClusterId::new(provider).ok());
        // A copy can arrive before the tree names its logical cluster.
        let is_known = provider.is_none_or(|id| state.home_of(&id).is_some() || state.tree().get(&id).is_some());
        let (is_current, refused) = match Offer::named(&self.services, &state, export) {
            Some(offer) => crd::update(&self.services, &state, &offer).await?,
            None => (true, None),
        };
        shortage::report(&self.services, export, refused.as_ref()).await?;
        match refused {
            Some(refused) => self.refused.insert(export.to_owned(), refused),
            None => self.refused.remove(export),
        };
        self.examined += 1;
        self.held_back.remove(export);
        if !is_known || !is_current {
            self.held_back.insert(export.to_owned(), Instant::now() + RETRY + begun.elapsed() * 100);
        }
        tokio::task::coop::consume_budget().await;
        Ok(())
    }

    /// Takes the next part of a logical cluster's work. Returns its transaction, if it needs one.
    fn decide(&mut self, state: &State, cluster: &ClusterId) -> Option<(Attempt, Txn)> {
        let mut work = self.due.remove(cluster)?;
        if state.cluster(cluster).is_none() {
            work.objects.iter().for_each(|key| self.dependencies.set(key, Vec::new()));
            return None;
        }
        let services = Arc::clone(&self.services);
        let mut changes = Changes::new(&services, state, cluster);
        let mut taken = Work { refusals: work.refusals, ..Work::default() };
        // An export's bound CRDs come first, or it would report the schema as held back.
        let is_ready = |key: &Key| key.resource() != EXPORTS || !self.unserved.contains(&export_at(key));
        let built = work.next(&mut changes, &mut taken, is_ready);
        let (is_divisible, is_partial) = (taken.objects.len() > 1, changes.is_full() || !taken.labels.is_empty());
        taken.objects.extend(changes.dependencies.keys().cloned());
        for key in &taken.objects {
            self.dependencies.set(key, changes.dependencies.remove(key).unwrap_or_default());
        }
        self.examined += taken.objects.len() as u64;
        if !work.is_empty() {
            work.refusals = work.refusals.saturating_sub(1);
            self.due.insert(cluster.clone(), work);
        }
        let attempt = Attempt { cluster: cluster.clone(), taken, is_divisible, is_partial };
        if let Err(failure) = built {
            self.divide(attempt, &failure.message());
            return None;
        }
        (!changes.txn.operations.is_empty()).then_some((attempt, changes.txn))
    }

    fn conclude(&mut self, attempt: Attempt, outcome: Result<Outcome, HomeError>) -> Result<(), ApiError> {
        match outcome {
            // The events of the transaction enqueue its objects again.
            Ok(Outcome::Done { .. }) => {
                let work = self.due.entry(attempt.cluster).or_default();
                work.refusals = 0;
                if attempt.is_partial {
                    work.add(attempt.taken);
                }
            }
            Ok(Outcome::Refused(Refusal::Malformed { .. })) | Err(HomeError::TooLarge { .. }) => {
                self.divide(attempt, "they are too large for one transaction");
            }
            Ok(Outcome::Refused(_)) => self.repeat(attempt),
            // Smaller transactions let the changes pass that need no room.
            Err(HomeError::StorageFull { .. }) if attempt.is_divisible => self.repeat(attempt),
            Err(HomeError::StorageFull { .. }) => self.postponed.entry(attempt.cluster).or_default().add(attempt.taken),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Enqueues the work of a failed transaction again, for a smaller one.
    fn repeat(&mut self, Attempt { cluster, taken, .. }: Attempt) {
        let work = self.due.entry(cluster).or_default();
        work.refusals = taken.refusals.saturating_add(1);
        work.add(taken);
    }

    /// Handles a failure that would recur. In the end only the object that causes it is left out, until its next event.
    fn divide(&mut self, attempt: Attempt, why: &str) {
        if attempt.is_divisible {
            self.repeat(attempt);
        } else {
            let cluster = attempt.cluster;
            tracing::warn!(%cluster, why, "the exports and bindings of a workspace cannot be brought up to date");
        }
    }
}

impl Reconciler for ExportReconciler {
    const NAME: ReconcilerName = ReconcilerName::Exports;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            let start = Instant::now();
            let is_done = self.step().await.map_err(|failure| {
                // The failed step may have taken work from the sets, so the next one scans everything.
                self.seen = None;
                ReconcileError::Failed(failure.message())
            })?;
            let pause = start.elapsed().clamp(PAUSE, RETRY);
            if !is_done {
                return Ok(Wake::after(pause));
            }
            let next = self.held_back.values().chain(&self.retry_at).chain(&self.providers.check_at).min();
            let timeout = next.map(|at| at.saturating_duration_since(Instant::now()));
            let now_ms = self.services.clock.wall_ms();
            let due = self.dependencies.next_time_ms().map(|ms| Duration::from_millis(ms.saturating_sub(now_ms)));
            let timeout = timeout.into_iter().chain(due).min();
            Ok(Wake { pause, timeout, changes: Some(self.changes()), signal: None })
        })
    }
}

/// Whether the group reads a published object from this key, and not from another copy.
fn is_used(state: &State, key: &Key) -> bool {
    let (resource, origin) = copy::original(key);
    ClusterId::new(origin).is_ok_and(|id| Origin::of(state, &id).key(resource, key.name()).as_ref() == Some(key))
}

/// `<logical cluster>:<name>`, for the key of an export or of its copy.
fn export_at(key: &Key) -> String {
    format!("{}:{}", copy::original(key).1, key.name())
}
