//! Mounted clusters while their agent fails. The tour has real clusters; here a stand-in shows what arrives.

mod by_url;
mod identity;
mod kubeconfigs;
mod limits;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use hanse_tests::agent::Agent;
use hanse_tests::client::{Client, Watch};
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use hanse_tests::relay::Relay;
use rustix::process::Signal;
use serde_json::json;

use crate::orders::set_inactive;
use crate::{WORKSPACES, eventually, runtime};

const PODS: &str = "/clusters/root:prod/api/v1/pods";
const MOUNTS: &str = "/clusters/root/apis/mounts.hanse.dev/v1alpha1/clustermounts";

/// Waits until the cluster answers each client.
async fn served(clients: &[Client]) -> Result<()> {
    try_join_all(
        clients.iter().map(|client| eventually("it answers", client, PODS, |seen| seen["path"] == "/prod/api/v1/pods")),
    )
    .await
    .map(drop)
}

/// Opens watches, does something to the agent, and expects the watches to end after whole events.
async fn watches_end(clients: &[Client], fault: impl FnOnce() -> Result<()>) -> Result<Instant> {
    let path = format!("{PODS}?watch");
    let mut watches = try_join_all(clients.iter().cycle().take(30).map(|client| client.watch(&path))).await?;
    ensure!(try_join_all(watches.iter_mut().map(Watch::next)).await?.iter().all(Option::is_some));
    // Into the middle of the next event.
    tokio::time::sleep(Duration::from_millis(700)).await;
    let began = Instant::now();
    fault()?;
    for watch in &mut watches {
        while watch.next_within(Duration::from_secs(20)).await?.is_some() {
            ensure!(began.elapsed() < Duration::from_secs(20), "a watch goes on");
        }
        ensure!(watch.is_between_events());
    }
    Ok(began)
}

async fn expect_away(clients: &[Client], words: &str) -> Result<()> {
    for client in clients {
        let answer = client.get(PODS).await?;
        ensure!(answer.status == 503 && answer.json()["message"].to_string().contains(words), "{answer:?}");
    }
    Ok(())
}

/// Lets the relay's open connections die in silence. New ones work.
async fn forget_connections(relay: &Relay) {
    relay.cut.send_replace(true);
    tokio::time::sleep(Duration::from_secs(1)).await;
    relay.cut.send_replace(false);
}

/// Expects a watch to end before kubectl's would, which waits 45 s for a dead connection.
async fn ends(watch: &mut Watch) -> Result<()> {
    let began = Instant::now();
    while watch.next_within(Duration::from_secs(45)).await?.is_some() {
        ensure!(began.elapsed() < Duration::from_secs(45), "a watch goes on");
    }
    Ok(())
}

#[test]
#[ignore = "slow: waits for a dead connection to be noticed"]
fn a_watch_without_pings_ends_after_its_timeout_or_a_failed_probe() -> Result<()> {
    let federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let (clusters, clients) = (Clusters::start()?, [federation.client("eu-1")?]);
        let relay = Relay::to(vec![clusters.address.to_string()]).await?;
        let relayed = relay.url.trim_start_matches("https://");
        let kubeconfig = clusters.kubeconfig(&["prod"]).replace(&clusters.address.to_string(), relayed);
        let _agent = Agent::start(&federation, "a", &kubeconfig, &[])?;
        served(&clients).await?;
        let mut endless = clients[0].watch(&format!("{PODS}?watch")).await?;
        let mut timed = clients[0].watch(&format!("{PODS}?watch&timeoutSeconds=1")).await?;
        ensure!(timed.next().await?.is_some() && endless.next().await?.is_some());
        ends(&mut timed).await?;
        forget_connections(&relay).await;
        ends(&mut endless).await?;
        served(&clients).await
    })
}

