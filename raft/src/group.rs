//! The public API of a Raft group whose commands are opaque bytes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::clock::Clock;
use hanse_base::disk::Disk;
use hanse_base::id::{DaemonId, GroupId, LogIndex, Term};
use hanse_base::net::Net;
use hanse_base::pulse::Pulse;
use hanse_base::random::Random;
use hanse_metrics::exposition::Exposition;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt;
use openraft::{Config, LogIdOptionExt, Raft, RaftMetrics, ServerState, SnapshotPolicy};
use openraft_rt::Instant as _;
use tokio::io::AsyncRead;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use crate::config::GroupConfig;
use crate::consensus::{Entry, Kind, LogId, Membership, Payload, Runtime, log_id};
use crate::distance::{self, Distances};
use crate::error::{Failure, ProposeError, ReadError, StartError};
use crate::frame::Request;
use crate::log::{Log, lock};
use crate::machine::{IndexedSnapshot, Machine};
use crate::network::Links;
use crate::propose::{self, Proposal, Proposed};
use crate::read::{self, Waiter};
use crate::replica::{ReadWays, Replica};
use crate::segment::Identity;
use crate::snapshots::Snapshots;
use crate::state::StateMachine;
use crate::status::{DiskCondition, FollowerStatus, GroupStatus, Leadership, LogPosition, Role};
use crate::storage::Storage;
use crate::work::work;
use crate::{disk_watch, maintenance, serve};

/// A group's dependencies on the outside world.
#[derive(Clone)]
pub struct Environment {
    /// Stores the log and snapshots.
    pub disk: Arc<dyn Disk>,
    /// The transport to the other replicas.
    pub net: Arc<dyn Net>,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub random: Arc<dyn Random>,
}

/// A replica of a group. Cheap to clone; all clones are the same replica. It stops when [`Group::shutdown`] is called,
/// or when the last clone is dropped.
#[derive(Clone)]
pub struct Group {
    inner: Arc<Inner>,
}

struct Inner {
    replica: Arc<Replica>,
    proposals: mpsc::Sender<Proposal>,
    reads: mpsc::Sender<Waiter>,
    tasks: std::sync::Mutex<Option<JoinSet<()>>>,
    /// Closes when openraft has dropped the state machine.
    machine_dropped: watch::Receiver<Option<LogId>>,
}

impl Group {
    /// Opens the directory, restores the state and joins the group. Does not wait for a leader.
    ///
    /// # Errors
    /// [`StartError`]: the configuration is invalid, the disk fails, or the directory is damaged, foreign or outdated.
    /// Nothing on disk was changed, except that a torn write was cut off the log.
    pub async fn start(config: GroupConfig, machine: impl Machine, seams: Environment) -> Result<Self, StartError> {
        config.check()?;
        let salt = seams.random.number();
        let opened = open(&config, Box::new(machine), &seams.disk, salt).await?;
        let OpenedGroup { log, snapshots, machine } = opened;
        found(&config, &log).await?;
        let failure = watch::Sender::new(None);
        let published = watch::Sender::new(None);
        let seen = published.subscribe();
        let state = StateMachine::new(machine, snapshots.clone(), published, failure.clone());
        let links = Links {
            net: seams.net.clone(),
            group: config.group.clone(),
            other_group: watch::Sender::new(None),
            daemon: config.daemon,
            append_wait: Duration::from_millis(config.election_ms_max.saturating_mul(3)).max(APPEND_WAIT_MIN),
            heartbeat_wait: Duration::from_millis(config.election_ms_max),
            transfers: watch::Sender::new(()),
            snapshot_idle: config.limits.snapshot_idle,
            held: Arc::default(),
            distances: Arc::new(Distances::new(Duration::from_millis(config.heartbeat_ms))),
        };
        let storage = Storage { log: log.clone(), message_bytes_max: config.limits.message_bytes_max };
        let engine = engine_config(&config)?;
        // The engine's random choices, such as election timeouts, derive from one seed that this crate supplies.
        let starting = Raft::new(config.daemon, Arc::new(engine), links.clone(), storage, state);
        let raft = Runtime::scope(seams.random.number(), links.distances.pace.clone(), starting).await;
        let raft = raft.map_err(|error| StartError::State(error.to_string()))?;
        let replica = Arc::new(Replica {
            forwards: Semaphore::new(config.limits.forwards_in_flight_max),
            config,
            raft,
            links,
            log,
            snapshots,
            published: seen.clone(),
            leadership: watch::Sender::new(Leadership::default()),
            failure,
            disk: watch::Sender::new(DiskCondition::default()),
            heard: std::sync::Mutex::default(),
            entry_times: std::sync::Mutex::default(),
            full: AtomicBool::new(false),
            outvoted: AtomicBool::new(false),
            successor: OnceLock::new(),
            astray: AtomicUsize::new(0),
            read_ways: ReadWays::default(),
            pulse: Pulse::default(),
            closing: watch::Sender::new(false),
            resting: watch::Sender::new(false),
            receiving: tokio::sync::Mutex::new(()),
            clock: seams.clock,
            random: seams.random,
        });
        let group = Self { inner: Arc::new(Inner::start(replica, seen)) };
        group.stand_first().await;
        Ok(group)
    }

