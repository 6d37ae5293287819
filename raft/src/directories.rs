//! The directories that hold a group's data.

use std::path::{Path, PathBuf};

/// The log's directory within a group's directory. A replica whose log is empty has lost its votes, regardless of other
/// files.
#[must_use]
pub fn log_directory(group_directory: &Path) -> PathBuf {
    group_directory.join("log")
}

/// The snapshot directory within a group's directory.
#[must_use]
pub fn snapshot_directory(group_directory: &Path) -> PathBuf {
    group_directory.join("snapshot")
}
