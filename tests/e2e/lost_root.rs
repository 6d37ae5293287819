//! A `root` that has lost its objects says so, and gets them back from any backup that has them.

use std::fs;

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::json;

use crate::members::{hanse, hansed, refused, typed, until};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, runtime};

/// Loses a region of one daemon, restores it with these flags, and waits until the status reports the lost `root`.
async fn lose(federation: &mut Federation, daemon: &str, flags: &str) -> Result<()> {
    federation.kill(daemon)?;
    fs::remove_dir_all(federation.path().join(daemon).join("data"))?;
    hansed(federation, &format!("restore {flags} --config {daemon}/hansed.toml"))?;
    federation.start(daemon)?;
    federation.ready(daemon).await?;

    until("the status fails for root", || {
        let (is_ok, out, _) = typed("hanse", federation, "status")?;
        Ok(!is_ok && out.contains("ContentLost") && out.contains("hanse restore workspace --from FILE --to root"))
    })?;
    for asked in ["eu-1", "us-1"] {
        let phase = || Ok(federation.hanse(asked, &["tree", "-o", "json"])?["nodes"][0]["phase"].clone());
        until("the tree shows it", || phase().map(|phase| phase == "Unavailable"))?;
    }

    let client = federation.client(daemon)?;
    eventually("the administrator works in it", &client, &format!("{CONFIGMAPS}/kube-root-ca.crt"), |_| true).await?;
    ensure!(client.get(&format!("{CONFIGMAPS}/kept")).await?.status == 404);
    Ok(())
}

async fn is_back(federation: &Federation) -> Result<()> {
    for daemon in ["eu-1", "us-1"] {
        eventually("root is back", &federation.client(daemon)?, &format!("{CONFIGMAPS}/kept"), |_| true).await?;
        let users = format!("--socket {daemon}/admin.sock user list");
        until("its user is back", || Ok(typed("hanse", federation, &users)?.1.contains("alice")))?;
    }
    ensure!(!typed("hanse", federation, "status")?.1.contains("ContentLost"));
    Ok(())
}

async fn populate(federation: &Federation) -> Result<()> {
    let eu = federation.client("eu-1")?;
    eu.post(CONFIGMAPS, &configmap("kept", "root")).await?.ok()?;
    eu.post(WORKSPACES, &json!({"metadata": {"name": "shop"}})).await?.ok()?;
    eu.post(&CONFIGMAPS.replace("/root/", "/root:shop/"), &configmap("stock", "x")).await?.ok()?;
    hanse(federation, "user add alice")?;
    for region in ["eu", "us"] {
        hanse(federation, &format!("backup region -q --region {region} --to {region}.backup"))?;
    }
    Ok(())
}

#[test]
#[ignore = "slow: a drain and three restores"]
fn root_that_has_moved_since_the_backup_comes_back_from_the_former_region_or_its_parcel() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        populate(&federation).await?;
        let restore = "restore workspace --from eu.backup --to root";
        hanse(&federation, "region drain eu --to us --kubeconfig kubeconfig")?;
        lose(&mut federation, "us-1", "--from us.backup").await?;

        refused("hanse", &federation, "restore workspace --from us.backup --to root", "has no objects of root")?;
        refused("hanse", &federation, &format!("{restore} --region eu"), "give --region us")?;
        let said = hanse(&federation, restore)?;
        ensure!(said.contains("root is restored") && said.contains("1 FederationUser"), "{said}");
        is_back(&federation).await?;
        ensure!(hanse(&federation, restore)?.contains("was restored before"));
        ensure!(hanse(&federation, &format!("{restore}:shop --region us"))?.contains("it has kept its id"));
        let stock = format!("{}/stock", CONFIGMAPS.replace("/root/", "/root:shop/"));
        federation.client("us-1")?.get(&stock).await?.ok()?;

        federation.kill("eu-1")?;
        fs::remove_dir_all(federation.path().join("eu-1/data"))?;
        hansed(&federation, "restore --from eu.backup --config eu-1/hansed.toml")?;
        federation.start("eu-1")?;
        let save = "backup parcel root --region eu --to parcel.backup";
        until("eu keeps a parcel", || Ok(typed("hanse", &federation, save)?.0))?;
        let restore = "restore workspace --from parcel.backup --to root";
        refused("hanse", &federation, restore, "root has not lost its objects")?;
        lose(&mut federation, "us-1", "--from us.backup").await?;
        hanse(&federation, restore)?;
        is_back(&federation).await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: two restores"]
fn after_an_empty_start_root_comes_back_from_its_own_backup_or_its_loss_is_accepted() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        populate(&federation).await?;
        hanse(&federation, "backup workspace -q root --to root.backup")?;
        let copy = "restore workspace --from root.backup --to root:old --region eu";
        refused("hanse", &federation, copy, "read it with --drill")?;
        hanse(&federation, &format!("{copy} --drill"))?;
        let kept = format!("{}/kept", CONFIGMAPS.replace("/root/", "/root:old/"));
        ensure!(federation.client("eu-1")?.get(&kept).await?.ok()?["data"]["value"] == "root");

        lose(&mut federation, "eu-1", "--empty").await?;
        hanse(&federation, "restore workspace --from root.backup --to root")?;
        is_back(&federation).await?;

        lose(&mut federation, "eu-1", "--empty").await?;
        ensure!(hanse(&federation, "restore workspace --empty --to root")?.contains("goes on without"));
        until("the status is well", || Ok(typed("hanse", &federation, "status")?.0))
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
