//! Counts the recent requests and refusals of each workspace, in tables of bounded size.
//!
//! Each minute has its own tables, which the first request of a later minute replaces, so there is no timer. A full
//! table drops its quieter half (the frequent items algorithm of Misra and Gries). A count is therefore never too high,
//! and too low by at most a thousandth of the table's total.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use hanse_base::id::ClusterId;

/// The minutes that the counts cover, including the current one.
pub const MINUTES: u64 = 5;
/// The most workspaces in one table.
const WORKSPACES_MAX: usize = 2048;

/// The counts of one workspace.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Requests, including the refused ones.
    pub requests: u64,
    /// Requests that a limit has refused.
    pub refusals: u64,
}

/// The counts of one daemon.
#[derive(Debug, Default)]
pub struct Traffic(Mutex<BTreeMap<u64, Minute>>);

/// Refusals have their own table, so that the requests of other workspaces do not displace them.
#[derive(Debug, Clone, Default)]
struct Minute {
    requests: Table,
    refusals: Table,
}

#[derive(Debug, Clone, Default)]
struct Table(HashMap<ClusterId, Counter>);

#[derive(Debug, Clone, Copy, Default)]
struct Counter {
    /// The count since the workspace entered the table.
    count: u64,
    /// The count, less the median of each time that the table was full.
    weight: u64,
}

impl Table {
    fn add(&mut self, id: &ClusterId, amount: u64) {
        if amount == 0 {
            return;
        }
        if self.0.len() >= WORKSPACES_MAX && !self.0.contains_key(id) {
            let mut weights: Vec<u64> = self.0.values().map(|counter| counter.weight).collect();
            let median = *weights.select_nth_unstable(WORKSPACES_MAX / 2).1;
            self.0.retain(|_, counter| {
                counter.weight = counter.weight.saturating_sub(median);
                counter.weight > 0
            });
        }
        let counter = self.0.entry(id.clone()).or_default();
        counter.count += amount;
        counter.weight += amount;
    }
}

impl Traffic {
    /// Adds to the counts of a workspace. `now` is monotonic.
    pub fn add(&self, id: &ClusterId, counts: Counts, now: Duration) {
        let mut minutes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while minutes.first_key_value().is_some_and(|(number, _)| !is_recent(*number, now)) {
            minutes.pop_first();
        }
        let minute = minutes.entry(now.as_secs() / 60).or_default();
        minute.requests.add(id, counts.requests);
        minute.refusals.add(id, counts.refusals);
    }

    /// The counts of the last [`MINUTES`].
    pub fn recent(&self, now: Duration) -> BTreeMap<ClusterId, Counts> {
        // Requests wait for the copy only.
        let minutes = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut sums = BTreeMap::<ClusterId, Counts>::new();
        for (_, minute) in minutes.into_iter().filter(|(number, _)| is_recent(*number, now)) {
            for (id, counter) in minute.requests.0 {
                sums.entry(id).or_default().requests += counter.count;
            }
            for (id, counter) in minute.refusals.0 {
                sums.entry(id).or_default().refusals += counter.count;
            }
        }
        sums
    }
}

fn is_recent(minute: u64, now: Duration) -> bool {
    minute + MINUTES > now.as_secs() / 60
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hanse_base::id::ClusterId;

    use super::{Counts, Traffic, WORKSPACES_MAX};

    const SERVED: Counts = Counts { requests: 1, refusals: 0 };
    const REFUSED: Counts = Counts { requests: 1, refusals: 1 };

    fn id(text: &str) -> ClusterId {
        ClusterId::new(text).unwrap()
    }

    #[test]
    fn a_full_table_keeps_the_busy_and_the_refused() {
        let (traffic, now) = (Traffic::default(), Duration::ZERO);
        traffic.add(&id("refused"), REFUSED, now);
        for number in 0..20_000 {
            traffic.add(&id(&format!("quiet-{number}")), SERVED, now);
            if number % 100 == 0 {
                traffic.add(&id(if number < 10_000 { "early" } else { "late" }), SERVED, now);
            }
        }
        let counts = traffic.recent(now);
        assert!(counts.len() <= WORKSPACES_MAX + 1, "{}", counts.len());
        assert_eq!((counts["early"].requests, counts["refused"].refusals), (100, 1));
        assert!((80..=100).contains(&counts["late"].requests), "{:?}", counts["late"]);
    }

    #[test]
    fn old_minutes_do_not_count_and_are_dropped() {
        let (traffic, at) = (Traffic::default(), Duration::from_secs);
        traffic.add(&id("a"), REFUSED, at(59));
        traffic.add(&id("a"), SERVED, at(60));
        assert_eq!(traffic.recent(at(299))["a"], Counts { requests: 2, refusals: 1 });
        assert_eq!(traffic.recent(at(300))["a"], SERVED);
        assert!(traffic.recent(at(360)).is_empty());
        traffic.add(&id("b"), SERVED, at(360));
        assert_eq!(traffic.0.lock().unwrap().len(), 1);
    }
}
