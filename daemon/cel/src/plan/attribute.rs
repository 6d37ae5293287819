//! Paths: a variable or a value, followed by field selections and indexes.

use super::Step;
use crate::value::Value;

/// A path. cel-go calls it an attribute.
#[derive(Debug)]
pub(crate) struct Attribute {
    pub(crate) head: Head,
    pub(crate) qualifiers: Vec<Qualifier>,
}

/// The start of a path.
#[derive(Debug)]
pub(crate) enum Head {
    /// A variable of a fold.
    Local(usize),
    /// A variable that the caller supplies.
    Global(usize),
    /// A computed value.
    Value(Step),
    /// `condition ? attribute : attribute`. The branches cost only their qualifiers.
    Conditional(Step, Box<Attribute>, Box<Attribute>),
}

/// One selection step of a path.
#[derive(Debug)]
pub(crate) struct Qualifier {
    pub(crate) index: Index,
    /// `.?field`, `[?index]`
    pub(crate) optional: bool,
}

/// The field name or index of a qualifier.
#[derive(Debug)]
pub(crate) enum Index {
    /// A field, or a constant index.
    Constant(Value<'static>),
    /// Another path, whose head costs nothing.
    Attribute(Attribute),
    /// A computed value.
    Value(Step),
}

impl Attribute {
    pub(crate) const fn new(head: Head) -> Self {
        Self { head, qualifiers: Vec::new() }
    }

    /// The cost of the path itself, without its parts.
    pub(crate) const fn cost(&self) -> u64 {
        if matches!(self.head, Head::Conditional(..)) { 0 } else { 1 }
    }
}
