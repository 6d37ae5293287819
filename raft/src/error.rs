//! The errors that callers see. Each variant says whose fault it is and what the caller may do.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Why a group did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A disk operation failed. Repair the disk and start again.
    #[error("cannot {doing} {path}: {source}", path = path.display())]
    Disk {
        /// The operation, for example `open`.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: io::Error,
    },
    /// A file's content differs from the data that was once durable in it. Nothing was changed on disk.
    #[error("{path} is damaged at byte {offset}: {what}; move {directory} away and restore this replica from a peer or from a backup", path = path.display(), directory = directory.display())]
    Damaged {
        /// The damaged file.
        path: PathBuf,
        /// The byte offset at which the damage starts.
        offset: u64,
        /// The defect at that offset.
        what: String,
        /// The group's directory.
        directory: PathBuf,
    },
    /// The directory belongs to another daemon or group. Correct the configuration.
    #[error("{path} belongs to {found}, not to {expected}; correct the data directory in the configuration, or put back what was lost or changed in it", path = path.display())]
    Foreign {
        /// The file that names the owner.
        path: PathBuf,
        /// The owner that the file names.
        found: String,
        /// The group or daemon that tried to open it.
        expected: String,
    },
    /// The directory does not hold the log that this replica had. Put the newest data back, or let the daemon join
    /// again.
    #[error(
        "{directory} does not hold the log that this daemon had ({found}, and {expected} were durable): its disk was put back to an \
         older state or emptied, or is another one, and it must not vote; put the newest data back, or remove this daemon \
         (`hanse members remove` at another one), and let it join anew with an empty directory; if nothing newer is left of its \
         region, `hansed recover` begins the region anew from what is here",
        directory = directory.display()
    )]
    Behind {
        /// The group's directory.
        directory: PathBuf,
        /// The log position in the directory.
        found: String,
        /// The log position that was known to be durable.
        expected: String,
    },
    /// The configuration contradicts itself. Correct it.
    #[error("the configuration of the group is not valid: {0}")]
    Configuration(String),
    /// The consensus engine rejects the stored state.
    #[error("the group's state cannot be used: {0}; restore this replica from a peer or from a backup")]
    State(String),
}

impl StartError {
    pub(crate) fn disk(doing: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Disk { doing, path: path.to_owned(), source }
    }
}

/// Why a proposal has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Longer than the limit: nothing happened, and it would be refused again.
    #[error("a command of {bytes} bytes is larger than the limit of {bytes_max}")]
    TooLarge {
        /// Length of the command.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// Too many proposals are waiting: nothing happened, try again later.
    #[error("too many proposals are waiting")]
    Busy,
    /// No leader was found in time: nothing happened, try again later.
    #[error("the group has no leader that can be reached (waited for {} ms)", waited.as_millis())]
    NoLeader {
        /// How long this daemon looked for one.
        waited: Duration,
    },
    /// This replica is stopping or has stopped: nothing happened, try again elsewhere.
    #[error("this replica is shutting down")]
    ShuttingDown,
    /// The log's disk has stalled, and no other replica can take over: nothing happened, try again later.
    #[error("the disk of the log does not answer")]
    DiskStalled,
    /// The log's disk is full, and no other replica can take over: nothing happened. Free some space.
    #[error("the disk of the log is full")]
    DiskFull,
    /// The outcome is unknown: the command may have been applied, may still be, or may never be. A retry must be able
    /// to detect a duplicate, by a precondition or a unique name.
    #[error("the outcome is unknown: {why}")]
    Unknown {
        /// The reason why the outcome was lost.
        why: String,
    },
}

impl ProposeError {
    /// Whether it is certain that the command was not and will not be applied.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        !matches!(self, Self::Unknown { .. })
    }
}

/// The reason why a read failed. A read is always safe to retry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Too many reads are waiting.
    #[error("too many reads are waiting")]
    Busy,
    /// No leader with a majority was found in time.
    #[error("the group has no leader that can be reached (waited for {} ms)", waited.as_millis())]
    NoLeader {
        /// How long this daemon looked for one.
        waited: Duration,
    },
    /// This replica did not catch up in time.
    #[error("this replica has not applied what the leader has (waited for {} ms)", waited.as_millis())]
    Behind {
        /// How long the read waited for the replica.
        waited: Duration,
    },
    /// This replica is stopping or has stopped.
    #[error("this replica is shutting down")]
    ShuttingDown,
}

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Only the leader changes the membership: ask there.
    #[error("this replica does not lead{}", leader.map(|leader| format!("; ask daemon {leader}")).unwrap_or_default())]
    NotLeader {
        /// The leader, where it is known.
        leader: Option<hanse_base::id::DaemonId>,
    },
    /// The change is not possible now or at all; nothing happened.
    #[error("the membership cannot be changed: {0}")]
    Refused(String),
    /// The outcome is unknown: check the group's status.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// The reason why a group has stopped permanently. The daemon must exit and start again.
#[derive(Debug, Clone)]
pub struct Failure {
    why: Arc<str>,
    has_diverged: bool,
}

impl Failure {
    pub(crate) fn new(why: &str) -> Self {
        Self { why: Arc::from(why), has_diverged: false }
    }

    pub(crate) fn diverged(why: &str) -> Self {
        Self { has_diverged: true, ..Self::new(why) }
    }

    /// Whether the replica's history has diverged from its group's. It must not start again: later log ids can match by
    /// chance, and the divergence would then be undetectable.
    #[must_use]
    pub const fn has_diverged(&self) -> bool {
        self.has_diverged
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for Failure {}
