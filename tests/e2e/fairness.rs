//! The limits of `[fairness]` hold for a tenant in every region, and for nobody else.

use anyhow::{Result, ensure};
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use hanse_tests::tenant;

use crate::identity::{reconfigure, until};
use crate::{eventually, runtime};

#[test]
fn a_tenant_at_its_limit_gets_429_and_others_go_on() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    reconfigure(&mut federation, "[api]\n", "[fairness]\nuser_watches_max = 1\nworkspace_requests_max = 1\n[api]\n")?;
    runtime()?.block_on(async {
        let eu = federation.access("eu-1")?;
        let (first, second) = (tenant::create(&eu, "a").await?, Client::new(tenant::create(&eu, "b").await?)?);
        let far = Client::new(Access { token: first.token.clone(), ..federation.access("us-1")? })?;
        let (near, admin) = (Client::new(first)?, Client::new(eu)?);
        let (list, watch) = ("/clusters/root:a/api/v1/configmaps", "/clusters/root:a/api/v1/configmaps?watch=1");
        eventually("us knows the workspace", &far, list, |_| true).await?;
        let open = near.watch(watch).await?;
        for client in [&near, &far] {
            let refused = client.get(watch).await?;
            ensure!(refused.status == 429 && refused.headers["retry-after"] == "1", "{refused:?}");
            futures_util::future::try_join_all((0..20).map(async |_| client.get(list).await?.ok())).await?;
        }
        let _others =
            (admin.watch(watch).await?, admin.watch(watch).await?, second.watch(&watch.replace(":a", ":b")).await?);
        drop(open);
        until("the place is free again", async || Ok(far.watch(watch).await.is_ok())).await
    })
}
