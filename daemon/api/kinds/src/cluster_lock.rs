//! A lock per logical cluster, which serializes writes that would conflict if they ran concurrently.
//!
//! The locks are local to one daemon and only save retries. The transactions' preconditions ensure correctness.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hanse_base::id::ClusterId;
use tokio::sync::OwnedMutexGuard;

/// The locks of all logical clusters.
#[derive(Default)]
pub struct ClusterLocks {
    by_cluster: Mutex<HashMap<ClusterId, Weak<Line>>>,
}

type Line = tokio::sync::Mutex<()>;

/// The guard of a lock. Released on drop.
pub struct ClusterLock(#[expect(dead_code, reason = "held, never read")] OwnedMutexGuard<()>);

impl ClusterLocks {
    /// Acquires the lock of a logical cluster. Waiters are served in order of arrival.
    pub async fn take(&self, cluster: &ClusterId) -> ClusterLock {
        let line = self.line(cluster);
        ClusterLock(line.lock_owned().await)
    }

    /// Ignores poisoning: nothing panics under the lock, and the map would stay consistent if something did.
    fn line(&self, cluster: &ClusterId) -> Arc<Line> {
        let mut lines = self.by_cluster.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = lines.get(cluster).and_then(Weak::upgrade) {
            return line;
        }
        if lines.len() >= LINES_KEPT {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        let line = Arc::new(Line::default());
        lines.insert(cluster.clone(), Arc::downgrade(&line));
        line
    }
}

/// Unused locks are removed when the map reaches this size. It never exceeds this number plus the requests in flight.
const LINES_KEPT: usize = 64;

#[cfg(test)]
mod tests {
    use hanse_base::id::ClusterId;

    use super::{ClusterLocks, LINES_KEPT};

    #[tokio::test]
    async fn one_cluster_waits_for_its_own_writer_only_and_nothing_is_kept() {
        let locks = ClusterLocks::default();
        let id = |number: usize| ClusterId::new(&format!("c{number}")).unwrap();
        let first = locks.take(&id(0)).await;
        assert!(locks.line(&id(0)).try_lock().is_err(), "it is somebody's turn");
        drop(locks.take(&id(1)).await);
        drop(first);
        drop(locks.take(&id(0)).await);
        for number in 0..10 * LINES_KEPT {
            drop(locks.take(&id(number)).await);
        }
        assert!(locks.by_cluster.lock().unwrap().len() <= LINES_KEPT);
    }
}
