//! The metrics that `/metrics` shows besides the API's own: group, links, tree, controllers, webhooks, state and
//! process.
//!
//! Each component counts its own events in atomics. This module reads them at scrape time and runs nothing between
//! scrapes. The number of series is bounded by the federation's daemons and regions, and never depends on the stored
//! data.

use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use hanse_api_egress::HttpsEgress;
use hanse_api_publication::copy;
use hanse_api_server::api::Api;
use hanse_controllers::controller_metrics::ControllerMetrics;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;
use hanse_raft::group::Group;
use hanse_runner::metrics::RunnerMetrics;
use hanse_store::home::{Home, MemoryLevel};
use hanse_sync::mesh::LinkState;

use crate::admin::agreement::Agreement;
use crate::admin::overview::Views;
use crate::admin::site_metrics;
use crate::keys::credentials::CredentialsState;
use crate::keys::renewal::RenewalState;
use crate::keys::serving::ServingState;
use crate::peers::forwarding::Forwarding;
use crate::peers::tree_exchange::Contacts;
use crate::process::disk_space::Space;
use crate::process::threads;
use crate::process::usage::Process;

/// The components that metrics are read from.
pub(crate) struct Sources {
    pub(crate) group: Group,
    pub(crate) home: Arc<dyn Home>,
    pub(crate) forwarding: Forwarding,
    pub(crate) contacts: Contacts,
    pub(crate) egress: Arc<HttpsEgress>,
    pub(crate) controller_metrics: Arc<ControllerMetrics>,
    pub(crate) runner: Arc<RunnerMetrics>,
    pub(crate) space: Space,
    agreement: Arc<Agreement>,
    renewal: RenewalState,
    serving: ServingState,
    credentials: CredentialsState,
    pub(crate) started_ms: u64,
    /// The API server that exposes these metrics. Weak, so that the metrics do not keep it alive.
    pub(crate) api: OnceLock<Weak<Api>>,
}

impl Sources {
    /// Takes the components from `views`. `started_ms` is reported as the start time of the process.
    pub(crate) fn new(views: &Views, egress: Arc<HttpsEgress>, started_ms: u64) -> Self {
        Self {
            group: views.group.clone(),
            home: Arc::clone(&views.home),
            forwarding: views.forwarding.clone(),
            contacts: views.contacts.clone(),
            egress,
            controller_metrics: Arc::default(),
            runner: Arc::default(),
            space: views.space.clone(),
            agreement: Arc::clone(&views.agreement),
            renewal: views.renewal.clone(),
            serving: views.serving.clone(),
            credentials: Arc::clone(&views.credentials),
            started_ms,
            api: OnceLock::new(),
        }
    }

    /// Writes all metrics.
    pub(crate) fn write(&self, out: &mut Exposition) {
        self.group.write_metrics(out);
        self.write_state(out);
        self.write_disk(out);
        self.write_memory(out);
        self.write_links(out);
        site_metrics::write(out, &self.home.read_local(), &self.group.status(), &self.forwarding);
        self.write_certificates(out);
        out.sample(&CREDENTIALS_BROKEN, &[], self.credentials.load().len() as u64);
        for lag in self.contacts.lag() {
            if let Some(behind) = lag.behind {
                out.sample(&TREE_BEHIND, &[&lag.group], behind);
            }
            out.sample(&TREE_CONTACT, &[&lag.group], u64::from(lag.behind.is_some()));
        }
        out.sample(&TREE_MERGES, &[], self.contacts.merges());
        out.sample(&CONTROLLERS_WAITING, &[], self.controller_metrics.waiting());
        out.sample(&CONTROLLERS_ANSWERED, &["done"], self.controller_metrics.done());
        out.sample(&CONTROLLERS_ANSWERED, &["failed"], self.controller_metrics.failed());
        self.runner.write(out);
        self.egress.write_metrics(out);
        self.write_process(out);
    }

