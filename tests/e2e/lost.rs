//! `hansed lost` writes what a stopped daemon's disk holds after a revision, in a form that the API accepts again, and
//! does not change the disk.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::federation::Federation;
use http::Method;

use crate::members::{refused, typed};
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
    ensure!(ok && out.contains("lost+found/root.shop.yaml: "), "{out}{err}");
    ensure!(contents(&data)? == before, "the disk was changed");
    let file = |name: &str| fs::read_to_string(federation.path().join("lost+found").join(name));
    let (root, shop) = (file("root.yaml")?, file("root.shop.yaml")?);
    ensure!(document(&root, "configmaps/changed")?.contains("value: later") && !root.contains("/same"), "{root}");
    ensure!(shop.contains("# deleted: configmaps/gone in default"), "{shop}");
    document(&file("root.fresh.yaml")?, "namespaces/default")?;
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
