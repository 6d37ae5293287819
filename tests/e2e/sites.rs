//! A region at several sites says what it survives, and its preferred site leads.

use anyhow::{Result, ensure};
use hanse_tests::federation::Federation;
use serde_json::{Value, json};

use crate::members::{hanse, refused, typed, until};
use crate::{eventually, runtime};

/// Waits until the region `eu` shows these labels and sites of the region `world`.
async fn world_shows(federation: &Federation, expected: Value) -> Result<()> {
    let shows = |shard: &Value| {
        let (labels, annotations) = (&shard["metadata"]["labels"], &shard["metadata"]["annotations"]);
        json!([labels["survives"], labels["standby"], annotations["hanse.dev/sites"]]) == expected
    };
    let path = "/clusters/root/apis/core.kcp.io/v1alpha1/shards/world";
    eventually(&format!("world shows {expected}"), &federation.client("eu-1")?, path, shows).await.map(drop)
}

fn leads(federation: &Federation, name: &str) -> Result<()> {
    let leader = || federation.hanse("world-3", &["members", "-o", "json"]).map(|members| members["leader"].clone());
    until(&format!("{name} leads"), || Ok(leader().is_ok_and(|leader| leader == name)))
}

#[test]
#[ignore = "slow: the leadership moves only to a voter that has kept up for five seconds"]
fn a_stretched_region_is_led_from_its_preferred_site_and_says_what_it_survives() -> Result<()> {
    let mut federation = Federation::up_with("eu,us,ap", &["--stretched", "world"])?;
    runtime()?.block_on(async {
        world_shows(&federation, json!(["region", null, "ap,eu,us"])).await?;
        let create = format!("ws --kubeconfig {} create", federation.path().join("kubeconfig").display());
        ensure!(hanse(&federation, &format!("{create} bank --survives region"))?.contains("in region world"));
        ensure!(hanse(&federation, &format!("{create} blog"))?.contains("in region eu"));
        leads(&federation, "world-1")?;

        refused("hanse", &federation, "region prefer mars --region world", "choose one of ap, eu, us")?;
        hanse(&federation, "region prefer us --region world")?;
        leads(&federation, "world-2")?;
        let (ok, _, err) = typed("hanse", &federation, "members transfer-leader world-1")?;
        ensure!(ok && err.contains("returns to the preferred site us"), "{err}");

        let (ok, _, err) = typed("hanse", &federation, "drain world-2")?;
        ensure!(ok && err.contains("Warning: one site now has at least half of the voters"), "{err}");
        world_shows(&federation, json!(["zone", "true", "ap,eu,us"])).await?;
        refused("hanse", &federation, &format!("{create} safe --survives region"), "hansed join --site")?;
        hanse(&federation, "drain world-2 --undo")?;
        world_shows(&federation, json!(["region", null, "ap,eu,us"])).await?;
        leads(&federation, "world-2")
    })?;
    federation.stop()
}
