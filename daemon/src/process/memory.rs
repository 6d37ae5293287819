//! Measures the daemon's memory, so that it rejects growth before the system ends it.
//!
//! ```text
//! use < 40 % of the limit   Ample
//! use ≥ 40 %                Low, until it is below 35 %: the state may grow by a reserve of 10 %
//! use ≥ 60 %                still Low, but critical until it is below 55 %: only small tenants may grow
//! use ≥ 75 %                Exhausted, until it is below 70 %: the state may not grow
//! ```
//! The state thus ends at half of the limit. The other half is for a snapshot from the leader, which is loaded beside
//! the old state, and for requests. If other processes leave less than the limit, what they leave takes its place.
//!
//! The use is the anonymous memory that is resident or swapped, also under a resource limit: the allocator reuses its
//! mappings and never unmaps them, so their size only tells the highest use so far. For `Low`, the
//! gaps that deletions have left do not count. They are an estimate, so they get only the credit that ends a shortage.
//! Memory that the store has promised to large rows does count for `Low`.

mod gaps;
pub(crate) mod limit;

use std::fs;
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};

use hanse_store::home::{Memory, MemoryLevel};
use tokio::sync::watch;

use self::gaps::Gaps;
use self::limit::{Cgroup, Limit, field};

const LOW_PERCENT: u64 = 40;
const CRITICAL_PERCENT: u64 = 60;
const EXHAUSTED_PERCENT: u64 = 75;
/// A level ends this far below its start.
const HYSTERESIS_PERCENT: u64 = 5;
const RESERVE_PERCENT: u64 = 10;
/// Gaps count only for the memory above this that a deletion has not returned, and for at most [`GAPS_PERCENT_MAX`].
const FILLED_PERCENT_MIN: u64 = 33;
const GAPS_PERCENT_MAX: u64 = 17;

/// One measurement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    used: u64,
    /// See [`Gauge::set_promised`].
    promised: u64,
    gaps: Gaps,
    level: MemoryLevel,
    /// The bytes by which the state may grow from the start of a shortage; `None` while memory is ample.
    pub(crate) reserve: Option<u64>,
    /// Whether the use is far above what the reserve allows.
    pub(crate) is_critical: bool,
}

/// The reserve of a daemon with this limit whose state has so many bytes; `None` if its memory is ample.
pub(crate) fn reserve_at(state_bytes: u64, limit: u64) -> Option<u64> {
    (state_bytes >= limit / 100 * LOW_PERCENT).then_some(limit / 100 * RESERVE_PERCENT)
}

impl Reading {
    /// The reading that follows this one, when the daemon uses `used` bytes and could have `capacity`.
    fn next(self, used: u64, estimate: u64, capacity: u64) -> Self {
        let gaps = self.gaps.next(estimate, used, capacity / 100);
        let kept = gaps.used_min.saturating_sub(capacity / 100 * FILLED_PERCENT_MIN);
        let filled = used.saturating_sub(gaps.bytes.min(kept).min(capacity / 100 * GAPS_PERCENT_MAX)) + self.promised;
        let reaches = |bytes: u64, level: MemoryLevel, percent: u64| {
            bytes >= capacity / 100 * if self.level >= level { percent - HYSTERESIS_PERCENT } else { percent }
        };
        let (level, reserve) = if reaches(used, MemoryLevel::Exhausted, EXHAUSTED_PERCENT) {
            (MemoryLevel::Exhausted, Some(0))
        } else if reaches(filled, MemoryLevel::Low, LOW_PERCENT) {
            (MemoryLevel::Low, Some(capacity / 100 * RESERVE_PERCENT))
        } else {
            (MemoryLevel::Ample, None)
        };
        let critical_percent = CRITICAL_PERCENT - if self.is_critical { HYSTERESIS_PERCENT } else { 0 };
        let is_critical = reserve.is_some() && used >= capacity / 100 * critical_percent;
        Self {
            used,
            gaps,
            level,
            is_critical,
            reserve: if level == self.level { self.reserve } else { reserve },
            ..self
        }
    }
}

/// The limit of this process, and the last measurement.
#[derive(Debug)]
pub(crate) struct Gauge {
    limit: Limit,
    cgroups: Vec<Cgroup>,
    /// The store's estimate of the memory of its state.
    estimate: AtomicU64,
    promised: AtomicU64,
    reading: watch::Sender<Reading>,
}

impl Gauge {
    /// Finds and logs the limit, and measures once.
    pub(crate) fn new(configured: Option<u64>) -> Self {
        let limit = Limit::find(configured);
        tracing::info!("the memory limit is {limit}");
        let gauge = Self {
            limit,
            cgroups: Cgroup::of_process(),
            estimate: AtomicU64::new(0),
            promised: AtomicU64::new(0),
            reading: watch::Sender::new(Reading::default()),
        };
        gauge.measure();
        gauge
    }

    /// The limit, and the use and level at the last measurement.
    pub(crate) fn memory(&self) -> Memory {
        let Reading { used, level, .. } = self.reading();
        Memory { limit: Some(self.limit.bytes), used, level, room: self.room() }
    }

    /// The last measurement.
    pub(crate) fn reading(&self) -> Reading {
        *self.reading.borrow()
    }

    /// Wakes at each change of the level, and at each [`Gauge::poll`].
    pub(crate) fn subscribe(&self) -> watch::Receiver<Reading> {
        self.reading.subscribe()
    }

    /// Notes the store's estimate of the memory of its state, for the next measurement.
    pub(crate) fn set_estimate(&self, bytes: u64) {
        self.estimate.store(bytes, Ordering::Relaxed);
    }

