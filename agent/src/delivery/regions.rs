//! The agent's clients for the regions of Hanse. A syncer watches every region, because each has its own consumers.
//!
//! Each region is probed as a cluster is, while any syncer runs. A failed probe replaces the client, and so ends the
//! requests and watches on connections that a partition has left dead.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Request;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::cluster::{State, said, within};
use crate::dial::Dialer;
use crate::error::explained;
use crate::kubeconfig::{items, text};

const PROBE_INTERVAL: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(100);

/// The state of each region, by its URL.
pub(crate) type Regions = BTreeMap<String, watch::Receiver<State>>;

/// Keeps `regions` current for ever. With `is_fixed`, `servers` replace the URLs that the regions announce.
pub(crate) async fn observe(
    regions: &watch::Sender<Regions>,
    dialer: watch::Receiver<Dialer>,
    servers: Vec<String>,
    is_fixed: bool,
) {
    let (announced, mut probes) = (watch::Sender::new(servers.clone()), BTreeMap::<String, JoinSet<()>>::new());
    while regions.receiver_count() == 0 {
        sleep(POLL).await;
    }
    let mut wanted = announced.subscribe();
    loop {
        let mut all = wanted.borrow_and_update().clone();
        if is_fixed {
            all.clone_from(&servers);
        }
        probes.retain(|server, _| all.contains(server));
        regions.send_modify(|regions| {
            regions.retain(|server, _| all.contains(server));
            for server in all.into_iter().filter(|server| !regions.contains_key(server)).collect::<Vec<_>>() {
                let state = watch::Sender::new(None);
                regions.insert(server.clone(), state.subscribe());
                probes.insert(
                    server.clone(),
                    JoinSet::from_iter([probe(server, state, dialer.clone(), announced.clone())]),
                );
            }
        });
        drop(wanted.changed().await);
    }
}

async fn probe(
    server: String,
    state: watch::Sender<State>,
    mut dialer: watch::Receiver<Dialer>,
    announced: watch::Sender<Vec<String>>,
) {
    let (mut listed, mut logged) = (Vec::new(), false);
    loop {
        // A renewal brings a new certificate.
        let kept = state.borrow().clone().and_then(Result::ok).filter(|_| !dialer.has_changed().unwrap_or(false));
        let client = kept.map_or_else(|| dialer.borrow_and_update().client(&server), Ok);
        let probed = within(PROBE_TIMEOUT, async {
            let (client, request) = (client?, Request::get("/access/regions").body(Vec::new()).map_err(explained)?);
            match client.request::<Value>(request).await {
                Err(kube_client::Error::Api(_)) => Ok((client, Value::Null)),
                page => Ok((client, page.map_err(said)?)),
            }
        });
        let probed = probed.await;
        match &probed {
            Ok((_, page)) => {
                let servers: Vec<String> =
                    items(&page["items"]).iter().map(|own| text(&own["server"]).to_owned()).collect();
                // Only a change counts: two regions can disagree for as long as they are cut off from each other.
                if !servers.is_empty() && servers != listed {
                    announced.send_modify(|all| {
                        all.retain(|own| servers.contains(own) || !listed.contains(own));
                        all.extend(servers.iter().filter(|own| !all.contains(own)).cloned().collect::<Vec<_>>());
                    });
                    listed = servers;
                }
            }
            Err(why) if !logged => tracing::warn!("the orders of the region at {server} wait: {why}"),
            Err(_) => {}
        }
        logged = probed.is_err();
        state.send_replace(Some(probed.map(|(client, _)| client)));
        sleep(if logged { RETRY } else { PROBE_INTERVAL }).await;
    }
}
