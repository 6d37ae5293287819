//! The commands of the log and their results: transactions and outcomes.
//!
//! A transaction is atomic. The proposer chooses every value that replicas must agree on (uids, times, generated names)
//! and includes it in the transaction. Each event takes the next revision, in the order of the operations.

use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId, RegionName, Revision};
use hanse_tree::document::DocumentId;
use postcard::ser_flavors::Size;
use serde::de::{DeserializeOwned, Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::adoption::Adoption;
use crate::budget::{Excess, Limits};
use crate::format::{self, TooNew};
use crate::handover::Handover;
use crate::handover::revival::Revival;
use crate::key::Key;
use crate::object::Draft;
use crate::restored::Learned;
use crate::roster::MembershipChange;
use crate::staged::Stage;
use crate::yielding::Yielding;

/// One transaction on one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// The proposer's wall clock, milliseconds since 1970; the only time that `apply` knows.
    pub time_ms: u64,
    /// All must hold, or nothing happens.
    #[serde(deserialize_with = "bounded")]
    pub preconditions: Vec<Precondition>,
    /// Applied in this order.
    #[serde(deserialize_with = "bounded")]
    pub operations: Vec<Operation>,
}

impl Txn {
    /// The transaction as a command of the log: a version byte, and the fields in postcard.
    ///
    /// # Panics
    /// Never: writing to memory cannot fail.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encoded(self.format(), self)
    }

    /// Reads a command.
    ///
    /// # Errors
    /// The bytes are from a newer version, are not a transaction, or break a limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (format, txn): (u8, Self) = decoded(bytes)?;
        // An older program cannot decode a newer operation under an older version byte, so every program must reject
        // it.
        if txn.format() == format { Ok(txn) } else { Err(DecodeError::Junk) }
    }

    /// Checks by the version byte that this program can read a command.
    ///
    /// # Errors
    /// It is in a newer format.
    pub fn readable(bytes: &[u8]) -> Result<(), TooNew> {
        match bytes.first().map(|version| version.saturating_sub(BEFORE_FIRST)) {
            Some(found) if found > format::NEWEST => Err(TooNew { found }),
            _ => Ok(()),
        }
    }

    /// The oldest format that can express the transaction. The transaction is encoded in that format.
    fn format(&self) -> u8 {
        let of = |operation: &Operation| match operation {
            // A program that cannot read the target format must not be able to read this command either.
            Operation::RaiseFormat { to, .. } => (*to).max(WITH_RAISING),
            Operation::Salvage(_) => format::WITH_SALVAGE,
            Operation::Adopt(_) | Operation::AcceptAdoption(_) => format::WITH_ADOPTION,
            Operation::Revival(Revival::LoseRoot) => format::WITH_LOST_ROOT,
            Operation::Handover(_) | Operation::Revival(_) | Operation::Distrust { .. } => format::WITH_MOVES,
            Operation::Yield(_) => format::WITH_YIELDING,
            Operation::ForgetTombstones(_) => format::WITH_TOMBSTONE_EXPIRY,
            _ => format::FIRST,
        };
        let is_newer = |precondition: &Precondition| {
            matches!(precondition, Precondition::WithinBudget(_) | Precondition::ClusterCountBelow { .. })
        };
        let least = if self.preconditions.iter().any(is_newer) { format::WITH_BUDGETS } else { format::FIRST };
        self.operations.iter().map(of).fold(least, u8::max)
    }
}

