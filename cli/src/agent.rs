//! `hanse agent`: the command line of [`hanse_agent`], and `hanse agent invite`.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use hanse_agent::dry_run::{self, Plan};
use hanse_agent::identity::Store;
use hanse_agent::invitation::{Invitation, secret};
use hanse_agent::run::{Options, run};
use jiff::Timestamp;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use crate::client::ClientError;
use crate::kube::{Kube, escaped, unless};
use crate::members::duration;
use crate::output::{self, one_line};
use crate::table;
use crate::workspace_path::{join, resolve};

const TOKEN_LIFE: Duration = Duration::from_secs(15 * 60);
const TOKEN_LIFE_MAX: Duration = Duration::from_secs(24 * 3_600);

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  hanse agent --kubeconfig clusters.yaml --under root:clusters
  hanse agent --kubeconfig ~/.kube/config --context staging --dry-run
  hanse agent invite bastion --under root:clusters >token
  HANSE_AGENT_TOKEN=$(cat token) hanse agent --kubeconfig clusters.yaml"
)]
pub(crate) struct Agent {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The clusters: each context becomes a workspace [default: the cluster that the agent runs in]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Only this context of the kubeconfig; may be repeated [default: all]
    #[arg(long = "context", value_name = "NAME", requires = "kubeconfig")]
    contexts: Vec<String>,
    /// Only show the workspaces that it would offer, and the bindings that it would create in the clusters
    #[arg(long)]
    dry_run: bool,
    /// The parent of their workspaces. Without a token, the agent invites itself there as the user of $KUBECONFIG
    #[arg(long, value_name = "WORKSPACE")]
    under: Option<String>,
    /// Its name, where it invites itself
    #[arg(long, default_value = "agent")]
    name: String,
    /// From `hanse agent invite`; needed for the first start only
    #[arg(long, env = "HANSE_AGENT_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Where it keeps its key and certificate: a file, or secret:NAME in its cluster
    #[arg(long, value_name = "FILE", default_value = "hanse-agent.json")]
    identity: String,
    /// Where it reaches one of its regions; once for each [default: the URLs that the regions announce]
    #[arg(long, value_name = "URL")]
    server: Vec<String>,
    /// How often it renews its certificate, which lasts 30 days
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    renew_every: Duration,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Print a token with which one agent joins. An agent of that name is replaced when the new one joins
    Invite(Invite),
}

#[derive(Debug, Args)]
struct Invite {
    /// The agent. One that runs inside its cluster gives the workspace this name
    name: String,
    /// The parent of its workspaces
    #[arg(long, value_name = "WORKSPACE", default_value = ".")]
    under: String,
    /// The regions that it connects to, and that can act in its clusters [default: the parent's, and the next by name]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    regions: Vec<String>,
    /// How long the token lasts, a day at most [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    #[command(flatten)]
    kube: Kube,
}

