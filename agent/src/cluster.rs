//! The clusters of a kubeconfig: their clients and their health.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hanse_tunnel::headers::ROLES;
use hanse_tunnel::message::{CLUSTERS_MAX, Health, Report, TEXT_CHARS_MAX};
use http::Request;
use jiff::Timestamp;
use kube_client::Client;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::delivery::Syncers;
use crate::error::{AgentError, explained};
use crate::impersonation;
use crate::names::{self, Names};
use crate::session::Session;
use crate::source::Source;

/// The prefix of every user and group that the agent impersonates.
pub(crate) const PREFIX: &str = "hanse:";
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(1);
const PROBE_PATIENCE: Duration = Duration::from_secs(5);
/// Timeout for a credential plugin and the first requests.
const CONNECT_PATIENCE: Duration = Duration::from_secs(30);
const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

/// Clusters by workspace name.
pub(crate) type Clusters = BTreeMap<String, Cluster>;

/// The client while a server responds, otherwise the error. `None` before the first probe.
pub(crate) type State = Option<Result<Client, String>>;

pub(crate) struct Cluster {
    pub(crate) session: Arc<Session>,
    pub(crate) state: watch::Sender<State>,
    /// The roles whose groups the agent binds there.
    roles: &'static [&'static str],
    pub(crate) syncers: Syncers,
}

/// The sessions of the wanted contexts, by the names of these. There is at least one.
pub(crate) struct Contexts(BTreeMap<String, Arc<Session>>);

impl Contexts {
    /// Reads the wanted contexts of a kubeconfig, or all if none is wanted. Without a kubeconfig, returns the cluster
    /// that the agent runs in. A fault in one context shows only when its cluster is probed.
    pub(crate) fn read(kubeconfig: Option<&Path>, wanted: &[String]) -> Result<Self, AgentError> {
        let source = Arc::new(Source::read(kubeconfig)?);
        let wrong = |why: String| AgentError::Kubeconfig(format!("{}: {why}", source.path.display()));
        let mut contexts = source.contexts();
        if let Some(missing) = wanted.iter().find(|name| !contexts.contains(name)) {
            return Err(wrong(format!("it has no context {missing:?}: see `kubectl config get-contexts`")));
        }
        contexts.retain(|name| wanted.is_empty() || wanted.contains(name));
        let session = |name: String| (name.clone(), Session::new(Arc::clone(&source), name));
        let sessions: BTreeMap<_, _> = contexts.into_iter().map(session).collect();
        match sessions.len() {
            1..=CLUSTERS_MAX => Ok(Self(sessions)),
            contexts => Err(wrong(format!("it has {contexts} contexts: an agent takes 1 to {CLUSTERS_MAX}"))),
        }
    }

    /// Names the clusters. The one that the agent runs in gets the agent's name.
    pub(crate) fn clusters(&self, agent: &str, earlier: &Names) -> Clusters {
        let cluster = |(name, context): (String, String)| {
            let session = Arc::clone(self.0.get(&context)?);
            let name = if session.context().is_some() { name } else { agent.to_owned() };
            Some((name, Cluster::new(session, &ROLES[..3])))
        };
        names::assign(&self.0.keys().map(String::as_str).collect(), earlier).into_iter().filter_map(cluster).collect()
    }
}

