//! A standby takes its region over, and the fence keeps the old side from going on as a second owner.

use std::fs;

use anyhow::{Context, Result, ensure};
use hanse_tests::federation::Federation;
use rustix::process::{Signal, kill_process};
use serde_json::Value;

use crate::members::{found, hanse, hansed, refused, typed, until};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, identity, names, runtime, workspace};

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

/// Lets `eu-2` take `eu` over.
async fn taken_over() -> Result<Federation> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us"])?;
    write(&federation, "before", "us-1", "eu-2").await?;
    federation.kill("eu-1")?;
    hanse(&federation, "region takeover eu --yes")?;
    eventually("us finds eu", &federation.client("us-1")?, CONFIGMAPS, |list| has(list, "before")).await?;
    Ok(federation)
}

#[test]
#[ignore = "slow: a takeover"]
fn a_backup_through_another_region_finds_the_new_address_and_names_the_update() -> Result<()> {
    runtime()?.block_on(async {
        let federation = taken_over().await?;
        // Without the balancer of `hansed up`, the region's address was that of its lost daemon.
        let regions = federation.client("us-1")?.get("/access/regions").await?.ok()?;
        let balancer = regions["items"][0]["server"].as_str().context("eu has an address")?;
        let (path, lost) =
            (federation.path().join("kubeconfig"), format!("https://{}", federation.access("eu-1")?.address));
        fs::write(&path, fs::read_to_string(&path)?.replace(balancer, &lost))?;

        let line = "backup region --region eu --kubeconfig kubeconfig --context us --to eu.backup";
        let (is_ok, out, err) = typed("hanse", &federation, line)?;
        ensure!(is_ok && out.contains("region eu") && err.contains("hanse kubeconfig update"), "{out}{err}");
        let status = federation.status("us-1")?;
        ensure!(!status["findings"].to_string().contains("still serving"), "{status}");
        Ok(())
    })
}

#[test]
#[ignore = "slow: a takeover, a new root and a new region"]
fn after_a_new_root_a_region_that_joins_accepts_the_notice_of_an_earlier_takeover() -> Result<()> {
    runtime()?.block_on(async {
        let mut federation = taken_over().await?;
        federation.kill_all()?;
        let (id, directory) = (federation_id(&federation)?, federation.path().to_owned());
        hansed(&federation, "up --prepare-only --regions eu --data-dir new")?;
        for file in ["root.crt", "root.key"] {
            fs::copy(directory.join("new/pki").join(file), directory.join("pki").join(file))?;
        }

        for (region, daemon) in [("eu", "eu-2"), ("us", "us-1")] {
            hansed(
                &federation,
                &format!("authority --root-dir new/pki --federation {id} --region {region} --out {daemon}.pem"),
            )?;
            let pem = fs::read_to_string(directory.join(format!("{daemon}.pem")))?;
            let (certificate, key) = pem.split_at(pem.find("-----BEGIN PRIVATE").context("it has a key")?);
            let config: toml::Table = fs::read_to_string(directory.join(daemon).join("hansed.toml"))?.parse()?;
            let path = |key: &str| directory.join(daemon).join(config["peers"][key].as_str().unwrap_or_default());
            fs::write(path("authority_certificate"), certificate)?;
            fs::write(path("authority_key"), key)?;
            fs::copy(directory.join("new/pki/root.crt"), path("ca"))?;
            fs::remove_file(path("certificate"))?;
        }
        fs::remove_dir_all(directory.join("new"))?;
        for daemon in ["eu-2", "us-1"] {
            federation.start(daemon)?;
            federation.ready(daemon).await?;
        }

        found(&mut federation, "ap")?;
        until("ap has the notice", || {
            Ok(fs::read_to_string(directory.join("ap-1/hansed.log"))?.contains("a region has a new lineage"))
        })
    })
}

fn federation_id(federation: &Federation) -> Result<String> {
    let config: toml::Table = fs::read_to_string(federation.path().join("us-1/hansed.toml"))?.parse()?;
    Ok(config["federation"].as_str().context("it names its federation")?.to_owned())
}

#[test]
#[ignore = "slow: two takeovers"]
fn of_two_takeovers_at_once_both_commands_end() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us", "--standby", "eu=ap"])?;
    runtime()?.block_on(async {
        write(&federation, "before", "eu-2", "eu-3").await?;
        let end =
            |daemon: usize| anyhow::Ok(federation.status("us-1")?["regions"][0]["daemons"][daemon]["last_log"].clone());
        until("both standbys have the whole log", || anyhow::Ok([end(1)?, end(2)?] == [end(0)?, end(0)?]))?;
        federation.kill("eu-1")
    })?;

    let take_over =
        |daemon: &str| typed("hanse", &federation, &format!("--socket {daemon}/admin.sock region takeover eu --yes"));
    let ends = std::thread::scope(|scope| {
        ["eu-2", "eu-3"].map(|daemon| scope.spawn(move || take_over(daemon))).map(|command| command.join())
    });
    let mut winners = 0;
    for end in ends {
        let (is_ok, out, err) = end.ok().context("the command's thread has panicked")??;
        println!("{out}{err}");
        ensure!(is_ok || err.starts_with("hanse: "), "the command does not end by itself: {out}{err}");
        winners += usize::from(is_ok);
    }
    ensure!(winners > 0);
    federation.stop()
}

#[test]
fn the_lag_of_a_standby_is_measured_by_the_age_of_the_one_write_that_it_lacks() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us"])?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        let lag_seconds = async || {
            let metrics = String::from_utf8(eu.get("/metrics").await?.body.to_vec())?;
            let sample = metrics.lines().find(|line| line.starts_with("hanse_standby_lag_seconds{"));
            anyhow::Ok(sample.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok()))
        };
        write(&federation, "first", "eu-1", "eu-2").await?;
        identity::until("the standby has no lag", async || Ok(lag_seconds().await? == Some(0.0))).await?;

        federation.kill("eu-2")?;
        eu.post(CONFIGMAPS, &configmap("missed", "x")).await?.ok()?;
        identity::until("the lag grows with time", async || Ok(lag_seconds().await? >= Some(2.0))).await?;
        federation.start("eu-2")?;
        identity::until("the lag ends", async || Ok(lag_seconds().await? == Some(0.0))).await
    })
}
