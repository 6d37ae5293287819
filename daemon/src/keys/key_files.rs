//! Reads the keys, certificates and tokens that the configuration names.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::token::Issuer;
use hanse_api_authn::token_file::TokenTable;
use hanse_sync::identity::{Identity, peer_of_chain};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use sha2::{Digest, Sha256};

use crate::config::{Config, group_of};

/// An unusable key or certificate file. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    /// It cannot be read.
    #[error("{path} cannot be read: {source}: correct the path in the configuration, or the permissions", path = path.display())]
    Disk {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The certificate names a different daemon than the configuration does.
    #[error("{path} is not our own certificate: {why}: correct federation, region and daemon in the configuration", path = path.display())]
    Foreign {
        /// The certificate.
        path: PathBuf,
        /// The identity that it names, or why it names none.
        why: String,
    },
    /// Its content is invalid.
    #[error("{path} cannot be used: {why}: replace it", path = path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The defect.
        why: String,
    },
}

/// Loads this daemon's TLS identity for peer links.
///
/// # Errors
/// A [`KeyError`] if a file is unreadable or invalid, or the certificate belongs to another daemon.
pub(crate) fn peer_identity(config: &Config) -> Result<Identity, KeyError> {
    let der = |certificates: Vec<CertificateDer<'static>>| certificates.iter().map(|der| der.to_vec()).collect();
    let (path, chain) = (&config.peers.certificate, certificates(&config.peers.certificate)?);
    match peer_of_chain(&chain, &config.federation) {
        Ok(peer) if (peer.daemon, &peer.region) == (config.daemon, &config.region) => Ok(()),
        Ok(peer) => Err(format!("it is of daemon {} in region {}", peer.daemon, peer.region)),
        Err(error) => Err(error.to_string()),
    }
    .map_err(|why| KeyError::Foreign { path: path.clone(), why })?;
    Ok(Identity { certificates: der(chain), key: key(&config.peers.key)?.secret_der().to_vec(), roots: roots(config)? })
}

/// The federation's roots, DER.
///
/// # Errors
/// A [`KeyError`] if the file is unreadable or holds no certificate.
pub(crate) fn roots(config: &Config) -> Result<Vec<Vec<u8>>, KeyError> {
    Ok(certificates(&config.peers.ca)?.iter().map(|der| der.to_vec()).collect())
}

/// SHA-256 of the federation's root, by which a join token pins it.
///
/// # Errors
/// A [`KeyError`] if the file is unreadable or holds no certificate.
pub(crate) fn root_sha256(config: &Config) -> Result<[u8; 32], KeyError> {
    let path = &config.peers.ca;
    let roots = certificates(path)?;
    let root = roots.first().ok_or_else(|| KeyError::Content { path: path.clone(), why: "it is empty".to_owned() })?;
    Ok(Sha256::digest(root).into())
}

/// Reads the CA bundle with which clients verify the API, PEM; empty if none is configured. It is published in every
/// namespace, so a file that contains a private key is rejected.
///
/// # Errors
/// A [`KeyError`] if the file is unreadable, holds no certificate or holds a private key.
pub(crate) fn root_ca(config: &Config) -> Result<String, KeyError> {
    let Some(path) = &config.api.ca else { return Ok(String::new()) };
    certificates(path)?;
    let text = read(path)?;
    if text.contains("PRIVATE KEY") {
        return Err(KeyError::Content { path: path.clone(), why: "it holds a private key".to_owned() });
    }
    Ok(text)
}

/// Creates an authenticator for [`crate::keys::credentials`] to fill.
///
/// # Errors
/// A [`KeyError`] if the service account key is unreadable or invalid.
pub(crate) fn authenticator(config: &Config, clients: Arc<dyn ClientCertVerifier>) -> Result<Authenticator, KeyError> {
    let mut authenticator = Authenticator::new(TokenTable::default(), Some(clients));
    if let Some(regions) = &config.api.client_certificates_through {
        authenticator = authenticator.believing(regions.iter().map(group_of).collect());
    }
    let Some(path) = &config.api.service_account_key else { return Ok(authenticator) };
    let issuer = Issuer::new(&config.api.service_account_issuer, key(path)?.secret_der())
        .map_err(|error| KeyError::Content { path: path.clone(), why: error.to_string() })?;
    Ok(authenticator.with_issuer(Arc::new(issuer)))
}

/// Creates the verifier of API clients' certificates. A client certificate is optional.
///
/// # Errors
/// A [`KeyError`] if the client CA file is unreadable or invalid.
pub(crate) fn client_verifier(config: &Config) -> Result<Arc<dyn ClientCertVerifier>, KeyError> {
    let path = &config.api.client_ca;
    hanse_api_server::listener::client_verifier(certificates(path)?)
        .map_err(|error| KeyError::Content { path: path.clone(), why: error.to_string() })
}

/// Creates the TLS configuration of the API's listener.
///
/// # Errors
/// A [`KeyError`] if the certificate or the key is unreadable or invalid.
pub(crate) fn api_tls(config: &Config, clients: Arc<dyn ClientCertVerifier>) -> Result<Arc<ServerConfig>, KeyError> {
    let chain = certificates(&config.api.certificate)?;
    hanse_api_server::listener::tls_config(chain, key(&config.api.key)?, Some(clients))
        .map_err(|error| KeyError::Content { path: config.api.certificate.clone(), why: error.to_string() })
}

/// The validity period of a file's first certificate, in milliseconds since 1970. `None` if it cannot be read.
pub(crate) fn validity(path: &Path) -> Option<(u64, u64)> {
    let chain = certificates(path).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(chain.first()?).ok()?;
    let ms = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).ok()?.checked_mul(1000);
    Some((ms(certificate.validity().not_before)?, ms(certificate.validity().not_after)?))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, KeyError> {
    let content = |why: String| KeyError::Content { path: path.to_owned(), why };
    let text = read(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|error| content(error.to_string()))?;
    if found.is_empty() { Err(content("it holds no certificate".to_owned())) } else { Ok(found) }
}

/// Reads a private key.
///
/// # Errors
/// A [`KeyError`] if the file is unreadable or holds none.
pub(crate) fn key(path: &Path) -> Result<PrivateKeyDer<'static>, KeyError> {
    PrivateKeyDer::from_pem_slice(read(path)?.as_bytes())
        .map_err(|error| KeyError::Content { path: path.to_owned(), why: format!("it holds no private key: {error}") })
}

fn read(path: &Path) -> Result<String, KeyError> {
    fs::read_to_string(path).map_err(|source| KeyError::Disk { path: path.to_owned(), source })
}
