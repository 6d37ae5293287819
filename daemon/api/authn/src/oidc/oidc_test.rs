//! Tokens against an issuer in memory. `tests/e2e/identity.rs` has one as a process, with every algorithm.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use hanse_base::net::BoxFuture;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::AuthenticationConfiguration;
use hanse_api_egress::{Caller, Egress, EgressError, Fault, Post};

const NOW_S: u64 = 1_790_000_000;
const FILE: &str = r#"
apiVersion: apiserver.config.k8s.io/v1
kind: AuthenticationConfiguration
anonymous: {enabled: true, conditions: [{path: /livez}]}
jwt:
- issuer: {url: "https://a.test", audiences: [hanse]}
  claimValidationRules:
  - {claim: hd, requiredValue: acme}
  - {expression: "claims.?level.orValue(2) > 1", message: second factor}
  claimMappings:
    username: {claim: email, prefix: "a:"}
    groups: {expression: "claims.roles.split(',')"}
    uid: {claim: sub}
    extra: [{key: acme.test/team, valueExpression: "claims.?team.orValue('')"}]
  userValidationRules:
  - {expression: "user.groups.all(g, !(g in ['system:masters', 'system:authenticated']))", message: reserved}
- issuer: {url: "https://b.test", audiences: [hanse]}
  claimMappings: {username: {expression: claims.sub}, groups: }
"#;

/// Answers at every host as `https://a.test`.
struct Provider {
    key: Mutex<EcdsaKeyPair>,
    fetches: AtomicUsize,
    down: AtomicBool,
    /// Calls whose URL has this text get no answer for 30 seconds.
    hanging: Mutex<Option<&'static str>>,
}

fn key() -> EcdsaKeyPair {
    let der = rcgen::KeyPair::generate().unwrap().serialize_der();
    EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &SystemRandom::new()).unwrap()
}

impl Provider {
    fn new() -> Arc<Self> {
        let (fetches, down, hanging) = Default::default();
        Arc::new(Self { key: Mutex::new(key()), fetches, down, hanging })
    }

    fn parse(self: &Arc<Self>, file: &str) -> Result<AuthenticationConfiguration, String> {
        let caller = Caller { egress: Arc::<Self>::clone(self), ..Caller::of_operator() };
        AuthenticationConfiguration::parse(file, "https://own.test", &caller).map_err(|error| error.to_string())
    }

