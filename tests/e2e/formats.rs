//! Tests that data stored by released versions can be read completely: see `tests/formats`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use serde_json::{Map, Value, json};

use crate::{names, runtime};

fn released() -> Result<Vec<PathBuf>> {
    let folders = fs::read_dir(project().join("tests/formats"))?.map(|entry| entry.map(|entry| entry.path()));
    let mut folders: Vec<PathBuf> = folders.collect::<Result<_, _>>()?;
    folders.retain(|path| path.is_dir());
    folders.sort();
    ensure!(!folders.is_empty(), "there is no released format");
    Ok(folders)
}

/// Tests all formats side by side: most of the time is spent waiting.
fn for_each_released(test: impl Fn(&Path) -> Result<()> + Sync) -> Result<()> {
    let formats = released()?;
    std::thread::scope(|scope| {
        let tests: Vec<_> = formats.iter().map(|format| (format, scope.spawn(|| test(format)))).collect();
        tests.into_iter().try_for_each(|(format, test)| {
            test.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).context(format.display().to_string())
        })
    })
}

/// Removes the URLs from an object, because they depend on the machine that reads it. So does the `resourceVersion` of
/// an object that has one.
fn without_addresses(mut object: Value) -> Value {
    let shows_address = ["spec", "status"].iter().any(|part| !object[part]["URL"].is_null());
    for part in ["spec", "status"] {
        if let Some(fields) = object[part].as_object_mut() {
            fields.remove("URL");
        }
    }
    // Every region adds this to the Workspaces that it shows, and older versions did not. They called the Shard `root` by its
    // region's name.
    if let Some(annotations) = object["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.remove("internal.tenancy.kcp.io/shard");
        if let Some(shard) = annotations.get_mut("core.kcp.io/shard").filter(|shard| *shard == "root") {
            *shard = "eu".into();
        }
    }
    // The list says them for its items.
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| name != "kind" && name != "apiVersion");
    }
    if shows_address && let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("resourceVersion");
    }
    object
}

/// Every object is there as it was, and none besides.
async fn holds(federation: &Federation, expected: &Map<String, Value>) -> Result<usize> {
    let mut compared = 0;
    for (place, objects) in expected {
        let (region, path) = place.split_once('/').context("a place is a region and a path")?;
        let list = federation.client(&format!("{region}-1"))?.get(&format!("/{path}")).await?.ok()?;
        let objects = objects.as_array().context("a place has objects")?;
        let all = |objects: &[Value]| objects.iter().cloned().map(without_addresses).collect::<Vec<_>>();
        let mut found = all(list["items"].as_array().map_or(&[], Vec::as_slice));
        // Lists show the default roles, which nothing stores.
        found.retain(|object| !place.ends_with("/clusterroles") || object["metadata"]["resourceVersion"] != "1");
        ensure!(found == all(objects), "{place} has {}", serde_json::to_string_pretty(&found)?);
        compared += objects.len();
    }
    Ok(compared)
}

fn expected(format: &Path) -> Result<Map<String, Value>> {
    let text = fs::read_to_string(format.join("expected.json"))?;
    serde_json::from_str::<Value>(&text)?.as_object().cloned().context("it is an object")
}

#[test]
fn the_directory_of_every_released_format_opens_whole_and_goes_on() -> Result<()> {
    for_each_released(|format| {
        let expected = expected(format)?;
        let mut federation = Federation::open(&format.join("federation"), |_directory| Ok(()))?;
        runtime()?.block_on(async {
            let compared = holds(&federation, &expected).await?;
            ensure!(compared >= 40, "only {compared} objects");
            let (eu, configmaps) =
                (federation.client("us-1")?, "/clusters/root:org/api/v1/namespaces/default/configmaps");
            eu.post(configmaps, &crate::configmap("since-then", "x")).await?.ok()?;
            anyhow::Ok(())
        })?;
        // What it has written since it reads again.
        federation.stop()?;
        federation.up_again()?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
        federation.stop()
    })
}

