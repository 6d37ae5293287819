//! Keeps the state within the memory of every daemon that must hold it.
//!
//! A daemon that is short of memory writes a record. The region's Shard shows the smallest reserve in those records to
//! the other regions. Each daemon then admits proposals against two reserves: that of its own region's tightest member,
//! and, for what all regions hold, that of the tightest other region.

use std::io;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use hanse_api_kinds::shard::{self, SHARDS};
use hanse_api_publication::{copy, excerpt};
use hanse_api_workspace::handover::profile::Settings;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, LogIndex, Revision};
use hanse_raft::machine::{Machine, MachineError, Snapshot};
use hanse_store::growth::charge::{Charge, estimated_memory, tree_memory};
use hanse_store::growth::reserve::{Holder, MemoryReserve, NoRoom, ReserveClaim};
use hanse_store::growth::shortage::{self, MemoryShortage};
use hanse_store::home::{Home, Memory, MemoryLevel};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Txn};
use hanse_store::watch_hub::WatchHub;
use hanse_store::workspace::WORKSPACES;
use tokio::sync::watch;

use crate::process::memory::{Gauge, Reading, reserve_at};
use crate::replica::home::StoreMachine;

/// The bytes of applied commands between two measurements.
const MEASURE_EVERY_BYTES: usize = 1 << 20;
/// During a shortage, the history window and the events retained behind it each get this part of the limit.
const HISTORY_SHARE: u64 = 128;
/// A daemon confirms its record at this interval.
const CONFIRM_EVERY_MS: u64 = 60_000;
/// The other members delete a record of this age: its daemon is down.
const RECORD_AGE_MS_MAX: u64 = 5 * CONFIRM_EVERY_MS;
/// A region whose publications have not been confirmed for this long is away, and its last word limits nobody.
const COPY_AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// Admits this daemon's proposals.
pub(crate) struct MemoryGuard {
    gauge: Arc<Gauge>,
    hub: Arc<WatchHub>,
    clock: Arc<dyn Clock>,
    reserves: RwLock<Reserves>,
}

#[derive(Default)]
struct Reserves {
    local: Option<MemoryReserve>,
    remote: Option<MemoryReserve>,
}

impl MemoryGuard {
    /// A guard for the state that the hub publishes.
    pub(crate) fn new(gauge: Arc<Gauge>, hub: Arc<WatchHub>, clock: Arc<dyn Clock>) -> Self {
        Self { gauge, hub, clock, reserves: RwLock::default() }
    }

    /// This daemon's memory.
    pub(crate) fn memory(&self) -> Memory {
        self.gauge.memory()
    }

    /// Whether all members have ample memory.
    pub(crate) fn has_room(&self) -> bool {
        self.memory().level == MemoryLevel::Ample
            && self.reserves.read().unwrap_or_else(PoisonError::into_inner).local.is_none()
    }

    /// Claims room for a transaction in each reserve that is in force.
    ///
    /// # Errors
    /// It does not fit into one of them.
    pub(crate) fn admit(&self, txn: &Txn) -> Result<Vec<ReserveClaim>, NoRoom> {
        let reserves = self.reserves.read().unwrap_or_else(PoisonError::into_inner);
        reserves.local.iter().chain(&reserves.remote).map(|reserve| reserve.admit(&self.hub.view(), txn)).collect()
    }

    /// Adds the charges of an applied entry to each reserve that is in force.
    fn record(&self, state: &State, charges: &[Charge]) {
        let reserves = self.reserves.read().unwrap_or_else(PoisonError::into_inner);
        reserves.local.iter().chain(&reserves.remote).for_each(|reserve| reserve.record(state, charges));
    }

    /// Begins, resizes and ends the reserves.
    fn update(&self) {
        let mut reserves = self.reserves.write().unwrap_or_else(PoisonError::into_inner);
        let state = self.hub.view();
        let local = self.gauge.reading().reserve.into_iter().chain(shortage::reserve(&state)).min();
        let is_critical =
            self.gauge.reading().is_critical || shortage::all(&state).iter().any(|(_, shortage)| shortage.is_critical);
        let remote = tightest_region(&state, self.clock.wall_ms());
        let next = |before: Option<MemoryReserve>, holder: Holder, bytes: u64| match before {
            Some(reserve) => reserve.resized(holder, bytes),
            None => MemoryReserve::new(holder, bytes),
        };
        let before = std::mem::take(&mut *reserves);
        reserves.local = local.map(|bytes| next(before.local, Holder::Local, bytes).critical(is_critical));
        reserves.remote = remote.map(|(bytes, name)| next(before.remote, Holder::Region(name), bytes));
    }

