//! A digest of all events of a run. Two runs of one seed must have the same.

use std::collections::VecDeque;
use std::time::Duration;

use crate::dice::mix;

/// A running hash of all events, and the last events as text.
#[derive(Debug, Default)]
pub struct Trace {
    sum: u64,
    count: u64,
    /// The last lines; empty unless requested.
    lines: VecDeque<String>,
    lines_max: usize,
}

impl Trace {
    /// Creates a trace that keeps `lines_max` lines.
    #[must_use]
    pub fn keeping(lines_max: usize) -> Self {
        Self { lines_max, ..Self::default() }
    }

    /// Records an event.
    pub fn note(&mut self, number: u64) {
        self.sum = mix(self.sum ^ number).wrapping_add(self.sum);
        self.count += 1;
    }

    /// Records a line of text, if lines were requested.
    pub fn line(&mut self, now: Duration, words: impl FnOnce() -> String) {
        if self.lines_max == 0 {
            return;
        }
        if self.lines.len() == self.lines_max {
            self.lines.pop_front();
        }
        self.lines.push_back(format!("{:>9.3}  {}", now.as_secs_f64(), words()));
    }

    /// The hash so far.
    #[must_use]
    pub const fn sum(&self) -> u64 {
        self.sum
    }

    /// The number of events.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// The lines that were kept.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(String::as_str)
    }
}
