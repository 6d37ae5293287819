//! Keeps what plugins and issuers have issued, until it expires or a server refuses it.
//!
//! All requests, and all contexts with the same plugin, share one fetch. The fetch outlives a request that gives up.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hanse_tunnel::message::CLUSTERS_MAX;
use jiff::Timestamp;
use tokio::time::Instant;

use super::KeyPair;

/// The least time between two fetches if the first gave credentials that have expired.
const EXPIRED_PAUSE: Duration = Duration::from_secs(1);
/// The same, if the first failed, or gave credentials that a server refuses.
const FAILED_PAUSE: Duration = Duration::from_secs(5);
/// Only edits of the kubeconfig lead to more sources. The cache then begins afresh.
const SOURCES_MAX: usize = 2 * CLUSTERS_MAX;

/// The answers of plugins and issuers, by their configuration.
pub struct CredentialCache {
    timeout: Duration,
    sources: Mutex<HashMap<String, Source>>,
}

/// The answer of a plugin or an issuer.
#[derive(Clone, Default)]
pub(super) struct Issued {
    pub(super) token: Option<String>,
    pub(super) identity: Option<KeyPair>,
    pub(super) expires: Option<Timestamp>,
}

/// The newest refresh token of an issuer, which may accept each only once.
pub(super) type RefreshToken = Arc<Mutex<Option<String>>>;

/// The time at which a fetch has ended, and its result.
type Fetched = (Instant, Result<Issued, String>);

#[derive(Default)]
struct Source {
    fetch: Option<Shared<BoxFuture<'static, Fetched>>>,
    refresh_token: RefreshToken,
}

impl CredentialCache {
    /// An empty cache. A plugin is killed after `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, sources: Mutex::default() }
    }

    /// The answer of the source `key`. Calls `start` if that needs a new fetch.
    pub(super) async fn get(
        &self,
        key: String,
        is_refused: bool,
        start: impl FnOnce(RefreshToken) -> BoxFuture<'static, Result<Issued, String>>,
    ) -> Result<Issued, String> {
        let fetch = {
            let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
            if sources.len() >= SOURCES_MAX && !sources.contains_key(&key) {
                sources.clear();
            }
            let Source { fetch, refresh_token } = sources.entry(key).or_default();
            fetch.take_if(|fetch| fetch.peek().is_some_and(|(ended, result)| is_stale(*ended, result, is_refused)));
            let timeout = self.timeout;
            let new = || {
                let late = move |_| Err(format!("its credentials have not been issued within {timeout:?}"));
                let work = tokio::time::timeout(timeout, start(Arc::clone(refresh_token)));
                work.map(move |result| (Instant::now(), result.unwrap_or_else(late))).boxed().shared()
            };
            fetch.get_or_insert_with(new).clone()
        };
        fetch.await.1
    }
}

fn is_stale(fetched: Instant, result: &Result<Issued, String>, is_refused: bool) -> bool {
    match result {
        Ok(issued) if issued.expires.is_some_and(|end| end <= Timestamp::now()) => fetched.elapsed() >= EXPIRED_PAUSE,
        Ok(_) if !is_refused => false,
        _ => fetched.elapsed() >= FAILED_PAUSE,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// The number of fetches for 30 callers at once, which come every second for 12 seconds.
    async fn fetches(result: Result<Issued, String>, is_refused: bool) -> usize {
        let (cache, count) = (CredentialCache::new(Duration::from_secs(60)), Cell::new(0));
        let start = |_: RefreshToken| {
            count.set(count.get() + 1);
            let result = result.clone();
            sleep(Duration::from_millis(10)).map(|()| result).boxed()
        };
        assert!(timeout(Duration::from_millis(1), cache.get("a".to_owned(), is_refused, start)).await.is_err());
        for _ in 0..12 {
            let answers = join_all((0..30).map(|_| cache.get("a".to_owned(), is_refused, start))).await;
            assert!(answers.iter().all(|answer| answer.is_ok() == result.is_ok()));
            sleep(Duration::from_secs(1)).await;
        }
        count.get()
    }

    #[tokio::test(start_paused = true)]
    async fn credentials_are_fetched_once_until_they_expire_or_are_refused() {
        let ending = |end| Ok(Issued { expires: Some(end), ..Issued::default() });
        assert_eq!(fetches(Ok(Issued::default()), false).await, 1);
        assert_eq!(fetches(ending(Timestamp::now() + Duration::from_secs(55)), false).await, 1);
        assert_eq!(fetches(ending(Timestamp::now()), false).await, 12);
        assert_eq!(fetches(Ok(Issued::default()), true).await, 3);
        assert_eq!(fetches(Err(String::new()), false).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_fetch_that_hangs_ends_and_the_sources_have_a_limit() {
        let cache = CredentialCache::new(Duration::from_secs(60));
        for key in 0..=SOURCES_MAX {
            let answer = cache.get(key.to_string(), false, |_| std::future::pending().boxed()).await;
            assert!(answer.is_err_and(|why| why.ends_with("within 60s")));
        }
        assert_eq!(cache.sources.lock().unwrap().len(), 1);
    }
}
