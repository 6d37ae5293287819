//! The operations of clients, and their outcomes.

use std::sync::{Arc, Mutex, PoisonError};

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// The client's number.
    pub client: usize,
    /// The logical time before the request was sent.
    pub begun: u64,
    /// The logical time when the response arrived.
    pub ended: u64,
    /// The outcome.
    pub did: Did,
}

/// The outcome of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Did {
    /// A write was acknowledged.
    Wrote {
        /// The object.
        object: u64,
        /// Its new value; `None` when it was deleted.
        value: Option<u64>,
        /// The revision.
        revision: u64,
        /// The write's precondition.
        guard: Guard,
    },
    /// A write may have happened, or may still happen.
    Perhaps {
        /// The object.
        object: u64,
        /// Its value, if it happened.
        value: Option<u64>,
        /// The write's precondition.
        guard: Guard,
    },
    /// A deletion was acknowledged; its response has no revision.
    Deleted {
        /// The object.
        object: u64,
        /// The revision that it had.
        at: u64,
    },
    /// Objects were read.
    Read {
        /// The state's revision.
        revision: u64,
        /// Revision and value of each object, where there is one.
        objects: Vec<(u64, Option<(u64, u64)>)>,
    },
    /// Nothing happened.
    Nothing,
}

/// The precondition of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    /// No precondition.
    None,
    /// The object is not there.
    Absent,
    /// The object has this revision.
    At(u64),
}

impl Operation {
    /// Returns the revision that the operation revealed to the client.
    #[must_use]
    pub const fn revision(&self) -> Option<u64> {
        match self.did {
            Did::Wrote { revision, .. } | Did::Read { revision, .. } => Some(revision),
            Did::Perhaps { .. } | Did::Deleted { .. } | Did::Nothing => None,
        }
    }
}

/// All operations of a run. Clones share the same history.
#[derive(Debug, Clone, Default)]
pub struct History(Arc<Mutex<Vec<Operation>>>);

impl History {
    /// Adds a completed operation.
    pub fn add(&self, operation: Operation) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
    }

    /// Returns all operations, in order of completion.
    #[must_use]
    pub fn operations(&self) -> Vec<Operation> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
