//! Deliberate bugs: each leaves out one condition of the protocol.

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The source calls `Arrive` before `Leave` is settled, and a takeover makes it serve again.
    ArriveBeforeLeaveIsSettled,
    /// The source cancels after `Leave`.
    WithdrawAfterLeave,
    /// The source calls `Arrive` while it serves.
    ArriveBeforeLeave,
    /// The target takes a late `Arrive` again, over newer writes.
    ArriveWithoutEpoch,
    /// The target writes its row before its parcel is settled, and the source drops its own.
    OpenBeforeArriveIsSettled,
    /// The row of an earlier move drops the parcel of a later move.
    DropWithoutEpoch,
    /// The observer believes an heir without the heir's row, though a takeover can undo `Leave`.
    BelieveSourceAlone,
    /// The target continues a copy with writes that the source's takeover has lost.
    StageWithoutLineage,
    /// The target takes the last page although its copy lacks earlier ones.
    StageWithoutCursor,
    /// After `Leave` the source sends only the last page, though the target's takeover can lose the copy.
    NoStageFromParcel,
    /// The target keeps its own, lower revision.
    ArriveWithoutRevision,
    /// The workspace moves on while the previous home has a parcel, which it reclaims when the heir is removed.
    LeaveBeforePreviousDrop,
    /// As before, with a parcel that a takeover brings back.
    LeaveBeforePreviousDropIsSettled,
    /// A takeover returns the source to epoch e, after others have believed e + 2.
    ReclaimBeforeLeaveIsSettled,
    /// The source goes on from its own revision, below those that the removed heir has answered.
    ReclaimWithoutClock,
    /// The observer waits for the row of a removed heir.
    WaitForRemovedHeir,
    /// The observer ignores that the believed owner has left and come back.
    IgnoreReturn,
    /// The observer merges from a lineage that it knows to be replaced.
    MergeFromOldLineage,
}
