//! The process on a machine: the product's group and state machine, on simulated disk, network, clock and randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io::{Cursor, Read};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_http::request_body::RequestBody;
use hanse_api_server::api::Api;
use hanse_base::id::{DaemonId, RegionName};
use hanse_base::net::{BoxFuture, Net, NetError};
use hanse_raft::config::GroupConfig;
use hanse_raft::error::StartError;
use hanse_raft::group::{Environment, Group};
use hanse_store::home::{Home, HomeError};
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::watch_hub::WatchHub;
use hanse_sync::mesh::Incoming;
use hansed::embed::{self, DaemonAddress, Dependencies, Embedded};
use hansed::replica::home::StoreMachine;
use http_body_util::BodyExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::clock::{Ahead, SimClock};
use crate::dice::SimRandom;
use crate::links::SimLinks;
use crate::machine::{Birth, Ended, Spec, Window};
use crate::message::{Answer, Call, Forest, Http, Reading};
use crate::observer::{Observer, WatchedMachine};
use crate::plan::{Plan, tenant_limits};
use crate::wire::{Arrived, End, Lost, Wire};
use crate::world::region_name;

/// The network as one process sees it.
struct SimNet {
    wire: Wire,
    here: End,
}

/// Returns the daemon at an endpoint. Daemon ids are endpoint numbers plus 1.
#[must_use]
pub fn daemon_at(end: End) -> DaemonId {
    DaemonId(end as u64 + 1)
}

/// Returns the endpoint of a daemon.
#[must_use]
pub fn end_of(daemon: DaemonId) -> End {
    usize::try_from(daemon.0.saturating_sub(1)).unwrap_or(usize::MAX)
}

impl SimNet {
    async fn ask(&self, to: DaemonId, call: Call, wait: Duration) -> Result<Bytes, NetError> {
        match self.wire.call(self.here, end_of(to), call, wait).await {
            Ok(Answer::Raft(bytes)) => Ok(bytes),
            Ok(_) => Err(NetError::NoResponse { daemon: to, why: "another answer".to_owned() }),
            Err(Lost::Unreachable(why)) => Err(NetError::Unreachable { daemon: to, why: why.to_owned() }),
            Err(Lost::NoResponse(why)) => Err(NetError::NoResponse { daemon: to, why: why.to_owned() }),
        }
    }
}

impl Net for SimNet {
    fn call(&self, to: DaemonId, request: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(self.ask(to, Call::Raft(request), timeout))
    }

    fn upload(
        &self,
        to: DaemonId,
        head: Bytes,
        mut body: Box<dyn Read + Send>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move {
            let mut bytes = Vec::new();
            if let Err(error) = body.read_to_end(&mut bytes) {
                return Err(NetError::NoResponse { daemon: to, why: error.to_string() });
            }
            self.ask(to, Call::Upload { head, body: bytes.into() }, timeout).await
        })
    }
}

/// The settings that a process gets in addition to its machine's.
#[derive(Clone)]
pub struct Orders {
    /// The parameters drawn from the seed.
    pub plan: Arc<Plan>,
    /// The first voters of its group.
    pub founders: BTreeSet<DaemonId>,
    /// All daemons, with their regions.
    pub regions: Arc<BTreeMap<DaemonId, RegionName>>,
    /// For the daemon of a drill, the daemons to which it has links.
    pub peers_of_drill: Option<Arc<BTreeMap<DaemonId, RegionName>>>,
    /// The observer of all replicas.
    pub observer: Observer,
}

/// Runs the process until it ends by itself.
pub async fn run(birth: Birth, orders: Orders) {
    let window = Arc::clone(&birth.window);
    let Err(ended) = serve(birth, orders).await;
    window.lock().unwrap_or_else(PoisonError::into_inner).ended = Some(ended);
}

