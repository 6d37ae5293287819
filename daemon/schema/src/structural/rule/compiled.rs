//! A compiled CEL rule, as a schema node holds it.

use hanse_cel::program::Program;
use hanse_cel::value::shape::Shape;

/// One rule of a node, compiled.
#[derive(Debug)]
pub struct Rule {
    /// The expression, as the schema gives it.
    pub rule: Box<str>,
    /// The message when the rule fails. If it is empty, the rule itself is shown.
    pub message: Box<str>,
    /// The expression that computes the message; empty if there is none.
    pub message_expression: Box<str>,
    /// The reason that a failure reports.
    pub reason: Reason,
    /// The field that a failure reports, relative to the node; empty for the node itself.
    pub field_path: Box<str>,
    /// Whether `oldSelf` is an optional value, so that the rule also runs when there is none.
    pub optional_old_self: bool,
    /// Whether this is a transition rule, which uses `oldSelf`.
    pub uses_old_self: bool,
    /// The compiled expression or its compile error. `None` for an empty expression.
    pub(crate) program: Result<Option<Program>, String>,
    /// The compiled `messageExpression`.
    pub(crate) message_program: Result<Option<Program>, String>,
    /// The shape that converts the node's value to CEL.
    pub(crate) shape: Shape,
    /// Maximum number of the node's values in one object, if only the request size bounds it.
    pub(crate) cardinality_max: u64,
}

/// The reason that a failed rule reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reason {
    /// `FieldValueInvalid`
    #[default]
    Invalid,
    /// `FieldValueForbidden`
    Forbidden,
    /// `FieldValueRequired`
    Required,
    /// `FieldValueDuplicate`
    Duplicate,
}

impl Rule {
    /// The text that identifies the rule in messages.
    pub(super) fn shown(&self) -> &str {
        if self.message.is_empty() { self.rule.trim() } else { self.message.trim() }
    }
}
