//! The wire messages, encoded as JSON. A reader ignores unknown fields.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The value of `Upgrade` for control and data connections.
pub const PROTOCOL: &str = "hanse-tunnel.v1";
/// An agent's user name is this prefix followed by its name.
pub const USER_PREFIX: &str = "system:hanse:agent:";
/// Limit of clusters per agent. A registration with more is refused.
pub const CLUSTERS_MAX: usize = 1_000;
/// Limit of characters for each string in a [`Health`]. Longer strings are truncated.
pub const TEXT_CHARS_MAX: usize = 400;
/// The daemon does not reuse a data connection that was idle for longer: a firewall may have dropped it. The agent
/// closes it later.
pub const IDLE_MAX: Duration = Duration::from_secs(30);

/// The request with which an agent joins, renews its certificate, and offers clusters.
#[derive(Debug, Serialize, Deserialize)]
pub struct Registration {
    /// A certificate signing request, PEM, whose subject is only the agent's user name.
    pub request: String,
    /// The workspace names of the offered clusters.
    pub clusters: Vec<String>,
}

/// The response to a [`Registration`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Registered {
    /// PEM.
    pub certificate: String,
    /// The URLs of the agent's regions.
    pub servers: Vec<String>,
    /// The clusters that have no workspace, each with the reason.
    pub refused: BTreeMap<String, String>,
}

/// From the daemon: open this many data connections.
#[derive(Debug, Serialize, Deserialize)]
pub struct Dial {
    /// The number of connections to open.
    pub connections: usize,
}

/// From the agent: the health of all its clusters, sent whenever one changes.
pub type Report = BTreeMap<String, Health>;

/// The last observed health of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// The cluster's `gitVersion`; empty before its first response.
    pub version: String,
    /// The reason why the cluster cannot serve requests, with the time at which that began.
    pub problem: Option<String>,
}
