//! A restore that tests a region's backup never replaces the living region, and one that may needs the operator's word.

use std::fs;

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use rustix::process::{Signal, kill_process};

use crate::members::{dies, hanse, hansed, place, refused, until};
use crate::{CONFIGMAPS, configmap, eventually, names, runtime};

/// Backs up `eu` between the ConfigMaps `before` and `after`.
async fn back_up(federation: &Federation) -> Result<()> {
    let us = federation.client("us-1")?;
    us.post(CONFIGMAPS, &configmap("before", "x")).await?.ok()?;
    hanse(federation, "backup region -q --region eu --to eu.backup")?;
    us.post(CONFIGMAPS, &configmap("after", "x")).await?.ok().map(drop)
}

/// Checks that the drill serves the backup alone, and that `us` still writes to the living `eu`.
async fn both_go_on(federation: &mut Federation, mark: &str) -> Result<()> {
    federation.start("drill")?;
    federation.ready("drill").await?;
    federation.client("us-1")?.post(CONFIGMAPS, &configmap(mark, "x")).await?.ok()?;
    federation.client("eu-1")?.get(&format!("{CONFIGMAPS}/{mark}")).await?.ok()?;

    let list = federation.client("drill")?.get(CONFIGMAPS).await?.ok()?;
    ensure!(names(&list) == ["before", "kube-root-ca.crt"], "{list}");
    let status = federation.status("drill")?;
    ensure!(status["findings"].to_string().contains("it is a drill"), "{status}");
    let daemon = &status["regions"][0]["daemons"][0];
    ensure!(status["regions"][1].is_null() && daemon["links"] == serde_json::json!([]), "{status}");
    ensure!(!federation.path().join("drill/data/notice").exists(), "the drill has signed a notice");
    Ok(())
}

#[test]
#[ignore = "slow: four starts of a daemon"]
fn a_drill_beside_the_living_region_stays_one_through_a_recovery_and_a_backup() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        back_up(&federation).await?;
        let line = format!("restore --drill --from eu.backup --root-dir pki {}", place(&federation, "drill")?);
        ensure!(hansed(&federation, &line)?.contains("this is a drill"));
        both_go_on(&mut federation, "restored").await?;

        let provider = "/services/apiexport/root/tenancy.kcp.io/clusters/*/apis";
        federation.client("eu-1")?.get(provider).await?.ok()?;
        let response = federation.client("drill")?.get(provider).await?;
        ensure!(response.status == 503 && response.json().to_string().contains("is a drill"), "{response:?}");
        let socket = "--socket drill/admin.sock";
        refused("hanse", &federation, &format!("{socket} token create"), "is a drill")?;
        refused("hanse", &federation, &format!("{socket} region takeover eu --yes"), "needs no takeover")?;
        ensure!(hanse(&federation, "version")?.contains("(eu-1)"), "the directory's first daemon is the drill");
        hanse(&federation, &format!("{socket} backup region -q --to drill.backup"))?;

        federation.kill("drill")?;
        hansed(&federation, "recover --force --config drill/hansed.toml")?;
        both_go_on(&mut federation, "recovered").await?;

        federation.kill("drill")?;
        fs::remove_file(federation.path().join("drill/data/drill"))?;
        federation.start("drill")?;
        dies(&federation, "drill", "the data is that of a drill")?;

        fs::remove_dir_all(federation.path().join("drill/data"))?;
        let again = "restore --from drill.backup --config drill/hansed.toml --force";
        refused("hansed", &federation, again, "is the backup of a drill")?;
        // This configuration lists the living daemons.
        let listed = fs::read_to_string(federation.path().join("us-1/hansed.toml"))?;
        let own = fs::read_to_string(federation.path().join("drill/hansed.toml"))?;
        let members = listed.find("[[member]]").map_or("", |at| &listed[at..]);
        fs::write(federation.path().join("drill/hansed.toml"), format!("{own}\n{members}"))?;
        hansed(&federation, &format!("{again} --drill"))?;
        both_go_on(&mut federation, "backed-up").await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: waits for daemons that do not respond"]
fn a_restore_that_reaches_nobody_needs_alone_and_the_status_tells_whom_it_has_replaced() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        back_up(&federation).await?;
        let line = format!("restore --from eu.backup --root-dir pki {}", place(&federation, "spare")?);

        // A pause plays the firewall.
        let living = [federation.pid("eu-1")?, federation.pid("us-1")?];
        living.iter().try_for_each(|pid| kill_process(*pid, Signal::STOP))?;
        let restored = refused("hansed", &federation, &line, "give --alone")
            .and_then(|()| hansed(&federation, &format!("{line} --alone")));
        living.iter().try_for_each(|pid| kill_process(*pid, Signal::CONT))?;
        restored?;

        let us = federation.client("us-1")?;
        eventually("us reaches the living eu", &us, &format!("{CONFIGMAPS}/after"), |_| true).await?;
        federation.start("spare")?;
        let warning = "the lineage of spare replaced one that was still serving at eu-1";
        until("the status warns", || Ok(federation.status("us-1")?["findings"].to_string().contains(warning)))
    })?;
    federation.stop()
}
