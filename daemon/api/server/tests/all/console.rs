//! The console at a daemon: served while an issuer has a client, and alone in its origin.

use serde_json::{Value, json};

use crate::fixture::{MAPS, apply, region};

const ISSUERS: &str = "/apis/authentication.hanse.dev/v1alpha1/federationissuers";
const POLICY: &str = "content-security-policy";

#[tokio::test]
async fn the_page_comes_and_goes_with_the_client_of_an_issuer() {
    let eu = region();
    apply(&eu.home, vec![hanse_store::txn::Operation::RaiseFormat { to: hanse_store::format::NEWEST, roster: 0 }]);
    let embedded = async |destination| {
        eu.by_with("admin", &format!("GET {MAPS}"), &[("sec-fetch-dest", destination)], &Value::Null).await
    };
    let issuer = json!({"url": "https://127.0.0.1:1/realm", "audiences": ["shop"]});
    let spec = json!({"issuer": issuer, "claimMappings": {"username": {"claim": "sub", "prefix": "oidc:"}}, "login": {"clientID": "shop"}});
    eu.post(ISSUERS, &json!({"metadata": {"name": "sso"}, "spec": spec})).await.expect(201);

    let page = eu.get_by("", "//console/").await;
    assert_eq!((page.status, page.header("content-type")), (200, "text/html; charset=utf-8"));
    assert!(page.header(POLICY).ends_with("connect-src 'self' https://127.0.0.1:1"), "{}", page.header(POLICY));
    assert_eq!(eu.get("//readyz").await.header(POLICY), "sandbox; default-src 'none'");
    assert_eq!(embedded("empty").await.header(POLICY), "");
    for destination in ["script", "serviceworker", "iframe"] {
        embedded(destination).await.expect(403);
    }

    eu.merge(&format!("{ISSUERS}/sso"), &json!({"spec": {"login": null}})).await.expect(200);
    assert!(eu.get_by("", "//console/").await.failure(403).contains("type `hanse console`"));
    assert_eq!(eu.get("//readyz").await.header(POLICY), "");
    embedded("script").await.expect(200);
}
