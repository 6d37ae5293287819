//! Requests to 100 mounted clusters: alone, beside 1,000 watches and 40 followed logs, and beside ten more logs that nobody reads.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::client::Client;
use hanse_tests::cluster::Clusters;
use hanse_tests::federation::Federation;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::{micros, ratio};

const CLUSTERS: usize = 100;
const ROUNDS: usize = 15;
const TURN: Duration = Duration::from_millis(1500);
/// Until all buffers of an unread log are full.
const FILLING: Duration = Duration::from_secs(3);
/// Until streams are open, or closed.
const SETTLING: Duration = Duration::from_millis(1500);

/// `pace` is added to the streams' queries: see [`hanse_tests::cluster`].
pub(crate) async fn mounts(pace: &str) -> Result<()> {
    // Clusters, readers of streams and the measuring user are three programs in life. On one thread they would wait for each other.
    static APART: LazyLock<[io::Result<Runtime>; 2]> =
        LazyLock::new(|| [(); 2].map(|()| Builder::new_multi_thread().worker_threads(1).enable_all().build()));
    let [Ok(of_clusters), Ok(of_user)] = &*APART else { bail!("the system refuses threads") };
    let (federation, clusters) =
        (Federation::up("eu,us,ap", 1)?, of_clusters.spawn(async { Clusters::start() }).await??);
    let names: Vec<_> = (0..CLUSTERS).map(|number| format!("c{number}")).collect();
    let agent = Agent::start(
        &federation,
        "a",
        &clusters.kubeconfig(&names.iter().map(String::as_str).collect::<Vec<_>>()),
        &[],
    )?;
    agent.says(" answers", CLUSTERS).await?;
    for (daemon, way) in [("eu-1", "at the agent's daemon"), ("ap-1", "through a third region")] {
        let (client, mut times) = (Arc::new(federation.client(daemon)?), [const { Vec::new() }; 3]);
        let turn = |wait| of_user.spawn(latencies(Arc::clone(&client), wait));
        // In turns, so that a change of the machine's speed meets all.
        for _ in 0..ROUNDS {
            times[0].push(turn(SETTLING).await??);
            let (mut read, mut unread) = (JoinSet::new(), Vec::new());
            let users = (0..10).map(|_| federation.client(daemon)).collect::<Result<Vec<_>>>()?;
            for (number, user) in (0..1_040).zip(users.iter().cycle()) {
                let kind = if number < 1_000 { "?watch" } else { "/a/log?follow" };
                let mut stream = user.watch(&(path(number, kind) + pace)).await?;
                read.spawn(async move { while let Ok(Some(_)) = stream.next().await {} });
            }
            times[1].push(turn(SETTLING).await??);
            for (number, user) in users.iter().enumerate() {
                unread.push(user.watch(&path(number, "/a/log?flood")).await?);
            }
            times[2].push(turn(FILLING).await??);
            ensure!(read.try_join_next().is_none(), "a stream has ended");
        }
        let [alone, beside, stalled] = times.each_ref().map(|turns| p50_p99(turns.concat()));
        println!(
            "mount {way:22} p50, p99 in us: alone {alone:?}, beside streams {beside:?}, and unread ones {stalled:?}: p99 {:.2} and {:.2} times",
            ratio(stalled[1], alone[1].try_into()?),
            ratio(stalled[1], beside[1].try_into()?),
        );
        // One stall of the machine decides the p99 of all turns together.
        let [alone, beside, stalled] =
            times.map(|turns| turns.into_iter().map(|turn| p50_p99(turn)[1]).collect::<Vec<_>>());
        println!(
            "      quartiles of the rounds' ratios: {:.2?} and {:.2?}; alone against the next round alone {:.2?}",
            quartiles(&stalled, &alone)?,
            quartiles(&stalled, &beside)?,
            quartiles(&alone[1..], &alone)?,
        );
    }
    Ok(())
}

fn p50_p99(mut times: Vec<u64>) -> [u64; 2] {
    times.sort_unstable();
    [50, 99].map(|part| times[times.len() * part / 100])
}

fn quartiles(above: &[u64], below: &[u64]) -> Result<[f64; 3]> {
    let ratios = above.iter().zip(below).map(|(above, below)| Ok(ratio(*above, (*below).try_into()?)));
    let mut ratios = ratios.collect::<Result<Vec<_>>>()?;
    ratios.sort_by(f64::total_cmp);
    Ok([1, 2, 3].map(|quarter| ratios[ratios.len() * quarter / 4]))
}

fn path(number: usize, rest: &str) -> String {
    format!("/clusters/root:c{}/api/v1/namespaces/default/pods{rest}", number % CLUSTERS)
}

async fn latencies(client: Arc<Client>, wait: Duration) -> Result<Vec<u64>> {
    sleep(wait).await;
    let (end, mut times) = (Instant::now() + TURN, Vec::new());
    while Instant::now() < end {
        let began = Instant::now();
        client.get(&path(times.len(), "")).await?.ok()?;
        times.push(micros(began.elapsed()));
    }
    Ok(times)
}
