//! The takeover scenario: the voters of the first region are lost, its standby takes over, and the voters return.
//!
//! ```text
//! all write ─► the voters are lost ─► takeover ─► the voters reach one other region ─► all links are back
//! ```
//!
//! The first region is the home of `root`. Clients create objects and workspaces there throughout: at the old voters,
//! at the standby, and through two other regions. They do not wait for responses, and they hurry after the takeover and
//! after the return, when notices race with requests. [`crate::invariants::fence`] judges the responses.
//!
//! There are no other faults. Consecutive seeds lose the voters in each of three ways.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::objects::{json_of, maps, revision_of};
use crate::client::workspaces::Made;
use crate::dice::Dice;
use crate::invariants::fence::{Standing, Takeover, Write};
use crate::invariants::{Broken, live};
use crate::message::{Answer, Call, Http};
use crate::process::daemon_at;
use crate::run::{CONVERGENCE_TRIES, trees};
use crate::tenants::Counts;
use crate::wire::End;
use crate::world::{World, region_name};

/// The time in which a notice crosses two working links.
const SPREAD: Duration = Duration::from_secs(3);
/// The time for which clients hurry.
const RUSH: Duration = Duration::from_millis(500);
/// The time for which a condition is watched once it must hold.
const WATCH: Duration = Duration::from_secs(1);
/// The longest wait for progress, and for a response.
const PATIENCE: Duration = Duration::from_secs(20);

/// The way in which the voters are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    /// They lose their power and their links. They start again when they return.
    Killed,
    /// They reach nobody, and go on running.
    CutOff,
    /// They go on serving the other regions until they hear of the takeover. They are restarted later.
    CutFromStandby,
}

/// What the clients were told.
#[derive(Default)]
struct Notes {
    writes: Vec<Write>,
    /// Each created workspace: its logical cluster, its region, and its revision there.
    workspaces: Vec<(String, usize, u64)>,
    listed: Option<BTreeMap<String, u64>>,
}

struct Run<'a> {
    world: &'a mut World,
    dice: Dice,
    notes: Arc<Mutex<Notes>>,
    counts: Counts,
    standby: End,
    voters: Vec<End>,
    /// The machines of the two other regions.
    others: [Vec<End>; 2],
    /// Whether the last region is cut off from the standby, from the loss until all links are back.
    is_apart: bool,
    /// The time from which the old voters must not serve.
    replaced_from: Option<Duration>,
    rush_until: Duration,
    is_quiet: bool,
}

/// Runs the scenario with its own clients. Returns the violated invariant, if any, and what has happened.
///
/// # Errors
/// A machine cannot be started, or the standby's disk cannot be read.
pub fn run(world: &mut World, standby: End) -> anyhow::Result<(Option<Broken>, Counts)> {
    let mut dice = Dice::new(world.plan.seed).fork("takeover");
    let others = [1, 2].map(|region| world.neighbours(world.clients_of(region)));
    let is_apart = dice.happens(600_000);
    let mut run = Run {
        world,
        dice,
        notes: Arc::default(),
        counts: Counts::new(),
        standby,
        voters: (0..standby).collect(),
        others,
        is_apart,
        replaced_from: None,
        rush_until: Duration::ZERO,
        is_quiet: false,
    };
    let broken = run.all().err().map(anyhow::Error::downcast::<Broken>).transpose()?;
    Ok((broken, run.counts))
}

