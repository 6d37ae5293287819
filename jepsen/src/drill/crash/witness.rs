//! The clients of one move. They write through every daemon, and look out for a second owner.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{PARENT, Subject, TARGET};
use crate::client::HttpClient;
use crate::port::{Client, Request, Target};
use crate::workload::clusters::PATIENCE;
use crate::workload::objects;

const LOGICAL_CLUSTERS: &str = "/clusters/*/apis/core.kcp.io/v1alpha1/logicalclusters";
const CONFIG_MAPS: &str = "/clusters/*/api/v1/configmaps";
/// Short, because some daemons are stopped.
const TIMEOUT: Duration = Duration::from_secs(1);
const EVERY: Duration = Duration::from_millis(50);

/// Running clients.
pub(super) struct Witness {
    shared: Arc<Shared>,
    loops: JoinSet<()>,
}

struct Shared {
    client: Arc<HttpClient>,
    subject: Subject,
    /// Every write holds it for reading.
    gate: RwLock<()>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// Counts the creations. Two in a row have the same name.
    creations: u64,
    acknowledged: BTreeSet<String>,
    /// A daemon of the target has listed the LogicalCluster.
    has_opened: bool,
    /// The evidence of two owners.
    broken: Option<String>,
    is_over: bool,
}

/// Whether a daemon's region has a logical cluster at home; `None` if the daemon does not tell.
pub(super) async fn has_door(client: &HttpClient, daemon: &str, id: &str) -> Option<bool> {
    names(client, daemon, LOGICAL_CLUSTERS, id).await.map(|names| !names.is_empty())
}

/// The ConfigMaps of a logical cluster that a daemon's region holds, also in transit; none if the daemon does not tell.
pub(super) async fn held(client: &HttpClient, daemon: &str, id: &str) -> BTreeSet<String> {
    names(client, daemon, CONFIG_MAPS, id).await.unwrap_or_default()
}

async fn names(client: &HttpClient, daemon: &str, path: &str, id: &str) -> Option<BTreeSet<String>> {
    let request = Request { timeout: TIMEOUT, ..Request::new("GET", path, Value::Null) };
    let answer = client.request(daemon, request).await.ok()?;
    let own =
        answer.body["items"].as_array()?.iter().filter(|it| it["metadata"]["annotations"]["kcp.io/cluster"] == id);
    Some(own.map(|it| objects::name(it).to_owned()).collect())
}

impl Witness {
    /// Starts a client at each daemon.
    pub(super) fn start(client: &Arc<HttpClient>, subject: &Subject) -> Self {
        let (gate, notes) = (RwLock::new(()), Mutex::default());
        let shared = Arc::new(Shared { client: Arc::clone(client), subject: subject.clone(), gate, notes });
        let mut loops = JoinSet::new();
        for daemon in client.targets() {
            let shared = Arc::clone(&shared);
            loops.spawn(async move {
                while !shared.is_over() {
                    tokio::join!(shared.write(&daemon.name), shared.look(&daemon), sleep(EVERY));
                }
            });
        }
        Self { shared, loops }
    }

    /// The names whose creation was acknowledged.
    pub(super) fn acknowledged(&self) -> BTreeSet<String> {
        self.shared.notes().acknowledged.clone()
    }

    /// Waits until some more writes are acknowledged.
    pub(super) async fn written(&self) -> Result<()> {
        let (before, begun) = (self.acknowledged().len(), Instant::now());
        while self.acknowledged().len() < before + 5 {
            ensure!(begun.elapsed() < PATIENCE, "writes fail for {} s", PATIENCE.as_secs());
            sleep(EVERY).await;
        }
        Ok(())
    }

    /// Waits for the writes that are under way. No other begins while the guard lives.
    pub(super) async fn quiet(&self) -> RwLockWriteGuard<'_, ()> {
        self.shared.gate.write().await
    }

    /// Stops the clients, and returns the acknowledged names. Fails if they have seen two owners.
    pub(super) async fn end(mut self) -> Result<BTreeSet<String>> {
        self.shared.notes().is_over = true;
        while let Some(ended) = self.loops.join_next().await {
            ended.context("a client failed")?;
        }
        let broken = self.shared.notes().broken.take();
        match broken {
            Some(why) => bail!("two owners: {why}"),
            None => Ok(self.acknowledged()),
        }
    }
}

impl Shared {
    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_over(&self) -> bool {
        self.notes().is_over
    }

    async fn write(&self, daemon: &str) {
        let _writing = self.gate.read().await;
        let name = {
            let mut notes = self.notes();
            notes.creations += 1;
            format!("w{}", notes.creations / 2)
        };
        let request = Request { timeout: TIMEOUT, ..objects::create("crash", &self.subject.path, &name, &Value::Null) };
        if self.client.request(daemon, request).await.is_ok_and(|answer| answer.status == 201) {
            let mut notes = self.notes();
            if !notes.acknowledged.insert(name.clone()) {
                notes.broken = Some(format!("{name} was created a second time, through {daemon}"));
            }
        }
    }

    /// Once the target has had the workspace at home, the source must never have it again.
    async fn look(&self, daemon: &Target) {
        let had_opened = self.notes().has_opened;
        if daemon.region == PARENT.region || has_door(&self.client, &daemon.name, &self.subject.id).await != Some(true)
        {
            return;
        }
        let mut notes = self.notes();
        if daemon.region == TARGET.region {
            notes.has_opened = true;
        } else if had_opened {
            notes.broken = Some(format!("{} has the workspace at home after the target has opened it", daemon.name));
        }
    }
}
