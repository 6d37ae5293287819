//! The state and the tasks of one export in one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::api::Api;
use super::lease::Tenure;
use super::mount::OrderedClusters;
use super::pass::Stop;
use super::queue::{Queue, Task};
use super::regions::Regions;
use super::summary::{BindingSummary, CopySummary, NamespaceSummary, OrderSummary, RelatedSummary};
use super::survey::LAST_ROUND;
use super::table::Table;
use super::{lock, pass, watches};
use crate::cluster::Cluster;
use crate::consent::{Consent, Resource};

/// The most consumers that have a pass at a time.
const PASSES_MAX: usize = 16;
/// While nothing changes, one namespace is surveyed at this interval, however many there are.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(20);

pub(crate) struct Syncer {
    pub(super) consent: Consent,
    /// As [`Consent::key`].
    pub(super) key: String,
    /// As [`Consent::template_hash`].
    pub(super) template: String,
    /// Secrets, ConfigMaps, and then the consent's products.
    pub(super) related: Vec<Resource>,
    /// Acts as the export's user.
    pub(super) cluster: Api,
    pub(super) tenure: Arc<Tenure>,
    pub(super) queue: Queue,
    pub(super) namespaces: Table<NamespaceSummary>,
    /// The consumers' prefixes, as the names of its rows.
    pub(super) prefixes: Table<()>,
    /// One for each of the consent's orders.
    pub(super) copies: Vec<Table<CopySummary>>,
    /// By the URLs of the regions.
    pub(super) regions: Mutex<BTreeMap<String, Arc<Region>>>,
    /// For each consumer, the region in which its binding has last appeared or changed.
    pub(super) homes: Mutex<BTreeMap<String, String>>,
    /// The namespaces that wait for the sweep, each with its consumer.
    pub(super) unswept: Mutex<BTreeSet<(String, String)>>,
    /// For each such namespace, hashes of the events that its workspace has got.
    pub(super) carried_events: Mutex<BTreeMap<(String, String), BTreeSet<u64>>>,
    /// For each such namespace, the versions of the kubeconfigs that its last survey has found.
    pub(super) kubeconfigs: Mutex<BTreeMap<(String, String), BTreeSet<String>>>,
    /// For each such namespace with limits, their hash when they were last carried.
    pub(super) carried_limits: Mutex<BTreeMap<(String, String), u64>>,
    pub(super) ordered_clusters: OrderedClusters,
}

/// The export's consumers in one region.
pub(super) struct Region {
    /// At the export's URL.
    pub(super) api: Api,
    pub(super) bindings: Table<BindingSummary>,
    /// One for each of the consent's orders.
    pub(super) orders: Vec<Table<OrderSummary>>,
    /// One for each of [`Syncer::related`].
    pub(super) related: Vec<Table<RelatedSummary>>,
    /// Hashes of the specs of ResourceQuotas, and of LimitRanges.
    pub(super) limits: [Table<u64>; 2],
    /// The levels of Pod Security of the namespaces that have one.
    pub(super) levels: Table<String>,
}

impl Region {
    pub(super) fn is_filled(&self) -> bool {
        self.bindings.is_filled()
            && self.orders.iter().all(Table::is_settled)
            && self.related.iter().all(Table::is_settled)
    }
}

impl Syncer {
    pub(super) fn new(consent: Consent, cluster: &Cluster) -> Self {
        let core = [Resource::core("secrets", "Secret"), Resource::core("configmaps", "ConfigMap")];
        Self {
            key: consent.key(),
            template: consent.template_hash(),
            related: [&core[..], &consent.products].concat(),
            cluster: Api::of_cluster(cluster, &consent.user()),
            tenure: Arc::new(Tenure::new()),
            queue: Queue::default(),
            namespaces: Table::default(),
            prefixes: Table::default(),
            copies: consent.orders.iter().map(|_| Table::default()).collect(),
            regions: Mutex::default(),
            homes: Mutex::default(),
            unswept: Mutex::default(),
            carried_events: Mutex::default(),
            kubeconfigs: Mutex::default(),
            carried_limits: Mutex::default(),
            ordered_clusters: OrderedClusters::default(),
            consent,
        }
    }

    /// Runs until the set is dropped.
    pub(super) fn start(self: &Arc<Self>, regions: watch::Receiver<Regions>) -> JoinSet<()> {
        let (mut tasks, own) = (JoinSet::new(), Arc::clone(self));
        tasks.spawn(watches::of_cluster(Arc::clone(self)));
        tasks.spawn(watches::of_regions(Arc::clone(self), regions));
        tasks.spawn(async move {
            own.filled().await;
            // An agent that the export does not name must leave the Lease to the one that it does.
            while !lock(&own.regions).values().any(|region| region.is_filled()) {
                sleep(POLL * 5).await;
            }
            tokio::join!(own.tenure.keep(&own.cluster, &own.consent), own.dispatch(), own.sweep());
        });
        tasks
    }

    /// Completes when the tables of the cluster are filled.
    pub(super) async fn filled(&self) {
        while !(self.namespaces.is_filled() && self.prefixes.is_filled() && self.copies.iter().all(Table::is_filled)) {
            sleep(POLL).await;
        }
    }

    /// The region of a consumer. For a moment of a move, and while a lost region returns, two have its binding.
    pub(super) fn home(&self, consumer: &str) -> Option<Arc<Region>> {
        let (latest, regions) = (lock(&self.homes).get(consumer).cloned(), lock(&self.regions));
        let mut all = latest.and_then(|server| regions.get(&server)).into_iter().chain(regions.values());
        all.find(|region| !region.bindings.within(consumer, "", "").is_empty()).cloned()
    }

    async fn dispatch(self: &Arc<Self>) {
        let (mut passes, turns) = (JoinSet::new(), Arc::new(Semaphore::new(PASSES_MAX)));
        while let Ok(turn) = Arc::clone(&turns).acquire_owned().await {
            let (own, (consumer, tasks)) = (Arc::clone(self), self.queue.next().await);
            self.tenure.begun().await;
            while passes.try_join_next().is_some() {}
            passes.spawn(async move {
                let failed = pass::run(&own, &consumer, &tasks).await;
                own.queue.finish(&consumer, tasks, &failed);
                drop(turn);
            });
        }
    }

    /// Examines one namespace after the other. That finds the changes that no watch reports, and tries refused orders
    /// again.
    async fn sweep(&self) {
        let (mut last, mut logged) = (Default::default(), String::new());
        loop {
            self.tenure.begun().await;
            if let Err(stop) = self.furnish_for_dry_runs().await {
                let is_refused = matches!(stop, Stop::Refused { .. });
                if is_refused && std::mem::replace(&mut logged, stop.to_string()) != logged {
                    tracing::warn!("{} refuses a namespace for {}: {stop}", self.consent.cluster, self.consent.export);
                }
                sleep(if is_refused { SWEEP_INTERVAL } else { POLL * 10 }).await;
                continue;
            }
            sleep(SWEEP_INTERVAL).await;
            let mut unswept = lock(&self.unswept);
            let after = unswept.range((Bound::Excluded(&last), Bound::Unbounded)).next();
            let Some(next) = after.or(unswept.first()).cloned() else { continue };
            // The pass puts it back if it still has orders.
            unswept.remove(&next);
            self.queue.add(&next.0, Task::Namespace(next.1.clone()));
            self.queue.add(&next.0, Task::Survey { namespace: next.1.clone(), round: LAST_ROUND });
            last = next;
        }
    }
}
