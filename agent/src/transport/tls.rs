//! The TLS settings of a cluster: its authority, and the client's certificate.

use std::sync::{Arc, OnceLock};

use hanse_trust::unverified::Unverified;
use hanse_trust::{Verifier, algorithms};
use kube_client::Config;
use rustls::client::danger::ServerCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::credentials::KeyPair;
use crate::error::explained;
use crate::kubeconfig::from_base64;

pub(super) fn settings(config: &Config, identity: Option<&KeyPair>) -> Result<ClientConfig, String> {
    let verifier: Arc<dyn ServerCertVerifier> = match &config.root_cert {
        _ if config.accept_invalid_certs => Arc::new(Unverified),
        Some(bundle) => trusting(bundle.iter().cloned().map(CertificateDer::from).collect())
            .ok_or("its authority holds no certificate in PEM")?,
        None => system().ok_or("it names no authority, and this machine has none: install ca-certificates")?,
    };
    let builder = ClientConfig::builder_with_provider(algorithms::provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(explained)?.dangerous().with_custom_certificate_verifier(verifier);
    let Some(identity) = identity else { return Ok(builder.with_no_client_auth()) };
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified(identity)?))))
}

fn trusting(authorities: Vec<CertificateDer<'static>>) -> Option<Arc<Verifier>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().cloned());
    Verifier::new(roots, authorities).ok()
}

/// The system's roots, which are read once.
fn system() -> Option<Arc<Verifier>> {
    static ROOTS: OnceLock<Option<Arc<Verifier>>> = OnceLock::new();
    ROOTS.get_or_init(|| trusting(rustls_native_certs::load_native_certs().certs)).clone()
}

/// Unlike rustls' own constructor, this takes a certificate of X.509 version 1.
fn certified(identity: &KeyPair) -> Result<CertifiedKey, &'static str> {
    let chain: Vec<_> = super::authorities(&identity.certificates).into_iter().map(CertificateDer::from).collect();
    let own = chain.first().ok_or("its client certificate is not PEM")?;
    let key = private_key(&identity.key).ok_or("its client key is not PEM, or is encrypted")?;
    let unknown = "its client key is not RSA of 2,048 to 4,096 bits, P-256, P-384, P-521 or Ed25519";
    let key = algorithms::provider().key_provider.load_private_key(key).or(Err(unknown))?;
    if !hanse_trust::is_key_of(&*key, own) {
        return Err("its client key does not belong to its client certificate");
    }
    Ok(CertifiedKey::new(chain, key))
}

/// The first private key of a PEM text. As in Go, the content decides its format, whatever the label says.
fn private_key(pem: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let pem = String::from_utf8_lossy(pem);
    let (_, block) = pem.split_once("PRIVATE KEY-----")?;
    let content: String = block.split_once("-----END")?.0.lines().filter(|line| !line.contains(':')).collect();
    PrivateKeyDer::try_from(from_base64(&content)?).ok()
}
