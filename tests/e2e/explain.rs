//! `hanse explain`, `hanse status` and the metrics say what a workspace survives, also while its region is down.

use anyhow::{Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::export::{BINDINGS, binding, export, schema};
use hanse_tests::federation::Federation;
use serde_json::{Value, json};

use crate::identity::until;
use crate::{WORKSPACES, eventually, runtime, workspace};

fn explain(federation: &Federation, daemon: &str, path: &str) -> Result<Value> {
    federation.hanse(daemon, &["explain", path, "-o", "json"])
}

/// The kind, name and region of each dependency.
fn dependencies(told: &Value) -> Value {
    let all = told["dependencies"].as_array().into_iter().flatten();
    all.map(|one| json!([one["kind"], one["name"], one["region"]])).collect()
}

/// Waits until the daemon's metrics have this line.
async fn measures(client: &Client, line: &str) -> Result<()> {
    until(line, async || {
        let answer = client.get("/metrics").await?;
        Ok(String::from_utf8_lossy(&answer.body).lines().any(|shown| shown == line))
    })
    .await
}

/// Waits until the daemon's status has a finding about the region whose field contains these words.
async fn finds(federation: &Federation, daemon: &str, region: &str, field: &str, words: &str) -> Result<()> {
    until(words, async || {
        let status = federation.status(daemon)?;
        let mut findings = status["findings"].as_array().into_iter().flatten();
        Ok(findings.any(|one| one["about"] == region && one[field].as_str().is_some_and(|text| text.contains(words))))
    })
    .await
}

#[test]
#[ignore = "slow: waits for the links of two killed daemons to time out"]
fn a_workspace_is_explained_at_another_region_while_its_own_loses_one_site_after_the_other() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "us=eu"])?;
    let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
    runtime()?.block_on(async {
        export(&eu, "sea", &[schema(&eu, "Boat", &["port"]).await?], &Value::Null).await?;
        eu.post(WORKSPACES, &workspace("shop", Some("us"))).await?.ok()?;
        let bindings = format!("/clusters/root:shop{BINDINGS}");
        eventually("the workspace", &eu, &bindings, |_| true).await?;
        eu.post(&bindings, &binding("sea")).await?.ok()?;
        until("the standby has everything, and the home names the provider", async || {
            let told = explain(&federation, "eu-1", "root:shop")?;
            let needs = json!([["parent", "root", "eu"], ["provider", "root:sea", "eu"]]);
            Ok(told["home"]["standbys"][0]["lag"] == 0 && dependencies(&told) == needs)
        })
        .await?;
        let told = explain(&federation, "eu-1", "root:shop")?;
        ensure!(told["home"]["survives"] == "standby" && told["home"]["standbys"][0]["site"] == "eu", "{told:#}");
        let by_id = explain(&federation, "us-1", told["id"].as_str().unwrap_or_default())?;
        ensure!(by_id["path"] == "root:shop", "{by_id:#}");
        let root = explain(&federation, "us-1", "root")?;
        ensure!(root["home"]["survives"] == "zone" && dependencies(&root) == json!([]), "{root:#}");
        let status = federation.status("us-1")?;
        ensure!(status["notes"][0]["about"] == "region eu", "{status:#}");
        measures(&eu, "hanse_root_sites 1").await?;
        measures(&eu, r#"hanse_region_reachable{region="us"} 1"#).await?;
        measures(&us, r#"hanse_standby_lag_entries{region="us",name="us-2",site="eu"} 0"#).await?;
        let shard = "/clusters/root/apis/core.kcp.io/v1alpha1/shards/us";
        eventually("the labels", &eu, shard, |shard| shard["metadata"]["labels"]["standby"] == "true").await?;

        federation.kill("us-1")?;
        finds(&federation, "eu-1", "region us", "remedy", "hanse region takeover us").await?;

        federation.kill("us-2")?;
        finds(&federation, "eu-1", "region us", "what", "none of its daemons").await?;
        let told = explain(&federation, "eu-1", "root:shop")?;
        ensure!(told["home"]["state"] == "unreachable" && told["home"]["survives"] == "standby", "{told:#}");
        ensure!(told["home"]["sites"] == json!(["eu", "us"]) && told["providers_incomplete"].is_string(), "{told:#}");
        measures(&eu, r#"hanse_region_reachable{region="us"} 0"#).await
    })?;
    federation.stop()
}
