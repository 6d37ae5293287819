//! Drives the moves of workspaces between regions ([`hanse_store::handover`]), on the leader of every region.
//!
//! A move begins with a [`Step::Offer`] at the workspace's home. From then on all work follows from the records in the
//! two groups' states, so any leader goes on with it. The source pushes: `source` calls `target`.

pub mod migration;
pub mod needs;
mod order;
mod pages;
pub mod profile;
pub mod request;
mod room;
mod source;
mod target;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_context::services::Services;
use hanse_api_publication::stay;
use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_base::mutant::Mutant;
use hanse_base::net::BoxFuture;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::{Changes, Wake};
use hanse_store::handover::{Handover, Step};
use hanse_store::home::{Home, HomeError};
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use hanse_store::txn::{Outcome, Precondition, Refusal, Txn};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::timeout;

pub use order::order;
pub use target::respond;

/// The reports of the moves away from this region that are under way.
pub fn departures(state: &State) -> impl Iterator<Item = serde_json::Value> {
    let leaving =
        state.transits().into_iter().filter(|(_, own)| matches!(own.phase, Phase::Offered { .. } | Phase::Left));
    leaving.map(|(id, _)| order::report(state, &id))
}

/// The path at which a target takes its source's requests. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/handover";
/// The most workspaces that a region copies at a time.
pub const COPIES_MAX: usize = 64;
/// The pause after a step that has to wait. It doubles while the move is in the same phase.
const WAIT_MIN: Duration = Duration::from_millis(10);
const WAIT_MAX: Duration = Duration::from_secs(1);
/// A source withdraws a move that has made no progress for this long.
const STALLED_MAX: Duration = Duration::from_secs(3600);
/// A source keeps the reason of a withdrawn move for this long, and a target the pages of a source that is silent.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// A group's state of one logical cluster, in response to a request.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Standing {
    transit: Option<Transit>,
    /// The revision of the transit's record.
    record: Revision,
    /// The epoch of the row that counts there.
    epoch: Epoch,
    /// The number of objects that it has of the logical cluster.
    objects: u64,
}

/// The reason why a move cannot go on now.
#[derive(Debug)]
enum Halt {
    /// It will be tried again.
    Wait(String),
    /// The target will not take the workspace.
    Refused(String),
}

impl From<HomeError> for Halt {
    fn from(error: HomeError) -> Self {
        Self::Wait(error.to_string())
    }
}

/// The reconciler of moves. It runs one task for each record.
pub struct Mover {
    services: Arc<Services>,
    tasks: JoinSet<ClusterId>,
    running: BTreeSet<ClusterId>,
    copies: Arc<Semaphore>,
    ended: Arc<Notify>,
}

impl Mover {
    /// Creates the reconciler for one term.
    #[must_use]
    pub fn new(services: Arc<Services>) -> Self {
        let copies = Arc::new(Semaphore::new(COPIES_MAX));
        Self { services, tasks: JoinSet::new(), running: BTreeSet::new(), copies, ended: Arc::default() }
    }
}

impl Reconciler for Mover {
    const NAME: ReconcilerName = ReconcilerName::Moves;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async move {
            while let Some(ended) = self.tasks.try_join_next() {
                let id = ended.inspect_err(|_| {
                    self.tasks = JoinSet::new();
                    self.running.clear();
                });
                self.running.remove(&id.map_err(|error| ReconcileError::Failed(error.to_string()))?);
            }
            let (state, scope) = (self.services.federation.local().read_local(), Transit::scope());
            let mut is_busy = !self.running.is_empty();
            for id in state.list(&scope, None).filter_map(|(key, _)| ClusterId::new(key.name()).ok()) {
                is_busy = true;
                if self.running.insert(id.clone()) {
                    let (services, copies, ended) =
                        (Arc::clone(&self.services), Arc::clone(&self.copies), Arc::clone(&self.ended));
                    self.tasks.spawn(Box::pin(async move {
                        drive(&services, &id, &copies).await;
                        ended.notify_one();
                        id
                    }));
                }
            }
            let ended = Arc::clone(&self.ended);
            Ok(Wake {
                changes: Some(Changes::In(vec![scope], state.revision())),
                signal: Some(Box::pin(async move { ended.notified().await })),
                // A task can signal a moment before it has ended.
                timeout: is_busy.then_some(WAIT_MAX),
                ..Wake::default()
            })
        })
    }
}

