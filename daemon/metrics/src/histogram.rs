//! Lock-free histograms.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A histogram with fixed buckets. Durations are observed in microseconds and exposed in seconds.
#[derive(Debug)]
pub struct Histogram {
    scale: Scale,
    /// One bucket for each bound, and one for `+Inf`.
    buckets: Box<[AtomicU64]>,
    sum: AtomicU64,
}

/// The bucket bounds and the unit of a histogram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scale {
    /// Upper bounds, ascending, in the unit of observations.
    pub bounds: &'static [u64],
    /// The number of observed units in one exposed unit.
    pub units_per_shown: u64,
}

/// Buckets from 0.1 milliseconds to 20 seconds, for requests and disk operations.
pub const DURATIONS: Scale = Scale {
    bounds: &[
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        5_000_000, 20_000_000,
    ],
    units_per_shown: 1_000_000,
};
/// Buckets from 256 bytes to 16 MiB.
pub const SIZES: Scale = Scale {
    bounds: &[256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20],
    units_per_shown: 1,
};

/// A snapshot of a histogram. It is not atomic: a concurrent observation may be in one field and not yet in another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// The bucket bounds and the unit.
    pub scale: Scale,
    /// The non-cumulative count of each bucket; the last is `+Inf`.
    pub buckets: Vec<u64>,
    /// The sum of all observations.
    pub sum: u64,
}

impl Histogram {
    /// Creates an empty histogram.
    #[must_use]
    pub fn new(scale: Scale) -> Self {
        let buckets = (0..=scale.bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Self { scale, buckets, sum: AtomicU64::new(0) }
    }

    /// Creates an empty histogram for durations.
    #[must_use]
    pub fn of_durations() -> Self {
        Self::new(DURATIONS)
    }

    /// Counts an observation.
    pub fn observe(&self, value: u64) {
        let at = self.scale.bounds.partition_point(|bound| *bound < value);
        self.buckets[at].fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(value, Ordering::Relaxed);
    }

    /// Counts a duration.
    pub fn observe_duration(&self, duration: Duration) {
        self.observe(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX));
    }

    /// Takes a snapshot of the observations so far.
    #[must_use]
    pub fn observed(&self) -> Observed {
        let buckets = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).collect();
        Observed { scale: self.scale, buckets, sum: self.sum.load(Ordering::Relaxed) }
    }
}

impl Observed {
    /// The number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{DURATIONS, Histogram, SIZES};

    #[test]
    fn a_bound_belongs_to_its_own_bucket() {
        let sizes = Histogram::new(SIZES);
        for value in [0, 256, 257, 1 << 30] {
            sizes.observe(value);
        }
        let observed = sizes.observed();
        assert_eq!((observed.buckets[0], observed.buckets[1], *observed.buckets.last().unwrap()), (2, 1, 1));
        assert_eq!((observed.count(), observed.sum), (4, 513 + (1 << 30)));
    }

    #[test]
    fn durations_are_told_apart_from_a_tenth_of_a_millisecond() {
        let histogram = Histogram::of_durations();
        histogram.observe_duration(Duration::from_micros(100));
        histogram.observe_duration(Duration::from_secs(60));
        let observed = histogram.observed();
        assert_eq!((observed.buckets[0], observed.buckets[DURATIONS.bounds.len()]), (1, 1));
    }
}
