//! Reconciles bound CRDs, bindings, claim labels and endpoint slices. The runner runs it on the group's leader.
//!
//! Events enqueue logical clusters. A new leader's initial scan enqueues all that have an object of these kinds. The
//! reconciler keeps no state that this scan cannot rebuild.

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
use hanse_schema::metadata;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::transit::Transit;
use hanse_store::txn::{Outcome, Refusal, Txn};
use serde_json::Value;
use tokio::time::Instant;

use super::changes::Changes;
use super::endpoints::{PARTITION_SETS, PARTITIONS, SLICES};
use super::offer::Offer;
use super::{binding, claims, crd, defaults, endpoints, identity, unbinding};
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{EXPORT_LABEL, crds_scope, hashed};
use hanse_api_kinds::crds::CRDS;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::shard::SHARDS;
use hanse_api_kinds::workspace_type::WORKSPACE_TYPES;
use hanse_api_publication::copy::{self, Origin};
use hanse_api_publication::excerpt::{CONVERSIONS, EXPORTS, SCHEMAS, scope};

/// The minimum pause between steps, which batches a burst of events. After a longer step the pause is as long as the
/// step, up to `RETRY`, so that requests keep a core.
const PAUSE: Duration = Duration::from_millis(20);
/// The longest pause, and the least time between two checks of a schema that is held back.
const RETRY: Duration = Duration::from_secs(1);
/// The maximum number of logical clusters in one step. Their transactions share log entries.
const CLUSTERS_AT_ONCE: usize = 128;
const KINDS: [&str; 4] = [BINDINGS, EXPORTS, SLICES, PARTITION_SETS];

/// The reconciler for one leadership term.
pub struct ExportReconciler {
    services: Arc<Services>,
    /// The last revision whose events were processed; `None` before the initial scan.
    seen: Option<Revision>,
    regions: Vec<(Value, String)>,
    /// Logical clusters of any region whose exports or schemas have changed.
    providers: BTreeSet<ClusterId>,
    /// Exports, schemas and conversions that are stored but not in use, such as those from a provider's next home. No
    /// event of theirs tells when they come into use.
    unused: BTreeSet<Key>,
    /// Providers with a schema that would break objects, and the time of the next check.
    held_back: BTreeMap<ClusterId, Instant>,
    /// Exports whose bindings and slices need reconciling.
    exports: BTreeSet<String>,
    /// Bound CRDs that their export may no longer offer, and whether a binding has changed since they were last
    /// checked.
    unoffered: (BTreeSet<Key>, bool),
    /// The work queue: logical clusters with their counts of consecutive rejected transactions. `last` is the
    /// round-robin cursor.
    due: BTreeMap<ClusterId, u32>,
    last: Option<ClusterId>,
    /// Logical clusters that wait for an export, for a name, or for the deletion of their objects.
    waiting: BTreeSet<ClusterId>,
}

impl ExportReconciler {
    /// Creates the reconciler for one term. Its first step runs the initial scan.
    pub fn new(services: Arc<Services>) -> Self {
        Self {
            services,
            seen: None,
            regions: Vec::new(),
            providers: BTreeSet::new(),
            unused: BTreeSet::new(),
            held_back: BTreeMap::new(),
            exports: BTreeSet::new(),
            unoffered: (BTreeSet::new(), false),
            due: BTreeMap::new(),
            last: None,
            waiting: BTreeSet::new(),
        }
    }

