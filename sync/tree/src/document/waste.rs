//! The superseded history of a document: when it calls for a restart, and how large it may get.

use super::Document;

/// A document is restarted when its changes have more than this many times the bytes of its rows. Every restart sends
/// all rows to all regions, so that updates cost a third more than they would without; history costs memory.
const HISTORY_FACTOR_MAX: usize = 4;
/// Bytes that a row costs in a change beside its own.
const REGISTER_BYTES: usize = 40;
/// A document with less history is never restarted.
const HISTORY_BYTES_MIN: usize = 64 * 1024;
/// A full document of ordinary rows has fewer bytes.
const ORDINARY_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A document is not wasteful with less superseded history. It spares documents of ordinary rows frequent restarts.
const WASTE_BYTES_MIN: usize = 2 * 1024 * 1024;

impl Document {
    /// Whether the history has grown so much beyond the rows that the owner should restart the document. A pure
    /// function of the changes.
    #[must_use]
    pub fn is_long(&self) -> bool {
        self.history_bytes > HISTORY_FACTOR_MAX * self.restated_bytes() + HISTORY_BYTES_MIN
            || self.operations > u32::MAX / 2
    }

    /// Like [`Self::is_long`], with a limit that a large document reaches much earlier. A restart still resends no more
    /// than was written since the last one, so a link that carries the writes also completes each generation.
    pub(crate) fn is_wasteful(&self) -> bool {
        self.history_bytes > self.restated_bytes() * 2 + WASTE_BYTES_MIN
    }

    /// The history that a restart would leave, nearly.
    fn restated_bytes(&self) -> usize {
        self.live_bytes + REGISTER_BYTES * self.live
    }

    /// The memory that updates of large rows can add without enlarging a row: the history grows to twice the rows, and a
    /// restart writes them a third time. Zero for a document of ordinary rows, which are compressed.
    #[must_use]
    pub fn headroom_bytes(&self) -> usize {
        let superseded = self.history_bytes.saturating_sub(self.restated_bytes());
        (2 * self.live_bytes.saturating_sub(ORDINARY_BYTES_MAX)).saturating_sub(superseded)
    }
}
