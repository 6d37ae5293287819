//! One public key of an issuer (RFC 7517), and the algorithms that it verifies (RFC 7518, section 3).

use ring::signature::{self, UnparsedPublicKey};
use serde_json::Value;

use super::rsa::RsaKey;
use crate::jws::{Header, decoded};

pub(super) struct Key {
    id: Option<String>,
    material: Material,
}

/// A point is uncompressed: 4, then both coordinates.
enum Material {
    Rsa(RsaKey),
    P256(Vec<u8>),
    P384(Vec<u8>),
    P521(Vec<u8>),
}

impl Key {
    /// `None` for a key that is malformed, or of a type that is not supported. As upstream, `use` and `alg` do not count.
    pub(super) fn read(jwk: &Value) -> Option<Self> {
        // Some issuers pad their base64, put a sign byte before a number, or drop a coordinate's leading zeros.
        let number = |field: &str| -> Option<Vec<u8>> {
            Some(
                decoded(jwk[field].as_str()?.trim_end_matches('='))?
                    .into_iter()
                    .skip_while(|byte| *byte == 0)
                    .collect(),
            )
        };
        let coordinate = |field: &str, size: usize| {
            number(field).and_then(|number| Some([vec![0; size.checked_sub(number.len())?], number].concat()))
        };
        let point = |size| Some([vec![4], coordinate("x", size)?, coordinate("y", size)?].concat());
        let material = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => Material::Rsa(RsaKey::new(number("n")?, number("e")?)?),
            ("EC", Some("P-256")) => Material::P256(point(32)?),
            ("EC", Some("P-384")) => Material::P384(point(48)?),
            ("EC", Some("P-521")) => Material::P521(point(66)?),
            _ => return None,
        };
        Some(Self { id: jwk["kid"].as_str().map(str::to_owned), material })
    }

    /// Whether the header names this key, or none.
    pub(super) fn fits(&self, head: &Header) -> bool {
        head.key.as_ref().is_none_or(|id| id.is_empty() || self.id.as_ref() == Some(id))
    }

    /// The key's type limits the algorithms, so a token cannot choose `none` or an HMAC.
    pub(super) fn has_signed(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        let (curve, point) = match (&self.material, algorithm) {
            (Material::Rsa(key), _) => return key.has_signed(algorithm, message, signed),
            (Material::P521(point), "ES512") => return hanse_trust::algorithms::verify_es512(point, message, signed),
            (Material::P384(point), "ES384") => (&signature::ECDSA_P384_SHA384_FIXED, point),
            (Material::P256(point), "ES256") => (&signature::ECDSA_P256_SHA256_FIXED, point),
            _ => return false,
        };
        UnparsedPublicKey::new(curve, point).verify(message, signed).is_ok()
    }
}
