//! The status that a replica reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hanse_base::id::{DaemonId, GroupId, LogIndex, Term};

/// The group's leader and term, as far as this replica knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader of the term, if it is known.
    pub leader: Option<DaemonId>,
    /// The highest term that this replica has seen.
    pub term: Term,
}

/// The durable position of a log. A log never ends before a position that it has reported, even after a crash. So a
/// position that is stored apart from the log shows whether the log has been replaced or rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPosition {
    /// Identifies the log: the salt of its checksums.
    pub log: u32,
    /// The last record that is durable, counted from the beginning of the log.
    pub record: u64,
}

/// A replica's role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It proposes and replicates.
    Leader,
    /// It votes and follows.
    Follower,
    /// It stands for election.
    Candidate,
    /// It follows and has no vote.
    Learner,
    /// It has stopped.
    Stopped,
}

/// The condition of the log's disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DiskCondition {
    /// It responds in time.
    #[default]
    Working,
    /// One job has taken longer than the stall bound: this replica does not lead.
    Stalled,
    /// It has no space: this replica accepts no entries.
    Full,
}

impl DiskCondition {
    /// The condition as one lower-case word.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::Stalled => "stalled",
            Self::Full => "full",
        }
    }
}

/// A follower, as the leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerStatus {
    /// The last entry that it is known to hold durably.
    pub matched: Option<LogIndex>,
    /// The number of entries that it lacks.
    pub lag: u64,
    /// The time since the leader got the oldest of them; zero if it lacks none.
    pub lag_age: Duration,
    /// The time since its last response; `None` if it has not responded since this replica became leader.
    pub heard: Option<Duration>,
    /// Whether it has responded within twice the maximum election timeout. Otherwise it counts as unavailable.
    pub is_live: bool,
}

/// The state of a replica at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group.
    pub group: GroupId,
    /// This replica.
    pub daemon: DaemonId,
    /// Its role.
    pub role: Role,
    /// The current or most recent leader.
    pub leader: Option<DaemonId>,
    /// Whether a majority currently follows that leader, as far as this replica knows.
    pub is_led: bool,
    /// The time since another replica last sent it entries or a heartbeat; `None` if none has since the start.
    pub leader_heard: Option<Duration>,
    /// The highest term that it has seen.
    pub term: Term,
    /// The last entry of its log.
    pub last_log: Option<LogIndex>,
    /// The term of that entry.
    pub last_log_term: Option<Term>,
    /// The last entry that it knows to be committed.
    pub committed: Option<LogIndex>,
    /// The last applied entry that is visible to readers.
    pub applied: Option<LogIndex>,
    /// The last entry that its snapshot includes.
    pub snapshot: Option<LogIndex>,
    /// Bytes of its snapshot file.
    pub snapshot_bytes: u64,
    /// The members that vote.
    pub voters: BTreeSet<DaemonId>,
    /// The voter sets, each of which must agree by a majority: one, or two during joint consensus.
    pub voter_sets: Vec<BTreeSet<DaemonId>>,
    /// The members that do not vote.
    pub learners: BTreeSet<DaemonId>,
    /// The other members, on the leader; empty elsewhere.
    pub followers: BTreeMap<DaemonId, FollowerStatus>,
    /// The heartbeat interval: the configured one, or two thirds of the round trip to the farthest voter if that is longer.
    pub heartbeat: Duration,
    /// Bytes of its log files.
    pub log_bytes: u64,
    /// The condition of the log's disk.
    pub disk: DiskCondition,
    /// Bytes that wait to be written to the log.
    pub log_waiting_bytes: u64,
}
