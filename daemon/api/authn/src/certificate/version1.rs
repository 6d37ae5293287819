//! Client certificates of X.509 version 1, which Go takes and rustls does not. OpenSSL before 3.2 makes one whenever
//! it is given no extension.
//!
//! Such a certificate has only names, times and a key. One of the authorities must have signed it directly.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

use super::{has_signed, validity};
use hanse_trust::algorithms::provider;

/// Adds certificates of version 1 to a verifier of version 3.
#[derive(Debug)]
pub struct WithVersion1 {
    inner: Arc<dyn ClientCertVerifier>,
    authorities: Vec<CertificateDer<'static>>,
}

impl WithVersion1 {
    /// `authorities` are those of `inner`.
    pub fn new(inner: Arc<dyn ClientCertVerifier>, authorities: Vec<CertificateDer<'static>>) -> Self {
        Self { inner, authorities }
    }
}

/// The certificate, if it is of version 1. This one function decides both whether the handshake must prove its key, and
/// whether it can name a user.
pub(super) fn parsed(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = X509Certificate::from_der(der).ok()?;
    (rest.is_empty() && certificate.version() == X509Version::V1 && certificate.extensions().is_empty())
        .then_some(certificate)
}

impl ClientCertVerifier for WithVersion1 {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(leaf) = parsed(der) else { return self.inner.verify_client_cert(der, intermediates, now) };
        if !validity(&[der.to_vec()]).contains(&now.as_secs()) {
            return Err(CertificateError::Expired.into());
        }
        let mut authorities = self.authorities.iter().filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1));
        // Nothing here checks name constraints, so an authority that has any does not count.
        let is_signed = authorities.any(|authority| {
            authority.subject().as_raw() == leaf.issuer().as_raw()
                && matches!(authority.name_constraints(), Ok(None))
                && has_signed(authority.public_key(), leaf.tbs_certificate.as_ref(), &leaf.signature_value.data)
        });
        if is_signed { Ok(ClientCertVerified::assertion()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(leaf) = parsed(der) else { return self.inner.verify_tls12_signature(message, der, signature) };
        match has_signed(leaf.public_key(), message, signature.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(leaf) = parsed(der) else { return self.inner.verify_tls13_signature(message, der, signature) };
        let algorithms = provider().signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &leaf.public_key().raw.into(), signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
