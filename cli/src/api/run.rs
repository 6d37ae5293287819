//! `hanse api run`: polls the consumers of an export in each region, and runs one process for each.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use hanse_schema::value::{items, text};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::{self, JoinSet};

use super::catalog::{self, APIS};
use super::process::{Consumer, Program, log};
use super::reaper::Reaper;
use crate::client::ClientError;
use crate::kube::Kube;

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
    /// Limit the data segment of each process (RLIMIT_DATA). Reserved memory counts: a Go program needs about 256
    #[arg(long, value_name = "MIB")]
    max_memory: Option<u32>,
    /// The controller. It gets KUBECONFIG and HANSE_WORKSPACE; {kubeconfig} in an argument stands for the first
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// The consumers of one endpoint, by their logical clusters.
type Seen = (String, BTreeMap<String, Consumer>);

impl Run {
    /// Runs until SIGINT, SIGTERM or SIGHUP, and then stops all processes.
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(), ClientError> {
        let export = catalog::served(kube, workspace, &self.export)?;
        let name = text(&export["name"]);
        let endpoints = match self.local {
            true => {
                vec![format!("{}/services/apiexport/{}/{name}", kube.context()?.server().0, text(&export["cluster"]))]
            }
            false => items(&export["endpoints"]).iter().map(|url| text(url).to_owned()).collect(),
        };
        let (sender, receiver) = mpsc::channel(1);
        for endpoint in endpoints {
            let (kube, sender) = (kube.clone(), sender.clone());
            std::thread::spawn(move || follow(&kube, &endpoint, &sender));
        }
        let places = Semaphore::new(self.max_processes.get().into());
        let program = Program {
            command: self.command.clone(),
            config: kube.context()?.to_kubeconfig(),
            places,
            memory_mib_max: self.max_memory,
            reaper: Reaper::start().map_err(unsupervised)?,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let ended = runtime.and_then(|runtime| runtime.block_on(supervise(Arc::new(program), receiver)));
        ended.map_err(unsupervised)
    }
}

pub(super) fn unsupervised(error: std::io::Error) -> ClientError {
    ClientError::Refused(format!("processes cannot be supervised: {error}"))
}

async fn supervise(program: Arc<Program>, mut news: mpsc::Receiver<Seen>) -> std::io::Result<()> {
    let (mut interrupt, mut terminate, mut hangup) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    let (mut seen, mut tasks) = (BTreeMap::new(), JoinSet::new());
    // Dropping a sender stops its process. The entry stays until the process has exited.
    let mut running = HashMap::<task::Id, (Consumer, Option<oneshot::Sender<()>>)>::new();
    loop {
        tokio::select! {
            Some((endpoint, consumers)) = news.recv() => drop(seen.insert(endpoint, consumers)),
            Some(ended) = tasks.join_next_with_id() => drop(running.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id))),
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
            _ = hangup.recv() => break,
        }
        let wanted = named(seen.values().flatten());
        for (consumer, stop) in running.values_mut() {
            stop.take_if(|_| !wanted.contains(consumer));
        }
        // No two processes have the same consumer or the same name, not even while one of them is stopping.
        let taken: BTreeSet<String> =
            running.values().flat_map(|(own, _)| [own.url.clone(), own.path.clone()]).collect();
        for consumer in wanted.into_iter().filter(|new| !taken.contains(&new.url) && !taken.contains(&new.path)) {
            let (stop, stopped) = oneshot::channel();
            let task = tasks.spawn(Arc::clone(&program).keep(consumer.clone(), stopped));
            running.insert(task.id(), (consumer, Some(stop)));
        }
    }
    drop(running);
    tasks.join_all().await;
    Ok(())
}

/// Gives each consumer a unique name. Two can share a path while a region has not yet seen a rename: those are named by
/// their ids.
fn named<'a>(seen: impl Iterator<Item = (&'a String, &'a Consumer)> + Clone) -> BTreeSet<Consumer> {
    let mut holders = BTreeMap::<&str, usize>::new();
    seen.clone().for_each(|(_, consumer)| *holders.entry(&consumer.path).or_default() += 1);
    let name = |id: &String, path: &String| {
        if holders.get(&**path) == Some(&1) && !path.is_empty() { path.clone() } else { id.clone() }
    };
    seen.map(|(id, consumer)| Consumer { path: name(id, &consumer.path), url: consumer.url.clone() }).collect()
}

/// Polls the bindings of one region. While the region does not respond, its processes keep running.
fn follow(kube: &Kube, endpoint: &str, news: &mpsc::Sender<Seen>) {
    let (host, path) = catalog::split_endpoint(endpoint);
    let (bindings, mut said) = (format!("{path}/clusters/*{APIS}/v1alpha2/apibindings"), String::new());
    while !news.is_closed() {
        let state = match kube.get_at(host, &bindings) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_that_show_the_same_path_are_named_by_their_ids() {
        let consumer = |id: &str, path: &str| (id.to_owned(), Consumer { path: path.to_owned(), url: id.to_owned() });
        let seen =
            BTreeMap::from([consumer("a1", "root:shop"), consumer("b1", "root:shop"), consumer("c1", "root:lab")]);
        assert_eq!(
            named(seen.iter()).iter().map(|consumer| &consumer.path).collect::<Vec<_>>(),
            ["a1", "b1", "root:lab"]
        );
    }
}
