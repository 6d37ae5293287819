//! The tenant scenario: users' operations on workspaces, between and during the faults of [`crate::chaos`].
//!
//! One [`actor`] performs one action at a time, through any region. A [`model`] records which workspaces and objects
//! must exist, which workspace holds each path, which users exist, and who may read what. Six invariants compare the
//! responses with the model: [`crate::invariants::kept`], [`crate::invariants::named`], [`crate::invariants::refused`],
//! [`crate::invariants::admitted`], [`crate::invariants::ended`] and [`crate::invariants::drill`]. Fault periods (storms)
//! alternate with calm ones, because a revocation may be delayed only during a fault.
//!
//! A new feature adds its verb to `Actor::act`, and the verb's effects to the model.

pub mod actor;
pub mod model;

mod credentials;
mod drill;
mod everywhere;
mod lost_root;
mod moves;
mod operator;
mod people;
mod probe;
mod removal;
mod revival;
mod standby;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Context;
use hanse_store::state::State;
use tokio::sync::watch;

use crate::chaos::Chaos;
use crate::client::Seat;
use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::invariants::{Broken, live};
use crate::tenants::actor::Actor;
use crate::tenants::standby::Standby;
use crate::wire::{End, Wire};
use crate::world::World;

/// The users, whose tokens are their names.
pub const USERS: [&str; 3] = ["ann", "ben", "cat"];
const STORMS: u32 = 2;
const CALM: Duration = Duration::from_secs(14);
/// The time allowed for elections and reconnects after the last fault.
const RECOVERY: Duration = Duration::from_secs(3);

/// A clock that is set back shows the time of a copy's confirmation again. With a larger error, that is after the run.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(120);

/// The count of each action.
pub type Counts = BTreeMap<&'static str, u64>;

/// State shared between the run and its actor.
#[derive(Clone, Default)]
pub struct Shared(Arc<Mutex<Notes>>);

#[derive(Default)]
struct Notes {
    /// The start of the fault-free period; a permanently lost region does not count as a fault. `None` during a storm.
    calm_from: Option<Duration>,
    disaster: Option<Disaster>,
    /// The disk of the standby at the time when it was stopped.
    standby_disk: Option<SimDisk>,
    /// The network of the drill that has just begun.
    drill_wire: Option<Wire>,
    /// Whether a wall clock may ever have been wrong by more than a few milliseconds.
    clocks_differ: bool,
    /// The largest error that a wall clock has had, of those below [`CLOCK_ERROR_MAX`].
    clock_error: Duration,
    counts: Counts,
    is_done: bool,
}

/// What the actor lets the run do to the machines.
enum Disaster {
    /// A region is lost, and restored from this backup.
    Restore(usize, Box<State>),
    /// A region is lost, and begins again without a backup.
    EmptyStart(usize),
    /// A region is lost, until another disaster replaces it.
    Loss(usize),
    /// This backup of a region is restored as a drill, and nothing is lost.
    Drill(usize, Box<State>),
    /// The standby stops, unless a fault has damaged it.
    Lag(End),
    /// The voters are lost, and the standby takes over with what it had when it stopped.
    Takeover(End),
}

impl Shared {
    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs the tenant scenario, and sets `stop` after its last calm period. Returns the violated invariant, if any, and the
/// action counts.
///
/// # Errors
/// A machine cannot be started or restored.
pub fn run(
    world: &mut World,
    chaos: &mut Chaos,
    stop: &watch::Sender<bool>,
) -> anyhow::Result<(Option<Broken>, Counts)> {
    let mut dice = Dice::new(world.plan.seed).fork("life of tenants");
    let permit = |region| Seat::new(world, region, region, dice.fork("client"), stop.subscribe());
    let (concurrency, shared) = ((0..world.plan.regions.len()).map(permit).collect(), Shared::default());
    let mut actor = Actor::new(concurrency, dice.fork("actor"), shared.clone(), world.observer.clone());
    actor.moves = world.plan.moves.then(|| Dice::new(world.plan.seed).fork("tenants that move"));
    actor.users_outlast_copy = world.plan.users_outlast_copy;
    actor.standby = world.plan.standby().map(Standby::Follows);
    shared.notes().clocks_differ = world.has_wrong_clock();
    world.client(actor.run());
    let mut run = Run { world, chaos, shared, dice };
    let broken = run.all(stop)?;
    Ok((broken, std::mem::take(&mut run.shared.notes().counts)))
}

struct Run<'a> {
    world: &'a mut World,
    chaos: &'a mut Chaos,
    shared: Shared,
    dice: Dice,
}

