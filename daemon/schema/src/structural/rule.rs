//! `x-kubernetes-validations`: compilation, cost limits and evaluation of CEL validation rules.
//!
//! A rule sees the value of its node as `self`. On update it sees the previous value as `oldSelf`, if the two can be
//! correlated. Source: KEP-2876, KEP-4008, and apiextensions-apiserver's `apiserver/schema/cel`.

mod check;
pub mod compiled;
mod declare;
mod judge;

use serde_json::Value;

use super::path::Path;
use super::ratchet::Correlated;
use super::schema::Schema;
use super::words::Findings;

pub use declare::attach;

pub(crate) use check::{Check, Limits};
pub(crate) use judge::{Judge, Ratchet, Subject};

/// Evaluates all rules on an object. On update, failures on unchanged values are ignored (ratcheting), except for
/// transition rules.
pub(crate) fn judge(schema: &Schema, object: &Value, correlated: Option<&Correlated<'_>>, findings: &mut Findings) {
    let mut judge = Judge::new(findings);
    let old = correlated.map(Correlated::old);
    judge.node(schema, Subject { value: object, old }, Ratchet::new(correlated), &Path::ROOT);
}

/// Cost limit of all rules for one object.
pub(crate) const OBJECT_COST_MAX: u64 = 10_000_000;
/// Cost limit of one evaluation.
const CALL_COST_MAX: u64 = 1_000_000;
