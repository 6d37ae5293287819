//! Monotonic counters, single and in arrays.

use std::sync::atomic::{AtomicU64, Ordering};

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn count(&self) {
        self.add(1);
    }

    /// Adds a number.
    pub fn add(&self, number: u64) {
        self.0.fetch_add(number, Ordering::Relaxed);
    }

    /// The current value.
    #[must_use]
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// An array of counters: one for each value of an enum, or for each combination of several.
#[derive(Debug)]
pub struct Counters(Box<[Counter]>);

impl Counters {
    /// Creates `count` counters.
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self((0..count).map(|_| Counter::default()).collect())
    }

    /// The counter at an index. An index out of bounds maps to the last counter, so that a mistake spoils a series
    /// instead of panicking.
    #[must_use]
    pub fn at(&self, number: usize) -> &Counter {
        &self.0[number.min(self.0.len() - 1)]
    }

    /// The indexes and values of the non-zero counters.
    pub fn used(&self) -> impl Iterator<Item = (usize, u64)> + '_ {
        self.0.iter().map(Counter::value).enumerate().filter(|(_, value)| *value > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::{Counter, Counters};

    #[test]
    fn counters_count() {
        let counter = Counter::default();
        counter.count();
        counter.add(4);
        assert_eq!(counter.value(), 5);
        let counters = Counters::new(3);
        counters.at(1).count();
        counters.at(99).add(2);
        assert_eq!(counters.used().collect::<Vec<_>>(), [(1, 1), (2, 2)]);
    }
}
