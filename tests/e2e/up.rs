//! `hansed up --stretched` and `--standby` make daemons at several sites, which a user can lose and start again.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

const SHOP: &str = "/clusters/root:shop/api/v1/namespaces/default/configmaps";

/// Creates a ConfigMap, and tries again while its region has no leader. An attempt without an answer may have made it.
async fn create(client: &Client, path: &str, name: &str) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let status = client.post(path, &configmap(name, "1")).await.map(|answer| answer.status.as_u16());
        if matches!(status, Ok(201 | 409)) {
            return Ok(());
        }
        ensure!(Instant::now() < end, "{name} is not created: {status:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Whether a list has an object of this name.
fn has(list: &Value, name: &str) -> bool {
    names(list).iter().any(|other| other == name)
}

#[test]
fn a_stretched_region_goes_on_after_the_printed_command_has_killed_a_site() -> Result<()> {
    let mut federation = Federation::up_with("eu,us,ap", &["--stretched", "world"])?;
    let runtime = runtime()?;
    let us = federation.client("us-1")?;
    runtime.block_on(async {
        federation.client("world-2")?.post(WORKSPACES, &workspace("shop", Some("world"))).await?.ok()?;
        eventually("us hears of shop", &us, WORKSPACES, |list| has(list, "shop")).await?;
        create(&us, SHOP, "before").await
    })?;

    let kill = federation.next_steps().lines().find(|line| line.ends_with("# site eu")).context("how to kill eu")?;
    ensure!(Command::new("bash").args(["-ec", kill]).status()?.success(), "{kill}");
    runtime.block_on(create(&us, SHOP, "after"))?;
    let end = Instant::now() + Duration::from_secs(30);
    while federation.pid("eu-1").is_ok() || federation.pid("world-1").is_ok() {
        ensure!(Instant::now() < end, "{kill} leaves a daemon of the site");
        std::thread::sleep(Duration::from_millis(20));
    }

    federation.stop()?;
    federation.up_again()?;
    let back = federation.client("world-1")?;
    runtime.block_on(eventually("both writes", &back, SHOP, |list| has(list, "before") && has(list, "after")))?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
fn a_standby_has_no_vote_and_up_does_not_wait_for_the_daemon_that_it_has_replaced() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us"])?;
    let runtime = runtime()?;
    let members = federation.hanse("eu-1", &["members", "-o", "json"])?;
    let standby = members["members"].as_array().into_iter().flatten().find(|member| member["name"] == "eu-2");
    ensure!(standby.is_some_and(|member| member["role"] == "learner" && member["raft"] == "learner"), "{members}");

    // A voter of two would stop the region.
    federation.kill("eu-2")?;
    runtime.block_on(create(&federation.client("eu-1")?, CONFIGMAPS, "alone"))?;
    federation.start("eu-2")?;
    let standby = federation.client("eu-2")?;
    runtime.block_on(eventually("it catches up", &standby, CONFIGMAPS, |list| has(list, "alone")))?;
    federation.stop()?;

    let mut recover = Command::new(hanse_tests::binary::binary("hansed")?);
    recover.args(["recover", "--force", "--config"]).arg(federation.path().join("eu-2/hansed.toml"));
    let output = recover.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    federation.up_again()?;
    let us = federation.client("us-1")?;
    runtime.block_on(eventually("root is back", &us, CONFIGMAPS, |list| has(list, "alone")))?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
