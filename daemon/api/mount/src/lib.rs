//! Mounts: workspaces that proxy to Kubernetes clusters through agents' tunnels.
//!
//! ```text
//! Workspace ── spec.mount ──► ClusterMount ── spec.agent ──► ClusterAgent ── status.keyHash ──► tunnels
//! ```
//! The path of a mounted workspace resolves to the Kubernetes cluster. Its id resolves to an ordinary logical cluster,
//! which holds the grants. All these objects are in the tree or are published, so every region can authorize a request
//! without the home.
//!
//! An agent keeps a control connection to two regions, and opens one data connection for each request in flight. The
//! location of a tunnel is not stored: a daemon without one asks the daemons of the agent's regions. The daemon with
//! the tunnel authenticates the user, from publications.
//!
//! A mount may also name any object with a URL, which is then reached without an agent ([`by_url`], [`direct`]).
//! An export whose objects are delivered to a cluster uses the tunnels, too ([`relay`], [`ordered`]).
//!
//! This crate holds the tunnels and writes the status of mounts. It must not know routing, authorization or the verbs.
//! Requests enter through `route` in `hanse_api_server`. `hanse_runner` runs the [`reconciler`] while this daemon
//! leads, and retries a failed step.
//!
//! Reading order: `object`, `tunnel`, `tunnels`, `presence`, `concurrency_limit`, `watch`, `redirect`, [`reconciler`]
//! with `egress_checks`.

pub mod by_url;
pub mod concurrency_limit;
pub mod direct;
mod egress_checks;
pub mod object;
pub mod ordered;
pub mod presence;
pub mod reconciler;
pub mod redirect;
pub mod relay;
pub mod tunnel;
pub mod tunnels;
pub mod watch;

use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;

const TUNNELS: Metric = Metric::gauge("hanse_mount_tunnels", &[], "Agents of clusters that are connected");
const REQUESTS: Metric =
    Metric::gauge("hanse_mount_requests", &[], "Requests and streams to mounted clusters that are open");
/// The metrics of mounts, for the reference page.
pub const METRICS: [&Metric; 2] = [&TUNNELS, &REQUESTS];

/// Writes the gauges of this daemon's tunnels and of its open requests to mounted clusters.
pub fn write_metrics(
    out: &mut Exposition,
    tunnels: &tunnels::Tunnels,
    concurrency: &concurrency_limit::ConcurrencyLimit,
) {
    out.sample(&TUNNELS, &[], tunnels.count() as u64);
    out.sample(&REQUESTS, &[], concurrency.taken() as u64);
}
