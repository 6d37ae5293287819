//! This crate's type configuration for openraft, and short aliases for openraft's types.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::DaemonId;
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder, leader_id_std};
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig};
use serde::{Deserialize, Serialize};

/// openraft's runtime. Its randomness is seeded from the group's `Random` when the engine starts.
pub(crate) type Runtime = crate::pace::PacedRuntime;

/// openraft's parameters: standard Raft (one leader for each term), entries that hold many commands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind;

impl RaftTypeConfig for Kind {
    type D = Commands;
    type R = Outcomes;
    type NodeId = DaemonId;
    type Node = ();
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, DaemonId>;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<DaemonId, ()>;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = ProgressResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(crate) type LeaderId = leader_id_std::LeaderId<u64, DaemonId>;
pub(crate) type CommittedLeaderId = openraft::vote::leader_id_std::CommittedLeaderId<u64>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
pub(crate) type Payload = EntryPayload<Commands, Membership>;
pub(crate) type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub(crate) type Membership = openraft::Membership<DaemonId, ()>;
pub(crate) type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;

/// A log id from its parts.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId::new(term), index }
}

/// The commands of many callers in one entry. Cloning shares them.
///
/// The serde implementations exist only because openraft requires them. Files and frames use the encodings in
/// `encoding`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Bytes>", into = "Vec<Bytes>")]
pub(crate) struct Commands(pub(crate) Arc<[Bytes]>);

impl Commands {
    /// Bytes of all commands together.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }
}

impl From<Vec<Bytes>> for Commands {
    fn from(commands: Vec<Bytes>) -> Self {
        Self(commands.into())
    }
}

impl From<Commands> for Vec<Bytes> {
    fn from(commands: Commands) -> Self {
        commands.0.to_vec()
    }
}

impl fmt::Display for Commands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands, {} bytes", self.0.len(), self.bytes())
    }
}

/// One outcome for each command of an entry; none for Raft's internal entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcomes(pub(crate) Vec<Bytes>);
