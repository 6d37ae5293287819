//! A daemon without sockets, for simulations: everything between its links and its disk, wired as in `hansed run`.
//!
//! It omits the parts that only a real process has: the QUIC mesh, the API's listener, the admin socket, files of
//! keys, and signals.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::token::Issuer;
use hanse_api_authn::token_file::TokenTable;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_server::api::Api;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, RegionName, Revision};
use hanse_raft::group::{Environment, Group};
use hanse_store::home::Home;
use hanse_store::state::State;
use hanse_store::watch_hub::WatchHub;
use hanse_sync::mesh::Incoming;
use hanse_sync::transport::Transport;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::config::{Config, group_of};
use crate::keys::renewal::RenewalState;
use crate::keys::serving::ServingState;
use crate::members::empty_start;
use crate::node::{self, Node, Stops, Tasks};
use crate::peers::directory::Directory;
use crate::process::disk_space::Space;
use crate::replica::home::GroupHome;
use crate::replica::notice::{Notice, Trust};
use crate::replica::succession::Succession;
use crate::replica::{drill, lineage, restore};

/// The id, region and first role of one daemon of a federation.
#[derive(Debug, Clone)]
pub struct DaemonAddress {
    /// The daemon.
    pub daemon: DaemonId,
    /// Its region.
    pub region: RegionName,
    /// Whether it begins without a vote.
    pub is_learner: bool,
}

/// The notice of a new lineage, without a seal. Only embedded daemons accept it.
#[derive(Debug, Clone)]
pub struct UnsealedNotice(Notice);

impl UnsealedNotice {
    /// The new lineage.
    #[must_use]
    pub fn lineage(&self) -> &GroupId {
        &self.0.statement.lineage
    }
}

/// The dependencies of an embedded daemon.
pub struct Dependencies {
    /// This daemon.
    pub daemon: DaemonId,
    /// All daemons of the federation. The first region is the founder.
    pub places: Vec<DaemonAddress>,
    /// Its site.
    pub site: String,
    /// The notice in its data directory.
    pub notice: Option<UnsealedNotice>,
    /// Whether its data directory is that of a drill.
    pub is_drill: bool,
    /// The newest format that its program reads.
    pub reads_format: u8,
    /// The limits of workspaces and copies.
    pub workspaces: WorkspaceLimits,
    /// Bearer tokens, in the format of kube-apiserver's token file.
    pub tokens: String,
    /// The key that signs the tokens of service accounts, in PKCS#8.
    pub signing_key: Option<&'static [u8]>,
    /// The group's environment, including its clock and randomness.
    pub environment: Environment,
    /// The time by which the rows of deleted workspaces expire.
    pub expiry_clock: Arc<dyn Clock>,
    /// The running group.
    pub group: Group,
    /// Publishes the group's state.
    pub hub: Arc<WatchHub>,
    /// The transport to other daemons.
    pub links: Arc<dyn Transport>,
    /// Streams that other daemons open.
    pub incoming: mpsc::Receiver<Incoming>,
}

/// A running daemon. It ends with the last task of [`Embedded::work`].
pub struct Embedded {
    /// The API, called in-process.
    pub api: Arc<Api>,
    /// The local group, as the API uses it.
    pub home: Arc<dyn Home>,
    /// Its tasks.
    pub work: JoinSet<()>,
}

/// The listed daemons do not form a valid federation, or the tokens cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("the daemon cannot be wired: {0}")]
pub struct WiringError(String);

/// Wires a daemon and starts its tasks. Must be called within a Tokio runtime.
///
/// # Errors
/// A [`WiringError`] if the listed daemons do not form a valid federation or the tokens cannot be parsed.
pub fn start(dependencies: Dependencies) -> Result<Embedded, WiringError> {
    let config = config(dependencies.daemon, &dependencies.places)?;
    let Dependencies {
        site, notice, reads_format, workspaces, tokens, environment, group, hub, links, incoming, ..
    } = dependencies;
    let config = Config { site, reads_format, workspaces, ..config };
    let config = Arc::new(if dependencies.is_drill { drill::isolate(config) } else { config });
    let home: Arc<dyn Home> = Arc::new(GroupHome::new(group_of(&config.region), group.clone(), hub));
    let mut authenticator = Authenticator::new(TokenTable::parse(&tokens).map_err(wiring)?, None);
    if let Some(key) = dependencies.signing_key {
        let issuer = Issuer::new(&config.api.service_account_issuer, key).map_err(wiring)?;
        authenticator = authenticator.with_issuer(Arc::new(issuer));
    }
    let node = Node::new(node::Dependencies {
        config,
        clock: environment.clock,
        expiry_clock: dependencies.expiry_clock,
        random: environment.random,
        group,
        home,
        links,
        authenticator,
        root_ca: None,
        renewal: RenewalState::default(),
        serving: ServingState::default(),
        credentials: Arc::default(),
        space: Space::default(),
        trust: Trust::Simulated,
        notice: notice.map(|notice| notice.0),
    });
    // There is no graceful shutdown here: a simulated process ends when its runtime does.
    let (stop, stopped) = watch::channel(false);
    let Tasks { mut work, mut peers } = node.start(incoming, &Stops { work: stopped.clone(), peers: stopped });
    work.spawn(async move {
        let _stop = stop;
        while peers.join_next().await.is_some() {}
    });
    Ok(Embedded { api: node.api, home: node.home, work })
}

