//! The state that all tasks of a running group share, and the queries on it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, LogIndex, Term};
use hanse_base::pulse::Pulse;
use hanse_base::random::Random;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{LogIdOptionExt, Raft, RaftMetrics, ServerState};
use openraft_rt::Instant as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout, timeout_at};

use crate::config::GroupConfig;
use crate::consensus::{Commands, Kind, LogId, Outcomes, Vote};
use crate::entry_times::EntryTimes;
use crate::error::{Failure, ProposeError, ReadError};
use crate::log::{Log, lock};
use crate::network::Links;
use crate::snapshots::Snapshots;
use crate::state::StateMachine;
use crate::status::{DiskCondition, Leadership};

/// While large entries cross a slow link, a write waits up to this many times `outcome_wait`.
pub(crate) const OUTCOME_WAITS_MAX: u32 = 5;

/// A running replica.
pub(crate) struct Replica {
    pub(crate) config: GroupConfig,
    pub(crate) raft: Raft<Kind, StateMachine>,
    pub(crate) links: Links,
    pub(crate) log: Log,
    pub(crate) snapshots: Arc<Snapshots>,
    /// The last applied entry that is visible to readers.
    pub(crate) published: watch::Receiver<Option<LogId>>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) failure: watch::Sender<Option<Failure>>,
    /// Set once, when the replica stops.
    pub(crate) closing: watch::Sender<bool>,
    /// Whether this replica is its group's only member and leads it, so that it needs no heartbeats.
    pub(crate) resting: watch::Sender<bool>,
    /// The disk's condition; see [`crate::disk_watch`].
    pub(crate) disk: watch::Sender<DiskCondition>,
    /// The time of the last contact with a leader.
    pub(crate) heard: Mutex<Option<Instant>>,
    pub(crate) entry_times: Mutex<EntryTimes>,
    /// Whether the daemon has reported the disk as full.
    pub(crate) full: AtomicBool,
    /// Whether the daemon has reported that a majority holds another state than this replica.
    pub(crate) outvoted: AtomicBool,
    /// The group that has replaced this one. Once it is set, the replica serves neither writes nor reads.
    pub(crate) successor: std::sync::OnceLock<hanse_base::id::GroupId>,
    /// Counts the attempts that reached a non-leader while this replica's disk was stalled. Selects the next voter to
    /// try.
    pub(crate) astray: AtomicUsize,
    pub(crate) read_ways: ReadWays,
    /// Beats while the disk watch loop runs.
    pub(crate) pulse: Pulse,
    pub(crate) forwards: Semaphore,
    /// Held while a snapshot is received.
    pub(crate) receiving: tokio::sync::Mutex<()>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: Arc<dyn Random>,
}

/// Hints for choosing the cheapest way to get a read index.
#[derive(Default)]
pub(crate) struct ReadWays {
    /// A round-robin counter that selects the witness among the other voters.
    pub(crate) witness: AtomicUsize,
    /// The term whose leader does not know `Request::WitnessedReadIndex`.
    pub(crate) term_of_older_leader: AtomicU64,
    /// For `Mutant::WallClockLease` only.
    pub(crate) lease_end_ms: AtomicU64,
}

/// The location of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Here,
    There(DaemonId),
    Nowhere,
}

/// The result of one write attempt.
#[derive(Debug)]
pub(crate) enum Attempt {
    /// It was applied.
    Done { index: u64, outcomes: Vec<bytes::Bytes> },
    /// It certainly was not and will not be applied: try again.
    Again,
    /// It may have been or may be applied.
    Unknown(String),
}

impl Replica {
    pub(crate) fn with_metrics<T>(&self, ask: impl FnOnce(&RaftMetrics<Kind>) -> T) -> T {
        ask(&self.raft.metrics().borrow_watched())
    }

    /// The real length of a configured time.
    pub(crate) fn paced(&self, configured_ms: u64) -> Duration {
        self.links.distances.pace.stretch(Duration::from_millis(configured_ms))
    }

    pub(crate) fn route(&self) -> Route {
        let here = self.config.daemon;
        let condition = *self.disk.borrow();
        self.with_metrics(|metrics| {
            if condition == DiskCondition::Stalled && !self.is_sole_voter(metrics) {
                return self.detour(metrics);
            }
            match (metrics.state, metrics.current_leader) {
                (ServerState::Leader, _) => Route::Here,
                (_, Some(leader)) if leader != here => Route::There(leader),
                _ => Route::Nowhere,
            }
        })
    }

