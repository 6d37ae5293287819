//! The value validations of a schema node: constraints in addition to the type.

use serde_json::Value;

use super::format::Format;
use super::pattern::Pattern;
use super::schema::Schema;

/// The value validations of one node. An absent limit is not enforced.
#[derive(Debug, Default)]
pub struct Validation {
    /// `format`, if it is one that Kubernetes checks for values of the node's type.
    pub format: Option<Format>,
    /// `maximum` and `exclusiveMaximum`
    pub maximum: Option<Bound>,
    /// `minimum` and `exclusiveMinimum`
    pub minimum: Option<Bound>,
    /// `multipleOf`
    pub multiple_of: Option<f64>,
    /// `maxLength`, in characters.
    pub length_max: Option<i64>,
    /// `minLength`, in characters.
    pub length_min: Option<i64>,
    /// `pattern`
    pub pattern: Option<Pattern>,
    /// `maxItems`
    pub items_max: Option<i64>,
    /// `minItems`
    pub items_min: Option<i64>,
    /// `maxProperties`
    pub properties_max: Option<i64>,
    /// `minProperties`
    pub properties_min: Option<i64>,
    /// `enum`; empty if any value is allowed.
    pub values: Vec<Value>,
    /// `required`
    pub required: Vec<Box<str>>,
    /// `allOf`
    pub all_of: Vec<Schema>,
    /// `anyOf`
    pub any_of: Vec<Schema>,
    /// `oneOf`
    pub one_of: Vec<Schema>,
    /// `not`
    pub not: Option<Box<Schema>>,
}

/// An end of a range of numbers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bound {
    /// The number.
    pub limit: f64,
    /// Whether the number itself is outside of the range.
    pub exclusive: bool,
}
