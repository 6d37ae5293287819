//! Remembers which URLs of mounts the operator's `[egress]` rules forbid, for their status.
//!
//! A check resolves a tenant's name, which can be slow. So one round has a time limit, and leaves the rest to the next.
//! Requests do not rely on the result: every connection checks its own address.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use hanse_api_egress::Egress;
use hanse_api_egress::endpoint::Endpoint;

/// The time for all checks of one round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(1);
/// The checks that run together. A round abandons at most so many resolutions.
const AT_ONCE_MAX: usize = 4;
/// The age at which a result is checked again, because a name can get another address.
const AGE_MAX: Duration = Duration::from_secs(60);

/// The results for the URLs that mounts have now.
pub(crate) struct EgressChecks {
    egress: Arc<dyn Egress>,
    /// By URL: the time of the check, and whether the URL is forbidden.
    results: BTreeMap<String, (Instant, bool)>,
    /// The endpoints that were asked for since the last round, by URL.
    asked: BTreeMap<String, Endpoint>,
}

impl EgressChecks {
    pub(crate) fn new(egress: Arc<dyn Egress>) -> Self {
        Self { egress, results: BTreeMap::new(), asked: BTreeMap::new() }
    }

    /// `None` until a round has checked the endpoint.
    pub(crate) fn is_forbidden(&mut self, endpoint: Endpoint) -> Option<bool> {
        let result = self.results.get(endpoint.url()).map(|(_, is_forbidden)| *is_forbidden);
        self.asked.insert(endpoint.url().to_owned(), endpoint);
        result
    }

    /// Checks the endpoints that were asked for, the new ones first, and forgets the others. Returns whether any was
    /// due.
    pub(crate) async fn round(&mut self) -> bool {
        let (asked, now) = (std::mem::take(&mut self.asked), Instant::now());
        self.results.retain(|url, _| asked.contains_key(url));
        let checked_at = |endpoint: &&Endpoint| self.results.get(endpoint.url()).map(|(at, _)| *at);
        let mut due: Vec<_> =
            asked.values().filter(|own| checked_at(own).is_none_or(|at| now - at >= AGE_MAX)).collect();
        due.sort_by_key(checked_at);
        let deadline = now + ROUND_TIMEOUT;
        for part in due.chunks(AT_ONCE_MAX).take_while(|_| Instant::now() < deadline) {
            let results = join_all(part.iter().map(|own| timeout_at(deadline, self.egress.forbids(own)))).await;
            for (endpoint, result) in part.iter().zip(results) {
                // A slow name keeps its last result, so that it goes to the end of the queue.
                let before = self.results.get(endpoint.url()).is_some_and(|(_, is_forbidden)| *is_forbidden);
                self.results.insert(endpoint.url().to_owned(), (now, result.unwrap_or(before)));
            }
        }
        !due.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hanse_api_egress::{EgressError, Fault, Post};
    use hanse_base::net::BoxFuture;

    use super::*;

    /// Forbids every host, but never resolves those that begin with `hangs`.
    struct Resolver;

    impl Egress for Resolver {
        fn post(&self, _: Post) -> BoxFuture<'_, Result<Bytes, EgressError>> {
            Box::pin(std::future::pending())
        }

        fn get(&self, _: Post) -> BoxFuture<'_, Result<Bytes, Fault>> {
            Box::pin(std::future::pending())
        }

        fn forbids<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, bool> {
            if endpoint.url().contains("//hangs") { Box::pin(std::future::pending()) } else { Box::pin(async { true }) }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn names_that_hang_delay_another_by_one_round_and_results_expire() {
        let hosts = (0..AT_ONCE_MAX).map(|number| format!("hangs{number}")).chain(["quick".to_owned()]);
        let all: Vec<_> = hosts.map(|host| Endpoint::new(&format!("https://{host}.test"), None).unwrap()).collect();
        let (mut checks, begun) = (EgressChecks::new(Arc::new(Resolver)), Instant::now());
        let ask =
            |checks: &mut EgressChecks| -> Vec<_> { all.iter().map(|own| checks.is_forbidden(own.clone())).collect() };
        for (last, is_due) in [(None, true), (None, true), (Some(true), false)] {
            assert_eq!(ask(&mut checks)[AT_ONCE_MAX], last);
            assert_eq!(checks.round().await, is_due);
        }
        assert_eq!((ask(&mut checks)[0], begun.elapsed()), (Some(false), ROUND_TIMEOUT));
        tokio::time::advance(AGE_MAX).await;
        assert!(checks.round().await);
        checks.round().await;
        assert!(checks.results.is_empty());
    }
}