    /// Proposes a command. Returns when it is durable on a majority and applied on the leader, which may be another
    /// daemon. Concurrent proposals may be applied in any order.
    ///
    /// # Errors
    /// [`ProposeError`]: after `Unknown` the command may still be applied; after any other variant it never is.
    pub async fn propose(&self, command: Bytes) -> Result<Proposed, ProposeError> {
        let replica = &self.inner.replica;
        let begun = replica.clock.monotonic();
        let proposed = self.execute(command).await;
        replica.log.measures().proposed(replica.clock.monotonic().saturating_sub(begun), &proposed);
        proposed
    }

    async fn execute(&self, command: Bytes) -> Result<Proposed, ProposeError> {
        let bytes_max = self.inner.replica.config.limits.command_bytes_max;
        if command.len() > bytes_max {
            return Err(ProposeError::TooLarge { bytes: command.len(), bytes_max });
        }
        let (response, outcome) = oneshot::channel();
        self.inner.proposals.try_send(Proposal { command, response }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Busy,
            mpsc::error::TrySendError::Closed(_) => ProposeError::ShuttingDown,
        })?;
        let gone = |_gone| ProposeError::Unknown { why: "this replica stopped on the way".to_owned() };
        outcome.await.map_err(gone)?
    }

    /// Waits until this replica has published every write that any replica acknowledged before the call, and returns
    /// the read index. Concurrent callers share one round trip to the leader; a sole voter needs none.
    ///
    /// # Errors
    /// [`ReadError`]: too many reads are waiting, no leader is reachable, the replica does not catch up in time, or it
    /// is shutting down.
    pub async fn read_index(&self) -> Result<LogIndex, ReadError> {
        if self.inner.replica.is_closing() {
            return Err(ReadError::ShuttingDown);
        }
        if let Some(index) = self.inner.replica.sole_read_index() {
            return Ok(index);
        }
        let replica = &self.inner.replica;
        let begun = replica.clock.monotonic();
        let index = self.ask_index().await;
        replica.log.measures().read(replica.clock.monotonic().saturating_sub(begun), &index);
        index
    }

    async fn ask_index(&self) -> Result<LogIndex, ReadError> {
        let (waiter, index) = oneshot::channel();
        self.inner.reads.try_send(waiter).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ReadError::Busy,
            mpsc::error::TrySendError::Closed(_) => ReadError::ShuttingDown,
        })?;
        let index = index.await.map_err(|_gone| ReadError::ShuttingDown)??;
        self.inner.replica.applied(index).await?;
        Ok(index)
    }

    /// Handles a request from another replica and returns the response for the transport to send back. `from` is the
    /// sender as the transport has authenticated it. Never fails: a malformed request gets a refusal as its response.
    ///
    /// The sender need not be in the log's membership, so the transport must admit only daemons that may belong to this
    /// group. A request for another group is refused.
    pub async fn receive_call(&self, from: DaemonId, request: Bytes) -> Bytes {
        serve::call(&self.inner.replica, from, request).await
    }

    /// Receives a leader's snapshot upload. Streams the body to a file.
    pub async fn receive_upload(&self, from: DaemonId, head: Bytes, body: Box<dyn AsyncRead + Send + Unpin>) -> Bytes {
        serve::upload(&self.inner.replica, from, head, body).await
    }

    /// Whether the newest membership that this replica knows, or the committed one, names the daemon.
    #[must_use]
    pub fn names(&self, daemon: DaemonId) -> bool {
        self.inner.replica.is_member(daemon)
    }

    /// The current status of this replica.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        let replica = &self.inner.replica;
        let extent = replica.log.extent();
        let published = *replica.published.borrow();
        let snapshot = replica.snapshots.current();
        let is_led = replica.is_led();
        let leader_heard = lock(&replica.heard).map(|heard| heard.elapsed());
        replica.with_metrics(|metrics| {
            let membership = metrics.membership_config.membership();
            let index = |id: Option<LogId>| id.map(|id| LogIndex(id.index));
            GroupStatus {
                group: replica.config.group.clone(),
                daemon: replica.config.daemon,
                role: role(metrics.state),
                leader: metrics.current_leader,
                is_led,
                leader_heard,
                term: Term(metrics.current_term),
                last_log: index(extent.last),
                last_log_term: extent.last.map(|id| Term(id.leader_id.term)),
                committed: index(metrics.local_committed),
                applied: index(published),
                snapshot: snapshot.as_ref().and_then(|current| index(current.meta.last_log_id)),
                snapshot_bytes: snapshot.as_ref().map_or(0, |current| current.bytes),
                voters: membership.voter_ids().collect(),
                voter_sets: membership.get_joint_config().clone(),
                learners: membership.non_write_voter_ids().collect(),
                followers: followers(metrics, extent.last, replica),
                heartbeat: replica.paced(replica.config.heartbeat_ms),
                log_bytes: extent.disk_bytes,
                disk: *replica.disk.borrow(),
                log_waiting_bytes: replica.log.waiting_bytes() as u64,
            }
        })
    }

    /// The log's durable position; `None` while it is empty. See [`GroupConfig::known_position`].
    #[must_use]
    pub fn log_position(&self) -> Option<LogPosition> {
        self.inner.replica.log.position()
    }

    /// Writes the group's counters and status as metrics.
    pub fn write_metrics(&self, out: &mut Exposition) {
        let replica = &self.inner.replica;
        replica.log.measures().write(out, &self.status(), replica.snapshots.written.value());
    }

    /// Watches the condition of the log's disk.
    #[must_use]
    pub fn disk(&self) -> watch::Receiver<DiskCondition> {
        self.inner.replica.disk.subscribe()
    }

    /// Sets whether the disk is full. While it is, this replica accepts no entries, and leads only if no other can.
    pub fn set_disk_full(&self, is_full: bool) {
        self.inner.replica.full.store(is_full, Ordering::Relaxed);
    }

    /// Notes that a majority holds another state than this replica. Until it restarts, it tells a leader that looks for
    /// a successor not to choose it. It still stands for election, because it may have the longest log.
    pub fn set_outvoted(&self) {
        self.inner.replica.outvoted.store(true, Ordering::Relaxed);
    }

    /// The liveness signal of the group's background loop, for the watchdog.
    #[must_use]
    pub fn pulse(&self) -> Pulse {
        self.inner.replica.pulse.clone()
    }

    /// Returns once the consensus engine has responded to a probe. An engine that is blocked on its disk does not
    /// respond.
    pub async fn engine_responds(&self) -> bool {
        !self.inner.replica.is_closing() && self.inner.replica.raft.with_raft_state(|_state| ()).await.is_ok()
    }

    /// A snapshot of the state once this replica has applied the index, or of the current state after `wait`. `None`
    /// when the group stops, or when another call supersedes this one.
    pub async fn snapshot_at(&self, index: LogIndex, wait: Duration) -> Option<IndexedSnapshot> {
        let (raft, (waiter, mut snapshot)) = (&self.inner.replica.raft, oneshot::channel());
        raft.with_state_machine(move |state| Box::pin(async move { state.desired = Some((index, waiter)) }))
            .await
            .ok()?;
        if let Ok(snapshot) = tokio::time::timeout(wait, &mut snapshot).await {
            return snapshot.ok();
        }
        raft.with_state_machine(|state| Box::pin(async { state.send_snapshot() })).await.ok()?;
        snapshot.await.ok()
    }

    /// Watches the name of the other group that a peer most recently named in a request or a response.
    #[must_use]
    pub fn other_group(&self) -> watch::Receiver<Option<GroupId>> {
        self.inner.replica.links.other_group.subscribe()
    }

    /// Stops serving writes and reads until the daemon restarts, and reports that to every caller. Another group has
    /// replaced this one, so any write that this one acknowledged would be lost.
    pub fn retire(&self, successor: GroupId) {
        let replica = &self.inner.replica;
        let settings = replica.raft.runtime_config();
        settings.elect(false);
        settings.heartbeat(false);
        let successor = replica.successor.get_or_init(|| successor);
        replica.links.spoke_of(Some(successor.clone()));
    }

    /// The group that has replaced this one, if it has retired.
    #[must_use]
    pub fn successor(&self) -> Option<GroupId> {
        self.inner.replica.successor.get().cloned()
    }

    /// Sends this group's name to a daemon. If the daemon belongs to another group, both sides learn that: see
    /// [`Group::other_group`].
    pub async fn introduce(&self, to: DaemonId, wait: Duration) {
        drop(self.inner.replica.links.ask(to, &Request::Ping, wait).await);
    }

    /// Whether the group currently has a leader with a majority, as far as this replica knows. In contrast,
    /// [`Group::leadership`] keeps naming the last leader until there is another.
    #[must_use]
    pub fn is_led(&self) -> bool {
        self.inner.replica.is_led()
    }

    /// Watches the group's leader.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.replica.leadership.subscribe()
    }

    /// Becomes `Some` when the replica has stopped permanently: a failed write or sync, a damaged log, a panic in the
    /// state machine. The daemon must exit with an error. Unacknowledged proposals may or may not have been applied.
    #[must_use]
    pub fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.inner.replica.failure.subscribe()
    }

    /// Triggers a snapshot, regardless of the log's size. [`Group::status`] shows when it is complete.
    pub async fn take_snapshot(&self) {
        // Fails only when the group has stopped; then there is nothing to take.
        drop(self.inner.replica.raft.trigger().snapshot().await);
    }

    /// Shuts down gracefully: transfers leadership if this replica leads and another voter can take over, lets
    /// forwarded proposals finish, then stops. Acknowledged writes are durable in any case.
    ///
    /// On return, all of the group's tasks have ended and its files are closed. The transport should still deliver
    /// pending responses, and may pass in further calls. These are refused, so their senders know that they had no
    /// effect.
    pub async fn shutdown(&self) {
        let replica = &self.inner.replica;
        if replica.failure.borrow().is_none() {
            maintenance::prepare_start(replica).await;
            self.hand_over().await;
            replica.settle().await;
        }
        replica.closing.send_replace(true);
        let tasks = lock(&self.inner.tasks).take();
        if let Some(mut tasks) = tasks {
            while tasks.join_next().await.is_some() {}
        }
        if replica.raft.shutdown().await.is_err() {
            tracing::warn!("the consensus engine did not end cleanly");
        }
        replica.snapshots.stop().await;
        let mut machine = self.inner.machine_dropped.clone();
        while machine.changed().await.is_ok() {}
        replica.log.end().await;
    }

    pub(crate) fn replica(&self) -> &Arc<Replica> {
        &self.inner.replica
    }

    /// A sole voter elects itself at once. Any other voter starts a pre-vote at once, so that a group whose daemons
    /// start together need not wait for an election timeout. The pre-vote does not disturb replicas that have a leader.
    async fn stand_first(&self) {
        let replica = &self.inner.replica;
        // Until the engine first reports its metrics, they show a group without members.
        drop(tokio::time::timeout(FIRST_REPORT_WAIT, self.first_report()).await);
        let is_sole = replica.with_metrics(|metrics| replica.is_sole_voter(metrics));
        let is_voter = self.status().voters.contains(&replica.config.daemon);
        if is_voter && replica.raft.trigger().elect(!is_sole).await.is_err() {
            tracing::warn!("the consensus engine stopped at once");
        }
    }

    /// Waits until the engine's metrics show the members, or the engine has stopped.
    async fn first_report(&self) {
        let mut metrics = self.inner.replica.raft.metrics();
        loop {
            let is_there = {
                let shown = metrics.borrow_watched();
                shown.running_state.is_err() || shown.membership_config.voter_ids().next().is_some()
            };
            if is_there || metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

impl Inner {
    fn start(replica: Arc<Replica>, machine_dropped: watch::Receiver<Option<LogId>>) -> Self {
        let limits = &replica.config.limits;
        let (proposals, proposed) = mpsc::channel(limits.proposals_waiting_max);
        let (reads, waiting) = mpsc::channel(limits.reads_waiting_max);
        let mut tasks = JoinSet::new();
        tasks.spawn(propose::run(replica.clone(), proposed));
        tasks.spawn(read::run(replica.clone(), waiting));
        tasks.spawn(maintenance::follow(replica.clone()));
        tasks.spawn(maintenance::watch_leader(replica.clone()));
        tasks.spawn(disk_watch::run(replica.clone()));
        tasks.spawn(distance::run(replica.clone()));
        Self { replica, proposals, reads, tasks: std::sync::Mutex::new(Some(tasks)), machine_dropped }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.replica.closing.send_replace(true);
        self.replica.log.abandon();
    }
}

/// The opened contents of a group's directory.
pub(crate) struct OpenedGroup {
    pub(crate) log: Log,
    pub(crate) snapshots: Arc<Snapshots>,
    /// The state machine, restored from the snapshot if there is one.
    pub(crate) machine: Box<dyn Machine>,
}

/// Opens the directory. Opens the log first, because it identifies the directory's owner.
pub(crate) async fn open(
    config: &GroupConfig,
    mut machine: Box<dyn Machine>,
    disk: &Arc<dyn Disk>,
    salt: u64,
) -> Result<OpenedGroup, StartError> {
    let (config, on) = (config.clone(), disk.clone());
    let opening = work(&**disk, move || {
        let directory = config.directory.clone();
        on.create_directory(&directory).map_err(|error| StartError::disk("create", &directory, error))?;
        let identity = Identity { group: config.group.clone(), daemon: config.daemon };
        let [salt, ..] = [salt.to_le_bytes()].map(|bytes| [bytes[0], bytes[1], bytes[2], bytes[3]]);
        let beginning = (u32::from_le_bytes(salt), config.known_position);
        let log = Log::open(on.clone(), &directory, identity, &config.limits, beginning)?;
        let snapshots = Snapshots::open(on, &config, &mut *machine)
            .and_then(|snapshots| agree(&directory, &log, &snapshots).map(|()| snapshots))
            .inspect_err(|_error| log.close())?;
        Ok(OpenedGroup { log, snapshots: Arc::new(snapshots), machine })
    });
    opening.await.unwrap_or_else(|panic| Err(StartError::State(panic.to_string())))
}

/// Checks that log and snapshot are consistent: the snapshot must cover every purged entry.
fn agree(directory: &Path, log: &Log, snapshots: &Snapshots) -> Result<(), StartError> {
    let snapshot = snapshots.current().and_then(|current| current.meta.last_log_id);
    let extent = log.extent();
    let damaged = |what: String| {
        let (path, directory) = (directory.to_owned(), directory.to_owned());
        Err(StartError::Damaged { path, offset: 0, what, directory })
    };
    if snapshot.is_some() && log.is_fresh() {
        return damaged("there is a snapshot but no log, so this daemon's votes are lost".to_owned());
    }
    if extent.purged > snapshot {
        let (purged, reaches) = (extent.purged.next_index(), snapshot.next_index());
        return damaged(format!("the log begins with entry {purged}, but the snapshot ends before entry {reaches}"));
    }
    Ok(())
}

/// Writes the first entry of a new group: the membership. It is the same on every founder, so it needs no leader.
async fn found(config: &GroupConfig, log: &Log) -> Result<(), StartError> {
    if !log.is_fresh() || !config.voters.contains(&config.daemon) {
        return Ok(());
    }
    let membership = Membership::new(vec![config.voters.clone()], config.voters.clone());
    let membership = membership.map_err(|error| StartError::Configuration(error.to_string()))?;
    let entry = Entry { log_id: log_id(0, 0), payload: Payload::Membership(membership) };
    let (done, durable) = Kind::oneshot();
    let written = async {
        log.append(std::iter::once(entry), IOFlushed::signal(done)).await?;
        durable.await.unwrap_or_else(|_gone| Err(std::io::Error::other("the log has stopped")))
    };
    written.await.map_err(|error| StartError::disk("write the log in", &config.directory, error))
}

fn engine_config(config: &GroupConfig) -> Result<Config, StartError> {
    let engine = Config {
        cluster_name: config.group.to_string(),
        heartbeat_interval: config.heartbeat_ms,
        election_timeout_min: config.election_ms_min,
        election_timeout_max: config.election_ms_max,
        // `maintenance` triggers snapshots and purges, because it counts bytes instead of entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: 1024,
        api_channel_size: Some(4096),
        notification_channel_size: Some(4096),
        enable_pre_vote: Some(true),
        // A restarted leader may have lost entries that it had sent but not synced. If it kept leading in the same
        // term, it would reuse their indexes and term for other entries.
        enable_leader_restore: Some(false),
        broadcast_submitted_on_append: Some(true),
        // A leader that gets no responses from a majority periodically goes silent for this long, so that followers who
        // hear it but cannot reach it elect another. Twice the maximum election timeout covers the lease and one random
        // timeout.
        quorum_loss_probe_interval: Some(config.election_ms_max.saturating_mul(2)),
        // A link that is down fails at once, so early retries are cheap.
        backoff: Some("20ms 50ms ...200ms".to_owned()),
        ..Config::default()
    };
    engine.validate().map_err(|error| StartError::Configuration(error.to_string()))
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Stopped,
    }
}

fn followers(
    metrics: &RaftMetrics<Kind>,
    last: Option<LogId>,
    replica: &Replica,
) -> BTreeMap<DaemonId, FollowerStatus> {
    let (here, live_max) = (replica.config.daemon, replica.paced(2 * replica.config.election_ms_max));
    let followers = metrics.replication.iter().flatten().filter(|(daemon, _)| **daemon != here);
    let heard = |daemon: &DaemonId| metrics.heartbeat.as_ref()?.get(daemon).copied().flatten();
    let status = |daemon: &DaemonId, matched: Option<LogId>| {
        let heard = heard(daemon).map(|heard| heard.elapsed());
        // `heard` counts from the request, and the next one waits for its response.
        let live_max = live_max + 2 * replica.links.round_trip(*daemon);
        let lag = last.next_index().saturating_sub(matched.next_index());
        let lag_age = (lag > 0).then(|| lock(&replica.entry_times).age_after(matched.map(|id| id.index)));
        FollowerStatus {
            matched: matched.map(|id| LogIndex(id.index)),
            lag,
            lag_age: lag_age.unwrap_or_default(),
            heard,
            is_live: heard.is_some_and(|heard| heard <= live_max),
        }
    };
    followers.map(|(daemon, matched)| (*daemon, status(daemon, *matched))).collect()
}

/// The minimum timeout for an append. Batches may be large and disks slow, and a follower that is still writing should
/// not get them again. The timeout is never shorter than an election: appends count as heartbeats, so a leader that
/// gets no responses must not repeat them sooner.
const APPEND_WAIT_MIN: Duration = Duration::from_millis(800);
/// The engine reports within milliseconds of its start. A replica that is not yet a member never reports members, and
/// should not wait long.
const FIRST_REPORT_WAIT: Duration = Duration::from_millis(500);
