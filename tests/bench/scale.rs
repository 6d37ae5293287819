//! Measures large trees: one daemon that holds all workspaces, and ten regions that share them. `HANSE_BENCH_WORKSPACES`
//! is their number.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hanse_tests::binary::binary;
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use serde_json::json;

use crate::{micros, ratio};

const WORKSPACES: usize = 100_000;
const REGIONS: usize = 10;
/// The workspaces of a region are the children of so many tenants.
const TENANTS: usize = 100;
/// Creations in flight.
const LANES: usize = 64;
const PROBES: usize = 50;
const RESTARTS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(1_800);

/// One daemon: the cost of creating, its memory, and the times to stop and to start.
pub(crate) async fn one_region() -> Result<()> {
    let (count, daemon) = (count()?, "local-1");
    let mut federation = Federation::up("local", 1)?;
    federation.stop()?;
    federation.start(daemon)?;
    federation.ready(daemon).await?;
    let client = federation.client(daemon)?;
    create_tenants(&client, "local").await?;
    fill(&client, "local", count).await?;
    println!(
        "{count} workspaces: {:.0?} of CPU, {} MiB resident",
        federation.cpu(daemon)?,
        federation.resident(daemon)? >> 20
    );
    drop(client);
    // Only the first stop can find a log that is long enough for a snapshot.
    for _ in 0..RESTARTS {
        let begin = Instant::now();
        federation.terminate(daemon)?;
        let stop = begin.elapsed();
        federation.start(daemon)?;
        federation.ready(daemon).await?;
        let start = begin.elapsed().saturating_sub(stop);
        println!("stop {stop:.2?}, start {start:.2?}, then {} MiB resident", federation.resident(daemon)? >> 20);
    }
    Ok(())
}

/// Ten regions of one daemon: their memory, the time until all know a new workspace, and the time for one more to join.
pub(crate) async fn ten_regions() -> Result<()> {
    let count = count()?;
    let regions: Vec<String> = (0..REGIONS).map(|number| format!("r{number}")).collect();
    let mut federation = Federation::up(&regions.join(","), 1)?;
    let daemons: Vec<String> = regions.iter().map(|region| format!("{region}-1")).collect();
    for (daemon, region) in daemons.iter().zip(&regions) {
        create_tenants(&federation.client(daemon)?, region).await?;
    }
    // Each region is filled alone. Ten daemons that exchange every single creation would take several times as long.
    federation.stop()?;
    for (daemon, region) in daemons.iter().zip(&regions) {
        federation.start(daemon)?;
        federation.ready(daemon).await?;
        fill(&federation.client(daemon)?, region, count / REGIONS).await?;
        federation.terminate(daemon)?;
    }
    let begin = Instant::now();
    daemons.iter().try_for_each(|daemon| federation.start(daemon))?;
    try_join_all(daemons.iter().map(|daemon| federation.ready(daemon))).await?;
    let clients = daemons.iter().map(|daemon| federation.client(daemon)).collect::<Result<Vec<_>>>()?;
    for client in &clients {
        caught_up(client, REGIONS - 1).await?;
    }
    let mut resident = daemons.iter().map(|daemon| federation.resident(daemon)).collect::<Result<Vec<_>>>()?;
    resident.sort_unstable();
    println!(
        "{count} workspaces in {REGIONS} regions: exchanged in {:.0?}, with {:.0?} of CPU in one daemon; {} to {} MiB resident",
        begin.elapsed(),
        federation.cpu(&daemons[1])?,
        resident[0] >> 20,
        resident[REGIONS - 1] >> 20,
    );
    let times = propagation(&clients).await?;
    println!(
        "from a creation to its event in all regions: median {:.1?}, worst {:.1?}",
        times[PROBES / 2],
        times[PROBES - 1]
    );
    join(&mut federation, &daemons[0]).await
}

fn count() -> Result<usize> {
    std::env::var("HANSE_BENCH_WORKSPACES")
        .map_or(Ok(WORKSPACES), |count| count.parse().context("a number of workspaces"))
}

fn children_of(parent: &str) -> String {
    format!("/clusters/{parent}/apis/tenancy.kcp.io/v1alpha1/workspaces")
}

async fn create(client: &Client, parent: &str, name: &str, region: &str) -> Result<()> {
    let location = json!({"selector": {"matchLabels": {"region": region}}});
    let workspace = json!({"metadata": {"name": name}, "spec": {"location": location}});
    client.post(&children_of(parent), &workspace).await?.ok().map(drop)
}

async fn create_tenants(client: &Client, region: &str) -> Result<()> {
    for tenant in 0..TENANTS {
        create(client, "root", &format!("{region}-t{tenant}"), region).await?;
    }
    Ok(())
}

