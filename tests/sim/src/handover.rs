//! The handover scenario: one workspace moves between three regions, and the first of them is taken over during a move.
//!
//! ```text
//! moves with late steps ─► a move is cancelled ─► the standby is cut off in a move ─► takeover ─► one more move
//! ```
//!
//! Random faults seldom hit the few milliseconds that matter, so this scenario waits for them. Clients create objects in
//! the workspace throughout, through all regions. [`crate::invariants::owner`] judges every state, and at the end the
//! owner must have the acknowledged objects. Consecutive seeds take over the source and the target, at the departure and
//! at the arrival. In some seeds the workspace is `root`.
//!
//! | Deliberate bug | What shows it |
//! |---|---|
//! | `ArrivesEarly` | any move: two regions serve |
//! | `HeirNeverBelieved` | any move: it does not end |
//! | `WithdrawsAfterLeaving` | the late withdrawal: two regions serve |
//! | `DropsInAnyEpoch` | the late drop of an earlier move: no region holds the workspace |
//! | `ArrivesInAnyEpoch` | the repeated steps of a former target: two regions serve |
//! | `LastPageUnsettled` | the takeover of the source at the departure (seeds 1, 5, ...): two regions serve |
//! | `OpensUnsettled` | the takeover of the target at the departure (seeds 4, 8, ...): no region holds the workspace |

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_store::format;
use hanse_store::handover::{Handover, Step};
use hanse_store::key::Key;
use hanse_store::sites::{Sites, Survival};
use hanse_store::state::{ROOT, State};
use hanse_store::transit::Phase;
use serde_json::{Value, json};

use crate::client::moves::{moving, order};
use crate::client::objects::{json_of, maps, revision_of};
use crate::clock::WALL_START_MS;
use crate::dice::Dice;
use crate::invariants::owner::Owners;
use crate::invariants::{Broken, broken, live};
use crate::message::{Answer, Call, Http};
use crate::tenants::Counts;
use crate::wire::End;
use crate::world::{World, group_of};

const REGIONS: usize = 3;
/// With more moves than regions, some region is the source twice.
const MOVES: usize = 4;
/// The longest wait for a response.
const PATIENCE: Duration = Duration::from_secs(20);
/// The longest wait for progress. A source waits for 30 s for a target that is gone.
const PROGRESS_MAX: Duration = Duration::from_secs(60);
/// The time in which a move would end if it did not wait for the standby.
const UNSETTLED: Duration = Duration::from_millis(1_500);

/// What the clients were told.
#[derive(Default)]
struct Notes {
    /// The name and revision of each created object.
    writes: Vec<(String, u64)>,
    /// The requests without a response, other than those for objects.
    open: usize,
}

struct Run<'a> {
    world: &'a mut World,
    dice: Dice,
    notes: Arc<Mutex<Notes>>,
    counts: Counts,
    standby: End,
    /// The machine at which clients call each region.
    entries: [End; REGIONS],
    id: ClusterId,
    is_writing: bool,
}

/// Runs the scenario with its own clients. Returns the violated invariant, if any, and what has happened.
///
/// # Errors
/// A machine cannot be started, or the standby's disk cannot be read.
pub fn run(world: &mut World, standby: End) -> anyhow::Result<(Option<Broken>, Counts)> {
    let dice = Dice::new(world.plan.seed).fork("handover");
    let entries = [0, 1, 2].map(|region| world.neighbours(world.clients_of(region))[0]);
    let (notes, counts, id) = (Arc::default(), Counts::new(), ClusterId::new(ROOT)?);
    let mut run = Run { world, dice, notes, counts, standby, entries, id, is_writing: false };
    let broken = run.all().err().map(anyhow::Error::downcast::<Broken>).transpose()?;
    Ok((broken, run.counts))
}

