//! Fetches a claim that a token has only by reference (OpenID Connect Core, 5.6.2). As upstream, this applies to the
//! claim of `groups` alone.
//!
//! The verified token names the source. The source responds with a second token, of the same or another issuer, for one
//! of the same audiences.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::key_set::KeySet;
use super::{JwtIssuer, claims};
use crate::jws::Compact;
use hanse_api_http::cache::Cache;

/// The place of a claim.
pub(super) struct ClaimSource {
    endpoint: String,
    access_token: String,
}

/// The state for the distributed claims of one issuer.
pub(super) struct ClaimFetcher {
    /// The keys of other issuers, by URL.
    others: Cache<String, Arc<KeySet>>,
    calls: Semaphore,
}

impl ClaimSource {
    /// The source of a claim that the token lacks; `None` if it names none, or an aggregated claim.
    pub(super) fn of(claims: &Value, name: &str) -> Result<Option<Self>, String> {
        let names = &claims["_claim_names"];
        if claims.get(name).is_some() || names.is_null() || names.is_object() && names.get(name).is_none() {
            return Ok(None);
        }
        let source = names[name].as_str().map(|source| &claims["_claim_sources"][source]);
        let source = source
            .filter(|source| source.is_object() && (source["endpoint"].is_null() || source["endpoint"].is_string()));
        let source = source.ok_or_else(|| format!("the distributed claim {name} has no source in _claim_sources"))?;
        let text = |field: &str| source[field].as_str().unwrap_or_default().to_owned();
        let source = Self { endpoint: text("endpoint"), access_token: text("access_token") };
        Ok(Some(source).filter(|source| !source.endpoint.is_empty()))
    }
}

impl ClaimFetcher {
    pub(super) fn new() -> Self {
        Self { others: Cache::new(ISSUERS_CACHED), calls: Semaphore::new(CALLS_MAX) }
    }

    /// Fetches and verifies the value of a claim.
    pub(super) async fn fetch(
        &self,
        issuer: &JwtIssuer,
        source: &ClaimSource,
        name: &str,
        now_ms: u64,
    ) -> Result<Value, String> {
        let place = timeout(PLACE_TIMEOUT, self.calls.acquire()).await;
        let _place = place.or(Err("too many requests wait for its source"))?;
        let body = issuer.keys.get(&source.endpoint, &source.access_token).await?;
        let token = str::from_utf8(&body).ok().and_then(Compact::new).ok_or("its source does not answer with a JWT")?;
        let url = claims::issuer(&token).ok_or("the JWT of its source names no issuer")?;
        let keys = if url == issuer.spec.url { Arc::clone(&issuer.keys) } else { self.keys_of(url, &issuer.keys)? };
        keys.verify(&token, now_ms).await?;
        let mut claims = claims::read(&token)?;
        claims::expiry_ms(&claims, &issuer.spec.audiences, now_ms)?;
        Ok(claims.get_mut(name).ok_or("the JWT of its source does not have it")?.take())
    }

    fn keys_of(&self, url: String, own: &KeySet) -> Result<Arc<KeySet>, String> {
        if let Some(keys) = self.others.get(&url) {
            return Ok(keys);
        }
        let keys = Arc::new(own.of_other(&url)?);
        self.others.put(url, Arc::clone(&keys));
        Ok(keys)
    }
}

/// Capacity of the cache of other issuers' keys. Evicted keys are fetched again.
const ISSUERS_CACHED: usize = 4;
/// Concurrent fetches for one issuer. It is below the limit of the caller, so a source that hangs leaves room for
/// fetching keys.
const CALLS_MAX: usize = 16;
/// The wait for one of those places. After it, the token is refused.
const PLACE_TIMEOUT: Duration = Duration::from_secs(10);
