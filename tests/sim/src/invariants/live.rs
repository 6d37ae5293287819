//! Liveness: soon after the faults end, everything works again without an operator.

use std::time::Duration;

use super::{Broken, broken};

/// Checks that a client made progress within the time limit.
///
/// # Errors
/// The limit has passed and the client is not done.
pub fn responses(what: &str, waited: Duration, limit: Duration, is_done: bool) -> Result<(), Broken> {
    if !is_done && waited >= limit {
        return broken("live", format!("{what} {} s after the last fault", waited.as_secs()));
    }
    Ok(())
}