impl Cluster {
    fn new(session: Arc<Session>, roles: &'static [&'static str]) -> Self {
        Self { session, state: watch::Sender::new(None), roles, syncers: Syncers::default() }
    }

    /// A cluster that a consumer has ordered. The consumer owns it, so `cluster-admin` is bound, too.
    pub(crate) fn ordered(kubeconfig: Value, context: &str) -> Self {
        Self::new(Session::new(Arc::new(Source::inline(kubeconfig)), context.to_owned()), &ROLES)
    }

    /// Probes the cluster once.
    pub(crate) async fn check(&self, name: &str) -> Result<(), String> {
        let probed = self.probe(name).await.map(|(client, _)| client);
        self.state.send_replace(Some(probed.clone()));
        probed.map(drop)
    }

    /// Probes the cluster for ever.
    pub(crate) async fn observe(&self, name: &str, report: &watch::Sender<Report>) {
        let (mut health, mut failures, mut since) = (Health::default(), 0_u64, String::new());
        loop {
            let before = health.clone();
            let probed = self.probe(name).await;
            failures = if probed.is_ok() { 0 } else { failures + 1 };
            if failures == 1 {
                since = format!("{:.0}", Timestamp::now());
            }
            let state = probed.map(|(client, version)| {
                health.version = version;
                client
            });
            let state = state.map_err(|why| {
                let problem = format!(
                    "its agent cannot use it since {since}: check its API server and the agent's kubeconfig: {why}"
                );
                problem.chars().take(TEXT_CHARS_MAX).collect()
            });
            health.problem = state.as_ref().err().cloned();
            self.state.send_replace(Some(state));
            if health != before {
                match &health.problem {
                    Some(problem) => tracing::warn!("{name}: {problem}"),
                    None => tracing::info!("{name} answers: Kubernetes {}", health.version),
                }
                report.send_modify(|report| drop(report.insert(name.to_owned(), health.clone())));
            }
            tokio::time::sleep(if failures == 0 { PROBE_INTERVAL } else { RETRY }).await;
        }
    }

    /// Returns the version, and the ClusterRoleBindings that a start would create. Changes nothing.
    pub(crate) async fn examine(&self) -> Result<(String, Vec<String>), String> {
        let (client, version) = self.reconnect().await?;
        let roles = within(CONNECT_PATIENCE, unbound(&client, self.roles)).await?;
        Ok((version, roles.iter().map(|role| format!("{PREFIX}{role}")).collect()))
    }

    /// Verifies the cluster, and creates its bindings when it begins to respond.
    async fn probe(&self, name: &str) -> Result<(Client, String), String> {
        let is_new = !matches!(*self.state.borrow(), Some(Ok(_)));
        let (client, version) = if is_new { self.reconnect().await? } else { self.verified().await? };
        if is_new && let Err(why) = within(CONNECT_PATIENCE, bind(&client, name, self.roles)).await {
            tracing::warn!(
                "{name}: grants count only where the cluster binds hanse:view, hanse:edit and hanse:admin: {why}"
            );
        }
        Ok((client, version))
    }

    /// Begins afresh, with the present kubeconfig. A server without TLS is tried both with credentials and without:
    /// `kubectl proxy` refuses those that kubectl would not have sent.
    async fn reconnect(&self) -> Result<(Client, String), String> {
        self.session.reset().await;
        let first = self.verified().await;
        if first.is_ok() || !self.session.switch_anonymous() {
            return first;
        }
        self.session.reset().await;
        self.verified().await.or_else(|_| {
            self.session.switch_anonymous();
            first
        })
    }

    async fn verified(&self) -> Result<(Client, String), String> {
        let client = within(CONNECT_PATIENCE, self.session.connect()).await?;
        let version = verify(&client).await?;
        Ok((client, version))
    }
}

/// Requests the version as an impersonated user, which verifies the credentials. Then verifies that impersonation takes
/// effect. Returns the version.
async fn verify(client: &Client) -> Result<String, String> {
    let request = impersonation::as_probe(Request::get("/version")).body(Vec::new()).map_err(explained)?;
    let version: Value = within(PROBE_PATIENCE, async { client.request(request).await.map_err(said) }).await?;
    within(PROBE_PATIENCE, impersonation::prove(client, said)).await?;
    Ok(version["gitVersion"].as_str().unwrap_or("unknown").chars().take(TEXT_CHARS_MAX).collect())
}

/// Those of the roles whose ClusterRoleBinding is missing.
async fn unbound(client: &Client, wanted: &[&'static str]) -> Result<Vec<&'static str>, String> {
    let mut roles = Vec::new();
    for &role in wanted {
        if get(client, &format!("{BINDINGS}/{PREFIX}{role}")).await?.is_none() {
            roles.push(role);
        }
    }
    Ok(roles)
}

/// Creates the ClusterRoleBindings of the roles if they are missing. Never changes an existing one.
async fn bind(client: &Client, cluster: &str, roles: &[&'static str]) -> Result<(), String> {
    for role in unbound(client, roles).await? {
        let name = format!("{PREFIX}{role}");
        let binding = json!({
            "metadata": {"name": name}, "subjects": [{"kind": "Group", "name": name}], "roleRef": {"kind": "ClusterRole", "name": role},
        });
        write(client, Request::post(BINDINGS).header("content-type", "application/json"), &binding).await?;
        tracing::info!("{cluster}: created the ClusterRoleBinding {name}");
    }
    Ok(())
}

/// Gets an object; `None` for 404.
pub(crate) async fn get(client: &Client, path: &str) -> Result<Option<Value>, String> {
    match client.request(Request::get(path).body(Vec::new()).map_err(explained)?).await {
        Err(kube_client::Error::Api(status)) if status.code == 404 => Ok(None),
        answer => answer.map_err(said),
    }
}

pub(crate) async fn write(client: &Client, request: http::request::Builder, object: &Value) -> Result<(), String> {
    client.request_text(request.body(object.to_string().into()).map_err(explained)?).await.map(drop).map_err(said)
}

/// An error's message, safe to show to users. An `auth-provider`'s error is replaced, because it quotes the output of its
/// command.
pub(crate) fn said(error: kube_client::Error) -> String {
    const NO_CREDENTIALS: &str = "the context gives no credentials: try it with kubectl";
    match error {
        kube_client::Error::Api(status) => status.message,
        kube_client::Error::Auth(_) => NO_CREDENTIALS.to_owned(),
        kube_client::Error::Service(error) if error.is::<kube_client::client::AuthError>() => NO_CREDENTIALS.to_owned(),
        kube_client::Error::Service(error) => explained(&*error),
        error => explained(error),
    }
}

pub(crate) async fn within<T>(patience: Duration, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    tokio::time::timeout(patience, work).await.unwrap_or_else(|_| Err(format!("no answer within {patience:?}")))
}
