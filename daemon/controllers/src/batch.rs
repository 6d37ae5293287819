//! A transaction under construction, bounded in operations and bytes.

use hanse_base::id::Revision;
use hanse_store::key::Key;
use hanse_store::object::{Draft, Object};
use hanse_store::txn::{Operation, Precondition, Txn};

/// Maximum number of operations in one transaction. The rest go into the next one.
pub(crate) const BATCH_OPERATIONS_MAX: usize = 500;
/// A transaction takes no further operation once its objects have this many bytes.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Operations, and the preconditions under which they were planned.
#[derive(Debug)]
pub(crate) struct Batch {
    preconditions: Vec<Precondition>,
    operations: Vec<Operation>,
    bytes: usize,
    operations_max: usize,
}

impl Batch {
    pub(crate) fn new(operations_max: usize) -> Self {
        let operations_max = operations_max.clamp(1, BATCH_OPERATIONS_MAX);
        Self { preconditions: Vec::new(), operations: Vec::new(), bytes: 0, operations_max }
    }

    /// Whether the next operation belongs into another transaction.
    pub(crate) fn is_full(&self) -> bool {
        self.operations.len() >= self.operations_max || self.bytes >= BATCH_BYTES_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Deletes an object, provided that its revision is still that of `seen`.
    pub(crate) fn delete(&mut self, key: &Key, seen: &Object) {
        self.expect(key, seen.revision());
        // Its event has the whole object.
        self.push(Operation::Delete(key.clone()), key.as_bytes().len() + seen.size());
    }

    /// Replaces an object, provided that its revision is still that of `seen`.
    pub(crate) fn replace(&mut self, key: &Key, seen: &Object, draft: Draft) {
        self.expect(key, seen.revision());
        let bytes = draft.bytes.len() + key.as_bytes().len();
        self.push(Operation::Put(key.clone(), draft), bytes);
    }

    /// Adds an operation without adding a precondition.
    pub(crate) fn push(&mut self, operation: Operation, bytes: usize) {
        self.operations.push(operation);
        self.bytes += bytes;
    }

    /// Adds a precondition.
    pub(crate) fn require(&mut self, precondition: Precondition) {
        self.preconditions.push(precondition);
    }

    fn expect(&mut self, key: &Key, revision: Revision) {
        self.preconditions.push(Precondition::At(key.clone(), revision));
    }

    pub(crate) fn into_txn(self, time_ms: u64) -> Txn {
        Txn { time_ms, preconditions: self.preconditions, operations: self.operations }
    }
}
