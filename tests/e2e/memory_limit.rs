//! A daemon that is short of memory refuses the tenant who fills it, tells the others, and recovers after deletions.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::{WORKSPACES, configmap, eventually, runtime, workspace};

const NOISY: &str = "/clusters/root:noisy/api/v1/namespaces/default/configmaps";
const QUIET: &str = "/clusters/root:quiet/api/v1/namespaces/default/configmaps";
const FAR: &str = "/clusters/root:far/apis/tenancy.kcp.io/v1alpha1/workspaces";
const SHARD: &str = "/clusters/root/apis/core.kcp.io/v1alpha1/shards/eu";
const MEMORY_MB: u64 = 192;

/// Text that shares no part with that of another seed.
fn text(seed: u64, bytes: u64) -> String {
    let words = (0..bytes / 16).map(|at| format!("{:016x}", ((seed << 32) + at).wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    words.collect::<Vec<_>>().concat()
}

/// Creates objects until one is refused.
async fn fill(eu: &Client, count: &mut u64) -> Result<()> {
    loop {
        let answer = eu.post(NOISY, &configmap(&format!("c{count}"), &text(*count, 900_000))).await?;
        if answer.status.as_u16() == 507 {
            let message = answer.json()["message"].to_string();
            ensure!(message.contains("the workspace root:noisy has used its share"), "{message}");
            return Ok(());
        }
        answer.ok()?;
        *count += 1;
        ensure!(*count < MEMORY_MB, "nothing is refused");
    }
}

fn is_short(shard: &Value) -> bool {
    shard["status"]["conditions"][0]["reason"] == "ShortOfMemory"
}

/// Whether `us` refuses one more large Workspace for the sake of `eu`.
async fn spares_eu(us: &Client, number: u64) -> Result<bool> {
    let mut child = workspace(&format!("w{number}"), Some("us"));
    child["metadata"]["annotations"]["note"] = text(1000 + number, 200_000).into();
    let answer = us.post(FAR, &child).await?;
    if answer.status.as_u16() == 507 {
        return Ok(answer.json()["message"].to_string().contains("region eu must hold"));
    }
    answer.ok().map(|_| false)
}

#[test]
#[ignore = "slow: writes some 70 MB"]
fn the_tenant_who_fills_the_memory_is_refused_until_he_deletes() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let path = federation.path().join("eu-1/hansed.toml");
    fs::write(&path, format!("memory_mb = {MEMORY_MB}\n{}", fs::read_to_string(&path)?))?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
        for (name, region) in [("noisy", "eu"), ("quiet", "eu"), ("far", "us")] {
            eu.post(WORKSPACES, &workspace(name, Some(region))).await?.ok()?;
        }
        eventually("us knows its tenant", &us, FAR, |_| true).await?;
        federation.kill("eu-1")?;
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;
        let eu = federation.client("eu-1")?;

        // The garbage of a flood counts for a moment, so the first shortage may end by itself.
        let (mut count, mut children, end) = (0, 0, Instant::now() + Duration::from_secs(180));
        loop {
            fill(&eu, &mut count).await?;
            if is_short(&us.get(SHARD).await?.ok()?) {
                children += 1;
                let is_spared = spares_eu(&us, children).await?;
                if is_spared && federation.status("eu-1")?["findings"].to_string().contains("short of memory") {
                    break;
                }
            }
            ensure!(Instant::now() < end, "the shortage is not known everywhere");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        eu.post(QUIET, &configmap("small", "v")).await?.ok()?;

        for number in 0..count {
            eu.delete(&format!("{NOISY}/c{number}")).await?.ok()?;
        }
        eventually("eu is schedulable again", &us, SHARD, |shard| !is_short(shard)).await?;
        eu.post(NOISY, &configmap("again", &text(0, 900_000))).await?.ok()?;
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}
