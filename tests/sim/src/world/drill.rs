//! A region that is restored with `--drill` beside the living one.
//!
//! Its machine has a network of its own, with the endpoints of the federation's. There every other daemon seems to run,
//! and a call to one of them violates the promise of a drill.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{GroupId, LogIndex, Term};
use hanse_store::format;
use hanse_store::state::State;
use hansed::embed;

use crate::clock::wall_ms;
use crate::dice::Dice;
use crate::invariants::Broken;
use crate::machine::{Machine, Spec};
use crate::observer::Observer;
use crate::process::{self, Orders, daemon_at};
use crate::trace::Trace;
use crate::wire::{Due, Weather, Wire};
use crate::world::disaster::restored_disk;
use crate::world::{STEP, World};

/// A drill runs for longer than any periodic task of a daemon waits.
const LIFE: Duration = Duration::from_secs(12);

/// The running drill.
pub(super) struct Drill {
    wire: Wire,
    machine: Machine,
    until: Duration,
}

impl World {
    /// Starts the drill of a backup with the configuration of the region's first daemon. Returns its network.
    ///
    /// # Errors
    /// The backup cannot be restored, or a runtime cannot be built.
    pub fn begin_drill(&mut self, region: usize, backup: &State, dice: &mut Dice) -> anyhow::Result<Wire> {
        self.wire.note(region as u64 + 6000, || format!("a drill of region {region} begins"));
        let (end, now_ms) = (self.neighbours(self.clients_of(region))[0], wall_ms(self.now));
        let mut state = embed::mark_as_drill(backup)?;
        self.revive(end, &mut state)?;

        let living = self.machines[end].spec.clone();
        let lineage = GroupId::new(&format!("{}-{now_ms}", living.group))?;
        let spec = Spec { lineage, notice: None, reads_format: format::NEWEST, position: None, ..living };
        let peers = embed::peers_of_drill(spec.daemon, &process::places(&self.plan, &self.regions), &state)?;
        let orders = Orders {
            plan: Arc::clone(&self.plan),
            founders: [spec.daemon].into(),
            regions: Arc::clone(&self.regions),
            peers_of_drill: Some(Arc::new(peers)),
            observer: Observer::default(),
        };

        let weather = Weather { loss_per_million: 0, late_per_million: 0, ..self.plan.weather.clone() };
        let wire = Wire::new(vec![0; self.ends()], weather, dice.fork("wire"), Trace::keeping(0));
        wire.set_now(self.now);
        (0..self.ends()).for_each(|other| wire.begin(other, 1));
        let disk = restored_disk(&spec, &self.plan, state, (Term(now_ms / 1000), LogIndex(1)), dice)?;
        let mut machine = Machine::new(spec, disk, 0, dice.fork("machine"));
        machine.start(&wire, |birth| process::run(birth, orders))?;
        self.drill = Some(Drill { wire: wire.clone(), machine, until: self.now + LIFE });
        Ok(wire)
    }

    /// Advances the drill by one step, if one runs.
    pub(super) fn step_drill(&mut self) {
        let Some(Drill { wire, machine, until }) = &mut self.drill else { return };
        wire.set_now(self.now);
        while let Some(due) = wire.next_due() {
            match due {
                Due::Call(end, arrived) if end == machine.spec.end => {
                    machine.deliver(arrived);
                }
                Due::Call(end, arrived) => {
                    let what = format!("a drill calls daemon {}: {}", daemon_at(end), arrived.call);
                    self.observer.report(Broken { promise: "drill", what });
                }
                Due::Nothing => {}
            }
        }
        machine.run(STEP);
        if self.now >= *until {
            machine.kill(wire);
            self.drill = None;
        }
    }
}
