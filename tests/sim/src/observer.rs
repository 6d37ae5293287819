//! A global observer: sees every entry that any replica applies and compares the replicas, which no real daemon could
//! do.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hanse_base::id::{ClusterId, DaemonId, GroupId, LogIndex};
use hanse_raft::machine::{Machine, MachineError, Snapshot};
use hanse_raft::status::Leadership;
use hanse_store::state::State;
use hansed::embed::has_notice;
use hansed::replica::home::StoreMachine;

use crate::dice::{hash, mix};
use crate::invariants::fence::Takeover;
use crate::invariants::one_leader::Leaders;
use crate::invariants::owner::Owners;
use crate::invariants::same_log::SameLog;
use crate::invariants::same_state::SameState;
use crate::invariants::{Broken, budget};
use crate::machine::Spec;
use crate::plan::Plan;
use crate::world::region_name;

/// The observed history of all groups. Clones share it.
#[derive(Clone, Default)]
pub struct Observer(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    groups: BTreeMap<GroupId, Group>,
    broken: Option<Broken>,
    entries: u64,
    takeover: Option<Takeover>,
    /// The daemons whose published state has the notice of the takeover.
    informed: BTreeSet<DaemonId>,
    /// Stays empty in a run without moves between regions.
    owners: Owners,
    has_moves: bool,
    has_budgets: bool,
}

#[derive(Default)]
struct Group {
    leaders: Leaders,
    log: SameLog,
    state: SameState,
}

impl Observer {
    /// Creates the observer of a run.
    #[must_use]
    pub fn new(plan: &Plan) -> Self {
        Self(Arc::new(Mutex::new(Seen { has_moves: plan.moves, has_budgets: plan.budgets, ..Seen::default() })))
    }

    /// Looks at the newest lineages. `look` must not call the observer.
    pub fn owners<T>(&self, look: impl FnOnce(&Owners) -> T) -> T {
        look(&self.seen().owners)
    }

