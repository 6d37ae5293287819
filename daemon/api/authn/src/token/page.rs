//! The OpenID Connect Discovery documents that upstream serves, for external verifiers of tokens.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use serde_json::json;

use super::signer::{ALGORITHM, PublicKey};
use super::{Issuer, PublicKeys};
use hanse_api_http::body::{Body, Response};
use hanse_api_http::request::OpenIdPath;

/// Builds the document for `path`. `url` is the address of the logical cluster, or of the host, for clients of this
/// region. A workspace's `own` issuer replaces both the default one and that address.
pub fn page(issuer: &Issuer, own: Option<&str>, keys: &[Arc<PublicKeys>], path: OpenIdPath, url: &str) -> Response {
    let mut seen = BTreeSet::new();
    let distinct = keys.iter().flat_map(|keys| keys.all()).filter(|key| seen.insert(&key.id));
    let (media_type, content) = match path {
        OpenIdPath::Configuration => (
            "application/json",
            json!({
                "issuer": own.unwrap_or(&issuer.name),
                "jwks_uri": format!("{}/openid/v1/jwks", own.unwrap_or(url)),
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": [ALGORITHM],
            }),
        ),
        OpenIdPath::Keys => {
            ("application/jwk-set+json", json!({"keys": distinct.map(PublicKey::to_json).collect::<Vec<_>>()}))
        }
    };
    let mut response = Response::new(Body::whole(Bytes::from(content.to_string())));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    // A move gives a workspace another key at once, and Go's verifiers fetch no page before its time is over.
    let caching = if own.is_some() { "public, max-age=60" } else { "public, max-age=3600" };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(caching));
    response
}