/// Reads and writes for ever. Only a write may stay unanswered.
async fn load(client: &Client) -> Result<()> {
    loop {
        let (read, written) = (client.get(PODS).await, client.post(PODS, &json!({})).await);
        // A body can break off.
        ensure!(read.as_ref().map_or(true, |read| [200, 503].contains(&read.status.as_u16())), "{read:?}");
        ensure!(
            written.as_ref().map_or(true, |written| [200, 503, 504].contains(&written.status.as_u16())),
            "{written:?}"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
#[ignore = "slow: waits for four faults to be noticed"]
fn an_agent_is_killed_frozen_cut_off_and_replaced_under_load() -> Result<()> {
    let federation = Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let clusters = Clusters::start()?;
        let clients = &[federation.client("eu-1")?, federation.client("us-1")?, federation.client("ap-1")?];
        let relay = async |name| Relay::to(vec![federation.access(name)?.address]).await;
        let relays = [relay("eu-1").await?, relay("us-1").await?];
        let cut = |is_cut| relays.iter().for_each(|relay| relay.cut.send_modify(|cut| *cut = is_cut));
        let start = || {
            Agent::start(
                &federation,
                "a",
                &clusters.kubeconfig(&["prod"]),
                &["--server", &relays[0].url, "--server", &relays[1].url],
            )
        };
        let recovered = async |what: &str, since: Instant| {
            served(clients).await.map(|()| println!("{what}: served after {:?}", since.elapsed()))
        };
        let first = start()?;
        served(clients).await?;
        let faults = async {
            watches_end(clients, || first.signal(Signal::KILL)).await?;
            expect_away(clients, "was last heard at 20").await?;
            eventually("it is shown", &clients[1], &format!("{WORKSPACES}/prod"), |own| {
                own["status"]["phase"] == "Unavailable"
            })
            .await?;
            let second = start()?;
            recovered("killed and started", Instant::now()).await?;

            watches_end(clients, || second.signal(Signal::STOP)).await?;
            expect_away(clients, "reaches region eu or us").await?;
            second.signal(Signal::CONT)?;
            recovered("frozen and thawed", Instant::now()).await?;

            watches_end(clients, || {
                cut(true);
                Ok(())
            })
            .await?;
            tokio::time::sleep(Duration::from_secs(3)).await;
            expect_away(clients, "cluster root:prod is out of reach").await?;
            cut(false);
            recovered("cut off and mended", Instant::now()).await?;

            let mut third = None;
            let began = watches_end(clients, || {
                second.signal(Signal::STOP).and_then(|()| start()).map(|new| third = Some(new))
            })
            .await?;
            recovered("frozen and replaced, from the fault on", began).await?;
            eventually("it is shown", &clients[1], &format!("{WORKSPACES}/prod"), |own| {
                own["status"]["phase"] == "Ready"
            })
            .await
            .map(drop)
        };
        tokio::select! {
            done = faults => done?,
            Err(error) = try_join_all(clients.iter().map(load)) => return Err(error),
        }
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

#[test]
fn the_watches_of_a_mounted_cluster_end_in_every_region_when_its_workspace_is_inactive_or_deleted() -> Result<()> {
    let federation = Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let clusters = Clusters::start()?;
        let clients = &[federation.client("eu-1")?, federation.client("us-1")?, federation.client("ap-1")?];
        let _agent = Agent::start(&federation, "a", &clusters.kubeconfig(&["prod"]), &[])?;
        let (own, path) = (format!("{WORKSPACES}/prod"), format!("{PODS}?watch"));
        for deletes in [false, true] {
            served(clients).await?;
            let id = clients[0].get(&own).await?.ok()?["spec"]["cluster"].as_str().unwrap_or_default().to_owned();
            let mut watches = try_join_all(clients.iter().map(|client| client.watch(&path))).await?;
            ensure!(try_join_all(watches.iter_mut().map(Watch::next)).await?.iter().all(Option::is_some));
            match deletes {
                true => clients[0].delete(&own).await?.ok()?,
                false => set_inactive(&clients[0], &id, Some("true")).await?,
            };
            let began = Instant::now();
            for watch in &mut watches {
                while watch.next_within(Duration::from_secs(20)).await?.is_some() {
                    ensure!(began.elapsed() < Duration::from_secs(20), "a watch goes on");
                }
            }
            if !deletes {
                set_inactive(&clients[0], &id, None).await?;
            }
        }
        Ok(())
    })
}

/// kcp's `kubectl ws tree` shows a workspace with `spec.mount` as a leaf, and sends it no request.
#[test]
fn what_kubectl_ws_asks_about_a_mount_is_answered_in_every_region() -> Result<()> {
    let federation = Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let clusters = Clusters::start()?;
        let clients = &[federation.client("eu-1")?, federation.client("us-1")?, federation.client("ap-1")?];
        let _agent = Agent::start(&federation, "a", &clusters.kubeconfig(&["prod"]), &[])?;
        served(clients).await?;
        let discovery = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";
        for client in clients {
            for path in ["/api", "/apis", "/apis/apis.kcp.io/v1alpha2/apibindings"] {
                let arrived = client.get_as(discovery, &format!("/clusters/root:prod{path}")).await?.ok()?;
                ensure!(arrived["path"] == format!("/prod{path}"), "{arrived}");
                ensure!(arrived["headers"].to_string().contains(&format!("accept: {discovery}")), "{arrived}");
            }
            let own = format!("{WORKSPACES}/prod");
            let own = eventually("it is ready", client, &own, |own| own["status"]["phase"] == "Ready").await?;
            let listed = client.get(WORKSPACES).await?.ok()?;
            for spec in [&own["spec"], &listed["items"][0]["spec"]] {
                ensure!(spec["mount"]["ref"]["kind"] == "ClusterMount", "{spec}");
                ensure!(spec["URL"].as_str().is_some_and(|url| url.ends_with("/clusters/root:prod")), "{spec}");
            }
        }
        Ok(())
    })
}

