//! Fits the caches and the history window of the process into its memory limit.

use hanse_api_http::memory::{self, Part};
use hanse_schema::structural::pattern;
use hanse_store::history::HistoryLimits;

/// Gives each cache its part of the limit, if there is one. Call it before the replica starts.
pub(super) fn divide(limit: Option<u64>) {
    if let Some(limit) = limit {
        memory::set_limit(limit);
        pattern::limit_programs(Part::Window.of(limit));
    }
}

/// The limits of the history window, after [`divide`].
pub(super) fn history_limits() -> HistoryLimits {
    let (most, bytes) = (HistoryLimits::default(), Part::Window.bytes());
    HistoryLimits {
        history_events_max: most.history_events_max.min(bytes / EVENT_BYTES),
        history_bytes_max: most.history_bytes_max.min(bytes),
        retained_bytes_max: most.retained_bytes_max.min(bytes),
    }
}

/// The memory of an event beyond the bytes of its key and object.
const EVENT_BYTES: usize = 512;