async fn serve(birth: Birth, orders: Orders) -> Result<Infallible, Ended> {
    let Birth { spec, disk, skew, started, wire, mut inbox, window, mut dice } = birth;
    let machine = hanse_store::machine::Machine::new(spec.group.clone());
    let hub = Arc::clone(machine.hub());
    let environment = Environment {
        disk: Arc::new(disk),
        net: Arc::new(SimNet { wire: wire.clone(), here: spec.end }),
        clock: Arc::new(SimClock::new(started, skew)),
        random: Arc::new(SimRandom::new(dice.fork("random"))),
    };
    let watched = WatchedMachine::new(StoreMachine(machine), &spec, orders.observer.clone());
    let config = config(&spec, &orders.plan, orders.founders.clone());
    let group = Group::start(config, watched, environment.clone()).await.map_err(why_not)?;
    let peers = orders.peers_of_drill.as_ref().unwrap_or(&orders.regions);
    let links = SimLinks::new(wire.clone(), spec.end, Arc::clone(peers));
    let (streams, incoming) = mpsc::channel(STREAMS_MAX);
    let daemon = embedded(&spec, &orders, environment, group.clone(), hub, Arc::clone(&links), incoming)?;
    let mut failure = group.failure();
    let mut leadership = group.leadership();
    show(&window, &group);
    let mut work = JoinSet::new();
    loop {
        note_position(&window, &group);
        tokio::select! {
            biased;
            failed = failure.wait_for(Option::is_some) => {
                let why = failed.ok().and_then(|failure| failure.as_ref().map(ToString::to_string));
                return Err(Ended::Failed(why.unwrap_or_default()));
            }
            changed = leadership.changed() => {
                if changed.is_ok() {
                    show(&window, &group);
                }
            }
            Some(_done) = work.join_next(), if !work.is_empty() => {}
            arrived = inbox.recv() => {
                let Some(arrived) = arrived else { return Err(Ended::Failed("the network is gone".to_owned())) };
                if let Call::Open(stream_kind) = arrived.call {
                    // If the queue is full the stream is dropped, which its opener notices.
                    if let Some(incoming) = links.accept(arrived.from, arrived.id, stream_kind) {
                        drop(streams.try_send(incoming));
                    }
                } else {
                    let daemon = (group.clone(), Arc::clone(&daemon.home), Arc::clone(&daemon.api));
                    work.spawn(respond(wire.clone(), spec.end, daemon, arrived));
                }
            }
        }
    }
}

fn why_not(error: StartError) -> Ended {
    match error {
        StartError::Damaged { .. } | StartError::Foreign { .. } | StartError::Behind { .. } => {
            Ended::Damaged(error.to_string())
        }
        other => Ended::NotStarted(other.to_string()),
    }
}

/// Starts the parts of the daemon that are built on the Raft group.
fn embedded(
    spec: &Spec,
    orders: &Orders,
    environment: Environment,
    group: Group,
    hub: Arc<WatchHub>,
    links: Arc<SimLinks>,
    incoming: mpsc::Receiver<Incoming>,
) -> Result<Embedded, Ended> {
    let dependencies = Dependencies {
        daemon: spec.daemon,
        places: places(&orders.plan, &orders.regions),
        site: region_name(orders.plan.site_of(spec.end, spec.region)).to_string(),
        notice: spec.notice.clone(),
        is_drill: orders.peers_of_drill.is_some(),
        reads_format: spec.reads_format,
        workspaces: if orders.plan.tenants {
            tenant_limits(orders.plan.users_outlast_copy)
        } else {
            WorkspaceLimits::default()
        },
        tokens: TOKENS.to_owned(),
        signing_key: orders.plan.tenants.then_some(SIGNING_KEY),
        expiry_clock: Arc::new(Ahead(Arc::clone(&environment.clock), orders.plan.expiry_lead_ms)),
        environment,
        group,
        hub,
        links,
        incoming,
    };
    embed::start(dependencies).map_err(|error| Ended::NotStarted(error.to_string()))
}

/// The members that every daemon's configuration lists.
#[must_use]
pub fn places(plan: &Plan, regions: &BTreeMap<DaemonId, RegionName>) -> Vec<DaemonAddress> {
    let standby = plan.standby().map(daemon_at);
    let place = |(daemon, region): (&DaemonId, &RegionName)| DaemonAddress {
        daemon: *daemon,
        region: region.clone(),
        is_learner: standby == Some(*daemon),
    };
    regions.iter().map(place).collect()
}

fn show(window: &Window, group: &Group) {
    window.lock().unwrap_or_else(PoisonError::into_inner).leadership = *group.leadership().borrow();
}

fn note_position(window: &Window, group: &Group) {
    if let Some(position) = group.log_position() {
        window.lock().unwrap_or_else(PoisonError::into_inner).positions.get_or_insert((position, position)).1 =
            position;
    }
}

