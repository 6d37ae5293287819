//! The changes of one document in memory.

use imbl::Vector;

use crate::change::Claims;
use crate::packed::{Dictionary, Packed};

/// The changes of a document, as automerge encodes them. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Log {
    /// Change `n` is at index `n - 1`.
    changes: Vector<Packed>,
    /// The header and a row of a recent change.
    dictionary: Dictionary,
    /// The dictionary serves so many more writes.
    writes_left: usize,
}

impl Log {
    /// Appends a change, and returns it as it is held.
    ///
    /// A change with a large row is not compressed: such a row is a tenant's own text, and each reader would need a copy.
    pub(crate) fn push(&mut self, change: &[u8], claims: &Claims<'_>) -> Packed {
        let largest = claims.writes.iter().map(|(_, value)| &change[value.clone()]).max_by_key(|value| value.len());
        let held = match largest.filter(|row| row.len() <= SMALL_ROW_BYTES_MAX) {
            Some(row) => {
                // A dictionary that was made of a tombstone is too short for other rows.
                if self.writes_left == 0 || self.dictionary.len() < row.len() / 2 {
                    self.dictionary = [&change[..HEADER_BYTES.min(change.len())], row].concat().into();
                    self.writes_left = WRITES_PER_DICTIONARY;
                }
                self.writes_left = self.writes_left.saturating_sub(claims.writes.len());
                Packed::compress(change, &self.dictionary)
            }
            None => change.into(),
        };
        self.changes.push_back(held.clone());
        held
    }

    /// A change by its sequence, from 1.
    pub(crate) fn get(&self, sequence: u64) -> Option<&Packed> {
        self.changes.get(usize::try_from(sequence.checked_sub(1)?).ok()?)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Packed> {
        self.changes.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.changes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
}

const SMALL_ROW_BYTES_MAX: usize = 4_096;
/// About the bytes before the row, in a change of one row.
const HEADER_BYTES: usize = 128;
/// A dictionary is about as large as a row, and a recent one has the labels and owners that are in use.
const WRITES_PER_DICTIONARY: usize = 64;
