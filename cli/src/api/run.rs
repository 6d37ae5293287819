//! `hanse api run`: follows the consumers of an export in each region, and keeps one process for each.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;

use super::catalog::{self, APIS, items, text};
use super::process::{Consumer, Program, log};
use crate::client::ClientError;
use crate::kubectl::Kubectl;

const LOOK_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(super) struct Run {
    /// The export: a name in the workspace, or PATH:NAME
    #[arg(long, value_name = "NAME")]
    export: String,
    /// Serve only the consumers in the region of the context [default: all regions that there are at the start]
    #[arg(long)]
    local: bool,
    /// Further consumers wait until one leaves
    #[arg(long, default_value = "100", value_name = "N")]
    max_processes: NonZeroU16,
    /// Limit the data segment of each process (RLIMIT_DATA)
    #[arg(long, value_name = "MIB")]
    max_memory: Option<u32>,
    /// The controller. It gets KUBECONFIG and HANSE_WORKSPACE; {kubeconfig} in an argument stands for the first
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// The consumers of one endpoint, by their logical clusters.
type Seen = (String, BTreeMap<String, Consumer>);

impl Run {
    /// Runs until SIGINT, SIGTERM or SIGHUP, and then ends all processes.
    pub(super) fn run(&self, kubectl: &Kubectl, workspace: &str) -> Result<(), ClientError> {
        let (path, name) = catalog::reference(workspace, &self.export)?;
        let missing = || {
            ClientError::Refused(format!(
                "{path}:{name} does not exist, or you lack the verb list on its apiexports/content"
            ))
        };
        let export = catalog::find(kubectl, (&path, name), "serves")?.ok_or_else(missing)?;
        let endpoints = match self.local {
            true => vec![format!(
                "{}/services/apiexport/{}/{name}",
                kubectl.context()?.server().0,
                text(&export["cluster"])
            )],
            false => items(&export["endpoints"]).iter().map(|url| text(url).to_owned()).collect(),
        };
        let (sender, receiver) = mpsc::channel(1);
        for endpoint in endpoints {
            let (kubectl, sender) = (kubectl.clone(), sender.clone());
            std::thread::spawn(move || follow(&kubectl, &endpoint, &sender));
        }
        let places = Semaphore::new(self.max_processes.get().into());
        let program = Program {
            command: self.command.clone(),
            config: kubectl.config()?,
            places,
            memory_mib_max: self.max_memory,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let ended = runtime.and_then(|runtime| runtime.block_on(supervise(Arc::new(program), receiver)));
        ended.map_err(|error| ClientError::Refused(format!("processes cannot be supervised: {error}")))
    }
}

async fn supervise(program: Arc<Program>, mut news: mpsc::Receiver<Seen>) -> std::io::Result<()> {
    let (mut interrupt, mut terminate, mut hangup) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    // A process ends when its sender is dropped.
    let (mut running, mut tasks) = (BTreeMap::<String, BTreeMap<String, oneshot::Sender<()>>>::new(), JoinSet::new());
    loop {
        let (endpoint, consumers) = tokio::select! {
            Some(seen) = news.recv() => seen,
            Some(_) = tasks.join_next() => continue,
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
            _ = hangup.recv() => break,
        };
        let running = running.entry(endpoint).or_default();
        running.retain(|id, _| consumers.contains_key(id));
        for (id, consumer) in consumers {
            running.entry(id).or_insert_with(|| {
                let (stop, stopped) = oneshot::channel();
                tasks.spawn(Arc::clone(&program).keep(consumer, stopped));
                stop
            });
        }
    }
    drop(running);
    tasks.join_all().await;
    Ok(())
}

/// Lists the bindings of one region again and again. While it does not answer, its processes stay.
fn follow(kubectl: &Kubectl, endpoint: &str, news: &mpsc::Sender<Seen>) {
    let (host, path) = endpoint.split_at(endpoint.find("/services/").unwrap_or_default());
    let (bindings, mut said) = (format!("{path}/clusters/*{APIS}/v1alpha2/apibindings"), String::new());
    while !news.is_closed() {
        let list = kubectl.run(&["get", "--request-timeout=30s", "--server", host, "--raw", &bindings], "");
        let state = match list.and_then(|list| Ok(serde_json::from_str::<Value>(&list)?)) {
            Ok(list) => {
                let consumers: BTreeMap<_, _> =
                    items(&list["items"]).iter().filter_map(|binding| consumer(endpoint, binding)).collect();
                let state = format!("consumers: {}", consumers.len());
                drop(news.blocking_send((endpoint.to_owned(), consumers)));
                state
            }
            Err(error) => format!("its consumers cannot be listed: {error}"),
        };
        if state != said {
            log(host, &state);
            said = state;
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

/// A binding that is being deleted counts: its controller has finalizers to remove.
fn consumer(endpoint: &str, binding: &Value) -> Option<(String, Consumer)> {
    let [id, path] =
        ["kcp.io/cluster", "kcp.io/path"].map(|key| text(&binding["metadata"]["annotations"][key]).to_owned());
    (binding["status"]["phase"] == "Bound")
        .then(|| (id.clone(), Consumer { url: format!("{endpoint}/clusters/{id}"), path }))
}