    /// Processes one batch of pending work. Returns true if none remains.
    ///
    /// # Errors
    /// The group is unavailable.
    pub async fn step(&mut self) -> Result<bool, ApiError> {
        let home = Arc::clone(self.services.federation.local());
        self.note(&home.read_local());
        self.providers
            .extend(self.held_back.iter().filter(|(_, at)| **at <= Instant::now()).map(|(cluster, _)| cluster.clone()));
        while let Some(provider) = self.providers.pop_first() {
            self.serve(&home.read_local(), provider).await?;
        }
        let state = home.read_local();
        self.note(&state);
        self.spread(&state);
        let after = self.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self.due.range((after, Bound::Unbounded)).chain(&self.due).map(|(cluster, _)| cluster.clone());
        let in_turn: Vec<ClusterId> = in_turn.take(CLUSTERS_AT_ONCE.min(self.due.len())).collect();
        // Update a provider's bound CRDs first, or its export would report the schema as held back.
        let in_turn: Vec<ClusterId> = in_turn.into_iter().filter(|cluster| !self.providers.contains(cluster)).collect();
        let mut submissions = Vec::new();
        for cluster in in_turn {
            let refusals = self.due.remove(&cluster).unwrap_or_default();
            if let Some(txn) = self.decide(&state, &cluster, refusals) {
                submissions.push(((cluster.clone(), refusals), home.submit(txn)));
            }
            self.last = Some(cluster);
            tokio::task::yield_now().await;
        }
        let (clusters, outcomes): (Vec<_>, Vec<_>) = submissions.into_iter().unzip();
        for ((cluster, refusals), outcome) in clusters.into_iter().zip(join_all(outcomes).await) {
            match outcome {
                Ok(Outcome::Done { .. }) => drop(self.due.insert(cluster, 0)),
                Ok(Outcome::Refused(Refusal::Malformed { .. })) | Err(HomeError::TooLarge { .. }) => {
                    tracing::warn!(%cluster, "the bindings of a workspace are too large for one transaction");
                }
                Ok(Outcome::Refused(_)) => drop(self.due.insert(cluster, refusals.saturating_add(1))),
                Err(error) => return Err(error.into()),
            }
        }
        if self.due.is_empty() && std::mem::take(&mut self.unoffered.1) {
            for key in std::mem::take(&mut self.unoffered.0) {
                if !crd::collect(&self.services, &home.read_local(), &key).await? {
                    self.unoffered.0.insert(key);
                }
            }
        }
        Ok(self.due.is_empty() && self.providers.is_empty())
    }

    /// A group without exports and bindings wakes for these kinds only. Otherwise any object may need a claim label.
    fn changes(&self) -> wake::Changes {
        let state = self.services.federation.local().read_local();
        let seen = self.seen.unwrap_or_default();
        let copies = copy::stored_as(EXPORTS);
        let mut scopes: Vec<_> = KINDS.into_iter().chain([&*copies]).map(|resource| scope(resource, None)).collect();
        if scopes.iter().all(|scope| state.count(scope) == 0) {
            // The end of a move can free a bound CRD.
            scopes.extend((!self.unoffered.0.is_empty()).then(Transit::scope));
            wake::Changes::In(scopes, seen)
        } else {
            wake::Changes::Any(seen)
        }
    }

    fn note(&mut self, state: &State) {
        match self.seen.replace(state.revision()).map(|seen| state.events_after(seen)) {
            Some(Ok(events)) => events.for_each(|event| self.enqueue_for(state, event)),
            _ => {
                self.all_with(state, &KINDS);
                self.unoffered = (state.list(&crds_scope(), None).map(|(key, _)| key.clone()).collect(), true);
                for resource in [EXPORTS, &copy::stored_as(EXPORTS)] {
                    self.providers.extend(
                        state
                            .list(&scope(resource, None), None)
                            .filter_map(|(key, _)| ClusterId::new(copy::original(key).1).ok()),
                    );
                    let all = scope(resource, None);
                    self.unused
                        .extend(state.list(&all, None).map(|(key, _)| key).filter(|key| !is_used(state, key)).cloned());
                }
                // A binding deleted at the end of the last term may have left labels behind, and a type may have
                // changed.
                if !self.providers.is_empty() {
                    self.all_with(state, &[LOGICAL_CLUSTERS]);
                }
            }
        }
        for key in std::mem::take(&mut self.unused).into_iter().filter(|key| state.get(key).is_some()) {
            if is_used(state, &key) {
                self.enqueue_users(state, &key);
            } else {
                self.unused.insert(key);
            }
        }
    }

