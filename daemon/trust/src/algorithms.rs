//! The signature algorithms of Go's TLS and X.509: those of ring, and the ECDSA that ring lacks.
//!
//! Go also takes keys that are too weak for today: RSA below 2,048 bits, and the curve P-224. They are left out.

use std::sync::{Arc, LazyLock};

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::SignatureScheme;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls_pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id};
use webpki::ring as of_ring;

use crate::private_key::KeyLoader;

/// The algorithms that may sign a certificate.
pub static ALL: &[&dyn SignatureVerificationAlgorithm] = &[
    of_ring::ECDSA_P256_SHA256,
    of_ring::ECDSA_P256_SHA384,
    P256_SHA512,
    of_ring::ECDSA_P384_SHA256,
    of_ring::ECDSA_P384_SHA384,
    P384_SHA512,
    P521_SHA256,
    P521_SHA384,
    P521_SHA512,
    of_ring::ED25519,
    of_ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
    of_ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
    of_ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
    of_ring::RSA_PKCS1_2048_8192_SHA256,
    of_ring::RSA_PKCS1_2048_8192_SHA384,
    of_ring::RSA_PKCS1_2048_8192_SHA512,
    of_ring::RSA_PKCS1_2048_8192_SHA256_ABSENT_PARAMS,
    of_ring::RSA_PKCS1_2048_8192_SHA384_ABSENT_PARAMS,
    of_ring::RSA_PKCS1_2048_8192_SHA512_ABSENT_PARAMS,
];

/// In the order of preference. TLS 1.3 uses a scheme's first algorithm only. In TLS 1.2 a scheme does not fix the curve.
static HANDSHAKES: &[(SignatureScheme, &[&dyn SignatureVerificationAlgorithm])] = &[
    (SignatureScheme::ECDSA_NISTP384_SHA384, &[of_ring::ECDSA_P384_SHA384, of_ring::ECDSA_P256_SHA384, P521_SHA384]),
    (SignatureScheme::ECDSA_NISTP256_SHA256, &[of_ring::ECDSA_P256_SHA256, of_ring::ECDSA_P384_SHA256, P521_SHA256]),
    (SignatureScheme::ED25519, &[of_ring::ED25519]),
    (SignatureScheme::RSA_PSS_SHA512, &[of_ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY]),
    (SignatureScheme::RSA_PSS_SHA384, &[of_ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY]),
    (SignatureScheme::RSA_PSS_SHA256, &[of_ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY]),
    (SignatureScheme::RSA_PKCS1_SHA512, &[of_ring::RSA_PKCS1_2048_8192_SHA512]),
    (SignatureScheme::RSA_PKCS1_SHA384, &[of_ring::RSA_PKCS1_2048_8192_SHA384]),
    (SignatureScheme::RSA_PKCS1_SHA256, &[of_ring::RSA_PKCS1_2048_8192_SHA256]),
    (SignatureScheme::ECDSA_NISTP521_SHA512, &[P521_SHA512, P384_SHA512, P256_SHA512]),
];

static P256_SHA512: &dyn SignatureVerificationAlgorithm = &Ecdsa(Curve::P256, Hash::Sha512);
static P384_SHA512: &dyn SignatureVerificationAlgorithm = &Ecdsa(Curve::P384, Hash::Sha512);
static P521_SHA256: &dyn SignatureVerificationAlgorithm = &Ecdsa(Curve::P521, Hash::Sha256);
static P521_SHA384: &dyn SignatureVerificationAlgorithm = &Ecdsa(Curve::P521, Hash::Sha384);
static P521_SHA512: &dyn SignatureVerificationAlgorithm = &Ecdsa(Curve::P521, Hash::Sha512);

/// ring's provider, which also verifies with [`ALL`] and signs with private keys of P-521.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        Arc::new(CryptoProvider {
            signature_verification_algorithms: WebPkiSupportedAlgorithms { all: ALL, mapping: HANDSHAKES },
            key_provider: &KeyLoader,
            ..rustls::crypto::ring::default_provider()
        })
    });
    Arc::clone(&PROVIDER)
}

