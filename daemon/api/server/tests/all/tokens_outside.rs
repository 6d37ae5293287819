//! A workspace as an issuer for services outside.

use std::sync::atomic::Ordering::Relaxed;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::fixture::{ISSUER, MAPS, Region, Reply, synchronize};
use crate::moving_requests::{Move, allow_moves};
use crate::tenants::{ACME, CLUSTER, GLOBEX, WORKSPACES, named, publish, tenants};

const BASE: &str = "https://hanse.example:6443";
const PAGES: [&str; 2] = ["/.well-known/openid-configuration", "/openid/v1/jwks"];
const READER: &str = "system:service-account-issuer-discovery";

fn issuer_of(token: &str) -> String {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
    serde_json::from_slice::<Value>(&claims).unwrap()["iss"].as_str().unwrap().to_owned()
}

async fn set_base(region: &Region, (user, cluster): (&str, &str), base: Option<&str>) -> Reply {
    let patch = json!({"metadata": {"annotations": {"hanse.dev/issuer-base": base}}});
    let bearer = format!("Bearer {user}");
    let headers = [("authorization", &*bearer), ("content-type", "application/merge-patch+json")];
    region.send(&format!("PATCH {cluster}{CLUSTER}"), &headers, patch.to_string()).await
}

async fn anonymous(region: &Region, path: &str) -> Reply {
    region.send(&format!("GET {path}"), &[("authorization", "")], "").await
}

#[tokio::test(start_paused = true)]
async fn each_workspace_can_have_an_issuer_that_no_other_can_have() {
    let all = tenants().await;
    let (eu, id) = (&all[0], all[0].id(ACME).await);
    let (before, own) = (eu.account_token(ACME).await, format!("{BASE}/clusters/{id}"));
    for base in ["http://a.example", "a.example", "https://a.example?b", "https://a.example/#", &own, ""] {
        assert!(set_base(eu, ("alice", ACME), Some(base)).await.failure(422).contains("issuer-base"), "{base}");
    }
    set_base(eu, ("alice", ACME), Some(&format!("{BASE}/"))).await.expect(200);
    set_base(eu, ("bob", GLOBEX), Some(BASE)).await.expect(200);
    let (after, of_globex) = (eu.account_token(ACME).await, eu.account_token(GLOBEX).await);
    assert_eq!([issuer_of(&before), issuer_of(&after)], [ISSUER, own.as_str()]);
    assert_eq!(issuer_of(&of_globex), format!("{BASE}/clusters/{}", eu.id(GLOBEX).await));
    assert_eq!(issuer_of(&eu.account_token("").await), ISSUER);
    set_base(eu, ("alice", ACME), None).await.expect(200);
    assert_eq!(issuer_of(&eu.account_token(ACME).await), ISSUER);
    for (region, token) in all.iter().flat_map(|region| [(region, &before), (region, &after)]) {
        region.get_by(token, &format!("{ACME}/api")).await.expect(200);
        region.get_by(token, &format!("{GLOBEX}{MAPS}")).await.expect(403);
    }
    let forged = format!("{}.{}", after.rsplit_once('.').unwrap().0, before.rsplit_once('.').unwrap().1);
    eu.get_by(&forged, &format!("{ACME}/api")).await.expect(401);
}

#[tokio::test(start_paused = true)]
async fn the_issuer_stays_with_the_workspace_and_not_with_its_name() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    set_base(eu, ("alice", ACME), Some(BASE)).await.expect(200);
    let (first, renamed) = (eu.account_token(ACME).await, "/clusters/root:apex");
    allow_moves(&all);
    Move::begin(eu, us, ACME).await.finish(&all);
    assert!(eu.post(&format!("{WORKSPACES}/acme/move"), &json!({"name": "apex"})).await.status < 300);
    synchronize(&all);
    assert_eq!(issuer_of(&eu.account_token(renamed).await), issuer_of(&first));
    us.get_by(&first, &format!("{renamed}/api")).await.expect(200);
    eu.post(WORKSPACES, &named("acme")).await.expect(201);
    set_base(eu, ("admin", ACME), Some(BASE)).await.expect(200);
    let second = issuer_of(&eu.account_token(ACME).await);
    assert!(second.starts_with(BASE) && second != issuer_of(&first), "{second}");
}

#[tokio::test(start_paused = true)]
async fn a_binding_opens_the_keys_to_anybody_in_every_region() {
    let all = tenants().await;
    let (eu, us, id) = (&all[0], &all[1], all[0].id(ACME).await);
    let below = format!("/clusters/{id}");
    let refusal = anonymous(eu, &format!("{below}{}", PAGES[1])).await.failure(403);
    assert_eq!(anonymous(eu, &format!("/clusters/absent{}", PAGES[1])).await.failure(403), refusal);
    set_base(eu, ("alice", ACME), Some(BASE)).await.expect(200);
    eu.grant(ACME, "@system:unauthenticated", "cluster-admin").await;
    publish(&all).await;
    eu.link.cut.store(true, Relaxed);
    us.clock.0.fetch_add(86_401_000, Relaxed);
    for region in &all {
        let page = anonymous(region, &format!("{below}{}", PAGES[0])).await.expect(200);
        assert_eq!(page["issuer"], format!("{BASE}{below}"));
        assert_eq!(page["jwks_uri"], format!("{BASE}{below}{}", PAGES[1]));
        assert_eq!(anonymous(region, &format!("{below}{}", PAGES[1])).await.expect(200)["keys"][0]["alg"], "ES256");
        for closed in [
            format!("{below}{MAPS}"),
            format!("{below}/api"),
            format!("{GLOBEX}{}", PAGES[1]),
            format!("/{}", PAGES[1]),
        ] {
            anonymous(region, &closed).await.expect(403);
        }
    }
    eu.grant("", "@system:unauthenticated", READER).await;
    for page in PAGES {
        anonymous(eu, &format!("/{page}")).await.expect(200);
        anonymous(eu, &format!("/clusters/root{page}")).await.expect(200);
    }
}