    /// Enqueues what depends on an export, a schema or a conversion.
    fn enqueue_users(&mut self, state: &State, key: &Key) {
        let (resource, origin) = copy::original(key);
        self.providers.extend(ClusterId::new(origin));
        if resource == EXPORTS {
            self.exports.insert(format!("{origin}:{}", key.name()));
        } else {
            self.all_naming(state, origin, key.name());
        }
    }

    fn enqueue_for(&mut self, state: &State, event: &Event) {
        let (key, cluster) = (&event.key, event.key.cluster());
        match copy::original(key).0 {
            EXPORTS | SCHEMAS | CONVERSIONS => {
                self.enqueue_users(state, key);
                self.unused.extend((!is_used(state, key)).then(|| key.clone()));
            }
            BOUND_CRDS => {
                self.exports.insert(key.name().to_owned());
                if event.kind == EventKind::Deleted {
                    self.all_with(state, &[EXPORTS]);
                }
            }
            SHARDS if std::mem::replace(&mut self.regions, endpoints::regions(state)) != self.regions => {
                self.all_with(state, &[SLICES, PARTITION_SETS])
            }
            WORKSPACE_TYPES if String::from_utf8_lossy(&event.object.bytes()).contains("\"Maintain\"") => {
                self.all_with(state, &[LOGICAL_CLUSTERS])
            }
            BINDINGS => self.unoffered.1 = true,
            resource if resource.starts_with(record::PREFIX) => self.unoffered.1 = true,
            _ => {}
        }
        let is_due = match key.resource() {
            BINDINGS | EXPORTS | SCHEMAS | CONVERSIONS | SLICES | PARTITION_SETS | PARTITIONS => true,
            // Also when it arrives from another group, whose reconciler may have left work.
            LOGICAL_CLUSTERS if event.kind == EventKind::Modified || state.custody(&cluster).is_some() => true,
            "secrets" if state.count(&scope(EXPORTS, Some(&cluster))) > 0 => true,
            CRDS if self.waiting.contains(&cluster) => true,
            _ if self.waiting.contains(&cluster) && state.cluster(&cluster).is_some_and(|own| own.deleting) => true,
            storage if event.kind == EventKind::Deleted => {
                provider_of(storage).is_some() && self.waiting.contains(&cluster)
            }
            _ => claims::is_mislabelled(&self.services.crds.bindings(state, &cluster), key, &event.object),
        };
        if is_due {
            self.due.entry(cluster).or_default();
        }
    }

    fn all_with(&mut self, state: &State, resources: &[&str]) {
        for resource in resources {
            self.due.extend(state.list(&scope(resource, None), None).map(|(key, _)| (key.cluster(), 0)));
        }
    }

    /// Enqueues the exports of a provider that refer to a schema.
    fn all_naming(&mut self, state: &State, provider: &str, schema: &str) {
        let Ok(provider) = ClusterId::new(provider) else { return };
        for (key, _) in state.list(&Origin::of(state, &provider).scope(EXPORTS), None) {
            let offer = Offer::find(&self.services, state, &provider, key.name());
            let offer = offer.filter(|offer| offer.resources().any(|resource| resource.schema == schema));
            self.exports.extend(offer.map(|offer| offer.id()));
        }
    }

