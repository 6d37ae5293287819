//! Three voters and a standby behind bad links are slow, never stuck: all catch up, and the leader stays.

#![allow(clippy::print_stdout, reason = "a test tells what it saw")]

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen::client::HttpClient;
use jepsen::cluster::{Cluster, Plan, Programs, Shape, status};
use jepsen::doctor::{DiskKind, NetKind};
use jepsen::net::rule::Rule;
use jepsen::port::{Client, Request};
use jepsen::random::Random;
use serde_json::json;

const REGION: &str = "eu";
const MAPS: &str = "/clusters/root/api/v1/namespaces/default/configmaps";
const LARGE_BYTES: usize = 900_000;
/// The bound of every wait.
const WAIT_MAX: Duration = Duration::from_secs(180);

#[test]
#[ignore = "needs root and /dev/net/tun"]
fn serial_large_objects_cross_links_of_2_mbit() -> Result<()> {
    let narrow = Rule { bytes_per_second: 250_000, delay: Duration::from_millis(20), ..Rule::default() };
    writes_behind(narrow, LARGE_BYTES)
}

#[test]
#[ignore = "needs root and /dev/net/tun"]
fn serial_large_objects_cross_links_of_100_ms_that_lose_a_packet_in_a_hundred() -> Result<()> {
    writes_behind(Rule { delay: Duration::from_millis(50), loss: 0.01, ..Rule::default() }, LARGE_BYTES)
}

#[test]
#[ignore = "needs root and /dev/net/tun"]
fn serial_writes_go_on_when_the_route_grows_to_250_ms() -> Result<()> {
    writes_behind(Rule { delay: Duration::from_millis(125), ..Rule::default() }, 16)
}

/// Lays the rule on all links of a working region, and writes two objects through each of its daemons.
fn writes_behind(rule: Rule, bytes: usize) -> Result<()> {
    let out = super::out()?;
    let cluster = Cluster::start(Plan {
        regions: vec![REGION.to_owned(), "us".to_owned()],
        daemons: 3,
        shape: Shape::Standby,
        net: NetKind::Switch,
        disk: DiskKind::Directory,
        clocks: false,
        seed: 7,
        directory: out.path().join("narrow"),
        programs: programs()?,
    })?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let client = cluster.client()?;
        cluster.ready(&client, WAIT_MAX).await?;
        let names: Vec<String> = cluster.members_of(REGION).iter().map(|member| member.place.name.clone()).collect();
        ensure!(names.len() == 4, "{names:?}");
        // The other region only lends its site to the standby.
        cluster.members_of("us").iter().try_for_each(|member| member.kill())?;
        write(&client, &names[0], "first", 16).await?;
        let term = caught_up(&cluster).await?;

        let pairs = (0..names.len()).flat_map(|at| cluster.links_between(&names[at..=at], &names[at + 1..]));
        cluster.switch.as_ref().context("a switch")?.matrix.lay(pairs.map(|link| (link, rule)).collect());
        let began = Instant::now();
        for (number, daemon) in names.iter().cycle().take(2 * names.len()).enumerate() {
            let sent = Instant::now();
            write(&client, daemon, &format!("c{number}"), bytes).await?;
            println!("{bytes} bytes through {daemon}: {:.1} s", sent.elapsed().as_secs_f64());
        }

        let last_term = caught_up(&cluster).await?;
        println!("all have caught up after {:.1} s; term {term}, then {last_term}", began.elapsed().as_secs_f64());
        ensure!(last_term == term, "there was an election");
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
}

/// The programs in `HANSE_PROGRAMS`, or else a fresh build.
fn programs() -> Result<Programs> {
    let Some(directory) = std::env::var_os("HANSE_PROGRAMS") else { return jepsen::programs::build() };
    let directory = std::path::absolute(directory)?;
    Ok(Programs { hansed: directory.join("hansed"), hanse: directory.join("hanse"), previous: None })
}

/// Creates a ConfigMap, without a retry.
async fn write(client: &HttpClient, daemon: &str, name: &str, bytes: usize) -> Result<()> {
    let mut random = Random::of(7, name);
    let text: String = (0..bytes / 16).map(|_| format!("{:016x}", random.next())).collect();
    let request = Request::new("POST", MAPS, json!({"metadata": {"name": name}, "data": {"text": text}}));
    let answer = client.request(daemon, Request { timeout: WAIT_MAX, ..request }).await;
    let answer = answer.map_err(|error| anyhow::anyhow!("{name} through {daemon}: {error}"))?;
    ensure!(answer.status == 201, "{name} through {daemon}: {} {}", answer.status, answer.body["message"]);
    Ok(())
}

/// Waits until all daemons of the region have applied the same entries. Returns their highest term.
async fn caught_up(cluster: &Cluster) -> Result<u64> {
    let end = Instant::now() + WAIT_MAX;
    loop {
        let status = status::ask(&cluster.members_of(REGION)[0].admin_socket()).await;
        let daemons = status.iter().flat_map(|status| status.daemons_of(REGION));
        let positions: Vec<_> = daemons.map(|daemon| daemon.term.zip(daemon.applied)).collect();
        if let [Some((term, _)), ..] = positions[..]
            && positions.iter().all(|position| *position == positions[0])
        {
            return Ok(term);
        }
        ensure!(Instant::now() < end, "terms and applied entries differ: {positions:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
