//! The forms in which the daemons of a region store things and tell them to each other, as one number.
//!
//! Each form has a version byte of its own. A *format* is the set of them that a program writes: a newer program reads all
//! formats since the first, and a group writes a newer one only once it was raised to it, which its leader does when all members
//! read it ([`Operation::RaiseFormat`](crate::txn::Operation::RaiseFormat)). So daemons of neighbouring versions work in one
//! region, and a replica never meets what it cannot read. `tests/formats` keeps samples of each.
//!
//! | format | new in it |
//! | --- | --- |
//! | 1 | the first release |
//! | 2 | the group knows its format: commands of version 3, snapshots of version 5 |
//! | 3 | a group salvages rows from a copy that has parted from its documents: commands of version 4 |
//! | 4 | an id keeps its first owner, and a deletion names its workspaces: commands of version 5, ignored rows in snapshots |

/// The first release's, and that of a group that was never raised.
pub const FIRST: u8 = 1;
/// The newest that this program reads, and writes where the group was raised to it.
pub const NEWEST: u8 = 4;
/// The first with [`Operation::Salvage`](crate::txn::Operation::Salvage).
pub const WITH_SALVAGE: u8 = 3;
/// The first in which an id keeps its first owner.
pub const WITH_OWNERS: u8 = 4;
/// The first in which a deletion names its workspaces, and ends without the others.
pub const WITH_ORDERS: u8 = 4;

/// A committed command that only newer programs read. The replica has to stop: without the command its state would differ from
/// the others' for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a command is in format {found}, and this daemon reads no newer one than {NEWEST}: its region was raised by a newer version of \
     hansed; install that version here"
)]
pub struct TooNew {
    /// The format of the command.
    pub found: u8,
}