    fn write_state(&self, out: &mut Exposition) {
        let view = self.home.read_local();
        let api = self.api.get().and_then(Weak::upgrade);
        for other in copy::groups(&view) {
            out.sample(
                &COPY_CONFIRMED,
                &[other.as_str()],
                copy::confirmed_ms(&view, &other).unwrap_or_default() / 1_000,
            );
            let lag = api.as_ref().map(|api| api.lags().lag(&view, &other)).unwrap_or_default();
            out.sample(&COPY_LAG, &[other.as_str()], lag.as_secs());
            out.sample(&COPY_LEFT_OUT, &[other.as_str()], copy::left_out(&view, &other));
        }
        let group = self.home.group().as_str();
        out.sample(&REVISION, &[group], view.revision().0);
        out.sample(&DIFFERING, &[group], self.agreement.last().map_or(0, |last| last.differing.len()) as u64);
        let away = view.transits().into_iter().filter(|(id, _)| view.cluster(id).is_none());
        let in_transit: u64 = away.map(|(id, _)| view.moving_objects(&id)).sum();
        out.sample(&OBJECTS, &[group], view.objects() - in_transit);
        out.sample(&CLUSTERS, &[group], view.cluster_count() as u64);
        out.sample(&WINDOW_EVENTS, &[group], view.revision().0.saturating_sub(view.oldest().0));
        out.sample(&WINDOW_BYTES, &[group], view.history().bytes() as u64);
    }

    fn write_disk(&self, out: &mut Exposition) {
        if let Some((free, total)) = self.space.bytes() {
            out.sample(&DISK_BYTES, &["free"], free);
            out.sample(&DISK_BYTES, &["total"], total);
        }
        let (topics, subscriptions) = self.home.hub().visited();
        out.sample(&TOPICS, &[], topics as u64);
        out.sample(&SUBSCRIPTIONS, &[], subscriptions as u64);
    }

    fn write_memory(&self, out: &mut Exposition) {
        let memory = self.home.memory();
        let Some(limit) = memory.limit else { return };
        out.sample(&MEMORY_BYTES, &["used"], memory.used);
        out.sample(&MEMORY_BYTES, &["limit"], limit);
        for level in [MemoryLevel::Ample, MemoryLevel::Low, MemoryLevel::Exhausted] {
            out.sample(&MEMORY_LEVEL, &[level.as_str()], u64::from(level == memory.level));
        }
    }

    fn write_links(&self, out: &mut Exposition) {
        for link in self.forwarding.mesh().links() {
            let daemon = link.peer.daemon.to_string();
            for (stream_kind, state) in [("control", &link.state), ("bulk", &link.bulk)] {
                out.sample(&LINK_UP, &[&daemon, stream_kind], u64::from(matches!(state, LinkState::Connected { .. })));
                if let LinkState::Connected { rtt, .. } = state {
                    out.fraction(&LINK_RTT, &[&daemon, stream_kind], rtt.as_secs_f64());
                }
            }
            out.sample(&LINK_BYTES, &[&daemon, "in"], link.bytes_in);
            out.sample(&LINK_BYTES, &[&daemon, "out"], link.bytes_out);
            let name = self.forwarding.name(link.peer.daemon);
            out.sample(&PEER_INFO, &[&daemon, &name, link.peer.region.as_str()], 1);
        }
    }

    fn write_certificates(&self, out: &mut Exposition) {
        let seconds = |end: SystemTime| end.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        let ends = [
            ("api", self.serving.status().map(|shown| shown.not_after_ms / 1000)),
            ("peers", self.forwarding.mesh().certificate_end().map(seconds)),
            ("authority", self.renewal.authority_end_ms().map(|end_ms| end_ms / 1000)),
        ];
        for (purpose, end) in ends {
            end.into_iter().for_each(|end| out.sample(&CERTIFICATE_END, &[purpose], end));
        }
    }

