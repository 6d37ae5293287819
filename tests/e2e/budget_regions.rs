//! A subtree's budget holds across regions.

use anyhow::{Result, ensure};
use hanse_tests::client::Answer;
use hanse_tests::federation::Federation;
use serde_json::json;

use crate::identity::until;
use crate::{WORKSPACES, configmap, runtime, workspace};

/// Below 64, a region reports every single object.
const OBJECTS: usize = 48;
const BELOW_ORG: &str = "/clusters/root:org/apis/tenancy.kcp.io/v1alpha1/workspaces";
const IN_EU: &str = "/clusters/root:org/api/v1/namespaces/default/configmaps";
const IN_US: &str = "/clusters/root:org:team/api/v1/namespaces/default/configmaps";

fn is_over_budget(answer: &Answer) -> bool {
    let message = String::from_utf8_lossy(&answer.body);
    answer.status.as_u16() == 403 && message.contains("exceeded budget: objects of the workspace root:org and")
}

#[test]
fn a_budget_that_one_region_fills_refuses_writes_in_another_until_there_is_room() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    runtime()?.block_on(async {
        let (eu, us) = (federation.client("eu-1")?, federation.client("us-1")?);
        let mut org = workspace("org", Some("eu"));
        org["metadata"]["annotations"] = json!({"budget.hanse.dev/objects": OBJECTS.to_string()});
        eu.post(WORKSPACES, &org).await?.ok()?;
        eu.post(BELOW_ORG, &workspace("team", Some("us"))).await?.ok()?;
        let (dry_run, late) = (format!("{IN_US}?dryRun=All"), configmap("late", "x"));
        until("us has room", async || Ok(us.post(&dry_run, &late).await?.status.is_success())).await?;

        let mut made = 0;
        loop {
            let answer = eu.post(IN_EU, &configmap(&format!("m{made}"), "x")).await?;
            if is_over_budget(&answer) {
                break;
            }
            answer.ok()?;
            made += 1;
            ensure!(made < OBJECTS, "eu takes more objects than the budget allows");
        }
        until("us hears that the budget is full", async || Ok(is_over_budget(&us.post(&dry_run, &late).await?)))
            .await?;
        ensure!(is_over_budget(&us.post(IN_US, &late).await?), "us refuses the write itself");

        for number in 0..made {
            eu.delete(&format!("{IN_EU}/m{number}")).await?.ok()?;
        }
        until("us has room again", async || Ok(us.post(IN_US, &late).await?.status.is_success())).await
    })?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
