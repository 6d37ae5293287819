//! One after the other, in each logical cluster: for writes that would refuse each other if they came at the same time.
//!
//! ClusterLocks are of one daemon. They save attempts; that writes are right is for their transactions to see.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hanse_base::id::ClusterId;
use tokio::sync::OwnedMutexGuard;

/// The lines that writers wait in.
#[derive(Default)]
pub struct ClusterLocks {
    by_cluster: Mutex<HashMap<ClusterId, Weak<Line>>>,
}

type Line = tokio::sync::Mutex<()>;

/// A writer's turn. The next one has its turn when this is dropped.
pub struct ClusterLock(#[expect(dead_code, reason = "held, never read")] OwnedMutexGuard<()>);

impl ClusterLocks {
    /// Waits until it is the caller's turn in this logical cluster, in order of arrival.
    pub async fn take(&self, cluster: &ClusterId) -> ClusterLock {
        let line = self.line(cluster);
        ClusterLock(line.lock_owned().await)
    }

    /// No panic can happen while the lock is held; were there one, the map would be whole all the same.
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

/// From here on, lines that nobody waits in are taken away. There are never more than this and the requests at work.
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
