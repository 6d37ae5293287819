//! The kinds of faults, and the actions that undo them. [`crate::chaos`] schedules both.

use crate::wire::End;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A process is killed.
    Kill,
    /// All processes of a region are killed.
    KillAll,
    /// A machine loses its power.
    Power,
    /// All machines of a region lose their power.
    PowerAll,
    /// A process is paused.
    Pause,
    /// A machine is cut off.
    Isolate,
    /// The link from one machine to another is cut in one direction.
    OneWay,
    /// All outgoing or all incoming links of a machine are cut.
    Deaf,
    /// The machines are partitioned into two sides.
    Halves,
    /// Each machine reaches its neighbours only.
    Ring,
    /// A region is cut off.
    Region,
    /// The two halves of a region are connected only through one machine, which loses power each time it has voted. The
    /// new leader is then cut off from it.
    Bridge,
    /// The network has high latency and packet loss.
    Slow,
    /// A disk stalls.
    Stall,
    /// A sync fails.
    SyncError,
    /// A disk is full.
    Full,
    /// A wall clock jumps.
    Clock,
    /// A bit of a file changes while its machine is off.
    Flip,
    /// A machine gets an empty disk.
    LostDisk,
    /// A disk is copied, and the copy is put back later.
    OlderCopy,
    /// A machine is upgraded to the newest version.
    Upgrade,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 21] = [
        Self::Kill,
        Self::KillAll,
        Self::Power,
        Self::PowerAll,
        Self::Pause,
        Self::Isolate,
        Self::OneWay,
        Self::Deaf,
        Self::Halves,
        Self::Ring,
        Self::Region,
        Self::Bridge,
        Self::Slow,
        Self::Stall,
        Self::SyncError,
        Self::Full,
        Self::Clock,
        Self::Flip,
        Self::LostDisk,
        Self::OlderCopy,
        Self::Upgrade,
    ];
}

/// The action that undoes a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Starts the machine, unless it is running.
    Start(End),
    /// Resumes the process.
    Resume(End),
    /// Restores the link.
    Mend(End, End),
    /// Restores the network's normal latency and loss.
    Calm,
    /// Ends the disk's stall.
    Unstall(End),
    /// Frees space on the disk.
    Room(End),
    /// Restores the older copy of the disk, as an operator might.
    PutBack(End),
}
