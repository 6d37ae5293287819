//! The load for `gap`, `power` and `sites`: writers that create objects with unique names and record each outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::client::HttpClient;
use crate::port::{Client, NoAnswer, Request};
use crate::workload::objects;

/// Running writers.
pub struct Load {
    stop: watch::Sender<bool>,
    writers: JoinSet<Vec<Write>>,
    progress: Arc<Progress>,
}

/// For each daemon, the time at which the newest write that it acknowledged was sent.
type Progress = Mutex<BTreeMap<String, Instant>>;

/// One attempt.
#[derive(Debug, Clone)]
pub struct Write {
    /// The name of the object, never used before.
    pub name: String,
    /// The daemon that was asked.
    pub daemon: String,
    /// The time of the acknowledgement, if it succeeded.
    pub acknowledged: Option<Instant>,
    /// It certainly had no effect.
    pub refused: bool,
}

impl Load {
    /// Starts the writers and spreads them over these daemons. They write to the logical cluster `cluster`, and
    /// object names start with `prefix`.
    #[must_use]
    pub fn start(client: &Arc<HttpClient>, daemons: &[String], cluster: &str, prefix: &str, timeout: Duration) -> Self {
        let (stop, stopped) = watch::channel(false);
        let mut writers = JoinSet::new();
        let progress = Arc::new(Progress::default());
        for writer in 0..WRITERS.max(daemons.len()) {
            let (client, stopped, progress) = (Arc::clone(client), stopped.clone(), Arc::clone(&progress));
            let path = objects::path(cluster);
            let daemon = daemons[writer % daemons.len()].clone();
            let prefix = format!("{prefix}-{writer}");
            writers.spawn(async move { write(&client, &daemon, &path, &prefix, timeout, &stopped, &progress).await });
        }
        Self { stop, writers, progress }
    }

    /// Whether this daemon has acknowledged a write that was sent after `since`.
    #[must_use]
    pub fn has_written(&self, daemon: &str, since: Instant) -> bool {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner).get(daemon).is_some_and(|sent| *sent > since)
    }

    /// Stops the writers and returns all attempts.
    ///
    /// # Errors
    /// A writer panicked.
    pub async fn end(mut self) -> Result<Vec<Write>> {
        self.stop.send_replace(true);
        let mut all = Vec::new();
        while let Some(written) = self.writers.join_next().await {
            all.extend(written.context("a writer failed")?);
        }
        Ok(all)
    }
}

async fn write(
    client: &HttpClient,
    daemon: &str,
    path: &str,
    prefix: &str,
    timeout: Duration,
    stopped: &watch::Receiver<bool>,
    progress: &Progress,
) -> Vec<Write> {
    let mut writes = Vec::new();
    for number in 0.. {
        if *stopped.borrow() {
            break;
        }
        let name = format!("{prefix}-{number}");
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        let request = Request { timeout, ..Request::new("POST", path, body) };
        let sent = Instant::now();
        let (acknowledged, refused) = match client.request(daemon, request).await {
            Ok(answer) if (200..300).contains(&answer.status) => (Some(Instant::now()), false),
            Ok(answer) => (None, answer.status < 500),
            Err(NoAnswer::NotSent(_)) => (None, true),
            Err(NoAnswer::Unknown(_)) => (None, false),
        };
        if acknowledged.is_none() {
            tokio::time::sleep(AGAIN_AFTER).await;
        } else {
            let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
            let newest = progress.entry(daemon.to_owned()).or_insert(sent);
            *newest = sent.max(*newest);
        }
        writes.push(Write { name, daemon: daemon.to_owned(), acknowledged, refused });
    }
    writes
}

/// Lists the names of all objects of a logical cluster at one daemon, retrying until it responds.
///
/// # Errors
/// The daemon does not respond within 30 seconds, or lists an object twice.
pub async fn listed(client: &HttpClient, daemon: &str, cluster: &str) -> Result<BTreeSet<String>> {
    let begin = Instant::now();
    loop {
        let why = match client.request(daemon, Request::new("GET", objects::path(cluster), Value::Null)).await {
            Ok(answer) if answer.status == 200 => {
                let items = answer.body["items"].as_array().cloned().unwrap_or_default();
                let names: Vec<String> =
                    items.iter().filter_map(|item| item["metadata"]["name"].as_str().map(str::to_owned)).collect();
                let distinct: BTreeSet<String> = names.iter().cloned().collect();
                if names.len() != distinct.len() {
                    bail!("{daemon} lists an object twice");
                }
                return Ok(distinct);
            }
            Ok(answer) => format!("{} {}", answer.status, answer.body["message"]),
            Err(why) => why.to_string(),
        };
        if begin.elapsed() > LISTED_MAX {
            bail!("{daemon} does not list: {why}");
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

const WRITERS: usize = 8;
/// The delay after a failed write.
const AGAIN_AFTER: Duration = Duration::from_millis(5);
const LISTED_MAX: Duration = Duration::from_secs(30);
