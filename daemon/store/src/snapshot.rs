//! Encodes and decodes the state as a snapshot. The reader treats the input as untrusted: every length has a limit, and
//! anything that is not a valid state of the group gives a descriptive error.
//!
//! ```text
//! "hanse state" version | length record | length record | ...        lengths: four bytes, little endian; records: postcard
//! header, membership, format, restore record, staged objects, clusters, reservations, ignored rows, documents,
//! objects, changes, end: in this order, each kind sorted
//! ```
//!
//! A snapshot omits the history window, so a client that watches across an installed snapshot must list again. Derived
//! data (the tree, counts, indexes) is rebuilt on load.

use std::io::{self, BufReader, BufWriter, Read, Write};

use hanse_base::id::GroupId;
use hanse_tree::document::DocumentError;

use crate::format::TooNew;
use crate::history::HistoryLimits;
use crate::state::State;

mod load;
mod v3;

/// Why a snapshot cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The read failed or the input ended early.
    #[error("the snapshot cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The input lacks the magic bytes.
    #[error("this is not a snapshot of a group's state")]
    Foreign,
    /// It was written by a newer daemon, or by one older than the first release.
    #[error("the snapshot has the unknown version {0}; this daemon reads version {version}", version = v3::NEWEST)]
    Version(u8),
    /// A newer daemon has raised the group to a format that this one cannot read.
    #[error(transparent)]
    Format(TooNew),
    /// It is the state of another group.
    #[error("the snapshot is of group {found}, not of {expected}")]
    Group {
        /// The snapshot's group.
        found: GroupId,
        /// The expected group.
        expected: GroupId,
    },
    /// Its records are invalid or inconsistent.
    #[error("the snapshot is damaged: {0}")]
    Damaged(&'static str),
    /// A document of the tree in it is damaged.
    #[error("the snapshot is damaged in document {document}: {error}")]
    Document {
        /// The group of the damaged document.
        document: String,
        /// The defect.
        error: DocumentError,
    },
}

impl State {
    /// Writes the state. The same state gives the same bytes on every replica.
    ///
    /// # Errors
    /// A write to the output fails.
    pub fn write(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
        output.write_all(MAGIC)?;
        output.write_all(&[v3::version(self)])?;
        v3::write(self, &mut output)?;
        output.flush()
    }
}

/// Reads a state of the group.
///
/// # Errors
/// [`SnapshotError`]: the read fails, or the input is not a snapshot, is damaged, has an unknown version or format, or
/// belongs to another group.
pub fn restore(input: &mut dyn Read, group: &GroupId, limits: HistoryLimits) -> Result<State, SnapshotError> {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let mut start = [0; MAGIC.len() + 1];
    input.read_exact(&mut start)?;
    let [magic @ .., version] = start;
    if magic != *MAGIC {
        return Err(SnapshotError::Foreign);
    }
    if !(v3::OLDEST..=v3::NEWEST).contains(&version) {
        return Err(SnapshotError::Version(version));
    }
    load::load(&mut input, version, group, limits)
}

const MAGIC: &[u8; 11] = b"hanse state";
const BUFFER_BYTES: usize = 128 * 1024;
