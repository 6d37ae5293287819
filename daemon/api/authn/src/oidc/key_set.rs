//! The keys of one issuer, found by OpenID Connect Discovery. They are fetched again when none verifies a token, and
//! when they are old. While the issuer is down, the last keys remain in use.
//!
//! A task of the key set fetches them, so a client that leaves cancels nothing. A token whose key is known waits for no
//! issuer that hangs.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::key::Key;
use super::spec;
use crate::external::WAITING_MAX;
use crate::jws::{Compact, member};
use hanse_api_egress::Caller;
use hanse_api_egress::endpoint::Endpoint;

/// The keys of one issuer.
pub struct KeySet {
    fetcher: Arc<Fetcher>,
    /// Runs [`Fetcher::run`]. Dropping the key set aborts it.
    task: Mutex<JoinSet<()>>,
    waiting: Semaphore,
}

/// The state that the key set shares with its task.
struct Fetcher {
    issuer: String,
    discovery: Arc<Endpoint>,
    caller: Caller,
    /// The `jwks_uri` that discovery named last.
    location: ArcSwapOption<Endpoint>,
    /// The `token_endpoint` that discovery named last.
    token_endpoint: ArcSwapOption<String>,
    keys: ArcSwap<Vec<Key>>,
    /// The error of the last completed fetch.
    failure: ArcSwapOption<String>,
    progress: watch::Sender<Progress>,
}

/// Numbers of fetches: `done <= begun <= wanted`. The task runs while `done < wanted`.
#[derive(Clone, Copy, Default)]
struct Progress {
    done: u64,
    begun: u64,
    wanted: u64,
    began: Option<Instant>,
    /// When the last fetch was ordered.
    wall_ms: u64,
}

impl KeySet {
    pub(super) fn new(spec: &spec::Issuer, caller: Caller) -> Result<Self, String> {
        Endpoint::new(&spec.url, None).map_err(|error| format!("issuer.url: {error}"))?;
        let issuer = Endpoint::new(&spec.url, Some(&STANDARD.encode(&spec.certificate_authority)));
        let issuer =
            issuer.map_err(|error| format!("issuer.certificateAuthority: {error}: write the PEM text itself"))?;
        let discovery = match spec.discovery_url.trim_end_matches('/') {
            "" => issuer.at(&discovery_url(&spec.url)),
            same if same == spec.url.trim_end_matches('/') => {
                return Err("issuer.discoveryURL: write the URL of the discovery document itself".to_owned());
            }
            _ => issuer.at(&spec.discovery_url),
        };
        Ok(Self::at(&spec.url, discovery.map_err(|error| format!("issuer.discoveryURL: {error}"))?, caller))
    }

    fn at(issuer: &str, discovery: Endpoint, caller: Caller) -> Self {
        let fetcher = Fetcher {
            issuer: issuer.to_owned(),
            discovery: Arc::new(discovery),
            caller,
            location: ArcSwapOption::empty(),
            token_endpoint: ArcSwapOption::empty(),
            keys: ArcSwap::default(),
            failure: ArcSwapOption::empty(),
            progress: watch::Sender::new(Progress::default()),
        };
        Self { fetcher: Arc::new(fetcher), task: Mutex::default(), waiting: Semaphore::new(WAITING_MAX) }
    }

    /// The key set of another issuer, whose server is verified against the same certificates.
    pub(super) fn of_other(&self, issuer: &str) -> Result<Self, String> {
        let discovery = self.fetcher.discovery.at(&discovery_url(issuer)).map_err(|error| format!("iss: {error}"))?;
        Ok(Self::at(issuer, discovery, self.fetcher.caller.clone()))
    }

    /// Fetches a page as the keys are fetched, with a bearer token unless that is empty.
    pub(super) async fn get(&self, url: &str, token: &str) -> Result<Bytes, String> {
        let endpoint = self.fetcher.discovery.at(url).map_err(|error| error.to_string())?;
        let endpoint = if token.is_empty() { endpoint } else { endpoint.with_token(token)? };
        self.fetcher.caller.get(&Arc::new(endpoint)).await.map_err(|fault| fault.to_string())
    }

