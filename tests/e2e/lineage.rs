//! A region that restarts from a backup or from the disk of one daemon rejects the daemons of its former lineage. Such
//! a daemon reports that, and does no harm.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::load::{Load, all_there};
use crate::members::{dies, grow, hanse, refused, set, typed, until, voters};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

fn data(federation: &Federation, name: &str) -> PathBuf {
    federation.path().join(name).join("data")
}

fn hansed(federation: &Federation, line: &str) -> Result<String> {
    let (ok, out, err) = typed("hansed", federation, line)?;
    println!("$ hansed {line}\n{err}{out}");
    ensure!(ok, "hansed {line}: {out}{err}");
    Ok(out)
}

/// A daemon of the region that was replaced says so, and what to do; and takes no write.
async fn says_that_it_is_stale(federation: &Federation, name: &str) -> Result<()> {
    let says = format!("was begun anew without {name}");
    until(&format!("{name} knows that its region goes on without it"), || {
        Ok(federation.status(name).is_ok_and(|status| status.to_string().contains(&says)))
    })?;
    let log = fs::read_to_string(federation.path().join(name).join("hansed.log"))?;
    ensure!(log.contains(&says) && log.contains("move") && log.contains("join anew"), "{log}");
    let answer = federation.client(name)?.post(CONFIGMAPS, &configmap("stale", "x")).await?;
    ensure!(!answer.status.is_success(), "{name} takes a write");
    Ok(())
}

/// The region goes on with these voters, and holds nothing that others wrote.
async fn goes_on(federation: &Federation, name: &str, with: &[&str], write: &str) -> Result<()> {
    let client = federation.client(name)?;
    client.post(CONFIGMAPS, &configmap(write, "x")).await?.ok()?;
    let list = client.get(CONFIGMAPS).await?.ok()?;
    ensure!(!names(&list).contains(&"stale".to_owned()), "what a daemon of the lost region wrote is here");
    let mut votes = voters(federation, name)?;
    votes.retain(|voter| voter.starts_with("eu-"));
    ensure!(votes == set(with), "{votes:?}");
    Ok(())
}

