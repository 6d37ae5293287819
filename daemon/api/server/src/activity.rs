//! Whether a connection is in use. A request costs two atomic steps, and no timer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use hanse_api_http::limits::ConnectionLimits;

/// Looks at a connection within its time limit, which it outlives by one such part at most.
const LOOKS: u32 = 16;

#[derive(Default)]
pub(super) struct Activity {
    begun: AtomicU64,
    ended: AtomicU64,
}

/// A request at work, or a stream that answers one.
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

    /// Completes when the connection has been idle for as long as it may, counted from this call.
    pub(super) async fn idle(&self, limits: &ConnectionLimits, mut crowded: watch::Receiver<bool>) {
        let (mut ended, mut since) = (self.ended.load(Ordering::Relaxed), Instant::now());
        loop {
            if self.begun.load(Ordering::Relaxed) != ended {
                (ended, since) = (self.ended.load(Ordering::Relaxed), Instant::now());
            }
            // Few looks where there are many connections.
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
