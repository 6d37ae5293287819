//! The founding region comes back on a new machine with the federation's root key: from a backup, and without one.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use serde_json::{Value, json};

use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

const IN_ORG: &str = "/clusters/root:org/apis/tenancy.kcp.io/v1alpha1/workspaces";
const IN_SHOP: &str = "/clusters/root:shop/apis/tenancy.kcp.io/v1alpha1/workspaces";

/// Runs a program in the federation's directory. Returns whether it succeeded, and what it printed.
fn run(federation: &Federation, program: &str, line: &str) -> Result<(bool, String)> {
    let output = Command::new(binary(program)?).current_dir(federation.path()).args(line.split(' ')).output()?;
    Ok((output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()))
}

fn succeeds(federation: &Federation, program: &str, line: &str) -> Result<String> {
    let (is_done, printed) = run(federation, program, line)?;
    ensure!(is_done, "{program} {line}: {printed}");
    Ok(printed)
}

fn refuses(federation: &Federation, line: &str, words: &str) -> Result<()> {
    let (is_done, printed) = run(federation, "hansed", line)?;
    ensure!(!is_done && printed.contains(words), "hansed {line}: {printed}");
    Ok(())
}

/// The flags of a daemon at new addresses.
fn new_machine(federation: &Federation, name: &str) -> Result<String> {
    let (api, peers) = (federation.spare_address()?, federation.spare_address()?);
    Ok(format!("--name {name} --data-dir {name} --api-listen {api} --peers-listen {peers}"))
}

/// Creates `root:org` in `eu`, and `root:org:team` and `root:shop` in `us`. Returns the tenant of `root:shop`, at `us`.
async fn populate(federation: &Federation) -> Result<Client> {
    let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
    eu.post(CONFIGMAPS, &configmap("before", "x")).await?.ok()?;
    eu.post(WORKSPACES, &workspace("org", Some("eu"))).await?.ok()?;
    eventually("us knows org", &us, &format!("{WORKSPACES}/org"), is_ready).await?;
    create(&us, IN_ORG, &workspace("team", Some("us"))).await?;
    Client::new(tenant::create(&federation.access("us-1")?, "shop").await?)
}

fn is_ready(object: &Value) -> bool {
    object["status"]["phase"] == "Ready"
}

/// Creates an object, as soon as the regions have found each other.
async fn create(client: &Client, path: &str, object: &Value) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let answer = client.post(path, object).await?;
        if answer.status.is_success() {
            return Ok(());
        }
        ensure!(Instant::now() < end, "{path}: {}: {}", answer.status, String::from_utf8_lossy(&answer.body));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn lose_founder(federation: &mut Federation) -> Result<()> {
    federation.kill("eu-1")?;
    Ok(fs::remove_dir_all(federation.path().join("eu-1"))?)
}

/// Starts `eu-9`, and creates workspaces in it through `us`: as the administrator in `root`, and as a tenant below.
async fn start_and_use(federation: &mut Federation, tenant: &Client) -> Result<()> {
    federation.start("eu-9")?;
    federation.ready("eu-9").await?;
    let (eu, us) = (federation.client("eu-9")?, federation.client("us-1")?);
    eventually("team keeps its path", &eu, &format!("{IN_ORG}/team"), is_ready).await?;
    eventually("shop keeps its path", &eu, &format!("{WORKSPACES}/shop"), is_ready).await?;
    create(&us, WORKSPACES, &workspace("next", Some("eu"))).await?;
    create(tenant, IN_SHOP, &workspace("till", Some("eu"))).await?;
    let objects = "/clusters/root:shop:till/api/v1/namespaces/default/configmaps";
    create(&us, objects, &configmap("after", "x")).await?;
    eu.get(&format!("{objects}/after")).await?.ok()?;
    Ok(())
}

