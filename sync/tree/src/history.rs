//! Whether a copy stands on its owner's history. Each change names the hash of the one before it, so one hash stands for all.

use serde::{Deserialize, Serialize};

use crate::document::Document;

/// A cursor into one document, with the hash of the history that it stands on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub(crate) ordinal: u32,
    generation: u32,
    sequence: u64,
    hash: [u8; 32],
}

/// What a copy is to its owner, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// It holds a beginning of the owner's history.
    Follows,
    /// It is of a generation whose history the owner has shed: only its rows can tell.
    Older,
    /// It holds changes that the owner has lost.
    Parted,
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
