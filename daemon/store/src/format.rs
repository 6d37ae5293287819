//! The format: one number that versions all encodings that a region's daemons store and send to each other.
//!
//! Each encoding has its own version byte. A *format* is the set of versions that a program writes. A program reads all
//! formats since the first. A group writes a newer format only after its leader has raised it, which the leader does
//! once all members can read that format ([`Operation::RaiseFormat`](crate::txn::Operation::RaiseFormat)). So daemons
//! of adjacent versions work in one region, and a replica never receives data that it cannot read. `tests/formats`
//! keeps samples of what each released version stores and sends.
//!
//! | format | adds |
//! | --- | --- |
//! | 1 | the first release |
//! | 2 | the group records its format: commands of version 3, snapshots of version 5 |
//! | 3 | a group salvages rows from a copy that has diverged from its documents: commands of version 4 |
//! | 4 | an id keeps its first owner, and a deletion names its workspaces: commands of version 5, ignored rows in snapshots |
//! | 5 | the founding region adopts the workspaces of a removed region: commands of version 6 |
//! | 6 | a workspace moves to another group: commands of version 7, rows of version 2, objects in transit in snapshots |
//! | 7 | the state machine checks budgets, and quotas of whole workspaces: commands of version 8, skeletons in snapshots |
//! | 8 | a new lineage yields to newer names, `root` can be lost, drills are marked, and tombstones expire: commands of version 9 |

/// The format of the first release, and of a group that was never raised.
pub const FIRST: u8 = 1;
/// The newest format that this program reads. It writes this format once the group has been raised to it.
pub const NEWEST: u8 = 8;
/// The first format with [`Operation::Salvage`](crate::txn::Operation::Salvage).
pub const WITH_SALVAGE: u8 = 3;
/// The first format in which an id keeps its first owner.
pub const WITH_OWNERS: u8 = 4;
/// The first format in which a deletion names its workspaces and does not wait for other children.
pub const WITH_ORDERS: u8 = 4;
/// The first format in which the workspaces of a removed region get a new home: see [`crate::adoption`].
pub const WITH_ADOPTION: u8 = 5;
/// The first format in which a workspace moves to another group: see [`crate::handover`].
pub const WITH_MOVES: u8 = 6;
/// The first format in which the state machine checks [budgets](crate::budget).
pub const WITH_BUDGETS: u8 = 7;
/// The first format whose snapshots hold the common part of every workspace's objects once.
pub const WITH_SKELETONS: u8 = 7;
/// The first format in which a restored group restates its moved workspaces before another group pulls them.
pub const WITH_RESTATED_MOVES: u8 = 7;
/// The first format in which a group restarts a large document of the tree early. Replicas must agree on each restart.
pub const WITH_COMPACT_DOCUMENTS: u8 = 7;
/// The first format in which every daemon records providers' watches, and every leader maintains the warnings of bindings.
pub const WITH_BINDING_WARNINGS: u8 = 7;
/// The first format in which every daemon publishes the users and issuers of `root`.
pub const WITH_PEOPLE: u8 = 7;
/// The first format in which every daemon publishes and serves cached resources.
pub const WITH_CACHES: u8 = 7;
/// The first format in which every daemon serves a bound resource beside a CRD that waits for its name.
pub const WITH_WAITING_CRDS: u8 = 7;
/// The first format in which every daemon serves and finalizes a CRD in the core group.
pub const WITH_CORE_CRDS: u8 = 7;
/// The first format in which a new lineage yields to newer names: see [`crate::yielding`].
pub const WITH_YIELDING: u8 = 8;
/// The first format in which every daemon publishes the records of revocations.
pub const WITH_REVOCATIONS: u8 = 8;
/// The first format in which every daemon hides a [drill](crate::drill) from providers and clusters.
pub const WITH_DRILLS: u8 = 8;
/// The first format in which `root` is marked when it loses its objects, and can be restored.
pub const WITH_LOST_ROOT: u8 = 8;
/// The first format in which [tombstones](crate::tombstone) count against budgets, and are forgotten.
pub const WITH_TOMBSTONE_EXPIRY: u8 = 8;
/// The first format in which every leader maintains the condition `ClusterReachable` of bindings.
pub const WITH_CLUSTER_REACHABILITY: u8 = 8;

/// A committed command that only newer programs can read. The replica must stop: skipping the command would make its
/// state diverge permanently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a command is in format {found}, and this daemon reads no newer one than {NEWEST}: its region was raised by a newer version of \
     hansed; install that version here"
)]
pub struct TooNew {
    /// The format of the command.
    pub found: u8,
}
