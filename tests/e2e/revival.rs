//! A deleted workspace is restored as itself. Beside its original, it is restored as a copy.

use anyhow::{Context, Result, ensure};
use hanse_tests::client::{Access, Client};
use hanse_tests::export::{BINDINGS, collection, object};
use hanse_tests::federation::Federation;
use hanse_tests::tenant;
use serde_json::{Value, json};

use crate::identity::until;
use crate::members::hanse;
use crate::{WORKSPACES, eventually, names, runtime, workspace};

const APIS: &str = "/clusters/root:shop/apis/apis.kcp.io/v1alpha1";
const NAMESPACES: &str = "/clusters/root:shop/api/v1/namespaces";

/// Where the provider with this id lists the boats of its consumers.
fn boats(id: &str) -> String {
    format!("/services/apiexport/{id}/sea/clusters/*/apis/sea.example.com/v1/boats")
}

async fn id_of(client: &Client, name: &str) -> Result<String> {
    let found = client.get(&format!("{WORKSPACES}/{name}")).await?.ok()?;
    Ok(found["spec"]["cluster"].as_str().context("a workspace has an id")?.to_owned())
}

/// Exports boats from `root:shop`, whose id is `id`. Creates its consumer `root:buyer` in `us`, with the boat `cog`.
async fn trade(us: &Client, id: &str) -> Result<()> {
    let (name, open) =
        ("v1.boats.sea.example.com", json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true}));
    let spec = json!({
        "group": "sea.example.com", "scope": "Namespaced", "names": {"plural": "boats", "kind": "Boat"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": open}],
    });
    us.post(&format!("{APIS}/apiresourceschemas"), &json!({"metadata": {"name": name}, "spec": spec})).await?.ok()?;
    let export = json!({"metadata": {"name": "sea"}, "spec": {"latestResourceSchemas": [name]}});
    us.post(&format!("{APIS}/apiexports"), &export).await?.ok()?;
    eventually("us knows the export", us, &boats(id), |_| true).await?;
    us.post(WORKSPACES, &workspace("buyer", Some("us"))).await?.ok()?;
    let reference = json!({"export": {"path": "root:shop", "name": "sea"}});
    let bindings = format!("/clusters/root:buyer{BINDINGS}");
    us.post(&bindings, &json!({"metadata": {"name": "sea"}, "spec": {"reference": reference}})).await?.ok()?;
    eventually("it is bound", us, &format!("{bindings}/sea"), |binding| binding["status"]["phase"] == "Bound").await?;
    us.post(&collection("buyer", "Boat"), &object("Boat", "cog")).await?.ok().map(drop)
}

fn restore(federation: &Federation, to: &str) -> Result<Value> {
    let line = format!("--socket eu-1/admin.sock restore workspace --from shop.backup --to {to} -o json");
    Ok(serde_json::from_str(&hanse(federation, &line)?)?)
}

#[test]
fn a_deleted_workspace_keeps_its_id_its_token_and_its_consumer_and_a_copy_gets_none() -> Result<()> {
    let federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
        let access = tenant::create(&federation.access("eu-1")?, "shop").await?;
        let owner_at_us = Client::new(Access { token: access.token.clone(), ..federation.access("us-1")? })?;
        let (owner, id) = (Client::new(access)?, id_of(&eu, "shop").await?);
        eventually("us knows the token", &owner_at_us, NAMESPACES, |_| true).await?;
        trade(&us, &id).await?;
        let has_cog = |list: &Value| names(list) == ["cog"];
        hanse(&federation, "--socket eu-1/admin.sock backup workspace root:shop --to shop.backup")?;

        let (told, twin) = (restore(&federation, "root:twin")?, id_of(&eu, "twin").await?);
        ensure!(told["kept"] == false && twin != id, "{told}");
        let refusal = owner.get("/clusters/root:twin/api/v1/namespaces").await?;
        ensure!(refusal.status == 403, "the original's token at the copy: {refusal:?}");
        let of_twin = eventually("the copy has the export", &us, &boats(&twin), |_| true).await?;
        ensure!(names(&of_twin).is_empty(), "{of_twin}");
        eventually("the original has its consumer", &owner_at_us, &boats(&id), has_cog).await?;

        let shop = format!("{WORKSPACES}/shop");
        eu.delete(&shop).await?.ok()?;
        for client in [&eu, &us] {
            until("it is gone", async || Ok(client.get(&shop).await?.status == 404)).await?;
        }
        until("its token is void", async || Ok(!owner_at_us.get(&boats(&id)).await?.status.is_success())).await?;

        let told = restore(&federation, "root:shop")?;
        ensure!(told["kept"] == true && id_of(&eu, "shop").await? == id, "{told}");
        eventually("its token opens it", &owner, NAMESPACES, |_| true).await?;
        eventually("it has its consumer again", &owner_at_us, &boats(&id), has_cog).await?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
        Ok(())
    })
}