/// One move, as this group's record has it.
struct Move<'a> {
    services: &'a Services,
    id: &'a ClusterId,
    transit: Transit,
}

/// Works on a logical cluster until this group has no record of it.
async fn drive(services: &Services, id: &ClusterId, copies: &Semaphore) {
    let (home, mut pause) = (services.federation.local(), WAIT_MIN);
    loop {
        let state = home.read_local();
        let Some(transit) = state.transit(id) else { return };
        let this = Move { services, id, transit };
        let stepped = this.step(state, copies).await;
        let now = home.read_local().transit(id);
        if now.is_none_or(|now| std::mem::discriminant(&now.phase) != std::mem::discriminant(&this.transit.phase)) {
            pause = WAIT_MIN;
        } else if let Err(halt) = stepped {
            this.halted(halt).await;
            this.changed(pause).await;
            pause = (pause * 2).min(WAIT_MAX);
        }
    }
}

impl Move<'_> {
    fn home(&self) -> &dyn Home {
        &**self.services.federation.local()
    }

    /// Does the work of the record's phase.
    async fn step(&self, state: Arc<State>, copies: &Semaphore) -> Result<(), Halt> {
        let Transit { epoch, peer, phase, .. } = &self.transit;
        let (is_removed, is_superseded) = (state.is_removed(peer), state.epoch(self.id) > *epoch);
        // A removed region publishes nothing, and its workspace is adopted only when the parcel is gone.
        if *phase == Phase::Left && is_superseded && !is_removed && stay::needs_parcel(&state, self.id) {
            return Err(Halt::Wait("the publications of the new home have not been copied".to_owned()));
        }
        // A target that has lost the objects must not make the source drop its own. Any parcel has one, its label.
        let is_lost = is_superseded && state.is_content_lost(self.id) && state.moving_objects(self.id) > 1;
        let is_late = is_superseded && !Mutant::ArrivesInAnyEpoch.lives();
        // A move of an older state may have ended long ago, and the workspace may have returned.
        if matches!(phase, Phase::Offered { .. }) && !is_removed && state.must_learn_from(peer) {
            return Err(Halt::Wait(format!(
                "this region has begun anew, and has not been compared with region {peer}"
            )));
        }
        drop(state);
        match phase {
            Phase::Offered { .. } if is_removed => Err(Halt::Refused(format!("region {peer} was removed"))),
            Phase::Offered { .. } => {
                let _copy = copies.acquire().await;
                self.offer().await
            }
            Phase::Withdrawn(_) => {
                // The target would also give up by itself, later.
                drop(self.abandon().await);
                self.idle(Step::Forget).await
            }
            Phase::Left if is_lost => self.submit(Step::Keep).await,
            Phase::Left if is_superseded => self.submit(Step::Drop).await,
            Phase::Received if is_late => self.submit(Step::Drop).await,
            Phase::Left if is_removed => {
                // The workspace may have moved on from there.
                Box::pin(crate::merge::caught_up(&*self.services.federation)).await;
                self.settled().await?;
                self.submit(Step::Return).await
            }
            Phase::Left => self.deliver().await,
            Phase::Kept => {
                self.changed(IDLE_MAX).await;
                Ok(())
            }
            Phase::Receiving { .. } if is_removed || is_late => self.submit(Step::Drop).await,
            Phase::Receiving { .. } => self.idle(Step::Drop).await,
            Phase::Received => {
                if !Mutant::OpensUnsettled.lives() {
                    self.settled().await?;
                }
                self.submit(Step::Open).await
            }
            Phase::Discarding => {
                self.settled().await?;
                self.submit(Step::Discard).await
            }
        }
    }

    /// Shows the reason to the user who waits for the move, or gives the move up.
    async fn halted(&self, halt: Halt) {
        let now = self.home().read_local().transit(self.id);
        let Some(Transit { phase: Phase::Offered { copied, waits }, at_ms, .. }) = now else {
            return tracing::debug!(id = %self.id, ?halt, "a move waits");
        };
        let step = match halt {
            Halt::Wait(why) if self.age(at_ms) >= STALLED_MAX => Step::Withdraw(why),
            // The first reason stays, so that the record's time is that of the last progress.
            Halt::Wait(_) if waits.is_some() => return,
            Halt::Wait(why) => Step::Report { copied, waits: Some(why) },
            Halt::Refused(why) => Step::Withdraw(why),
        };
        drop(self.submit(step).await);
    }

    /// Takes the step once the record has not changed for [`IDLE_MAX`]. Returns at a change, or after a few seconds.
    async fn idle(&self, step: Step) -> Result<(), Halt> {
        let left = IDLE_MAX.saturating_sub(self.age(self.transit.at_ms));
        if left.is_zero() && step == Step::Drop {
            // The daemon that has written the record's time may have a wrong clock.
            self.changed(WAIT_MAX * 5).await;
            let is_idle = self.home().read_local().transit(self.id).as_ref() == Some(&self.transit);
            return if is_idle { self.submit(step).await } else { Ok(()) };
        }
        if left.is_zero() {
            return self.submit(step).await;
        }
        self.changed(if step == Step::Forget { left } else { left.min(WAIT_MAX * 5) }).await;
        Ok(())
    }

    fn age(&self, at_ms: u64) -> Duration {
        Duration::from_millis(self.services.clock.wall_ms().abs_diff(at_ms))
    }

    /// Waits until the record is in another phase, or of another move.
    async fn changed(&self, time_limit: Duration) {
        let (home, key) = (self.home(), Transit::key(self.id));
        let mut records = home.hub().subscribe(Transit::scope(), home.read_local().revision());
        let is_same = |now: Transit| {
            (now.epoch, &now.peer) == (self.transit.epoch, &self.transit.peer)
                && std::mem::discriminant(&now.phase) == std::mem::discriminant(&self.transit.phase)
        };
        let waiting = async {
            while home.read_local().transit(self.id).is_some_and(is_same) {
                while records.next().await.is_ok_and(|batch| batch.events.iter().all(|event| event.key != key)) {}
                records = home.hub().subscribe(Transit::scope(), home.read_local().revision());
            }
        };
        timeout(time_limit, waiting).await.unwrap_or_default();
    }

    async fn settled(&self) -> Result<(), Halt> {
        let waits = || Halt::Wait(format!("a standby of region {} does not keep up", self.home().group()));
        self.home().is_settled().await.then_some(()).ok_or_else(waits)
    }

    async fn submit(&self, step: Step) -> Result<(), Halt> {
        self.submit_if(step, Vec::new()).await
    }

    async fn submit_if(&self, step: Step, preconditions: Vec<Precondition>) -> Result<(), Halt> {
        let Transit { epoch, peer, .. } = self.transit.clone();
        let handover = Handover { id: self.id.clone(), epoch, peer, step };
        match self.home().submit(Txn { preconditions, ..handover.txn(self.services.clock.wall_ms()) }).await? {
            Outcome::Done { .. } => Ok(()),
            Outcome::Refused(refusal @ (Refusal::Changed { .. } | Refusal::NotEmpty { .. })) => {
                Err(Halt::Wait(refusal.to_string()))
            }
            Outcome::Refused(refusal) => Err(Halt::Refused(refusal.to_string())),
        }
    }
}
