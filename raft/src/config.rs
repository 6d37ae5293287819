//! A group's start-up configuration and limits.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::{DaemonId, GroupId};

use crate::error::StartError;
use crate::status::LogPosition;

/// Configuration of one replica of a group.
#[derive(Debug, Clone)]
pub struct GroupConfig {
    /// The group.
    pub group: GroupId,
    /// This replica.
    pub daemon: DaemonId,
    /// The directory of the log and snapshots. Only this replica uses it. Created if it does not exist.
    pub directory: PathBuf,
    /// The group's initial voters, identical on every daemon. Used only when the directory is empty; later the log
    /// determines the membership. A daemon that is not among them starts empty, follows the leader that they elect, and
    /// waits to be added.
    pub voters: BTreeSet<DaemonId>,
    /// The leader's heartbeat interval. If two round trips to a voter take longer than three intervals, it and both
    /// election timeouts stretch by the same factor.
    pub heartbeat_ms: u64,
    /// The minimum election timeout. Each election draws a random timeout between this and `election_ms_max`.
    pub election_ms_min: u64,
    /// The maximum election timeout, which is also the leader's lease.
    pub election_ms_max: u64,
    /// The position that this replica's log had reached, if a source outside the directory has recorded it. Start-up
    /// refuses a different log or a shorter one, because it lacks this replica's votes and acknowledgements.
    pub known_position: Option<LogPosition>,
    /// Whether this program can read a command. Other daemons may forward commands that only newer programs can read,
    /// and a leader must not propose one that would stop its own replica.
    pub is_readable: fn(&Bytes) -> bool,
    /// The limits of all queues, buffers and waits.
    pub limits: Limits,
}

impl GroupConfig {
    /// A configuration with the defaults for daemons in one region.
    #[must_use]
    pub fn new(group: GroupId, daemon: DaemonId, directory: PathBuf, voters: BTreeSet<DaemonId>) -> Self {
        Self {
            group,
            daemon,
            directory,
            voters,
            heartbeat_ms: 100,
            election_ms_min: 400,
            election_ms_max: 800,
            known_position: None,
            is_readable: |_command| true,
            limits: Limits::default(),
        }
    }

    /// The time that one disk job may take before this replica counts as stalled and steps down: about twice the
    /// maximum election timeout.
    pub(crate) fn stall_bound(&self) -> Duration {
        Duration::from_millis(self.election_ms_max * 2).clamp(STALL_BOUND_MIN, STALL_BOUND_MAX)
    }

    /// After this long without contact the leader counts as gone: there was time for several elections.
    pub(crate) fn silence_bound(&self) -> Duration {
        Duration::from_millis(self.election_ms_max.saturating_mul(5))
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let wrong = |what: &str| Err(StartError::Configuration(what.to_owned()));
        if self.voters.is_empty() {
            return wrong("a group needs at least one voter");
        }
        if self.heartbeat_ms == 0 || self.election_ms_min < 2 * self.heartbeat_ms {
            return wrong("the shortest election time must be at least two heartbeats");
        }
        if self.election_ms_max <= self.election_ms_min {
            return wrong("the longest election time must be longer than the shortest");
        }
        let limits = &self.limits;
        if limits.command_bytes_max > COMMAND_BYTES_CEILING || limits.batch_bytes_max > COMMAND_BYTES_CEILING {
            return wrong("commands and batches may have at most 32 MiB");
        }
        if [limits.proposals_waiting_max, limits.batch_commands_max, limits.batches_in_flight_max].contains(&0)
            || [limits.reads_waiting_max, limits.rounds_in_flight_max, limits.forwards_in_flight_max].contains(&0)
        {
            return wrong("no limit may be zero");
        }
        Ok(())
    }
}

/// Every queue, buffer and wait of a group has a limit here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// The maximum command size. A larger command is refused with `TooLarge`.
    pub command_bytes_max: usize,
    /// The maximum number of commands in one log entry.
    pub batch_commands_max: usize,
    /// The maximum bytes of commands in one log entry, unless a single command is larger.
    pub batch_bytes_max: usize,
    /// The maximum number of in-flight log entries for this replica's callers. A lower limit gives larger batches.
    pub batches_in_flight_max: usize,
    /// The maximum number of proposals that wait to be batched. More are refused with `Busy`.
    pub proposals_waiting_max: usize,
    /// The maximum number of forwarded batches that this replica proposes concurrently as leader. More are refused.
    pub forwards_in_flight_max: usize,
    /// The maximum number of reads that wait for a read-index round. More are refused with `Busy`.
    pub reads_waiting_max: usize,
    /// The maximum number of in-flight read-index rounds.
    pub rounds_in_flight_max: usize,
    /// The time that a proposal or a read waits for a leader before it is refused.
    pub leader_wait: Duration,
    /// The time that a sent proposal waits for its outcome before reporting it as unknown. Also the time that a read
    /// waits for the replica to catch up.
    pub outcome_wait: Duration,
    /// The idle timeout of a snapshot transfer.
    pub snapshot_idle: Duration,
    /// A new snapshot is taken once the log has grown since the last one by at least this many bytes and at least that
    /// snapshot's size.
    pub snapshot_log_bytes: u64,
    /// The time after which a due snapshot that has failed or not finished is triggered again.
    pub snapshot_retry: Duration,
    /// The free disk space that a written or received snapshot must leave, so that concurrent log appends do not hit a
    /// full disk. A snapshot that does not fit is not started, or is aborted.
    pub free_bytes_min: u64,
    /// The bytes of log that are kept before a snapshot, for followers that lag slightly.
    pub log_tail_bytes: u64,
    /// The log starts a new segment file when the current one reaches this size.
    pub segment_bytes_max: u64,
    /// The maximum bytes of recent entries in memory. Entries that are not yet on disk may exceed it.
    pub cache_bytes_max: usize,
    /// The maximum bytes queued for the log writer. Appends wait when the queue is full.
    pub queue_bytes_max: usize,
    /// The maximum bytes of entries in one message to a follower, unless a single entry is larger.
    pub message_bytes_max: usize,
}

impl Limits {}

impl Default for Limits {
    fn default() -> Self {
        Self {
            command_bytes_max: 8 << 20,
            batch_commands_max: 256,
            batch_bytes_max: 1 << 20,
            batches_in_flight_max: 4,
            proposals_waiting_max: 4096,
            forwards_in_flight_max: 64,
            reads_waiting_max: 16_384,
            rounds_in_flight_max: 4,
            leader_wait: Duration::from_secs(5),
            outcome_wait: Duration::from_secs(10),
            snapshot_idle: Duration::from_secs(30),
            snapshot_log_bytes: 64 << 20,
            snapshot_retry: Duration::from_secs(60),
            free_bytes_min: 32 << 20,
            log_tail_bytes: 16 << 20,
            segment_bytes_max: 16 << 20,
            cache_bytes_max: 4 << 20,
            queue_bytes_max: 64 << 20,
            message_bytes_max: 1 << 20,
        }
    }
}

/// A log record holds at most 64 MiB; this leaves space for the framing around the commands.
const COMMAND_BYTES_CEILING: usize = 32 << 20;
/// A healthy disk under load can take a good part of a second.
const STALL_BOUND_MIN: Duration = Duration::from_secs(1);
/// Even with deliberately long election timeouts, callers learn of a stall soon.
const STALL_BOUND_MAX: Duration = Duration::from_secs(4);
