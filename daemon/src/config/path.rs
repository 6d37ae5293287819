//! Paths in the configuration.

use std::path::{Path, PathBuf};

use serde::Deserialize;

/// A non-empty path. An empty one would resolve to the configuration's directory.
#[derive(Deserialize)]
#[serde(try_from = "PathBuf")]
pub(super) struct NonEmptyPath(pub(super) PathBuf);

impl TryFrom<PathBuf> for NonEmptyPath {
    type Error = &'static str;

    fn try_from(path: PathBuf) -> Result<Self, Self::Error> {
        if path.as_os_str().is_empty() {
            Err("the path is empty: write one, or leave the line out")
        } else {
            Ok(Self(path))
        }
    }
}

impl AsRef<Path> for NonEmptyPath {
    fn as_ref(&self) -> &Path {
        &self.0
    }
}