    /// Records the first state of a lineage after a restore or a takeover.
    pub fn note_lineage(&self, lineage: &GroupId, state: &State) {
        let mut seen = self.seen();
        let owners = if seen.has_moves { seen.owners.begins(lineage, state) } else { Ok(()) };
        if let Err(broken) = owners {
            seen.broken.get_or_insert(broken);
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the first violation observed.
    #[must_use]
    pub fn broken(&self) -> Option<Broken> {
        self.seen().broken.clone()
    }

    /// Records a violation.
    pub fn report(&self, broken: Broken) {
        self.seen().broken.get_or_insert(broken);
    }

    /// Records the leader that a daemon reports.
    pub fn leadership(&self, group: &GroupId, daemon: DaemonId, leadership: Leadership) {
        let mut seen = self.seen();
        if let Err(broken) = seen.group(group).leaders.says(daemon, leadership) {
            seen.broken.get_or_insert(broken);
        }
    }

    /// Records the removal of a region that has no daemon left.
    pub fn note_removal(&self, group: &GroupId) {
        self.seen().owners.removed(group);
    }

    /// See [`Owners::rewinds`].
    pub fn note_rewind(&self, id: &ClusterId) {
        self.seen().owners.rewinds(id);
    }

    /// Records the takeover of a run.
    pub fn note_takeover(&self, takeover: Takeover) {
        self.seen().takeover = Some(takeover);
    }

    /// Whether a daemon's published state has the notice of the takeover.
    #[must_use]
    pub fn is_informed(&self, daemon: DaemonId) -> bool {
        self.seen().informed.contains(&daemon)
    }

    /// Returns the highest index that any replica applied, and the number of commands.
    #[must_use]
    pub fn applied(&self, group: &GroupId) -> (u64, u64) {
        let seen = self.seen();
        seen.groups.get(group).map_or((0, 0), |group| (group.log.last(), group.log.commands()))
    }

    /// Returns the indexes at which a command was applied.
    #[must_use]
    pub fn place_of(&self, group: &GroupId, command: &[u8]) -> Vec<u64> {
        let seen = self.seen();
        seen.groups.get(group).map(|group| group.log.places_of(hash(command))).unwrap_or_default()
    }

    /// Entries that were applied, on all replicas together.
    #[must_use]
    pub fn entries(&self) -> u64 {
        self.seen().entries
    }
}

impl Seen {
    fn group(&mut self, group: &GroupId) -> &mut Group {
        if !self.groups.contains_key(group) {
            self.groups.insert(group.clone(), Group::default());
        }
        self.groups.entry(group.clone()).or_default()
    }
}

/// The product's state machine, wrapped to report to the observer.
pub struct WatchedMachine {
    inner: StoreMachine,
    group: GroupId,
    daemon: DaemonId,
    observer: Observer,
    reads_format: u8,
    last: Option<u64>,
}

impl WatchedMachine {
    /// Wraps a daemon's state machine.
    #[must_use]
    pub fn new(inner: StoreMachine, spec: &Spec, observer: Observer) -> Self {
        Self {
            inner,
            group: spec.lineage.clone(),
            daemon: spec.daemon,
            reads_format: spec.reads_format,
            observer,
            last: None,
        }
    }

    /// The takeover, once this replica has applied its notice.
    fn known_takeover(&self) -> Option<Takeover> {
        let takeover = self.observer.seen().takeover.clone()?;
        has_notice(self.inner.0.state(), &region_name(takeover.region)).then_some(takeover)
    }

    fn state_hash(&self) -> u64 {
        let mut sum = Summing(17);
        // Writing to memory does not fail.
        drop(self.inner.0.state().write(&mut sum));
        sum.0
    }
}

struct Summing(u64);

impl io::Write for Summing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 = mix(self.0 ^ hash(bytes)).wrapping_add(self.0);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Machine for WatchedMachine {
    fn apply(&mut self, index: LogIndex, commands: &[Bytes]) -> Result<Vec<Bytes>, MachineError> {
        let takeover = self.known_takeover();
        let outcomes = self.inner.apply(index, commands)?;
        if let Some(Err(broken)) = takeover.map(|takeover| takeover.merges(self.daemon, commands, &outcomes)) {
            self.observer.report(broken);
        }
        if self.inner.0.state().format() > self.reads_format {
            let what = format!("daemon {} meets a format that its program does not read", self.daemon);
            self.observer.report(Broken { promise: "format", what });
        }
        let state = index.0.is_multiple_of(STATE_EVERY).then(|| self.state_hash());
        let mut seen = self.observer.seen();
        seen.entries += 1;
        let group = seen.group(&self.group);
        let log = group.log.applied(self.daemon, (self.last, index.0), commands, &outcomes);
        let state = state.map_or(Ok(()), |state| group.state.is(self.daemon, index.0, state));
        let owners = match seen.has_moves {
            true => seen.owners.applied((&self.group, index.0), self.inner.0.state(), (commands, &outcomes)),
            false => Ok(()),
        };
        let budgets = if seen.has_budgets { budget::check(self.inner.0.state(), commands, &outcomes) } else { Ok(()) };
        if let Err(broken) = log.and(state).and(owners).and(budgets) {
            seen.broken.get_or_insert(broken);
        }
        drop(seen);
        self.last = Some(index.0);
        Ok(outcomes)
    }

    fn publish(&mut self) {
        self.inner.publish();
        if self.known_takeover().is_some() {
            self.observer.seen().informed.insert(self.daemon);
        }
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.inner.snapshot()
    }

    fn restore(&mut self, reader: &mut dyn io::Read) -> Result<(), MachineError> {
        self.last = None;
        self.inner.restore(reader)
    }
}

/// The whole state is compared at every index that is a multiple of this.
const STATE_EVERY: u64 = 32;
