//! The federation: machines, the network between them, the clients, and virtual time, which advances in small steps.

mod disaster;
mod drill;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_raft::status::Leadership;
use hanse_store::format;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::fault::Remedy;
use crate::invariants::Broken;
use crate::machine::{Ended, Machine, Spec, runtime};
use crate::message::{Answer, Call, Forest};
use crate::observer::Observer;
use crate::plan::Plan;
use crate::process::{self, Orders, daemon_at};
use crate::trace::Trace;
use crate::wire::{Due, End, Wire};

/// The whole simulated federation.
pub struct World {
    /// The parameters drawn from the seed.
    pub plan: Arc<Plan>,
    /// The network.
    pub wire: Wire,
    /// The observer of all replicas.
    pub observer: Observer,
    machines: Vec<Machine>,
    regions: Arc<BTreeMap<DaemonId, RegionName>>,
    /// Machines whose disk was damaged or replaced.
    damaged: BTreeSet<End>,
    /// Machines that refuse to start because of that, and those that are lost for good.
    refusing: BTreeSet<End>,
    /// Machines whose disk lacks records that they acknowledged.
    forgetful: BTreeSet<End>,
    copies: BTreeMap<End, SimDisk>,
    drill: Option<drill::Drill>,
    clients: Runtime,
    clients_start: Instant,
    now: Duration,
}

impl World {
    /// Creates a federation and starts all machines.
    ///
    /// # Errors
    /// A runtime cannot be built.
    pub fn new(plan: Plan, lines_max: usize) -> anyhow::Result<Self> {
        let mut dice = Dice::new(plan.seed).fork("world");
        let count: usize = plan.regions.iter().sum();
        let mut regions: Vec<usize> = Vec::new();
        for (region, daemons) in plan.regions.iter().enumerate() {
            regions.extend(std::iter::repeat_n(region, *daemons));
        }
        let ends = regions.iter().copied().chain(0..plan.regions.len()).enumerate();
        let sites = ends.map(|(end, region)| plan.site_of(end, region)).collect();
        let wire = Wire::new(sites, plan.weather.clone(), dice.fork("wire"), Trace::keeping(lines_max));
        let machines = (0..count).map(|end| {
            let group = group_of(regions[end]);
            let reads_format = format::NEWEST - u8::from(dice.happens(plan.older_per_million));
            let spec = Spec {
                end,
                region: regions[end],
                daemon: daemon_at(end),
                lineage: group.clone(),
                group,
                reads_format,
                position: None,
                notice: None,
            };
            let disk = SimDisk::new(dice.fork("disk"), plan.disk.clone());
            let drift = i64::try_from(dice.below(2 * plan.drift_ppm + 1)).unwrap_or(0);
            let drift = drift - i64::try_from(plan.drift_ppm).unwrap_or(0);
            Machine::new(spec, disk, drift, dice.fork("machine"))
        });
        let machines = machines.collect();
        let named = regions.iter().enumerate().map(|(end, region)| (daemon_at(end), region_name(*region)));
        let named = Arc::new(named.collect());
        let clients = runtime(dice.number())?;
        let clients_start = clients.block_on(async { Instant::now() });
        let mut world = Self {
            observer: Observer::new(&plan),
            plan: Arc::new(plan),
            wire,
            machines,
            regions: named,
            damaged: BTreeSet::new(),
            refusing: BTreeSet::new(),
            forgetful: BTreeSet::new(),
            copies: BTreeMap::new(),
            drill: None,
            clients,
            clients_start,
            now: Duration::ZERO,
        };
        for region in 0..world.plan.regions.len() {
            world.wire.begin(world.clients_of(region), 1);
        }
        for end in 0..count {
            world.start(end)?;
        }
        Ok(world)
    }

    /// The time since the beginning.
    #[must_use]
    pub const fn now(&self) -> Duration {
        self.now
    }

    /// The number of machines. They are the first endpoints.
    #[must_use]
    pub const fn machines(&self) -> usize {
        self.machines.len()
    }

    /// The number of endpoints: the machines, and the clients of each region.
    #[must_use]
    pub fn ends(&self) -> usize {
        self.machines.len() + self.plan.regions.len()
    }

    /// The endpoint of a region's clients.
    #[must_use]
    pub const fn clients_of(&self, region: usize) -> End {
        self.machines.len() + region
    }

    /// The region of an endpoint.
    #[must_use]
    pub fn region_of(&self, end: End) -> usize {
        self.machines.get(end).map_or_else(|| end - self.machines.len(), |machine| machine.spec.region)
    }

    /// The site of an endpoint.
    #[must_use]
    pub fn site_of(&self, end: End) -> usize {
        self.plan.site_of(end, self.region_of(end))
    }

    /// The machines of an endpoint's region.
    #[must_use]
    pub fn neighbours(&self, end: End) -> Vec<End> {
        let region = self.region_of(end);
        (0..self.machines.len()).filter(|end| self.machines[*end].spec.region == region).collect()
    }

    /// Whether the process at an endpoint considers itself the leader.
    #[must_use]
    pub fn leads(&self, end: End) -> bool {
        let machine = &self.machines[end];
        machine.look().is_some_and(|(leadership, _)| leadership.leader == Some(machine.spec.daemon))
    }