#[test]
#[ignore = "slow: restores and joins"]
fn a_restored_region_is_not_taken_over_by_one_that_joined_after_the_backup_and_catches_up_who_was_away() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    let runtime = runtime()?;
    runtime.block_on(async {
        federation.client("eu-1")?.post(CONFIGMAPS, &configmap("before", "x")).await?.ok()?;
        hanse(&federation, "backup region --to eu.backup")?;
        grow(&mut federation, "eu-2").await?;
        federation.kill_all()?;
        fs::rename(data(&federation, "eu-1"), federation.path().join("eu-1/lost"))?;
        hansed(&federation, "restore --from eu.backup --config eu-1/hansed.toml")?;
        let lineage = fs::read(data(&federation, "eu-1").join("lineage"))?;
        ensure!(lineage.starts_with(b"eu-"), "{lineage:?}");
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;

        federation.start("eu-2")?;
        says_that_it_is_stale(&federation, "eu-2").await?;
        goes_on(&federation, "eu-1", &["eu-1"], "restored").await?;
        federation.kill("eu-2")?;

        // As in any region: who was away hears of the newcomer that leads from that newcomer itself.
        for name in ["eu-3", "eu-4"] {
            grow(&mut federation, name).await?;
            ensure!(fs::read(data(&federation, name).join("lineage"))? == lineage, "{name} knows whom it has joined");
        }
        hanse(&federation, "members transfer-leader eu-1")?;
        federation.kill("eu-4")?;
        grow(&mut federation, "eu-5").await?;
        hanse(&federation, "members transfer-leader eu-5")?;
        hanse(&federation, "members remove eu-1")?;
        federation.client("eu-5")?.post(CONFIGMAPS, &configmap("meanwhile", "x")).await?.ok()?;
        federation.kill("eu-1")?;
        federation.kill("eu-3")?;
        federation.start("eu-4")?;
        federation.ready("eu-4").await?;
        let is_there = |list: &Value| names(list).iter().any(|name| name == "meanwhile");
        eventually("eu-4 catches up", &federation.client("eu-4")?, CONFIGMAPS, is_there).await?;
        goes_on(&federation, "eu-4", &["eu-3", "eu-4", "eu-5"], "together").await?;
        swapped(&mut federation, "eu-4").await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: three restores"]
fn of_daemons_that_were_each_restored_all_but_one_make_way() -> Result<()> {
    let mut federation = Federation::up("eu", 3)?;
    hanse(&federation, "backup region --to eu.backup")?;
    federation.kill_all()?;
    let mut names = ["eu-1", "eu-2", "eu-3"];
    for name in names {
        fs::remove_dir_all(data(&federation, name))?;
        hansed(&federation, &format!("restore --from eu.backup --config {name}/hansed.toml"))?;
    }
    names.sort_by_key(|name| fs::read(data(&federation, name).join("lineage")).ok());
    names.iter().try_for_each(|name| federation.start(name))?;
    runtime()?.block_on(async {
        federation.ready(names[2]).await?;
        for name in &names[..2] {
            says_that_it_is_stale(&federation, name).await?;
        }
        goes_on(&federation, names[2], &names[2..], "alone").await
    })
}

#[test]
#[ignore = "slow: restores among six daemons"]
fn other_regions_follow_the_restored_daemon_that_goes_on_when_they_have_met_another_first() -> Result<()> {
    let mut federation = Federation::up("eu,us", 3)?;
    hanse(&federation, "backup region --region eu --to eu.backup")?;
    let names = ["eu-1", "eu-2", "eu-3"];
    names.iter().try_for_each(|name| federation.kill(name))?;
    for name in names {
        fs::remove_dir_all(data(&federation, name))?;
        hansed(&federation, &format!("restore --from eu.backup --config {name}/hansed.toml"))?;
    }
    runtime()?.block_on(async {
        for name in names {
            federation.start(name)?;
            federation.ready(name).await?;
            federation.client(name)?.post(CONFIGMAPS, &configmap(name, "x")).await?.ok()?;
            until(&format!("us knows {name} as all of eu"), || {
                let status = federation.status("us-1")?;
                Ok(status["regions"][0]["daemons"]
                    .as_array()
                    .is_some_and(|all| all.len() == 1 && all[0]["name"] == name))
            })?;
            eventually("us reaches it", &federation.client("us-1")?, &format!("{CONFIGMAPS}/{name}"), |_| true).await?;
        }
        Ok(())
    })
}

/// A lineage that was lost, or is another's, is noticed.
async fn swapped(federation: &mut Federation, name: &str) -> Result<()> {
    federation.kill(name)?;
    let file = data(federation, name).join("lineage");
    let text = fs::read_to_string(&file)?;
    fs::remove_file(&file)?;
    federation.start(name)?;
    dies(federation, name, "in group eu; correct the data directory in the configuration, or put back what was lost")?;
    fs::write(&file, "us\n")?;
    federation.start(name)?;
    dies(federation, name, "does not tell the lineage of region eu")?;
    fs::write(&file, text)?;
    federation.start(name)?;
    federation.ready(name).await
}

/// The term and index of the last log entry on a daemon's disk, as `hansed recover` shows them.
fn last_entry(federation: &Federation, name: &str) -> Result<(u64, u64)> {
    let shown = hansed(federation, &format!("recover --config {name}/hansed.toml"))?;
    ensure!(shown.contains("nothing was changed"), "{shown}");
    let number = |word: &str| -> Option<u64> {
        let rest = shown.split_once(word)?.1;
        rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
    };
    number("of term ").zip(number(", index ")).with_context(|| shown.clone())
}

/// Damage is refused, whatever else is wanted.
fn refuses_damage(federation: &Federation, name: &str) -> Result<()> {
    let (place, aside) = (data(federation, name), federation.path().join("aside"));
    let copied = Command::new("cp").arg("-a").arg(&place).arg(&aside).status()?;
    ensure!(copied.success(), "the copy failed");
    let mut segments: Vec<PathBuf> = fs::read_dir(place.join("log"))?.flatten().map(|entry| entry.path()).collect();
    segments.sort();
    let first = segments.first().context("a log has a file")?;
    let mut bytes = fs::read(first)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(first, bytes)?;
    refused("hansed", federation, &format!("recover --config {name}/hansed.toml --force"), "is damaged at byte")?;
    fs::remove_dir_all(&place)?;
    fs::rename(&aside, &place)?;
    Ok(())
}

fn kept(directory: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(directory)?.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(entries.filter(|name| name.starts_with("data.before-")).collect())
}

#[test]
#[ignore = "slow: runs alone, because a starved region holds elections that fail its writes"]
fn serial_a_region_that_has_lost_its_majority_begins_anew_from_one_disk_and_loses_nothing_that_it_held() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let runtime = runtime()?;
    runtime.block_on(async {
        grow(&mut federation, "eu-2").await?;
        grow(&mut federation, "eu-3").await?;
        federation.client("eu-1")?.post(WORKSPACES, &workspace("org", None)).await?.ok()?;
        let load = Load::start(&federation, &["eu-1", "eu-2", "eu-3"], "before")?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        let mut acknowledged = load.end().await?;
        ensure!(acknowledged.len() > 50, "only {} writes: the test proves little", acknowledged.len());
        let seen = federation.client("eu-1")?.get(CONFIGMAPS).await?.ok()?["metadata"]["resourceVersion"].clone();
        refused("hansed", &federation, "recover --config eu-3/hansed.toml --force", "this daemon runs")?;
        // Long enough for the last of them to be everywhere.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for name in ["eu-1", "eu-2", "eu-3"] {
            federation.kill(name)?;
        }
        let ends = ["eu-1", "eu-2", "eu-3"].map(|name| last_entry(&federation, name));
        println!("the disks end at {ends:?}");
        refuses_damage(&federation, "eu-3")?;
        for name in ["eu-1", "eu-2"] {
            fs::rename(data(&federation, name), federation.path().join(name).join("lost"))?;
        }
        refused("hansed", &federation, "recover --config eu-2/hansed.toml --force", "holds nothing of the region")?;
        let line = format!("recover --config eu-3/hansed.toml --force --above {}", u64::MAX);
        refused("hansed", &federation, &line, "correct --above")?;
        let says = hansed(&federation, "recover --config eu-3/hansed.toml --force")?;
        ensure!(says.contains("recovered region eu with eu-3 as its only member"), "{says}");
        ensure!(kept(&federation.path().join("eu-3"))?.len() == 1, "the old data is kept");
        federation.start("eu-3")?;
        federation.ready("eu-3").await?;
        all_there(&federation, &["eu-3"], &acknowledged).await?;
        let eu = federation.client("eu-3")?;
        let version = seen.as_str().context("a list has a version")?;
        let watch = eu.get(&format!("{CONFIGMAPS}?watch=1&resourceVersion={version}&timeoutSeconds=1")).await?;
        let body = String::from_utf8_lossy(&watch.body).into_owned();
        ensure!(
            watch.status == 410 || (body.contains("\"ERROR\"") && body.contains("410")),
            "{}: {body}",
            watch.status
        );

        // The others of the lost region are a majority of it. They are told, and serve nobody.
        for name in ["eu-1", "eu-2"] {
            fs::rename(federation.path().join(name).join("lost"), data(&federation, name))?;
            federation.start(name)?;
        }
        for name in ["eu-1", "eu-2"] {
            says_that_it_is_stale(&federation, name).await?;
        }
        goes_on(&federation, "eu-3", &["eu-3"], "alone").await?;
        for name in ["eu-1", "eu-2"] {
            federation.kill(name)?;
        }

        // As new members, as the page says.
        for name in ["eu-4", "eu-5"] {
            grow(&mut federation, name).await?;
        }
        let load = Load::start(&federation, &["eu-3", "eu-4", "eu-5"], "after")?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        acknowledged.extend(load.end().await?);
        all_there(&federation, &["eu-3", "eu-4", "eu-5"], &acknowledged).await?;
        goes_on(&federation, "eu-4", &["eu-3", "eu-4", "eu-5"], "three").await?;
        let us = federation.client("us-1")?;
        us.post("/clusters/root:org/api/v1/namespaces/default/configmaps", &configmap("through-us", "x"))
            .await?
            .ok()?;
        let ready = |object: &Value| object["status"]["phase"] == "Ready";
        eventually("us knows the region", &us, &format!("{WORKSPACES}/org"), ready).await?;
        anyhow::Ok(())
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
