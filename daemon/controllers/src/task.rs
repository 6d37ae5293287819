//! Work items, the progress kept for each, and the result of one step.

use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::key::Key;
use hanse_store::txn::Txn;

use crate::batch::{BATCH_OPERATIONS_MAX, Batch};
use crate::sweep::Sweep;

/// The time at one moment, on both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds since 1970, for timestamps in objects.
    pub wall_ms: u64,
    /// Monotonic time, for waits.
    pub monotonic: Duration,
}

/// One item of the work queue.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    /// Workspaces to be deleted in cascade with their parent.
    CascadingDeletion,
    /// A logical cluster whose deletion has begun.
    Cluster(ClusterId),
    /// A namespace whose deletion has begun.
    Namespace(Key),
    /// Old events.
    Expiry,
    /// The initial scan of a term, for all work other than terminating namespaces and logical clusters.
    InitialScan,
    /// The pass over a logical cluster that has arrived from another group.
    Arrival(ClusterId),
    /// The dependents of an owner that is gone.
    Abandoned {
        /// The logical cluster.
        cluster: ClusterId,
        /// The namespace that the owner was in; empty when it was in none.
        namespace: String,
        /// The owner's uid.
        uid: String,
    },
    /// An object whose owners have not been looked at yet.
    Dependent(Key),
    /// An owner whose deletion waits for its dependents.
    Waiting {
        /// The owner.
        key: Key,
        /// Its uid.
        uid: String,
    },
    /// A CustomResourceDefinition whose deletion has begun.
    Crd(Key),
    /// A CustomResourceDefinition that waits for a name.
    CrdNaming(Key),
    /// The quotas of a namespace.
    Quotas(ClusterId, String),
    /// A namespace whose default objects are missing or altered.
    NamespaceDefaults(Key),
    /// A logical cluster whose path, owner or phase disagrees with its Workspace.
    ClusterPath(ClusterId),
    /// The aggregated ClusterRoles of a logical cluster.
    Roles(ClusterId),
    /// The next attempt for all aggregated ClusterRoles that exceed a budget.
    RoleRetry,
    /// A signing request that may be due for its certificate.
    Certificate(Key),
    /// Old certificate signing requests.
    Signing,
    /// Staged objects of abandoned workspace restores.
    Staged,
}

impl Item {
    /// The logical cluster that the item works on; `None` for an item of the whole group.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        match self {
            Self::CascadingDeletion
            | Self::Expiry
            | Self::InitialScan
            | Self::RoleRetry
            | Self::Signing
            | Self::Staged => None,
            Self::Cluster(id)
            | Self::Arrival(id)
            | Self::Abandoned { cluster: id, .. }
            | Self::Quotas(id, _)
            | Self::ClusterPath(id)
            | Self::Roles(id) => Some(id.clone()),
            Self::Namespace(key)
            | Self::Dependent(key)
            | Self::Waiting { key, .. }
            | Self::Crd(key)
            | Self::CrdNaming(key)
            | Self::NamespaceDefaults(key)
            | Self::Certificate(key) => Some(key.cluster()),
        }
    }
}

/// The result of one step: the item's next need.
#[derive(Debug)]
pub(crate) enum Step {
    /// A transaction.
    Submit(Txn),
    /// Another step at once, without a transaction.
    Again,
    /// As [`Step::Again`], and these items are enqueued.
    Found(Vec<Item>),
    /// Nothing to do until the item changes.
    Rest,
    /// Another step after a while.
    Later(Duration),
    /// The item is finished and leaves the queue.
    Gone,
}

/// The progress of one item.
#[derive(Debug, Default)]
pub(crate) struct Task {
    pub(crate) sweep: Sweep,
    pub(crate) walk: Walk,
    /// Batch size. Each refusal halves it, because one stale operation fails the whole transaction.
    pub(crate) operations_max: usize,
    pub(crate) refusals: u32,
    pub(crate) stage: Stage,
    /// The item has changed since the sweep started.
    pub(crate) changed: bool,
}

impl Task {
    /// Creates a task with no progress.
    pub(crate) fn new() -> Self {
        Self { operations_max: BATCH_OPERATIONS_MAX, ..Self::default() }
    }

    /// An empty batch with the current size limit.
    pub(crate) fn batch(&self) -> Batch {
        Batch::new(self.operations_max)
    }

    /// The number of consecutive refused transactions.
    pub(crate) fn refusals(&self) -> usize {
        usize::try_from(self.refusals).unwrap_or(usize::MAX)
    }

    /// Resets the sweep and the walk.
    pub(crate) fn restart(&mut self) {
        self.sweep = Sweep::default();
        self.walk = Walk::default();
    }
}

/// The position of a walk through the dependents of an owner, or the objects of an arrived logical cluster.
#[derive(Debug, Default)]
pub(crate) struct Walk {
    pub(crate) after: Option<Key>,
    pub(crate) ended: bool,
    pub(crate) looked_at: u64,
    /// Dependents that still block the owner's deletion.
    pub(crate) blocking: u64,
}

impl Walk {
    /// How many objects have been looked at.
    pub(crate) fn looked_at(&self) -> u64 {
        self.looked_at
    }
}

/// The scheduling state of an item.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Waits for its turn.
    #[default]
    Ready,
    /// Waits for the outcome of a transaction. `events` is true if the transaction is certain to produce events.
    Submitted { events: bool },
    /// Waits for a change. Another sweep is not worth its cost before the given moment.
    Resting { until: Duration },
}
