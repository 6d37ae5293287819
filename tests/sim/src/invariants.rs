//! The invariants, one per file. Each takes observations and reports a violation as soon as it sees one.

use std::fmt;

pub mod admitted;
pub mod budget;
pub mod drill;
pub mod ended;
pub mod fence;
pub mod kept;
pub mod linearizable;
pub mod live;
pub mod named;
pub mod one_leader;
pub mod owner;
pub mod published;
pub mod refused;
pub mod same_log;
pub mod same_state;
pub mod tree;
pub mod watch;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The invariant's name, which is that of its file.
    pub promise: &'static str,
    /// A description of the violation.
    pub what: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise, self.what)
    }
}

impl std::error::Error for Broken {}

/// Reports a violated invariant.
///
/// # Errors
/// Always.
pub(crate) fn broken<T>(promise: &'static str, what: String) -> Result<T, Broken> {
    Err(Broken { promise, what })
}
