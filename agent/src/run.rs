//! The agent's main loop: it joins, keeps a link to each of its regions, and registers again periodically.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hanse_tunnel::message::{Health, Registration, Report};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::{Cluster, Clusters, Contexts};
use crate::delivery;
use crate::dial::Dialer;
use crate::error::AgentError;
use crate::identity::{Identity, Store};
use crate::invitation::Invitation;
use crate::link::{self, Shared};

/// The agent binds no group to `cluster-admin`: that is for a cluster's owner to decide.
pub const CLUSTER_ADMIN_ADVICE: &str = "in a mounted cluster, cluster-admin gives no more than admin (no nodes, new \
    namespaces or CRDs) until its owner types there: kubectl create clusterrolebinding hanse:cluster-admin \
    --clusterrole cluster-admin --group hanse:cluster-admin";
/// The delay after a registration that failed or had a cluster refused.
const RETRY: Duration = Duration::from_secs(10);
/// A new invitation takes a moment to reach the other regions.
const JOIN_TRIES: usize = 10;
const JOIN_PAUSE: Duration = Duration::from_millis(200);

/// The agent's options, from the command line.
pub struct Options {
    /// `None` for the cluster that the agent runs in.
    pub kubeconfig: Option<PathBuf>,
    /// The contexts of that kubeconfig to offer; empty for all.
    pub contexts: Vec<String>,
    /// The storage location of the agent's identity.
    pub store: Store,
    /// Replaces a stored identity that joined with a different invitation.
    pub invitation: Option<Invitation>,
    /// The path of the expected parent workspace.
    pub under: Option<String>,
    /// Overrides the URLs that the agent's regions announce.
    pub servers: Vec<String>,
    /// The interval between renewals of the certificate.
    pub renew_every: Duration,
}

/// Runs until it is dropped. Calls `invite` if there is neither an identity nor an invitation.
///
/// # Errors
/// The agent cannot join. Once it has joined, it survives every failure of Hanse and of its clusters.
pub async fn run<E: From<AgentError>>(
    options: Options,
    invite: impl FnOnce() -> Result<Invitation, E>,
) -> Result<Infallible, E> {
    let Options { kubeconfig, contexts, store, invitation, under, servers, renew_every } = options;
    let contexts = Contexts::read(kubeconfig.as_deref(), &contexts)?;
    let stored = store.load(&contexts).await?;
    let earlier = stored.as_ref().map(|stored| stored.names.clone()).unwrap_or_default();
    let mut identity = match (stored, invitation) {
        (Some(stored), None) if stored.certificate.is_some() => stored,
        (Some(stored), Some(given)) if stored.invitation.secret == given.secret => stored,
        (_, given) => Identity::new(given.map_or_else(invite, Ok)?)?,
    };
    let invited = &identity.invitation;
    if let Some(under) = under.filter(|under| *under != invited.under) {
        return Err(store
            .error(format!("it is for {}, not for {under}: give another --identity or --token", invited.under))
            .into());
    }
    let clusters = Arc::new(contexts.clusters(&invited.name, &earlier));
    let named = |(name, cluster): (&String, &Cluster)| Some((name.clone(), cluster.session.context()?.to_owned()));
    identity.names = clusters.iter().filter_map(named).collect();
    let mut agent =
        Agent { identity, store, servers, contexts, clusters: Arc::clone(&clusters), told: BTreeMap::new() };
    if agent.identity.certificate.is_none() {
        agent.join().await?;
    }
    tracing::info!("{CLUSTER_ADMIN_ADVICE}");
    let unknown = Health { problem: Some("its agent has not reached it yet".to_owned()), ..Health::default() };
    let report = watch::Sender::new(clusters.keys().map(|name| (name.clone(), unknown.clone())).collect());
    let observed = async { Ok(join_all(clusters.iter().map(|(name, cluster)| cluster.observe(name, &report))).await) };
    Ok(tokio::try_join!(agent.serve(report.subscribe(), renew_every), observed)?.0)
}

