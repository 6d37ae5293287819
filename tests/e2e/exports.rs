//! An API in `eu` that is split, and that gets a new version, while consumers in other regions use it.

use std::cell::Cell;
use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use hanse_tests::client::Client;
use hanse_tests::export::{BINDINGS, PROVIDER, binding, collection, export, object, schema};
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use crate::identity::until;
use crate::{WORKSPACES, eventually, names, runtime, workspace};

/// Makes a workspace in the client's region that binds `sea`, with so many objects of each kind.
async fn consumer(client: &Client, name: &str, kinds: &[&str], count: usize) -> Result<()> {
    client.post(WORKSPACES, &workspace(name, None)).await?.ok()?;
    bind(client, name, "sea").await?;
    bound(client, name, "sea").await?;
    let objects = kinds.iter().flat_map(|kind| (0..count).map(move |number| (kind, format!("o{number}"))));
    let create = async |(kind, own): (&&str, String)| {
        client.post(&collection(name, kind), &object(kind, &own)).await?.ok().map(drop)
    };
    stream::iter(objects).map(create).buffer_unordered(16).try_collect().await
}

async fn bind(client: &Client, workspace: &str, export: &str) -> Result<Value> {
    client.post(&format!("/clusters/root:{workspace}{BINDINGS}"), &binding(export)).await?.ok()
}

async fn bound(client: &Client, workspace: &str, export: &str) -> Result<Value> {
    eventually("bound", client, &format!("/clusters/root:{workspace}{BINDINGS}/{export}"), |binding| {
        binding["status"]["phase"] == "Bound"
    })
    .await
}

async fn merge(client: &Client, path: &str, patch: &Value) -> Result<Value> {
    client.request(Method::PATCH, path, "application/merge-patch+json", patch.to_string().into()).await?.ok()
}

async fn gone(client: &Client, path: &str) -> Result<()> {
    until(path, async || Ok(client.get(path).await?.status == 404)).await
}

#[test]
#[ignore = "slow: writes under load"]
fn an_export_is_split_in_two_and_no_object_is_touched() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    let (eu, us, kinds) = (federation.client("eu-1")?, federation.client("us-1")?, ["Boat", "Net"]);
    let content = async |name: &str| {
        try_join_all(kinds.map(async |kind| anyhow::Ok(us.get(&collection(name, kind)).await?.ok()?["items"].take())))
            .await
    };
    let old = |name: &str| format!("/clusters/root:{name}{BINDINGS}/sea");
    runtime()?.block_on(async {
        let schemas = [schema(&eu, "Boat", &["port"]).await?, schema(&eu, "Net", &["port"]).await?];
        let whole = export(&eu, "sea", &schemas, &Value::Null).await?;
        for (name, count) in [("early", 500), ("late", 500), ("leaving", 20)] {
            consumer(&us, name, &kinds, count).await?;
        }
        let before = [content("early").await?, content("late").await?];
        for name in ["late", "leaving"] {
            merge(&us, &old(name), &json!({"spec": {"deletionPolicy": "WaitForSuccessor"}})).await?;
            us.delete(&old(name)).await?.ok()?;
            eventually("it waits", &us, &old(name), |binding| binding.to_string().contains("WaitingForSuccessor")).await?;
        }
        us.delete(&format!("{WORKSPACES}/leaving")).await?.ok()?;
        for (part, schemas) in [("boats", &schemas[..1]), ("nets", &schemas[1..])] {
            export(&eu, part, schemas, &whole).await?;
            bind(&us, "early", part).await?;
            bind(&us, "late", part).await?;
        }
        us.delete(&old("early")).await?.ok()?;
        eu.delete(&format!("{PROVIDER}/apiexports/sea")).await?.ok()?;
        for path in [old("early"), old("late"), format!("{WORKSPACES}/leaving"), format!("{PROVIDER}/apiexportendpointslices/sea")] {
            gone(&us, &path).await?;
        }
        ensure!([content("early").await?, content("late").await?] == before, "the same uids and revisions");
        ensure!(names(&us.get("/services/apiexport/root/nets/clusters/*/apis/sea.example.com/v1/nets").await?.ok()?).len() == 1_000);

        // The controllers know bound kinds.
        let (quotas, item) = ("/clusters/root:early/api/v1/namespaces/default/resourcequotas", "count/nets.sea.example.com");
        us.post(quotas, &json!({"metadata": {"name": "q"}, "spec": {"hard": {item: "600"}}})).await?.ok()?;
        let owner = json!({"apiVersion": "sea.example.com/v1", "kind": "Boat", "name": "o0", "uid": before[0][0][0]["metadata"]["uid"]});
        merge(&us, &format!("{}/o1", collection("early", "Net")), &json!({"metadata": {"ownerReferences": [owner]}})).await?;
        us.delete(&format!("{}/o0", collection("early", "Boat"))).await?.ok()?;
        eventually("the net goes with its boat", &us, &format!("{quotas}/q"), |quota| quota["status"]["used"][item] == "499").await?;
        ensure!(federation.panics()?.is_empty());
        Ok(())
    })
}