#[test]
fn an_upgrade_widens_no_role_and_one_command_does() -> Result<()> {
    let federation = Federation::open(&project().join("tests/formats/3/federation"), |_directory| Ok(()))?;
    let (runtime, kubeconfig) = (runtime()?, federation.path().join("kubeconfig"));
    let hanse = |line: &str| {
        let output = Command::new(binary("hanse")?).args(line.split(' ')).env("KUBECONFIG", &kubeconfig).output()?;
        ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let may = |group: &str, resource: &str| {
        let asked = json!({"verb": "create", "group": group, "resource": resource, "namespace": "default"});
        let review = json!({"spec": {"user": "carol", "resourceAttributes": asked}});
        let path = "/clusters/root:org:team/apis/authorization.k8s.io/v1/subjectaccessreviews";
        let review = runtime.block_on(async { federation.client("us-1")?.post(path, &review).await?.ok() })?;
        anyhow::Ok(review["status"]["allowed"] == true)
    };
    let both = || anyhow::Ok([may("dock.example.com", "boats")?, may("tenancy.kcp.io", "workspaces")?]);
    crate::members::until("the regions are linked", || Ok(hanse("grant carol admin root:org:team").is_ok()))?;
    let planned = hanse("api widen-roles -w root --subtree --dry-run")?;
    ensure!(planned.contains("root:org:team: these admins manage") && both()? == [false, false], "{planned}");
    hanse("api widen-roles -w root --subtree")?;
    ensure!(both()? == [true, true]);
    ensure!(hanse("api widen-roles -w root --subtree")? == "nothing was written\n");
    Ok(())
}

#[test]
fn the_backups_of_every_released_format_are_restored() -> Result<()> {
    for_each_released(|format| {
        let expected = expected(format)?;
        let hansed = binary("hansed")?;
        // The region `eu` is lost, disks and all.
        let lose = |directory: &Path| {
            let region = directory.join("eu-1");
            fs::remove_dir_all(region.join("data"))?;
            let output = Command::new(&hansed)
                .args(["restore", "--alone", "--from"])
                .arg(directory.join("eu.backup"))
                .arg("--config")
                .arg(region.join("hansed.toml"))
                .output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        };
        let mut federation = Federation::open(&format.join("federation"), lose)?;
        runtime()?.block_on(async {
            let path = "/clusters/root:org/api/v1/secrets";
            let secrets = federation.client("eu-1")?.get(path).await?.ok()?;
            let was = &expected[&format!("eu{path}")];
            ensure!(secrets["items"][0]["data"] == was[0]["data"] && was[0]["data"].is_object(), "{secrets}");
            let backup = federation.path().join("org.backup").display().to_string();
            let restored = ["restore", "workspace", "--from", &backup, "--to", "root:again", "-o", "json"];
            // It is refused until both links between the regions are up, and can be repeated.
            let refusal = |error| println!("{error:#}");
            crate::members::until("us restores it", || {
                Ok(federation.hanse("us-1", &restored).map_err(refusal).is_ok())
            })?;
            let boats =
                federation.client("us-1")?.get("/clusters/root:again/apis/harbour.example.com/v1/boats").await?.ok()?;
            ensure!(names(&boats) == ["cog"], "{boats}");
            anyhow::Ok(())
        })?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
        federation.stop()
    })
}

#[test]
fn a_region_keeps_its_format_and_nothing_moves_until_the_upgrade_is_finalized() -> Result<()> {
    let hold = "eu-1/hold-upgrade";
    let federation =
        Federation::open(&released()?[0].join("federation"), |directory| Ok(fs::write(directory.join(hold), "")?))?;
    let is_raised = |region: usize| {
        Ok(federation.status("eu-1")?["regions"][region]["daemons"][0]["writes_format"].as_u64() > Some(1))
    };
    crate::members::until("us writes the new format", || is_raised(1))?;
    ensure!(!is_raised(0)? && federation.status("eu-1")?.to_string().contains("it holds the upgrade"));
    let runtime = runtime()?;
    let order = |path: &str, region: &str| {
        runtime.block_on(async { federation.client("us-1")?.post(path, &json!({"region": region})).await })
    };
    let refusal = order("/clusters/root:org:team/move", "eu")?;
    let why = refusal.json()["message"].to_string();
    ensure!(refusal.status == 409 && why.contains("an older version") && why.contains("upgrade: eu;"), "{refusal:?}");
    fs::remove_file(federation.path().join(hold))?;
    crate::members::until("eu writes the new format", || is_raised(0))?;
    crate::members::until("a move is allowed", || {
        Ok(order("/clusters/root/move?dryRun=All", "us")?.status.is_success())
    })
}
