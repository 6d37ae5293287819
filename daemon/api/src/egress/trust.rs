//! How the certificate of the other side is verified.

use std::fmt;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Against the certificates of a bundle.
///
/// # Errors
/// The bundle holds no certificate, or something else.
pub(crate) fn bundle(pem: &[u8]) -> Result<Arc<ClientConfig>, String> {
    let unreadable = || "unable to parse bytes as PEM block".to_owned();
    let mut roots = RootCertStore::empty();
    let mut pinned = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.ok().ok_or_else(unreadable)?;
        if pinned.len() == CERTIFICATES_MAX {
            return Err(format!("the bundle has more than {CERTIFICATES_MAX} certificates"));
        }
        roots.add(certificate.clone()).map_err(|error| format!("failed to parse certificate: {error}"))?;
        pinned.push(certificate);
    }
    if pinned.is_empty() {
        return Err(unreadable());
    }
    config(roots, pinned)
}

/// Against the roots of the system. Reads files.
///
/// # Errors
/// The system has none.
pub(crate) fn system() -> Result<Arc<ClientConfig>, String> {
    let mut roots = RootCertStore::empty();
    let loaded = rustls_native_certs::load_native_certs();
    roots.add_parsable_certificates(loaded.certs);
    if roots.is_empty() {
        return Err("tls: this system has no root certificates, and the configuration has no caBundle".to_owned());
    }
    config(roots, Vec::new())
}

/// The same verification, by a client that shows a certificate.
pub(crate) fn identified(config: &ClientConfig, chain: &[u8], key: &[u8]) -> Result<Arc<ClientConfig>, String> {
    let chain =
        CertificateDer::pem_slice_iter(chain).collect::<Result<_, _>>().or(Err("client-certificate must be PEM"))?;
    let key = PrivateKeyDer::from_pem_slice(key).or(Err("client-key must be a private key in PEM"))?;
    let identity = CertifiedKey::from_der(chain, key, config.crypto_provider());
    let identity = identity.map_err(|error| format!("client-certificate and client-key do not fit: {error}"))?;
    let mut config = config.clone();
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
    Ok(Arc::new(config))
}

fn config(roots: RootCertStore, pinned: Vec<CertificateDer<'static>>) -> Result<Arc<ClientConfig>, String> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let inner = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
    let inner = inner.map_err(|error| error.to_string())?;
    let verifier = Verifier { inner, pinned, provider: Arc::clone(&provider) };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// The usual verification, and one thing more: a certificate that stands in the bundle itself is good for the names and the
/// time that it says, even when it is marked as an authority. So is the self-signed certificate of many a webhook, and
/// upstream takes it.
struct Verifier {
    inner: Arc<WebPkiServerVerifier>,
    pinned: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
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
        if verified.is_ok() || !self.pinned.contains(end_entity) {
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

/// A failed handshake, in the words of Go where there are such.
pub(crate) fn complaint(error: &std::io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let why = match inner {
        Some(Error::InvalidCertificate(error)) => match error {
            // An authority of the same name with another key did not sign it.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "certificate signed by unknown authority".to_owned()
            }
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => "certificate has expired or is not yet valid".to_owned(),
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "certificate is not valid for the host of the URL".to_owned()
            }
            other => format!("{other}"),
        },
        Some(Error::InvalidMessage(_)) => return "tls: first record does not look like a TLS handshake".to_owned(),
        _ => return format!("tls: {error}"),
    };
    format!("tls: failed to verify certificate: x509: {why}")
}

/// More certificates than this in one bundle are refused: each is looked at in every handshake.
const CERTIFICATES_MAX: usize = 512;
