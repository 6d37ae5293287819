//! Verifies a server's certificate as Go's clients do, for the daemon's webhooks and the agent's clusters. It opens no connection.

pub mod algorithms;
mod private_key;
pub mod unverified;

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::sign::SigningKey;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime};
use webpki::RawPublicKeyEntity;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The usual verification, and one thing more: a certificate that stands in the bundle itself is good for the names and the
/// time that it says, even when it is marked as an authority. So is the self-signed certificate of many a webhook and cluster, and
/// upstream takes it. The mark is also no fault in a certificate that one of the bundle has signed, as `openssl req -x509 -CA`
/// writes it.
pub struct Verifier {
    inner: Arc<WebPkiServerVerifier>,
    pinned: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    /// `pinned` are those of the roots that may stand for themselves.
    ///
    /// # Errors
    /// There are no roots.
    pub fn new(roots: RootCertStore, pinned: Vec<CertificateDer<'static>>) -> Result<Arc<Self>, VerifierBuilderError> {
        let provider = algorithms::provider();
        let inner = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build()?;
        Ok(Arc::new(Self { inner, pinned, provider }))
    }

    /// Whether a server's certificate is marked as an authority, and is signed by a pinned authority that has no name
    /// constraints. webpki stops at the mark, before it looks at the issuer.
    fn is_issued_authority(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok((_, own)) = X509Certificate::from_der(certificate) else { return false };
        let may_serve = own
            .extended_key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth || usage.value.any));
        let is_issuer = |issuer: &CertificateDer<'_>| {
            X509Certificate::from_der(issuer).is_ok_and(|(_, issuer)| {
                issuer.subject().as_raw() == own.issuer().as_raw()
                    && issuer.is_ca()
                    && matches!(issuer.name_constraints(), Ok(None))
                    && has_signed(&issuer, algorithms::ALL, own.tbs_certificate.as_ref(), &own.signature_value.data)
            })
        };
        own.is_ca() && may_serve && self.pinned.iter().any(is_issuer)
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Verifier({} pinned)", self.pinned.len())
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.inner.verify_server_cert(end_entity, intermediates, server_name, ocsp, now);
        if verified.is_ok() || !(self.pinned.contains(end_entity) || self.is_issued_authority(end_entity)) {
            return verified;
        }
        in_time(end_entity, now)?;
        rustls::client::verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Whether a private key belongs to a certificate. Unlike rustls, this reads certificates of X.509 version 1.
pub fn is_key_of(key: &dyn SigningKey, certificate: &CertificateDer<'_>) -> bool {
    let (Some(public), Ok((_, certificate))) = (key.public_key(), X509Certificate::from_der(certificate)) else {
        return false;
    };
    public.ends_with(&certificate.public_key().subject_public_key.data)
}

/// Whether the key of a certificate has signed a message with one of these algorithms.
fn has_signed(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(signer.public_key().raw);
    RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
        algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    })
}

fn in_time(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
    let bad = |error| Error::InvalidCertificate(error);
    let (_, parsed) = X509Certificate::from_der(certificate).or(Err(bad(CertificateError::BadEncoding)))?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let validity = parsed.validity();
    if now < validity.not_before.timestamp() {
        return Err(bad(CertificateError::NotValidYet));
    }
    if now > validity.not_after.timestamp() {
        return Err(bad(CertificateError::Expired));
    }
    Ok(())
}
