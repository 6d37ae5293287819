//! Nothing is deleted and nobody gets in without an order, also where a restore, a copy or a rename comes between.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use http::Method;
use serde_json::{Value, json};

use crate::identity::until;
use crate::{configmap, eventually, names, runtime, workspace};

const WORKSPACES: &str = "apis/tenancy.kcp.io/v1alpha1/workspaces";
const GRANTS: &str = "apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const SECRETS: &str = "api/v1/namespaces/default/secrets";

/// Creates a workspace below a path. Returns its id.
async fn create(client: &Client, parent: &str, name: &str, region: &str) -> Result<String> {
    let made = client.post(&format!("/clusters/{parent}/{WORKSPACES}"), &workspace(name, Some(region))).await?.ok()?;
    Ok(made["spec"]["cluster"].as_str().context("a workspace has an id")?.to_owned())
}

/// Creates a workspace in `eu` with an export that claims Secrets. Returns where its provider lists them.
async fn provider(client: &Client, name: &str) -> Result<String> {
    let id = create(client, "root", name, "eu").await?;
    let export =
        json!({"metadata": {"name": "boats"}, "spec": {"permissionClaims": [{"resource": "secrets", "verbs": ["*"]}]}});
    client.post(&format!("/clusters/{id}/apis/apis.kcp.io/v1alpha2/apiexports"), &export).await?.ok()?;
    Ok(format!("/services/apiexport/{id}/boats/clusters/*/api/v1/secrets"))
}

/// Creates `root:shop` in `us`, of a type that binds `root:prov`, with the Secret `password`.
async fn consumer(client: &Client) -> Result<()> {
    let bindings = json!([{"path": "root:prov", "export": "boats"}]);
    let of_type = json!({"metadata": {"name": "project"}, "spec": {"defaultAPIBindings": bindings, "defaultAPIBindingLifecycle": "Maintain"}});
    client.post("/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspacetypes", &of_type).await?.ok()?;
    let mut shop = workspace("shop", Some("us"));
    shop["spec"]["type"] = json!({"name": "project", "path": "root"});
    client.post(&format!("/clusters/root/{WORKSPACES}"), &shop).await?.ok()?;
    client
        .post(&format!("/clusters/root:shop/{SECRETS}"), &json!({"metadata": {"name": "password"}}))
        .await?
        .ok()
        .map(drop)
}

/// A client at `us` of a user who administers `root:prov` by the binding `dave`.
async fn dave(federation: &Federation) -> Result<Client> {
    let (eu, access) = (federation.client("eu-1")?, tenant::create(&federation.access("us-1")?, "dave").await?);
    let own = eventually("eu knows it", &eu, &format!("/clusters/root/{WORKSPACES}/dave"), |_| true).await?;
    let name =
        format!("system:kcp:serviceaccount:{}:default:default", own["spec"]["cluster"].as_str().context("an id")?);
    let role = json!({"kind": "ClusterRole", "name": "cluster-admin"});
    let grant = json!({"metadata": {"name": "dave"}, "roleRef": role, "subjects": [{"kind": "User", "name": name}]});
    eu.post(&format!("/clusters/root:prov/{GRANTS}"), &grant).await?.ok()?;
    Client::new(access)
}

pub(crate) async fn set_inactive(client: &Client, path: &str, value: Option<&str>) -> Result<Value> {
    let patch = json!({"metadata": {"annotations": {"core.kcp.io/inactive": value}}}).to_string();
    let path = format!("/clusters/{path}/apis/core.kcp.io/v1alpha1/logicalclusters/cluster");
    client.request(Method::PATCH, &path, "application/merge-patch+json", patch.into()).await?.ok()
}

async fn refused(client: &Client, path: &str) -> Result<()> {
    until("it is refused", async || Ok(client.get(path).await?.status == 403)).await
}

/// Loses `eu` with its disk, and restores it.
async fn restore(federation: &mut Federation, backup: &str) -> Result<()> {
    federation.kill("eu-1")?;
    let directory = federation.path().join("eu-1");
    fs::remove_dir_all(directory.join("data"))?;
    let mut restore = Command::new(binary("hansed")?);
    let output = restore.args(["restore", "--from", backup, "--config"]).arg(directory.join("hansed.toml")).output()?;
    ensure!(output.status.success(), "{output:?}");
    federation.start("eu-1")?;
    federation.ready("eu-1").await
}