    /// The term of the process at an endpoint, if one runs.
    #[must_use]
    pub fn term(&self, end: End) -> Option<u64> {
        self.machines[end].look().map(|(leadership, _)| leadership.term.0)
    }

    /// Starts a task of the clients.
    pub fn client<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.clients.spawn(task);
    }

    /// Advances the time by one step.
    ///
    /// # Errors
    /// An invariant is violated.
    pub fn step(&mut self) -> Result<(), Broken> {
        self.now += STEP;
        self.wire.set_now(self.now);
        if self.now.as_millis().is_multiple_of(SWEEP_MS) {
            self.wire.sweep_pipes();
        }
        while let Some(due) = self.wire.next_due() {
            if let Due::Call(end, arrived) = due {
                // A call that the process does not accept is lost.
                self.machines[end].deliver(arrived);
            }
        }
        for machine in &mut self.machines {
            machine.run(STEP);
        }
        self.step_drill();
        let until = self.clients_start + self.now;
        self.clients.block_on(async move { tokio::time::sleep_until(until).await });
        self.look();
        self.observer.broken().map_or(Ok(()), Err)
    }

    fn look(&self) {
        if let Some(end) = self.forgetful.iter().find(|end| self.machines[**end].positions().is_some()) {
            let what = format!("daemon {} takes part without records that it had made durable", daemon_at(*end));
            self.observer.report(Broken { promise: "durable", what });
        }
        for machine in &self.machines {
            if let Some((leadership @ Leadership { leader: Some(_), .. }, _)) = machine.look() {
                self.observer.leadership(&machine.spec.lineage, machine.spec.daemon, leadership);
            }
        }
    }

    /// Reads the tree of each running replica.
    ///
    /// # Errors
    /// An invariant was violated meanwhile.
    pub fn forests(&mut self) -> Result<Vec<(End, Forest)>, Broken> {
        let found: Arc<Mutex<Vec<(End, Forest)>>> = Arc::default();
        for end in 0..self.machines.len() {
            let (wire, found) = (self.wire.clone(), Arc::clone(&found));
            let from = self.clients_of(self.region_of(end));
            self.client(async move {
                if let Ok(Answer::Tree(forest)) = wire.call(from, end, Call::Tree, Duration::from_secs(2)).await {
                    found.lock().unwrap_or_else(PoisonError::into_inner).push((end, *forest));
                }
            });
        }
        for _step in 0..1_000 {
            self.step()?;
        }
        let found = std::mem::take(&mut *found.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(found)
    }

    /// Reaps processes that exited by themselves. Returns the endpoints to restart.
    #[must_use]
    pub fn ended(&mut self) -> Vec<End> {
        let mut ended = Vec::new();
        for end in 0..self.machines.len() {
            let Some((_, Some(why))) = self.machines[end].look() else { continue };
            self.wire.note(end as u64 + 1000, || format!("daemon {} has ended: {why:?}", daemon_at(end)));
            self.machines[end].kill(&self.wire);
            match why {
                Ended::Damaged(_) if self.damaged.contains(&end) => {
                    self.refusing.insert(end);
                }
                Ended::Damaged(what) => {
                    let what = format!("daemon {} calls damaged what no fault has damaged: {what}", daemon_at(end));
                    self.observer.report(Broken { promise: "durable", what });
                }
                Ended::NotStarted(_) | Ended::Failed(_) => ended.push(end),
            }
        }
        ended
    }

    /// Undoes a fault.
    ///
    /// # Errors
    /// A runtime cannot be built.
    pub fn undo(&mut self, remedy: Remedy) -> anyhow::Result<()> {
        match remedy {
            Remedy::Start(end) => self.start(end)?,
            Remedy::Resume(end) => self.machines[end].pause(false),
            Remedy::Mend(from, to) => self.wire.mend(from, to),
            Remedy::PutBack(end) => self.put_back(end)?,
            Remedy::Calm => {
                let calm = self.plan.weather.clone();
                self.wire.set_weather(|weather| *weather = calm);
            }
            Remedy::Unstall(end) => self.disk(end).set_mood(|mood| mood.is_stalled = false),
            Remedy::Room(end) => self.disk(end).set_mood(|mood| mood.space_bytes = None),
        }
        Ok(())
    }

    /// Undoes all faults.
    ///
    /// # Errors
    /// A runtime cannot be built.
    pub fn heal(&mut self) -> anyhow::Result<()> {
        self.wire.mend_all();
        self.undo(Remedy::Calm)?;
        // Delays of several seconds would be a fault too.
        self.wire.set_weather(|weather| (weather.late_per_million, weather.loss_per_million) = (0, 0));
        for end in 0..self.machines.len() {
            for remedy in [Remedy::Resume(end), Remedy::Unstall(end), Remedy::Room(end), Remedy::Start(end)] {
                self.undo(remedy)?;
            }
            self.disk(end).set_mood(|mood| mood.fails_next_sync = false);
        }
        Ok(())
    }

    /// Starts a machine's process, unless one runs or the machine refuses to start.
    ///
    /// # Errors
    /// The runtime cannot be built.
    pub fn start(&mut self, end: End) -> anyhow::Result<()> {
        if self.machines[end].is_running() || self.refusing.contains(&end) {
            return Ok(());
        }
        let is_of_lineage = |other: &End| self.machines[*other].spec.lineage == self.machines[end].spec.lineage;
        let votes = |other: &End| self.plan.standby() != Some(*other) || self.machines[*other].spec.notice.is_some();
        let founders: BTreeSet<DaemonId> =
            self.neighbours(end).into_iter().filter(is_of_lineage).filter(votes).map(daemon_at).collect();
        let orders = Orders {
            plan: Arc::clone(&self.plan),
            founders,
            regions: Arc::clone(&self.regions),
            peers_of_drill: None,
            observer: self.observer.clone(),
        };
        self.machines[end].start(&self.wire, |birth| process::run(birth, orders))
    }

    /// Kills a process.
    pub fn kill(&mut self, end: End) {
        self.machines[end].kill(&self.wire);
    }

    /// Cuts a machine's power.
    pub fn lose_power(&mut self, end: End) {
        self.machines[end].lose_power(&self.wire);
    }

    /// Pauses or resumes a process.
    pub fn pause(&mut self, end: End, is_paused: bool) {
        self.machines[end].pause(is_paused);
    }

    /// A machine's disk.
    #[must_use]
    pub fn disk(&self, end: End) -> &SimDisk {
        &self.machines[end].disk
    }

    /// Skews a machine's wall clock.
    pub fn skew(&self, end: End, ms: i64) {
        self.machines[end].skew.set(ms);
    }

    /// Whether some wall clock is skewed, or drifts by more than a few milliseconds in a run.
    #[must_use]
    pub fn has_wrong_clock(&self) -> bool {
        self.plan.drift_ppm > 100 || self.machines.iter().any(|machine| machine.skew.is_set())
    }

    /// How far each machine's wall clock is skewed, in either direction.
    pub fn clock_errors(&self) -> impl Iterator<Item = Duration> {
        self.machines.iter().map(|machine| machine.skew.size())
    }

    /// Whether a machine can be damaged permanently while a majority of its group stays intact.
    #[must_use]
    pub fn may_damage(&self, end: End) -> bool {
        let near = self.neighbours(end);
        let damaged = near.iter().filter(|end| self.damaged.contains(end)).count();
        self.damaged.contains(&end) || 2 * (damaged + 1) < near.len()
    }

    /// Flips a bit on the disk of a stopped machine.
    pub fn flip(&mut self, end: End, ending: &str) {
        if let Some((path, place)) = self.disk(end).flip_a_bit(ending) {
            self.damaged.insert(end);
            self.wire.note(place, || format!("a bit of {} at {end} is changed at byte {place}", path.display()));
        }
    }

    /// Stops a machine and installs the newest program.
    pub fn upgrade(&mut self, end: End) {
        self.kill(end);
        self.machines[end].spec.reads_format = format::NEWEST;
    }

    /// Stops a machine and wipes its disk, if its group can tolerate that.
    pub fn lose_disk(&mut self, end: End) {
        if self.machines[end].positions().is_some() && self.forgets(end) {
            self.disk(end).wipe();
        }
    }

    /// Switches a machine off and copies its disk.
    pub fn copy_disk(&mut self, end: End) {
        self.lose_power(end);
        self.copies.insert(end, self.disk(end).copy());
    }

    /// Restores the older copy of a disk, but only if the process recorded a log position beyond it. The product does
    /// not promise to detect a smaller rollback.
    fn put_back(&mut self, end: End) -> anyhow::Result<()> {
        let has_grown = self.machines[end].positions().is_some_and(|(first, last)| last.record > first.record);
        if let Some(copy) = self.copies.remove(&end)
            && has_grown
            && self.forgets(end)
        {
            self.machines[end].disk = copy;
            self.start(end)?;
        }
        Ok(())
    }

    fn forgets(&mut self, end: End) -> bool {
        let may = self.may_damage(end);
        if may {
            self.kill(end);
            self.damaged.insert(end);
            self.forgetful.insert(end);
        }
        may
    }

    /// Counts the machines that refuse to start on their disks.
    #[must_use]
    pub fn refusing(&self) -> usize {
        self.refusing.len()
    }
}

/// The group of a region, by its number.
///
/// # Panics
/// Never: the name follows the grammar.
#[must_use]
pub fn group_of(region: usize) -> GroupId {
    GroupId::new(&format!("r{region}")).expect("the name follows the grammar")
}

/// The name of a region, by its number.
///
/// # Panics
/// Never: the name follows the grammar.
#[must_use]
pub fn region_name(region: usize) -> RegionName {
    RegionName::new(&format!("r{region}")).expect("the name follows the grammar")
}

/// The interval at which pipes are checked for dead links.
const SWEEP_MS: u128 = 50;
/// The time resolution between endpoints. Within one, time is as fine as the runtime's.
pub const STEP: Duration = Duration::from_millis(1);
