//! Runs the replications of a group's ClusterCachedResources in turn. The runner runs it on the group's leader.
//!
//! An event enqueues one name, so the cost of a change does not grow with the size of its cache.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_base::id::{ClusterId, Revision};
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{self, Wake};
use hanse_schema::export::{BINDINGS, CACHED_RESOURCES};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use tokio::time::Instant;

use super::header;
use super::replication::{Next, Replication};
use crate::dependency::{Dependencies, Dependency};
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_publication::excerpt::{CACHE_ENTRIES, CACHE_HEADERS, scope};

/// The resources that a cache consists of.
const PARTS: [&str; 3] = [CACHED_RESOURCES, CACHE_HEADERS, CACHE_ENTRIES];
/// The pause between steps is as long as the last step, within these bounds, so that requests keep a core.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The time until refused work is tried again.
const RETRY: Duration = Duration::from_secs(2);
/// The most caches in one step. Their transactions share log entries.
const CACHES_AT_ONCE: usize = 16;

/// The reconciler for one leadership term. All its keys are those of ClusterCachedResources.
pub struct CacheReconciler {
    services: Arc<Services>,
    /// The last revision whose events were processed; `None` before the initial scan.
    seen: Option<Revision>,
    replications: BTreeMap<Key, Replication>,
    dependencies: Dependencies,
    /// The work queue. `last` is the round-robin cursor.
    due: BTreeSet<Key>,
    last: Option<Key>,
    /// The caches that wait until `retry_at`.
    refused: BTreeSet<Key>,
    retry_at: Option<Instant>,
}

impl CacheReconciler {
    /// Creates the reconciler for one term. Its first step runs the initial scan.
    pub fn new(services: Arc<Services>) -> Self {
        Self {
            services,
            seen: None,
            replications: BTreeMap::new(),
            dependencies: Dependencies::default(),
            due: BTreeSet::new(),
            last: None,
            refused: BTreeSet::new(),
            retry_at: None,
        }
    }

    /// Processes one batch of pending work. Returns true if none remains.
    ///
    /// # Errors
    /// The first failure of a cache. That cache begins anew after a pause, and the others go on.
    pub async fn step(&mut self) -> Result<bool, ApiError> {
        let services = Arc::clone(&self.services);
        let state = services.federation.local().read_local();
        self.note(&state);
        if self.retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            for key in std::mem::take(&mut self.refused) {
                self.enqueue(key).retry();
            }
        }
        let mut taken = self.take_turns(&state);
        let steps = taken.iter_mut().map(|(key, replication)| replication.step(&services, &state, key));
        let results = join_all(steps.collect::<Vec<_>>()).await;
        let mut failure = None;
        for ((key, replication), result) in taken.into_iter().zip(results) {
            let next = match result {
                Ok((next, dependencies)) => {
                    self.dependencies.set(&key, dependencies);
                    self.replications.extend(state.get(&key).map(|_| (key.clone(), replication)));
                    next
                }
                Err(error) => {
                    failure = failure.or(Some(error));
                    Next::Later
                }
            };
            match next {
                Next::Now => drop(self.due.insert(key)),
                Next::Later => drop(self.refused.insert(key)),
                Next::Never => {}
            }
        }
        self.retry_at = (!self.refused.is_empty()).then_some(self.retry_at.unwrap_or(Instant::now() + RETRY));
        self.note(&services.federation.local().read_local());
        failure.map_or(Ok(self.due.is_empty()), Err)
    }

    /// Takes the next caches from the queue. Forgets those whose logical cluster is not at home here.
    fn take_turns(&mut self, state: &State) -> Vec<(Key, Replication)> {
        let after = self.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self.due.range::<Key, _>((after, Bound::Unbounded)).chain(&self.due).cloned();
        let mut taken = Vec::new();
        for key in in_turn.take(CACHES_AT_ONCE.min(self.due.len())).collect::<Vec<_>>() {
            self.last = self.due.take(&key);
            self.dependencies.set(&key, Vec::new());
            let replication = self.replications.remove(&key).unwrap_or_default();
            taken.extend(state.cluster(&key.cluster()).map(|_| (key, replication)));
        }
        taken
    }

    fn note(&mut self, state: &State) {
        let is_idle = self.is_idle(state);
        match self.seen.replace(state.revision()).map(|seen| state.events_after(seen)) {
            _ if is_idle => {}
            Some(Ok(events)) => events.for_each(|event| self.enqueue_for(state, event)),
            _ => {
                (self.replications, self.dependencies) = Default::default();
                self.scan(state, None);
            }
        }
    }

    fn is_idle(&self, state: &State) -> bool {
        self.replications.is_empty() && PARTS.iter().all(|resource| state.count(&Scope::all(resource)) == 0)
    }

    /// Enqueues the caches of one logical cluster or of all, also those whose ClusterCachedResource is gone.
    fn scan(&mut self, state: &State, cluster: Option<&ClusterId>) {
        for all in PARTS.map(|resource| scope(resource, cluster)) {
            for key in state.list(&all, None).filter_map(|(key, _)| owner(key)) {
                self.replications.remove(&key);
                self.due.insert(key);
            }
        }
    }

    fn enqueue_for(&mut self, state: &State, Event { key, kind, .. }: &Event) {
        let (resource, cluster) = (key.resource(), key.cluster());
        match resource {
            // A former leader may have written it.
            CACHE_ENTRIES => owner(key).into_iter().for_each(|owner| self.enqueue(owner).touch(key.name())),
            CACHED_RESOURCES | CACHE_HEADERS => self.due.extend(owner(key)),
            // It has arrived, or was restored.
            LOGICAL_CLUSTERS if *kind == EventKind::Added => self.scan(state, Some(&cluster)),
            // Its path may have changed.
            LOGICAL_CLUSTERS => {
                self.due.extend(state.list(&scope(CACHED_RESOURCES, Some(&cluster)), None).map(|(key, _)| key.clone()));
            }
            _ => {}
        }
        self.due.extend(self.dependencies.take(&Dependency::Object(key.clone())));
        for cached in self.dependencies.on(&Dependency::Resource(cluster, resource.to_owned())) {
            self.due.insert(cached.clone());
            if let Some(replication) = self.replications.get_mut(cached).filter(|_| resource != BINDINGS) {
                replication.touch(key.name());
            }
        }
    }

    fn enqueue(&mut self, key: Key) -> &mut Replication {
        self.due.insert(key.clone());
        self.replications.entry(key).or_default()
    }
}

impl Reconciler for CacheReconciler {
    const NAME: ReconcilerName = ReconcilerName::Caches;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            let start = Instant::now();
            let is_done = self.step().await.map_err(|failure| ReconcileError::Failed(failure.message()))?;
            let pause = start.elapsed().clamp(PAUSE_MIN, PAUSE_MAX);
            if !is_done {
                return Ok(Wake::after(pause));
            }
            let seen = self.seen.unwrap_or_default();
            let changes = match self.is_idle(&self.services.federation.local().read_local()) {
                true => wake::Changes::In(PARTS.map(Scope::all).into(), seen),
                false => wake::Changes::Any(seen),
            };
            let timeout = self.retry_at.map(|at| at.saturating_duration_since(Instant::now()));
            Ok(Wake { pause, timeout, changes: Some(changes), signal: None })
        })
    }
}

/// The key of the ClusterCachedResource that one of the [`PARTS`] belongs to.
fn owner(key: &Key) -> Option<Key> {
    Key::new(CACHED_RESOURCES, &key.cluster(), "", header::owner(key)).ok()
}
