//! A daemon without sockets, for simulations: everything between its links and its disk, wired as in `hansed run`.
//!
//! It omits the parts that only a real process has: the QUIC mesh, the API's listener, the admin socket, keys and
//! signals.

use std::collections::BTreeSet;
use std::sync::Arc;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::token_file::TokenTable;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_server::api::Api;
use hanse_base::id::{DaemonId, RegionName};
use hanse_raft::group::{Environment, Group};
use hanse_store::home::Home;
use hanse_store::watch_hub::WatchHub;
use hanse_sync::mesh::Incoming;
use hanse_sync::transport::Transport;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::config::{Config, group_of};
use crate::keys::renewal::RenewalState;
use crate::keys::serving::ServingState;
use crate::node::{self, Node, Stops, Tasks};
use crate::process::disk_space::Space;
use crate::replica::home::GroupHome;
use crate::replica::notice::Trust;

/// The id and region of one daemon of a federation.
#[derive(Debug, Clone)]
pub struct DaemonAddress {
    /// The daemon.
    pub daemon: DaemonId,
    /// Its region.
    pub region: RegionName,
}

/// The dependencies of an embedded daemon.
pub struct Dependencies {
    /// This daemon.
    pub daemon: DaemonId,
    /// All daemons of the federation. The first region is the founder.
    pub places: Vec<DaemonAddress>,
    /// The newest format that its program reads.
    pub reads_format: u8,
    /// The limits of workspaces and copies.
    pub workspaces: WorkspaceLimits,
    /// Bearer tokens, in the format of kube-apiserver's token file.
    pub tokens: String,
    /// The group's environment, including its clock and randomness.
    pub environment: Environment,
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
    /// The local group.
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
    let config = Config::parse(&text(&dependencies)?, "/simulation/hansed.toml".as_ref()).map_err(wiring)?;
    let config =
        Arc::new(Config { reads_format: dependencies.reads_format, workspaces: dependencies.workspaces, ..config });
    let Dependencies { tokens, environment, group, hub, links, incoming, .. } = dependencies;
    let home: Arc<dyn Home> = Arc::new(GroupHome::new(group_of(&config.region), group.clone(), hub));
    let node = Node::new(node::Dependencies {
        config,
        clock: environment.clock,
        random: environment.random,
        group,
        home: Arc::clone(&home),
        links,
        authenticator: Authenticator::new(TokenTable::parse(&tokens).map_err(wiring)?, None),
        root_ca: None,
        renewal: RenewalState::default(),
        serving: ServingState::default(),
        credentials: Arc::default(),
        space: Space::default(),
        trust: Trust::Simulated,
        notice: None,
    });
    // There is no graceful shutdown here: a simulated process ends when its runtime does.
    let (stop, stopped) = watch::channel(false);
    let Tasks { mut work, mut peers } = node.start(incoming, &Stops { work: stopped.clone(), peers: stopped });
    work.spawn(async move {
        let _stop = stop;
        while peers.join_next().await.is_some() {}
    });
    Ok(Embedded { api: node.api, home, work })
}

fn wiring(error: impl std::fmt::Display) -> WiringError {
    WiringError(error.to_string())
}

/// The configuration file of the daemon. Paths in it are never opened.
fn text(dependencies: &Dependencies) -> Result<String, WiringError> {
    let own = dependencies.places.iter().find(|place| place.daemon == dependencies.daemon);
    let own = own.ok_or_else(|| wiring("the daemon is not among the places"))?;
    let founder = dependencies.places.first().map_or(&own.region, |place| &place.region);
    let regions: BTreeSet<&RegionName> = dependencies.places.iter().map(|place| &place.region).collect();
    let number = |region: &RegionName| regions.iter().position(|other| *other == region).unwrap_or(0);
    let mut text = format!(
        "federation = \"sim\"\nregion = \"{}\"\ndaemon = {}\nfounder = \"{founder}\"\n\
         [api]\nlisten = \"127.0.0.1:6443\"\nurl = \"https://{}.example:6443\"\ncertificate = \"c\"\nkey = \"k\"\n\
         client_ca = \"a\"\ntokens = \"t\"\n[peers]\nlisten = \"127.0.0.1:7443\"\ncertificate = \"c\"\nkey = \"k\"\nca = \"a\"\n",
        own.region, own.daemon, own.region,
    );
    for DaemonAddress { daemon, region } in &dependencies.places {
        let address = format!("10.0.{}.{}", number(region), daemon);
        text += &format!(
            "[[member]]\ndaemon = {daemon}\nregion = \"{region}\"\nname = \"{region}-{daemon}\"\n\
             peers = \"{address}:7443\"\napi = \"{address}:6443\"\n"
        );
    }
    Ok(text)
}
