//! A tenant's own OIDC issuer.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

use crate::fixture::{MAPS, NOW_MS, region, synchronize};
use crate::hook::{Certificate, Hook};
use crate::tenants::{ACME, SHOP, WORKSPACES, named, publish, tenants};
use crate::types::{define, typed};

/// A server whose every page is both its configuration and its keys, and what signs its tokens.
pub(crate) async fn issuer() -> (Hook, impl Fn(&str, &str) -> String) {
    let der = rcgen::KeyPair::generate().unwrap().serialize_der();
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &SystemRandom::new()).unwrap();
    let page = Arc::new(OnceLock::<String>::new());
    let served = Arc::clone(&page);
    let hook = Hook::start(
        Certificate::Server,
        true,
        Arc::new(move |_| Box::pin(std::future::ready((200, vec![], served.wait().clone().into())))),
    )
    .await;
    let (url, [x, y]) =
        (hook.url.clone(), [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&key.public_key().as_ref()[part])));
    page.set(
        json!({"issuer": url, "jwks_uri": url, "keys": [{"kty": "EC", "crv": "P-256", "x": x, "y": y}]}).to_string(),
    )
    .unwrap();
    (hook, move |user: &str, group: &str| {
        let claims =
            json!({"iss": url, "aud": "shop", "exp": NOW_MS / 1_000 + 200_000, "sub": user, "groups": [group]});
        let signed = [json!({"alg": "ES256"}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap()))
    })
}

#[tokio::test]
async fn its_users_count_in_the_workspaces_of_its_type_and_nowhere_else() {
    let (all, (hook, sign)) = (tenants().await, issuer().await);
    let (eu, us, own) = (&all[0], &all[1], format!("{SHOP}:open"));
    let path = format!("{ACME}/apis/tenancy.kcp.io/v1alpha1/workspaceauthenticationconfigurations");
    let configuration = |audiences: Value| {
        let authority = String::from_utf8(STANDARD.decode(&hook.bundle).unwrap()).unwrap();
        let issuer = json!({"url": hook.url, "audiences": audiences, "certificateAuthority": authority});
        let extra = ["authentication.kcp.io/scopes", "shop.example/tier"]
            .map(|key| json!({"key": key, "valueExpression": "'cluster:root'"}));
        let mappings = json!({
            "username": {"claim": "sub", "prefix": ""}, "groups": {"expression": "claims.groups"}, "uid": {},
            "extra": extra,
        });
        json!({"metadata": {"name": "login"}, "spec": {"jwt": [{"issuer": issuer, "claimMappings": mappings}]}})
    };
    assert!(eu.post(&path, &named("login")).await.failure(422).ends_with("spec.jwt: Required value"));
    assert!(eu.post(&path, &configuration(json!([]))).await.header("warning").contains("spec.jwt[0].issuer.audiences"));
    define(eu, "open", json!({"authenticationConfigurations": [{"name": "missing"}, {"name": "login"}]})).await;
    us.post(&format!("{SHOP}{WORKSPACES}"), &typed("open")).await.expect(201);
    us.grant(&own, "@buyers", "cluster-admin").await;
    synchronize(&all);
    let (token, maps) = (sign("alice", "buyers"), format!("{own}{MAPS}"));
    eu.get_by(&token, &maps).await.expect(401);
    assert_eq!(eu.merge(&format!("{path}/login"), &configuration(json!(["shop"]))).await.header("warning"), "");
    publish(&all).await;
    for region in &all {
        region.get_by(&token, &maps).await.expect(200);
        region.get_by(&token, &format!("{SHOP}{MAPS}")).await.expect(401);
        region.get_by(&sign("x", "system:masters"), &maps).await.expect(403);
        region.get_by(&sign("system:serviceaccount:default:default", "buyers"), &maps).await.expect(401);
    }
    let review =
        us.post(&format!("{own}/apis/authentication.k8s.io/v1/tokenreviews"), &json!({"spec": {"token": token}})).await;
    let user = review.expect(201)["status"]["user"].take();
    assert_eq!(user["username"], "alice");
    assert_eq!(user["extra"]["shop.example/tier"], json!(["cluster:root"]));
    assert_eq!(user["extra"]["authentication.kcp.io/scopes"], json!([format!("cluster:{}", us.id(&own).await)]));
    // She is not the alice of the platform.
    let tree = us.get_by(&token, &format!("{own}/access/tree?under=root")).await.expect(200);
    assert_eq!(json!([tree["total"], tree["items"][0]["path"]]), json!([1, "root:acme:shop:open"]));
    us.by(&token, &format!("POST {own}{WORKSPACES}"), &named("child")).await.expect(201);
    us.by(&token, &format!("POST {own}{WORKSPACES}/child/move"), &json!({"parent": "root:acme"})).await.expect(403);
    // The child has another type, and the parent decides about its move.
    let (moving, wish) = (format!("POST {own}:child/move?dryRun=All"), json!({"region": "us"}));
    us.by(&token, &moving, &wish).await.expect(200);
    us.by(&sign("eve", "guests"), &moving, &wish).await.expect(403);
    us.get_by(&token, &format!("{own}:child{MAPS}")).await.expect(401);

    eu.link.cut.store(true, Relaxed);
    us.get_by(&token, &maps).await.expect(200);
    us.clock.0.fetch_add(86_401_000, Relaxed);
    us.get_by(&token, &maps).await.expect(401);
}

#[tokio::test]
async fn a_mapping_or_a_rule_that_cannot_work_is_refused_as_in_kcp() {
    let (region, good) = (region(), json!({"claim": "sub", "prefix": ""}));
    for (username, rule, why) in [
        (json!({"expression": "claims.sub", "prefix": ""}), None, "username: Invalid value: prefix can only be"),
        (json!({"expression": "claims.sub", "claim": "sub"}), None, "claim and expression cannot both be specified"),
        (json!({}), None, "either claim or expression must be specified"),
        (good.clone(), Some(json!({"expression": "true", "requiredValue": "a"})), "[0]: Invalid value: requiredValue"),
        (good, Some(json!({"claim": "a", "requiredValue": "b", "message": "c"})), "message can only be specified"),
    ] {
        let jwt = json!({
            "issuer": {"url": "https://a.test", "audiences": ["a"]},
            "claimMappings": {"username": username}, "claimValidationRules": rule.as_slice(),
        });
        let path = "/apis/tenancy.kcp.io/v1alpha1/workspaceauthenticationconfigurations";
        let refusal = region.post(path, &json!({"metadata": {"name": "a"}, "spec": {"jwt": [jwt]}})).await.failure(422);
        assert!(refusal.contains(why), "{refusal}");
    }
}
