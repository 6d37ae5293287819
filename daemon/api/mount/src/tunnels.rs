//! The tunnels that this daemon holds, from an agent's first control connection until it is gone.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hanse_base::clock::Clock;
use hanse_base::id::DaemonId;
use hanse_base::net::BoxFuture;
use hanse_store::home::Home;
use tokio::sync::watch;

use super::object::{Agent, AgentId};
use super::tunnel::{Link, Tunnel};
use hanse_api_http::body::Duplex;
use hanse_api_http::cache::Cache;

/// The maximum number of processes of one agent. A further one replaces the oldest.
const INSTANCES_MAX: usize = 8;
/// How long streams outlive their control connection.
const LINGER: Duration = Duration::from_secs(10);
/// The interval at which a tunnel is checked against its ClusterAgent.
const RECHECK: Duration = Duration::from_secs(1);
const AGENTS_CACHED: usize = 8_192;

/// The registry of tunnels. Each daemon has one.
pub struct Tunnels {
    home: Arc<dyn Home>,
    clock: Arc<dyn Clock>,
    /// Each agent's tunnels, oldest first.
    held: Mutex<HashMap<AgentId, Vec<Arc<Tunnel>>>>,
    /// Notifies when an agent opens a control connection.
    attached: watch::Sender<()>,
    /// When the last control connection ended, by the wall clock.
    pub(super) lost_ms: Cache<AgentId, u64>,
    /// The other daemon that last served a request.
    pub holders: Cache<AgentId, DaemonId>,
}

impl Tunnels {
    /// Creates a daemon's registry of tunnels, with no agent connected.
    pub fn new(home: Arc<dyn Home>, clock: Arc<dyn Clock>) -> Self {
        Self {
            home,
            clock,
            held: Mutex::default(),
            attached: watch::Sender::new(()),
            lost_ms: Cache::new(AGENTS_CACHED),
            holders: Cache::new(AGENTS_CACHED),
        }
    }

    /// An agent's tunnels that accept requests, oldest first.
    pub(super) fn up(&self, agent: &AgentId) -> Vec<Arc<Tunnel>> {
        self.held().get(agent).into_iter().flatten().filter(|tunnel| tunnel.report().is_some()).cloned().collect()
    }

    /// Completes when, after this call, an agent connects, disconnects or sends a new report.
    pub(super) fn changed(&self) -> BoxFuture<'static, ()> {
        let mut attached = self.attached.subscribe();
        let links: Vec<_> = self.held().values().flatten().map(|tunnel| tunnel.link.subscribe()).collect();
        let mut changes: FuturesUnordered<_> =
            links.into_iter().map(|mut link| async move { link.changed().await }).collect();
        Box::pin(async move {
            tokio::select! {
                biased;
                Some(_) = changes.next() => {}
                _ = attached.changed() => {}
            }
        })
    }

    /// The newest tunnel, preferring those that report the cluster as healthy, then those that offer it at all.
    pub fn best(&self, agent: &AgentId, cluster: &str) -> Option<Arc<Tunnel>> {
        self.up(agent).into_iter().max_by_key(|tunnel| Some(tunnel.report()?.get(cluster)?.problem.is_none()))
    }

    /// The tunnel that a data connection belongs to.
    pub fn of_instance(&self, agent: &AgentId, instance: &str) -> Option<Arc<Tunnel>> {
        self.up(agent).into_iter().find(|tunnel| tunnel.instance == instance)
    }

    /// Serves a control connection, then waits for the same process to reconnect.
    pub async fn control(
        &self,
        (agent, instance): (AgentId, String),
        connection: Box<dyn Duplex>,
        mut closing: watch::Receiver<bool>,
    ) {
        let (tunnel, mut replaced) = self.attach(&agent, instance);
        let life = async {
            let why = tunnel.control(connection).await;
            tracing::info!(cluster = %agent.cluster, agent = agent.name, %why, "an agent is disconnected");
            self.lost_ms.put(agent.clone(), self.clock.wall_ms());
            tunnel.set_down().await;
            tokio::time::sleep(LINGER).await;
        };
        let closed = async { drop(closing.wait_for(|closing| *closing).await) };
        tokio::select! {
            biased;
            _ = replaced.changed() => return,
            // Let requests in flight finish.
            () = closed => return tunnel.set_down().await,
            () = self.revoked(&agent) => {}
            () = life => {}
        }
        let mut held = self.held();
        if let (Some(tunnels), Ok(false)) = (held.get_mut(&agent), replaced.has_changed()) {
            tunnel.link.send_replace(Link::Gone);
            tunnels.retain(|other| !Arc::ptr_eq(other, &tunnel));
            if tunnels.is_empty() {
                held.remove(&agent);
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.held().values().flatten().filter(|tunnel| tunnel.report().is_some()).count()
    }

    /// Returns the tunnel of a process, and a receiver that signals when a newer control connection takes it over.
    fn attach(&self, agent: &AgentId, instance: String) -> (Arc<Tunnel>, watch::Receiver<u64>) {
        let mut held = self.held();
        let tunnels = held.entry(agent.clone()).or_default();
        let known = tunnels.extract_if(.., |tunnel| tunnel.instance == instance).next();
        let tunnel = known.unwrap_or_else(|| Arc::new(Tunnel::new(instance)));
        if tunnels.len() == INSTANCES_MAX {
            let oldest = tunnels.remove(0);
            oldest.generation.send_modify(|generation| *generation += 1);
            oldest.link.send_replace(Link::Gone);
        }
        tunnels.push(Arc::clone(&tunnel));
        tunnel.generation.send_modify(|generation| *generation += 1);
        self.attached.send_replace(());
        let replaced = tunnel.generation.subscribe();
        (tunnel, replaced)
    }

    async fn revoked(&self, id: &AgentId) {
        let holds = || {
            let state = self.home.read_local();
            Agent::get(&state, &id.cluster, &id.name)
                .is_some_and(|agent| agent.id == *id && agent.local_region(&state).is_some())
        };
        while holds() {
            tokio::time::sleep(RECHECK).await;
        }
    }

    fn held(&self) -> MutexGuard<'_, HashMap<AgentId, Vec<Arc<Tunnel>>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
