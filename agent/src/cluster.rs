//! The clusters of a kubeconfig: their names, their clients and their health.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use hanse_tunnel::headers::ROLES;
use hanse_tunnel::message::{CLUSTERS_MAX, Health, Report, TEXT_CHARS_MAX};
use http::Request;
use jiff::Timestamp;
use kube_client::config::{KubeConfigOptions, Kubeconfig};
use kube_client::{Client, Config};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::error::{AgentError, explained};
use crate::{impersonation, self_signed};

/// The prefix of every user and group that the agent impersonates.
pub(crate) const PREFIX: &str = "hanse:";
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(1);
const PROBE_PATIENCE: Duration = Duration::from_secs(5);
/// Timeout for a credential plugin and the first requests.
const CONNECT_PATIENCE: Duration = Duration::from_secs(30);
/// A failing cluster gets a new client, from the current kubeconfig, once in this many failed probes.
const RECONNECT_EVERY: u32 = 10;
const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

/// Clusters by workspace name.
pub(crate) type Clusters = BTreeMap<String, Cluster>;

pub(crate) struct Cluster {
    /// The kubeconfig and the context; `None` for the cluster that the agent runs in.
    source: Option<(PathBuf, String)>,
    /// The client while the cluster responds, otherwise the error. `None` before the first probe.
    pub(crate) state: watch::Sender<Option<Result<Client, String>>>,
}

/// Reads the wanted contexts of a kubeconfig, or all if none is wanted. Without a kubeconfig, returns the cluster that
/// the agent runs in, under the agent's name.
pub(crate) fn read(kubeconfig: Option<&Path>, wanted: &[String], agent: &str) -> Result<Clusters, AgentError> {
    let cluster = |source| Cluster { source, state: watch::Sender::new(None) };
    let Some(path) = kubeconfig else {
        let outside = AgentError::Kubeconfig("this is no pod: name the clusters with --kubeconfig FILE".to_owned());
        return Config::incluster().map(|_| Clusters::from([(agent.to_owned(), cluster(None))])).or(Err(outside));
    };
    let wrong = |why: String| AgentError::Kubeconfig(format!("{}: {why}", path.display()));
    let mut clusters = Clusters::new();
    let contexts = load(path).map_err(wrong)?.contexts;
    if let Some(missing) = wanted.iter().find(|name| contexts.iter().all(|context| context.name != **name)) {
        return Err(wrong(format!("it has no context {missing:?}: see `kubectl config get-contexts`")));
    }
    for context in contexts.into_iter().filter(|context| wanted.is_empty() || wanted.contains(&context.name)) {
        let name = workspace_name(&context.name);
        if name.is_empty()
            || clusters.insert(name.clone(), cluster(Some((path.to_owned(), context.name.clone())))).is_some()
        {
            return Err(wrong(format!(
                "the context {:?} gives the name {name:?}, which is empty or another's: use `kubectl config rename-context`",
                context.name
            )));
        }
    }
    match clusters.len() {
        1..=CLUSTERS_MAX => Ok(clusters),
        contexts => Err(wrong(format!("it has {contexts} contexts: an agent takes 1 to {CLUSTERS_MAX}"))),
    }
}

/// Keeps only the first line of a parse error: the rest quotes the file, which can hold credentials.
fn load(path: &Path) -> Result<Kubeconfig, String> {
    Kubeconfig::read_from(path).map_err(|error| error.to_string().lines().next().unwrap_or_default().to_owned())
}

/// Derives a name of lower-case letters and digits, joined by `-`. Keeps the last part of an ARN, and the end of a long
/// name.
fn workspace_name(context: &str) -> String {
    let own = context.rsplit_once(":cluster/").map_or(context, |(_, name)| name).to_ascii_lowercase();
    let name =
        own.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    name[name.len().saturating_sub(63)..].trim_start_matches('-').to_owned()
}

