//! One CEL expression of a policy or of a webhook's conditions: compiled once, evaluated for each request.
//!
//! Evaluation is CPU-bound. Upstream's cost limits bound one expression to about a tenth of a second, and all
//! expressions of a policy to about a second.

use std::sync::Arc;

use hanse_cel::ast::{Expr, Node};
use hanse_cel::budget::Budget;
use hanse_cel::environment::Environment;
use hanse_cel::program::{CompileError, Program};
use hanse_cel::ty::Type;
use hanse_cel::value::Value;
use hanse_schema::cause::{Cause, CauseReason};

use crate::activation::Activation;

/// The cost limit of one evaluation; upstream's `PerCallLimit`.
pub(crate) const CALL_COST_MAX: u64 = 1_000_000;
/// The cost budget for all validations, or one mutation, of a policy with one binding and parameter; upstream's
/// `RuntimeCELCostBudget`.
pub(crate) const POLICY_COST_MAX: u64 = 10_000_000;
/// The cost budget for the conditions of a webhook or policy; upstream's `RuntimeCELCostBudgetMatchConditions`.
pub(crate) const CONDITIONS_COST_MAX: u64 = 2_500_000;

/// A compiled expression, or its compile error.
#[derive(Debug)]
pub(crate) struct Expression {
    source: String,
    program: Result<Program, String>,
    /// The nesting depth.
    depth: usize,
    /// Whether the error is that of a constant subexpression.
    has_failing_constant: bool,
}

/// The cost budget is exhausted, so evaluation stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("validation failed due to running out of cost budget, no further validation rules will be run")]
pub(crate) struct OutOfBudget;

impl Expression {
    /// Compiles `source`, whose type must be one of `result`.
    pub(crate) fn compile(environment: &Environment, source: &str, result: &[Type]) -> Self {
        let program = Program::compile(environment, source, result);
        let has_failing_constant = matches!(program, Err(CompileError::Constant(_)));
        let program = program.map_err(|error| match error {
            CompileError::Problems(problems) => format!("compilation failed: {problems}"),
            other => other.to_string(),
        });
        let depth = program.as_ref().map_or(0, |program| depth(program.expression()));
        Self { source: source.to_owned(), program, depth, has_failing_constant }
    }

    /// The source text.
    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    /// The compile error, if any.
    pub(crate) fn fault(&self) -> Option<&str> {
        self.program.as_ref().err().map(String::as_str)
    }

    /// The compile error as a validation error. The kind's own validation reports an empty expression.
    pub(crate) fn cause(&self, field: String) -> Option<Cause> {
        let fault = self.fault().filter(|_| !self.source.trim().is_empty())?;
        Some(match self.has_failing_constant {
            true => Cause { reason: CauseReason::Internal, field, message: format!("Internal error: {fault}") },
            false => Cause::invalid(field, &self.source, fault),
        })
    }

    /// The result type; `dyn` if compilation failed.
    pub(crate) fn ty(&self) -> Type {
        self.program.as_ref().map_or(Type::Dyn, |program| program.ty().clone())
    }

    /// The program, or the compile error.
    pub(crate) fn program(&self) -> Result<&Program, &String> {
        self.program.as_ref()
    }

    /// The nesting depth.
    pub(crate) fn depth(&self) -> usize {
        self.depth
    }

    /// Returns the value, or the error in upstream's wording. Subtracts the cost from `budget`, including that of the
    /// variables used.
    ///
    /// # Errors
    /// The cost exceeds `budget`.
    pub(crate) fn evaluate<'a>(
        &self,
        activation: &Activation<'a>,
        budget: &mut u64,
    ) -> Result<Result<Value<'a>, String>, OutOfBudget> {
        let program = match &self.program {
            Ok(program) => program,
            Err(why) => return Ok(Err(format!("compilation error: {why}"))),
        };
        let mut own = Budget::new(CALL_COST_MAX);
        let value = program.evaluate_within(activation, &mut own, &activation.memory);
        let cost = (CALL_COST_MAX - own.left()).saturating_add(activation.take_cost());
        match budget.checked_sub(cost) {
            Some(left) => *budget = left,
            None => {
                *budget = 0;
                return Err(OutOfBudget);
            }
        }
        Ok(value.map_err(|error| format!("expression '{}' resulted in error: {error}", self.source)))
    }
}

/// The nesting depth of an expression. The parser limits it, which bounds this recursion.
fn depth(expression: &Expr) -> usize {
    let below = match &expression.node {
        Node::Literal(_) | Node::Ident(_) => 0,
        Node::Select(select) => depth(&select.operand),
        Node::Call(call) => call.target.iter().chain(&call.args).map(depth).max().unwrap_or(0),
        Node::List(elements) => elements.iter().map(|element| depth(&element.value)).max().unwrap_or(0),
        Node::Map(entries) => entries.iter().map(|entry| depth(&entry.key).max(depth(&entry.value))).max().unwrap_or(0),
        Node::Struct(literal) => literal.fields.iter().map(|field| depth(&field.value)).max().unwrap_or(0),
        Node::Comprehension(fold) => {
            let parts = [&fold.range, &fold.init, &fold.condition, &fold.step, &fold.result];
            parts.into_iter().map(depth).max().unwrap_or(0)
        }
    };
    below + 1
}

/// A named expression that others refer to.
#[derive(Debug)]
pub(crate) struct Variable {
    pub(crate) name: Box<str>,
    pub(crate) expression: Arc<Expression>,
}
