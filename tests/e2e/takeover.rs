//! A standby takes its region over, and the fence keeps the old side from going on as a second owner.

use std::fs;

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use rustix::process::{Signal, kill_process};
use serde_json::Value;

use crate::members::{hanse, refused, typed, until};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

fn has(list: &Value, name: &str) -> bool {
    names(list).iter().any(|other| other == name)
}

/// Creates a ConfigMap in `root` at one daemon, and waits until another has it.
async fn write(federation: &Federation, name: &str, at: &str, seen_at: &str) -> Result<()> {
    federation.client(at)?.post(CONFIGMAPS, &configmap(name, "x")).await?.ok()?;
    eventually(name, &federation.client(seen_at)?, CONFIGMAPS, |list| has(list, name)).await.map(drop)
}

async fn is_retired(federation: &Federation, name: &str) -> Result<()> {
    let says = format!("was begun anew without {name}");
    until(&says, || Ok(federation.status(name).is_ok_and(|status| status.to_string().contains(&says))))?;
    let answer = federation.client(name)?.post(CONFIGMAPS, &configmap("stale", "x")).await?;
    ensure!(answer.status == 503, "{name} responds with {}", answer.status);
    Ok(())
}

#[test]
#[ignore = "slow: three restarts"]
fn a_standby_takes_over_the_other_follows_and_the_old_voter_gives_up_what_only_it_has() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us", "--standby", "eu=ap"])?;
    runtime()?.block_on(async {
        federation.client("eu-1")?.post(WORKSPACES, &workspace("shop", Some("eu"))).await?.ok()?;
        write(&federation, "kept", "eu-1", "eu-2").await?;
        refused("hanse", &federation, "region takeover eu --yes", "needs no takeover")?;
        for standby in ["eu-2", "eu-3"] {
            federation.kill(standby)?;
        }
        write(&federation, "only-there", "eu-1", "us-1").await?;
        federation.kill("eu-1")?;
        for standby in ["eu-2", "eu-3"] {
            federation.start(standby)?;
            until("a standby runs", || Ok(federation.status(standby).is_ok()))?;
        }
        refused("hanse", &federation, "region takeover eu", "nothing was changed")?;
        let said = hanse(&federation, "region takeover eu --yes")?;
        ensure!(said.contains("later writes are lost") && said.contains("is region eu now"), "{said}");

        let us = federation.client("us-1")?;
        let list = eventually("root is back", &us, CONFIGMAPS, |list| has(list, "kept")).await?;
        ensure!(!has(&list, "only-there"), "{list}");
        write(&federation, "after", "us-1", "eu-2").await?;
        eventually("both standbys serve", &federation.client("eu-3")?, CONFIGMAPS, |list| has(list, "after")).await?;
        us.post(WORKSPACES, &workspace("lab", Some("eu"))).await?.ok()?;
        eventually("the tree goes on", &us, WORKSPACES, |list| has(list, "shop") && has(list, "lab")).await?;

        // The old voter has not heard of it yet: the command asks the federation for the revision.
        let (is_ok, out, err) = typed("hansed", &federation, "lost --config eu-1/hansed.toml")?;
        ensure!(is_ok, "{out}{err}");
        let lost = fs::read_to_string(federation.path().join("lost+found/root.yaml"))?;
        ensure!(lost.contains("only-there") && !lost.contains("kept"), "{lost}");

        federation.start("eu-1")?;
        is_retired(&federation, "eu-1").await?;
        let log = fs::read_to_string(federation.path().join("eu-1/hansed.log"))?;
        ensure!(log.matches("was begun anew without").count() == 1, "{log}");
        // It stays retired when nobody is left to tell it.
        federation.kill_all()?;
        federation.start("eu-1")?;
        is_retired(&federation, "eu-1").await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: cuts a link and waits for it to fail"]
fn with_only_the_link_down_a_takeover_is_refused_and_a_forced_recovery_leaves_one_owner() -> Result<()> {
    let mut federation = Federation::up_with("eu,us,ap", &["--standby", "eu=us"])?;
    runtime()?.block_on(async {
        federation.split().await?;
        write(&federation, "before", "eu-1", "eu-2").await?;
        federation.cut_daemons("eu-1", "eu-2", true)?;
        let socket = "--socket eu-2/admin.sock";
        refused("hanse", &federation, &format!("{socket} region takeover eu --yes"), "still reaches eu-1")?;

        // The cut goes by the daemons' own ports, and `recover` probes from another. A pause hides eu-1 from it.
        federation.terminate("eu-2")?;
        let old = federation.pid("eu-1")?;
        kill_process(old, Signal::STOP)?;
        let recovered = typed("hansed", &federation, "recover --force --config eu-2/hansed.toml");
        kill_process(old, Signal::CONT)?;
        let (is_ok, out, err) = recovered?;
        ensure!(is_ok, "{out}{err}");
        federation.start("eu-2")?;

        let (us, ap) = (federation.client("us-1")?, federation.client("ap-1")?);
        let mut created = Vec::new();
        for number in 0..600 {
            let name = format!("name-{number}");
            let object = configmap(&name, "x");
            let answers = [us.post(CONFIGMAPS, &object).await?.status, ap.post(CONFIGMAPS, &object).await?.status];
            ensure!(answers != [201, 201], "{name} is created twice");
            created.extend((answers == [201, 409]).then_some(name));
            if created.len() == 20 {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        let list = federation.client("eu-2")?.get(CONFIGMAPS).await?.ok()?;
        ensure!(created.len() == 20 && created.iter().all(|name| has(&list, name)), "{created:?} in {list}");
        is_retired(&federation, "eu-1").await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: a takeover and two changes of members"]
fn a_region_that_was_away_finds_the_lineage_after_its_first_daemon_has_left() -> Result<()> {
    let mut federation = Federation::up_with("eu,us,ap", &["--standby", "eu=us", "--standby", "eu=ap"])?;
    runtime()?.block_on(async {
        write(&federation, "before", "ap-1", "eu-2").await?;
        federation.kill("ap-1")?;
        federation.kill("eu-1")?;
        let said = hanse(&federation, "region takeover eu --yes")?;
        let (first, other) = if said.contains("eu-2 is region eu now") { ("eu-2", "eu-3") } else { ("eu-3", "eu-2") };
        let promote = format!("--socket {first}/admin.sock members promote {other}");
        until("the other standby votes", || Ok(hanse(&federation, &promote).is_ok()))?;
        hanse(&federation, &format!("--socket {other}/admin.sock members remove {first}"))?;
        federation.kill(first)?;
        federation.start("ap-1")?;
        federation.ready("ap-1").await?;
        federation.client(other)?.post(CONFIGMAPS, &configmap("after", "x")).await?.ok()?;
        eventually("ap finds eu", &federation.client("ap-1")?, CONFIGMAPS, |list| has(list, "after")).await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