    fn write_process(&self, out: &mut Exposition) {
        let process = Process::now();
        let sizes = [
            (&PROCESS_RSS, process.rss_bytes),
            (&PROCESS_VIRTUAL, process.virtual_bytes),
            (&PROCESS_FILES, process.files),
            (&PROCESS_FILES_MAX, process.files_max),
            (&PROCESS_THREADS, process.threads),
        ];
        for (metric, value) in sizes {
            value.into_iter().for_each(|value| out.sample(metric, &[], value));
        }
        if let Some(seconds) = process.cpu_seconds {
            out.fraction(&PROCESS_CPU, &[], seconds);
        }
        out.fraction(&PROCESS_START, &[], Duration::from_millis(self.started_ms).as_secs_f64());
        let runtime = tokio::runtime::Handle::current().metrics();
        out.sample(&TASKS, &[], runtime.num_alive_tasks() as u64);
        out.sample(&TASKS_QUEUED, &[], runtime.global_queue_depth() as u64);
        out.sample(&WORKERS, &[], runtime.num_workers() as u64);
        out.sample(&BLOCKING, &[], threads::blocking() as u64);
        let own = self.group.status().daemon;
        let (daemon, name, region) = (own.to_string(), self.forwarding.name(own), self.home.group().as_str());
        out.sample(&BUILD, &[env!("CARGO_PKG_VERSION"), &daemon, &name, region], 1);
    }
}

const REVISION: Metric =
    Metric::gauge("hanse_store_revision", &["group"], "The newest revision that this replica shows");
const OBJECTS: Metric = Metric::gauge("hanse_store_objects", &["group"], "Objects kept here, of all workspaces");
const DIFFERING: Metric = Metric::gauge(
    "hanse_replicas_differing",
    &["group"],
    "Replicas whose state differed from the majority at the last comparison; told by the leader",
);
const CLUSTERS: Metric =
    Metric::gauge("hanse_store_workspaces", &["group"], "Logical clusters at home in the group, `root` included");
const WINDOW_EVENTS: Metric = Metric::gauge(
    "hanse_store_window_events",
    &["group"],
    "Events that a watch can still resume from; older ones are answered with 410",
);
const WINDOW_BYTES: Metric = Metric::gauge("hanse_store_window_bytes", &["group"], "Bytes of those events");
const DISK_BYTES: Metric = Metric::gauge(
    "hanse_disk_bytes",
    &["of"],
    "Bytes of the file system of the data: `free` for the daemon, and `total`",
);
const MEMORY_BYTES: Metric =
    Metric::gauge("hanse_memory_bytes", &["of"], "Bytes of the daemon's memory: `used`, and its `limit`");
const MEMORY_LEVEL: Metric = Metric::gauge(
    "hanse_memory_level",
    &["level"],
    "1 for the daemon's level of memory: `ample`, `low` (workspaces that grow much are refused), `exhausted` (all growth is)",
);
const TOPICS: Metric =
    Metric::gauge("hanse_store_topics", &[], "Resources of logical clusters that somebody watches or waits for here");
const SUBSCRIPTIONS: Metric = Metric::gauge("hanse_store_subscriptions", &[], "Subscriptions to them");
const LINK_UP: Metric = Metric::gauge(
    "hanse_link_up",
    &["daemon", "lane"],
    "1 while there is a link to another daemon: `control` for Raft and the tree, `bulk` for carried requests and snapshots",
);
const LINK_RTT: Metric =
    Metric::gauge("hanse_link_rtt_seconds", &["daemon", "lane"], "The round trip time that was measured last");
