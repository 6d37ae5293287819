//! The keys of one issuer, found by OpenID Connect Discovery. They are fetched again when none verifies a token, and
//! when they are old. While the issuer is down, the last keys remain in use.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use super::key::Key;
use super::spec;
use crate::external::WAITING_MAX;
use crate::jws::Compact;
use hanse_api_egress::Caller;
use hanse_api_egress::endpoint::Endpoint;

/// The keys of one issuer.
pub struct KeySet {
    issuer: String,
    discovery: Arc<Endpoint>,
    caller: Caller,
    keys: ArcSwap<Vec<Key>>,
    /// The number of fetches started.
    begun: AtomicU64,
    /// Held during a fetch, so that waiting requests share the next one.
    last: Mutex<LastFetch>,
    waiting: Semaphore,
    /// The error of the last completed fetch.
    failure: ArcSwapOption<String>,
}

#[derive(Default)]
struct LastFetch {
    began: Option<Instant>,
    /// The number and the time of the last completed fetch. A client that disconnects cancels its fetch.
    number: u64,
    wall_ms: u64,
}

impl KeySet {
    pub(super) fn new(spec: &spec::Issuer, caller: Caller) -> Result<Self, String> {
        Endpoint::new(&spec.url, None).map_err(|error| format!("issuer.url: {error}"))?;
        let issuer = Endpoint::new(&spec.url, Some(&STANDARD.encode(&spec.certificate_authority)));
        let issuer =
            issuer.map_err(|error| format!("issuer.certificateAuthority: {error}: write the PEM text itself"))?;
        let base = spec.url.trim_end_matches('/');
        let discovery = match spec.discovery_url.trim_end_matches('/') {
            "" => issuer.at(&format!("{base}/.well-known/openid-configuration")),
            same if same == base => {
                return Err("issuer.discoveryURL: write the URL of the discovery document itself".to_owned());
            }
            _ => issuer.at(&spec.discovery_url),
        };
        Ok(Self {
            issuer: spec.url.clone(),
            discovery: Arc::new(discovery.map_err(|error| format!("issuer.discoveryURL: {error}"))?),
            caller,
            keys: ArcSwap::default(),
            begun: AtomicU64::new(0),
            last: Mutex::default(),
            waiting: Semaphore::new(WAITING_MAX),
            failure: ArcSwapOption::empty(),
        })
    }

    /// Checks that a key of the issuer has signed the token.
    pub(super) async fn verify(&self, token: &Compact<'_>, now_ms: u64) -> Result<(), &'static str> {
        let (head, signature) = token.signature().ok_or("the token is malformed")?;
        let is_signed =
            || self.keys.load().iter().any(|key| key.has_signed(&head, token.signed.as_bytes(), &signature));
        let begun_before = self.begun.load(Ordering::Relaxed);
        if let Ok(mut last) = self.last.try_lock()
            && last.wall_ms.abs_diff(now_ms) > KEYS_AGE_MS_MAX
        {
            self.refresh(&mut last, now_ms).await;
        }
        if is_signed() {
            return Ok(());
        }
        let _place = self.waiting.try_acquire().or(Err("too many requests wait for the issuer's keys"))?;
        let mut last = self.last.lock().await;
        // Only a fetch that began after the token arrived is certain to have seen its key.
        if last.number <= begun_before && !is_signed() {
            self.refresh(&mut last, now_ms).await;
        }
        let why = if self.failure.load().is_some() {
            "the issuer's keys cannot be fetched"
        } else {
            "no key of the issuer has signed the token"
        };
        drop(last);
        if is_signed() { Ok(()) } else { Err(why) }
    }

    /// Fetches the keys if the last fetch is some seconds old, and no other is under way.
    pub async fn check(&self, now_ms: u64) {
        let interval_ms = if self.failure.load().is_some() { RECHECK_MS } else { CHECK_MS };
        if let Ok(mut last) = self.last.try_lock()
            && last.wall_ms.abs_diff(now_ms) >= interval_ms
        {
            self.refresh(&mut last, now_ms).await;
        }
    }

    /// The issuer's URL and the error, if the last fetch has failed.
    pub fn failure(&self) -> Option<(String, String)> {
        Some((self.issuer.clone(), self.failure.load().as_deref()?.clone()))
    }

    async fn refresh(&self, last: &mut LastFetch, now_ms: u64) {
        if let Some(began) = last.began {
            tokio::time::sleep_until(began + FETCH_INTERVAL_MIN).await;
        }
        last.began = Some(Instant::now());
        let number = self.begun.fetch_add(1, Ordering::Relaxed) + 1;
        let fetched = self.fetch().await;
        (last.number, last.wall_ms) = (number, now_ms);
        let before = self.failure.swap(fetched.as_ref().err().cloned().map(Arc::new));
        match fetched {
            Ok(keys) => self.keys.store(Arc::new(keys)),
            Err(why) if before.is_some_and(|before| *before == why) => {}
            Err(why) => tracing::warn!(issuer = self.issuer, why, "the keys of an OIDC issuer cannot be fetched"),
        }
    }

    async fn fetch(&self) -> Result<Vec<Key>, String> {
        let discovery = self.json(&self.discovery).await?;
        if discovery["issuer"] != self.issuer {
            return Err(format!(
                "{} names another issuer: copy its `issuer` to issuer.url exactly",
                self.discovery.url()
            ));
        }
        let endpoint = self.discovery.at(discovery["jwks_uri"].as_str().unwrap_or_default());
        let set = self.json(&Arc::new(endpoint.map_err(|error| format!("jwks_uri: {error}"))?)).await?;
        let keys = set["keys"].as_array().ok_or("the answer of jwks_uri has no list of keys")?;
        Ok(keys.iter().filter_map(Key::read).take(KEYS_MAX).collect())
    }

    async fn json(&self, endpoint: &Arc<Endpoint>) -> Result<Value, String> {
        let body = self.caller.get(endpoint).await.map_err(|fault| format!("{}: {fault}", endpoint.url()))?;
        serde_json::from_slice(&body).map_err(|error| format!("{} is no JSON: {error}", endpoint.url()))
    }
}

/// Minimum interval between fetches, so that forged tokens cannot make a daemon flood an issuer.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Maximum age of the keys before a refresh. Limits how long a withdrawn key still verifies tokens.
const KEYS_AGE_MS_MAX: u64 = 300_000;
/// The interval of [`KeySet::check`] after a fetch that has succeeded, and after one that has failed.
const CHECK_MS: u64 = 30_000;
const RECHECK_MS: u64 = 5_000;
/// Further keys of an issuer are ignored.
const KEYS_MAX: usize = 64;
