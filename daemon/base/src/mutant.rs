//! Deliberate bugs, which show that the tests can find them. They are compiled in only with the feature `mutants`;
//! `HANSE_MUTANT` then names the active one. Without the feature they have no effect.

/// Declares the enum and its list from one set of names.
macro_rules! mutants {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A deliberate bug. Each variant's comment names the crate that holds it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant { $($(#[$doc])* $name,)* }

        impl Mutant {
            /// All mutants.
            pub const ALL: [Self; [$(stringify!($name)),*].len()] = [$(Self::$name),*];
        }
    };
}

mutants! {
    /// `raft`: entries count as durable before they are synced.
    AckBeforeSync,
    /// `raft`: a vote is sent before it is synced.
    VoteNotSynced,
    /// `raft`: the last entry of the log is dropped at start-up.
    LogCutAtStart,
    /// `raft`: the name of a new snapshot is not synced before the log is dropped.
    SnapshotNotSynced,
    /// `raft`: the leader serves reads without confirming that it still leads.
    ReadWithoutQuorum,
    /// `raft`: a batch whose outcome is unknown is sent again.
    ForwardTwice,
    /// `store`: the revision that a precondition names is not compared.
    PreconditionSkipped,
    /// `store`: the precondition that an object is absent is not checked.
    AbsenceSkipped,
    /// `store`: a deletion does nothing.
    DeletionForgotten,
    /// `store`: a watcher occasionally misses an event.
    WatchSkips,
    /// `store`: a restored state lacks an object.
    RestoreForgets,
    /// `store`: the last of many merged changes does not reach the tree.
    MergeSkips,
    /// `daemon`: any replica serves a linearizable read from its local state.
    FollowerReadsLocally,
    /// `daemon`: an unknown outcome is reported as a refusal.
    UnknownIsRefused,
    /// `daemon`: the first of many changes is not sent to other regions.
    SourceSkips,
    /// `raft`: a replica that has lost its disk participates.
    EmptyLogAccepted,
    /// `raft`: a replica participates with an older copy of its log.
    OlderLogAccepted,
    /// `raft`: the leader serves reads under a lease that it measures by the wall clock.
    WallClockLease,
    /// `daemon`: a member that does not respond counts as upgraded.
    SilenceIsUpgraded,
    /// `store`: any group's row can take the id of a workspace.
    AnyRowCounts,
    /// `store`: a deletion also cascades to workspaces that are placed below the deleted one later.
    DeletionTakesAll,
    /// `api`: deleting a workspace whose content is lost also deletes its intact descendants.
    LostParentDeleted,
    /// `api`: a stale or incomplete publication copy is used, and a full one accepts no page that grows it.
    StaleCopyDecides,
    /// `api`: a path in a workspace type is resolved anew instead of staying pinned.
    PathsResolvedAnew,
    /// `api`: an inactive workspace continues to act as a provider.
    InactiveProvides,
    /// `api`: a provider lists the objects of an inactive consumer.
    InactiveConsumes,
}

impl Mutant {
    /// Whether the mutants are compiled in.
    pub const ARE_HERE: bool = cfg!(feature = "mutants");

    /// Whether this mutant is active. Without the feature it is false, and the environment is not read.
    #[must_use]
    pub fn lives(self) -> bool {
        static CHOSEN: std::sync::OnceLock<Option<Mutant>> = std::sync::OnceLock::new();
        let named = || {
            let name = std::env::var("HANSE_MUTANT").ok()?;
            Self::ALL.into_iter().find(|mutant| format!("{mutant:?}") == name)
        };
        Self::ARE_HERE && *CHOSEN.get_or_init(named) == Some(self)
    }
}
