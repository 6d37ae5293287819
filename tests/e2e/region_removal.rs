//! A region that answers is removed only with a confirmation. It then stops serving, and its users learn what is lost.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::identity::until;
use crate::members::{hanse, refused};
use crate::{WORKSPACES, configmap, eventually, runtime, workspace};

const MAPS: &str = "/clusters/root:shop/api/v1/namespaces/default/configmaps";

#[test]
fn a_region_that_answers_is_not_removed_without_a_confirmation() -> Result<()> {
    let federation = Federation::up("eu,us,ap", 1)?;
    refused("hanse", &federation, "region remove us --force", "region us still answers")?;
    refused("hanse", &federation, "region remove us --only-here --region ap", "region us still answers")?;
    ensure!(!hanse(&federation, "region")?.contains("removed"));
    hanse(&federation, "region remove us --force --yes").map(drop)
}

/// Removes `us` at the admin socket, which asks no question.
fn remove(federation: &Federation) -> Result<()> {
    let mut socket = UnixStream::connect(federation.path().join("eu-1/admin.sock"))?;
    writeln!(socket, r#"{{"request":"remove-region","name":"us","force":true}}"#)?;
    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line)?;
    ensure!(serde_json::from_str::<Value>(&line)?["changed"] == true, "{line}");
    Ok(())
}

#[test]
fn a_removed_region_serves_no_more_also_after_a_restart_and_still_gives_a_backup() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let us = federation.client("us-1")?;
        us.post(WORKSPACES, &workspace("shop", Some("us"))).await?.ok()?;
        us.post(MAPS, &configmap("before", "x")).await?.ok()?;
        remove(&federation)?;
        until("us refuses requests", async || Ok(us.get(MAPS).await?.status == 503)).await?;
        until("us has stored it", async || Ok(federation.path().join("us-1/data/removed").exists())).await?;

        // Nobody is left to tell it again.
        federation.kill_all()?;
        federation.start("us-1")?;
        let us = federation.client("us-1")?;
        until("us runs", async || Ok(us.get("/livez").await.is_ok())).await?;
        ensure!(us.post(MAPS, &configmap("after", "x")).await?.status == 503);
        let status = federation.status("us-1")?;
        ensure!(status["warning"].to_string().contains("region us was removed"), "{status}");
        hanse(&federation, "--socket us-1/admin.sock backup region -q --to us.backup").map(drop)
    })
}

#[test]
fn the_user_of_a_home_in_a_removed_region_is_told_that_it_is_lost() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, home) = (federation.client("eu-1")?, format!("{WORKSPACES}/~"));
        let is_in_us = |home: &Value| home["metadata"]["labels"]["region"] == "us";
        eventually("us has the home", &federation.client("us-1")?, &home, is_in_us).await?;
        eventually("eu knows that", &eu, &home, is_in_us).await?;
        remove(&federation)?;

        until("it is not ready", async || Ok(!eu.get(&home).await?.status.is_success())).await?;
        let refusal = eu.get(&home).await?.json().to_string();
        ensure!(refusal.contains("has lost its objects") && refusal.contains("ask an administrator"), "{refusal}");
        Ok(())
    })
}