const LINK_BYTES: Metric = Metric::gauge(
    "hanse_link_bytes",
    &["daemon", "direction"],
    "Bytes on the links that stand now; begins anew with a new link",
);
const PEER_INFO: Metric = Metric::gauge(
    "hanse_peer_info",
    &["daemon", "name", "region"],
    "1 for each other daemon: what its number stands for",
);
const CERTIFICATE_END: Metric = Metric::gauge(
    "hanse_certificate_end_seconds",
    &["purpose"],
    "When a certificate ends, in seconds since 1970: `api` for clients, `peers` for other daemons, and the region's `authority`, where it is at hand",
);
const CREDENTIALS_BROKEN: Metric = Metric::gauge(
    "hanse_credential_files_broken",
    &[],
    "Files of credentials that have changed and cannot be reloaded",
);
const TREE_BEHIND: Metric = Metric::gauge(
    "hanse_tree_behind_changes",
    &["group"],
    "Changes of another group's documents that this one is known to miss; told by the leader, while it hears that group",
);
const TREE_CONTACT: Metric =
    Metric::gauge("hanse_tree_session_up", &["group"], "1 while this leader follows another group's part of the tree");
const COPY_CONFIRMED: Metric = Metric::gauge(
    "hanse_publications_confirmed_timestamp_seconds",
    &["group"],
    "When another group last confirmed this one's copy of its access rules and types",
);
const COPY_LAG: Metric = Metric::gauge(
    "hanse_publications_lag_seconds",
    &["group"],
    "For how long that copy has lacked a change that the group has made",
);
const COPY_LEFT_OUT: Metric =
    Metric::gauge("hanse_publications_left_out_objects", &["group"], "Objects that have found no room in that copy");
const TREE_MERGES: Metric =
    Metric::counter("hanse_tree_changes_merged_total", &[], "Changes of other groups' documents merged by this daemon");
const CONTROLLERS_WAITING: Metric =
    Metric::gauge("hanse_controllers_items", &[], "Items that the controllers have to do with; on the leader only");
const CONTROLLERS_ANSWERED: Metric = Metric::counter(
    "hanse_controllers_transactions_total",
    &["outcome"],
    "Transactions of the controllers: answered, or without an answer",
);
const PROCESS_RSS: Metric = Metric::gauge("process_resident_memory_bytes", &[], "Memory that the process holds");
const PROCESS_VIRTUAL: Metric = Metric::gauge("process_virtual_memory_bytes", &[], "Address space of the process");
const PROCESS_FILES: Metric = Metric::gauge("process_open_fds", &[], "Open file descriptors");
const PROCESS_FILES_MAX: Metric = Metric::gauge("process_max_fds", &[], "Most file descriptors that it may have open");
const PROCESS_THREADS: Metric = Metric::gauge("process_threads", &[], "Threads of the process");
const PROCESS_CPU: Metric = Metric::counter("process_cpu_seconds_total", &[], "Time on a core, user and system");
const PROCESS_START: Metric =
    Metric::gauge("process_start_time_seconds", &[], "When the daemon started, in seconds since 1970");
const TASKS: Metric = Metric::gauge("hanse_runtime_tasks", &[], "Tasks alive in the runtime");
const TASKS_QUEUED: Metric =
    Metric::gauge("hanse_runtime_queued_tasks", &[], "Tasks that wait in the runtime's shared queue for a worker");
const WORKERS: Metric = Metric::gauge("hanse_runtime_workers", &[], "Worker threads of the runtime");
const BLOCKING: Metric = Metric::gauge(
    "hanse_runtime_blocking_threads",
    &[],
    "Threads for work that blocks, idle ones included; many of them mean a slow disk",
);
const BUILD: Metric = Metric::gauge(
    "hanse_build_info",
    &["version", "daemon", "name", "region"],
    "1: the version that runs, and which daemon this is",
);

