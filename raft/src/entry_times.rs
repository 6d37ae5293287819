//! Remembers when this replica got its log entries, so that a follower's lag has an age. Entries carry no time.

use std::time::Duration;

use hanse_base::id::Term;
use tokio::time::Instant;

/// Entries that arrive within this time share one mark.
const RESOLUTION: Duration = Duration::from_millis(250);
/// At this many marks, every second one of the older half is dropped.
const MARKS_MAX: usize = 1_024;

/// The arrival times of the log's entries. Entries from before the start count as having arrived then.
#[derive(Debug, Default)]
pub(crate) struct EntryTimes {
    /// The first index that arrived at each time, in ascending order.
    marks: Vec<(u64, Instant)>,
    next_index: u64,
    /// The current term, and its start.
    term: Option<(Term, Instant)>,
}

impl EntryTimes {
    /// Notes the term and the end of the log now.
    pub(crate) fn note(&mut self, term: Term, last_index: Option<u64>) {
        let (now, next_index) = (Instant::now(), last_index.map_or(0, |index| index.saturating_add(1)));
        if self.term.is_none_or(|(known, _)| known != term) {
            self.term = Some((term, now));
        }

        if next_index < self.next_index {
            self.marks.retain(|(first, _)| *first < next_index);
        } else if next_index > self.next_index && self.marks.last().is_none_or(|(_, at)| now - *at >= RESOLUTION) {
            self.marks.push((self.next_index, now));
        }
        self.next_index = next_index;

        if self.marks.len() >= MARKS_MAX {
            let marks = self.marks.iter().enumerate().filter(|(at, _)| *at >= MARKS_MAX / 2 || at % 2 == 0);
            self.marks = marks.map(|(_, mark)| *mark).collect();
        }
    }

    /// The age of the entry after `matched`. If a follower has matched none in this term, that of the term.
    pub(crate) fn age_after(&self, matched: Option<u64>) -> Duration {
        let Some(matched) = matched else { return self.term.map(|(_, began)| began.elapsed()).unwrap_or_default() };
        let missing = matched.saturating_add(1);
        if missing >= self.next_index {
            return Duration::ZERO;
        }
        let earlier = self.marks.partition_point(|(first, _)| *first <= missing);
        self.marks[..earlier].last().map(|(_, at)| at.elapsed()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hanse_base::id::Term;
    use tokio::time::advance;

    use super::{EntryTimes, MARKS_MAX};

    #[tokio::test(start_paused = true)]
    async fn a_lag_is_as_old_as_the_first_missing_entry() {
        let mut times = EntryTimes::default();
        for (term, last_index, pause_s) in [(1, 9, 100), (1, 10, 20), (2, 12, 3)] {
            times.note(Term(term), Some(last_index));
            advance(Duration::from_secs(pause_s)).await;
        }
        let ages =
            [Some(3), Some(9), Some(10), Some(11), Some(12), None].map(|matched| times.age_after(matched).as_secs());
        assert_eq!(ages, [123, 23, 3, 3, 0, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_marks_are_bounded_and_recent_ones_stay_exact() {
        let mut times = EntryTimes::default();
        for index in 0..5_000 {
            times.note(Term(1), Some(index));
            advance(Duration::from_secs(1)).await;
        }
        assert!(times.marks.len() < MARKS_MAX);
        assert_eq!(times.age_after(Some(4_899)).as_secs(), 100);
        assert!(times.age_after(Some(999)).as_secs() >= 4_000);
    }
}
