//! Tokens that only the operator's webhook knows.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use hanse_api_authn::token_webhook::TokenWebhook;
use hanse_api_egress::Caller;
use hanse_api_egress::endpoint::Endpoint;
use serde_json::{Value, json};

use crate::fixture::{ISSUER, MAPS, region};
use crate::hook::{Answering, Certificate, Hook, Replied};

fn reply(review: &Value) -> Replied {
    let extra = json!({"a": ["b"], "authorization.kcp.io/warrant": ["{}"]});
    let user = json!({"username": "ann", "groups": ["system:kcp:admin", "system:kcp:initializer:x"], "extra": extra});
    let (code, status) = match review["spec"]["token"].as_str().unwrap() {
        "good" => (200, json!({"authenticated": true, "user": user})),
        "for-vault" => (200, json!({"authenticated": true, "user": user, "audiences": ["vault"]})),
        "failing" => (500, json!({"authenticated": true, "user": user})),
        "unavailable" => (503, json!({})),
        "nameless" => (200, json!({"authenticated": true, "user": {}})),
        _ => (200, json!({"user": user})),
    };
    (code, Vec::new(), json!({"status": status}).to_string().into())
}

#[tokio::test]
async fn the_webhook_names_users_and_its_answers_are_cached() {
    let hook =
        Hook::start(Certificate::Server, true, Arc::new(|review| Box::pin(std::future::ready(reply(&review))))).await;
    let (region, endpoint) = (region(), Endpoint::of(&hook.client_config()).unwrap());
    region.api.authenticator().set_webhook(TokenWebhook::new(endpoint, Caller::of_operator()));
    for (token, later_ms, status, calls) in [
        ("admin", 0, 200, 0),
        ("good", 0, 200, 1),
        ("good", 119_999, 200, 0),
        ("good", 1, 200, 1),
        ("bad", 0, 401, 1),
        ("bad", 9_999, 401, 0),
        ("bad", 1, 401, 1),
        ("for-vault", 0, 401, 1),
        ("nameless", 0, 401, 1),
        ("failing", 0, 401, 5),
        ("unavailable", 0, 401, 2),
        ("unavailable", 0, 401, 2),
    ] {
        region.clock.0.fetch_add(later_ms, Ordering::Relaxed);
        let response = region.send(&format!("GET {MAPS}"), &[("authorization", &format!("Bearer {token}"))], "").await;
        assert_eq!(
            (response.status, hook.calls.lock().unwrap().drain(..).count()),
            (status, calls),
            "{token} {later_ms}"
        );
    }
    let is_failing = || region.api.metrics().contains("hanse_authenticators_failing{kind=\"token-webhook\"} 1");
    assert!(is_failing());
    let review = async |token: &str, audiences: &[&str]| {
        let review = json!({"spec": {"token": token, "audiences": audiences}});
        region.post("/apis/authentication.k8s.io/v1/tokenreviews", &review).await.expect(201)["status"].take()
    };
    let user =
        json!({"username": "ann", "groups": ["system:kcp:admin", "system:authenticated"], "extra": {"a": ["b"]}});
    assert_eq!(review("good", &[]).await, json!({"authenticated": true, "user": user, "audiences": [ISSUER]}));
    assert_eq!(review("for-vault", &["x", "vault"]).await["audiences"], json!(["vault"]));
    assert_ne!(review("good", &["vault"]).await["authenticated"], true);
    assert!(!is_failing());
}

#[tokio::test]
async fn a_user_gets_in_after_a_passing_failure_of_the_webhook() {
    let failures = Mutex::new(vec![500, 429]);
    let answering: Answering = Arc::new(move |review| {
        let failure = failures.lock().unwrap().pop().map(|code| (code, Vec::new(), "".into()));
        Box::pin(std::future::ready(failure.unwrap_or_else(|| reply(&review))))
    });
    let hook = Hook::start(Certificate::Server, true, answering).await;
    let (region, endpoint) = (region(), Endpoint::of(&hook.client_config()).unwrap());
    region.api.authenticator().set_webhook(TokenWebhook::new(endpoint, Caller::of_operator()));
    region.get_by("good", MAPS).await.expect(200);
    assert_eq!(hook.calls.lock().unwrap().len(), 3);
}
