//! kube-apiserver's metrics of requests, latency and watches, for the dashboards and alerts that are made for it.
//!
//! Names, labels and buckets are those of k8s.io/apiserver v0.36, pkg/endpoints/metrics. A set of labels gets its
//! series at its first request, up to a limit. After that a request takes a shared lock, and adds to atomics.

pub mod labels;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use hanse_metrics::counter::Counters;
use hanse_metrics::exposition::Exposition;
use hanse_metrics::histogram::{Histogram, Scale};
use hanse_metrics::metric::Metric;
use tokio::time::Instant;

use super::{CODES, code_label, code_number};
use hanse_api_http::body::Response;
use labels::{ApiserverLabels, ResourceLabel};

/// The metrics of one daemon.
#[derive(Debug)]
pub struct ApiserverMetrics {
    series: RwLock<BTreeMap<ApiserverLabels, Arc<Series>>>,
    /// The sizes of events, by [`ResourceLabel`].
    events: Box<[OnceLock<Histogram>]>,
    writes: AtomicU64,
    certificates: Histogram,
}

/// The numbers of one set of labels.
#[derive(Debug)]
struct Series {
    codes: Counters,
    durations: Histogram,
    objective: Histogram,
    sizes: Histogram,
    watches: AtomicU64,
}

/// Counts a write as in flight, until it is dropped.
pub struct WriteInFlight<'a>(&'a AtomicU64);

/// As upstream, a watch counts as a request when it ends, with its whole duration.
struct OpenWatch {
    series: Arc<Series>,
    opened: Instant,
}

impl Default for ApiserverMetrics {
    fn default() -> Self {
        Self {
            series: RwLock::default(),
            events: (0..=ResourceLabel::other().0).map(|_| OnceLock::new()).collect(),
            writes: AtomicU64::new(0),
            certificates: Histogram::new(REMAINING),
        }
    }
}

impl ApiserverMetrics {
    /// Counts a response. `waited` is the part of `took` that webhooks and queues have caused.
    pub fn answered(&self, labels: ApiserverLabels, response: Response, took: Duration, waited: Duration) -> Response {
        let series = self.series(labels);
        if labels.verb == "WATCH" && response.body().is_open() {
            series.watches.fetch_add(1, Ordering::Relaxed);
            return response.map(|body| body.holding(OpenWatch { series, opened: Instant::now() }));
        }
        series.codes.at(code_number(response.status().as_u16())).count();
        series.durations.observe_duration(took);
        if !labels.is_dry_run && labels.verb != "WATCH" {
            series.objective.observe_duration(took.saturating_sub(waited));
        }
        if let ("GET" | "LIST", Some(bytes)) = (labels.verb, http_body::Body::size_hint(response.body()).exact()) {
            series.sizes.observe(bytes);
        }
        response
    }

    /// Counts an event that is sent to a watcher.
    pub fn watch_event(&self, resource: ResourceLabel, bytes: usize) {
        self.events[resource.0].get_or_init(|| Histogram::new(EVENT_BYTES)).observe(bytes as u64);
    }

    /// Marks one of the requests in flight as a write.
    pub fn writing(&self) -> WriteInFlight<'_> {
        self.writes.fetch_add(1, Ordering::Relaxed);
        WriteInFlight(&self.writes)
    }

    /// Counts a request by the remaining life of its client certificate.
    pub fn certificate_used(&self, remaining_s: u64) {
        self.certificates.observe(remaining_s);
    }

    pub(super) fn watch_events(&self) -> u64 {
        self.events.iter().filter_map(OnceLock::get).map(|sizes| sizes.observed().count()).sum()
    }

    fn series(&self, labels: ApiserverLabels) -> Arc<Series> {
        let find = |all: &BTreeMap<ApiserverLabels, Arc<Series>>| {
            all.get(&labels).cloned().ok_or_else(|| if all.len() < LABEL_SETS_MAX { labels } else { labels.folded() })
        };
        if let Ok(series) = find(&self.series.read().unwrap_or_else(PoisonError::into_inner)) {
            return series;
        }
        let mut all = self.series.write().unwrap_or_else(PoisonError::into_inner);
        find(&all).unwrap_or_else(|labels| Arc::clone(all.entry(labels).or_insert_with(Series::new)))
    }

    pub(super) fn write(&self, out: &mut Exposition, in_flight: u64, handshakes_failed: u64) {
        // A copy, so that no request waits for the text.
        let all = self.series.read().unwrap_or_else(PoisonError::into_inner).clone();
        for (labels, series) in &all {
            series.write(out, *labels);
        }
        let mut terminations = BTreeMap::new();
        for (labels, series) in &all {
            for code in [429, 504].map(code_number) {
                *terminations.entry((code, labels.values())).or_insert(0) += series.codes.at(code).value();
            }
        }
        for ((code, values), count) in terminations.into_iter().filter(|(_, count)| *count > 0) {
            out.sample(&TERMINATIONS, &[&[code_label(code).as_str()][..], &values].concat(), count);
        }
        for (place, sizes) in self.events.iter().enumerate().filter_map(|(place, sizes)| Some((place, sizes.get()?))) {
            let (values, observed) = (ResourceLabel(place).values(), sizes.observed());
            out.sample(&WATCH_EVENTS, &values, observed.count());
            out.histogram_as_in_go(&WATCH_EVENT_SIZES, &values, &observed);
        }
        let writes = self.writes.load(Ordering::Relaxed);
        out.sample(&IN_FLIGHT, &["mutating"], writes);
        out.sample(&IN_FLIGHT, &["readOnly"], in_flight.saturating_sub(writes));
        out.histogram_as_in_go(&CERTIFICATES, &[], &self.certificates.observed());
        out.sample(&HANDSHAKE_ERRORS, &[], handshakes_failed);
    }
}