/// Gives the tenants of a region children, until it has `count` workspaces.
async fn fill(client: &Client, region: &str, count: usize) -> Result<()> {
    try_join_all((0..LANES).map(async |lane| {
        for number in (TENANTS + lane..count).step_by(LANES) {
            let parent = format!("root:{region}-t{}", number % TENANTS);
            client.post(&children_of(&parent), &json!({"metadata": {"name": format!("w{number}")}})).await?.ok()?;
        }
        anyhow::Ok(())
    }))
    .await
    .map(drop)
}

/// Waits until a daemon has the rows and the publications of so many other regions.
async fn caught_up(client: &Client, others: usize) -> Result<()> {
    let begin = Instant::now();
    loop {
        let text = String::from_utf8(client.get("/metrics").await?.body.to_vec())?;
        let all = |metric: &str, is_zero: bool| {
            let series = text.lines().filter(|line| line.starts_with(metric));
            series.filter(|line| line.ends_with(" 0") == is_zero).count() == others
        };
        if all("hanse_tree_behind_changes{", true)
            && all("hanse_publications_confirmed_timestamp_seconds{", false)
            && all("hanse_publications_lag_seconds{", true)
            && all("hanse_publications_left_out_objects{", true)
        {
            return Ok(());
        }
        ensure!(begin.elapsed() < PATIENCE, "a daemon does not catch up:\n{text}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// The sorted times from sending a creation until watches in all regions have its event.
async fn propagation(clients: &[Client]) -> Result<Vec<Duration>> {
    create(&clients[0], "root", "probes", "r0").await?;
    try_join_all(clients.iter().map(|client| caught_up(client, REGIONS - 1))).await?;
    let path = format!("{}?watch=1", children_of("root:probes"));
    let mut watches = try_join_all(clients.iter().map(|client| client.watch(&path))).await?;
    let mut times = Vec::new();
    for number in 0..PROBES {
        let (name, begin) = (format!("p{number}"), Instant::now());
        create(&clients[number % REGIONS], "root:probes", &name, &format!("r{}", number % REGIONS)).await?;
        for watch in &mut watches {
            while watch.next_within(PATIENCE).await?.context("a watch has ended")?["object"]["metadata"]["name"] != name
            {
            }
        }
        times.push(begin.elapsed());
    }
    times.sort_unstable();
    Ok(times)
}

/// Lets a new region join. It has no workspace, so its memory is the cost of the others'.
async fn join(federation: &mut Federation, member: &str) -> Result<()> {
    let config: toml::Table = fs::read_to_string(federation.path().join(member).join("hansed.toml"))?.parse()?;
    let id = config.get("federation").and_then(toml::Value::as_str).context("the id of the federation")?;
    let run = |program: &str, line: &str| {
        let output = Command::new(binary(program)?).current_dir(federation.path()).args(line.split(' ')).output()?;
        ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    };
    run("hansed", &format!("authority --root-dir pki --federation {id} --region new --out new.pem"))?;
    let token = run("hanse", &format!("--socket {member}/admin.sock token create --new-region new"))?;
    let addresses =
        format!("--api-listen {} --peers-listen {}", federation.spare_address()?, federation.spare_address()?);
    let begin = Instant::now();
    run("hansed", &format!("join --token {token} --authority new.pem --name new-1 --data-dir new-1 {addresses}"))?;
    federation.start("new-1")?;
    federation.ready("new-1").await?;
    caught_up(&federation.client("new-1")?, REGIONS).await?;
    let (time, resident) = (begin.elapsed(), federation.resident("new-1")?);
    println!("a new region has the tree and all copies after {time:.1?}");
    let sizes = tree_sizes(federation).await?;
    let count = sizes[0];
    ensure!(sizes == [count; REGIONS + 1], "the regions' trees differ: {sizes:?}");
    println!(
        "the new region took {:.0} us and {:.0} resident bytes for a workspace",
        ratio(micros(time), usize::try_from(count)?),
        ratio(resident, usize::try_from(count)?),
    );
    Ok(())
}

/// The number of workspaces in each region's tree. Asks again while a region is too busy to respond in time.
async fn tree_sizes(federation: &Federation) -> Result<Vec<u64>> {
    let first = Instant::now();
    loop {
        let (begin, status) = (Instant::now(), federation.status("new-1")?);
        let regions = status["regions"].as_array().into_iter().flatten();
        let sizes: Option<Vec<_>> = regions.map(|region| region["daemons"][0]["tree"]["workspaces"].as_u64()).collect();
        if let Some(sizes) = sizes.filter(|sizes| !sizes.is_empty()) {
            println!("`hanse status` takes {:.1?}", begin.elapsed());
            return Ok(sizes);
        }
        ensure!(first.elapsed() < PATIENCE, "a region does not respond: {status}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
