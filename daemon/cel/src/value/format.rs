//! The value of a named string format.

use crate::name::Complaint;

/// A named string format.
#[derive(Debug)]
pub struct NamedFormat {
    /// Its name in Kubernetes.
    pub name: &'static str,
    /// Its name after `format.`.
    pub function: &'static str,
    /// The length of the format's actual or notional regex, which determines the cost of a check.
    pub pattern_size: u64,
    pub(crate) check: fn(&str) -> Vec<Complaint>,
}
