//! The compact form of signed tokens (RFC 7515).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

/// A text of three parts; nothing about it is known to be true.
pub(super) struct Compact<'t> {
    head: &'t str,
    payload: &'t str,
    signature: &'t str,
    /// What the signature is about: head and payload with the dot between them.
    pub(super) signed: &'t str,
}

impl<'t> Compact<'t> {
    /// Divides a text; `None` for one that is no token in the compact form, or too long.
    pub(super) fn new(token: &'t str) -> Option<Self> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (signed, signature) = token.rsplit_once('.')?;
        let (head, payload) = signed.split_once('.')?;
        (!payload.contains('.')).then_some(Self { head, payload, signature, signed })
    }

    /// The head and the signature's bytes; `None` where the head demands an extension.
    pub(super) fn signature(&self) -> Option<(Head, Vec<u8>)> {
        let head = serde_json::from_slice::<Head>(&decoded(self.head)?).ok().filter(|head| head.critical.is_none())?;
        Some((head, decoded(self.signature)?))
    }

    /// Who the token says it is from. It selects the keys, and proves nothing.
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

/// What a token says of its signature.
#[derive(Deserialize)]
pub(super) struct Head {
    #[serde(rename = "alg")]
    pub(super) algorithm: String,
    #[serde(rename = "kid", default)]
    pub(super) key: Option<String>,
    /// Extensions that a reader must know: there is none that this one knows.
    #[serde(rename = "crit", default)]
    critical: Option<Value>,
}

pub(super) fn decoded(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// Longest token: it has to fit into a header, beside others.
pub(crate) const TOKEN_BYTES_MAX: usize = 16 * 1024;
