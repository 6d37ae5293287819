//! The port to the state machine of a group: bytes in, bytes out.

use std::io;

use bytes::Bytes;
use hanse_base::id::LogIndex;

/// An error for input that a machine cannot read. It names the damage, or the group that the input belongs to.
pub type MachineError = Box<dyn std::error::Error + Send + Sync>;

/// The deterministic state machine of a group. Owned by the group; all calls come from one thread at a time.
pub trait Machine: Send + 'static {
    /// Applies the commands of one log entry, in order, and returns one outcome for each. One entry carries the
    /// commands of many callers; `index` is the entry's index. A panic, or a wrong number of outcomes, stops the group
    /// permanently.
    ///
    /// # Errors
    /// This program cannot read one of the commands. Nothing of the entry was applied, and the replica stops.
    fn apply(&mut self, index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError>;

    /// Publishes the new state to readers. Called after a run of entries was applied, before their outcomes are
    /// returned to callers.
    fn publish(&mut self);

    /// A cheap, immutable snapshot of the state (copy-on-write), to be written out in the background.
    fn snapshot(&self) -> Box<dyn Snapshot>;

    /// Replaces the state with the output of a snapshot's `write`. The bytes have passed their checksums.
    /// [`Machine::publish`] is called afterwards.
    ///
    /// # Errors
    /// The contents are not a snapshot that this version can read. The group does not start, or stops permanently.
    fn restore(&mut self, reader: &mut dyn io::Read) -> Result<(), MachineError>;
}

/// A snapshot of the state, with the index of the last entry that it includes.
pub type IndexedSnapshot = (LogIndex, Box<dyn Snapshot>);

/// An immutable snapshot of the state at one index.
pub trait Snapshot: Send {
    /// Writes everything that [`Machine::restore`] needs.
    ///
    /// # Errors
    /// Only those of `out`.
    fn write(&self, out: &mut dyn io::Write) -> io::Result<()>;
}