    /// Keeps the reserves and the records up to date until `stop` is set. The gauge's polls drive it.
    pub(crate) async fn run(self: Arc<Self>, home: Arc<dyn Home>, daemon: DaemonId, mut stop: watch::Receiver<bool>) {
        let mut readings = self.gauge.subscribe();
        let work = async {
            while readings.changed().await.is_ok() {
                self.update();
                let Reading { reserve, is_critical, .. } = self.gauge.reading();
                if reserve.is_some() {
                    self.hub.forget_compacted();
                }
                let txn = records(&self.hub.view(), daemon, reserve, is_critical, self.clock.wall_ms());
                if !txn.operations.is_empty()
                    && let Err(error) = home.submit(txn).await
                {
                    tracing::debug!(%error, "the level of memory is not recorded yet");
                }
            }
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = work => {}
        }
    }
}

/// The smallest reserve of the other regions, and that region's name. A region that is away or behind cannot tell of its
/// shortage, and must still hold the tree when it has caught up. So it is short once the tree alone would make it so.
fn tightest_region(state: &State, now_ms: u64) -> Option<(u64, String)> {
    let tree_bytes = tree_memory(state);
    // A Shard arrives early in the first list of a region's publications, and that list may never end.
    let shards = excerpt::scope(&copy::stored_as(SHARDS), None);
    let groups = state.list(&shards, None).filter_map(|(key, _)| GroupId::new(key.name()).ok());
    let short = groups.filter(|group| group != state.group() && !state.is_removed(group)).filter_map(|group| {
        let is_present = copy::age(state, &group, now_ms).is_some_and(|age| age < COPY_AGE_MAX);
        let told = shard::memory_reserve(state, group.as_str()).filter(|_| is_present);
        let foreseen = || reserve_at(tree_bytes, Settings::of(state, &group)?.memory_limit?);
        Some((told.or_else(foreseen)?, group.to_string()))
    });
    short.min()
}

/// The transaction that makes this daemon's record tell its reserve, and deletes those of absent daemons.
fn records(state: &State, own: DaemonId, reserve: Option<u64>, is_critical: bool, now_ms: u64) -> Txn {
    let mut txn = Txn { time_ms: now_ms, preconditions: Vec::new(), operations: Vec::new() };
    let is_member = |daemon| state.membership().roster().is_none_or(|roster| roster.member(daemon).is_some());
    let mut unrecorded = reserve.filter(|_| is_member(own));
    for (daemon, recorded) in shortage::all(state) {
        let age_ms = now_ms.abs_diff(recorded.confirmed_ms);
        if daemon == own && reserve.is_some() {
            let is_current = recorded.is_critical == is_critical && age_ms < CONFIRM_EVERY_MS;
            unrecorded = unrecorded.filter(|bytes| *bytes != recorded.reserve || !is_current);
        } else if daemon == own || age_ms > RECORD_AGE_MS_MAX || !is_member(daemon) {
            let key = shortage::key(daemon);
            txn.preconditions.push(record::unchanged(state, &key));
            txn.operations.push(Operation::Delete(key));
        }
    }
    let put =
        |reserve| record::put(&shortage::key(own), &MemoryShortage { reserve, confirmed_ms: now_ms, is_critical });
    txn.operations.extend(unrecorded.map(put));
    txn
}

/// A state machine that measures the memory as it grows, and gives up most of its history during a shortage.
pub(crate) struct GuardedMachine {
    store: StoreMachine,
    guard: Arc<MemoryGuard>,
    unmeasured_bytes: usize,
    /// What the reserves were last derived from: the own reserve, and the last changes of records and of Shards.
    seen: Option<(Option<u64>, [Revision; 2])>,
    /// The last change of a Workspace when the promised memory was computed.
    rows_seen: Option<Revision>,
}

impl GuardedMachine {
    /// Wraps the machine whose hub the guard reads.
    pub(crate) fn new(store: StoreMachine, guard: Arc<MemoryGuard>) -> Self {
        Self { store, guard, unmeasured_bytes: 0, seen: None, rows_seen: None }
    }
}

