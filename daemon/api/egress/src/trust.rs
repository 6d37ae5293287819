//! TLS client configurations that verify the server's certificate.

use std::sync::Arc;

use hanse_trust::Verifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

/// Builds a configuration that trusts the certificates of a PEM bundle.
///
/// # Errors
/// The bundle is empty, malformed or has too many certificates.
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

/// Builds a configuration that trusts the system's roots. Reads files.
///
/// # Errors
/// The system has no root certificates.
pub(crate) fn system() -> Result<Arc<ClientConfig>, String> {
    let mut roots = RootCertStore::empty();
    let loaded = rustls_native_certs::load_native_certs();
    roots.add_parsable_certificates(loaded.certs);
    if roots.is_empty() {
        return Err("tls: this system has no root certificates, and the configuration has no caBundle".to_owned());
    }
    config(roots, Vec::new())
}

/// Adds a client certificate to a configuration.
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
    let provider = hanse_trust::algorithms::provider();
    let verifier = Verifier::new(roots, pinned).map_err(|error| error.to_string())?;
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Describes a failed handshake, with Go's message where there is an equivalent.
pub(crate) fn complaint(error: &std::io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let why = match inner {
        Some(Error::InvalidCertificate(error)) => match error {
            // A bad signature means that a trusted authority has the issuer's name but another key.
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

/// Maximum number of certificates in a bundle, because every handshake examines each of them.
const CERTIFICATES_MAX: usize = 512;
