//! Maintains the control connection to one region, and opens the data connections that the daemon requests.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use hanse_tunnel::control::converse;
use hanse_tunnel::message::{Dial, Report};
use hyper_util::rt::TokioIo;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use crate::cluster::Clusters;
use crate::dial::Dialer;
use crate::invitation::secret;
use crate::proxy;

/// The minimum and maximum back-off between two dials.
const PAUSES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(800));
/// Limit of data connections; the daemon's requests for more are dropped. The daemon's own limits are lower.
const CONNECTIONS_MAX: usize = 16_384;
/// Limit of concurrent handshakes. Further ones wait, so that a burst of watches does not starve the heartbeats.
const HANDSHAKES_MAX: usize = 64;

/// State shared by all links.
#[derive(Clone)]
pub(crate) struct Shared {
    /// Replaced with each renewal.
    pub(crate) dialer: watch::Receiver<Dialer>,
    pub(crate) report: watch::Receiver<Report>,
    pub(crate) clusters: Arc<Clusters>,
}

/// Runs until it is dropped. Data connections outlive their control connection.
pub(crate) async fn keep(server: String, shared: Shared) {
    let link = Arc::new(Link { server, shared, instance: secret(), handshakes: Semaphore::new(HANDSHAKES_MAX) });
    let (mut connections, mut pause, mut logged) = (JoinSet::new(), PAUSES.0, String::new());
    loop {
        match link.dialer().open(&link.server, "control", &link.instance).await {
            Ok(control) => {
                tracing::info!("connected to {}", link.server);
                let mut report = link.shared.report.clone();
                report.mark_changed();
                let reports = stream::unfold(report, |mut report| async {
                    report.changed().await.ok()?;
                    let now = report.borrow_and_update().clone();
                    Some((now, report))
                });
                let dial = |wanted: Dial| {
                    while connections.try_join_next().is_some() {}
                    for _ in 0..wanted.connections.min(CONNECTIONS_MAX - connections.len()) {
                        connections.spawn(Arc::clone(&link).data());
                    }
                };
                let why = converse(TokioIo::new(control), reports, dial).await;
                tracing::warn!("lost {}: {why}", link.server);
                (pause, logged) = (PAUSES.0, String::new());
            }
            // Logs only at the maximum back-off: the first attempts can arrive before the region has its copy of the
            // ClusterAgent.
            Err(error) if pause == PAUSES.1 && error.to_string() != logged => {
                logged = error.to_string();
                tracing::warn!("cannot connect, and keeps trying: {logged}");
            }
            Err(_) => {}
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

struct Link {
    server: String,
    shared: Shared,
    instance: String,
    handshakes: Semaphore,
}

impl Link {
    fn dialer(&self) -> Dialer {
        self.shared.dialer.borrow().clone()
    }

    async fn data(self: Arc<Self>) {
        let turn = self.handshakes.acquire().await;
        let opened = self.dialer().open(&self.server, "data", &self.instance).await;
        drop(turn);
        match opened {
            Ok(connection) => proxy::serve(connection, Arc::clone(&self.shared.clusters)).await,
            Err(error) => tracing::warn!("a data connection was not opened: {error}"),
        }
    }
}
