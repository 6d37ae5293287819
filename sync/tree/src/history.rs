//! Detects whether a copy has diverged from its owner's history. Each change contains the hash of the previous one, so
//! the last hash identifies the whole history.

use serde::{Deserialize, Serialize};

use crate::batch::Cursor;
use crate::document::Document;

/// A position in one document, with the hash of the history up to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub(crate) ordinal: u32,
    generation: u32,
    sequence: u64,
    hash: [u8; 32],
}

/// The relation of a copy to its owner's history, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// The copy holds a prefix of the owner's history.
    Follows,
    /// The copy is of a generation that the owner has compacted. Only a comparison of rows can show divergence.
    Older,
    /// It holds changes that the owner has lost.
    Parted,
}

/// Whether a copy with these marks has all changes before the cursor. A generation that is still arriving does not count.
#[must_use]
pub fn covers(marks: &[Mark], cursor: &Cursor) -> bool {
    cursor.positions().all(|(ordinal, generation, next)| {
        let positions = marks.iter().filter(|mark| mark.ordinal == ordinal);
        positions.map(|mark| (mark.generation, mark.sequence.saturating_add(1))).min() >= Some((generation, next))
    })
}

impl Mark {
    /// At the document's last change, if it has one.
    pub(crate) fn of(document: &Document) -> Option<Self> {
        let (id, sequence) = (document.id(), document.next_sequence() - 1);
        Some(Self { ordinal: id.ordinal, generation: id.generation, sequence, hash: document.hash(sequence)? })
    }

    pub(crate) fn relation(&self, own: Option<&Document>) -> Relation {
        match own {
            Some(own) if own.id().generation > self.generation => Relation::Older,
            // The hash covers the generation, which is a part of the actor.
            Some(own) if own.hash(self.sequence) == Some(self.hash) => Relation::Follows,
            _ => Relation::Parted,
        }
    }
}
