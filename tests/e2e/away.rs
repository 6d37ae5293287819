//! The workspaces of a region say that it is away. After its removal they can be deleted, and restored at their paths.

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::Value;

use crate::identity::until;
use crate::members::hanse;
use crate::{WORKSPACES, configmap, eventually, names, runtime, workspace};

const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";
const MAPS: &str = "/clusters/root:shop/api/v1/namespaces/default/configmaps";
const BELOW_ORG: &str = "/clusters/root:org/apis/tenancy.kcp.io/v1alpha1/workspaces";

#[test]
#[ignore = "slow: waits until the links to a dead region time out"]
fn the_workspaces_of_a_removed_region_are_deleted_and_restored_at_their_paths() -> Result<()> {
    let mut federation = Federation::up("eu,us,ap", 1)?;
    runtime()?.block_on(async {
        let (eu, ap) = (federation.client("eu-1")?, federation.client("ap-1")?);
        ap.post(WORKSPACES, &workspace("shop", Some("us"))).await?.ok()?;
        ap.post(WORKSPACES, &workspace("org", Some("ap"))).await?.ok()?;
        ap.post(BELOW_ORG, &workspace("team", Some("us"))).await?.ok()?;
        ap.post(MAPS, &configmap("kept", "x")).await?.ok()?;
        eventually("eu hears of both", &eu, WORKSPACES, |list| names(list) == ["org", "shop"]).await?;
        hanse(&federation, "--socket us-1/admin.sock backup workspace root:shop --to shop.backup")?;

        federation.kill("us-1")?;
        let shop = format!("{WORKSPACES}/shop");
        until("the table says that us is away", async || {
            Ok(eu.get_as(TABLE, &shop).await?.ok()?["rows"][0]["cells"][3] == "Unavailable")
        })
        .await?;
        let tree = federation.hanse("eu-1", &["tree", "root:shop", "-o", "json"])?;
        ensure!(tree["nodes"][0]["away"] == true, "{tree}");
        ap.delete(&format!("{WORKSPACES}/org")).await?.ok()?;

        hanse(&federation, "--socket eu-1/admin.sock region remove us --force")?;
        let is_lost = |shop: &Value| shop["status"]["conditions"].to_string().contains("ContentLost");
        for client in [&eu, &ap] {
            eventually("shop is lost", client, &shop, is_lost).await?;
        }
        ap.delete(&shop).await?.ok()?;
        for client in [&eu, &ap] {
            eventually("both deletions end", client, WORKSPACES, |list| names(list).is_empty()).await?;
        }
        hanse(&federation, "--socket ap-1/admin.sock restore workspace --from shop.backup --to root:shop")?;
        eventually("shop is back", &eu, MAPS, |list| names(list).contains(&"kept".to_owned())).await?;
        let tree = |daemon: &str| federation.hanse(daemon, &["tree", "-o", "json"]);
        until("the trees agree", async || Ok(tree("eu-1")? == tree("ap-1")?)).await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
