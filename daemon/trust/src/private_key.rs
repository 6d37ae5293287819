//! Loads the private keys that ring takes, those of the curve P-521, and those that lack their public half.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::pkcs8::EncodePrivateKey;
use rustls::crypto::KeyProvider;
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use rustls_pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};

#[derive(Debug)]
pub(crate) struct KeyLoader;

impl KeyProvider for KeyLoader {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let ring = rustls::crypto::ring::default_provider().key_provider;
        ring.load_private_key(der.clone_key()).or_else(|error| {
            let der = der.secret_der();
            // Java writes a key without its public half, which ring needs. Encoding it again adds that. A key in
            // SEC 1's form need not name its curve, so the shortest curve that takes it wins.
            let whole = p256::SecretKey::from_der(der).ok().and_then(|key| key.to_pkcs8_der().ok());
            match whole.or_else(|| p384::SecretKey::from_der(der).ok()?.to_pkcs8_der().ok()) {
                Some(whole) => ring.load_private_key(PrivateKeyDer::Pkcs8(whole.as_bytes().to_vec().into())),
                None => {
                    let key = p521::SecretKey::from_der(der).or(Err(error))?;
                    Ok(Arc::new(P521Key(key.into())) as Arc<dyn SigningKey>)
                }
            }
        })
    }
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) { Some(Box::new(self.clone())) } else { None }
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false).as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
