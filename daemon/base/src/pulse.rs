//! Heartbeats for a watchdog: each loop increments a counter, which a thread outside the runtime checks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The heartbeat counter of one loop. Clones share the counter.
#[derive(Debug, Clone, Default)]
pub struct Pulse(Arc<AtomicU64>);

impl Pulse {
    /// Records that the loop is alive.
    pub fn beat(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// The number of heartbeats so far.
    #[must_use]
    pub fn beats(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
