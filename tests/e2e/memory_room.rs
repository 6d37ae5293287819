//! Memory and disk are charged to whoever takes them: the others go on, and a move checks the room first.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hanse_tests::client::{Answer, Client};
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use crate::identity::until;
use crate::memory_cap::noise;
use crate::{WORKSPACES, configmap, eventually, runtime, workspace};

const MAPS: &str = "/clusters/root:bob/api/v1/namespaces/default/configmaps";
const CHILDREN: &str = "/clusters/root:bob/apis/tenancy.kcp.io/v1alpha1/workspaces";
const MOVE: &str = "/clusters/root:bob/move";
const LARGE: usize = 900_000;

/// Restarts a daemon with a changed configuration, and returns a new client of it.
async fn reconfigure(federation: &mut Federation, name: &str, change: impl FnOnce(&mut toml::Table)) -> Result<Client> {
    let path = federation.path().join(name).join("hansed.toml");
    let mut config: toml::Table = fs::read_to_string(&path)?.parse()?;
    change(&mut config);
    fs::write(&path, toml::to_string(&config)?)?;
    federation.kill(name)?;
    federation.start(name)?;
    federation.ready(name).await?;
    federation.client(name)
}

fn memory_mb(megabytes: i64) -> impl FnOnce(&mut toml::Table) {
    move |config| drop(config.insert("memory_mb".to_owned(), megabytes.into()))
}

fn on_disk(key: &'static str, value: toml::Value) -> impl FnOnce(&mut toml::Table) {
    move |config| drop(config.insert("disk".to_owned(), toml::Table::from_iter([(key.to_owned(), value)]).into()))
}

async fn patch(client: &Client, path: &str, patch: &Value) -> Result<Answer> {
    client.request(Method::PATCH, path, "application/merge-patch+json", patch.to_string().into()).await
}

/// Repeats a write until it gets 507 for bob's share.
async fn until_refused(writes_max: usize, write: impl AsyncFn(usize) -> Result<Answer>) -> Result<()> {
    for number in 0..writes_max {
        let answer = write(number).await?;
        if answer.status.as_u16() == 507 {
            ensure!(answer.json()["message"].to_string().contains("root:bob has used its share"), "{}", answer.json());
            return Ok(());
        }
        answer.ok()?;
    }
    anyhow::bail!("none of {writes_max} writes is refused")
}

#[test]
#[ignore = "slow: writes some 200 MB"]
fn updates_that_end_the_sharing_of_text_are_refused_in_time() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let eu = reconfigure(&mut federation, "eu-1", memory_mb(256)).await?;
        eu.post(WORKSPACES, &workspace("bob", None)).await?.ok()?;
        for number in 0..120 {
            eu.post(MAPS, &configmap(&format!("c{number}"), &noise(0, LARGE))).await?.ok()?;
        }
        until_refused(120, async |number| {
            eu.put(&format!("{MAPS}/c{number}"), &configmap(&format!("c{number}"), &noise(number + 1, LARGE))).await
        })
        .await?;
        eu.post(WORKSPACES, &workspace("other", None)).await?.ok().map(drop)
    })
}

#[test]
#[ignore = "slow: writes some 200 MB"]
fn a_daemon_whose_state_has_outgrown_its_memory_starts_and_recovers_by_deletions() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        eu.post(WORKSPACES, &workspace("bob", None)).await?.ok()?;
        for number in 0..200 {
            eu.post(MAPS, &configmap(&format!("c{number}"), &noise(number, LARGE))).await?.ok()?;
        }

        let eu = reconfigure(&mut federation, "eu-1", memory_mb(256)).await?;
        let refused = eu.post(MAPS, &configmap("more", &noise(200, LARGE))).await?;
        ensure!(refused.status.as_u16() == 507, "{}", refused.status);
        for number in 0..200 {
            eu.delete(&format!("{MAPS}/c{number}")).await?.ok()?;
        }
        until("there is room again", async || {
            Ok(eu.post(MAPS, &configmap("more", &noise(200, LARGE))).await?.status.is_success())
        })
        .await
    })
}

#[test]
#[ignore = "slow: fills the memory of a daemon"]
fn a_tenant_who_fills_another_region_with_workspaces_closes_it_for_nobody_else() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, reconfigure(&mut federation, "us-1", memory_mb(256)).await?);
        eu.post(WORKSPACES, &workspace("bob", Some("eu"))).await?.ok()?;
        until_refused(600, async |number| {
            let mut child = workspace(&format!("w{number}"), Some("eu"));
            child["metadata"]["annotations"]["a"] = noise(number, 240_000).into();
            eu.post(CHILDREN, &child).await
        })
        .await?;
        for region in ["eu", "us"] {
            us.post(WORKSPACES, &workspace(&format!("new-{region}"), Some(region))).await?.ok()?;
        }
        Ok(())
    })
}

#[test]
#[ignore = "slow: fills the memory of a daemon"]
fn no_tenant_grows_the_tree_beyond_what_a_region_that_is_away_can_hold() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        reconfigure(&mut federation, "us-1", memory_mb(256)).await?;
        eu.post(WORKSPACES, &workspace("bob", Some("eu"))).await?.ok()?;
        let knows_limit = |shard: &Value| {
            let settings = shard["metadata"]["annotations"]["hanse.dev/settings"].as_str().unwrap_or_default();
            serde_json::from_str::<Value>(settings).is_ok_and(|settings| settings["memoryLimit"] == 256 << 20)
        };
        eventually("eu knows the limit", &eu, "/clusters/root/apis/core.kcp.io/v1alpha1/shards/us", knows_limit)
            .await?;
        federation.kill("us-1")?;

        until_refused(150, async |number| {
            let mut child = workspace(&format!("w{number}"), Some("eu"));
            child["metadata"]["annotations"]["a"] = noise(number, 240_000).into();
            eu.post(CHILDREN, &child).await
        })
        .await?;
        eu.post(WORKSPACES, &workspace("other", Some("eu"))).await?.ok().map(drop)
    })
}

