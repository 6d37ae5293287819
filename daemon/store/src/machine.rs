//! The state machine: applies commands from the log and publishes the resulting state to readers.

use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{GroupId, Revision};
use hanse_base::mutant::Mutant;

use crate::apply::apply;
use crate::format::TooNew;
use crate::growth::charge::Charge;
use crate::history::HistoryLimits;
use crate::snapshot::{SnapshotError, restore};
use crate::state::State;
use crate::txn::{Outcome, Refusal, Txn};
use crate::watch_hub::{LatestState, WatchHub};

/// A replica's state machine. One thread applies; readers hold a [`LatestState`] or the [`WatchHub`].
#[derive(Debug)]
pub struct Machine {
    state: State,
    published: LatestState,
    hub: Arc<WatchHub>,
    /// The last published revision; `None` when a snapshot has replaced the state since.
    shown: Option<Revision>,
    /// Whether the group's own documents have grown since the last `publish`.
    grown: bool,
    /// The charges of the last log entry.
    charges: Vec<Charge>,
}

impl Machine {
    /// The empty state of a group.
    #[must_use]
    pub fn new(group: GroupId) -> Self {
        Self::with_limits(group, HistoryLimits::default())
    }

    /// As [`Machine::new`], with a window of another size. Replicas need not agree on it.
    #[must_use]
    pub fn with_limits(group: GroupId, limits: HistoryLimits) -> Self {
        let state = State::new(group, limits);
        let published = LatestState::new(state.clone());
        let hub = WatchHub::new(published.clone());
        let shown = Some(state.revision());
        Self { state, published, hub, shown, grown: false, charges: Vec::new() }
    }

    /// Applies the commands of one log entry and returns the outcome of each. Readers see no change before
    /// [`Machine::publish`].
    ///
    /// Every replica refuses a command that does not decode as malformed. Replicas would disagree on a command of a
    /// newer program, so the caller checks [`Machine::readable`] first.
    pub fn apply_batch(&mut self, commands: &[Bytes]) -> Vec<Bytes> {
        self.charges = Vec::new();
        let outcomes = commands.iter().map(|command| self.apply(command).encode()).collect();
        // One change of the documents per log entry. The entry is the same on all replicas, so the change is, too.
        self.grown |= self.state.commit();
        outcomes
    }

    /// Checks that this program can read all commands of an entry. If it cannot, the replica must stop before the
    /// entry: it would refuse a command that other replicas apply.
    ///
    /// # Errors
    /// A command has a newer format.
    pub fn readable(commands: &[Bytes]) -> Result<(), TooNew> {
        commands.iter().try_for_each(|command| Txn::readable(command))
    }

    fn apply(&mut self, command: &[u8]) -> Outcome {
        let outcome = match Txn::decode(command) {
            Ok(txn) => apply(&mut self.state, txn),
            Err(error) => Outcome::Refused(Refusal::Malformed { why: error.to_string() }),
        };
        self.state.measure_changes(&mut self.charges);
        outcome
    }

    /// What the last [`Machine::apply_batch`] has added to the memory, by workspace. Replicas need not agree on it.
    #[must_use]
    pub fn charges(&self) -> &[Charge] {
        &self.charges
    }

    /// Publishes all applied changes to readers and wakes their watchers. One call may cover many entries.
    pub fn publish(&mut self) {
        let view = Arc::new(self.state.clone());
        let events = self.shown.and_then(|shown| view.events_after(shown).ok().map(|events| events.cloned().collect()));
        self.shown = Some(view.revision());
        self.hub.publish(view, events);
        if std::mem::take(&mut self.grown) {
            self.hub.documents_grew();
        }
    }

    /// Evicts published events until the window has at most `bytes_max`, which frees the objects that they deleted.
    /// Readers hold them until the next [`Machine::publish`].
    pub fn shorten_history(&mut self, bytes_max: usize) {
        if let Some(shown) = self.shown {
            self.state.history.shorten(bytes_max, shown);
        }
    }

    /// Replaces the state with a snapshot of the same group. Readers see it after [`Machine::publish`]. An error leaves
    /// the state unchanged.
    ///
    /// # Errors
    /// The input ends early, is not a snapshot, or is a snapshot of another group.
    pub fn restore(&mut self, input: &mut dyn Read) -> Result<(), SnapshotError> {
        self.state = restore(input, &self.state.group, self.state.history.limits())?;
        if Mutant::RestoreForgets.lives()
            && let Some((key, _)) = self.state.objects.get_max().cloned()
        {
            self.state.remove_object(&key);
        }
        self.state.hold_objects();
        self.shown = None;
        self.grown = true;
        Ok(())
    }

    /// A cheap clone of the current state, published or not. The caller can write it as a snapshot while the machine
    /// continues.
    #[must_use]
    pub fn snapshot(&self) -> State {
        self.state.clone()
    }

    /// The current state, published or not.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The handle through which readers get the published state.
    #[must_use]
    pub fn published(&self) -> &LatestState {
        &self.published
    }

    /// The hub on which watchers wait for events.
    #[must_use]
    pub fn hub(&self) -> &Arc<WatchHub> {
        &self.hub
    }
}
