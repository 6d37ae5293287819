//! Deliberate bugs, which show that the tests can find them. They are compiled in only with the feature `mutants`;
//! `HANSE_MUTANT` then names the active one. Without the feature they have no effect.

/// Declares the enum and its list from one set of names.
macro_rules! mutants {
    ($($name:ident: $doc:literal,)*) => {
        /// A deliberate bug. Each variant's description names the crate that holds it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant { $(#[doc = $doc] $name,)* }

        impl Mutant {
            /// All mutants.
            pub const ALL: [Self; [$(stringify!($name)),*].len()] = [$(Self::$name),*];
        }
    };
}

mutants! {
    AckBeforeSync: "`raft`: entries count as durable before they are synced.",
    VoteNotSynced: "`raft`: a vote is sent before it is synced.",
    LogCutAtStart: "`raft`: the last entry of the log is dropped at start-up.",
    SnapshotNotSynced: "`raft`: the name of a new snapshot is not synced before the log is dropped.",
    ReadWithoutQuorum: "`raft`: the leader serves reads without confirming that it still leads.",
    ForwardTwice: "`raft`: a batch whose outcome is unknown is sent again.",
    PreconditionSkipped: "`store`: the revision that a precondition names is not compared.",
    AbsenceSkipped: "`store`: the precondition that an object is absent is not checked.",
    DeletionForgotten: "`store`: a deletion does nothing.",
    WatchSkips: "`store`: a watcher occasionally misses an event.",
    RestoreForgets: "`store`: a restored state lacks an object.",
    MergeSkips: "`store`: the last of many merged changes does not reach the tree.",
    FollowerReadsLocally: "`daemon`: any replica serves a linearizable read from its local state.",
    UnknownIsRefused: "`daemon`: an unknown outcome is reported as a refusal.",
    SourceSkips: "`daemon`: the first of many changes is not sent to other regions.",
    EmptyLogAccepted: "`raft`: a replica that has lost its disk participates.",
    OlderLogAccepted: "`raft`: a replica participates with an older copy of its log.",
    WallClockLease: "`raft`: the leader serves reads under a lease that it measures by the wall clock.",
    SilenceIsUpgraded: "`daemon`: a member that does not respond counts as upgraded.",
    AnyRowCounts: "`store`: any group's row can take the id of a workspace.",
    DeletionTakesAll: "`store`: a deletion also cascades to workspaces that are placed below the deleted one later.",
    LostParentDeleted: "`api`: deleting a workspace whose content is lost also deletes its intact descendants.",
    StaleCopyDecides: "`api`: a stale or partial publication copy is used, and a full one takes no page that grows it.",
    PathsResolvedAnew: "`api`: a path in a workspace type is resolved anew instead of staying pinned.",
    InactiveProvides: "`api`: an inactive workspace continues to act as a provider.",
    InactiveConsumes: "`api`: a provider lists the objects of an inactive consumer.",
    ForwardsToFenced: "`daemon`: requests are forwarded to daemons that a notice has fenced.",
    MergesFromFenced: "`daemon`: changes of the tree from a fenced daemon are committed.",
    ReplacedServes: "`daemon`: a daemon goes on serving after it has heard of a later lineage.",
    ServesUnconfirmed: "`daemon`: a new lineage serves before the others have confirmed its notice.",
    ServesWithoutAsking: "`daemon`: a restarted daemon serves without asking whether its standby has taken over.",
    NoticeNotPassedOn: "`daemon`: the notices of other regions are not passed on.",
    LastPageUnsettled: "`api`: the source of a move sends the last page before its standby has the departure.",
    WithdrawsAfterLeaving: "`store`: a move can be withdrawn after the workspace has left.",
    ArrivesEarly: "`api`: the target of a move gets the last page before the workspace has left.",
    ArrivesInAnyEpoch: "`store`: a workspace arrives although its epoch is not above the one that counts.",
    OpensUnsettled: "`api`: the target of a move serves, and the source drops, before the target's standby has it.",
    DropsInAnyEpoch: "`store`: the step that drops a parcel takes whatever the group holds of that workspace.",
    HeirNeverBelieved: "`store`: a group goes on believing the row of a former home alone.",
    AncestorsUnchecked: "`store`: a write must fit the budget of its own workspace only.",
    RemovalStaysLocal: "`api`: a region does not take over the removals of users that it has missed.",
    PastDisplaces: "`store`: a new lineage puts its workspaces back at their old places.",
    PastGrants: "`api`: a new lineage ignores the refusals in other regions' copies.",
    JournalAsksLate: "`api`: a revocation is not recorded if its workspace has gone by the time the event is read.",
    EndedTokenReturns: "`api`: a removal names only the user's uid, so an old manifest brings the token back.",
}

impl Mutant {
    /// Whether the mutants are compiled in.
    pub const ARE_HERE: bool = cfg!(feature = "mutants");

    /// Whether this mutant is active. Without the feature it is false, and the environment is not read.
    #[must_use]
    pub fn lives(self) -> bool {
        static CHOSEN: std::sync::OnceLock<Option<Mutant>> = std::sync::OnceLock::new();
        let is_named = |mutant: &Self| std::env::var("HANSE_MUTANT").is_ok_and(|name| format!("{mutant:?}") == name);
        Self::ARE_HERE && *CHOSEN.get_or_init(|| Self::ALL.into_iter().find(is_named)) == Some(self)
    }
}
