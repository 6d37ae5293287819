//! Compiled expressions.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;

use crate::ast::Expr;
use crate::budget::EvalError;
use crate::check;
use crate::environment::Environment;
use crate::estimate;
use crate::parse;
use crate::plan::Plan;
use crate::planner;
use crate::problem::Problems;
use crate::ty::Type;

pub use crate::estimate::size::CostEstimate;

/// A type-checked expression with estimated cost bounds. Cheap to clone, and shared between threads.
#[derive(Clone, Debug)]
pub struct Program {
    compiled: Arc<Compiled>,
}

#[derive(Debug)]
struct Compiled {
    root: Expr,
    ty: Type,
    cost: CostEstimate,
    names: BTreeSet<Box<str>>,
    plan: Plan,
}

/// The reason why compilation failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum CompileError {
    /// Syntax or type errors. `Display` matches cel-go's `Issues.String()`, which the API server puts after
    /// `compilation failed: `.
    #[error("{0}")]
    Problems(Problems),
    /// The result type is not one of the expected types.
    #[error("{0}")]
    Result(ResultMismatch),
    /// A constant subexpression fails: `int('x')`.
    #[error("program instantiation failed: {0}")]
    Constant(EvalError),
}

/// The actual and the expected result types. `Display` matches the message of validating admission policies.
#[derive(Clone, Debug, PartialEq)]
pub struct ResultMismatch {
    /// The expected types.
    pub wanted: Vec<Type>,
    /// The type of the expression.
    pub found: Type,
}

impl fmt::Display for ResultMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [one] = self.wanted.as_slice() {
            return write!(f, "must evaluate to {one} but got {}", self.found);
        }
        let wanted: Vec<String> = self.wanted.iter().map(ToString::to_string).collect();
        write!(f, "must evaluate to one of [{}] but got {}", wanted.join(" "), self.found)
    }
}

impl Program {
    /// Compiles `source`. Its result type must be exactly one of `result`; an empty `result` allows any type.
    ///
    /// Limits: 100,000 code points, a nesting depth of 250, and 200,000 nodes after macro expansion.
    ///
    /// # Errors
    ///
    /// The expression has syntax or type errors, has the wrong result type, or has a constant subexpression that fails.
    /// The messages are the API server's.
    ///
    /// # Panics
    ///
    /// If no thread can be spawned: expressions that may nest deeply are compiled on a thread with a large stack.
    pub fn compile(environment: &Environment, source: &str, result: &[Type]) -> Result<Self, CompileError> {
        if levels_at_most(source) <= SHALLOW_LEVELS_MAX {
            return Self::compile_here(environment, source, result);
        }
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("cel".into()).stack_size(STACK_BYTES);
            let compiler = thread.spawn_scoped(scope, || Self::compile_here(environment, source, result));
            compiler.expect("the system starts a thread").join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn compile_here(environment: &Environment, source: &str, result: &[Type]) -> Result<Self, CompileError> {
        let told = |problems| CompileError::Problems(Problems::new(source, problems));
        let parsed = parse::parse(source).map_err(told)?;
        let checked = check::check(parsed, environment).map_err(told)?;
        let ty = checked.types[checked.root.id as usize].clone();
        if !result.is_empty() && !result.contains(&ty) {
            return Err(CompileError::Result(ResultMismatch { wanted: result.to_vec(), found: ty }));
        }
        let cost = estimate::estimate(&checked, environment);
        let types = checked.types;
        let plan =
            planner::plan(&checked.root, &|id| types.get(id as usize).cloned()).map_err(CompileError::Constant)?;
        Ok(Self { compiled: Arc::new(Compiled { root: checked.root, ty, cost, names: checked.names, plan }) })
    }

    /// The type of the result; [`Type::Dyn`] if it is not known before evaluation.
    #[must_use]
    pub fn ty(&self) -> &Type {
        &self.compiled.ty
    }

    /// The minimum and maximum cost of an evaluation, as the API server estimates it for the rules of custom resources.
    #[must_use]
    pub fn cost(&self) -> CostEstimate {
        self.compiled.cost
    }

    /// Whether the expression references a variable or type of this name, e.g. `oldSelf`.
    #[must_use]
    pub fn uses(&self, name: &str) -> bool {
        self.compiled.names.contains(name)
    }

    /// The plan that the interpreter evaluates.
    pub(crate) fn plan(&self) -> &Plan {
        &self.compiled.plan
    }

    /// The tree: macros expanded, names qualified.
    #[must_use]
    pub fn expression(&self) -> &Expr {
        &self.compiled.root
    }
}

/// An upper bound of the nesting depth: each level begins with a bracket or an operator, and `in` is the only operator
/// that is a word.
fn levels_at_most(source: &str) -> usize {
    let signs = source.bytes().filter(|byte| byte.is_ascii_punctuation() && !b")]}'\"_".contains(byte));
    signs.count() + source.matches("in").count()
}

/// Expressions that nest no deeper than this are compiled on the caller's stack: a thread costs ten times as much as
/// compiling an ordinary rule.
const SHALLOW_LEVELS_MAX: usize = 64;
/// Stack size for the deepest nesting that the limits allow, even in unoptimized builds. Pages are committed only when
/// used.
const STACK_BYTES: usize = 64 << 20;
