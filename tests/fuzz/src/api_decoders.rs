//! Exposes this crate's private decoders to `tests/fuzz`. Each function returns whether the input was decoded.

use hanse_base::id::ClusterId;
use hanse_store::key::{Key, Scope};

use hanse_api_admission::review::{ReviewVersion, Verdict};
use hanse_api_authn::token::Issuer;
use hanse_api_http::query::Query;
use hanse_api_http::yaml;
use hanse_api_kinds::conversion;
use hanse_api_verbs::{delete_options, list};

/// Fuzzes YAML bodies. A decoded value must survive a round trip.
pub(crate) fn yaml(body: &[u8]) -> bool {
    let Ok(read) = yaml::to_json(body) else { return false };
    let written = yaml::from_json(read.value.to_string().as_bytes()).expect("what was read is JSON");
    let again = yaml::to_json(&written).expect("what was written is read");
    assert_eq!(again.value, read.value, "{}", String::from_utf8_lossy(&written));
    assert!(again.duplicates.is_empty());
    true
}

/// Fuzzes bearer tokens: the input as a token, and as a payload that the issuer itself signs.
pub(crate) fn bearer_token(issuer: &Issuer, bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let desired = [issuer.audience().to_owned()];
    assert!(issuer.verify(&text, &desired, NOW_MS, &|_| Vec::new()).is_err(), "the issuer has not signed it");
    let named = issuer.is_named_by(&text);
    let Some(signed) = issuer.sign_payload(bytes) else { return named };
    let verified = issuer.verify(&signed, &desired, NOW_MS, &|_| Vec::new());
    if let Ok(bearer) = &verified {
        assert!(issuer.is_named_by(&signed) && bearer.audiences == desired);
        assert!(bearer.user().name.starts_with("system:serviceaccount:"));
    }
    named || verified.is_ok()
}

/// Fuzzes `continue` tokens. A decoded token must survive a round trip and lie within the list's scope.
pub(crate) fn page_token(text: &str) -> bool {
    let scope =
        Scope { resource: "configmaps".into(), cluster: ClusterId::new("root").ok(), namespace: Some("n".into()) };
    let Ok(token) = list::Token::decode(text, &scope) else { return false };
    assert!(scope.contains(&token.last));
    assert_eq!(list::Token::decode(&token.encode(), &scope).ok(), Some(token));
    true
}

/// Valid `continue` tokens, as seeds.
#[must_use]
pub(crate) fn page_tokens() -> Vec<String> {
    let root = ClusterId::new("root").expect("it is an id");
    let last = Key::new("configmaps", &root, "n", "a:b").expect("it is a key");
    let token = |revision, remaining| list::Token { revision, remaining, last: last.clone() }.encode();
    vec![token(None, None), token(Some(hanse_base::id::Revision(7)), Some(3))]
}

/// Fuzzes webhook responses, both of admission and of conversion.
pub(crate) fn webhook_response(body: &[u8]) -> bool {
    let mut understood = conversion::read(body, "u", 1).is_ok();
    for version in [ReviewVersion::V1, ReviewVersion::V1Beta1] {
        for mutating in [true, false] {
            if let Ok(verdict) = Verdict::read(version, "u", mutating, body) {
                assert!(mutating || verdict.patch.is_none(), "who only validates changes nothing");
                let code = verdict.refusal("w").code();
                assert!((400..600).contains(&code), "a refusal is a failure: {code}");
                understood = true;
            }
        }
    }
    understood
}

/// Fuzzes `DeleteOptions`, from a query or from a body of this media type.
pub(crate) fn delete_options(query: &str, content_type: &[u8], body: &[u8]) -> bool {
    Query::parse(query)
        .is_ok_and(|query| delete_options::DeleteOptions::parse(&query, Some(content_type), body).is_ok())
}

/// The time at which tokens are verified, in the year 2026.
const NOW_MS: u64 = 1_780_000_000_000;