#[test]
fn a_restore_deletes_no_workspace_and_its_orphans_can_be_moved() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let backup = federation.path().join("eu.backup").display().to_string();
    runtime()?.block_on(async {
        let us = federation.client("us-1")?;
        let old = create(&us, "root", "old", "us").await?;
        let team = create(&us, "root:old", "team", "eu").await?;
        let shop = create(&us, &team, "shop", "eu").await?;
        let maps = format!("/clusters/{shop}/api/v1/namespaces/default/configmaps");
        us.post(&maps, &configmap("kept", "x")).await?.ok()?;
        federation.hanse("eu-1", &["backup", "region", "--to", &backup, "-o", "json"])?;
        let (orphan, to_root) = (format!("/clusters/{old}/{WORKSPACES}/team"), json!({"parent": "root"}));
        us.delete(&format!("/clusters/root/{WORKSPACES}/old")).await?.ok()?;
        until("old is gone", async || Ok(us.get(&format!("/clusters/root/{WORKSPACES}/old")).await?.status == 404))
            .await?;
        let young = create(&us, "root", "young", "eu").await?;
        create(&us, &young, "whole", "us").await?;

        restore(&mut federation, &backup).await?;
        let (eu, young) = (federation.client("eu-1")?, format!("/clusters/root/{WORKSPACES}/young"));
        for client in [&eu, &us] {
            eventually("it is an orphan", client, &orphan, |team| team.to_string().contains("ParentDeleted")).await?;
            eventually("it is lost", client, &young, |young| young.to_string().contains("ContentLost")).await?;
        }
        ensure!(names(&us.get(&maps).await?.ok()?).contains(&"kept".to_owned()));
        let tree = federation.hanse("eu-1", &["tree", "-o", "json"])?.to_string();
        ensure!(tree.contains(&format!("\"{old}:team:shop\"")), "{tree}");
        let refusal = eu.delete(&young).await?;
        ensure!(refusal.status == 409 && refusal.json().to_string().contains("root:young:whole"), "{refusal:?}");

        let moved = us.post(&format!("{orphan}/move"), &to_root).await?.ok()?;
        ensure!(!moved.to_string().contains("ParentDeleted"), "{moved}");
        us.get("/clusters/root:team:shop/api/v1/namespaces/default/configmaps/kept").await?.ok()?;
        us.post(&format!("/clusters/root:young/{WORKSPACES}/whole/move"), &to_root).await?.ok()?;
        eu.delete(&young).await?.ok()?;
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

#[test]
fn a_revocation_reaches_a_region_with_little_room_and_its_status_shows_what_does_not() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        let secrets = provider(&eu, "prov").await?;
        consumer(&eu).await?;
        let dave = dave(&federation).await?;
        eventually("he is in", &dave, &secrets, |list| names(list) == ["password"]).await?;
        let free =
            federation.status("us-1")?["regions"][1]["daemons"][0]["disk_free_bytes"].as_u64().context("free bytes")?;
        let path = federation.path().join("us-1/hansed.toml");
        let mut config: toml::Table = fs::read_to_string(&path)?.parse()?;
        config.insert(
            "disk".into(),
            toml::Table::from_iter([("reserve_mb".into(), i64::try_from(free >> 19)?.into())]).into(),
        );
        fs::write(path, config.to_string())?;
        federation.kill("us-1")?;
        federation.start("us-1")?;
        federation.ready("us-1").await?;

        let rules = json!([{"apiGroups": ["*"], "resources": ["x".repeat(10_000)], "verbs": ["get"]}]);
        let roles = format!(
            "/clusters/{}/apis/rbac.authorization.k8s.io/v1/clusterroles",
            create(&eu, "root", "big", "eu").await?
        );
        eu.post(&roles, &json!({"metadata": {"name": "large"}, "rules": rules})).await?.ok()?;
        eu.delete(&format!("/clusters/root:prov/{GRANTS}/dave")).await?.ok()?;
        refused(&dave, &secrets).await?;
        let reports = || {
            Ok(federation.status("us-1")?["findings"]
                .to_string()
                .contains("it lacks 1 objects, as of workspace root:big"))
        };
        until("the status says it", async || reports()).await?;
        let metrics = federation.client("us-1")?.get("/metrics").await?.body;
        ensure!(String::from_utf8_lossy(&metrics).contains("hanse_publications_left_out_objects{group=\"eu\"} 1"));
        eu.delete(&format!("{roles}/large")).await?.ok()?;
        until("the copy is whole", async || reports().map(|reports| !reports)).await?;
        federation.kill("eu-1")?;
        refused(&dave, &secrets).await
    })
}

#[test]
fn a_providers_former_path_gives_nothing_of_its_consumers() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
        let former = provider(&eu, "prov").await?;
        consumer(&eu).await?;
        eu.post(&format!("/clusters/root/{WORKSPACES}/prov/move"), &json!({"name": "former"})).await?.ok()?;
        let taker = provider(&eu, "prov").await?;
        eventually("us knows it", &us, &taker, |_| true).await?;
        let bindings = "/clusters/root:shop/apis/apis.kcp.io/v1alpha2/apibindings";
        let uids = |list: &Value| {
            let boats = list["items"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|one| one["spec"]["reference"]["export"]["name"] == "boats");
            boats.map(|one| one["metadata"]["uid"].clone()).collect::<Vec<_>>()
        };
        let before = us.get(bindings).await?.ok()?;
        for name in names(&before).iter().filter(|name| name.starts_with("boats")) {
            us.delete(&format!("{bindings}/{name}")).await?.ok()?;
        }
        eventually("it is bound again", &us, bindings, |now| uids(now).iter().any(|uid| !uids(&before).contains(uid)))
            .await?;
        eventually("the chosen provider has it", &us, &former, |list| names(list) == ["password"]).await?;
        ensure!(names(&us.get(&taker).await?.ok()?).is_empty());
        Ok(())
    })
}

#[test]
fn an_inactive_workspace_is_neither_provider_nor_consumer() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        let secrets = provider(&eu, "prov").await?;
        consumer(&eu).await?;
        let dave = dave(&federation).await?;
        let has_password = |list: &Value| names(list) == ["password"];
        eventually("he is in", &dave, &secrets, has_password).await?;
        set_inactive(&eu, "root:shop", Some("true")).await?;
        ensure!(names(&dave.get(&secrets).await?.ok()?).is_empty());
        set_inactive(&eu, "root:shop", None).await?;
        let mut watch = dave.watch(&format!("{secrets}?watch")).await?;
        ensure!(watch.next().await?.is_some_and(|event| event["object"]["metadata"]["name"] == "password"));
        set_inactive(&eu, "root:prov", Some("true")).await?;
        ensure!(watch.next_within(Duration::from_secs(30)).await?.is_none());
        refused(&dave, &secrets).await?;
        eu.delete(&format!("/clusters/root:prov/{GRANTS}/dave")).await?.ok()?;
        set_inactive(&eu, "root:prov", None).await?;
        eventually("it serves again", &federation.client("us-1")?, &secrets, has_password).await?;
        refused(&dave, &secrets).await
    })
}
