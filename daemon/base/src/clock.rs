//! The trait for clocks.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A source of wall clock time and monotonic time.
pub trait Clock: Send + Sync + 'static {
    /// Wall clock in milliseconds since 1970. May jump, so safety must never depend on it.
    fn wall_ms(&self) -> u64;
    /// Time since some fixed moment of this process; never goes back.
    fn monotonic(&self) -> Duration;
}

/// The operating system's clocks.
#[derive(Debug, Clone)]
pub struct SystemClock {
    start: Instant,
}

impl Default for SystemClock {
    fn default() -> Self {
        Self { start: Instant::now() }
    }
}

impl Clock for SystemClock {
    fn wall_ms(&self) -> u64 {
        // Saturates: at 1970 below, and at `u64::MAX` milliseconds (over 500 million years) above.
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }
}
