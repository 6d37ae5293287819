//! Evaluates compiled expressions.

use crate::budget::{Budget, EvalError, MemoryBudget, Meter};
use crate::interpret::{self, Variables};
use crate::program::Program;
use crate::value::Value;

impl Program {
    /// Evaluates the expression. Deducts its cost from the budget, even if it fails.
    ///
    /// # Errors
    /// [`EvalError::Cost`] if the budget does not suffice; the budget is then zero. [`EvalError::Other`] if the
    /// expression fails for these variables.
    pub fn evaluate<'a>(&self, variables: &dyn Variables<'a>, budget: &mut Budget) -> Result<Value<'a>, EvalError> {
        self.evaluate_within(variables, budget, &MemoryBudget::default())
    }

    /// Like [`Program::evaluate`], with memory that other evaluations share.
    ///
    /// # Errors
    /// As [`Program::evaluate`].
    pub fn evaluate_within<'a>(
        &self,
        variables: &dyn Variables<'a>,
        budget: &mut Budget,
        memory: &MemoryBudget,
    ) -> Result<Value<'a>, EvalError> {
        interpret::run(self.plan(), variables, &mut Meter::new(budget, memory))
    }
}
