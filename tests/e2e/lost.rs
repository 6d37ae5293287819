//! `hansed lost` writes what a stopped daemon's disk holds after a revision, in a form that the API accepts again, and
//! does not change the disk.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use crate::members::{hansed, refused, typed};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, runtime, workspace};

const IN_SHOP: &str = "/clusters/root:shop/api/v1/namespaces/default/configmaps";

/// The files of the log and the snapshots.
fn contents(data: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(data.join("log"))?.chain(fs::read_dir(data.join("snapshot"))?) {
        let path = entry?.path();
        let bytes = fs::read(&path)?;
        files.insert(path, bytes);
    }
    Ok(files)
}

/// Writes in two workspaces, before and after the revision that it returns.
async fn write(client: &Client) -> Result<String> {
    client.post(WORKSPACES, &workspace("shop", None)).await?.ok()?;
    eventually("the workspace serves", client, IN_SHOP, |_| true).await?;
    for (path, name) in [(CONFIGMAPS, "same"), (CONFIGMAPS, "changed"), (IN_SHOP, "gone")] {
        client.post(path, &configmap(name, "kept")).await?.ok()?;
    }
    let list = client.get(CONFIGMAPS).await?.ok()?;
    client.put(&format!("{CONFIGMAPS}/changed"), &configmap("changed", "later")).await?.ok()?;
    client.post(IN_SHOP, &configmap("new", "two\n---\nlines")).await?.ok()?;
    client.delete(&format!("{IN_SHOP}/gone")).await?.ok()?;
    client.post(WORKSPACES, &workspace("fresh", None)).await?.ok()?;
    Ok(list["metadata"]["resourceVersion"].as_str().context("a list has a revision")?.to_owned())
}

/// The document of a file that holds an object.
fn document(file: &str, object: &str) -> Result<String> {
    let head = format!("# changed: {object} ");
    let found = file.split("\n---\n").find(|document| document.starts_with(&head));
    Ok(format!("{}\n", found.with_context(|| format!("{object} is not in:\n{file}"))?))
}

/// The id by which the output names the file of a workspace.
fn id_of<'a>(output: &'a str, path: &str) -> Result<&'a str> {
    let line = output.lines().find(|line| line.ends_with(&format!(" {path}")));
    let id = line.and_then(|line| line.strip_prefix("lost+found/")?.split('.').next());
    id.with_context(|| format!("no file of {path} in:\n{output}"))
}

#[test]
fn the_next_command_goes_by_id_to_a_file_that_has_objects_and_no_workspace_changes_a_namesake() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let client = federation.client("eu-1")?;
        client.post(WORKSPACES, &workspace("shop", None)).await?.ok()?;
        let id = client.get(&format!("{WORKSPACES}/shop")).await?.ok()?["spec"]["cluster"].take();
        let id = id.as_str().context("a workspace has an id")?;
        let mut revisions = Vec::new();
        for (path, object) in [(WORKSPACES, workspace("lab", None)), (CONFIGMAPS, configmap("gone", "x"))] {
            revisions.push(client.get(CONFIGMAPS).await?.ok()?["metadata"]["resourceVersion"].take());
            client.post(path, &object).await?.ok()?;
        }
        revisions.push(client.get(CONFIGMAPS).await?.ok()?["metadata"]["resourceVersion"].take());
        client.delete(&format!("{CONFIGMAPS}/gone")).await?.ok()?;
        client.post(IN_SHOP, &configmap("new", "x")).await?.ok()?;
        federation.kill_all()?;

        let lost = |after: &Value, to: &str| {
            let after = after.as_str().unwrap_or_default();
            hansed(&federation, &format!("lost --config eu-1/hansed.toml --after {after} --to {to}"))
        };
        let said = lost(&revisions[2], "late")?;
        let commands: Vec<&str> = said.lines().filter(|line| line.contains("kubectl")).map(str::trim).collect();
        ensure!(said.contains("late/root.yaml: 0 changed"), "{said}");
        ensure!(commands == [format!("kubectl --server URL/clusters/{id} apply -f late/{id}.yaml")], "{said}");

        // Another workspace takes the name.
        lost(&revisions[0], "early")?;
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;
        let client = federation.client("eu-1")?;
        client.post(&format!("{WORKSPACES}/lab/move"), &json!({"name": "former"})).await?.ok()?;
        client.post(WORKSPACES, &workspace("lab", None)).await?.ok()?;
        let root = fs::read_to_string(federation.path().join("early/root.yaml"))?;
        let (lab, path) =
            (document(&root, "workspaces.tenancy.kcp.io/lab")?, format!("{WORKSPACES}/lab?fieldManager=m"));
        let refusal = client.request(Method::PATCH, &path, "application/apply-patch+yaml", lab.into()).await?;
        ensure!(
            !refusal.status.is_success() && refusal.json().to_string().to_lowercase().contains("uid"),
            "{refusal:?}"
        );
        Ok(())
    })
}

#[test]
fn what_changed_after_a_revision_is_written_by_workspace_and_can_be_created_again() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    let runtime = runtime()?;
    let after = runtime.block_on(async { write(&federation.client("eu-1")?).await })?;
    let line = format!("lost --config eu-1/hansed.toml --after {after}");
    refused("hansed", &federation, &line, "stop it first")?;
    federation.kill_all()?;

    // A start would cut this torn write off.
    let data = federation.path().join("eu-1/data");
    let mut before = contents(&data)?;
    let (last, bytes) = before.iter_mut().rfind(|(path, _)| path.starts_with(data.join("log"))).context("a log")?;
    bytes.extend_from_slice(b"torn");
    fs::write(last, bytes)?;

    let (ok, out, err) = typed("hansed", &federation, &line)?;
    ensure!(ok, "{out}{err}");
    ensure!(contents(&data)? == before, "the disk was changed");
    let file = |name: &str| fs::read_to_string(federation.path().join("lost+found").join(name));
    let (root, shop) = (file("root.yaml")?, file(&format!("{}.yaml", id_of(&out, "root:shop")?))?);
    ensure!(document(&root, "configmaps/changed")?.contains("value: later") && !root.contains("/same"), "{root}");
    ensure!(shop.contains("# deleted: configmaps/gone in default"), "{shop}");
    document(&file(&format!("{}.yaml", id_of(&out, "root:fresh")?))?, "namespaces/default")?;
    refused("hansed", &federation, &line, "is not empty")?;

    federation.start("eu-1")?;
    runtime.block_on(async {
        federation.ready("eu-1").await?;
        let client = federation.client("eu-1")?;
        let map = document(&shop, "configmaps/new")?;
        let made = client.request(Method::POST, CONFIGMAPS, "application/yaml", map.into()).await?.ok()?;
        ensure!(made["data"]["value"] == "two\n---\nlines", "{made}");
        let fresh = document(&root, "workspaces.tenancy.kcp.io/fresh")?.replace("name: fresh", "name: again");
        client.request(Method::POST, WORKSPACES, "application/yaml", fresh.into()).await?.ok()?;
        Ok::<(), anyhow::Error>(())
    })?;
    federation.stop()
}