/// Turns the state on a stopped daemon's disk into the first state of a new lineage, as a takeover does. The state has
/// all writes of the lineage `old` up to the revision `kept`.
///
/// # Errors
/// A [`WiringError`] if the listed daemons do not form a valid federation.
pub fn take_over(
    daemon: DaemonId,
    places: &[DaemonAddress],
    state: &mut State,
    (old, kept): (GroupId, Revision),
    now_ms: u64,
    random: u64,
) -> Result<UnsealedNotice, WiringError> {
    let config = config(daemon, places)?;
    let (before, member) = (state.clone(), restore::member(&config));
    let known: Vec<Notice> = Notice::stored(&before, &config.region).into_iter().collect();
    let lineage = lineage::begin(&config.region, &old, now_ms, random);
    state.revive(now_ms, Revision(0), member.clone());
    let version = state.membership().roster().map_or(0, |roster| roster.version);
    let succession = Succession { lineage: Some(old), kept, followers: Vec::new(), was_member: true };
    let statement = succession.statement(&config, &before, &known, lineage, member, version);
    Notice::sign(statement, None).map(UnsealedNotice).map_err(wiring)
}

/// The first state of a region that begins again without a backup, with this daemon as its only member.
///
/// # Errors
/// A [`WiringError`] if the listed daemons do not form a valid federation of several regions.
pub fn begin_empty(daemon: DaemonId, places: &[DaemonAddress], now_ms: u64) -> Result<State, WiringError> {
    let config = config(daemon, places)?;
    let mut state = empty_start::empty_state(&config, None).map_err(wiring)?;
    state.revive(now_ms, Revision(0), restore::member(&config));
    Ok(state)
}

/// Makes the state of a backup that of a drill.
///
/// # Errors
/// A [`WiringError`] if the state refuses the mark.
pub fn mark_as_drill(state: &State) -> Result<State, WiringError> {
    drill::marked(state).map_err(wiring)
}

/// The daemons to which the daemon of a drill with this state opens links, and itself.
///
/// # Errors
/// A [`WiringError`] if the listed daemons do not form a valid federation.
pub fn peers_of_drill(
    daemon: DaemonId,
    places: &[DaemonAddress],
    state: &State,
) -> Result<BTreeMap<DaemonId, RegionName>, WiringError> {
    let directory = Directory::new(&drill::isolate(config(daemon, places)?), state.membership(), &[daemon].into());
    Ok(directory.members.iter().map(|member| (member.daemon, member.region.clone())).collect())
}

/// Whether a group has committed a notice of the region.
#[must_use]
pub fn has_notice(state: &State, region: &RegionName) -> bool {
    state.get(&Notice::key(region)).is_some()
}

fn wiring(error: impl std::fmt::Display) -> WiringError {
    WiringError(error.to_string())
}

/// The configuration of the daemon. Paths in it are never opened.
fn config(daemon: DaemonId, places: &[DaemonAddress]) -> Result<Config, WiringError> {
    let own = places.iter().find(|place| place.daemon == daemon);
    let own = own.ok_or_else(|| wiring("the daemon is not among the places"))?;
    let founder = places.first().map_or(&own.region, |place| &place.region);
    let regions: BTreeSet<&RegionName> = places.iter().map(|place| &place.region).collect();
    let number = |region: &RegionName| regions.iter().position(|other| *other == region).unwrap_or(0);
    let mut text = format!(
        "federation = \"sim\"\nregion = \"{}\"\ndaemon = {}\nfounder = \"{founder}\"\n\
         [api]\nlisten = \"127.0.0.1:6443\"\nurl = \"https://{}.example:6443\"\ncertificate = \"c\"\nkey = \"k\"\n\
         client_ca = \"a\"\ntokens = \"t\"\n[peers]\nlisten = \"127.0.0.1:7443\"\ncertificate = \"c\"\nkey = \"k\"\nca = \"a\"\n",
        own.region, own.daemon, own.region,
    );
    for DaemonAddress { daemon, region, is_learner } in places {
        let address = format!("10.0.{}.{}", number(region), daemon);
        text += &format!(
            "[[member]]\ndaemon = {daemon}\nregion = \"{region}\"\nname = \"{region}-{daemon}\"\n\
             peers = \"{address}:7443\"\napi = \"{address}:6443\"\nlearner = {is_learner}\n"
        );
    }
    Config::parse(&text, "/simulation/hansed.toml".as_ref()).map_err(wiring)
}