impl Run<'_> {
    fn all(&mut self, stop: &watch::Sender<bool>) -> anyhow::Result<Option<Broken>> {
        let (weather, storm) = (self.world.plan.weather.clone(), self.world.plan.chaos / STORMS);
        for storms in 0..=STORMS {
            let mut late = Duration::ZERO;
            if storms > 0 {
                self.shared.notes().calm_from = None;
                self.world.wire.set_weather(|now| *now = weather.clone());
                if let Some(broken) = self.pass(storm, true)? {
                    return Ok(Some(broken));
                }
                late = Duration::from_millis(weather.late_ms_max);
            }
            self.chaos.heal(self.world)?;
            self.shared.notes().calm_from = Some(self.world.now() + late + RECOVERY);
            if let Some(broken) = self.pass(late + CALM, false)? {
                return Ok(Some(broken));
            }
        }
        stop.send_replace(true);
        let stopped = self.world.now();
        loop {
            let (waited, is_done) = (self.world.now().saturating_sub(stopped), self.shared.notes().is_done);
            let responses = live::responses(
                "deletions or moves do not end, or trees differ",
                waited,
                self.world.plan.heal,
                is_done,
            );
            let broken = self.pass(Duration::from_millis(100), false)?.or(responses.err());
            if is_done || broken.is_some() {
                return Ok(broken);
            }
        }
    }

    fn pass(&mut self, span: Duration, is_storm: bool) -> anyhow::Result<Option<Broken>> {
        let until = self.world.now() + span;
        while self.world.now() < until {
            if is_storm {
                self.chaos.step(self.world)?;
                let (mut notes, errors) = (self.shared.notes(), self.world.clock_errors());
                notes.clocks_differ |= self.world.has_wrong_clock();
                notes.clock_error =
                    errors.filter(|error| *error < CLOCK_ERROR_MAX).fold(notes.clock_error, Duration::max);
            } else {
                // As a supervisor does.
                for end in self.world.ended() {
                    self.world.start(end)?;
                    self.disturb();
                }
            }
            let disaster = self.shared.notes().disaster.take();
            if let Some(disaster) = disaster {
                self.strike(disaster)?;
            }
            if let Err(broken) = self.world.step() {
                return Ok(Some(broken));
            }
        }
        Ok(None)
    }

    fn strike(&mut self, disaster: Disaster) -> anyhow::Result<()> {
        match disaster {
            Disaster::Restore(region, backup) => self.world.restore_region(region, *backup, &mut self.dice)?,
            Disaster::EmptyStart(region) => self.world.begin_empty(region, &mut self.dice)?,
            Disaster::Loss(region) => self.world.lose_region(region),
            Disaster::Drill(region, backup) => {
                self.shared.notes().drill_wire = Some(self.world.begin_drill(region, &backup, &mut self.dice)?);
                return Ok(());
            }
            Disaster::Lag(standby) => {
                self.shared.notes().standby_disk = self.world.set_aside(standby);
                return Ok(());
            }
            Disaster::Takeover(standby) => {
                let disk = self.shared.notes().standby_disk.take().context("the standby has been stopped")?;
                self.world.take_over_from(standby, disk, &mut self.dice)?;
            }
        }
        self.disturb();
        Ok(())
    }

    fn disturb(&self) {
        if let Some(from) = &mut self.shared.notes().calm_from {
            *from = (*from).max(self.world.now() + RECOVERY);
        }
    }
}
