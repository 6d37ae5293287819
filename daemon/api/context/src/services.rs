//! The services that all requests of a daemon share and that verbs may use.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use hanse_store::state::State;
use tokio::sync::watch;

use crate::metrics::Metrics;
use crate::provider_watches::ProviderWatches;
use crate::traffic::Traffic;
use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::oidc::key_set::KeySet;
use hanse_api_authn::oidc::login::LoginIssuer;
use hanse_api_authn::token::{Issuer, workspace_issuer};
use hanse_api_authn::user::User;
use hanse_api_authz::people::People;
use hanse_api_authz::policies::RbacCache;
use hanse_api_authz::workspace_issuers::WorkspaceIssuers;
use hanse_api_egress::Egress;
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::{REQUESTS_IN_FLIGHT_MAX, WATCHES_MAX};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_mount::concurrency_limit::ConcurrencyLimit;
use hanse_api_mount::tunnels::Tunnels;
use hanse_api_publication::index::SourceIndex;
use hanse_api_publication::region_keys::RegionKeys;

/// The shared services. Each daemon has one instance.
pub struct Services {
    /// Scheme, host and port that clients of this region use, without a slash at the end.
    pub url: String,
    /// The CA certificates with which clients verify this API, in PEM; empty if unknown.
    pub root_ca: String,
    /// The commit of the program and its time, for `/version`.
    pub commit: (&'static str, &'static str),
    /// The client for the webhooks and issuers that tenants configure.
    pub egress: Arc<dyn Egress>,
    /// Turns credentials into users.
    pub authenticator: Authenticator,
    /// The public keys that other regions publish.
    pub region_keys: Arc<RegionKeys>,
    /// The index of what this region publishes.
    pub source_index: SourceIndex,
    /// The port to other regions.
    pub federation: Arc<dyn Federation>,
    /// The source of timestamps and timeouts.
    pub clock: Arc<dyn Clock>,
    /// The source of uids and generated names.
    pub random: Arc<dyn Random>,
    /// The compiled CRDs of all logical clusters.
    pub crds: CrdCache,
    /// The RBAC policies of all logical clusters.
    pub policies: Arc<RbacCache>,
    /// The federation's users and issuers.
    pub people: Arc<People>,
    /// The OIDC issuers that workspaces configure.
    pub workspace_issuers: WorkspaceIssuers,
    /// The region's limits for each workspace.
    pub workspaces: hanse_api_http::limits::WorkspaceLimits,
    /// The tunnels that agents hold to this daemon.
    pub tunnels: Arc<Tunnels>,
    /// The concurrency limit of requests for mounted clusters.
    pub concurrency: ConcurrencyLimit,
    /// The counters and histograms of the API server.
    pub metrics: Metrics,
    /// The recent requests and refusals of each workspace.
    pub traffic: Traffic,
    /// The exports that providers watch on this daemon.
    pub provider_watches: Arc<ProviderWatches>,
    /// Held while a request creates a missing bound CRD. A provider asks for all its kinds at once.
    pub creating_crd: tokio::sync::Mutex<()>,
    /// Becomes true once, when the server stops or has nothing left to serve. Watches then end and new requests are
    /// rejected.
    pub closing: watch::Sender<bool>,
    /// The number of request permits in use; see [`ConcurrencyPermit::request`].
    pub requests: AtomicUsize,
    /// The number of watch permits in use; see [`ConcurrencyPermit::watch`].
    pub watches: AtomicUsize,
}

impl Services {
    /// The issuers that have a public client: those of the operator's file, and those of the federation.
    pub fn login_issuers(&self) -> Vec<LoginIssuer> {
        self.authenticator.login_issuers(self.people.issuers().into_iter().filter_map(|issuer| issuer.login.clone()))
    }

    /// The keys of all issuers of the file and of the federation.
    pub fn key_sets(&self) -> Vec<Arc<KeySet>> {
        let of_federation = self.people.issuers().into_iter().flat_map(|issuer| issuer.jwt.key_sets());
        self.authenticator.key_sets().into_iter().chain(of_federation).collect()
    }

    /// Authenticates a token with the issuers that the workspace's type names.
    pub async fn workspace_user(&self, cluster: &ClusterId, token: &str) -> Option<User> {
        let state = self.federation.local().read_local();
        self.workspace_issuers.user(&self.policies, state, cluster, token, self.clock.wall_ms()).await
    }

    /// The signer of service account tokens, if the daemon has a key.
    pub fn issuer(&self) -> Option<&Arc<Issuer>> {
        self.authenticator.issuer()
    }

    /// The URL of the logical cluster's own issuer of service account tokens; `None` if it has the default one.
    pub fn own_issuer(&self, state: &State, cluster: &ClusterId) -> Option<String> {
        workspace_issuer::url(self.policies.held(state, cluster).description(), cluster)
    }

    /// Like [`Services::issuer`], for callers that require one.
    ///
    /// # Errors
    /// 501: the daemon has no key.
    pub fn expect_issuer(&self) -> Result<&Arc<Issuer>, ApiError> {
        self.issuer().ok_or_else(|| {
            ApiError::NotImplemented(
                "this server signs no tokens of service accounts: service_account_key is not set in [api] of its configuration"
                    .to_owned(),
            )
        })
    }
}

/// A permit for one request or watch in flight. Released on drop.
pub struct ConcurrencyPermit {
    services: Arc<Services>,
    watch: bool,
}

impl ConcurrencyPermit {
    /// Takes a permit for a request. `reserve` raises the limit for this request.
    ///
    /// # Errors
    /// 429: the limit of requests in flight is reached.
    pub fn request(services: &Arc<Services>, reserve: usize) -> Result<Self, ApiError> {
        Self::take(services, false, REQUESTS_IN_FLIGHT_MAX + reserve)
    }

    /// Takes a permit for a watch.
    ///
    /// # Errors
    /// 429: the limit of open watches is reached.
    pub fn watch(services: &Arc<Services>) -> Result<Self, ApiError> {
        Self::take(services, true, WATCHES_MAX)
    }

    fn take(services: &Arc<Services>, watch: bool, max: usize) -> Result<Self, ApiError> {
        // Create the permit first, so that its drop undoes the increment on rejection.
        let slot = Self { services: Arc::clone(services), watch };
        if slot.counter().fetch_add(1, Ordering::Relaxed) >= max {
            return Err(ApiError::TooManyRequests("too many requests, please try again later".to_owned()));
        }
        Ok(slot)
    }

    fn counter(&self) -> &AtomicUsize {
        if self.watch { &self.services.watches } else { &self.services.requests }
    }
}

impl Drop for ConcurrencyPermit {
    fn drop(&mut self) {
        self.counter().fetch_sub(1, Ordering::Relaxed);
    }
}