/// The Raft group on a machine.
#[must_use]
pub fn config(spec: &Spec, plan: &Plan, founders: BTreeSet<DaemonId>) -> GroupConfig {
    let mut config = GroupConfig::new(spec.lineage.clone(), spec.daemon, "/data".into(), founders);
    (config.heartbeat_ms, config.election_ms_min, config.election_ms_max) = plan.raft_ms;
    config.known_position = spec.position;
    let limits = &mut config.limits;
    (limits.snapshot_log_bytes, limits.log_tail_bytes) = plan.snapshot_bytes;
    limits.segment_bytes_max = plan.segment_bytes;
    // Disks that fill up have a few kilobytes left here.
    limits.free_bytes_min = 4 << 10;
    limits.cache_bytes_max = plan.cache_bytes;
    // Shorter than the product's, so that a run need not wait long at its end.
    (limits.leader_wait, limits.outcome_wait) = (Duration::from_secs(2), Duration::from_secs(4));
    config
}

type Daemon = (Group, Arc<dyn Home>, Arc<Api>);

async fn respond(wire: Wire, here: End, (group, home, api): Daemon, arrived: Arrived) {
    let Arrived { from, id, call } = arrived;
    let response = match call {
        Call::Raft(bytes) => Answer::Raft(group.receive_call(daemon_at(from), bytes).await),
        Call::Upload { head, body } => {
            Answer::Raft(group.receive_upload(daemon_at(from), head, Box::new(Cursor::new(body))).await)
        }
        Call::Submit(txn) => Answer::Submitted(home.submit(*txn).await),
        Call::Read(keys) => Answer::Shown(read(&*home, &keys).await),
        Call::Http(http) => serve_http(&api, http).await,
        Call::Tree => Answer::Tree(Box::new(Forest::of(&home.read_local()))),
        Call::Backup => Answer::Backup(home.read_linearizable().await.map(|state| snapshot(&state))),
        Call::Open(_) => return,
    };
    wire.respond(here, from, id, response);
}

async fn read(home: &dyn Home, keys: &[Key]) -> Result<Reading, HomeError> {
    let state = home.read_linearizable().await?;
    let shown = |key| state.get(key).map(|object| (object.revision(), object.bytes()));
    Ok((state.revision(), keys.iter().map(shown).collect()))
}

fn snapshot(state: &State) -> Bytes {
    let mut bytes = Vec::new();
    // Writing to memory does not fail.
    drop(state.write(&mut bytes));
    bytes.into()
}

/// Calls the API and reads the whole response.
async fn serve_http(api: &Arc<Api>, http: Http) -> Answer {
    let Http { user, method, target, body } = http;
    let media_type = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    // A signature is random, and would make two runs of a seed differ.
    let is_signed = target.ends_with("/token");
    let mut request = http::Request::builder().method(method).uri(target);
    request = request.header("authorization", format!("Bearer {user}")).header("content-type", media_type);
    let Ok(request) = request.body(RequestBody::Whole(body.into())) else {
        return Answer::Http { status: 0, body: Bytes::new() };
    };
    let (head, mut body) = api.respond(request, None).await.into_parts();
    let mut bytes = Vec::new();
    while let Some(Ok(frame)) = body.frame().await {
        if let Ok(data) = frame.into_data()
            && !is_signed
        {
            bytes.extend_from_slice(&data);
        }
    }
    Answer::Http { status: head.status.as_u16(), body: bytes.into() }
}

/// The token file: the administrator, and [`crate::tenants::USERS`].
const TOKENS: &str = "admin,kcp-admin,1,\"system:kcp:admin\"\nann,ann,2\nben,ben,3\ncat,cat,4\n";
/// A key on P-256 that protects nothing. It is fixed, because regions publish their public keys.
const SIGNING_KEY: &[u8] = b"\
    \x30\x81\x87\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x04\
    \x6d\x30\x6b\x02\x01\x01\x04\x20\xbc\xcb\x38\x0c\x28\xba\x9b\xac\x79\x8a\x86\xd3\xa7\x13\x62\xa0\x5b\xe0\x7c\xca\
    \x9e\x6b\x77\x4a\x75\xde\x6f\xff\xc0\xb0\xc6\x21\xa1\x44\x03\x42\x00\x04\xa8\x11\xde\x4e\x2d\xa5\x66\x01\x12\xdd\
    \x43\x1f\x7a\xcf\x42\x93\xd3\xdc\x1c\x2e\x64\x36\xcd\x5f\x1a\xe5\x88\x38\x61\xc9\x83\x1d\x55\x03\x46\x98\x67\x82\
    \x00\x42\x8c\x11\x43\x64\x7c\xe8\xd4\x46\x08\xb7\xc5\x2a\x3f\x35\x17\x29\x88\x0e\xb1\x97\xb6\xdf\x06\x6f";
/// The most streams that wait to be accepted.
const STREAMS_MAX: usize = 1024;
