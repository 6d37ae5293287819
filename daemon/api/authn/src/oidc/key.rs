//! One public key of an issuer (RFC 7517), and the algorithms that it verifies (RFC 7518, section 3).

use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

use crate::jws::{Header, decoded};

pub(super) struct Key {
    id: Option<String>,
    material: Material,
}

enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// A point, and the one algorithm of its curve.
    Curve(UnparsedPublicKey<Vec<u8>>, &'static str),
}

impl Key {
    /// `None` for a key that is malformed, not for signatures, or of a type that is not supported.
    pub(super) fn read(jwk: &Value) -> Option<Self> {
        if jwk["use"].as_str().is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        // Some issuers pad their base64, or put a sign byte before the modulus.
        let bytes = |field: &str| decoded(jwk[field].as_str()?.trim_end_matches('='));
        let number = |field: &str| Some(bytes(field)?.into_iter().skip_while(|byte| *byte == 0).collect());
        let point = |curve| Some(UnparsedPublicKey::new(curve, [vec![4], bytes("x")?, bytes("y")?].concat()));
        let material = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => Material::Rsa(RsaPublicKeyComponents { n: number("n")?, e: number("e")? }),
            ("EC", Some("P-256")) => Material::Curve(point(&signature::ECDSA_P256_SHA256_FIXED)?, "ES256"),
            ("EC", Some("P-384")) => Material::Curve(point(&signature::ECDSA_P384_SHA384_FIXED)?, "ES384"),
            _ => return None,
        };
        Some(Self { id: jwk["kid"].as_str().map(str::to_owned), material })
    }

    /// Whether the header names this key, or none.
    pub(super) fn fits(&self, head: &Header) -> bool {
        head.key.is_none() || head.key == self.id
    }

    /// The key's type limits the algorithms, so a token cannot choose `none` or an HMAC.
    pub(super) fn has_signed(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        match &self.material {
            Material::Curve(key, own) => algorithm == *own && key.verify(message, signed).is_ok(),
            Material::Rsa(key) => {
                let parameters = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,

                    _ => return false,
                };
                key.verify(parameters, message, signed).is_ok()
            }
        }
    }
}