#[test]
#[ignore = "slow: a tombstone is kept for a minute"]
fn the_rows_of_deleted_workspaces_count_and_go_also_after_a_move() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
        eu.post(WORKSPACES, &workspace("bob", None)).await?.ok()?;
        for name in ["stays", "moves"] {
            eu.post(CHILDREN, &workspace(name, None)).await?.ok()?;
        }
        eu.post("/clusters/root:bob:moves/move", &json!({"region": "us"})).await?.ok()?;
        let has_arrived = |report: &Value| report["region"] == "us" && report["phase"] == "Settled";
        eventually("it has moved", &eu, "/clusters/root:bob:moves/move", has_arrived).await?;
        for name in ["stays", "moves"] {
            eu.delete(&format!("{CHILDREN}/{name}")).await?.ok()?;
        }
        eu.post(WORKSPACES, &workspace("newest", None)).await?.ok()?;
        let top = "/clusters/root:bob/top";
        eventually("both rows count", &us, top, |page| page["items"][0]["deletedWorkspaces"] == 2).await?;

        let end = Instant::now() + Duration::from_secs(600);
        loop {
            let status = federation.status("eu-1")?;
            let rows = [0, 1].map(|region| &status["regions"][region]["daemons"][0]["tree"]["deleted_workspaces"]);
            if rows == [0, 0] {
                ensure!(status["findings"] == json!([]), "{}", status["findings"]);
                return eventually("no child returns", &us, CHILDREN, |list| list["items"] == json!([]))
                    .await
                    .map(drop);
            }
            ensure!(Instant::now() < end, "the rows stay: {rows:?}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
}

#[test]
#[ignore = "slow: writes some 50 MB"]
fn a_move_to_a_region_without_the_memory_is_refused() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        reconfigure(&mut federation, "us-1", memory_mb(128)).await?;
        eu.post(WORKSPACES, &workspace("bob", None)).await?.ok()?;
        let order = json!({"region": "us"});
        let dry_run = format!("{MOVE}?dryRun=All");
        until("an empty workspace fits", async || Ok(eu.post(&dry_run, &order).await?.status.is_success())).await?;

        for number in 0..60 {
            eu.post(MAPS, &configmap(&format!("c{number}"), &noise(number, LARGE))).await?.ok()?;
        }
        for path in [&dry_run, MOVE] {
            let answer = eu.post(path, &order).await?;
            let names_it = answer.json()["message"].to_string().contains("MiB of memory, and its daemon us-1 can give");
            ensure!(answer.status.as_u16() == 403 && names_it, "{}", answer.json());
        }
        Ok(())
    })
}

#[test]
fn a_region_with_a_low_disk_takes_no_move_and_lets_workspaces_be_unpinned() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        eu.post(WORKSPACES, &workspace("bob", None)).await?.ok()?;
        eu.post(WORKSPACES, &workspace("pinned", Some("us"))).await?.ok()?;
        let (dry_run, order) = (format!("{MOVE}?dryRun=All"), json!({"region": "us"}));
        until("it fits at first", async || Ok(eu.post(&dry_run, &order).await?.status.is_success())).await?;

        // Below a quarter of the reserve, the daemon would write nothing at all.
        let disk = rustix::fs::statvfs(federation.path())?;
        let reserve_mb = i64::try_from((disk.f_bavail * disk.f_frsize * 2) >> 20)?;
        let us = reconfigure(&mut federation, "us-1", on_disk("reserve_mb", reserve_mb.into())).await?;

        until("the move is refused", async || {
            let answer = eu.post(&dry_run, &order).await?;
            Ok(answer.json()["message"].to_string().contains("MiB of disk, and its daemon us-1 can give 0 MiB"))
        })
        .await?;
        let pinned = format!("{WORKSPACES}/pinned");
        patch(&us, &pinned, &json!({"spec": {"location": null}})).await?.ok()?;
        patch(&us, &pinned, &json!({"metadata": {"annotations": {"budget.hanse.dev/bytes": "1Mi"}}})).await?.ok()?;
        let growth = patch(&us, &pinned, &json!({"metadata": {"annotations": {"a": noise(0, 10_000)}}})).await?;
        ensure!(growth.status.as_u16() == 507, "{}", growth.json());
        Ok(())
    })
}

#[test]
fn status_names_a_standby_that_does_not_encrypt() -> Result<()> {
    let mut federation = Federation::up_with("eu", &["--standby", "eu=us"])?;
    runtime()?.block_on(async {
        let keys = federation.path().join("eu-1/disk.keys");
        fs::write(&keys, noise(0, 64) + "\n")?;
        fs::set_permissions(&keys, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        reconfigure(&mut federation, "eu-1", on_disk("encryption_keys", "disk.keys".into())).await?;
        until("status warns", async || {
            let findings = federation.status("eu-1")?["findings"].as_array().cloned().unwrap_or_default();
            let is_plain = |finding: &Value| finding["what"].to_string().contains("does not encrypt its data at rest");
            Ok(findings.iter().any(|finding| finding["about"] == "daemon eu-2" && is_plain(finding)))
        })
        .await
    })
}
