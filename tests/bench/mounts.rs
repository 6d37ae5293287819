//! Requests to 100 mounted clusters: alone, beside 1,000 watches and 40 followed logs, and beside ten more logs that nobody reads.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::client::Client;
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::{micros, ratio};

const CLUSTERS: usize = 100;
const ROUNDS: usize = 6;
const TURN: Duration = Duration::from_secs(3);
/// Until all buffers of an unread log are full.
const SETTLE: Duration = Duration::from_secs(3);

/// `pace` is added to the streams' queries: see [`hanse_tests::cluster`].
pub(crate) async fn mounts(pace: &str) -> Result<()> {
    let (federation, clusters) = (Federation::up("eu,us,ap", 1)?, Clusters::start()?);
    let names: Vec<_> = (0..CLUSTERS).map(|number| format!("c{number}")).collect();
    let agent = Agent::start(
        &federation,
        "a",
        &clusters.kubeconfig(&names.iter().map(String::as_str).collect::<Vec<_>>()),
        &[],
    )?;
    agent.says(" answers", CLUSTERS).await?;
    for (daemon, way) in [("eu-1", "at the agent's daemon"), ("ap-1", "through a third region")] {
        let (client, mut times) = (federation.client(daemon)?, [const { Vec::new() }; 3]);
        // In turns, so that a change of the machine's speed meets all.
        for _ in 0..ROUNDS {
            times[0].extend(latencies(&client).await?);
            let (mut read, mut unread) = (JoinSet::new(), Vec::new());
            let users = (0..10).map(|_| federation.client(daemon)).collect::<Result<Vec<_>>>()?;
            for (number, user) in (0..1_040).zip(users.iter().cycle()) {
                let kind = if number < 1_000 { "?watch" } else { "/a/log?follow" };
                let mut stream = user.watch(&(path(number, kind) + pace)).await?;
                read.spawn(async move { while let Ok(Some(_)) = stream.next().await {} });
            }
            times[1].extend(latencies(&client).await?);
            for (number, user) in users.iter().enumerate() {
                unread.push(user.watch(&path(number, "/a/log?flood")).await?);
            }
            times[2].extend(latencies(&client).await?);
            ensure!(read.try_join_next().is_none(), "a stream has ended");
        }
        let [alone, beside, stalled] = times.map(|mut all| {
            all.sort_unstable();
            [50, 99].map(|part| all[all.len() * part / 100])
        });
        println!(
            "mount {way:22} p50, p99 in us: alone {alone:?}, beside streams {beside:?}, and unread ones {stalled:?}: p99 {:.2} and {:.2} times",
            ratio(stalled[1], alone[1].try_into()?),
            ratio(stalled[1], beside[1].try_into()?),
        );
    }
    Ok(())
}

fn path(number: usize, rest: &str) -> String {
    format!("/clusters/root:c{}/api/v1/namespaces/default/pods{rest}", number % CLUSTERS)
}

async fn latencies(client: &Client) -> Result<Vec<u64>> {
    sleep(SETTLE).await;
    let (end, mut times) = (Instant::now() + TURN, Vec::new());
    while Instant::now() < end {
        let began = Instant::now();
        client.get(&path(times.len(), "")).await?.ok()?;
        times.push(micros(began.elapsed()));
    }
    Ok(times)
}