    /// Checks that a key of the issuer has signed the token.
    pub(super) async fn verify(&self, token: &Compact<'_>, now_ms: u64) -> Result<(), &'static str> {
        let (head, signature) = token.signature().ok_or("the token is malformed")?;
        let message = token.message(&head).ok_or("the token is malformed")?;
        let is_signed = || {
            let keys = self.fetcher.keys.load();
            let mut named = keys.iter().filter(|key| key.fits(&head)).take(KEYS_TRIED_MAX);
            named.any(|key| key.has_signed(&head.algorithm, &message, &signature))
        };
        if is_signed() {
            if !self.is_due(now_ms, KEYS_AGE_MS_MAX) {
                return Ok(());
            }
            // The issuer may have withdrawn the key long ago.
            if !self.wait(self.order(now_ms), REFRESH_TIMEOUT).await {
                return Ok(());
            }
        } else {
            let _place = self.waiting.try_acquire().or(Err("too many requests wait for the issuer's keys"))?;
            // Only a fetch that began after the token arrived is certain to have seen its key.
            let number = self.order(now_ms);
            let is_under_way = self.fetcher.progress.borrow().done + 1 < number;
            if is_under_way && self.wait(number - 1, FETCH_TIMEOUT).await && is_signed() {
                return Ok(());
            }
            if !self.wait(number, FETCH_TIMEOUT).await {
                return Err(UNFETCHED);
            }
        }
        match (is_signed(), self.fetcher.failure.load().is_some()) {
            (true, _) => Ok(()),
            (false, true) => Err(UNFETCHED),
            (false, false) => Err("no key of the issuer has signed the token"),
        }
    }

    /// Starts a fetch if the last one is some seconds old, and no other is under way.
    pub fn check(&self, now_ms: u64) {
        if self.is_due(now_ms, if self.fetcher.failure.load().is_some() { RECHECK_MS } else { CHECK_MS }) {
            self.order(now_ms);
        }
    }

    /// The issuer's URL.
    pub fn issuer(&self) -> &str {
        &self.fetcher.issuer
    }

    /// Where the issuer gives out tokens, once a fetch has found that. It may have another host than the issuer.
    pub fn token_endpoint(&self) -> Option<String> {
        self.fetcher.token_endpoint.load().as_deref().cloned()
    }

    /// The issuer's URL and the error, if the last fetch has failed.
    pub fn failure(&self) -> Option<(String, String)> {
        Some((self.fetcher.issuer.clone(), self.fetcher.failure.load().as_deref()?.clone()))
    }

    fn is_due(&self, now_ms: u64, interval_ms: u64) -> bool {
        let progress = *self.fetcher.progress.borrow();
        progress.done == progress.wanted && progress.wall_ms.abs_diff(now_ms) >= interval_ms
    }

    /// Orders a fetch that begins after this call, and returns its number.
    fn order(&self, now_ms: u64) -> u64 {
        let (mut number, mut is_idle) = (0, false);
        self.fetcher.progress.send_if_modified(|progress| {
            is_idle = progress.done == progress.wanted;
            number = progress.begun + 1;
            (progress.wanted, progress.wall_ms) = (number, now_ms);
            false
        });
        if is_idle {
            let mut task = self.task.lock().unwrap_or_else(PoisonError::into_inner);
            while task.try_join_next().is_some() {}
            task.spawn(Arc::clone(&self.fetcher).run());
        }
        number
    }

    /// Whether the fetch of this number ends in time.
    async fn wait(&self, number: u64, time: Duration) -> bool {
        let mut progress = self.fetcher.progress.subscribe();
        timeout(time, progress.wait_for(|progress| progress.done >= number)).await.is_ok()
    }
}

impl Fetcher {
    /// Fetches until no further fetch is ordered.
    async fn run(self: Arc<Self>) {
        let mut is_wanted = true;
        while is_wanted {
            let began = self.progress.borrow().began;
            if let Some(began) = began {
                tokio::time::sleep_until(began + FETCH_INTERVAL_MIN).await;
            }
            self.progress.send_modify(|progress| {
                progress.begun += 1;
                progress.began = Some(Instant::now());
            });
            let fetched = self.fetch().await;
            let before = self.failure.swap(fetched.as_ref().err().cloned().map(Arc::new));
            match fetched {
                Ok(keys) => self.keys.store(Arc::new(keys)),
                Err(why) if before.is_some_and(|before| *before == why) => {}
                Err(why) => tracing::warn!(issuer = self.issuer, why, "the keys of an OIDC issuer cannot be fetched"),
            }
            self.progress.send_modify(|progress| {
                progress.done = progress.begun;
                is_wanted = progress.done < progress.wanted;
            });
        }
    }

    async fn fetch(&self) -> Result<Vec<Key>, String> {
        match (self.json(&self.discovery).await, self.location.load_full()) {
            (Ok(discovery), _) => self.keys_at(&self.locate(&discovery)?).await,
            // Upstream reads the discovery document only once, so it gets new keys without it.
            (Err(why), Some(location)) => self.keys_at(&location).await.or(Err(why)),
            (Err(why), None) => Err(why),
        }
    }

    fn locate(&self, discovery: &Value) -> Result<Arc<Endpoint>, String> {
        if *member(discovery, "issuer") != self.issuer {
            let url = self.discovery.url();
            return Err(format!("{url} names another issuer: copy its `issuer` to issuer.url exactly"));
        }
        self.token_endpoint.store(member(discovery, "token_endpoint").as_str().map(|url| Arc::new(url.to_owned())));
        let location = self.discovery.at(member(discovery, "jwks_uri").as_str().unwrap_or_default());
        let location = Arc::new(location.map_err(|error| format!("jwks_uri: {error}"))?);
        self.location.store(Some(Arc::clone(&location)));
        Ok(location)
    }

    async fn keys_at(&self, location: &Arc<Endpoint>) -> Result<Vec<Key>, String> {
        let set = self.json(location).await?;
        let keys = member(&set, "keys").as_array().ok_or("the answer of jwks_uri has no list of keys")?;
        Ok(keys.iter().filter_map(Key::read).take(KEYS_MAX).collect())
    }

    async fn json(&self, endpoint: &Arc<Endpoint>) -> Result<Value, String> {
        let body = self.caller.get(endpoint).await.map_err(|fault| format!("{}: {fault}", endpoint.url()))?;
        // The parser's message would quote the page.
        hanse_schema::json::parse(&body).or(Err(format!("{} is no JSON", endpoint.url())))
    }
}

fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

const UNFETCHED: &str = "the issuer's keys cannot be fetched";
/// The longest wait of a token with an unknown key, for one fetch.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait of the one request that finds the keys old. After it, the old keys decide.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);
/// Minimum interval between fetches, so that forged tokens cannot make a daemon flood an issuer.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Maximum age of the keys before a refresh. Limits how long a withdrawn key still verifies tokens.
const KEYS_AGE_MS_MAX: u64 = 300_000;
/// The interval of [`KeySet::check`] after a fetch that has succeeded, and after one that has failed.
const CHECK_MS: u64 = 30_000;
const RECHECK_MS: u64 = 5_000;
/// Further keys of an issuer are ignored.
const KEYS_MAX: usize = 1_024;
/// The most signature checks for one token. A token without a key id may be of any key.
const KEYS_TRIED_MAX: usize = 64;
