//! The verdicts of checkers on a history.

use serde::{Deserialize, Serialize};

use crate::history::Op;

/// The status of a check, ordered from good to bad. The verdict of a run is the worst status of its checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The rules hold, and the run exercised them.
    Ok,
    /// No violation was found, but the run could not have shown one (too few operations, no fault, or a checker that
    /// ran out of time or memory).
    Unproven,
    /// A rule is violated; the evidence shows where.
    Failed,
}

/// The result of one rule or a set of rules checked together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// The checker: `linearizable`, `set`, `watch`, ...
    pub name: String,
    /// The result.
    pub status: Status,
    /// One sentence with numbers: what was checked, or what is wrong.
    pub summary: String,
    /// The smallest part of the history that shows the violation; empty if there is none.
    pub evidence: Vec<Op>,
}

/// The combined result of all checks of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// One for each checker.
    pub checks: Vec<Check>,
}

impl Verdict {
    /// Returns the worst status. A run without checks is unproven.
    #[must_use]
    pub fn status(&self) -> Status {
        self.checks.iter().map(|check| check.status).max().unwrap_or(Status::Unproven)
    }
}

impl Check {
    /// A check without evidence.
    #[must_use]
    pub fn new(name: &str, status: Status, summary: String) -> Self {
        Self { name: name.to_owned(), status, summary, evidence: Vec::new() }
    }
}
