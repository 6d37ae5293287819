//! The JWS compact serialization of signed tokens (RFC 7515).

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
        let (signed, signature) = token.rsplit_once('.')?;
        let (head, payload) = signed.split_once('.')?;
        (!payload.contains('.')).then_some(Self { head, payload, signature, signed })
    }

    /// The header and the signature's bytes. `None` if they are malformed or the header requires an extension.
    pub(super) fn signature(&self) -> Option<(Header, Vec<u8>)> {
        let head =
            serde_json::from_slice::<Header>(&decoded(self.head)?).ok().filter(|head| head.critical.is_none())?;
        Some((head, decoded(self.signature)?))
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
    /// Extensions that the recipient must understand. None is supported.
    #[serde(rename = "crit", default)]
    critical: Option<Value>,
}

pub(super) fn decoded(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// Maximum size of a token: it must fit into the HTTP headers along with the others.
pub(crate) const TOKEN_BYTES_MAX: usize = 16 * 1024;
