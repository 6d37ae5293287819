//! Implements `store::Home` for the local group: proposals go to Raft, reads to the replica's published state.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::{GroupId, LogIndex, Revision};
use hanse_base::mutant::Mutant;
use hanse_base::net::BoxFuture;
use hanse_raft::error::{ProposeError, ReadError};
use hanse_raft::group::Group;
use hanse_raft::machine::{Machine, MachineError, Snapshot};
use hanse_store::home::{Home, HomeError, Memory};
use hanse_store::sites::Sites;
use hanse_store::state::State;
use hanse_store::txn::{Outcome, Txn};
use hanse_store::watch_hub::WatchHub;
use tokio::time::{sleep, timeout};

use crate::config::names::with_names;
use crate::process::disk_space::{Space, SpaceLevel};
use crate::replica::memory_guard::MemoryGuard;

/// The timeout of [`Home::is_settled`], and the interval of its checks.
const SETTLED_MAX: Duration = Duration::from_secs(3);
const SETTLED_EVERY: Duration = Duration::from_millis(5);

/// Adapts the store's state machine to Raft's `Machine` trait.
pub struct StoreMachine(pub hanse_store::machine::Machine);

impl Machine for StoreMachine {
    fn apply(&mut self, _index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError> {
        hanse_store::machine::Machine::readable(commands)?;
        Ok(self.0.apply_batch(commands))
    }

    fn publish(&mut self) {
        self.0.publish();
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(StateSnapshot(self.0.snapshot()))
    }

    fn restore(&mut self, reader: &mut dyn io::Read) -> Result<(), MachineError> {
        Ok(self.0.restore(reader)?)
    }
}

/// Adapts a state to Raft's `Snapshot` trait.
pub(crate) struct StateSnapshot(pub(crate) State);

impl Snapshot for StateSnapshot {
    fn write(&self, out: &mut dyn io::Write) -> io::Result<()> {
        self.0.write(out)
    }
}

/// This daemon's replica of its regional group.
#[derive(Clone)]
pub struct GroupHome {
    id: GroupId,
    group: Group,
    hub: Arc<WatchHub>,
    space: Space,
    /// `None` in a simulation, which must not depend on its host.
    guard: Option<Arc<MemoryGuard>>,
}

impl GroupHome {
    /// Reads from the hub of the machine that the group drives.
    #[must_use]
    pub fn new(id: GroupId, group: Group, hub: Arc<WatchHub>) -> Self {
        Self { id, group, hub, space: Space::default(), guard: None }
    }

    /// Makes the home reject transactions that enlarge the state while disk space or memory is low.
    pub(crate) fn within(self, space: Space, guard: Arc<MemoryGuard>) -> Self {
        Self { space, guard: Some(guard), ..self }
    }

    fn unavailable(&self, error: &dyn std::fmt::Display) -> HomeError {
        HomeError::Unavailable { group: self.id.clone(), why: self.named(&error.to_string()) }
    }

    fn named(&self, text: &str) -> String {
        let view = self.hub.view();
        with_names(text, |daemon| Some(&view.membership().roster()?.member(daemon)?.name))
    }

    fn full(&self, why: String) -> HomeError {
        HomeError::StorageFull { group: self.id.clone(), why }
    }

    async fn propose(&self, txn: Txn) -> Result<Outcome, HomeError> {
        if self.space.room() != SpaceLevel::Ample && txn.grows(&self.hub.view()) {
            let free = self.space.bytes().map_or(0, |(free, _)| free >> 20);
            return Err(self.full(format!("the disk of its log has {free} MiB left, less than the reserve")));
        }
        let admitted = self.guard.as_ref().map(|guard| guard.admit(&txn)).transpose();
        let _claims = admitted.map_err(|no_room| self.full(no_room.to_string()))?;
        let unknown = |why: String| HomeError::Unknown { group: self.id.clone(), why: self.named(&why) };
        match self.group.propose(txn.encode()).await {
            Ok(proposed) => Outcome::decode(&proposed.outcome).map_err(|error| unknown(error.to_string())),
            Err(ProposeError::TooLarge { bytes, bytes_max }) => Err(HomeError::TooLarge { bytes, bytes_max }),
            Err(ProposeError::Unknown { why }) if Mutant::UnknownIsRefused.lives() => Err(self.unavailable(&why)),
            Err(ProposeError::Unknown { why }) => Err(unknown(why)),
            Err(error @ ProposeError::DiskFull) => Err(self.full(error.to_string())),
            Err(
                error @ (ProposeError::Busy
                | ProposeError::NoLeader { .. }
                | ProposeError::ShuttingDown
                | ProposeError::DiskStalled),
            ) => Err(self.unavailable(&error)),
        }
    }
}

impl Home for GroupHome {
    fn group(&self) -> &GroupId {
        &self.id
    }

    fn read_local(&self) -> Arc<State> {
        self.hub.view()
    }

    fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        Box::pin(async move {
            if Mutant::FollowerReadsLocally.lives() {
                return Ok(self.hub.view());
            }
            self.group.read_index().await.map_err(|error: ReadError| self.unavailable(&error))?;
            Ok(self.hub.view())
        })
    }

    fn read_from(&self, revision: Revision, time_limit: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
        Box::pin(async move {
            // After a timeout, the error below reports the current revision.
            drop(timeout(time_limit, self.hub.reached(revision)).await);
            let view = self.hub.view();
            if view.revision() < revision {
                return Err(HomeError::Behind { desired: revision, current: view.revision() });
            }
            Ok(view)
        })
    }

    fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
        Box::pin(self.propose(txn))
    }

    fn is_settled(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let sites = Sites::of(&self.hub.view());
            if sites.site_without(|_| false).is_none() {
                return true;
            }
            let Ok(index) = self.group.read_index().await else { return false };
            let held = async {
                loop {
                    let raft = self.group.status();
                    let has = |daemon| raft.followers.get(&daemon).is_some_and(|it| it.matched >= Some(index));
                    if sites.site_without(|daemon| daemon == raft.daemon || has(daemon)).is_none() {
                        return;
                    }
                    sleep(SETTLED_EVERY).await;
                }
            };
            timeout(SETTLED_MAX, held).await.is_ok()
        })
    }

    fn has_room(&self) -> bool {
        self.space.room() == SpaceLevel::Ample && self.guard.as_ref().is_none_or(|guard| guard.has_room())
    }

    fn memory(&self) -> Memory {
        self.guard.as_ref().map(|guard| guard.memory()).unwrap_or_default()
    }

    fn hub(&self) -> &Arc<WatchHub> {
        &self.hub
    }
}