impl Series {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            codes: Counters::new(CODES.len()),
            durations: Histogram::new(LATENCIES),
            objective: Histogram::new(Scale { bounds: &LATENCIES.bounds[2..], ..LATENCIES }),
            sizes: Histogram::new(RESPONSE_BYTES),
            watches: AtomicU64::new(0),
        })
    }

    fn write(&self, out: &mut Exposition, labels: ApiserverLabels) {
        let values = labels.values();
        let with_dry_run = [&[values[0], if labels.is_dry_run { "All" } else { "" }][..], &values[1..]].concat();
        for (code, count) in self.codes.used() {
            out.sample(&REQUESTS, &[&[code_label(code).as_str()][..], &with_dry_run].concat(), count);
        }
        for (metric, values, histogram) in [
            (&DURATIONS, &with_dry_run[..], &self.durations),
            (&OBJECTIVE, &values[..], &self.objective),
            (&SIZES, &values[..], &self.sizes),
        ] {
            let observed = histogram.observed();
            if observed.count() > 0 {
                out.histogram_as_in_go(metric, values, &observed);
            }
        }
        if labels.verb == "WATCH" {
            out.sample(&LONG_RUNNING, &values, self.watches.load(Ordering::Relaxed));
        }
    }
}

impl Drop for WriteInFlight<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        let (series, took) = (&self.series, self.opened.elapsed());
        series.watches.fetch_sub(1, Ordering::Relaxed);
        series.codes.at(code_number(200)).count();
        series.durations.observe_duration(took);
    }
}

/// The sets of labels that get series of their own, about 55 each. Further ones count as the resource `other`.
const LABEL_SETS_MAX: usize = 512;

const LATENCIES: Scale = Scale {
    bounds: &[
        5_000, 25_000, 50_000, 100_000, 200_000, 400_000, 600_000, 800_000, 1_000_000, 1_250_000, 1_500_000, 2_000_000,
        3_000_000, 4_000_000, 5_000_000, 6_000_000, 8_000_000, 10_000_000, 15_000_000, 20_000_000, 30_000_000,
        45_000_000, 60_000_000,
    ],
    units_per_shown: 1_000_000,
};
const RESPONSE_BYTES: Scale =
    Scale { bounds: &[1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000], units_per_shown: 1 };
const EVENT_BYTES: Scale = Scale {
    bounds: &[1 << 10, 2 << 10, 4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10, 128 << 10],
    units_per_shown: 1,
};
const REMAINING: Scale = Scale {
    bounds: &[
        0, 1_800, 3_600, 7_200, 21_600, 43_200, 86_400, 172_800, 345_600, 604_800, 2_592_000, 7_776_000, 15_552_000,
        31_104_000,
    ],
    units_per_shown: 1,
};

const OF_REQUESTS: &[&str] = &["component", "group", "resource", "scope", "subresource", "verb", "version"];
const OF_EVENTS: &[&str] = &["group", "resource", "version"];

const REQUESTS: Metric = Metric::counter(
    "apiserver_request_total",
    &["code", "component", "dry_run", "group", "resource", "scope", "subresource", "verb", "version"],
    "Requests answered; a watch counts when it ends",
);
const DURATIONS: Metric = Metric::histogram(
    "apiserver_request_duration_seconds",
    &["component", "dry_run", "group", "resource", "scope", "subresource", "verb", "version"],
    "From a request's head to its answer's head, or to the end of a watch",
);
const OBJECTIVE: Metric = Metric::histogram(
    "apiserver_request_sli_duration_seconds",
    OF_REQUESTS,
    "The duration of requests without the waits for webhooks and in the queues of fairness; no watches or dry runs",
);
const TERMINATIONS: Metric = Metric::counter(
    "apiserver_request_terminations_total",
    &["code", "component", "group", "resource", "scope", "subresource", "verb", "version"],
    "Requests that got 429 for a limit, or 504 for their time",
);
const SIZES: Metric =
    Metric::histogram("apiserver_response_sizes", OF_REQUESTS, "Bytes of the answers to `GET` and `LIST`");
const IN_FLIGHT: Metric = Metric::gauge(
    "apiserver_current_inflight_requests",
    &["request_kind"],
    "Requests at work at the moment of the scrape, watches apart: `readOnly` or `mutating`",
);
const LONG_RUNNING: Metric = Metric::gauge("apiserver_longrunning_requests", OF_REQUESTS, "Watches open");
const WATCH_EVENTS: Metric = Metric::counter("apiserver_watch_events_total", OF_EVENTS, "Events sent to watchers");
const WATCH_EVENT_SIZES: Metric = Metric::histogram("apiserver_watch_events_sizes", OF_EVENTS, "Bytes of each event");
const CERTIFICATES: Metric = Metric::histogram(
    "apiserver_client_certificate_expiration_seconds",
    &[],
    "The remaining life of the certificate, for each request with one that `client_ca` has signed",
);
const HANDSHAKE_ERRORS: Metric =
    Metric::counter("apiserver_tls_handshake_errors_total", &[], "TLS handshakes that failed or took too long");

/// These metrics, for the reference page.
pub const METRICS: [&Metric; 11] = [
    &REQUESTS,
    &DURATIONS,
    &OBJECTIVE,
    &TERMINATIONS,
    &SIZES,
    &IN_FLIGHT,
    &LONG_RUNNING,
    &WATCH_EVENTS,
    &WATCH_EVENT_SIZES,
    &CERTIFICATES,
    &HANDSHAKE_ERRORS,
];
