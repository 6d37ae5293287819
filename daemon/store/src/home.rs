//! The port through which `api` and `controllers` reach a group. The daemon implements it on Raft, tests in memory.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;

use crate::state::State;
use crate::txn::{Outcome, Refusal, Txn};
use crate::watch_hub::WatchHub;

/// The reason why a read or a transaction on a group failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HomeError {
    /// The group has no reachable leader. Nothing was applied; the caller may retry later.
    #[error("group {group} is not available: {why}")]
    Unavailable {
        /// The group.
        group: GroupId,
        /// The cause, as far as it is known.
        why: String,
    },
    /// The transaction was sent and its outcome is unknown: it may have been applied, or may still be.
    #[error("the outcome of a transaction on group {group} is unknown: {why}")]
    Unknown {
        /// The group.
        group: GroupId,
        /// The cause, as far as it is known.
        why: String,
    },
    /// The transaction exceeds the log's size limit. Nothing was applied.
    #[error("the transaction has {bytes} bytes, more than {bytes_max}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The disk or the memory has no space for a transaction that grows the state. Nothing was applied. Other
    /// transactions are still accepted while a little space remains.
    #[error("group {group} takes nothing more: {why}")]
    StorageFull {
        /// The group.
        group: GroupId,
        /// What is short.
        why: String,
    },
    /// The replica did not reach the revision before the timeout.
    #[error("revision {desired} is not reached: the replica is at {current}")]
    Behind {
        /// The requested revision.
        desired: Revision,
        /// The replica's revision.
        current: Revision,
    },
}

/// The reason why [`commit`] has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The transaction has no known outcome.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The state has refused it.
    #[error("{0}")]
    Refused(Refusal),
}

/// [`Home::submit`] for a caller to which a refusal is an error like any other.
///
/// # Errors
/// The transaction was refused, or has no known outcome.
pub async fn commit(home: &dyn Home, txn: Txn) -> Result<(), CommitError> {
    match home.submit(txn).await? {
        Outcome::Done { .. } => Ok(()),
        Outcome::Refused(refusal) => Err(CommitError::Refused(refusal)),
    }
}

/// How near this daemon is to the end of its memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryLevel {
    /// Everything may grow.
    #[default]
    Ample,
    /// The daemon uses its reserve. Each subtree may grow by a small share of it.
    Low,
    /// Nothing may grow. The rest is for reads, deletions, Raft and moves away.
    Exhausted,
}

impl MemoryLevel {
    /// The name in metrics and in a daemon's status.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ample => "ample",
            Self::Low => "low",
            Self::Exhausted => "exhausted",
        }
    }
}

/// This daemon's memory at the last measurement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Memory {
    /// The most bytes that the process may use; `None` if no limit is known. It does not change while the daemon runs.
    pub limit: Option<u64>,
    /// The bytes that it uses.
    pub used: u64,
    /// What follows from both.
    pub level: MemoryLevel,
    /// The bytes that a workspace may bring to it.
    pub room: u64,
}

/// Access to one group from this daemon. A view is a consistent, immutable snapshot of the state that is cheap to hold
/// briefly.
pub trait Home: Send + Sync + 'static {
    /// The group.
    fn group(&self) -> &GroupId;

    /// Returns the local replica's state without waiting. Never older than a view that this daemon returned before.
    fn read_local(&self) -> Arc<State>;

    /// A linearizable read: returns a state with every write that any daemon acknowledged before the call.
    ///
    /// # Errors
    /// [`HomeError::Unavailable`].
    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>>;

    /// Returns a state of the local replica that is not older than the revision. Waits at most `timeout` for it.
    ///
    /// # Errors
    /// [`HomeError::Behind`].
    fn read_from(&self, revision: Revision, timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>>;

    /// Proposes a transaction and waits until it is applied and durable. On the leader, the next view includes it.
    ///
    /// # Errors
    /// Any [`HomeError`] except `Behind`. After [`HomeError::Unknown`] the transaction may or may not take effect.
    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>>;

    /// Whether [`Home::submit`] accepts any transaction that grows the state ([`Txn::grows`]): the disk has room, and
    /// all daemons of the region have ample memory.
    fn has_room(&self) -> bool {
        true
    }

    /// This daemon's memory. Costs a few atomic loads.
    fn memory(&self) -> Memory {
        Memory::default()
    }

    /// At the leader: whether a daemon at each site holds all that was committed before the call, so that a takeover
    /// keeps it. Waits a few seconds for that. True at once in a region that needs no takeover, or has no standby.
    fn is_settled(&self) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(true))
    }

    /// The hub on which watchers wait for the local replica's events.
    fn hub(&self) -> &Arc<WatchHub>;
}
