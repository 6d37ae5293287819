//! The clocks of one process: the runtime's virtual time, and a wall clock that can be skewed.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use hanse_base::clock::Clock;
use tokio::time::Instant;

/// The wall clock time at the start of a simulation.
pub const WALL_START_MS: u64 = 1_790_000_000_000;

/// The right wall clock time at a time of the simulation.
#[must_use]
pub fn wall_ms(time: Duration) -> u64 {
    WALL_START_MS.saturating_add(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

/// The skew of a machine's wall clock, in milliseconds. It outlives the machine's processes.
#[derive(Debug, Clone, Default)]
pub struct Skew(Arc<AtomicI64>);

impl Skew {
    /// Sets the wall clock ahead, or back.
    pub fn set(&self, ms: i64) {
        self.0.store(ms, Ordering::Relaxed);
    }

    /// Whether the wall clock is set ahead or back.
    #[must_use]
    pub fn is_set(&self) -> bool {
        !self.size().is_zero()
    }

    /// How far it is set ahead or back.
    #[must_use]
    pub fn size(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed).unsigned_abs())
    }
}

/// The `Clock` of one process. Must be used inside that process's runtime.
pub struct SimClock {
    start: Instant,
    /// The simulation time at which the process started, in milliseconds.
    started_ms: u64,
    skew: Skew,
}

/// A clock that is ahead of another by so many milliseconds.
pub struct Ahead(pub Arc<dyn Clock>, pub u64);

impl SimClock {
    /// Creates the clocks of a process that starts now. Must be called inside its runtime.
    #[must_use]
    pub fn new(started: Duration, skew: Skew) -> Self {
        let started_ms = u64::try_from(started.as_millis()).unwrap_or(u64::MAX);
        Self { start: Instant::now(), started_ms, skew }
    }
}

impl Clock for SimClock {
    fn wall_ms(&self) -> u64 {
        let elapsed = u64::try_from(self.monotonic().as_millis()).unwrap_or(u64::MAX);
        (WALL_START_MS + self.started_ms + elapsed).saturating_add_signed(self.skew.0.load(Ordering::Relaxed))
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }
}

impl Clock for Ahead {
    fn wall_ms(&self) -> u64 {
        self.0.wall_ms() + self.1
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }
}
