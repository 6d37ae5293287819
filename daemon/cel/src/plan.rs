//! The evaluation plan of an expression: names resolved, constants folded, patterns compiled, and a cost rule chosen
//! for each step.
//!
//! Costs are assigned as cel-go's planner and cost tracker assign them (`interpreter/planner.go`, `attributes.go`,
//! `decorators.go`, `runtimecost.go`). A path `a.b[c]` is one step whose parts cost 1 each. Branches of `?:` that are
//! variables cost nothing. Constants and folded constants cost nothing.

mod attribute;
mod constants;

use std::sync::Arc;

use regex::Regex;

pub(crate) use self::attribute::{Attribute, Head, Index, Qualifier};
pub(crate) use self::constants::Constants;
use crate::library::Function;
use crate::library::cost::Rule;
use crate::value::Value;

/// An expression that is ready to be evaluated, any number of times, by any number of threads.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) root: Step,
    /// How many local variables are alive at once.
    pub(crate) slots: usize,
    /// Names of the variables that the caller supplies.
    pub(crate) globals: Vec<Box<str>>,
}

/// A step of an evaluation.
#[derive(Debug)]
pub(crate) enum Step {
    Constant(Value<'static>),
    Attribute(Box<Attribute>),
    /// `has(operand.field)`: the last qualifier is only tested for presence.
    Has(Box<Attribute>),
    And(Vec<Self>),
    Or(Vec<Self>),
    Equal(Box<(Self, Self)>, Equality),
    Call(Box<Call>),
    /// `accumulator + element`, in place: the accumulator has no other reference.
    Append(Box<Append>),
    Match(Box<Match>),
    /// `@not_strictly_false`, the loop condition of macros: false only for `false`, and true for errors.
    NotFalse(Box<Self>),
    /// `element in [constants]`
    InConstants(Box<(Self, Constants)>),
    /// `optional.or(other)` and `optional.orValue(other)`
    OptionalOr(Box<(Self, Self)>, Fallback),
    List(Vec<(Self, bool)>),
    Map(Vec<(Self, Self, bool)>),
    Struct(Box<Struct>),
    Fold(Box<Fold>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Equality {
    Equal,
    NotEqual,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fallback {
    Optional,
    Value,
}

/// A call of a function that takes values.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) function: Function,
    pub(crate) args: Vec<Step>,
    pub(crate) rule: Rule,
}

/// `slot = slot + [element]` or `slot[key] = value`
#[derive(Debug)]
pub(crate) struct Append {
    pub(crate) slot: usize,
    pub(crate) what: Appended,
}

#[derive(Debug)]
pub(crate) enum Appended {
    /// `_+_`
    Sum(Step),
    /// `cel.@mapInsert` of an entry.
    Entry(Step, Step),
    /// `cel.@mapInsert` of a map's entries.
    Entries(Step),
}

/// A call with a constant pattern.
#[derive(Debug)]
pub(crate) struct Match {
    pub(crate) kind: Matcher,
    pub(crate) regex: Regex,
    pub(crate) args: Vec<Step>,
    pub(crate) rule: Rule,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Matcher {
    Matches,
    Find,
    FindAll,
}

#[derive(Debug)]
pub(crate) struct Struct {
    pub(crate) type_name: Box<str>,
    pub(crate) fields: Vec<(Box<str>, Step, bool)>,
}

/// A fold. Its accumulator is in `slot`, its variables in the two slots after it.
#[derive(Debug)]
pub(crate) struct Fold {
    pub(crate) slot: usize,
    pub(crate) two: bool,
    pub(crate) range: Step,
    pub(crate) init: Arc<Step>,
    pub(crate) condition: Step,
    pub(crate) step: Step,
    pub(crate) result: Step,
}