/// Verifies the signature of a JWT with the algorithm ES512. `point` is the key in SEC 1's uncompressed form. `signature` is r and s,
/// of 66 bytes each.
pub fn verify_es512(point: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point);
    let (Ok(key), Ok(signature)) = (key, p521::ecdsa::Signature::from_slice(signature)) else { return false };
    key.verify_prehash(digest::digest(&SHA512, message).as_ref(), &signature).is_ok()
}

#[derive(Debug)]
struct Ecdsa(Curve, Hash);

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Curve {
    fn verify(&self, point: &[u8], hash: &[u8], der: &[u8]) -> Result<(), p521::ecdsa::Error> {
        match self {
            Self::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(point)?
                .verify_prehash(hash, &p256::ecdsa::Signature::from_der(der)?),
            Self::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(point)?
                .verify_prehash(hash, &p384::ecdsa::Signature::from_der(der)?),
            Self::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(point)?
                .verify_prehash(hash, &p521::ecdsa::Signature::from_der(der)?),
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let algorithm = match self.1 {
            Hash::Sha256 => &SHA256,
            Hash::Sha384 => &SHA384,
            Hash::Sha512 => &SHA512,
        };
        self.0.verify(public_key, digest::digest(algorithm, message).as_ref(), signature).or(Err(InvalidSignature))
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.0 {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.1 {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::RootCertStore;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::sign::CertifiedKey;
    use rustls_pki_types::pem::PemObject;
    use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
    use x509_parser::prelude::{FromDer, X509Certificate};

    use super::*;
    use crate::Verifier;

    fn sample(name: &str) -> String {
        format!("{}/samples/{name}", env!("CARGO_MANIFEST_DIR"))
    }

    fn chain(name: &str) -> Vec<CertificateDer<'static>> {
        CertificateDer::pem_file_iter(sample(name)).unwrap().map(Result::unwrap).collect()
    }

    #[test]
    fn an_authority_may_sign_with_each_curve_and_hash_that_ring_lacks() {
        for name in ["p256-sha512.crt", "p384-sha512.crt", "p521-sha256.crt", "p521-sha384.crt", "p521-sha512.crt"] {
            let (chain, mut roots) = (chain(name), RootCertStore::empty());
            roots.add(chain[1].clone()).unwrap();
            let verifier = Verifier::new(roots, Vec::new()).unwrap();
            let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(3_000_000_000));
            let host = ServerName::try_from("localhost").unwrap();
            let verify = |der: Vec<u8>| verifier.verify_server_cert(&der.into(), &[], &host, &[], now);
            assert_eq!(verify(chain[0].to_vec()).err(), None, "{name}");
            let mut forged = chain[0].to_vec();
            *forged.last_mut().unwrap() ^= 1;
            assert_eq!(verify(forged).err(), Some(rustls::CertificateError::BadSignature.into()), "{name}");
        }
    }

    #[test]
    fn a_key_of_p521_signs_in_both_of_its_encodings() {
        let chain = chain("p521-sha512.crt");
        let point = X509Certificate::from_der(&chain[0]).unwrap().1.public_key().subject_public_key.data.to_vec();
        for name in ["p521.key", "p521.pkcs8.key"] {
            let key = PrivateKeyDer::from_pem_file(sample(name)).unwrap();
            let certified = CertifiedKey::from_der(chain.clone(), key, &provider()).unwrap();
            assert_eq!(certified.keys_match(), Ok(()));
            assert!(certified.key.choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256]).is_none());
            let signer = certified.key.choose_scheme(&[SignatureScheme::ECDSA_NISTP521_SHA512]).unwrap();
            let der = signer.sign(b"message").unwrap();
            assert!(P521_SHA512.verify_signature(&point, b"message", &der).is_ok());
            let fixed = p521::ecdsa::Signature::from_der(&der).unwrap().to_vec();
            assert!(verify_es512(&point, b"message", &fixed));
            assert!(!verify_es512(&point, b"another", &fixed));
            assert!(!verify_es512(&point, b"message", &der));
            assert!(!verify_es512(&point[1..], b"message", &fixed));
            assert!(!verify_es512(&point, b"message", &[0; 132]));
        }
    }
}