struct Agent {
    identity: Identity,
    store: Store,
    servers: Vec<String>,
    contexts: Contexts,
    clusters: Arc<Clusters>,
    /// The last logged state of each cluster: the reason why it was refused, if it was.
    told: BTreeMap<String, Option<String>>,
}

impl Agent {
    async fn join(&mut self) -> Result<(), AgentError> {
        // Joining binds the token to this key, so store the key first. Exception: a wrong token must not overwrite a
        // working identity.
        if self.store.load(&self.contexts).await?.is_none_or(|stored| stored.certificate.is_none()) {
            self.store.save(&self.contexts, &self.identity).await?;
        }
        for _ in 1..JOIN_TRIES {
            match self.register().await {
                Err(AgentError::Unknown) => tokio::time::sleep(JOIN_PAUSE).await,
                joined => return joined,
            }
        }
        self.register().await
    }

    async fn serve(mut self, report: watch::Receiver<Report>, renew_every: Duration) -> Result<Infallible, AgentError> {
        let dialer = watch::Sender::new(Dialer::new(&self.identity)?);
        let shared = Shared { dialer: dialer.subscribe(), report, clusters: Arc::clone(&self.clusters) };
        let (clusters, renewed) = (Arc::clone(&self.clusters), dialer.subscribe());
        let (servers, is_fixed) = (self.servers().to_vec(), !self.servers.is_empty());
        let _deliveries = JoinSet::from_iter([async move {
            let regions = watch::Sender::default();
            let served = join_all(clusters.iter().map(|(name, cluster)| delivery::serve(name, cluster, &regions)));
            tokio::join!(served, delivery::regions::observe(&regions, renewed, servers, is_fixed));
        }]);
        // One task per server, each in its own `JoinSet`, which aborts the task when dropped.
        let (mut links, mut pause) = (BTreeMap::<String, JoinSet<()>>::new(), Duration::ZERO);
        loop {
            let servers = self.servers();
            links.retain(|server, _| servers.contains(server));
            for server in servers {
                links
                    .entry(server.clone())
                    .or_insert_with(|| JoinSet::from_iter([link::keep(server.clone(), shared.clone())]));
            }
            tokio::time::sleep(pause).await;
            let registered =
                self.register().await.inspect_err(|error| tracing::warn!("the certificate is not renewed: {error}"));
            pause = if registered.is_ok() && self.told.values().all(Option::is_none) {
                renew_every
            } else {
                RETRY.min(renew_every)
            };
            dialer.send_replace(Dialer::new(&self.identity)?);
        }
    }

    fn servers(&self) -> &[String] {
        if self.servers.is_empty() { &self.identity.invitation.servers } else { &self.servers }
    }

    /// Tries each region in turn until one accepts the registration.
    async fn register(&mut self) -> Result<(), AgentError> {
        let registration = Registration {
            request: self.identity.signing_request()?,
            clusters: self.clusters.keys().cloned().collect(),
        };
        let (dialer, mut answer) = (Dialer::new(&self.identity)?, Err(AgentError::Token));
        for server in self.servers() {
            if answer.is_err() {
                answer = dialer.register(server, &registration).await;
            }
        }
        let mut registered = answer?;
        self.identity.certificate = Some(registered.certificate);
        if !registered.servers.is_empty() {
            self.identity.invitation.servers = registered.servers;
        }
        for name in registration.clusters {
            let (path, refusal) =
                (format!("{}:{name}", self.identity.invitation.under), registered.refused.remove(&name));
            match &refusal {
                _ if self.told.get(&name) == Some(&refusal) => {}
                Some(why) => tracing::warn!("{path} is refused: {why}"),
                None => tracing::info!("offers {path}"),
            }
            self.told.insert(name, refusal);
        }
        self.store.save(&self.contexts, &self.identity).await
    }
}