impl Run<'_> {
    /// A violated invariant is an error of the type [`Broken`].
    fn all(&mut self) -> anyhow::Result<()> {
        self.prepare()?;
        for _move in 0..MOVES {
            let to = self.elsewhere()?;
            self.move_with_late_steps(to)?;
        }
        self.cancel()?;
        let excused = self.take_over()?;
        let to = self.elsewhere()?;
        self.depart(to)?;
        self.rest()?;
        let before = self.notes().writes.len();
        self.until("the last owner acknowledges nothing", |run| run.notes().writes.len() > before + REGIONS)?;
        let (home, writes) = (self.home()?, self.notes().writes.clone());
        for (name, _) in writes.iter().filter(|(name, _)| !excused.contains(name)) {
            let key = self.key(name)?;
            if !self.sees(home, |state| state.get(&key).is_some()) {
                broken::<()>("owner", format!("region {home} serves {} without the acknowledged {name}", self.id))?;
            }
        }
        Ok(())
    }

    /// Waits until the first region counts on its standby, and creates the workspace.
    fn prepare(&mut self) -> anyhow::Result<()> {
        self.until("the regions are not ready for moves", |run| {
            (0..REGIONS).all(|region| run.sees(region, |state| state.format() >= format::WITH_MOVES))
                && run.sees(0, |state| Sites::of(state).survival() == Survival::Standby)
        })?;
        if self.dice.happens(700_000) {
            let target = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces";
            let workspace = json!({"metadata": {"name": "w"}});
            self.insist("no workspace is created", (0, "POST", target, &workspace), |run| run.created().is_some())?;
            self.id = self.created().unwrap_or_else(|| self.id.clone());
        }
        self.until("no region serves the workspace", |run| run.home().is_ok())?;
        self.is_writing = true;
        Ok(())
    }

    /// Moves the workspace. The source gets the drops of earlier moves just after the departure, and a withdrawal just
    /// after the last page. Afterwards each group gets all its steps again.
    fn move_with_late_steps(&mut self, to: usize) -> anyhow::Result<()> {
        let (from, epoch) = self.depart(to)?;

        let mut drops = self.steps_of(from);
        drops.retain(|handover| handover.step == Step::Drop && handover.epoch < epoch);
        self.submit(from, drops);
        self.until("the last page does not arrive", |run| {
            run.sees(to, |state| {
                state.epoch(&run.id) > epoch || state.transit(&run.id).is_some_and(|it| it.phase == Phase::Received)
            })
        })?;
        let late = Step::Withdraw("it comes too late".to_owned());
        self.submit(from, vec![Handover { id: self.id.clone(), epoch, peer: group_of(to), step: late }]);
        self.rest()?;
        for region in 0..REGIONS {
            let mut steps = self.steps_of(region);
            steps.retain(|handover| matches!(handover.step, Step::Expect(_) | Step::Receive(_) | Step::Open));
            self.submit(region, steps);
        }
        self.rest()
    }

    /// Cancels a move at some time around its departure. Either outcome is right.
    fn cancel(&mut self) -> anyhow::Result<()> {
        let (to, from) = (self.elsewhere()?, self.home()?);
        self.ask(from, "POST", &moving(self.id.as_str()), &order(to));
        let pause = Duration::from_millis(self.dice.below(400));
        self.pass(pause)?;
        self.ask(from, "DELETE", &moving(self.id.as_str()), &Value::Null);
        self.rest()
    }

    /// Cuts the standby off during a move from or to its region, and loses the voters a moment later. Returns the names
    /// of the objects that the takeover may lose.
    fn take_over(&mut self) -> anyhow::Result<BTreeSet<String>> {
        let (is_source, is_at_arrival) = (self.world.plan.seed % 2 == 1, self.world.plan.seed / 2 % 2 == 1);
        if is_source != (self.home()? == 0) {
            let to = if is_source { 0 } else { self.elsewhere()? };
            self.depart(to)?;
            self.rest()?;
        }
        let to = if is_source { self.elsewhere()? } else { 0 };
        let (_, epoch) = self.depart(to)?;
        if is_at_arrival {
            self.until("the workspace does not arrive", |run| run.sees(to, |state| state.epoch(&run.id) > epoch))?;
        }
        self.cut_voters(self.standby..self.standby + 1);
        self.pass(UNSETTLED)?;
        self.cut_voters(self.standby..self.world.machines());
        for end in 0..self.standby {
            self.world.lose_power(end);
        }
        self.pass(Duration::from_millis(self.world.plan.weather.silence_ms + 100))?;
        let old = self.world.observer.owners(|owners| owners.state(&group_of(0)).cloned());
        let kept = self.world.take_over(self.standby, &mut self.dice)?.kept;
        self.entries[0] = self.standby;
        let verb = if is_source { "take over a move's source" } else { "take over a move's target" };
        self.counts.insert(verb, 1);
        self.rest()?;
        let (writes, mut excused) = (self.notes().writes.clone(), BTreeSet::new());
        for (name, revision) in writes {
            let key = self.key(&name)?;
            let stored = old.as_ref().and_then(|old| old.get(&key)).map(|object| object.revision());
            if revision > kept && stored == Some(Revision(revision)) {
                excused.insert(name);
            }
        }
        Ok(excused)
    }

    /// Begins a move, and returns in the millisecond of the departure, with the source and its epoch.
    fn depart(&mut self, to: usize) -> anyhow::Result<(usize, Epoch)> {
        let from = self.home()?;
        let epoch = self.world.observer.owners(|owners| Some(owners.state(&group_of(from))?.epoch(&self.id)));
        let (target, body) = (moving(self.id.as_str()), order(to));
        self.insist("the workspace does not leave", (from, "POST", &target, &body), |run| {
            run.sees(from, |state| state.cluster(&run.id).is_none())
        })?;
        Ok((from, epoch.unwrap_or_default()))
    }

    /// Sends a request to a region, and again after each response, until a condition holds.
    fn insist(
        &mut self,
        what: &str,
        (region, method, target, body): (usize, &'static str, &str, &Value),
        is_done: impl Fn(&Self) -> bool,
    ) -> anyhow::Result<()> {
        let (began, mut next) = (self.world.now(), self.world.now());
        while !is_done(self) {
            let is_offered = self.sees(region, |state| {
                state.transit(&self.id).is_some_and(|transit| matches!(transit.phase, Phase::Offered { .. }))
            });
            if self.world.now() >= next && !is_offered && self.notes().open == 0 {
                self.ask(region, method, target, body);
                next = self.world.now() + Duration::from_millis(500);
            }
            live::responses(what, self.world.now().saturating_sub(began), PROGRESS_MAX, false)?;
            self.step()?;
        }
        Ok(())
    }

    /// Waits until all requests have their responses, the move has ended, and all regions know the owner.
    fn rest(&mut self) -> anyhow::Result<()> {
        self.until("a request has no response", |run| run.notes().open == 0)?;
        let began = self.world.now();
        while let Err(broken) = self.world.observer.owners(Owners::at_rest) {
            if self.world.now() > began + PROGRESS_MAX {
                return Err(broken.into());
            }
            self.pass(Duration::from_millis(20))?;
        }
        Ok(())
    }

    fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> anyhow::Result<()> {
        let began = self.world.now();
        while !is_done(self) {
            live::responses(what, self.world.now().saturating_sub(began), PROGRESS_MAX, false)?;
            self.step()?;
        }
        Ok(())
    }

    fn pass(&mut self, span: Duration) -> anyhow::Result<()> {
        let until = self.world.now() + span;
        while self.world.now() < until {
            self.step()?;
        }
        Ok(())
    }

    /// Sends the writes that are due, and advances the time.
    fn step(&mut self) -> anyhow::Result<()> {
        if self.is_writing && self.world.now().as_millis().is_multiple_of(50) {
            let (region, name) = (*self.dice.pick(&[0, 1, 2]), format!("o{}", self.world.wire.moment()));
            let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
            self.call(region, vec![http("POST", &maps(self.id.as_str()), &body)], move |notes, answer| {
                if let Some(Answer::Http { status: 201, body }) = answer {
                    notes.writes.extend(revision_of(&json_of(&body)).map(|revision| (name, revision)));
                }
            });
        }
        // As a supervisor does.
        for end in self.world.ended() {
            self.world.start(end)?;
        }
        Ok(self.world.step()?)
    }

    /// Whether the latest state of a region meets a condition.
    fn sees(&self, region: usize, holds: impl FnOnce(&State) -> bool) -> bool {
        self.world.observer.owners(|owners| owners.state(&group_of(region)).is_some_and(holds))
    }

    fn created(&self) -> Option<ClusterId> {
        self.world.observer.owners(|owners| owners.state(&group_of(0))?.resolve("root:w"))
    }

    fn home(&self) -> Result<usize, Broken> {
        let home = (0..REGIONS).find(|region| self.sees(*region, |state| state.cluster(&self.id).is_some()));
        home.ok_or_else(|| Broken { promise: "owner", what: format!("no region serves {}", self.id) })
    }

    /// Draws one of the two regions that are not the home.
    fn elsewhere(&mut self) -> Result<usize, Broken> {
        Ok((self.home()? + *self.dice.pick(&[1, 2])) % REGIONS)
    }

    fn key(&self, name: &str) -> anyhow::Result<Key> {
        Ok(Key::new("configmaps", &self.id, "default", name)?)
    }

    /// The steps that a region has taken so far.
    fn steps_of(&self, region: usize) -> Vec<Handover> {
        let (group, steps) = (group_of(region), self.world.observer.owners(|owners| owners.steps.clone()));
        steps.into_iter().filter(|(at, _)| *at == group).map(|(_, handover)| handover).collect()
    }

    fn cut_voters(&self, from: Range<End>) {
        for (other, voter) in from.flat_map(|other| (0..self.standby).map(move |voter| (other, voter))) {
            self.world.wire.cut(voter, other);
            self.world.wire.cut(other, voter);
        }
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ask(&self, region: usize, method: &'static str, target: &str, body: &Value) {
        self.notes().open += 1;
        self.call(region, vec![http(method, target, body)], |notes, _answer| notes.open -= 1);
    }

    /// Proposes steps to a region's group, as a leader does whose messages were held up.
    fn submit(&self, region: usize, steps: Vec<Handover>) {
        let time_ms = WALL_START_MS + u64::try_from(self.world.now().as_millis()).unwrap_or(0);
        let calls = steps.into_iter().map(|step| Call::Submit(Box::new(step.txn(time_ms)))).collect();
        self.notes().open += 1;
        self.call(region, calls, |notes, _answer| notes.open -= 1);
    }

    /// Sends calls to a region, one after the other. `ended` gets the last response.
    fn call(&self, region: usize, calls: Vec<Call>, ended: impl FnOnce(&mut Notes, Option<Answer>) + Send + 'static) {
        let (from, to) = (self.world.clients_of(region), self.entries[region]);
        let (wire, notes) = (self.world.wire.clone(), Arc::clone(&self.notes));
        self.world.client(async move {
            let mut answer = None;
            for call in calls {
                answer = wire.call(from, to, call, PATIENCE).await.ok();
            }
            let mut notes = notes.lock().unwrap_or_else(PoisonError::into_inner);
            ended(&mut notes, answer);
        });
    }
}

fn http(method: &'static str, target: &str, body: &Value) -> Call {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    Call::Http(Http { user: "admin".to_owned(), method, target: target.to_owned(), body })
}