/// A condition that is checked when the transaction is applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Precondition {
    /// No object at the key.
    Absent(Key),
    /// The object at the key has exactly this revision.
    At(Key, Revision),
    /// There is an object at the key that is not being deleted (the namespace of a new object).
    Live(Key),
    /// The group is the home of the logical cluster, and the cluster is not being deleted.
    ClusterLive(ClusterId),
    /// The group is the home of the logical cluster, whether or not the cluster is being deleted.
    ClusterHome(ClusterId),
    /// No object of any resource is left in the namespace.
    NamespaceEmpty(ClusterId, String),
    /// One more object of the resource keeps the namespace within a quota.
    ///
    /// Exact under concurrent creations, because the objects are counted when the transaction is applied. One
    /// [`Refusal::OverQuota`] reports all exceeded items of a quota.
    CountBelow {
        /// The logical cluster.
        cluster: ClusterId,
        /// The namespace.
        namespace: String,
        /// The group-resource to count.
        resource: String,
        /// The number of objects that the quota allows, the new one included.
        limit: u64,
        /// The quota's name, for the message.
        quota: String,
        /// The quota's name for the resource (`count/configmaps`, `configmaps`), for the message.
        item: String,
    },
    /// No object of the resource was created, changed or deleted in the logical cluster after the revision.
    ///
    /// Never passes wrongly. If the resource has no objects, it may fail spuriously (as [`Refusal::Changed`]) because
    /// the cluster has since lost its last object of another resource: see `State::last_change`.
    ResourceUnchanged {
        /// The logical cluster.
        cluster: ClusterId,
        /// Group-resource.
        resource: String,
        /// The revision of the state that the writer saw.
        since: Revision,
    },
    /// There is no object of the resource in the logical cluster.
    ResourceEmpty {
        /// The logical cluster.
        cluster: ClusterId,
        /// Group-resource.
        resource: String,
    },
    /// Exactly this many objects are staged for a workspace that is being restored.
    Staged(ClusterId, u64),
    /// The operations fit the [budgets](crate::budget) of all subtrees that they enlarge, with these defaults. Since
    /// [`format::WITH_BUDGETS`]. [`State::rehearse`](crate::state::State::rehearse) does not see the operations, and
    /// skips it.
    WithinBudget(Limits),
    /// As [`Precondition::CountBelow`], for the objects of a resource in the whole logical cluster, which need not be at
    /// home here if they are Workspaces. Since [`format::WITH_BUDGETS`].
    ClusterCountBelow {
        /// The logical cluster.
        cluster: ClusterId,
        /// The group-resource to count.
        resource: String,
        /// The number of objects that the quota allows, the new one included.
        limit: u64,
        /// The quota's name, for the message.
        quota: String,
        /// The quota's name for the resource, for the message.
        item: String,
    },
}

