//! Tracks whether a connection is in use. A request costs two atomic operations and no timer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use hanse_api_http::limits::ConnectionLimits;

/// The number of checks within one idle timeout. A connection outlives the timeout by at most one check interval.
const LOOKS: u32 = 16;

#[derive(Default)]
pub(super) struct Activity {
    begun: AtomicU64,
    ended: AtomicU64,
}

/// A guard for a request in flight, or for its response stream.
pub(super) struct Busy(Arc<Activity>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::Relaxed);
    }
}

impl Activity {
    pub(super) fn begin(self: &Arc<Self>) -> Busy {
        self.begun.fetch_add(1, Ordering::Relaxed);
        Busy(Arc::clone(self))
    }

    /// The number of the next request, while none is in flight.
    pub(super) fn awaited(&self) -> Option<u64> {
        Some(self.begun.load(Ordering::Relaxed)).filter(|begun| *begun == self.ended.load(Ordering::Relaxed))
    }

    /// Completes when the connection has been idle for its timeout, counted from this call.
    pub(super) async fn idle(&self, limits: &ConnectionLimits, mut crowded: watch::Receiver<bool>) {
        let (mut ended, mut since) = (self.ended.load(Ordering::Relaxed), Instant::now());
        loop {
            if self.begun.load(Ordering::Relaxed) != ended {
                (ended, since) = (self.ended.load(Ordering::Relaxed), Instant::now());
            }
            // Check less often when there are many connections.
            let (limit, looks) = if *crowded.borrow_and_update() { (limits.crowded, 1) } else { (limits.idle, LOOKS) };
            if since.elapsed() >= limit {
                return;
            }
            tokio::select! {
                () = sleep(limit / looks) => {}
                Ok(()) = crowded.changed() => {}
            }
        }
    }
}
