//! The cost, work and memory limits of an evaluation, and the errors that end it.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Elementary steps (a comparison of two values, 64 bytes copied) that one unit of cost pays for. Kubernetes' cost
/// model counts neither the values nested in the operands of `==` nor the output of `replace`; the work meter does.
const WORK_PER_COST: u64 = 4;
/// Steps granted to every evaluation, however small its budget.
const WORK_MIN: u64 = 2_000_000;
/// The bytes of a new [`MemoryBudget`].
static MEMORY_BYTES_MAX: AtomicUsize = AtomicUsize::new(64 << 20);

/// Lowers the bytes of every later [`MemoryBudget`] of the process.
pub fn limit_memory(bytes: usize) {
    MEMORY_BYTES_MAX.fetch_min(bytes, Ordering::Relaxed);
}

/// The bytes that evaluations may still allocate, counting values that are no longer in use. Evaluations whose results
/// are alive together must share one.
#[derive(Debug)]
pub struct MemoryBudget(Cell<usize>);

impl Default for MemoryBudget {
    fn default() -> Self {
        Self(Cell::new(MEMORY_BYTES_MAX.load(Ordering::Relaxed)))
    }
}

/// The error of an evaluation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    /// The budget is exhausted. Nothing absorbs this error, not even `||`.
    #[error("operation cancelled: actual cost limit exceeded")]
    Cost,
    /// The expression fails for these variables; the message is for the user.
    #[error("{0}")]
    Other(Box<str>),
}

impl EvalError {
    /// An error of the expression, with its message.
    pub fn other(message: impl Into<String>) -> Self {
        Self::Other(message.into().into_boxed_str())
    }

    /// The error for arguments that a function does not accept.
    pub(crate) fn no_such_overload() -> Self {
        Self::other("no such overload")
    }
}

/// The remaining cost that evaluations may spend, in the units of Kubernetes' cost estimates. Consecutive evaluations
/// can share one budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    left: u64,
}

impl Budget {
    /// A budget of `cost` units.
    pub const fn new(cost: u64) -> Self {
        Self { left: cost }
    }

    /// The remaining cost; 0 after an evaluation was cut off.
    pub const fn left(&self) -> u64 {
        self.left
    }

    /// Deducts `cost`, for work that was done elsewhere on behalf of an expression.
    ///
    /// # Errors
    /// [`EvalError::Cost`] if less than `cost` remains. The budget is then zero.
    pub const fn charge(&mut self, cost: u64) -> Result<(), EvalError> {
        match self.left.checked_sub(cost) {
            Some(left) => {
                self.left = left;
                Ok(())
            }
            None => {
                self.left = 0;
                Err(EvalError::Cost)
            }
        }
    }
}

/// The meters of one evaluation: its cost, and the work and memory that the cost model does not count.
pub(crate) struct Meter<'b> {
    budget: &'b mut Budget,
    work_left: u64,
    memory: &'b MemoryBudget,
}

impl<'b> Meter<'b> {
    pub(crate) const fn new(budget: &'b mut Budget, memory: &'b MemoryBudget) -> Self {
        let work_left = budget.left.saturating_mul(WORK_PER_COST).saturating_add(WORK_MIN);
        Self { budget, work_left, memory }
    }

    /// Counts cost.
    pub(crate) const fn charge(&mut self, cost: u64) -> Result<(), EvalError> {
        self.budget.charge(cost)
    }

    /// Aborts the evaluation if `cost` exceeds the remaining budget. Deducts nothing otherwise.
    pub(crate) const fn afford(&mut self, cost: u64) -> Result<(), EvalError> {
        if cost > self.budget.left { self.give_up() } else { Ok(()) }
    }

    /// Counts elementary steps.
    pub(crate) const fn work(&mut self, steps: usize) -> Result<(), EvalError> {
        match self.work_left.checked_sub(steps as u64) {
            Some(left) => {
                self.work_left = left;
                Ok(())
            }
            None => self.give_up(),
        }
    }

    /// Counts bytes that are about to be allocated, and the work to fill them.
    pub(crate) fn allocate(&mut self, bytes: usize) -> Result<(), EvalError> {
        match self.memory.0.get().checked_sub(bytes) {
            Some(left) => {
                self.memory.0.set(left);
                self.work(bytes / 64)
            }
            None => self.give_up(),
        }
    }

    const fn give_up(&mut self) -> Result<(), EvalError> {
        self.budget.left = 0;
        Err(EvalError::Cost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_cut_off_only_when_it_is_exceeded() {
        let mut budget = Budget::new(3);
        assert_eq!(budget.charge(3), Ok(()));
        assert_eq!(budget.left(), 0);
        assert_eq!(budget.charge(1), Err(EvalError::Cost));
        let mut budget = Budget::new(3);
        assert_eq!(budget.charge(4), Err(EvalError::Cost));
        assert_eq!(budget.left(), 0);
    }
}