/// One step of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Creates or replaces an object: event ADDED or MODIFIED.
    Put(Key, Draft),
    /// Removes an object: event DELETED with its last bytes. No effect (and no revision) when it is absent.
    Delete(Key),
    /// Creates a logical cluster at home in this group, with its row in the tree and its initial objects, in one
    /// commit.
    CreateWorkspace(NewWorkspace),
    /// Replaces the user-writable content of a Workspace object. Takes effect only at the workspace's home.
    UpdateWorkspace {
        /// The logical cluster behind the workspace.
        id: ClusterId,
        /// The row's version that the writer saw. The transaction is refused if the row has another version.
        version: u64,
        /// The Workspace object as JSON, without the fields that each region adds (name, resourceVersion, URL).
        content: Bytes,
        /// Whether it is being deleted. The cluster then refuses new objects.
        deleting: bool,
    },
    /// Renames a workspace, or moves it below another parent. Has no effect if it would create a cycle.
    MoveWorkspace {
        /// The logical cluster behind the workspace.
        id: ClusterId,
        /// The row's version that the writer saw.
        version: u64,
        /// The new parent.
        parent: ClusterId,
        /// The new name.
        name: String,
        /// Whether the new parent's home has reserved the name.
        reserved: bool,
    },
    /// Completes the deletion of a workspace that has no objects left, and no child that the deletion covers. Only its
    /// tombstone stays.
    FinishWorkspace {
        /// The logical cluster behind the workspace.
        id: ClusterId,
    },
    /// Reserves a child's name for a workspace that is about to be created in another group. Valid only at the parent's
    /// home. The reservation ends when the row arrives, or after [`RESERVATION_MS`].
    ReserveName {
        /// The parent's logical cluster.
        parent: ClusterId,
        /// The name below it.
        name: String,
        /// The logical cluster for which the name is reserved.
        id: ClusterId,
    },
    /// Merges changes of another group's document, as its owner wrote them.
    ///
    /// Must be the only operation of its transaction. A malformed change and all later ones are dropped. It causes a
    /// refusal only if it is the first in `changes`.
    MergeChanges {
        /// The document. Its group is not this one.
        #[serde(with = "WrittenDocumentId")]
        document: DocumentId,
        /// Sequence of the first change.
        sequence: u64,
        /// Consecutive changes. Those already merged are skipped.
        #[serde(deserialize_with = "bounded")]
        changes: Vec<Bytes>,
    },
    /// Describes the group's region. Written when the group is founded and when its address changes.
    Describe(Region),
    /// Creates the logical cluster `root` at home in this group, with its initial objects.
    FoundRoot(#[serde(deserialize_with = "bounded")] Vec<(Key, Draft)>),
    /// Changes the federation's members or join tokens.
    Membership(MembershipChange),
    /// Merges another group's copy of this group's documents, after this group was restored from a backup. Must be the
    /// only operation of its transaction.
    Learn(Learned),
    /// Stages objects of a workspace that is being restored.
    Stage(Stage),
    /// Discards the staged objects of a workspace.
    Unstage {
        /// The logical cluster for which they were staged.
        id: ClusterId,
    },
    /// Creates workspaces with the objects that are staged for the first of them, in one commit. The others are its
    /// descendants. Staged objects can expire, so [`Precondition::Staged`] must assert their number.
    CreateStaged(#[serde(deserialize_with = "bounded")] Vec<NewWorkspace>),
    /// Raises the format that the group writes, once all members can read it. Has no effect if the group is already at
    /// that format or a newer one.
    RaiseFormat {
        /// The format.
        to: u8,
        /// The version of the roster whose members were asked. The transaction is refused if the roster has changed
        /// since.
        roster: u64,
    },
    /// As [`Operation::Learn`], in a group that has lost changes without a restore. Since [`format::WITH_SALVAGE`].
    Salvage(Learned),
    /// Makes the founding region the home of a removed region's workspaces, without their content. Must be the only
    /// operation of its transaction. Since [`format::WITH_ADOPTION`].
    Adopt(Adoption),
    /// Lets the founder's rows count for those of these ids that a removed region still owns here. Must be the only
    /// operation of its transaction. Since [`format::WITH_ADOPTION`].
    AcceptAdoption(#[serde(deserialize_with = "bounded")] Vec<ClusterId>),
    /// One step of a workspace's move to another group. Must be the only operation of its transaction. Since
    /// [`format::WITH_MOVES`].
    Handover(Handover),
    /// Restores workspaces under their own ids, or lets another group do so. Since [`format::WITH_MOVES`].
    Revival(Revival),
    /// Strikes a former home from a workspace's row, so that its keys no longer count for the workspace. No effect if
    /// the workspace is not at home here. Since [`format::WITH_MOVES`].
    Distrust {
        /// The workspace.
        id: ClusterId,
        /// The former home.
        group: GroupId,
    },
    /// Changes a workspace's place, because another group has a newer row of it. Since [`format::WITH_YIELDING`].
    Yield(Yielding),
    /// Removes this group's rows of deleted workspaces, and skips those that are still needed: see
    /// [`crate::tombstone`]. Since [`format::WITH_TOMBSTONE_EXPIRY`].
    ForgetTombstones(#[serde(deserialize_with = "bounded")] Vec<ClusterId>),
}

/// A workspace to create.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewWorkspace {
    /// The logical cluster's id, chosen by the proposer. A second creation with the same id is refused as `Exists`.
    pub id: ClusterId,
    /// The parent's logical cluster.
    pub parent: ClusterId,
    /// The name below the parent.
    pub name: String,
    /// Whether the parent's home has reserved the name for this id. (It need not, when this group is the parent's home.)
    pub reserved: bool,
    /// The Workspace object as JSON, without the fields that each region adds (name, resourceVersion, URL).
    pub content: Bytes,
    /// The logical cluster's initial objects.
    #[serde(deserialize_with = "bounded")]
    pub objects: Vec<(Key, Draft)>,
}

/// The description of a group's region, which the group needs to project Workspace objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// The region's name.
    pub name: RegionName,
    /// Scheme, host and port that clients of this region use, without a trailing slash.
    pub url: String,
    /// The group that `root` is at home in.
    pub founder: GroupId,
}

/// The serialized form of a [`DocumentId`].
#[derive(Serialize, Deserialize)]
#[serde(remote = "DocumentId")]
struct WrittenDocumentId {
    group: GroupId,
    ordinal: u32,
    generation: u32,
}

/// The lifetime of a name reservation, in milliseconds of the proposers' clocks.
pub const RESERVATION_MS: u64 = 60_000;

/// The result of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The transaction was applied. Its events have consecutive revisions, `first` to `last`. Without events, both are
    /// the group's revision.
    Done {
        /// Revision of the first event.
        first: Revision,
        /// Revision of the last event.
        last: Revision,
    },
    /// The transaction was refused and changed nothing.
    Refused(Refusal),
}

impl Outcome {
    /// Encodes the outcome as the response to a command: a version byte, and the fields in postcard.
    ///
    /// # Panics
    /// Never: writing to memory cannot fail.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encoded(format::FIRST, self)
    }

    /// Decodes the response to a command.
    ///
    /// # Errors
    /// The bytes are from a newer version, or are not an outcome.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(decoded(bytes)?.1)
    }
}