#[test]
#[ignore = "slow: waits for a dead cluster to be noticed"]
fn behind_a_balancer_unread_logs_stop_nobody_and_a_dead_cluster_is_named() -> Result<()> {
    let federation = Federation::up("eu", 3)?;
    runtime()?.block_on(async {
        let clusters = Clusters::start()?;
        let clients = &[federation.client("eu-1")?, federation.client("eu-2")?, federation.client("eu-3")?];
        let balancer = Relay::to(federation.members()?.into_iter().map(|member| member.api).collect()).await?;
        let agent = Agent::start(&federation, "a", &clusters.kubeconfig(&["prod"]), &["--server", &balancer.url])?;
        served(clients).await?;
        let flood = format!("{PODS}/a/log?flood");
        let _unread = try_join_all(
            clients.iter().cycle().take(9).map(|client| client.send(http::Method::GET, &flood, "", Bytes::new())),
        )
        .await?;
        let path = format!("{PODS}?watch");
        for mut watch in try_join_all(clients.iter().cycle().take(60).map(|client| client.watch(&path))).await? {
            ensure!(watch.next_within(Duration::from_secs(30)).await?.is_some());
        }
        let mount = format!("{MOUNTS}/prod");
        let status = eventually("it is ready", &clients[0], &mount, |mount| mount["status"]["phase"] == "Ready")
            .await?["status"]
            .take();
        ensure!(
            status["version"] == "v1.2.3"
                && status["lastContact"].is_string()
                && status["URL"].to_string().contains("/clusters/root:prod")
        );

        drop(clusters);
        agent.says("cannot use it since", 1).await?;
        expect_away(clients, "cluster prod is out of reach: its agent cannot use it since 20").await?;
        eventually("it says why", &clients[0], &mount, |mount| {
            mount["status"]["message"].to_string().contains("refused")
        })
        .await?;
        clients[0].delete(&format!("{WORKSPACES}/prod")).await?.ok()?;
        eventually("the mount goes", &clients[0], MOUNTS, |list| list["items"] == json!([])).await.map(drop)
    })
}
