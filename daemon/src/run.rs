//! `hansed run`: the life cycle of one daemon, from its configuration to its last task.
//!
//! It starts bottom-up (lock, sockets, links, group, API) and stops in reverse: first the tasks that create new work,
//! then the group, while Raft messages are still served, and the links last.

mod audit_log;
pub(crate) mod check;
mod memory_parts;
mod restart;

use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::limits::{ConnectionLimits, SHUTDOWN_TIMEOUT};
use hanse_api_server::api::Api;
use hanse_api_server::audit::Audit;
use hanse_base::clock::{Clock, SystemClock};
use hanse_base::id::GroupId;
use hanse_base::pulse::Pulse;
use hanse_base::random::{Random, SystemRandom};
use hanse_raft::config::GroupConfig;
use hanse_raft::error::{Failure, StartError};
use hanse_raft::group::{Environment, Group};
use hanse_raft::status::DiskCondition;
use hanse_store::home::Home;
use hanse_store::txn::Txn;
use hanse_sync::error::MeshError;
use hanse_sync::limit::Limits as MeshLimits;
use hanse_sync::mesh::{Incoming, Mesh, MeshConfig};
use hanse_sync::net::MeshNet;
use hanse_sync::peer::Peer;
use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, UnixListener};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::admin::overview::Overview;
use crate::admin::socket;
use crate::config::{Config, Member, group_of};
use crate::keys::credentials::{Credentials, CredentialsState};
use crate::keys::key_files::{self, KeyError};
use crate::keys::pki::PkiError;
use crate::keys::renewal::{Renewal, RenewalState, renew_at_start};
use crate::keys::serving::{Serving, ServingState};
use crate::members::join::JoinServer;
use crate::members::own_address::OwnAddress;
use crate::members::reconciler::DirectoryUpdater;
use crate::node::{Dependencies, Node, Stops, Tasks};
use crate::peers::fence::Restart;
use crate::peers::region_removal::RegionRemoval;
use crate::process::disk_space::{self, Reserve, Space};
use crate::process::lock::{LockError, ProcessLock};
use crate::process::memory::Gauge;
use crate::process::notify::{Progress, notify, ready};
use crate::process::privacy;
use crate::process::tasks::SpawnBoxed;
use crate::process::watchdog::{BEAT_EVERY, Watchdog, Watched};
use crate::replica::divergence::{self, Diverged};
use crate::replica::drill::{self, UnmarkedDrill};
use crate::replica::encrypted_disk::{EncryptedDisk, EncryptionError};
use crate::replica::first_start::{self, FoundingError};
use crate::replica::home::{GroupHome, StoreMachine};
use crate::replica::lineage::{self, LineageError};
use crate::replica::log_position::{self, PositionError};
use crate::replica::memory_guard::{GuardedMachine, MemoryGuard};
use crate::replica::notice::{Notice, Trust};
use crate::replica::succession::{is_following, own_notice};
use crate::replica::swap::{self, SwapError};