/// The reason why a transaction was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// An object, a workspace or a name already exists.
    #[error("it already exists")]
    Exists {
        /// The precondition's or operation's key or name, for the message.
        what: String,
    },
    /// The object, workspace or parent does not exist.
    #[error("it does not exist")]
    Missing {
        /// Its key or name, for the message.
        what: String,
    },
    /// The object or row has been changed since it was read.
    #[error("it has been changed: it is at revision or version {current}")]
    Changed {
        /// The object's revision, or the row's version.
        current: u64,
    },
    /// The namespace, workspace or parent is being deleted.
    #[error("{what} is being deleted")]
    Deleting {
        /// Its key or name, for the message.
        what: String,
    },
    /// The group is not the home of the logical cluster (any more).
    #[error("this group is not the home of {cluster}")]
    NotHome {
        /// The logical cluster.
        cluster: ClusterId,
    },
    /// A namespace, workspace or resource that had to be empty still has objects.
    #[error("{what} is not empty")]
    NotEmpty {
        /// Its name, for the message.
        what: String,
    },
    /// A move would make a workspace its own ancestor.
    #[error("{id} would become its own ancestor")]
    Cycle {
        /// The workspace.
        id: ClusterId,
    },
    /// The command cannot be decoded or violates an invariant: the proposer is faulty or newer.
    #[error("the transaction is malformed: {why}")]
    Malformed {
        /// The defect.
        why: String,
    },
    /// A new object would exceed a quota.
    #[error("it exceeds the quota {quota}")]
    OverQuota {
        /// The quota's name.
        quota: String,
        /// All exceeded items of this quota, sorted by name.
        exceeded: Vec<Exceeded>,
    },
    /// The change violates a membership rule: a token that is used up, a roster without voters, too many daemons.
    #[error("{why}")]
    Forbidden {
        /// The violated rule, and the remedy.
        why: String,
    },
    /// The transaction would exceed the budget of a subtree.
    #[error("{0}")]
    OverBudget(Box<Excess>),
}

/// One item of a quota that a new object would exceed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Exceeded {
    /// The quota's name for the resource.
    pub item: String,
    /// The current number of objects.
    pub used: u64,
    /// The number that the quota allows.
    pub limit: u64,
}

/// Bytes that are not a transaction or an outcome of this version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Longer than [`TXN_BYTES_MAX`].
    #[error("it has {0} bytes, more than {TXN_BYTES_MAX}")]
    TooLarge(usize),
    /// From a newer daemon, or one older than the first release.
    #[error("it has the unknown version {0}")]
    Version(u8),
    /// Anything else.
    #[error("its bytes cannot be decoded")]
    Junk,
}

/// The largest transaction, encoded. Kubernetes takes bodies of 3 MiB; a workspace comes with several objects.
pub const TXN_BYTES_MAX: usize = 16 << 20;
/// The longest list in a transaction.
pub const TXN_LIST_MAX: usize = 16_384;

/// The first format that a group can be raised to.
const WITH_RAISING: u8 = 2;
/// The offset from a format to its version byte.
const BEFORE_FIRST: u8 = 1;

pub(crate) fn encoded<T: Serialize>(format: u8, value: &T) -> Bytes {
    let mut start = Vec::with_capacity(1 + postcard::serialize_with_flavor(value, Size::default()).unwrap_or(0));
    start.push(BEFORE_FIRST.saturating_add(format));
    Bytes::from(postcard::to_extend(value, start).expect("writing to memory cannot fail"))
}

/// Decodes a value, and returns its format with it.
pub(crate) fn decoded<T: DeserializeOwned>(bytes: &[u8]) -> Result<(u8, T), DecodeError> {
    if bytes.len() > TXN_BYTES_MAX {
        return Err(DecodeError::TooLarge(bytes.len()));
    }
    let (version, rest) = bytes.split_first().ok_or(DecodeError::Junk)?;
    let format = version.saturating_sub(BEFORE_FIRST);
    if !(format::FIRST..=format::NEWEST).contains(&format) {
        return Err(DecodeError::Version(*version));
    }
    match postcard::take_from_bytes(rest) {
        Ok((value, [])) => Ok((format, value)),
        _ => Err(DecodeError::Junk),
    }
}

/// Reads a list of at most [`TXN_LIST_MAX`] items: a few bytes must not become a great many structs.
pub(crate) fn bounded<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    struct Bounded<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for Bounded<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a list of at most {TXN_LIST_MAX} items")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
            let mut list = Vec::with_capacity(items.size_hint().unwrap_or_default().min(64));
            while let Some(item) = items.next_element()? {
                if list.len() == TXN_LIST_MAX {
                    return Err(A::Error::invalid_length(list.len() + 1, &self));
                }
                list.push(item);
            }
            Ok(list)
        }
    }
    deserializer.deserialize_seq(Bounded(PhantomData))
}
