//! The sent forms, as JSON. A reader ignores fields that it does not know.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The value of `Upgrade` for control and data connections.
pub const PROTOCOL: &str = "hanse-tunnel.v1";
/// An agent's user name is this and its name.
pub const USER_PREFIX: &str = "system:hanse:agent:";
/// Clusters of one agent. A registration of more is refused.
pub const CLUSTERS_MAX: usize = 1_000;
/// Characters of each text in a [`Health`]. The rest is cut.
pub const TEXT_CHARS_MAX: usize = 400;
/// The daemon uses no data connection that was idle for longer: a firewall may have forgotten it. The agent closes it later.
pub const IDLE_MAX: Duration = Duration::from_secs(30);

/// Joins, renews the certificate, and offers clusters.
#[derive(Debug, Serialize, Deserialize)]
pub struct Registration {
    /// A signing request, PEM, whose subject is the agent's user name alone.
    pub request: String,
    /// The names of their workspaces.
    pub clusters: Vec<String>,
}

/// The answer to a [`Registration`].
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
    /// How many.
    pub connections: usize,
}

/// From the agent: all its clusters, whenever one changes.
pub type Report = BTreeMap<String, Health>;

/// What the agent last saw of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// Its `gitVersion`; empty before the first answer.
    pub version: String,
    /// Why it takes no requests, and since when.
    pub problem: Option<String>,
}