impl Run<'_> {
    /// A violated invariant is an error of the type [`Broken`].
    fn all(&mut self) -> anyhow::Result<()> {
        let loss = match self.world.plan.seed % 3 {
            0 => Loss::Killed,
            1 => Loss::CutOff,
            _ => Loss::CutFromStandby,
        };
        self.until("not everybody writes", |run| run.all_write(Duration::ZERO))?;
        let calm = Duration::from_millis(self.dice.between(500, 1_500));
        self.pass(calm)?;
        self.lose(loss)?;
        let takeover = self.take_over(loss)?;
        takeover.acknowledged(&self.notes().writes)?;
        self.come_back(loss)?;
        takeover.acknowledged(&self.notes().writes)?;
        self.world.heal()?;
        let healed = self.world.now();
        self.until("not every region writes to the new lineage", |run| run.all_write(healed))?;
        self.pass(WATCH)?;
        self.is_quiet = true;
        self.compare(&takeover)
    }

    /// Loses the voters, and waits until everybody has noticed the dead links.
    fn lose(&mut self, loss: Loss) -> anyhow::Result<()> {
        self.link(&self.voters, &[self.standby], false);
        if loss != Loss::CutFromStandby {
            self.link(&self.voters, &self.others.concat(), false);
        }
        if loss == Loss::Killed {
            for end in &self.voters {
                self.world.lose_power(*end);
            }
        }
        self.count(match loss {
            Loss::Killed => "kill the voters",
            Loss::CutOff => "cut the voters off",
            Loss::CutFromStandby => "cut the voters from the standby",
        });
        if self.is_apart {
            self.link(&self.others[1], &[self.standby], false);
            self.count("cut a region from the standby");
        }
        let wait_ms = self.world.plan.weather.silence_ms + self.dice.between(100, 600);
        self.pass(Duration::from_millis(wait_ms))
    }

    fn take_over(&mut self, loss: Loss) -> anyhow::Result<Takeover> {
        let takeover = self.world.take_over(self.standby, &mut self.dice)?;
        self.rush_until = self.world.now() + RUSH;
        if loss == Loss::CutFromStandby {
            self.replaced_from = Some(self.world.now() + SPREAD);
            self.pass(SPREAD)?;
        }
        self.pass(WATCH)?;
        self.until("the notice has not reached every region", |run| {
            run.others.iter().flatten().all(|end| run.world.observer.is_informed(daemon_at(*end)))
        })?;
        self.until("the new lineage acknowledges nothing", |run| {
            run.notes().writes.iter().any(|write| takeover.is_new(write.revision))
        })?;
        Ok(takeover)
    }

    /// Lets the voters reach a region that has the notice, but not the standby.
    fn come_back(&mut self, loss: Loss) -> anyhow::Result<()> {
        let region = self.dice.pick(&self.others);
        self.link(&self.voters, region, true);
        self.rush_until = self.world.now() + RUSH;
        if loss == Loss::CutOff {
            self.replaced_from = Some(self.world.now() + SPREAD);
            return self.pass(SPREAD + WATCH);
        }
        self.replaced_from = Some(self.world.now());
        for end in &self.voters {
            self.world.kill(*end);
            self.world.start(*end)?;
        }
        self.pass(2 * WATCH)
    }

    /// Compares the responses with the trees of all daemons but the old voters, and with the new lineage's objects.
    fn compare(&mut self, takeover: &Takeover) -> anyhow::Result<()> {
        let mut converged = Ok(());
        for _try in 0..CONVERGENCE_TRIES {
            let mut forests = self.world.forests()?;
            forests.retain(|(end, _)| !self.voters.contains(end));
            let mut workspaces = self.notes().workspaces.clone();
            workspaces.retain(|(_, region, revision)| *region != takeover.region || takeover.is_new(*revision));
            let kept = workspaces.into_iter().map(|(id, ..)| id).collect();
            converged = trees(&forests, &Made { kept, ..Made::default() });
            if converged.is_ok() {
                break;
            }
        }
        let writes = self.notes().writes.clone();
        takeover.acknowledged(&writes)?;
        converged?;
        self.send(self.standby, "GET", maps("root"), String::new(), |notes, list, _at| {
            let entry = |item: &Value| Some((item["metadata"]["name"].as_str()?.to_owned(), revision_of(item)?));
            notes.listed = Some(list["items"].as_array().into_iter().flatten().filter_map(entry).collect());
        });
        self.until("the new lineage lists nothing", |run| run.notes().listed.is_some())?;
        let listed = self.notes().listed.take().unwrap_or_default();
        for write in &writes {
            self.count(match (takeover.is_new(write.revision), listed.get(&write.name) == Some(&write.revision)) {
                (true, _) => "write to the new lineage",
                (false, true) => "write kept",
                (false, false) => "write lost",
            });
        }
        Ok(takeover.holds(&writes, &listed)?)
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Restores or cuts the links between two sets of machines.
    fn link(&self, some: &[End], others: &[End], is_up: bool) {
        let pairs = some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other)));
        for (from, to) in pairs.flat_map(|(one, other)| [(one, other), (other, one)]) {
            if is_up {
                self.world.wire.mend(from, to);
            } else {
                self.world.wire.cut(from, to);
            }
        }
    }

    /// Whether the standby and each other region have acknowledged a write that was sent after a time.
    fn all_write(&self, after: Duration) -> bool {
        let notes = self.notes();
        let has_written = |end: &End| notes.writes.iter().any(|it| it.daemon == daemon_at(*end) && it.sent >= after);
        has_written(&self.standby) && self.others.iter().all(|region| region.iter().any(has_written))
    }

    fn pass(&mut self, span: Duration) -> anyhow::Result<()> {
        let until = self.world.now() + span;
        while self.world.now() < until {
            self.step()?;
        }
        Ok(())
    }

    fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> anyhow::Result<()> {
        let began = self.world.now();
        while !is_done(self) {
            live::responses(what, self.world.now().saturating_sub(began), PATIENCE, false)?;
            self.pass(Duration::from_millis(20))?;
        }
        Ok(())
    }

    /// Sends the requests that are due, and advances the time.
    fn step(&mut self) -> anyhow::Result<()> {
        let (now, is_quiet) = (self.world.now(), self.is_quiet);
        let (is_due, is_rush) = (|ms: u128| !is_quiet && now.as_millis().is_multiple_of(ms), now < self.rush_until);
        let period_ms = if is_rush { 10 } else { 100 };
        if is_due(period_ms) {
            let [near, far] = [0, 1].map(|region| *self.dice.pick(&self.others[region]));
            for end in [*self.dice.pick(&self.voters), self.standby, near, far] {
                self.create_object(end);
            }
        }
        if is_due(400) {
            let through = self.dice.pick(&self.others);
            let (end, region) = (*self.dice.pick(through), *self.dice.pick(&[0, 1, 2]));
            self.create_workspace(end, &format!("w{}", now.as_secs()), region);
        }
        // Keeps changes of the old lineage's tree on their way to the other regions.
        if is_rush && is_due(25) {
            let end = *self.dice.pick(&self.voters);
            self.create_workspace(end, &format!("old{}", now.as_millis()), 0);
        }
        // As a supervisor does.
        for end in self.world.ended() {
            self.world.start(end)?;
        }
        Ok(self.world.step()?)
    }

    fn standing(&self, end: End) -> Standing {
        if self.voters.contains(&end) {
            let is_replaced = self.replaced_from.is_some_and(|from| self.world.now() >= from);
            if is_replaced { Standing::Replaced } else { Standing::Unaware }
        } else if self.world.observer.is_informed(daemon_at(end)) {
            Standing::Informed
        } else if self.is_apart && self.others[1].contains(&end) {
            Standing::Unaware
        } else {
            Standing::Asked
        }
    }

    /// Creates an object in `root`. Some names are wanted by all clients, for seconds.
    fn create_object(&mut self, end: End) {
        let (sent, standing) = (self.world.now(), self.standing(end));
        let name = if self.dice.happens(200_000) {
            format!("shared{}", sent.as_secs().saturating_sub(self.dice.below(5)))
        } else {
            format!("o{}", self.world.wire.moment())
        };
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        self.send(end, "POST", maps("root"), body.to_string(), move |notes, object, answered| {
            let daemon = daemon_at(end);
            let write = revision_of(object).map(|revision| Write { name, daemon, standing, sent, answered, revision });
            notes.writes.extend(write);
        });
    }

    /// Creates a workspace below `root`, with its home in a region.
    fn create_workspace(&self, end: End, name: &str, region: usize) {
        let body = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": name},
            "spec": {"location": {"selector": {"matchLabels": {"region": region_name(region).to_string()}}}},
        });
        let target = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces".to_owned();
        self.send(end, "POST", target, body.to_string(), move |notes, workspace, _at| {
            if let (Some(id), Some(revision)) = (workspace["spec"]["cluster"].as_str(), revision_of(workspace)) {
                notes.workspaces.push((id.to_owned(), region, revision));
            }
        });
    }

    /// Sends a request from the daemon's own site. `succeeded` gets the response and its time.
    fn send(
        &self,
        end: End,
        method: &'static str,
        target: String,
        body: String,
        succeeded: impl FnOnce(&mut Notes, &Value, Duration) + Send + 'static,
    ) {
        let from = if end == self.standby { end } else { self.world.clients_of(self.world.region_of(end)) };
        let (wire, notes) = (self.world.wire.clone(), Arc::clone(&self.notes));
        let call = Call::Http(Http { user: "admin".to_owned(), method, target, body });
        self.world.client(async move {
            if let Ok(Answer::Http { status: 200 | 201, body }) = wire.call(from, end, call, PATIENCE).await {
                let mut notes = notes.lock().unwrap_or_else(PoisonError::into_inner);
                succeeded(&mut notes, &json_of(&body), wire.now());
            }
        });
    }
}
