//! The values that a daemon gives to its API server.

use std::sync::Arc;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_egress::Egress;
use hanse_api_http::limits::WorkspaceLimits;

use crate::fairness::Shares;
use crate::health::Check;

/// The configuration of the API server.
pub struct ApiConfig {
    /// Scheme, host and port that clients of this region use, without a slash at the end.
    pub url: String,
    /// The CA certificates with which clients verify this API, in PEM, for the ConfigMap `kube-root-ca.crt` of each
    /// namespace; empty if unknown.
    pub root_ca: String,
    /// The commit of the program and its time, for `/version`.
    pub commit: (&'static str, &'static str),
    /// Each workspace has the host name `<id>.<domain>`.
    pub domain: Option<String>,
    /// The operator's limits for workspaces.
    pub workspaces: WorkspaceLimits,
    /// The client for outgoing webhook calls.
    pub egress: Arc<dyn Egress>,
    /// Authenticates clients.
    pub authenticator: Authenticator,
    /// The limits for each workspace and user.
    pub fairness: Shares,
    /// The daemon's health checks, in addition to the server's own.
    pub checks: Vec<Check>,
}