    fn token(&self, algorithm: &str, changes: &Value) -> String {
        let mut claims = json!({"iss": "https://a.test", "aud": ["x", "hanse"], "exp": NOW_S + 3_600, "sub": "7",
            "email": "ann@acme", "hd": "acme", "roles": "dev,system:kcp:initializer:root:x,system:kcp:terminator:y"});
        claims.as_object_mut().unwrap().extend(changes.as_object().cloned().unwrap_or_default());
        let signed = [json!({"alg": algorithm}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.key.lock().unwrap().sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

impl Egress for Provider {
    fn post(&self, _: Post) -> BoxFuture<'_, Result<Bytes, EgressError>> {
        panic!("nothing is sent to an issuer")
    }

    fn get(&self, call: Post) -> BoxFuture<'_, Result<Bytes, Fault>> {
        let page = if call.endpoint.url().ends_with("/keys?p=1") {
            self.fetches.fetch_add(1, Relaxed);
            let point = self.key.lock().unwrap().public_key().as_ref().to_vec();
            let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
            json!({"keys": [7, {"kty": "oct"}, {"kty": "RSA", "n": "", "e": "AA"}, {"kty": "EC", "crv": "P-256", "x": x, "y": y}]})
        } else if let Some((_, group)) = call.endpoint.url().split_once("/groups/") {
            let stranger = Self::new();
            let signer = if group == "forged" { &*stranger } else { self };
            let audience = if group == "foreign" { "other" } else { "hanse" };
            let token = signer.token("ES256", &json!({"groups": [group], "aud": audience}));
            return Box::pin(std::future::ready(Ok(token.into())));
        } else {
            json!({"issuer": "https://a.test", "jwks_uri": "https://a.test/keys?p=1"})
        };
        let hangs = self.hanging.lock().unwrap().is_some_and(|part| call.endpoint.url().contains(part));
        Box::pin(async move {
            if hangs {
                sleep(call.timeout).await;
            }
            if hangs || self.down.load(Relaxed) { Err(Fault::TimedOut) } else { Ok(page.to_string().into()) }
        })
    }
}

/// Why the token is refused so many seconds from now; empty when it is not.
async fn refusal(file: &AuthenticationConfiguration, token: &str, later_s: u64) -> String {
    file.jwt.user(token, (NOW_S + later_s) * 1_000).await.unwrap().err().unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn claims_become_a_user_or_a_reason() {
    let provider = Provider::new();
    let file = provider.parse(FILE).unwrap();
    let token = provider.token("ES256", &json!({"team": ["red", ""], "jti": "t", "exp": NOW_S + 5}));
    let user = file.jwt.user(&token, NOW_S * 1_000).await.unwrap().unwrap();
    let extra = json!({"acme.test/team": ["red"], "authentication.kubernetes.io/credential-id": ["JTI=t"]});
    assert_eq!(
        user.to_json(),
        json!({"username": "a:ann@acme", "uid": "7", "groups": ["dev", "system:authenticated"], "extra": extra})
    );
    assert!(refusal(&file, &token, 5).await.contains("expired"), "the cache ends with the token");
    for (changes, why) in [
        (json!({"aud": "x"}), "another audience"),
        (json!({"exp": null}), "no expiry"),
        (json!({"exp": -1e300}), "expired"),
        (json!({"exp": NOW_S.to_string()}), "expired"),
        (json!({"exp": "inf"}), "expired"),
        (json!({"nbf": NOW_S + 61}), "not valid yet"),
        (json!({"nbf": (NOW_S + 61).to_string()}), "not valid yet"),
        (json!({"NBF": NOW_S + 61}), "not valid yet"),
        (json!({"exp": NOW_S, "EXP": NOW_S + 60}), "expired"),
        (json!({"hd": "other"}), "claim hd"),
        (json!({"level": 1}), "second factor"),
        (json!({"email_verified": "true"}), "not verified"),
        (json!({"email": ""}), "is empty"),
        (json!({"sub": 7}), "claimMappings.uid"),
        (json!({"roles": 7}), "claimMappings.groups"),
        (json!({"team": [7]}), "claimMappings.extra[0]"),
        (json!({"roles": "system:masters"}), "reserved"),
        (json!({"iss": "https://b.test"}), "cannot be fetched"),
    ] {
        let refused = refusal(&file, &provider.token("ES256", &changes), 0).await;
        assert!(refused.contains(why), "{changes}: {refused}");
    }
    for algorithm in ["none", "HS256", "RS256", "ES384"] {
        assert!(refusal(&file, &provider.token(algorithm, &Value::Null), 0).await.contains("no key"), "{algorithm}");
    }
    for at in 0..token.len() {
        let mut changed = token.clone();
        changed.replace_range(at..=at, if &token[at..=at] == "A" { "B" } else { "A" });
        assert!(!matches!(file.jwt.user(&changed, NOW_S * 1_000).await, Some(Ok(_))), "byte {at} is changed");
    }
    assert!(file.admits_anonymous("/livez") && !file.admits_anonymous("/version"));
}

#[tokio::test(start_paused = true)]
async fn rules_refuse_what_they_refuse_in_kubernetes() {
    const RULES: &str = r#"
apiVersion: apiserver.config.k8s.io/v1
kind: AuthenticationConfiguration
jwt:
- issuer: {url: "https://a.test", audiences: [hanse]}
  claimValidationRules:
  - {expression: "claims.exp <= claims.?iat.orValue(claims.exp) + 86400.0", message: too long}
  - {expression: "!claims.?acme.?is__dash__locked.orValue(false)", message: locked}
  - {expression: "!has(claims.list) || !has(claims.list[0].a__slash__b)", message: listed}
  - {expression: "claims.?tries.orValue(0.0) / 2.0 < 1.5", message: tries}
  claimMappings: {username: {claim: sub, prefix: ""}, groups: {claim: groups, prefix: ""}}
  userValidationRules:
  - expression: "!('JTI=bad' in user.extra.?authentication__dot__kubernetes__dot__io__slash__credential__dash__id.orValue([]))"
    message: revoked
  - {expression: "!('banned' in user.groups)", message: banned}
"#;
    let provider = Provider::new();
    let file = provider.parse(RULES).unwrap();
    let at = |url: &str| json!({"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": url}}});
    for (changes, why) in [
        (json!({"jti": "bad"}), "revoked"),
        (json!({"jti": "good", "iat": NOW_S, "tries": 2, "acme": {"is-locked": false}}), ""),
        (json!({"iat": 1}), "too long"),
        (json!({"acme": {"is-locked": true}}), "locked"),
        (json!({"list": [{"a/b": 1}]}), "listed"),
        (json!({"tries": 3}), "tries"),
        (json!({"_claim_names": {"groups": "src1"}}), "distributed"),
        (json!({"_claim_names": "groups"}), "distributed"),
        (at("https://a.test/groups/dev"), ""),
        (at("https://a.test/groups/banned"), "banned"),
        (at("https://a.test/groups/forged"), "no key"),
        (at("https://a.test/groups/foreign"), "another audience"),
        (at("https://a.test/other"), "names no issuer"),
        (at("http://a.test/groups/dev"), "'https' is the only"),
        (json!({"_claim_names": {"groups": "src1"}, "groups": ["dev"]}), ""),
        (json!({"_claim_names": {"address": "src1"}, "_claim_sources": {}}), ""),
    ] {
        let refused = refusal(&file, &provider.token("ES256", &changes), 0).await;
        assert!(refused.contains(why) && refused.is_empty() == why.is_empty(), "{changes}: {refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn keys_follow_the_issuer_and_outlast_its_absence() {
    let provider = Provider::new();
    let file = provider.parse(FILE).unwrap();
    let old = provider.token("ES256", &Value::Null);
    assert_eq!(refusal(&file, &old, 0).await, "");
    let forged = Provider::new().token("ES256", &Value::Null);
    let refusals = futures_util::future::join_all((0..20).map(|_| refusal(&file, &forged, 0))).await;
    assert!(refusals.iter().all(|why| why.contains("no key")));
    assert_eq!(provider.fetches.load(Relaxed), 2, "waiting requests share a fetch");

    *provider.key.lock().unwrap() = key();
    sleep(Duration::from_secs(301)).await;
    assert!(refusal(&file, &old, 301).await.contains("no key"), "a withdrawn key ends");
    *provider.key.lock().unwrap() = key();
    let new = provider.token("ES256", &Value::Null);
    assert_eq!(refusal(&file, &new, 301).await, "", "a new key counts at once");

    provider.down.store(true, Relaxed);
    let mut reloaded = provider.parse(FILE).unwrap();
    reloaded.jwt.inherit_keys(&file.jwt);
    assert_eq!(refusal(&reloaded, &new, 1_000).await, "");
}

#[tokio::test(start_paused = true)]
async fn an_issuer_that_hangs_holds_up_no_token_of_a_known_key() {
    let provider = Provider::new();
    let file = provider.parse(FILE).unwrap();
    let token = provider.token("ES256", &Value::Null);
    assert_eq!(refusal(&file, &token, 0).await, "");
    *provider.hanging.lock().unwrap() = Some("https");
    let (forged, second) = (Provider::new().token("ES256", &Value::Null), Duration::from_secs(1));
    for later_s in [301, 312, 323, 700, 711] {
        assert_eq!(timeout(second, refusal(&file, &token, later_s)).await.unwrap(), "");
        assert!(timeout(second, refusal(&file, &forged, later_s)).await.is_err(), "an unknown key waits");
    }
    sleep(Duration::from_secs(200)).await;
    assert!(file.jwt.key_sets()[0].failure().is_some(), "the fetch goes on when its clients have left");

    *provider.hanging.lock().unwrap() = Some("openid-configuration");
    *provider.key.lock().unwrap() = key();
    file.jwt.key_sets()[0].check((NOW_S + 1_000) * 1_000);
    sleep(Duration::from_secs(31)).await;
    let new = provider.token("ES256", &Value::Null);
    assert_eq!(timeout(second, refusal(&file, &new, 1_031)).await.unwrap(), "", "new keys need no discovery");
}

#[test]
fn only_an_issuer_with_a_login_is_advertised() {
    let open = FILE.replace("/livez", "/access/login");
    let listed = |file: &str, login: &str| {
        let parsed = Provider::new().parse(&format!("{file}{login}\n"));
        parsed.map(|parsed| json!(parsed.login_issuers))
    };
    let of_b = |scopes: &[&str]| Ok(json!([{"url": "https://b.test", "clientID": "hanse", "scopes": scopes}]));
    assert_eq!(listed(&open, ""), Ok(json!([])));
    assert_eq!(listed(&open, "  login: {clientID: hanse}"), of_b(&["openid", "email", "profile", "offline_access"]));
    assert_eq!(listed(&open, "  login: {clientID: hanse, scopes: [groups, openid]}"), of_b(&["openid", "groups"]));
    let with_key = open.replace("b.test\",", "b.test\", certificateAuthority: PRIVATE KEY,");
    for (file, login, why) in [
        (&*open, "{clientID: other}", "jwt[1].login.clientID"),
        (&open, "{clientID: hanse, scopes: [a b]}", "jwt[1].login.scopes"),
        (&open, "{clientID: hanse, clientSecret: s}", "unknown field"),
        (&with_key, "{clientID: hanse}", "remove the private key"),
        (FILE, "{clientID: hanse}", "{path: /access/login}"),
    ] {
        let error = listed(file, &format!("  login: {login}")).unwrap_err();
        assert!(error.contains(why), "{login}: {error}");
    }
}

#[test]
fn a_mistake_in_the_file_is_named_by_its_field() {
    for (from, to, why) in [
        ("kind: Auth", "kind: auth", "begin it with"),
        ("audiences", "audience", "jwt[0].issuer.audience: unknown field"),
        ("[hanse]", "hanse", "jwt[0].issuer.audiences: invalid type"),
        ("[hanse]", "[]", "write the client id"),
        ("[hanse]", "[a, b]", "write MatchAny"),
        ("[hanse]", "[a], certificateAuthority: ca.crt", "the PEM text itself"),
        ("https://a", "http://a", "jwt[0].issuer.url"),
        ("b.test", "a.test", "jwt[1].issuer.url"),
        ("b.test", "own.test", "jwt[1].issuer.url"),
        (", prefix: \"a:\"", "", "username.prefix"),
        ("claims.sub}", "claims.email}", "email_verified"),
        ("requiredValue", "expression", "write either"),
        ("user.groups", "user.grops", "userValidationRules[0]"),
        ("acme.test/team", "authentication.kcp.io/scopes", "reserved"),
        ("acme.test/team", "k8s.io/a", "reserved"),
        ("acme.test/team", "team", "such as"),
        ("enabled: true", "enabled: false", "anonymous.conditions"),
    ] {
        let error = Provider::new().parse(&FILE.replacen(from, to, 1)).err().unwrap_or_default();
        assert!(error.contains(why), "{to}: {error}");
    }
}