#[test]
#[ignore = "slow: writes under load"]
fn an_api_goes_from_v1_to_v2_under_load_without_a_failed_request() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    let clients = [federation.client("eu-1")?, federation.client("us-1")?];
    let (eu, provider) = (&clients[0], "/services/apiexport/root/sea/clusters");
    let (requests, done) = (Cell::new(0_usize), Cell::new(false));
    let (all, touched) = (
        |version| format!("{provider}/*/apis/sea.example.com/{version}/boats"),
        |by: &str| {
            requests.set(requests.get() + 1);
            json!({"metadata": {"annotations": {by: requests.get().to_string()}}})
        },
    );
    let user = async |first: usize| {
        for turn in (first..).take_while(|_| !done.get()) {
            let path = format!("{}/o{}", collection(&format!("w{}", turn % 100), "Boat"), turn % 7);
            let boat = merge(&clients[turn % 2], &path, &touched("user")).await?;
            ensure!(boat["spec"] == json!({"port": "Riga"}), "{boat}");
        }
        anyhow::Ok(())
    };
    // It answers each write of a user, and resumes its watch as an informer does.
    let controller = async |client: &Client| -> Result<()> {
        let (mut last, mut answered) = (client.get(&all("v1")).await?.ok()?, BTreeSet::new());
        let text = |object: &Value, path| {
            object["metadata"].pointer(path).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        loop {
            let mut watch = client
                .watch(&format!("{}?watch=1&resourceVersion={}", all("v1"), text(&last, "/resourceVersion")))
                .await?;
            while let Some(mut event) = watch.next().await? {
                last = event["object"].take();
                ensure!(last["spec"] == json!({"port": "Riga"}), "{last}");
                let [cluster, name, write] =
                    ["/annotations/kcp.io~1cluster", "/name", "/annotations/user"].map(|path| text(&last, path));
                if answered.insert(write) {
                    merge(
                        client,
                        &format!("{provider}/{cluster}/apis/sea.example.com/v1/namespaces/default/boats/{name}"),
                        &touched("controller"),
                    )
                    .await?;
                }
            }
        }
    };
    let goes_on = async || {
        let before = requests.get();
        until("the load goes on", async || Ok(requests.get() > before + 100)).await
    };
    let change = async {
        goes_on().await?;
        let next = schema(eu, "Boat", &["port", "harbour"]).await?;
        let rule = |from, to, field, destination| json!({"from": from, "to": to, "rules": [{"field": field, "destination": destination}]});
        let rules = [rule("v1", "v2", ".spec.port", ".spec.harbour"), rule("v2", "v1", ".spec.harbour", ".spec.port")];
        eu.post(
            &format!("{PROVIDER}/apiconversions"),
            &json!({"metadata": {"name": next}, "spec": {"conversions": rules}}),
        )
        .await?
        .ok()?;
        merge(eu, &format!("{PROVIDER}/apiexports/sea"), &json!({"spec": {"latestResourceSchemas": [next]}})).await?;
        for client in &clients {
            let have_followed = |list: &Value| list.to_string().matches(&next).count() == 50;
            eventually("the bindings follow", client, &format!("{provider}/*{BINDINGS}"), have_followed).await?;
            goes_on().await?;
            ensure!(
                client.get(&all("v2")).await?.ok()?.to_string().matches(r#""spec":{"harbour":"Riga"}"#).count() == 500
            );
        }
        done.set(true);
        Ok(())
    };
    runtime()?.block_on(async {
        export(eu, "sea", &[schema(eu, "Boat", &["port"]).await?], &Value::Null).await?;
        for number in 0..100 {
            consumer(&clients[number % 2], &format!("w{number}"), &["Boat"], 10).await?;
        }
        tokio::select! {
            ended = async { tokio::try_join!(change, try_join_all([0, 0, 51].map(&user))) } => ended.map(drop),
            failed = try_join_all(clients.iter().map(&controller)) => failed.map(drop),
        }
    })?;
    println!("{} writes, none failed", requests.get());
    Ok(())
}