impl Machine for GuardedMachine {
    fn apply(&mut self, index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError> {
        self.unmeasured_bytes += commands.iter().map(Bytes::len).sum::<usize>();
        if self.unmeasured_bytes >= MEASURE_EVERY_BYTES {
            self.unmeasured_bytes = 0;
            self.guard.gauge.measure();
        }
        let outcomes = self.store.apply(index, commands)?;
        self.guard.record(self.store.0.state(), self.store.0.charges());
        Ok(outcomes)
    }

    fn publish(&mut self) {
        let reserve = self.guard.gauge.reading().reserve;
        if let Some(limit) = reserve.and_then(|_| self.guard.memory().limit) {
            self.store.0.shorten_history(usize::try_from(limit / HISTORY_SHARE).unwrap_or(usize::MAX));
        }
        self.store.publish();
        self.guard.gauge.set_estimate(estimated_memory(self.store.0.state()));
        let rows_changed = self.store.0.state().newest_change(WORKSPACES);
        if self.rows_seen.replace(rows_changed) != Some(rows_changed) || self.unmeasured_bytes == 0 {
            self.guard.gauge.set_promised(self.store.0.state().promised_memory());
        }
        let changes = [shortage::RESOURCE, SHARDS].map(|resource| self.store.0.state().newest_change(resource));
        if self.seen.replace((reserve, changes)) != Some((reserve, changes)) || self.unmeasured_bytes == 0 {
            self.guard.update();
        }
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.store.snapshot()
    }

    fn restore(&mut self, reader: &mut dyn io::Read) -> Result<(), MachineError> {
        self.store.restore(reader)
    }
}

#[cfg(test)]
mod tests {
    use hanse_api_kinds::shard::{self, SETTINGS, SHARDS};
    use hanse_api_publication::copy;
    use hanse_base::id::{DaemonId, GroupId};
    use hanse_store::growth::shortage;
    use hanse_store::machine::Machine;
    use hanse_store::object::Draft;
    use hanse_store::txn::{Operation, Txn};
    use serde_json::json;

    use super::{CONFIRM_EVERY_MS, RECORD_AGE_MS_MAX, records, tightest_region};

    #[test]
    fn the_limit_of_a_region_counts_before_its_publications_are_listed_to_the_end() {
        let (mut machine, us) = (Machine::new(GroupId::new("eu").unwrap()), GroupId::new("us").unwrap());
        let settings = json!({"memoryLimit": 0}).to_string();
        let draft = Draft::of(&json!({"metadata": {"name": "us", "annotations": {SETTINGS: settings}}})).unwrap();
        let keys = [shard::scope().key("us"), copy::key(&us, SHARDS, &shard::cluster(), "us")];
        let operations = keys.map(|key| Operation::Put(key.unwrap(), draft.clone())).into();
        machine.apply_batch(&[Txn { time_ms: 1, preconditions: Vec::new(), operations }.encode()]);

        assert!(!copy::exists(machine.state(), &us));
        assert_eq!(tightest_region(machine.state(), 1), Some((0, "us".to_owned())));
    }

    #[test]
    fn the_tightest_member_decides_while_it_confirms_its_record() {
        let mut machine = Machine::new(GroupId::new("eu").unwrap());
        let later = 1 + CONFIRM_EVERY_MS;
        for (daemon, reserve, now_ms, writes, least) in [
            (1, None, 1, 0, None),
            (1, Some(50), 1, 1, Some(50)),
            (1, Some(50), 2, 0, Some(50)),
            (2, Some(90), 2, 1, Some(50)),
            (2, Some(0), 2, 1, Some(0)),
            (2, None, 2, 1, Some(50)),
            (1, Some(50), later, 1, Some(50)),
            (2, None, later + RECORD_AGE_MS_MAX, 0, Some(50)),
            (2, None, later + RECORD_AGE_MS_MAX + 1, 1, None),
        ] {
            let txn = records(machine.state(), DaemonId(daemon), reserve, false, now_ms);
            machine.apply_batch(&[txn.encode()]);
            assert_eq!((txn.operations.len(), shortage::reserve(machine.state())), (writes, least), "at {now_ms}");
        }
    }
}