/// The metrics of this file, for the reference page.
#[cfg(test)]
const METRICS: [&Metric; 37] = [
    &REVISION,
    &DIFFERING,
    &OBJECTS,
    &CLUSTERS,
    &WINDOW_EVENTS,
    &WINDOW_BYTES,
    &DISK_BYTES,
    &MEMORY_BYTES,
    &MEMORY_LEVEL,
    &TOPICS,
    &SUBSCRIPTIONS,
    &LINK_UP,
    &LINK_RTT,
    &LINK_BYTES,
    &PEER_INFO,
    &CERTIFICATE_END,
    &CREDENTIALS_BROKEN,
    &TREE_BEHIND,
    &TREE_CONTACT,
    &COPY_CONFIRMED,
    &COPY_LAG,
    &COPY_LEFT_OUT,
    &TREE_MERGES,
    &CONTROLLERS_WAITING,
    &CONTROLLERS_ANSWERED,
    &PROCESS_RSS,
    &PROCESS_VIRTUAL,
    &PROCESS_FILES,
    &PROCESS_FILES_MAX,
    &PROCESS_THREADS,
    &PROCESS_CPU,
    &PROCESS_START,
    &TASKS,
    &TASKS_QUEUED,
    &WORKERS,
    &BLOCKING,
    &BUILD,
];

/// The sections of the reference page, and the metrics in each.
#[cfg(test)]
fn reference() -> Vec<(&'static str, Vec<&'static Metric>)> {
    vec![
        ("The API", hanse_api_context::metrics::METRICS.to_vec()),
        ("The API, under kube-apiserver's names", hanse_api_context::metrics::apiserver::METRICS.to_vec()),
        ("Fairness", hanse_api_server::fairness::METRICS.to_vec()),
        ("Authentication", hanse_api_server::api::people::METRICS.to_vec()),
        ("Mounted clusters", hanse_api_mount::METRICS.to_vec()),
        ("Webhooks", hanse_api_egress::metrics::METRICS.to_vec()),
        ("The audit log", hanse_api_server::audit::queue::METRICS.to_vec()),
        ("The group", hanse_raft::measure::METRICS.to_vec()),
        ("Regions, sites and standbys", site_metrics::METRICS.to_vec()),
        ("Background work", hanse_runner::metrics::METRICS.to_vec()),
        ("State, links, tree, controllers, process", METRICS.to_vec()),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::reference;

    /// The page between its marks is what this program says; to renew it, write what the failure shows.
    #[test]
    fn the_reference_page_names_every_metric() {
        let mut table = String::new();
        for (group_version, metrics) in reference() {
            table.push_str(&format!(
                "\n## {group_version}\n\n| metric | kind | labels | meaning |\n| --- | --- | --- | --- |\n"
            ));
            for metric in metrics {
                let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
                let (name, kind, labels) = (metric.name, metric.kind.as_str(), labels.join(", "));
                table.push_str(&format!("| `{name}` | {kind} | {labels} | {} |\n", metric.help));
            }
        }
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operate/metrics.md");
        let page = std::fs::read_to_string(path).unwrap();
        let (_, rest) = page.split_once("<!-- metrics -->\n").expect("the table begins with a mark");
        let (shown, _) = rest.split_once("<!-- metrics -->").expect("the table ends with a mark");
        if shown != table {
            let renewed = std::env::temp_dir().join("metrics.md");
            std::fs::write(&renewed, page.replace(shown, &table)).unwrap();
            panic!("docs/operate/metrics.md is not what the program says: copy {}", renewed.display());
        }
    }

    #[test]
    fn names_follow_the_conventions_and_are_unique() {
        let mut names = BTreeSet::new();
        for (_, metrics) in reference() {
            for metric in metrics {
                assert!(names.insert(metric.name), "{} is there twice", metric.name);
                let counts = metric.kind.as_str() == "counter";
                assert_eq!(counts, metric.name.ends_with("_total"), "{}: counters end with _total", metric.name);
                assert!(!metric.help.ends_with('.') && !metric.help.is_empty(), "{}", metric.name);
                let banned = ["workspace", "cluster", "user", "object", "namespace", "path", "host"];
                assert!(
                    metric.labels.iter().all(|label| !banned.contains(label)),
                    "{}: {:?}",
                    metric.name,
                    metric.labels
                );
            }
        }
    }
}