#[test]
#[ignore = "slow: each attempt waits for the lost daemon"]
fn a_backup_and_the_root_key_bring_the_founder_back_on_a_new_machine() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let runtime = runtime()?;
    let tenant = runtime.block_on(populate(&federation))?;
    succeeds(&federation, "hanse", "--socket eu-1/admin.sock backup region --to eu.backup")?;
    succeeds(&federation, "hanse", "--socket us-1/admin.sock backup region --to us.backup")?;
    let line = format!("restore --from eu.backup {}", new_machine(&federation, "eu-9")?);
    succeeds(&federation, "hansed", "init --region eu --address 127.0.0.1 --data-dir foreign/etc")?;
    refuses(&federation, &format!("{line} --root-dir foreign/etc/admin"), "holds another root")?;
    ensure!(!federation.path().join("eu-9").exists(), "a wrong root leaves files behind");
    let line = format!("{line} --root-dir pki");
    refuses(&federation, &line, "us-1 still reaches a daemon of region eu")?;
    // This attempt fails after it has written the configuration. The daemon cannot start from that.
    refuses(&federation, &format!("{line} --force"), "still run")?;
    refuses(&federation, "run --config eu-9/hansed.toml", "hansed restore")?;
    lose_founder(&mut federation)?;
    let printed = succeeds(&federation, "hansed", &line)?;
    for words in ["restored region eu", "no longer at", "service accounts stay valid", "admin/restored/kubeconfig"] {
        ensure!(printed.contains(words), "{printed}");
    }
    refuses(&federation, &line, "not empty")?;
    runtime.block_on(async {
        start_and_use(&mut federation, &tenant).await?;
        let us = federation.client("us-1")?;
        us.get(&format!("{CONFIGMAPS}/before")).await?.ok()?;
        ensure!(is_ready(&us.get(&format!("{WORKSPACES}/org")).await?.ok()?));

        // Neither region knows a present daemon of the other.
        federation.kill("us-1")?;
        let line = format!("restore --from us.backup --root-dir pki {}", new_machine(&federation, "us-9")?);
        succeeds(&federation, "hansed", &format!("{line} --like eu-9/hansed.toml"))?;
        federation.start("us-9")?;
        federation.ready("us-9").await?;
        eventually("us finds eu", &federation.client("us-9")?, &format!("{CONFIGMAPS}/before"), |it| {
            it["data"].is_object()
        })
        .await?;
        eventually("eu finds us", &federation.client("eu-9")?, IN_SHOP, |list| list["items"].is_array()).await?;
        anyhow::Ok(())
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
#[ignore = "slow: waits for the lost daemon"]
fn without_a_backup_the_founder_begins_empty_and_the_tree_stands() -> Result<()> {
    const TYPES: &str = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspacetypes";
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let tenant = populate(&federation).await?;
        let us = federation.client("us-1")?;
        us.post(TYPES, &json!({"metadata": {"name": "custom"}, "spec": {}})).await?.ok()?;
        lose_founder(&mut federation)?;
        let line = format!("restore --empty --region eu --root-dir pki {}", new_machine(&federation, "eu-9")?);
        refuses(&federation, &line, "--like")?;
        refuses(
            &federation,
            &format!("{} --like us-1/hansed.toml", line.replace("--region eu", "--region ue")),
            "no region ue",
        )?;
        let printed = succeeds(&federation, "hansed", &format!("{line} --like us-1/hansed.toml"))?;
        ensure!(printed.contains("root is founded again with ContentLost"), "{printed}");
        start_and_use(&mut federation, &tenant).await?;
        for client in [&federation.client("eu-9")?, &us] {
            let is_lost = |object: &Value| object["status"]["conditions"].to_string().contains("ContentLost");
            eventually("org is lost", client, &format!("{WORKSPACES}/org"), is_lost).await?;
            let types = names(&client.get(TYPES).await?.ok()?);
            ensure!(types.contains(&"organization".to_owned()) && !types.contains(&"custom".to_owned()), "{types:?}");
            ensure!(client.get(&format!("{CONFIGMAPS}/before")).await?.status == 404);
        }
        anyhow::Ok(())
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
