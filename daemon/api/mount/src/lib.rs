//! Kubernetes clusters behind workspaces.
//!
//! ```text
//! Workspace ── spec.mount ──► ClusterMount ── spec.agent ──► ClusterAgent ── status.keyHash ──► tunnels, at daemons of its regions
//! ```
//! The path of such a workspace leads to the cluster. Its id leads to an ordinary logical cluster, which holds the grants. All of this
//! is in the tree or published, so every region decides without the home. Which daemon holds a tunnel is stored nowhere: they are asked.
//!
//! Reading order: `object`, `tunnel`, `tunnels`, `presence`, `seats`, `watch`, [`reconciler`]. Requests come in by `route`.

pub mod object;
pub mod presence;
pub mod reconciler;
pub mod seats;
pub mod tunnel;
pub mod tunnels;
pub mod watch;

use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;

const TUNNELS: Metric = Metric::gauge("hanse_mount_tunnels", &[], "Agents of clusters that are connected");
const REQUESTS: Metric =
    Metric::gauge("hanse_mount_requests", &[], "Requests and streams to mounted clusters that are open");
/// For the reference page.
pub const METRICS: [&Metric; 2] = [&TUNNELS, &REQUESTS];

pub fn write_metrics(out: &mut Exposition, tunnels: &tunnels::Tunnels, seats: &seats::Seats) {
    out.sample(&TUNNELS, &[], tunnels.count() as u64);
    out.sample(&REQUESTS, &[], seats.taken() as u64);
}