    /// Enqueues everything that depends on the changed exports.
    fn spread(&mut self, state: &State) {
        let exports = std::mem::take(&mut self.exports);
        if exports.is_empty() {
            return;
        }
        let labels: BTreeSet<String> = exports.iter().map(|export| hashed(export)).collect();
        for all in [BINDINGS, SLICES].map(|resource| scope(resource, None)) {
            let referring = state
                .list(&all, None)
                .filter(|(_, object)| object.label(EXPORT_LABEL).is_some_and(|label| labels.contains(label)));
            self.due.extend(referring.map(|(key, _)| (key.cluster(), 0)));
        }
        self.due.extend(self.waiting.iter().map(|cluster| (cluster.clone(), 0)));
        self.unoffered.0.extend(
            state.list(&crds_scope(), None).map(|(key, _)| key).filter(|key| exports.contains(key.name())).cloned(),
        );
        self.unoffered.1 = true;
    }

    async fn serve(&mut self, state: &State, provider: ClusterId) -> Result<(), ApiError> {
        // A copy can arrive before the tree names its logical cluster.
        let is_known = state.home_of(&provider).is_some() || state.tree().get(&provider).is_some();
        let (mut is_done, begun) = (is_known, Instant::now());
        for (key, _) in state.list(&Origin::of(state, &provider).scope(EXPORTS), None) {
            if let Some(offer) = Offer::find(&self.services, state, &provider, key.name()) {
                is_done &= crd::update(&self.services, state, &offer).await?;
            }
        }
        self.held_back.remove(&provider);
        if !is_done {
            self.held_back.insert(provider, Instant::now() + RETRY + begun.elapsed() * 100);
        }
        Ok(())
    }

    fn decide(&mut self, state: &State, cluster: &ClusterId, refusals: u32) -> Option<Txn> {
        self.waiting.remove(cluster);
        state.cluster(cluster)?;
        let mut changes = Changes::new(&self.services, state, cluster);
        // Among many objects, one is always being written. A smaller transaction is less likely to conflict.
        changes.operations_max = changes.operations_max.checked_shr(refusals).unwrap_or_default().max(1);
        if let Err(failure) = reconcile(&mut changes) {
            tracing::warn!(%cluster, why = failure.message(), "the exports and bindings of a workspace cannot be brought up to date");
            return None;
        }
        if changes.waits {
            self.waiting.insert(cluster.clone());
        }
        Some(changes.txn).filter(|txn| !txn.operations.is_empty())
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
            let timeout = self.held_back.values().min().map(|at| at.saturating_duration_since(Instant::now()));
            Ok(Wake { pause, timeout, changes: Some(self.changes()), signal: None })
        })
    }
}

/// Whether the group reads a published object from this key, and not from another copy.
fn is_used(state: &State, key: &Key) -> bool {
    let (resource, origin) = copy::original(key);
    ClusterId::new(origin).is_ok_and(|id| Origin::of(state, &id).key(resource, key.name()).as_ref() == Some(key))
}

/// Builds the next transaction for one logical cluster. Relabelling gets its own transaction, so that no key is written
/// twice.
fn reconcile(changes: &mut Changes<'_>) -> Result<(), ApiError> {
    unbinding::remove_unserved(changes);
    if changes.txn.operations.is_empty() {
        let all = changes.state.cluster_resources(changes.cluster).map(str::to_owned).collect();
        claims::relabel(changes, &all);
    }
    if !changes.txn.operations.is_empty() {
        return Ok(());
    }
    let mut bindings = changes.all(BINDINGS);
    defaults::maintain(changes, &mut bindings);
    binding::compute_status(changes, &mut bindings);
    defaults::initialized(changes, &bindings)?;
    for object in bindings {
        if metadata::is_deleting(&object) { unbinding::step(changes, object) } else { changes.put(BINDINGS, object) }?;
    }
    for resource in [EXPORTS, SLICES, PARTITION_SETS] {
        for old in changes.all(resource) {
            let mut object = old.clone();
            match resource {
                _ if changes.is_full() => return Ok(()),
                EXPORTS => identity::compute_status(changes, &mut object, &old)?,
                SLICES => endpoints::compute_slice_status(changes, &mut object),
                _ => endpoints::compute_set_status(changes, &mut object)?,
            }
            changes.put(resource, object)?;
        }
    }
    Ok(())
}
