//! No provider sees a workspace that is restored as a drill. A plain copy first says what it will start.

use anyhow::{Context, Result, ensure};
use hanse_tests::client::Client;
use hanse_tests::export::{BINDINGS, binding, collection, export, object, schema};
use hanse_tests::federation::Federation;
use serde_json::{Value, json};

use crate::identity::until;
use crate::members::hanse;
use crate::{WORKSPACES, eventually, names, runtime, workspace};

const PROVIDER: &str = "/services/apiexport/root/sea/clusters";
const BOATS: &str = "apis/sea.example.com/v1/boats";

/// Binds the export in a workspace, and creates a boat with the provider's finalizer.
async fn consume(client: &Client, path: &str, boat: &str) -> Result<()> {
    let bindings = format!("/clusters/root:{path}{BINDINGS}");
    client.post(&bindings, &binding("sea")).await?.ok()?;
    eventually("it is bound", client, &format!("{bindings}/sea"), |binding| binding["status"]["phase"] == "Bound")
        .await?;

    let mut boat = object("Boat", boat);
    boat["metadata"]["finalizers"] = json!(if path == "shop" { vec!["sea.example.com/harbour"] } else { vec![] });
    client.post(&collection(path, "Boat"), &boat).await?.ok().map(drop)
}

/// The boats that the provider lists in both regions.
async fn provided(federation: &Federation) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for daemon in ["eu-1", "us-1"] {
        let (client, path) = (federation.client(daemon)?, format!("{PROVIDER}/*/{BOATS}"));
        all.extend(names(&eventually("the region has the export", &client, &path, |_| true).await?));
    }
    Ok(all)
}

/// Renames `root:drill`, gives it a child that consumes, and moves it to `us`.
async fn disturb(federation: &Federation, eu: &Client) -> Result<()> {
    eu.post(&format!("{WORKSPACES}/drill/move"), &json!({"name": "trial"})).await?.ok()?;
    let below = WORKSPACES.replace("/root/", "/root:trial/");
    eu.post(&below, &workspace("child", Some("us"))).await?.ok()?;
    consume(eu, "trial:child", "dinghy").await?;

    eu.post("/clusters/root:trial/move", &json!({"region": "us"})).await?.ok()?;
    let has_arrived = |report: &Value| report["region"] == "us" && report["phase"] == "Settled";
    eventually("it has moved", &federation.client("us-1")?, "/clusters/root:trial/move", has_arrived).await?;

    let refusal = eu.post(&format!("{WORKSPACES}/shop/move"), &json!({"parent": "root:trial"})).await?;
    ensure!(refusal.status == 403, "a living workspace moves below a drill: {refusal:?}");
    Ok(())
}

#[test]
fn no_provider_sees_a_drill_wherever_it_goes_and_a_copy_says_what_it_starts() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        export(&eu, "sea", &[schema(&eu, "Boat", &["port"]).await?], &Value::Null).await?;
        eu.post(WORKSPACES, &json!({"metadata": {"name": "shop"}})).await?.ok()?;
        consume(&eu, "shop", "cog").await?;
        ensure!(provided(&federation).await? == ["cog"]);
        hanse(&federation, "backup workspace -q root:shop --to shop.backup")?;
        let since = eu.get(&format!("{PROVIDER}/*/{BOATS}")).await?.ok()?["metadata"]["resourceVersion"].take();

        let restore = "restore workspace --from shop.backup --region eu";
        let told: Value =
            serde_json::from_str(&hanse(&federation, &format!("{restore} --to root:drill --drill -o json"))?)?;
        let id = told["cluster"].as_str().context("it has an id")?;
        ensure!(names(&eu.get(&collection("drill", "Boat")).await?.ok()?) == ["cog"], "its owner reads it");
        ensure!(provided(&federation).await? == ["cog"]);
        ensure!(eu.get(&format!("{PROVIDER}/{id}/{BOATS}")).await?.status == 403);

        disturb(&federation, &eu).await?;
        ensure!(provided(&federation).await? == ["cog"]);
        let consumers = eu.get("/access/consumers?export=root:sea").await?.ok()?;
        ensure!(consumers["total"] == 1, "{consumers}");

        // The original's finalizer does not hold it.
        eu.delete(&format!("{WORKSPACES}/trial")).await?.ok()?;
        until("the drill is gone", async || Ok(eu.get(&format!("{WORKSPACES}/trial")).await?.status == 404)).await?;

        let said = hanse(&federation, &format!("{restore} --to root:copy --copy"))?;
        let (first, _) = said.split_once("root:copy is restored").context("it is restored")?;
        ensure!(first.contains("APIBinding sea") && first.contains("1 boats.sea.example.com"), "{said}");
        ensure!(provided(&federation).await? == ["cog", "cog"]);

        // A provider that resumes its watch gets the copy's boat, and no event of the drill's past.
        let since = since.as_str().context("a list has a revision")?;
        let events = eu.get(&format!("{PROVIDER}/*/{BOATS}?watch=1&timeoutSeconds=1&resourceVersion={since}")).await?;
        let events = String::from_utf8_lossy(&events.body);
        ensure!(events.lines().count() == 1 && events.contains("ADDED") && !events.contains(id), "{events}");
        Ok(())
    })
}

#[test]
fn a_drill_from_the_backup_of_a_region_calls_no_webhook() -> Result<()> {
    let federation = Federation::up("eu", 1)?;
    runtime()?.block_on(async {
        let eu = federation.client("eu-1")?;
        eu.post(WORKSPACES, &workspace("shop", None)).await?.ok()?;
        let rule =
            json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]});
        let webhook = json!({
            "name": "hook.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"], "rules": [rule],
            "clientConfig": {"url": format!("https://{}", federation.spare_address()?)},
        });
        let configurations = "/clusters/root:shop/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
        eu.post(configurations, &json!({"metadata": {"name": "hook"}, "webhooks": [webhook]})).await?.ok()?;
        hanse(&federation, "backup region -q --to eu.backup")?;
        hanse(&federation, "restore workspace --from eu.backup --workspace root:shop --to root:drill --drill")?;

        for (name, is_drill) in [("shop", false), ("drill", true)] {
            let secrets = format!("/clusters/root:{name}/api/v1/namespaces/default/secrets");
            let refusal = eu.post(&secrets, &json!({"metadata": {"name": "a"}})).await?.json().to_string();
            ensure!(
                refusal.contains("failed calling webhook") && refusal.contains("is a drill") == is_drill,
                "{refusal}"
            );
        }
        Ok(())
    })
}
