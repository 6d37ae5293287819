//! Metrics of a group's controllers.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters over all terms as leader, and the current queue length, which is zero on a daemon that does not lead.
#[derive(Debug, Default)]
pub struct ControllerMetrics {
    waiting: AtomicU64,
    done: AtomicU64,
    failed: AtomicU64,
}

impl ControllerMetrics {
    /// Items in the work queue: waiting for their due time, a change, or a transaction's outcome.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Transactions that got an outcome, whether applied or refused.
    #[must_use]
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Transactions whose submission failed or whose outcome is unknown.
    #[must_use]
    pub fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }

    pub(crate) fn wait(&self, items: usize) {
        self.waiting.store(items as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_transaction(&self, done: bool) {
        let counter = if done { &self.done } else { &self.failed };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
