//! `hansed run`: one daemon, from its configuration to its last task.
//!
//! It starts from the ground up (lock, sockets, links, group, API) and stops the other way round: first what makes new
//! work ends, then the group, while Raft is still heard, and the links last.

mod audit_log;
pub(crate) mod check;

use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::limits::{ConnectionLimits, SHUTDOWN_PATIENCE};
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
use crate::members::admission::JoinServer;
use crate::members::own_address::OwnAddress;
use crate::members::reconciler::Follow;
use crate::node::{Ground, Node, Stops, Tasks};
use crate::process::disk_space::{self, Reserve, Space};
use crate::process::lock::{LockError, ProcessLock};
use crate::process::notify::{Progress, notify, ready};
use crate::process::privacy;
use crate::process::tasks::SpawnBoxed;
use crate::process::watchdog::{BEAT_EVERY, Watchdog, Watched};
use crate::replica::divergence::{self, Diverged};
use crate::replica::encrypted_disk::{EncryptedDisk, EncryptionError};
use crate::replica::first_start::{self, FoundingError};
use crate::replica::home::{GroupHome, StoreMachine};
use crate::replica::lineage::{self, LineageError};
use crate::replica::log_position::{self, PositionError};

/// Why a daemon did not start, or did not go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// The same daemon runs already, or it cannot be told whether it does.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The keys of the disk cannot be read, or do not open a file.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// A key, certificate or token file cannot be used.
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// The own certificate cannot be renewed, or a file of credentials cannot be used.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The API's address cannot be listened on.
    #[error("the API cannot listen on {address}: {source}: stop what listens there, or change api.listen")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// What the system says.
        source: io::Error,
    },
    /// The admin socket cannot be made.
    #[error("the admin socket {path} cannot be made: {source}: correct admin_socket", path = path.display())]
    Admin {
        /// Its path.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The links cannot start.
    #[error(transparent)]
    Mesh(#[from] MeshError),
    /// The group cannot start.
    #[error(transparent)]
    Group(#[from] StartError),
    /// It cannot be told which lineage of its region the data belongs to.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// It has lost its disk.
    #[error(transparent)]
    Founding(#[from] FoundingError),
    /// It cannot be told whether its disk holds the newest log that it had.
    #[error(transparent)]
    Position(#[from] PositionError),
    /// It holds another history than its group.
    #[error(transparent)]
    Diverged(#[from] Diverged),
    /// The system refuses something that every process needs.
    #[error("the daemon cannot start: {0}")]
    System(#[from] io::Error),
    /// The group has stopped for good.
    #[error("the group has stopped: {0} (look at the log before the daemon is started again)")]
    Failed(Failure),
    /// It did not stop in time.
    #[error("not everything had ended after {} s: a disk that does not answer, perhaps; what was acknowledged is durable", STOP_MAX.as_secs())]
    Late,
    /// It did not stop in order.
    #[error("stopped in a hurry: a second signal came before everything had ended")]
    Hurried,
}

/// Runs a daemon until a signal, the end of the standard input (where asked for), or a fatal error.
///
/// # Errors
/// See [`RunError`].
pub(crate) async fn run(config: Config, stop_with_stdin: bool) -> Result<(), RunError> {
    let config = Arc::new(config);
    let mut stops = Signals::new(stop_with_stdin)?;
    let _lock = ProcessLock::take(&config.pid_file)?;
    privacy::repair(&config);
    divergence::check(&config.data)?;
    let mut daemon = tokio::select! {
        started = starting(Daemon::start(config)) => started?,
        // It may wait for others, or for room on its disk, as long as it likes: nobody depends on it yet.
        reason = stops.next() => {
            notify(Progress::Stopping);
            tracing::info!(reason, "stopped before it had started");
            return Ok(());
        }
    };
    let watchdog = Watchdog::start(std::mem::take(&mut daemon.watched))?;
    let mut telling = JoinSet::new();
    telling.spawn_boxed(ready());
    let mut failure = daemon.group.failure();
    let ended = tokio::select! {
        reason = stops.next() => Ok(reason),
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
            // The state is not to be trusted any more: nothing is served from it for a moment longer.
            return Err(error);
        }
    };
    tracing::info!(reason, "stopping");
    telling.shutdown().await;
    notify(Progress::Stopping);
    // Loops end now, each in its turn; what does not end in time is cut off below.
    drop(watchdog);
    tokio::select! {
        () = daemon.stop() => Ok(()),
        _ = stops.next() => Err(RunError::Hurried),
        () = tokio::time::sleep(STOP_MAX) => Err(RunError::Late),
    }
}

/// Tells the service manager every few seconds that a start is under way: a long log takes its time to be read.
async fn starting<T>(start: impl Future<Output = T>) -> T {
    let mut start = std::pin::pin!(start);
    loop {
        tokio::select! {
            started = &mut start => return started,
            () = tokio::time::sleep(START_STEP) => notify(Progress::Starting(START_STEP * 6, "starting")),
        }
    }
}

/// Everything that runs.
struct Daemon {
    data: PathBuf,
    api: Arc<Api>,
    group: Group,
    mesh: Mesh,
    /// Ends what makes new work.
    stop_work: watch::Sender<bool>,
    work: JoinSet<()>,
    /// Ends what other daemons need of this one until the group has ended.
    stop_peers: watch::Sender<bool>,
    peers: JoinSet<()>,
    /// The loops that must beat.
    watched: Vec<Watched>,
    /// Beats for those that cannot themselves; ends with the daemon.
    _beats: JoinSet<()>,
}

/// What a process has beside its node.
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
}

/// What was opened before the group, so that a daemon that cannot serve fails before it takes part.
struct Sockets {
    api: TcpListener,
    tls: watch::Receiver<Arc<rustls::ServerConfig>>,
    admin: UnixListener,
}

impl Daemon {
    async fn start(config: Arc<Config>) -> Result<Self, RunError> {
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
        let cleared = first_start::clear(&config, &mesh, &mut incoming);
        socket::while_starting(admin, "waits for the other daemons of its region", cleared).await?;
        let environment = Environment {
            disk: Arc::new(open_disk(&config, admin).await?),
            net: Arc::new(MeshNet::new(mesh.clone())),
            clock: Arc::clone(&clock),
            random: Arc::clone(&random),
        };
        let space = Space::default();
        let reserve = Reserve { directory: config.data.clone(), bytes: config.disk_reserve_bytes };
        let (group, home) = start_group(&config, environment, &space, &reserve, admin).await?;
        first_start::note(&config);
        let node = Node::new(Ground {
            config,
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
            Process { mesh, incoming, sockets, serving, credentials, audit, renewal, space, reserve },
        ))
    }

    /// Starts the node, and what a process does beside it.
    fn spawn(node: &Node, process: Process) -> Self {
        let Process { mesh, incoming, sockets, serving, credentials, audit, renewal, space, reserve } = process;
        let (stop_work, stop) = watch::channel(false);
        let (stop_peers, peers_stop) = watch::channel(false);
        let Node { config, random, group, api, overview, .. } = node;
        let Tasks { mut work, mut peers } =
            node.start(incoming, &Stops { work: stop.clone(), peers: peers_stop.clone() });
        let renewal =
            Renewal { config: Arc::clone(config), mesh: mesh.clone(), random: Arc::clone(random), state: renewal };
        peers.spawn_boxed(renewal.run(peers_stop.clone()));
        let follow = Follow {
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
        let limits = ConnectionLimits::within(getrlimit(Resource::Nofile).current);
        work.spawn_boxed(Arc::clone(api).serve(sockets.api, sockets.tls, limits, stop.clone()));
        work.spawn_boxed(serving.run(stop.clone()));
        work.spawn_boxed(credentials.run(Arc::clone(api), stop.clone()));
        let own_address = OwnAddress { config: Arc::clone(config), verbs: Arc::clone(overview.verbs()) };
        work.spawn_boxed(own_address.run(stop.clone()));
        let join_server = JoinServer { verbs: Arc::clone(overview.verbs()), random: Arc::clone(random) };
        work.spawn_boxed(join_server.run(mesh.take_joins(), stop.clone()));
        work.spawn_boxed(disk_space::watch(space, reserve, group.clone(), stop.clone()));
        work.spawn_boxed(log_position::follow(Arc::clone(config), group.clone(), stop.clone()));
        work.spawn_boxed(lineage::announce(config.region.clone(), group.clone(), mesh.clone(), stop.clone()));
        work.spawn_boxed(Arc::clone(&overview.agreement).run(node.forwarding.clone(), stop.clone()));
        let mut beats = JoinSet::new();
        let watched = watched(&mut beats, group, api, overview);
        work.spawn_boxed(socket::serve(
            sockets.admin,
            (Arc::<Overview>::clone(overview), Some(Arc::clone(&node.files))),
            stop,
        ));
        let (data, api, group) = (config.data.clone(), Arc::clone(api), group.clone());
        Self { data, api, group, mesh, stop_work, work, stop_peers, peers, watched, _beats: beats }
    }

    /// Signals in order.
    async fn stop(mut self) {
        self.api.close();
        self.stop_work.send_replace(true);
        self.work.spawn_boxed(answered(Arc::clone(&self.api)));
        finish(&mut self.work, "work", WORK_END_MAX).await;
        let status = self.group.status();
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

/// The disk, with all files of the group under its current key.
async fn open_disk(config: &Config, admin: &UnixListener) -> Result<EncryptedDisk, RunError> {
    let (disk, data) = (EncryptedDisk::of(config)?, config.data.clone());
    let converted = tokio::task::spawn_blocking(move || disk.convert(&data).map(|()| disk));
    let converted = socket::while_starting(admin, "checks the encryption of its files", converted).await;
    Ok(converted.expect("the conversion does not panic")?)
}

/// The region's group and what it holds, once there is room on the disk and the log has been read.
async fn start_group(
    config: &Config,
    seams: Environment,
    space: &Space,
    reserve: &Reserve,
    admin: &UnixListener,
) -> Result<(Group, Arc<dyn Home>), RunError> {
    socket::while_starting(admin, "waits for room on its disk", disk_space::wait_for_room(space, reserve)).await;
    let machine = hanse_store::machine::Machine::new(group_of(&config.region));
    let hub = Arc::clone(machine.hub());
    let mut replica = group_config(config, lineage::read(config)?);
    replica.known_position = log_position::read(config)?;
    replica.is_readable = |command| Txn::readable(command).is_ok();
    let group = Group::start(replica, StoreMachine(machine), seams);
    let group = socket::while_starting(admin, "reads its log", group).await?;
    let home = GroupHome::new(group_of(&config.region), group.clone(), hub).within(space.clone());
    Ok((group, Arc::new(home)))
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
        while asked.engine_answers().await {
            answered.beat();
            tokio::time::sleep(BEAT_EVERY).await;
        }
    });
    let (disk, failure) = (group.disk(), group.failure());
    // An engine that waits for its disk is told of by the group, and one that has failed by the end of the daemon.
    let is_excused = move || *disk.borrow() == DiskCondition::Stalled || failure.borrow().is_some();
    vec![
        Watched::always("the runtime", runtime),
        Watched::always("the group's loop", group.pulse()),
        Watched { name: "the consensus engine", pulse: engine, is_excused: Box::new(is_excused) },
        Watched::always("the API's listener", api.pulse().clone()),
        Watched::always("streams from other daemons", overview.pulse().clone()),
    ]
}

/// Completes when no request is at work. The listener waits for its own, but not for those that other regions have carried here.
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
    // Who has joined is no founder: it follows those that the file names until the log names others.
    let is_founder = |member: &&Member| !config.joined || member.daemon != config.daemon;
    let voters = config.members_of(&config.region).filter(is_founder).map(|member| member.daemon).collect();
    let mut group = GroupConfig::new(group, config.daemon, config.data.clone(), voters);
    group.heartbeat_ms = config.raft.heartbeat_ms;
    group.election_ms_min = config.raft.election_ms_min;
    group.election_ms_max = config.raft.election_ms_max;
    group.limits.free_bytes_min = disk_space::floor_bytes(config.disk_reserve_bytes);
    group
}

/// What asks the daemon to stop.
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
            // A thread of its own: reading cannot be cancelled, and must not hold the runtime up when it ends.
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
            // Once it is gone it stays gone: that is no second signal. Nobody sends where it was not asked for.
            Ok(()) = self.parent_gone.changed() => "hansed up has ended",
        }
    }
}

/// How long an orderly stop may take in all. Longer than requests in flight and each step may take.
const STOP_MAX: Duration = Duration::from_secs(30);
/// How often the service manager hears of a start that takes long.
const START_STEP: Duration = Duration::from_secs(10);
/// How long what makes new work may take to end by itself: the API finishes its requests in flight, or cuts them.
const WORK_END_MAX: Duration = SHUTDOWN_PATIENCE.saturating_add(Duration::from_secs(2));
/// How long what other daemons need may take to end by itself.
const PEERS_END_MAX: Duration = Duration::from_secs(6);
/// A stopped daemon keeps its links for an election at the default timing. Followers and other regions send it writes until they
/// know better: they repeat one that is refused, but cannot know the outcome of one whose link closes.
const LINGER: Duration = Duration::from_secs(1);
