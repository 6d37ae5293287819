//! The token signing key and its public key. Only ES256 is supported.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING,
    EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::jws::Compact;

/// The key cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it is no ECDSA key of the curve P-256 in PKCS#8")]
pub struct KeyRefused;

/// A key pair.
pub(crate) struct Signer {
    key: EcdsaKeyPair,
    /// The same key, producing signatures in the ASN.1 encoding of X.509.
    certificate_key: EcdsaKeyPair,
    pub(super) public: PublicKey,
}

/// The public key of one [`Signer`].
#[derive(Clone)]
pub(crate) struct PublicKey {
    /// Uncompressed: 4, then both coordinates.
    pub(super) point: Vec<u8>,
    pub(crate) id: String,
}

impl Signer {
    /// Parses a PKCS#8 key (DER).
    ///
    /// # Errors
    /// The key has another encoding or another curve.
    pub(super) fn new(pkcs8: &[u8]) -> Result<Self, KeyRefused> {
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8, &SystemRandom::new())
            .or(Err(KeyRefused))?;
        let public = PublicKey::new(key.public_key().as_ref().to_vec());
        let certificate_key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, pkcs8, &SystemRandom::new())
            .or(Err(KeyRefused))?;
        Ok(Self { key, certificate_key, public })
    }

    /// Signs the body of a certificate. That is DER and a token is base64, so no signature can serve as both.
    pub(crate) fn sign_certificate(&self, body: &[u8]) -> Option<ring::signature::Signature> {
        self.certificate_key.sign(&SystemRandom::new(), body).ok()
    }

    /// Signs the payload and returns the token in compact serialization. `None` if the system's random number generator
    /// fails. Does not use the `Random` trait, because two signatures with the same nonce would reveal the key.
    pub(super) fn sign(&self, payload: &[u8]) -> Option<String> {
        let head = json!({"alg": ALGORITHM, "kid": self.public.id}).to_string();
        let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(head), URL_SAFE_NO_PAD.encode(payload));
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).ok()?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

impl PublicKey {
    pub(super) fn new(point: Vec<u8>) -> Self {
        // As upstream, the hash of the public key as SubjectPublicKeyInfo, so that the same key has the same id everywhere.
        let hash = Sha256::new().chain_update(PUBLIC_KEY_HEAD).chain_update(&point);
        Self { point, id: URL_SAFE_NO_PAD.encode(hash.finalize()) }
    }

    pub(crate) fn has_signed_certificate(&self, body: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.point).verify(body, signature).is_ok()
    }

    /// Whether this key has signed the token. The header's `alg` is only compared; it never selects the algorithm.
    pub(super) fn has_signed(&self, token: &Compact<'_>) -> bool {
        let Some((head, signature)) = token.signature() else { return false };
        if head.algorithm != ALGORITHM || head.key.is_some_and(|key| key != self.id) {
            return false;
        }
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.point);
        key.verify(token.signed.as_bytes(), &signature).is_ok()
    }

    /// The public key as a JSON Web Key (RFC 7517).
    pub(super) fn to_json(&self) -> Value {
        let point = self.point.get(1..).unwrap_or_default();
        let (x, y) = point.split_at(point.len() / 2);
        json!({
            "use": "sig",
            "kty": "EC",
            "kid": self.id,
            "crv": "P-256",
            "alg": ALGORITHM,
            "x": URL_SAFE_NO_PAD.encode(x),
            "y": URL_SAFE_NO_PAD.encode(y),
        })
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signer({})", self.public.id)
    }
}

/// The one algorithm: ECDSA on P-256 with SHA-256.
pub(super) const ALGORITHM: &str = "ES256";
/// The bytes that precede the point in the SubjectPublicKeyInfo (RFC 5480) of a P-256 key.
const PUBLIC_KEY_HEAD: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce,
    0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];