impl Agent {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        let Some(Verb::Invite(invite)) = &self.verb else {
            return if self.dry_run { self.plans(as_json) } else { self.serve().map(|()| String::new()) };
        };
        let invitation = invite.store(|_| Ok(()))?;
        if as_json {
            return Ok(format!(
                "{:#}\n",
                json!({"name": invitation.name, "servers": invitation.servers, "token": invitation.token()})
            ));
        }
        drop(writeln!(
            std::io::stderr(),
            "at the clusters, type: HANSE_AGENT_TOKEN=<this token> hanse agent --kubeconfig FILE"
        ));
        Ok(format!("{}\n", invitation.token()))
    }

    /// Fails after the table if the agent could not use a cluster.
    fn plans(&self, as_json: bool) -> Result<String, ClientError> {
        let invitation = self.token.as_deref().map(Invitation::parse).transpose()?;
        let name = invitation.as_ref().map_or(&self.name, |invitation| &invitation.name);
        let under = invitation.as_ref().map(|invitation| &invitation.under).or(self.under.as_ref());
        let runtime = tokio::runtime::Runtime::new().map_err(|error| ClientError::Refused(error.to_string()))?;
        let plans =
            runtime.block_on(Box::pin(dry_run::plans(self.kubeconfig.as_deref(), &self.contexts, name, &self.store())));
        // A credential plugin may hang.
        runtime.shutdown_background();
        let plans = plans?;
        let row = |plan: &Plan| {
            let workspace = under.map_or_else(|| plan.name.clone(), |under| format!("{under}:{}", plan.name));
            let cells =
                [workspace, plan.context.clone().unwrap_or_default(), plan.version.clone(), plan.bindings.join(",")];
            cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).to_vec()
        };
        let shown = match as_json {
            true => output::json_text(&format!("{:#}\n", json!({"under": under, "items": plans}))).into_owned(),
            false => table::render(
                &["WORKSPACE", "CONTEXT", "VERSION", "NEW-BINDINGS"],
                &Vec::from_iter(plans.iter().map(row)),
            ),
        };
        let problems =
            plans.iter().filter_map(|plan| Some(format!("{}: {}", plan.name, one_line(plan.problem.as_ref()?))));
        let problems = Vec::from_iter(problems).join("\nhanse: ");
        if problems.is_empty() { Ok(shown) } else { output::show(&shown).and(Err(ClientError::Refused(problems))) }
    }

    fn serve(&self) -> Result<(), ClientError> {
        let log = tracing_subscriber::fmt().with_env_filter("hanse_agent=info").with_target(false);
        log.with_writer(std::io::stderr).with_ansi(std::io::stderr().is_terminal()).init();
        // Each watch takes two sockets.
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap_or_default();
        let options = Options {
            kubeconfig: self.kubeconfig.clone(),
            contexts: self.contexts.clone(),
            store: self.store(),
            invitation: self.token.as_deref().map(Invitation::parse).transpose()?,
            under: self.under.as_ref().and_then(|under| join(None, under).ok()),
            servers: self.server.clone(),
            renew_every: self.renew_every.max(Duration::from_secs(1)),
        };
        let system = |error: std::io::Error| ClientError::Refused(error.to_string());
        let runtime = tokio::runtime::Runtime::new().map_err(system)?;
        let ended = runtime.block_on(async {
            let mut terminate = signal(SignalKind::terminate()).map_err(system)?;
            tokio::select! {
                ended = Box::pin(run(options, || self.invite_itself())) => ended.map(drop),
                _ = terminate.recv() => Ok(()),
                _ = tokio::signal::ctrl_c() => Ok(()),
            }
        });
        // A credential plugin may hang.
        runtime.shutdown_background();
        ended
    }

    fn store(&self) -> Store {
        let secret = self.identity.strip_prefix("secret:");
        secret.map_or_else(|| Store::File((&self.identity).into()), |name| Store::Secret(escaped(name)))
    }

    fn invite_itself(&self) -> Result<Invitation, ClientError> {
        let missing =
            || ClientError::Refused("this agent has not joined yet: give --under WORKSPACE, or a --token".to_owned());
        let (name, under) = (&self.name, self.under.clone().ok_or_else(missing)?);
        let taken = format!("{under} has an agent {name:?} already: give its --identity, or another --name");
        let invite = Invite { name: name.clone(), under, regions: Vec::new(), ttl: None, kube: Kube::default() };
        invite
            .store(|agent| if agent["status"]["keyHash"].is_null() { Ok(()) } else { Err(ClientError::Refused(taken)) })
    }
}

impl Invite {
    /// Writes the ClusterAgent, if `check` accepts the existing one.
    fn store(&self, check: impl FnOnce(&Value) -> Result<(), ClientError>) -> Result<Invitation, ClientError> {
        let (kube, life) = (&self.kube, self.ttl.unwrap_or(TOKEN_LIFE));
        if life > TOKEN_LIFE_MAX {
            return Err(ClientError::Refused("a token lasts a day at most: give a shorter --ttl".to_owned()));
        }
        let under = resolve(kube, &self.under)?;
        let place = unless("NotFound", kube.get(&format!("/clusters/{under}/access/agents")))?;
        let place: AgentAccess = crate::client::read(&place.ok_or_else(|| {
            ClientError::Refused(format!("{under} is no workspace that can hold clusters: `hanse ws create` makes one"))
        })?)?;
        let agents = format!("/clusters/{under}/apis/mounts.hanse.dev/v1alpha1/clusteragents");
        let stored = unless("NotFound", kube.get(&format!("{agents}/{}", escaped(&self.name))))?;
        let mut agent = stored.unwrap_or_else(|| {
            let two: Vec<_> = place.regions.iter().map(|(name, _)| name).take(2).collect();
            json!({"metadata": {"name": self.name}, "spec": {"owner": place.user, "regions": two}})
        });
        check(&agent)?;
        if !self.regions.is_empty() {
            agent["spec"]["regions"] = json!(self.regions);
        }
        let server = |region: &Value| {
            let known = place.regions.iter().find(|(name, _)| region == name).map(|(_, url)| url.clone());
            let names: Vec<_> = place.regions.iter().map(|(name, _)| &**name).collect();
            known.ok_or_else(|| {
                ClientError::Refused(format!("there is no region {region}: give --regions of {}", names.join(",")))
            })
        };
        let invitation = Invitation {
            name: self.name.clone(),
            under,
            servers: agent["spec"]["regions"].as_array().into_iter().flatten().map(server).collect::<Result<_, _>>()?,
            cluster: place.cluster,
            authority: kube.context()?.cluster["certificate-authority-data"].as_str().map(str::to_owned),
            secret: secret(),
        };
        agent["spec"]["tokenHash"] = invitation.hash().into();
        agent["spec"]["tokenExpires"] = format!("{:.0}", Timestamp::now() + life).into();
        kube.store(&agents, &agent)?;
        Ok(invitation)
    }
}

/// The response of `/access/agents`.
#[derive(serde::Deserialize)]
struct AgentAccess {
    cluster: String,
    /// The requesting user, as a binding in a child workspace names that user.
    user: String,
    /// Region names and URLs, the best for an agent first.
    regions: Vec<(String, String)>,
}
