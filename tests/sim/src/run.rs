//! One run: inject faults, heal them, require progress, and then check the invariants.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hanse_store::handover::Step;
use tokio::sync::watch;

use crate::chaos::Chaos;
use crate::client::workspaces::Made;
use crate::crowd::Crowd;
use crate::dice::Dice;
use crate::fault::Kind;
use crate::invariants::owner::Owners;
use crate::invariants::{Broken, live, tree};
use crate::message::Forest;
use crate::plan::{Plan, Shape};
use crate::process::daemon_at;
use crate::wire::End;
use crate::world::World;
use crate::{handover, takeover, tenants};

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The violated invariant, if any.
    pub broken: Option<Broken>,
    /// A hash of all events.
    pub trace: u64,
    /// The number of events.
    pub events: u64,
    /// The last events as text, if requested.
    pub lines: Vec<String>,
    /// Virtual time.
    pub span: Duration,
    /// The real time that the run took.
    pub took: Duration,
    /// Operations of clients that were acknowledged.
    pub acknowledged: u64,
    /// Operations of clients, all of them.
    pub operations: u64,
    /// How many faults of each kind there were, in the order of [`Kind::ALL`].
    pub faults: [u64; Kind::ALL.len()],
    /// Events that watches delivered.
    pub watched: u64,
    /// The numbers of workspace creations and of moves.
    pub workspaces: (u64, u64),
    /// Objects that consumers of an export created.
    pub served: usize,
    /// The count of each action or outcome in the scenarios of tenants, sites and budgets.
    pub verbs: BTreeMap<&'static str, u64>,
}

/// Runs a seed.
///
/// # Errors
/// A runtime cannot be built.
pub fn run(seed: u64, shape: &Shape, lines_max: usize) -> anyhow::Result<Report> {
    let began = Instant::now();
    let mut simulation = Simulation::new(seed, shape, lines_max)?;
    let (broken, mut verbs) = if simulation.world.plan.tenants {
        tenants::run(&mut simulation.world, &mut simulation.chaos, &simulation.stop)?
    } else if let Some(standby) = simulation.world.plan.standby() {
        let scenario = if simulation.world.plan.moves { handover::run } else { takeover::run };
        scenario(&mut simulation.world, standby)?
    } else {
        let broken = simulation.all()?.err();
        let lost = simulation.chaos.sites_lost;
        (broken, (lost > 0).then_some(("lose a site", lost)).into_iter().collect())
    };
    for (_, handover) in simulation.world.observer.owners(|owners| owners.steps.clone()) {
        let verb = match handover.step {
            Step::Open if handover.id.as_str() == "root" => "move root to another region",
            Step::Open => "move to another region",
            Step::Withdraw(_) => "withdraw a move",
            _ => continue,
        };
        *verbs.entry(verb).or_default() += 1;
    }
    verbs.extend(simulation.crowd.verbs());
    let (trace, events, lines) = simulation.world.wire.traced();
    let (operations, made) = (simulation.crowd.operations(), simulation.crowd.made());
    Ok(Report {
        seed,
        broken,
        trace,
        events,
        lines,
        span: simulation.world.now(),
        took: began.elapsed(),
        acknowledged: operations.iter().filter(|operation| operation.revision().is_some()).count() as u64,
        operations: operations.len() as u64,
        faults: simulation.chaos.counts,
        watched: simulation.crowd.watched(),
        workspaces: (made.kept.len() as u64, made.moves),
        served: simulation.crowd.published().served.concat().len(),
        verbs,
    })
}

struct Simulation {
    world: World,
    chaos: Chaos,
    stop: watch::Sender<bool>,
    crowd: Crowd,
}

impl Simulation {
    fn new(seed: u64, shape: &Shape, lines_max: usize) -> anyhow::Result<Self> {
        let plan = Plan::new(seed, shape);
        let mut dice = Dice::new(seed).fork("run");
        let chaos = Chaos::new(&plan, dice.fork("chaos"));
        let world = World::new(plan, lines_max)?;
        let stop = watch::Sender::new(false);
        let has_own_clients = world.plan.tenants || world.plan.standby().is_some();
        let crowd = if has_own_clients {
            Crowd::beside_scenario(&world, &stop)
        } else {
            Crowd::start(&world, &stop, &mut dice)
        };
        Ok(Self { world, chaos, stop, crowd })
    }

    /// Runs the fault phase, the recovery phase and the final checks.
    fn all(&mut self) -> anyhow::Result<Result<(), Broken>> {
        let chaos = self.world.plan.chaos;
        while self.world.now() < chaos {
            self.chaos.step(&mut self.world)?;
            if let Err(broken) = self.world.step() {
                return Ok(Err(broken));
            }
        }
        self.chaos.heal(&mut self.world)?;
        if let Err(broken) = self.live()? {
            return Ok(Err(broken));
        }
        self.stop.send_replace(true);
        // Let the operations in flight finish.
        for _step in 0..QUIET_STEPS {
            self.restart()?;
            if let Err(broken) = self.world.step() {
                return Ok(Err(broken));
            }
        }
        Ok(self.compare())
    }

    /// Restarts daemons that exited by themselves, as a supervisor does.
    fn restart(&mut self) -> anyhow::Result<()> {
        for end in self.world.ended() {
            self.world.start(end)?;
        }
        Ok(())
    }

    /// Checks liveness: without faults, every region must acknowledge writes again.
    fn live(&mut self) -> anyhow::Result<Result<(), Broken>> {
        let healed = self.world.now();
        let before = self.crowd.writes();
        loop {
            self.restart()?;
            if let Err(broken) = self.world.step() {
                return Ok(Err(broken));
            }
            let waited = self.world.now().saturating_sub(healed);
            let is_done = self.crowd.writes().iter().zip(&before).all(|(now, before)| *now >= before + WRITES_WANTED);
            if let Err(broken) = live::responses("no write is acknowledged", waited, self.world.plan.heal, is_done) {
                return Ok(Err(broken));
            }
            if is_done {
                return Ok(Ok(()));
            }
        }
    }

    /// Compares the clients' responses with the actual state. Regions get some time to converge.
    fn compare(&mut self) -> Result<(), Broken> {
        self.crowd.check(&self.world)?;
        let made = self.crowd.made();
        let mut converged = Ok(());
        for _try in 0..CONVERGENCE_TRIES {
            converged = trees(&self.world.forests()?, &made).and_then(|()| self.crowd.published().check("schema"));
            converged = converged.and_then(|()| self.crowd.cached().check("cached object"));
            converged = self.world.observer.owners(Owners::at_rest).and(converged);
            if converged.is_ok() {
                break;
            }
        }
        converged
    }
}

/// Checks that all replicas have the same tree and that it holds every acknowledged workspace.
pub(crate) fn trees(forests: &[(End, Forest)], made: &Made) -> Result<(), Broken> {
    for (end, forest) in forests {
        tree::check(forest, made)?;
        if forest.digest != forests[0].1.digest {
            let what = format!("daemons {} and {} have different trees", daemon_at(forests[0].0), daemon_at(*end));
            return Err(Broken { promise: "tree", what });
        }
    }
    Ok(())
}

/// The number of times that the trees are compared, a second apart, before they must be equal.
pub(crate) const CONVERGENCE_TRIES: u32 = 30;
/// Writes that each region must acknowledge when all faults are over.
const WRITES_WANTED: usize = 3;
/// The steps that run after the last operation has started.
const QUIET_STEPS: u32 = 7_500;