    /// The route of a stalled replica, which cannot lead and may be the last to learn the new leader: first the last
    /// known leader, then each other voter in turn.
    fn detour(&self, metrics: &RaftMetrics<Kind>) -> Route {
        let mut others: Vec<DaemonId> =
            metrics.membership_config.voter_ids().filter(|voter| *voter != self.config.daemon).collect();
        others.sort_by_key(|voter| Some(*voter) != metrics.current_leader);
        let at = self.astray.load(Ordering::Relaxed) % others.len().max(1);
        others.get(at).map_or(Route::Nowhere, |voter| Route::There(*voter))
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.successor.get().is_some()
    }

    /// Records that the last route did not reach a working leader.
    pub(crate) fn went_astray(&self) {
        if *self.disk.borrow() == DiskCondition::Stalled {
            self.astray.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// The reason why a write cannot even be attempted: the local disk is stalled or full, and no other replica can
    /// take the write.
    pub(crate) fn hindrance(&self) -> Option<ProposeError> {
        let condition = *self.disk.borrow();
        let is_sole = || self.with_metrics(|metrics| self.is_sole_voter(metrics));
        match condition {
            DiskCondition::Stalled if is_sole() => Some(ProposeError::DiskStalled),
            DiskCondition::Full if self.route() == Route::Here => Some(ProposeError::DiskFull),
            DiskCondition::Working | DiskCondition::Stalled | DiskCondition::Full => None,
        }
    }

    /// The current leadership, read from openraft.
    pub(crate) fn leadership_now(&self) -> Leadership {
        self.with_metrics(|metrics| Leadership { leader: metrics.current_leader, term: Term(metrics.current_term) })
    }

    /// Records contact with the leader of this vote, unless the replica knows a newer vote.
    pub(crate) fn hear(&self, vote: Vote) {
        if self.with_metrics(|metrics| vote >= metrics.vote) {
            *lock(&self.heard) = Some(Instant::now());
        }
    }

    /// Whether the group has a leader that a majority follows, as far as this replica knows. The engine reports the
    /// last leader until there is another, which never happens without a majority. So a remote leader counts only while
    /// it is in contact, and this replica only while a majority responds to it.
    pub(crate) fn is_led(&self) -> bool {
        let bound = self.links.distances.pace.stretch(self.config.silence_bound());
        let heard = *lock(&self.heard);
        self.with_metrics(|metrics| {
            let answered = metrics.last_quorum_acked.map(|answered| answered.elapsed());
            let mut signs = answered.into_iter().chain(heard.map(|heard| heard.elapsed()));
            // A sole voter has no contact with other voters.
            let is_alone = metrics.state == ServerState::Leader && self.is_sole_voter(metrics);
            metrics.current_leader.is_some() && (is_alone || signs.any(|silence| silence <= bound))
        })
    }

    /// Whether the newest or the committed membership names the daemon.
    pub(crate) fn is_member(&self, daemon: DaemonId) -> bool {
        self.with_metrics(|metrics| {
            metrics.membership_config.membership().get_node(&daemon).is_some()
                || metrics.committed_membership_config.membership().get_node(&daemon).is_some()
        })
    }

    /// Whether this replica is the only voter.
    pub(crate) fn is_sole_voter(&self, metrics: &RaftMetrics<Kind>) -> bool {
        let only = |voters: &BTreeSet<DaemonId>| voters.len() == 1 && voters.contains(&self.config.daemon);
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.len() == 1 && sets.iter().all(only)
    }

    /// Pauses the engine's timer while this replica is its group's only member and leads it, so that an idle daemon
    /// sleeps. Resumes the timer as soon as there is another member.
    pub(crate) fn rest_or_wake(&self) {
        let rests = self.with_metrics(|metrics| {
            metrics.state == ServerState::Leader
                && self.is_sole_voter(metrics)
                && metrics.membership_config.membership().non_write_voter_ids().next().is_none()
        });
        if self.resting.send_if_modified(|resting| std::mem::replace(resting, rests) != rests) {
            self.raft.runtime_config().tick(!rests);
        }
    }

    /// The read index of a sole voter, which needs no round. Once such a leader has applied an entry of its own term,
    /// it has applied everything that it ever acknowledged.
    pub(crate) fn sole_read_index(&self) -> Option<LogIndex> {
        let published = *self.published.borrow();
        let is_ready = self.with_metrics(|metrics| {
            !self.is_retired()
                && metrics.state == ServerState::Leader
                && self.is_sole_voter(metrics)
                && published.is_some_and(|id| id.leader_id.term == metrics.current_term)
        });
        published.filter(|_id| is_ready).map(|id| LogIndex(id.index))
    }

    /// Writes as the leader and waits until the entry is applied.
    pub(crate) async fn write(&self, commands: Commands) -> Attempt {
        if self.is_closing() || self.is_retired() {
            return Attempt::Again;
        }
        if self.hindrance().is_some() {
            return Attempt::Again;
        }
        let write = self.unless_closing(self.within_outcome_wait(self.raft.client_write(commands)));
        let write = tokio::select! {
            write = write => write,
            () = self.given_up() => {
                return Attempt::Unknown("the leader's disk does not answer, and another replica may lead".to_owned());
            }
        };
        let Some(write) = write else { return Attempt::Unknown("this replica stopped on the way".to_owned()) };
        match write {
            Ok(Ok(response)) => {
                let Outcomes(outcomes) = response.data;
                Attempt::Done { index: response.log_id.index, outcomes }
            }
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Attempt::Again,
            Ok(Err(error)) => Attempt::Unknown(error.to_string()),
            Err(waited) => Attempt::Unknown(format!("not applied within {} ms", waited.as_millis())),
        }
    }

    /// Waits for a write, and longer while large entries are on their way. The error is the time that it has waited.
    async fn within_outcome_wait<T>(&self, write: impl Future<Output = T>) -> Result<T, Duration> {
        let (mut write, wait) = (std::pin::pin!(write), self.config.limits.outcome_wait);
        let mut waits = 0;
        loop {
            if let Ok(outcome) = timeout(wait, &mut write).await {
                return Ok(outcome);
            }
            waits += 1;
            if waits == OUTCOME_WAITS_MAX || !self.links.is_transferring() {
                return Err(wait * waits);
            }
        }
    }

    /// Returns some time after this replica has stepped down because of a stalled disk. In-flight writes that have no
    /// outcome by then will not get one here.
    async fn given_up(&self) {
        let mut disk = self.disk.subscribe();
        loop {
            // An error means that the replica is gone.
            drop(disk.wait_for(|condition| *condition == DiskCondition::Stalled).await);
            tokio::time::sleep(self.links.append_wait).await;
            let is_sole = self.with_metrics(|metrics| self.is_sole_voter(metrics));
            if *disk.borrow() == DiskCondition::Stalled && !is_sole {
                return;
            }
        }
    }

    /// Drains forwarded batches: waits until all have their responses, and accepts no more. Gives up after a timeout,
    /// because an entry that no majority accepts never gets a response. A change of leader does not matter: an entry
    /// that this replica wrote gets its response when it is applied.
    pub(crate) async fn settle(&self) {
        let all = u32::try_from(self.config.limits.forwards_in_flight_max).unwrap_or(u32::MAX);
        match timeout(self.links.append_wait, self.forwards.acquire_many(all)).await {
            Ok(Ok(places)) => places.forget(),
            Ok(Err(_closed)) => {}
            Err(_elapsed) => tracing::info!("forwarded commands are left without an answer"),
        }
    }

    /// Runs `work`, and cancels it a grace period after the replica starts to shut down.
    pub(crate) async fn unless_closing<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut closing = self.closing.subscribe();
        let grace = self.links.append_wait;
        tokio::select! {
            done = work => Some(done),
            () = async {
                // An error means that the replica is gone.
                drop(closing.wait_for(|closing| *closing).await);
                tokio::time::sleep(grace).await;
            } => None,
        }
    }

    /// Waits until readers see the index.
    pub(crate) async fn applied(&self, index: LogIndex) -> Result<(), ReadError> {
        let mut published = self.published.clone();
        if published.borrow().next_index() > index.0 {
            return Ok(());
        }
        let mut closing = self.closing.subscribe();
        let wait = self.config.limits.outcome_wait;
        tokio::select! {
            seen = published.wait_for(|seen| seen.next_index() > index.0) => {
                seen.map(|_seen| ()).map_err(|_stopped| ReadError::ShuttingDown)
            }
            _ = closing.wait_for(|closing| *closing) => Err(ReadError::ShuttingDown),
            () = tokio::time::sleep(wait) => Err(ReadError::Behind { waited: wait }),
        }
    }

    /// Waits briefly, or until the leadership changes. Returns false when the deadline has passed or the replica stops.
    pub(crate) async fn may_retry(&self, known: &mut watch::Receiver<Leadership>, deadline: Instant) -> bool {
        let pause = Duration::from_millis(self.config.heartbeat_ms.div_ceil(2));
        let mut closing = self.closing.subscribe();
        let waited = timeout_at(deadline, async {
            tokio::select! {
                _ = closing.wait_for(|closing| *closing) => false,
                changed = known.changed() => changed.is_ok(),
                () = tokio::time::sleep(pause) => true,
            }
        });
        waited.await.unwrap_or(false)
    }

    /// Marks the replica as permanently failed, unless it is shutting down or has already failed.
    pub(crate) fn fail(&self, failure: Failure) {
        if !self.is_closing() {
            self.failure.send_if_modified(|known| known.is_none() && known.replace(failure).is_none());
        }
    }

    pub(crate) fn is_closing(&self) -> bool {
        *self.closing.borrow()
    }
}
