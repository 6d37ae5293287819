//! The corpus: one file per input, in one folder per target.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::target::Target;

/// The folder of all targets' inputs.
#[must_use]
pub fn folder() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/corpus"))
}

/// The directory of stored and sent data of released formats: a folder for each format, with one for each target.
#[must_use]
pub fn formats() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../formats"))
}

/// Reads a target's corpus, sorted by file name.
///
/// # Errors
/// The folder exists but cannot be read.
pub fn of(target: &Target) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    files(&folder().join(target.name))
}

/// Reads the files of a folder, sorted by name. A missing folder counts as empty.
///
/// # Errors
/// The folder cannot be read.
pub fn files(folder: &Path) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    paths.into_iter().map(|path| fs::read(&path).map(|bytes| (path, bytes))).collect()
}
