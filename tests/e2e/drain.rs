//! The founding region is drained and removed, with `root`, and everything works afterwards.
//!
//! `HANSE_DRAIN_WORKSPACES=10000` sets the number of its workspaces.

use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use hanse_tests::binary::binary;
use hanse_tests::client::Client;
use hanse_tests::federation::{Federation, kubeconfig};
use serde_json::Value;

use crate::members::{found, refused, typed, until};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

const SHARDS: &str = "/services/admin/apis/core.kcp.io/v1alpha1/shards";
const IN_FIRST: &str = "/clusters/root:w0/api/v1/namespaces/default/configmaps";
const CREATORS: usize = 8;

/// Drains `eu`. Returns whether that succeeded, and all that it printed.
fn drain(federation: &Federation, flags: &[&str]) -> Result<(bool, String)> {
    let output = Command::new("timeout")
        .arg("3600")
        .arg(binary("hanse")?)
        .args(["region", "drain", "eu"])
        .args(flags)
        .env("HANSE_DATA_DIR", federation.path())
        .env("KUBECONFIG", kubeconfig(federation))
        .stdin(Stdio::null())
        .output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("$ hanse region drain eu {}\n{text}", flags.join(" "));
    Ok((output.status.success(), text))
}

async fn fill(federation: &Federation, count: usize) -> Result<()> {
    let create = |first: usize| async move {
        let eu = federation.client("eu-1")?;
        for number in (first..count).step_by(CREATORS) {
            eu.post(WORKSPACES, &workspace(&format!("w{number}"), None)).await?.ok()?;
        }
        anyhow::Ok(())
    };
    try_join_all((0..CREATORS).map(create)).await?;
    let eu = federation.client("eu-1")?;
    eu.post(WORKSPACES, &workspace("pinned", Some("eu"))).await?.ok()?;
    for path in [CONFIGMAPS, IN_FIRST] {
        eu.post(path, &configmap("before", "kept")).await?.ok()?;
    }
    eventually("eu knows us", &eu, &format!("{SHARDS}/us"), |_| true).await.map(drop)
}

/// Checks that a region reads and writes in `root` and below it, and gets a workspace of its own.
async fn works(client: &Client, region: &str) -> Result<()> {
    for path in [CONFIGMAPS, IN_FIRST] {
        eventually("the objects are there", client, path, |list| names(list).contains(&"before".to_owned())).await?;
        client.post(path, &configmap(region, "new")).await?.ok()?;
    }
    let is_in_us = |shard: &Value| shard["metadata"]["labels"]["region"] == "us";
    eventually("the Shard root is that of us", client, &format!("{SHARDS}/root"), is_in_us).await?;
    let made = client.post(WORKSPACES, &workspace(&format!("in-{region}"), None)).await?.ok()?;
    ensure!(made["metadata"]["labels"]["region"] == region, "{made}");
    Ok(())
}

#[test]
#[ignore = "slow: moves a region's workspaces, and lets another region join"]
fn the_founding_region_is_drained_and_removed_and_another_joins() -> Result<()> {
    let count = std::env::var("HANSE_DRAIN_WORKSPACES").map_or(Ok(40), |count| count.parse::<usize>())?;
    let (mut federation, runtime) = (Federation::up("eu,us", 1)?, runtime()?);
    runtime.block_on(fill(&federation, count))?;
    refused("hanse", &federation, "region remove eu", "`root` is at home in eu")?;

    let began = Instant::now();
    let (ok, said) = drain(&federation, &[])?;
    ensure!(!ok && said.contains(&format!("{} workspaces have moved to region us", count + 1)), "{said}");
    ensure!(said.contains("root:pinned is pinned") && said.contains("`hanse region drain eu --unpin`"), "{said}");
    let (ok, said) = drain(&federation, &["--to", "us", "--unpin"])?;
    ensure!(ok && said.contains("region eu is empty"), "{said}");
    println!("root and {count} workspaces were drained in {:?}", began.elapsed());

    // A new term of the founder must not found `root` again.
    federation.terminate("eu-1")?;
    federation.start("eu-1")?;
    runtime.block_on(async {
        federation.ready("eu-1").await?;
        let eu = federation.client("eu-1")?;
        eventually("eu forwards to root", &eu, &format!("{CONFIGMAPS}/before"), |_| true).await?;
        let refusal = eu.post(WORKSPACES, &workspace("late", Some("eu"))).await?;
        ensure!(refusal.status == 403, "a drained region takes a workspace: {}", refusal.json());
        anyhow::Ok(())
    })?;
    until("eu can be removed", || Ok(typed("hanse", &federation, "region remove eu")?.0))?;
    println!("drained and removed in {:?}", began.elapsed());
    federation.kill("eu-1")?;
    runtime.block_on(async { works(&federation.client("us-1")?, "us").await })?;

    found(&mut federation, "ap")?;
    until("ap knows that there was eu", || {
        Ok(federation.hanse("ap-1", &["region", "-o", "json"]).is_ok_and(|told| told["removed"][0] == "eu"))
    })?;
    runtime.block_on(async { works(&federation.client("ap-1")?, "ap").await })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
