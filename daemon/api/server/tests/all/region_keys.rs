//! A region's key is valid in every region, but only for the workspaces whose home is that region.

use std::sync::Arc;

use hanse_api_authn::token::Issuer;
use hanse_store::history::HistoryLimits;

use crate::fixture::{ISSUER, regions_signing, synchronize};
use crate::tenants::{GLOBEX, WORKSPACES, named, settle};

#[tokio::test(start_paused = true)]
async fn a_region_cannot_sign_for_a_workspace_of_another() {
    let issuers =
        [(); 3].map(|()| Arc::new(Issuer::new(ISSUER, &rcgen::KeyPair::generate().unwrap().serialize_der()).unwrap()));
    let all = regions_signing(&["eu", "us", "ap"], HistoryLimits::default(), &issuers.each_ref().map(Some));
    all[1].post(WORKSPACES, &named("globex")).await.expect(201);
    synchronize(&all);
    settle(&all).await;
    // A twin of `eu` has the same uids: its tokens differ in the key alone.
    let signed_by =
        async |issuer| regions_signing(&["eu"], HistoryLimits::default(), &[Some(issuer)])[0].account_token("").await;
    let (genuine, forged, of_us) =
        (signed_by(&issuers[0]).await, signed_by(&issuers[1]).await, all[1].account_token(GLOBEX).await);
    for region in &all {
        region.get_by(&of_us, &format!("{GLOBEX}/api")).await.expect(200);
        for path in ["/api", WORKSPACES] {
            region.get_by(&genuine, path).await.expect(200);
            region.get_by(&forged, path).await.failure(401);
        }
        let keys = region.get(&format!("{GLOBEX}/openid/v1/jwks")).await.expect(200)["keys"].take();
        assert!(keys[0]["kid"] == issuers[1].key_ids()[0] && keys[1].is_null(), "{keys}");
    }
}
