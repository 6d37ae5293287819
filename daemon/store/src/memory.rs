//! An in-memory group, for the tests of the crates above this one.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::{GroupId, Revision};
use hanse_base::net::BoxFuture;

use crate::history::HistoryLimits;
use crate::home::{Home, HomeError};
use crate::machine::Machine;
use crate::state::State;
use crate::txn::{Outcome, TXN_BYTES_MAX, Txn};
use crate::watch_hub::WatchHub;

/// A group that consists of one state machine: always available, never behind, not durable.
#[derive(Debug)]
pub struct MemoryHome {
    group: GroupId,
    machine: Mutex<Machine>,
    hub: Arc<WatchHub>,
}

impl MemoryHome {
    /// An empty group.
    #[must_use]
    pub fn new(group: GroupId) -> Arc<Self> {
        Self::with_limits(group, HistoryLimits::default())
    }

    /// As [`MemoryHome::new`], with a window of another size.
    #[must_use]
    pub fn with_limits(group: GroupId, limits: HistoryLimits) -> Arc<Self> {
        let machine = Machine::with_limits(group.clone(), limits);
        let hub = Arc::clone(machine.hub());
        Arc::new(Self { group, machine: Mutex::new(machine), hub })
    }

    /// Replaces the state, as a snapshot does.
    ///
    /// # Panics
    /// The state is another group's.
    pub fn load(&self, state: &State) {
        let mut bytes = Vec::new();
        state.write(&mut bytes).expect("writing to memory cannot fail");
        let mut machine = self.machine.lock().unwrap_or_else(PoisonError::into_inner);
        machine.restore(&mut bytes.as_slice()).expect("the state is this group's");
        machine.publish();
    }

    /// Applies the transactions as one log entry, publishes the state, and returns their outcomes.
    ///
    /// # Panics
    /// Never: the machine's outcomes always decode.
    pub fn apply(&self, txns: &[Txn]) -> Vec<Outcome> {
        let commands: Vec<Bytes> = txns.iter().map(Txn::encode).collect();
        let mut machine = self.machine.lock().unwrap_or_else(PoisonError::into_inner);
        let outcomes = machine.apply_batch(&commands);
        machine.publish();
        outcomes.iter().map(|outcome| Outcome::decode(outcome).expect("a machine encodes outcomes")).collect()
    }
}

impl Home for MemoryHome {
    fn group(&self) -> &GroupId {
        &self.group
    }

    fn read_local(&self) -> Arc<State> {
        self.hub.view()
    }

    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        Box::pin(async { Ok(self.read_local()) })
    }

    /// Ignores the timeout: a revision that has not been reached fails at once.
    fn read_from(&self, revision: Revision, _timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        Box::pin(async move {
            let view = self.read_local();
            let current = view.revision();
            if current < revision { Err(HomeError::Behind { desired: revision, current }) } else { Ok(view) }
        })
    }

    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
        Box::pin(async move {
            let bytes = txn.encode().len();
            if bytes > TXN_BYTES_MAX {
                return Err(HomeError::TooLarge { bytes, bytes_max: TXN_BYTES_MAX });
            }
            Ok(self.apply(&[txn]).remove(0))
        })
    }

    fn hub(&self) -> &Arc<WatchHub> {
        &self.hub
    }
}
