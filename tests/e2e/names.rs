//! Promise 2: of two workspaces that took one name on two sides of a partition, one keeps it and none is lost.

use anyhow::{Context, Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::{WORKSPACES, configmap, eventually, names, runtime, workspace};

fn id(object: &Value) -> Result<String> {
    Ok(object["spec"]["cluster"].as_str().context("a workspace has spec.cluster")?.to_owned())
}

#[test]
fn one_name_taken_on_two_sides_of_a_cut_has_one_owner_and_a_visible_conflict() -> Result<()> {
    let mut federation = Federation::up("eu,us,ap", 1)?;
    let runtime = runtime()?;
    runtime.block_on(async {
        federation.split().await?;
        let (us, ap) = (federation.client("us-1")?, federation.client("ap-1")?);
        for (one, other) in [("eu", "us"), ("eu", "ap"), ("us", "ap")] {
            federation.cut(one, other, true)?;
        }
        let first = us.post(WORKSPACES, &workspace("same", None)).await?.ok()?;
        let second = ap.post(WORKSPACES, &workspace("same", None)).await?.ok()?;
        let (first, second) = (id(&first)?, id(&second)?);
        ensure!(first != second);
        for (client, id) in [(&us, &first), (&ap, &second)] {
            let path = format!("/clusters/{id}/api/v1/namespaces/default/configmaps");
            client.post(&path, &configmap("mine", id)).await?.ok()?;
        }
        for (one, other) in [("eu", "us"), ("eu", "ap"), ("us", "ap")] {
            federation.cut(one, other, false)?;
        }
        let mut pictures = Vec::new();
        for daemon in ["eu-1", "us-1", "ap-1"] {
            let client = federation.client(daemon)?;
            let list = eventually("both are listed", &client, WORKSPACES, |list| names(list).len() == 2).await?;
            let items = list["items"].as_array().context("a list has items")?;
            let owner =
                items.iter().find(|item| item["metadata"]["name"] == "same").context("somebody owns the name")?;
            let loser =
                items.iter().find(|item| item["metadata"]["name"] != "same").context("the other has another")?;
            let derived = loser["metadata"]["name"].as_str().context("a name is text")?;
            ensure!(derived.starts_with("same-"), "{derived}");
            let conflicts = |item: &Value| {
                let conditions = item["status"]["conditions"].as_array().cloned().unwrap_or_default();
                conditions.iter().any(|condition| condition["type"] == "NameConflict" && condition["status"] == "True")
            };
            ensure!(conflicts(loser) && !conflicts(owner), "{list}");
            for (id, path) in [(&first, format!("/clusters/{first}")), (&second, format!("/clusters/{second}"))] {
                let got = client.get(&format!("{path}/api/v1/namespaces/default/configmaps/mine")).await?.ok()?;
                ensure!(got["data"]["value"] == **id, "{got}");
            }
            // Both are reachable by their paths, too.
            for path in ["root:same".to_owned(), format!("root:{derived}")] {
                client.get(&format!("/clusters/{path}/api/v1/namespaces/default/configmaps/mine")).await?.ok()?;
            }
            pictures.push((id(owner)?, id(loser)?, derived.to_owned()));
        }
        ensure!(pictures.iter().all(|picture| *picture == pictures[0]), "{pictures:?}");
        anyhow::Ok(())
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[test]
fn a_watch_does_not_go_on_in_another_workspace_that_took_the_name() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (client, maps) = (federation.client("eu-1")?, "/clusters/root:blue/api/v1/configmaps");
        let make = async |name| client.post(WORKSPACES, &workspace(name, Some("us"))).await?.ok();
        let rename = async |from: &str, to: &str| {
            client.post(&format!("{WORKSPACES}/{from}/move"), &serde_json::json!({"name": to})).await?.ok()
        };
        make("older").await?;
        make("blue").await?;
        for by_rename in [true, false] {
            let version = client.get(maps).await?.ok()?["metadata"]["resourceVersion"].take();
            let resumed = format!("{maps}?watch=1&resourceVersion={}", version.as_str().context("a version")?);
            let mut open = client.watch(&resumed).await?;
            if by_rename {
                rename("blue", "green").await?;
                rename("older", "blue").await?;
                let moved = "/clusters/root:green/api/v1/namespaces/default/configmaps";
                client.post(moved, &configmap("after-the-move", "x")).await?.ok()?;
            } else {
                client.delete(&format!("{WORKSPACES}/blue")).await?.ok()?;
                eventually("it is gone", &client, WORKSPACES, |list| names(list) == ["green"]).await?;
                make("blue").await?;
            }
            while let Some(event) = open.next_within(std::time::Duration::from_secs(30)).await? {
                assert_ne!(event["object"]["metadata"]["name"], "after-the-move");
            }
            assert_eq!(client.watch(&resumed).await?.next().await?.context("an event")?["object"]["code"], 410);
        }
        Ok(())
    })
}