impl Cluster {
    /// Probes the cluster for ever.
    pub(crate) async fn observe(&self, name: &str, report: &watch::Sender<Report>) {
        let (mut client, mut health, mut failures, mut since) = (None, Health::default(), 0, String::new());
        loop {
            let before = health.clone();
            let probed = self.probe(&mut client, name).await;
            failures = if probed.is_ok() { 0 } else { failures + 1 };
            if failures == 1 {
                since = format!("{:.0}", Timestamp::now());
            }
            client.take_if(|_| failures % RECONNECT_EVERY == 1);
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

    /// The name of its context; `None` for the cluster that the agent runs in.
    pub(crate) fn context(&self) -> Option<&str> {
        self.source.as_ref().map(|(_, context)| &**context)
    }

    /// Returns the version, and the ClusterRoleBindings that a start would create. Changes nothing.
    pub(crate) async fn examine(&self) -> Result<(String, Vec<String>), String> {
        let client = within(CONNECT_PATIENCE, self.connect()).await?;
        let version = verify(&client).await?;
        let roles = within(CONNECT_PATIENCE, unbound(&client)).await?;
        Ok((version, roles.iter().map(|role| format!("{PREFIX}{role}")).collect()))
    }

    /// Verifies the cluster, and creates its bindings when it begins to respond.
    async fn probe(&self, kept: &mut Option<Client>, name: &str) -> Result<(Client, String), String> {
        let soon = SystemTime::now() + 2 * PROBE_INTERVAL;
        let client =
            match kept.take().filter(|client| client.valid_until().is_none_or(|end| SystemTime::from(end) > soon)) {
                Some(client) => client,
                None => within(CONNECT_PATIENCE, self.connect()).await?,
            };
        *kept = Some(client.clone());
        let version = verify(&client).await?;
        let is_new = !matches!(*self.state.borrow(), Some(Ok(_)));
        if is_new && let Err(why) = within(CONNECT_PATIENCE, bind(&client, name)).await {
            tracing::warn!(
                "{name}: grants count only where the cluster binds hanse:view, hanse:edit and hanse:admin: {why}"
            );
        }
        Ok((client, version))
    }

    /// A client with the agent's own rights.
    pub(crate) async fn connect(&self) -> Result<Client, String> {
        let (source, runtime) = (self.source.clone(), tokio::runtime::Handle::current());
        // Blocking: building a client reads files and waits for credential plugins.
        let made = tokio::task::spawn_blocking(move || {
            let mut config = match source {
                None => Config::incluster().map_err(explained)?,
                Some((path, context)) => {
                    let options = KubeConfigOptions { context: Some(context), ..KubeConfigOptions::default() };
                    runtime.block_on(Config::from_custom_kubeconfig(load(&path)?, &options)).map_err(explained)?
                }
            };
            let user = &mut config.auth_info;
            (user.impersonate, user.impersonate_uid, user.impersonate_groups, user.impersonate_user_extra) =
                Default::default();
            // Retries and timeouts are left to the users' clients.
            (config.default_retry, config.read_timeout, config.write_timeout) = Default::default();
            // kube-client's errors about the kubeconfig contain no credentials.
            self_signed::client(&config).ok().flatten().map_or_else(|| Client::try_from(config).map_err(said), Ok)
        });
        made.await.map_err(explained)?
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

/// Those of the roles `view`, `edit` and `admin` whose ClusterRoleBinding is missing.
async fn unbound(client: &Client) -> Result<Vec<&'static str>, String> {
    let mut roles = Vec::new();
    for role in ROLES.into_iter().take(3) {
        if get(client, &format!("{BINDINGS}/{PREFIX}{role}")).await?.is_none() {
            roles.push(role);
        }
    }
    Ok(roles)
}

/// Creates the three ClusterRoleBindings if they are missing. Never changes an existing one.
async fn bind(client: &Client, cluster: &str) -> Result<(), String> {
    for role in unbound(client).await? {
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

/// An error's message, safe to show to users. A credential plugin's error is replaced, because it quotes the plugin's
/// environment and output.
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

#[cfg(test)]
mod tests {
    #[test]
    fn contexts_as_clouds_name_them_become_workspaces() {
        for (context, name) in [
            ("prod-eu", "prod-eu"),
            ("arn:aws:eks:eu-west-1:123456789012:cluster/Shop", "shop"),
            ("gke_acme_europe-west1_shop", "gke-acme-europe-west1-shop"),
            ("kubernetes-admin@münchen.", "kubernetes-admin-m-nchen"),
            (&format!("long-{}", "x".repeat(62)), &"x".repeat(62)),
        ] {
            assert_eq!(super::workspace_name(context), name);
        }
    }
}