/// The reason why a daemon did not start, or stopped with an error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// The same daemon is already running, or its lock file is unusable.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The keys of the disk cannot be read, or do not open a file.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// A key, certificate or token file cannot be used.
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// This daemon's certificate cannot be renewed, or a credential file is unusable.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The API's address cannot be listened on.
    #[error("the API cannot listen on {address}: {source}: stop what listens there, or change api.listen")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// The admin socket cannot be created.
    #[error("the admin socket {path} cannot be made: {source}: correct admin_socket", path = path.display())]
    Admin {
        /// Its path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The links cannot start.
    #[error(transparent)]
    Mesh(#[from] MeshError),
    /// The group cannot start.
    #[error(transparent)]
    Group(#[from] StartError),
    /// The lineage of the data cannot be determined.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// The daemon has lost its disk, or its log directory cannot be read.
    #[error(transparent)]
    Founding(#[from] FoundingError),
    /// The recorded log position cannot be read, so a rollback would go undetected.
    #[error(transparent)]
    Position(#[from] PositionError),
    /// An interrupted replacement of the data cannot be finished.
    #[error(transparent)]
    Swap(#[from] SwapError),
    /// The replica's history has diverged from its group's.
    #[error(transparent)]
    Diverged(#[from] Diverged),
    /// The data of a drill has lost its mark.
    #[error(transparent)]
    Drill(#[from] UnmarkedDrill),
    /// A basic operating system resource, such as a thread or a signal handler, is unavailable.
    #[error("the daemon cannot start: {0}")]
    System(#[from] io::Error),
    /// The group has failed permanently.
    #[error("the group has stopped: {0} (look at the log before the daemon is started again)")]
    Failed(Failure),
    /// The shutdown timed out.
    #[error("not everything had ended after {} s: a disk that does not answer, perhaps; what was acknowledged is durable", STOP_MAX.as_secs())]
    Late,
    /// A second signal interrupted the graceful shutdown.
    #[error("stopped in a hurry: a second signal came before everything had ended")]
    Hurried,
}

/// Runs a daemon until a signal, the end of the standard input (if `stop_with_stdin`), or a fatal error.
///
/// # Errors
/// A [`RunError`] if the start fails, the group fails, or the shutdown times out or is interrupted.
pub(crate) async fn run(config: Config, stop_with_stdin: bool) -> Result<(), RunError> {
    let mut stops = Signals::new(stop_with_stdin)?;
    let alive = restart::KeepAlive::after_restart();
    let _lock = ProcessLock::take(&config.pid_file)?;
    swap::resume(&config.data)?;
    let config = drill::isolated(config)?;
    let notice = own_notice(&config)?;
    let config = Arc::new(match &notice {
        Some(notice) => notice.apply_url(config),
        None => config,
    });
    privacy::repair(&config);
    divergence::check(&config.data)?;
    let mut daemon = tokio::select! {
        started = starting(Daemon::start(Arc::clone(&config), notice)) => started?,
        // The start may wait indefinitely for other daemons or for disk space. Nothing depends on this daemon yet.
        reason = stops.next() => {
            notify(Progress::Stopping);
            tracing::info!(reason, "stopped before it had started");
            return Ok(());
        }
    };
    let watchdog = Watchdog::start(std::mem::take(&mut daemon.watched))?;
    drop(alive);
    let mut telling = JoinSet::new();
    telling.spawn_boxed(ready());
    let (mut failure, mut restart) = (daemon.group.failure(), daemon.restart.clone());
    let ended = tokio::select! {
        reason = stops.next() => Ok(reason),
        Some(reason) = async { restart.wait_for(Option::is_some).await.ok()?.clone() } => {
            let _alive = restart::KeepAlive::start();
            drop(watchdog);
            timeout(STOP_MAX, daemon.stop()).await.map_err(|_elapsed| RunError::Late)?;
            restart::replace_data(&config, reason).await?;
            // A request to stop would not outlive the new start.
            return if timeout(Duration::from_millis(1), stops.next()).await.is_ok() { Ok(()) } else { Err(restart::execute().into()) };
        }
        failed = failure.wait_for(Option::is_some) => match failed.as_deref() {
            Ok(Some(failure)) => {
                divergence::note(&daemon.data, failure);
                Err(RunError::Failed(failure.clone()))
            }
            Ok(None) | Err(_) => Ok("the group has ended"),
        },
    };
    let reason = match ended {
        Ok(reason) => reason,
        Err(error) => {
            // The state can no longer be trusted, so stop serving it at once.
            return Err(error);
        }
    };
    tracing::info!(reason, "stopping");
    telling.shutdown().await;
    notify(Progress::Stopping);
    // The loops now end one after another; any that does not end in time is aborted below.
    drop(watchdog);
    tokio::select! {
        () = daemon.stop() => Ok(()),
        _ = stops.next() => Err(RunError::Hurried),
        () = tokio::time::sleep(STOP_MAX) => Err(RunError::Late),
    }
}

/// Extends the service manager's start timeout every few seconds, because a long log takes time to read.
async fn starting<T>(start: impl Future<Output = T>) -> T {
    let mut start = std::pin::pin!(start);
    loop {
        tokio::select! {
            started = &mut start => return started,
            () = tokio::time::sleep(START_STEP) => notify(Progress::Starting(START_STEP * 6, "starting")),
        }
    }
}

/// The running components and tasks of a daemon.
struct Daemon {
    data: PathBuf,
    home: Arc<dyn Home>,
    api: Arc<Api>,
    group: Group,
    mesh: Mesh,
    restart: watch::Receiver<Option<Restart>>,
    /// Stops the tasks that create new work.
    stop_work: watch::Sender<bool>,
    work: JoinSet<()>,
    /// Stops the tasks that other daemons depend on until the group has stopped.
    stop_peers: watch::Sender<bool>,
    peers: JoinSet<()>,
    /// The loops that must beat.
    watched: Vec<Watched>,
    /// Tasks that beat for components that cannot do so themselves; dropped with the daemon.
    _beats: JoinSet<()>,
}

/// The components that a process has besides its node.
struct Process {
    mesh: Mesh,
    incoming: mpsc::Receiver<Incoming>,
    sockets: Sockets,
    serving: Serving,
    credentials: Credentials,
    audit: Option<Arc<Audit>>,
    renewal: RenewalState,
    space: Space,
    reserve: Reserve,
    gauge: Arc<Gauge>,
    guard: Arc<MemoryGuard>,
}

/// Sockets opened before the group starts, so that a daemon that cannot serve fails before it takes part.
struct Sockets {
    api: TcpListener,
    tls: watch::Receiver<Arc<rustls::ServerConfig>>,
    admin: UnixListener,
}

impl Daemon {
    async fn start(config: Arc<Config>, notice: Option<Notice>) -> Result<Self, RunError> {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let random: Arc<dyn Random> = Arc::new(SystemRandom);
        let clients = key_files::client_verifier(&config)?;
        let root_ca = key_files::root_ca(&config)?;
        let authenticator = key_files::authenticator(&config, Arc::clone(&clients))?;
        let unloaded = CredentialsState::default();
        let credentials = Credentials::load(&config, &authenticator, Arc::clone(&unloaded))?;
        let audit = config.audit.as_ref().map(audit_log::open).transpose()?;
        let (renewal, certificate) = (RenewalState::default(), ServingState::default());
        let (serving, tls) = Serving::start(Arc::clone(&config), clients, certificate.clone())?;
        let sockets = open_sockets(&config, tls).await?;
        renew_at_start(&config)?;
        let (mesh, mut incoming) = Mesh::start(mesh_config(&config)?).await?;
        let admin = &sockets.admin;
        let replica = replica_config(&config, notice.as_ref())?;
        // A follower has never voted in its new lineage. Afterwards the recorded position guards its log.
        if !notice.as_ref().is_some_and(|notice| is_following(&config, notice, &replica.group)) {
            let cleared = first_start::clear(&config, &mesh, &mut incoming);
            socket::while_starting(admin, "waits for the other daemons of its region", cleared).await?;
        }
        let environment = Environment {
            disk: Arc::new(open_disk(&config, admin).await?),
            net: Arc::new(MeshNet::new(mesh.clone())),
            clock: Arc::clone(&clock),
            random: Arc::clone(&random),
        };
        let space = Space::default();
        let reserve = Reserve { directory: config.data.clone(), bytes: config.disk_reserve_bytes };
        let gauge = Arc::new(Gauge::new(config.memory_bytes));
        memory_parts::divide(gauge.memory().limit);
        let (group, home, guard) = start_group(&config, replica, environment, &space, &reserve, &gauge, admin).await?;
        drill::expect_isolated(&config, &home.read_local())?;
        first_start::note(&config);

        let node = Node::new(Dependencies {
            trust: Trust::Roots(key_files::roots(&config)?),
            notice,
            config,
            expiry_clock: Arc::clone(&clock),
            clock,
            random,
            group,
            home,
            links: Arc::new(mesh.clone()),
            authenticator,
            root_ca: Some(Arc::from(root_ca)),
            renewal: renewal.clone(),
            serving: certificate,
            credentials: unloaded,
            space: space.clone(),
        });
        if let Some(audit) = &audit {
            node.api.set_audit(Arc::clone(audit));
        }
        Ok(Self::spawn(
            &node,
            Process { mesh, incoming, sockets, serving, credentials, audit, renewal, space, reserve, gauge, guard },
        ))
    }

    /// Starts the node and the process's own tasks.
    fn spawn(node: &Node, process: Process) -> Self {
        let Process { mesh, incoming, sockets, serving, credentials, audit, renewal, space, reserve, gauge, guard } =
            process;
        let (stop_work, stop) = watch::channel(false);
        let (stop_peers, peers_stop) = watch::channel(false);
        let Node { config, random, group, api, overview, .. } = node;
        // Before any request is served. A drill may read the backup of a removed region.
        let removal =
            (!config.is_drill).then(|| RegionRemoval::new(Arc::clone(node.forwarding.fence()), Arc::clone(api)));
        let Tasks { mut work, mut peers } =
            node.start(incoming, &Stops { work: stop.clone(), peers: peers_stop.clone() });
        let renewal =
            Renewal { config: Arc::clone(config), mesh: mesh.clone(), random: Arc::clone(random), state: renewal };
        peers.spawn_boxed(renewal.run(peers_stop.clone()));
        let follow = DirectoryUpdater {
            config: Arc::clone(config),
            group: group.clone(),
            home: Arc::clone(&node.home),
            mesh: mesh.clone(),
            directories: node.forwarding.directories().clone(),
            api: Arc::clone(api),
        };
        if let Some(audit) = audit {
            // It stops after the API, so that it writes the events of the last requests.
            peers.spawn_boxed(audit.run(peers_stop.clone()));
        }
        peers.spawn_boxed(follow.run(peers_stop));
        let limits =
            ConnectionLimits::within(getrlimit(Resource::Nofile).current).within_memory(node.home.memory().limit);
        work.spawn_boxed(Arc::clone(api).serve(sockets.api, sockets.tls, limits, stop.clone()));
        work.spawn_boxed(serving.run(stop.clone()));
        work.spawn_boxed(credentials.run(Arc::clone(api), stop.clone()));
        work.spawn_boxed(Arc::clone(api).check_issuers(stop.clone()));
        let own_address = OwnAddress { config: Arc::clone(config), verbs: Arc::clone(overview.verbs()) };
        work.spawn_boxed(own_address.run(stop.clone()));
        let join_server = JoinServer { verbs: Arc::clone(overview.verbs()), random: Arc::clone(random) };
        if let Some(removal) = removal {
            work.spawn_boxed(removal.run(stop.clone()));
            work.spawn_boxed(join_server.run(mesh.take_joins(), stop.clone()));
        }
        work.spawn_boxed(disk_space::watch(space, reserve, gauge, group.clone(), stop.clone()));
        work.spawn_boxed(guard.run(Arc::clone(&node.home), config.daemon, stop.clone()));
        work.spawn_boxed(log_position::follow(Arc::clone(config), group.clone(), stop.clone()));
        work.spawn_boxed(lineage::announce(config.region.clone(), group.clone(), mesh.clone(), stop.clone()));
        work.spawn_boxed(Arc::clone(&overview.agreement).run(node.forwarding.clone(), Arc::clone(api), stop.clone()));
        let mut beats = JoinSet::new();
        let watched = watched(&mut beats, group, api, overview);
        work.spawn_boxed(socket::serve(
            sockets.admin,
            (Arc::<Overview>::clone(overview), Some(Arc::clone(&node.files))),
            stop,
        ));
        let (data, api, group) = (config.data.clone(), Arc::clone(api), group.clone());
        let restart = node.forwarding.fence().restart.subscribe();
        let home = Arc::clone(&node.home);
        Self { data, home, api, group, mesh, restart, stop_work, work, stop_peers, peers, watched, _beats: beats }
    }

    /// Shuts down gracefully.
    async fn stop(mut self) {
        self.api.close();
        self.stop_work.send_replace(true);
        self.work.spawn_boxed(answered(Arc::clone(&self.api)));
        finish(&mut self.work, "work", WORK_END_MAX).await;
        let status = self.group.status();
        // The process ends or executes itself anew, which frees a large state much faster than its destructors.
        std::mem::forget(self.home.read_local());
        self.group.shutdown().await;
        log_position::note(&self.data, &self.group, &mut None).await;
        if status.voters.len() > 1 {
            tokio::time::sleep(LINGER).await;
        }
        self.stop_peers.send_replace(true);
        finish(&mut self.peers, "peers", PEERS_END_MAX).await;
        self.mesh.shutdown().await;
        tracing::info!("stopped");
    }
}

/// Opens the disk, and converts all files of the group to the current key.
async fn open_disk(config: &Config, admin: &UnixListener) -> Result<EncryptedDisk, RunError> {
    let (disk, data) = (EncryptedDisk::of(config)?, config.data.clone());
    let converted = tokio::task::spawn_blocking(move || disk.convert(&data).map(|()| disk));
    let converted = socket::while_starting(admin, "checks the encryption of its files", converted).await;
    Ok(converted.expect("the conversion does not panic")?)
}

/// The configuration of the replica in the data directory.
fn replica_config(config: &Config, notice: Option<&Notice>) -> Result<GroupConfig, RunError> {
    let mut replica = group_config(config, lineage::read(config)?);
    replica.known_position = log_position::read(config)?;
    replica.is_readable = |command| Txn::readable(command).is_ok();
    if let Some(notice) = notice.filter(|notice| is_following(config, notice, &replica.group)) {
        replica.voters = [notice.statement.member.daemon].into();
    }
    Ok(replica)
}

/// Waits for disk space, replays the log, and returns the region's group and its state.
async fn start_group(
    config: &Config,
    replica: GroupConfig,
    seams: Environment,
    space: &Space,
    reserve: &Reserve,
    gauge: &Arc<Gauge>,
    admin: &UnixListener,
) -> Result<(Group, Arc<dyn Home>, Arc<MemoryGuard>), RunError> {
    socket::while_starting(admin, "waits for room on its disk", disk_space::wait_for_room(space, reserve)).await;
    let machine = hanse_store::machine::Machine::with_limits(group_of(&config.region), memory_parts::history_limits());
    let hub = Arc::clone(machine.hub());
    let guard = Arc::new(MemoryGuard::new(Arc::clone(gauge), Arc::clone(&hub), Arc::clone(&seams.clock)));

    let group = Group::start(replica, GuardedMachine::new(StoreMachine(machine), Arc::clone(&guard)), seams);
    let group = socket::while_starting(admin, "reads its log", group).await?;
    let home = GroupHome::new(group_of(&config.region), group.clone(), hub).within(space.clone(), Arc::clone(&guard));
    Ok((group, Arc::new(home), guard))
}

/// The loops that the watchdog watches, and the tasks that beat for those that cannot themselves.
fn watched(tasks: &mut JoinSet<()>, group: &Group, api: &Api, overview: &Overview) -> Vec<Watched> {
    let (runtime, engine) = (Pulse::default(), Pulse::default());
    let beating = runtime.clone();
    tasks.spawn_boxed(async move {
        loop {
            beating.beat();
            tokio::time::sleep(BEAT_EVERY).await;
        }
    });
    let (asked, answered) = (group.clone(), engine.clone());
    tasks.spawn_boxed(async move {
        while asked.engine_responds().await {
            answered.beat();
            tokio::time::sleep(BEAT_EVERY).await;
        }
    });
    let (disk, failure) = (group.disk(), group.failure());
    // The group reports an engine that waits for its disk, and a failed engine ends the daemon anyway.
    let is_excused = move || *disk.borrow() == DiskCondition::Stalled || failure.borrow().is_some();
    vec![
        Watched::always("the runtime", runtime),
        Watched::always("the group's loop", group.pulse()),
        Watched { name: "the consensus engine", pulse: engine, is_excused: Box::new(is_excused) },
        Watched::always("the API's listener", api.pulse().clone()),
        Watched::always("streams from other daemons", overview.pulse().clone()),
    ]
}

/// Completes when no request is in flight. The listener waits for its own requests, but not for those that other
/// regions have forwarded here.
async fn answered(api: Arc<Api>) {
    while api.at_work().0 > 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn finish(tasks: &mut JoinSet<()>, what: &'static str, within: Duration) {
    let all = async {
        while let Some(ended) = tasks.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, what, "a task failed");
            }
        }
    };
    if timeout(within, all).await.is_err() {
        tracing::warn!(what, "some tasks did not end in time and are cut off");
        tasks.shutdown().await;
    }
}

async fn open_sockets(config: &Config, tls: watch::Receiver<Arc<rustls::ServerConfig>>) -> Result<Sockets, RunError> {
    let address = config.api.listen;
    let api = TcpListener::bind(address).await.map_err(|source| RunError::Listen { address, source })?;
    let path = &config.admin_socket;
    let admin = socket::listen(path).map_err(|source| RunError::Admin { path: path.clone(), source })?;
    Ok(Sockets { api, tls, admin })
}

fn mesh_config(config: &Config) -> Result<MeshConfig, RunError> {
    let peer = |member: &Member| Peer { daemon: member.daemon, region: member.region.clone(), address: member.peers };
    Ok(MeshConfig {
        federation: config.federation.clone(),
        me: peer(config.own()),
        peers: config.members.iter().filter(|member| member.daemon != config.daemon).map(peer).collect(),
        identity: key_files::peer_identity(config)?,
        listen: config.peers.listen,
        limits: MeshLimits::default(),
    })
}

fn group_config(config: &Config, group: GroupId) -> GroupConfig {
    // A daemon that has joined is not a founder: it follows the voters in its configuration until the log names others.
    let is_founder = |member: &&Member| !config.joined || member.daemon != config.daemon;
    let voters = config.voters().filter(is_founder).map(|member| member.daemon).collect();
    let mut group = GroupConfig::new(group, config.daemon, config.data.clone(), voters);
    group.heartbeat_ms = config.raft.heartbeat_ms;
    group.election_ms_min = config.raft.election_ms_min;
    group.election_ms_max = config.raft.election_ms_max;
    group.limits.free_bytes_min = disk_space::floor_bytes(config.disk_reserve_bytes);
    group
}

/// The sources of a request to stop.
struct Signals {
    terminate: tokio::signal::unix::Signal,
    interrupt: tokio::signal::unix::Signal,
    hangup: tokio::signal::unix::Signal,
    parent_gone: watch::Receiver<bool>,
}

impl Signals {
    fn new(stop_with_stdin: bool) -> io::Result<Self> {
        let (gone, parent_gone) = watch::channel(false);
        if stop_with_stdin {
            // A separate thread, because the read cannot be cancelled and must not block the runtime's shutdown.
            std::thread::Builder::new().name("stdin".to_owned()).spawn(move || {
                drop(io::copy(&mut io::stdin().lock().take(u64::MAX), &mut io::sink()));
                gone.send_replace(true);
            })?;
        }
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
            parent_gone,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.hangup.recv() => "SIGHUP",
            // Fires once, so the parent's exit does not count as a second signal. Never fires without
            // `stop_with_stdin`.
            Ok(()) = self.parent_gone.changed() => "hansed up has ended",
        }
    }
}

/// Timeout for the whole graceful shutdown. Longer than the timeouts of requests in flight and of each step.
const STOP_MAX: Duration = Duration::from_secs(30);
/// Interval of the notifications to the service manager during a slow start.
const START_STEP: Duration = Duration::from_secs(10);
/// Timeout for the tasks that create new work to stop. The API finishes or aborts its requests in flight within it.
const WORK_END_MAX: Duration = SHUTDOWN_TIMEOUT.saturating_add(Duration::from_secs(2));
/// Timeout for the tasks that other daemons depend on to stop.
const PEERS_END_MAX: Duration = Duration::from_secs(6);
/// A stopped daemon keeps its links for the duration of an election at the default timing. Followers and other regions
/// send it writes until they learn of the change. They retry a write that is refused, but cannot know the outcome of
/// one whose link closes.
const LINGER: Duration = Duration::from_secs(1);