    /// Notes the memory that the state may take without any write being charged for it.
    pub(crate) fn set_promised(&self, bytes: u64) {
        self.promised.store(bytes, Ordering::Relaxed);
    }

    /// The bytes that a workspace may bring here: those up to `Low`, and a tenant's share of the reserve.
    fn room(&self) -> u64 {
        let Reading { used, promised, gaps, reserve, is_critical, .. } = self.reading();
        let percent = self.limit.bytes / 100;
        match reserve {
            Some(reserve) => reserve / if is_critical { 16 } else { 4 },
            None => {
                let filled = (used + promised).saturating_sub(gaps.bytes.min(percent * GAPS_PERCENT_MAX));
                (percent * LOW_PERCENT).saturating_sub(filled) + percent * RESERVE_PERCENT / 4
            }
        }
    }

    /// Measures now. Takes some tens of microseconds and touches no disk.
    pub(crate) fn measure(&self) {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let status = read("/proc/self/status");
        let Some(resident) = field(&status, "RssAnon").or_else(|| field(&status, "VmRSS")) else { return };
        let used = resident + field(&status, "VmSwap").unwrap_or(0);
        let free = self.cgroups.iter().filter_map(Cgroup::free).chain(field(&read("/proc/meminfo"), "MemAvailable"));
        let capacity = free.map(|free| used + free).fold(self.limit.bytes, u64::min);
        let mut changed = None;
        self.reading.send_if_modified(|reading| {
            reading.promised = self.promised.load(Ordering::Relaxed);
            let next = reading.next(used, self.estimate.load(Ordering::Relaxed), capacity);
            changed = (next.level != reading.level).then_some(next.level);
            *reading = next;
            changed.is_some()
        });
        match changed {
            Some(MemoryLevel::Ample) => tracing::warn!(used, capacity, "memory is ample again"),
            Some(MemoryLevel::Low) => {
                tracing::warn!(used, capacity, "memory is low: workspaces that grow much are refused")
            }
            Some(MemoryLevel::Exhausted) => {
                tracing::error!(used, capacity, "memory is exhausted: all growth is refused")
            }
            None => {}
        }
    }

    /// The periodic measurement. It first makes the allocator return the memory that has been free for a second.
    pub(crate) fn poll(&self) {
        // mimalloc purges only when it gives up a page, which an idle daemon never does. A block of this size has a
        // page of its own, and each one purges a quarter of the arenas.
        for _ in 0..4 {
            drop(black_box(Vec::<u8>::with_capacity(1 << 20)));
        }
        self.measure();
        self.reading.send_modify(|_| {});
    }
}

#[cfg(test)]
mod tests {
    use hanse_store::home::MemoryLevel::{Ample, Exhausted, Low};

    use super::{Gauge, Reading};

    #[test]
    fn a_level_ends_below_its_start() {
        let mut reading = Reading::default();
        for (used, level, reserve) in [
            (399, Ample, None),
            (400, Low, Some(100)),
            (350, Low, Some(100)),
            (749, Low, Some(100)),
            (750, Exhausted, Some(0)),
            (700, Exhausted, Some(0)),
            (699, Low, Some(100)),
            (349, Ample, None),
            (900, Exhausted, Some(0)),
            (10, Ample, None),
        ] {
            reading = reading.next(used, 0, 1000);
            assert_eq!((reading.used, reading.level, reading.reserve), (used, level, reserve));
        }
    }

    #[test]
    fn a_deletion_ends_a_shortage_though_its_memory_stays_in_gaps() {
        let mut reading = Reading::default();
        for (used, estimate, level) in [
            (480, 900, Low),
            (420, 0, Ample),
            (489, 0, Ample),
            (490, 0, Low),
            (750, 0, Exhausted),
            (300, 0, Ample),
            (400, 0, Low),
        ] {
            reading = reading.next(used, estimate, 1000);
            assert_eq!(reading.level, level, "{used} used");
        }
    }

    #[test]
    fn memory_that_a_deletion_takes_does_not_prolong_a_shortage_but_growth_between_deletions_does() {
        let mut reading = Reading::default();
        for (used, estimate, level) in
            [(420, 900, Low), (440, 800, Low), (460, 0, Ample), (500, 40, Ample), (540, 80, Low), (540, 79, Low)]
        {
            reading = reading.next(used, estimate, 1000);
            assert_eq!(reading.level, level, "{used} used, {estimate} estimated");
        }
    }

    #[test]
    fn a_deletion_ends_a_shortage_that_stayed_below_an_earlier_peak() {
        let mut reading = Reading::default();
        for (used, estimate, level) in [(420, 800, Low), (200, 0, Ample), (420, 300, Low), (380, 1, Ample)] {
            reading = reading.next(used, estimate, 1000);
            assert_eq!(reading.level, level, "{used} used, {estimate} estimated");
        }
    }

    #[test]
    fn promised_memory_begins_a_shortage_and_only_used_memory_makes_it_critical() {
        let mut reading = Reading::default();
        for (used, promised, level, is_critical) in [
            (200, 199, Ample, false),
            (200, 200, Low, false),
            (599, 300, Low, false),
            (600, 0, Low, true),
            (550, 0, Low, true),
            (549, 0, Low, false),
        ] {
            reading = Reading { promised, ..reading }.next(used, 0, 1000);
            assert_eq!((reading.level, reading.is_critical), (level, is_critical), "{used} used");
        }
    }

    #[test]
    fn the_process_is_measured_against_its_limit() {
        let memory = Gauge::new(Some(4096)).memory();
        assert_eq!((memory.limit, memory.level), (Some(4096), Exhausted));
        assert!(memory.used > 4096);
    }
}
