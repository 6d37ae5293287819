//! The interface between a controller and the runner.

use hanse_base::net::BoxFuture;
use hanse_store::home::HomeError;

use crate::wake::Wake;

/// Background work of a leader, in steps.
///
/// The runner drops a reconciler at any await point when the term ends. A new one must find unfinished work in the
/// group's state.
pub trait Reconciler: Send {
    /// Names the reconciler in logs and metrics.
    const NAME: ReconcilerName;

    /// Runs one step, and returns the conditions for the next one.
    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>>;
}

/// The values of the metrics' label `reconciler`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconcilerName {
    /// The work queue of the built-in controllers.
    Controllers,
    /// APIExports, APIBindings and claims.
    Exports,
    /// The status of mounted clusters.
    Mounts,
    /// The copies of other regions' publications.
    Publications,
    /// The region's first state, its Shards and the built-in types.
    SystemObjects,
    /// The workspaces of removed regions.
    Adoption,
    /// The workspaces that move to or from another region.
    Moves,
    /// LogicalClusterMigrations.
    Migrations,
    /// The reports of what subtrees use in this region.
    Reports,
    /// The removals of users and issuers.
    Removals,
    /// ClusterCachedResources.
    Caches,
    /// The records of revocations that no copy shows.
    Revocations,
    /// The names whose grants were ended in all workspaces.
    RevokedNames,
}

impl ReconcilerName {
    pub(crate) const ALL: [Self; 13] = [
        Self::Controllers,
        Self::Exports,
        Self::Mounts,
        Self::Publications,
        Self::SystemObjects,
        Self::Adoption,
        Self::Moves,
        Self::Migrations,
        Self::Reports,
        Self::Removals,
        Self::Caches,
        Self::Revocations,
        Self::RevokedNames,
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Controllers => "controllers",
            Self::Exports => "exports",
            Self::Mounts => "mounts",
            Self::Publications => "publications",
            Self::SystemObjects => "system-objects",
            Self::Adoption => "adoption",
            Self::Moves => "moves",
            Self::Migrations => "migrations",
            Self::Reports => "reports",
            Self::Removals => "removals",
            Self::Caches => "caches",
            Self::Revocations => "revocations",
            Self::RevokedNames => "revoked-names",
        }
    }
}

/// A failed step. The runner retries it.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// The step failed here. The runner logs a warning, and backs off for up to ten seconds.
    #[error("{0}")]
    Failed(String),
    /// Another region is unreachable. The links have logged that already. The runner backs off for one second at most,
    /// so that a revocation arrives soon after the region returns.
    #[error("{0}")]
    Unreachable(String),
}

impl From<HomeError> for ReconcileError {
    fn from(error: HomeError) -> Self {
        Self::Failed(error.to_string())
    }
}
