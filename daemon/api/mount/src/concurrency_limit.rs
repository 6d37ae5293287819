//! Concurrency limits for this daemon's open requests and streams to mounted clusters. A request above a limit gets
//! 429.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hanse_base::id::ClusterId;

use hanse_api_http::status::ApiError;

/// The limits per user and cluster, per cluster, and in total. The last leaves a quarter of the listener's connections
/// for other requests.
const LIMITS: [(usize, &str); 3] =
    [(1_024, "for one user in one cluster"), (4_096, "for one cluster"), (12_288, "for all clusters")];

/// The cluster and user of a counter; `None` means all.
type Scope = (Option<ClusterId>, Option<String>);

/// The counters of the concurrency limits. Each daemon has one set.
#[derive(Clone, Default)]
pub struct ConcurrencyLimit(Arc<Mutex<HashMap<Scope, usize>>>);

/// A permit, released on drop.
pub struct ConcurrencyPermit(ConcurrencyLimit, [Scope; 3]);

impl ConcurrencyLimit {
    /// Takes a permit for one request of `user` to a mounted cluster. Dropping the permit releases it.
    ///
    /// # Errors
    /// 429: the user, the mounted cluster or the daemon has reached its limit of open requests.
    pub fn take(&self, cluster: &ClusterId, user: &str) -> Result<ConcurrencyPermit, ApiError> {
        let scopes = [(Some(cluster.clone()), Some(user.to_owned())), (Some(cluster.clone()), None), (None, None)];
        let mut counts = self.counts();
        if let Some((_, (max, of))) = scopes.iter().zip(LIMITS).find(|(scope, (max, _))| counts.get(scope) >= Some(max))
        {
            return Err(ApiError::TooManyRequests(format!(
                "{max} requests are open, which is the limit {of}: close some watches"
            )));
        }
        scopes.iter().for_each(|scope| *counts.entry(scope.clone()).or_default() += 1);
        Ok(ConcurrencyPermit(self.clone(), scopes))
    }

    pub(crate) fn taken(&self) -> usize {
        self.counts().get(&(None, None)).copied().unwrap_or_default()
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<Scope, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ConcurrencyPermit {
    fn drop(&mut self) {
        let mut counts = self.0.counts();
        for scope in &self.1 {
            match counts.get_mut(scope) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(counts.remove(scope)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_and_a_cluster_at_their_limits_leave_room_for_others() {
        let (concurrency, mut held) = (ConcurrencyLimit::default(), Vec::new());
        let filled = ["a", "b", "c", "d"].map(|cluster| {
            ["1", "2", "3", "4", "5"].map(|user| {
                held.extend(std::iter::from_fn(|| concurrency.take(&ClusterId::new(cluster).unwrap(), user).ok()));
                concurrency.taken() / 1_024
            })
        });
        assert_eq!(filled, [[1, 2, 3, 4, 4], [5, 6, 7, 8, 8], [9, 10, 11, 12, 12], [12; 5]]);
        drop(held);
        assert!(concurrency.counts().is_empty());
    }
}
