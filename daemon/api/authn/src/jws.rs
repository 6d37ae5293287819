//! The JWS compact serialization of signed tokens (RFC 7515).

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

/// An unverified token, split into its three parts.
pub(super) struct Compact<'t> {
    head: &'t str,
    payload: &'t str,
    signature: &'t str,
    /// The signing input: header and payload, joined by a dot.
    pub(super) signed: &'t str,
}

impl<'t> Compact<'t> {
    /// Splits a token. `None` if it is not in compact serialization, or too long.
    pub(super) fn new(token: &'t str) -> Option<Self> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        // A TokenReview may have a token as it stands in a file.
        let (signed, signature) = token.trim_ascii_end().rsplit_once('.')?;
        let (head, payload) = signed.split_once('.')?;
        (!payload.contains('.')).then_some(Self { head, payload, signature, signed })
    }

    /// The header and the signature's bytes. `None` if they are malformed or the header requires an unknown extension.
    pub(super) fn signature(&self) -> Option<(Header, Vec<u8>)> {
        let head = serde_json::from_slice::<Header>(&decoded(self.head)?).ok()?;
        head.critical.iter().flatten().all(|name| name == "b64").then_some((head, decoded(self.signature)?))
    }

    /// The bytes that the signature covers. The header may say that they have the payload unencoded (RFC 7797).
    pub(super) fn message(&self, head: &Header) -> Option<Cow<'t, [u8]>> {
        Some(match head.is_encoded {
            Some(false) => [self.head.as_bytes(), b".", &self.payload()?].concat().into(),
            _ => self.signed.as_bytes().into(),
        })
    }

    /// The unverified `iss` claim. It only selects the keys for verification.
    pub(super) fn issuer(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Named {
            iss: String,
        }
        serde_json::from_slice::<Named>(&self.payload()?).ok().map(|named| named.iss)
    }

    /// The payload's bytes.
    pub(super) fn payload(&self) -> Option<Vec<u8>> {
        decoded(self.payload)
    }
}

/// The JOSE header, which describes the signature.
#[derive(Deserialize)]
pub(super) struct Header {
    #[serde(rename = "alg")]
    pub(super) algorithm: String,
    #[serde(rename = "kid", default)]
    pub(super) key: Option<String>,
    /// Extensions that the recipient must understand.
    #[serde(rename = "crit", default)]
    critical: Option<Vec<String>>,
    #[serde(rename = "b64", default)]
    is_encoded: Option<bool>,
}

/// The member of an object, or null. As in Go's `encoding/json`, its name may have another case.
pub(super) fn member<'v>(object: &'v Value, name: &str) -> &'v Value {
    let similar = || object.as_object()?.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    object.get(name).or_else(similar).unwrap_or(&Value::Null)
}

pub(super) fn decoded(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// Maximum size of a token, which is upstream's limit for all headers of a request.
pub(crate) const TOKEN_BYTES_MAX: usize = 1024 * 1024;
