//! Keeps a replica stopped whose history has diverged from its group's. A marker file in its data directory records the
//! reason.

use std::fs;
use std::path::{Path, PathBuf};

use hanse_raft::error::Failure;

use crate::keys::pki::{SECRET, write_file};

/// The data directory is marked as diverged.
#[derive(Debug, thiserror::Error)]
#[error(
    "this daemon has stopped for good ({path}): {why}; to bring the machine back, remove the daemon (`hanse members remove` at another \
     one), and let it join anew with an empty directory",
    path = path.display()
)]
pub(crate) struct Diverged {
    path: PathBuf,
    why: String,
}

/// Writes the marker if the failure is a divergence. Blocks.
pub(crate) fn note(data: &Path, failure: &Failure) {
    if failure.has_diverged()
        && let Err(error) = write_file(&data.join(FILE), failure.to_string().as_bytes(), SECRET)
    {
        tracing::error!(%error, "the data cannot be marked: do not start this daemon again");
    }
}

/// Checks that this replica may take part in its group.
///
/// # Errors
/// The data directory is marked as diverged.
pub(crate) fn check(data: &Path) -> Result<(), Diverged> {
    let path = data.join(FILE);
    if !path.exists() {
        return Ok(());
    }
    Err(Diverged { why: fs::read_to_string(&path).unwrap_or_else(|error| error.to_string()), path })
}

/// The marker file in the data directory. `hansed recover` moves it away with the log.
pub(crate) const FILE: &str = "diverged";
