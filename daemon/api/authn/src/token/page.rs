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
/// region.
pub fn page(issuer: &Issuer, keys: &[Arc<PublicKeys>], path: OpenIdPath, url: &str) -> Response {
    let mut seen = BTreeSet::new();
    let distinct = keys.iter().flat_map(|keys| keys.all()).filter(|key| seen.insert(&key.id));
    let (media_type, content) = match path {
        OpenIdPath::Configuration => (
            "application/json",
            json!({
                "issuer": issuer.name,
                "jwks_uri": format!("{url}/openid/v1/jwks"),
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
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("public, max-age=3600"));
    response
}
