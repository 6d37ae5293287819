//! What all requests of a daemon share, as far as a verb may use it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hanse_base::clock::Clock;
use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use tokio::sync::watch;

use crate::metrics::Metrics;
use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::token::Issuer;
use hanse_api_authn::user::User;
use hanse_api_authz::policies::Policies;
use hanse_api_authz::workspace_issuers::WorkspaceIssuers;
use hanse_api_egress::Egress;
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::{REQUESTS_IN_FLIGHT_MAX, WATCHES_MAX};
use hanse_api_http::status::Failure;
use hanse_api_kinds::definitions::Definitions;
use hanse_api_mount::seats::Seats;
use hanse_api_mount::tunnels::Tunnels;
use hanse_api_publication::region_keys::RegionKeys;

/// One for each daemon.
pub struct Services {
    /// Scheme, host and port that clients of this region use, without a slash at the end.
    pub url: String,
    /// The certificates with which clients verify this API, PEM; empty when they are not known.
    pub root_ca: String,
    pub commit: (&'static str, &'static str),
    pub egress: Arc<dyn Egress>,
    pub authenticator: Authenticator,
    pub region_keys: Arc<RegionKeys>,
    pub federation: Arc<dyn Federation>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub definitions: Definitions,
    pub policies: Policies,
    pub workspace_issuers: WorkspaceIssuers,
    pub workspaces: hanse_api_http::limits::WorkspaceLimits,
    pub tunnels: Arc<Tunnels>,
    /// Of requests for mounted clusters.
    pub seats: Seats,
    pub metrics: Metrics,
    /// Turns true once, when the server stops or has nothing to serve any more: watches end, new requests are refused.
    pub closing: watch::Sender<bool>,
    pub requests: AtomicUsize,
    pub watches: AtomicUsize,
}

impl Services {
    /// The user of a token, by the issuers that the type of a workspace names.
    pub async fn workspace_user(&self, cluster: &ClusterId, token: &str) -> Option<User> {
        let place = (&self.policies, self.federation.local().view());
        self.workspace_issuers.user(place, cluster, token, self.clock.wall_ms()).await
    }

    /// What signs tokens of service accounts, where the daemon has a key for it.
    pub fn issuer(&self) -> Option<&Arc<Issuer>> {
        self.authenticator.issuer()
    }

    /// As [`Services::issuer`], for who cannot do without.
    ///
    /// # Errors
    /// 501: the daemon has no key.
    pub fn expect_issuer(&self) -> Result<&Arc<Issuer>, Failure> {
        self.issuer().ok_or_else(|| {
            Failure::NotImplemented(
                "this server signs no tokens of service accounts: service_account_key is not set in [api] of its configuration"
                    .to_owned(),
            )
        })
    }
}

/// A place among the requests, or the watches, that are at work. Given back when it is dropped.
pub struct Slot {
    services: Arc<Services>,
    watch: bool,
}

impl Slot {
    pub fn request(services: &Arc<Services>, reserve: usize) -> Result<Self, Failure> {
        Self::take(services, false, REQUESTS_IN_FLIGHT_MAX + reserve)
    }

    pub fn watch(services: &Arc<Services>) -> Result<Self, Failure> {
        Self::take(services, true, WATCHES_MAX)
    }

    fn take(services: &Arc<Services>, watch: bool, max: usize) -> Result<Self, Failure> {
        // The slot comes first, so that a refusal gives the place back.
        let slot = Self { services: Arc::clone(services), watch };
        if slot.counter().fetch_add(1, Ordering::Relaxed) >= max {
            return Err(Failure::TooManyRequests("too many requests, please try again later".to_owned()));
        }
        Ok(slot)
    }

    fn counter(&self) -> &AtomicUsize {
        if self.watch { &self.services.watches } else { &self.services.requests }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.counter().fetch_sub(1, Ordering::Relaxed);
    }
}
