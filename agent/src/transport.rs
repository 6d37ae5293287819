//! A client for three cases that kubectl supports and kube-client's own does not: a server whose certificate is its own
//! CA, a SOCKS proxy with a password, and an X.509 version 1 client certificate.

use std::sync::Arc;

use hanse_trust::Verifier;
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioExecutor;
use kube_client::client::ConfigExt;
use kube_client::{Client, Config};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tower::{BoxError, Service, ServiceBuilder};

/// A client certificate with its chain, and its key.
#[derive(Clone)]
pub struct KeyPair {
    /// PEM.
    pub certificates: Vec<u8>,
    /// PEM.
    pub key: Vec<u8>,
}

/// The certificates of a PEM bundle, as [`Config::root_cert`] holds them. Like Go, it skips a block that it cannot read.
#[must_use]
pub fn authorities(pem: &[u8]) -> Vec<Vec<u8>> {
    CertificateDer::pem_slice_iter(pem).flatten().map(|certificate| certificate.to_vec()).collect()
}

/// Builds a client without retries and timeouts. `identity` overrides the configuration's client certificate.
///
/// # Errors
/// A certificate, a key, the proxy or the credentials cannot be used.
pub fn client(config: &Config, identity: Option<&KeyPair>) -> Result<Client, BoxError> {
    let (tls, mut tcp) = (tls(config, identity)?, HttpConnector::new());
    tcp.enforce_http(false);
    let Some(url) = &config.proxy_url else { return over(tcp, tls, config) };
    // The matcher takes user and password out of the URL.
    let proxy = Matcher::builder().all(url.to_string()).build().intercept(&config.cluster_url);
    let proxy = proxy.ok_or("the proxy's URL must begin with http://, https:// or socks5://")?;
    if proxy.uri().scheme_str().is_some_and(|scheme| scheme.starts_with("socks")) {
        let mut socks = SocksV5::new(proxy.uri().clone(), tcp);
        if let Some((user, password)) = proxy.raw_auth() {
            socks = socks.with_auth(user.to_owned(), password.to_owned());
        }
        return over(socks, tls, config);
    }
    let to_proxy = HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http();
    let mut tunnel = Tunnel::new(proxy.uri().clone(), to_proxy.enable_http1().wrap_connector(tcp));
    if let Some(authorization) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(authorization.clone());
    }
    over(tunnel, tls, config)
}

/// The name that the server's certificate must have.
pub(crate) fn server_name(config: &Config) -> Result<ServerName<'static>, BoxError> {
    let host = config.tls_server_name.as_deref().or(config.cluster_url.host()).unwrap_or_default();
    Ok(ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?)
}

fn tls(config: &Config, identity: Option<&KeyPair>) -> Result<ClientConfig, BoxError> {
    let mut plain = config.clone();
    // Without a bundle kube-client loads the system's roots, which a machine may lack.
    if config.root_cert.is_some() || config.accept_invalid_certs || config.cluster_url.scheme_str() == Some("http") {
        plain.root_cert = Some(Vec::new());
    }
    let mut tls = plain.rustls_client_config()?;
    if let Some(bundle) = config.root_cert.as_ref().filter(|_| !config.accept_invalid_certs) {
        let authorities: Vec<_> = bundle.iter().cloned().map(CertificateDer::from).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        tls.dangerous().set_certificate_verifier(Verifier::new(roots, authorities)?);
    }
    if let Some(KeyPair { certificates, key }) = identity {
        let chain = CertificateDer::pem_slice_iter(certificates).collect::<Result<Vec<_>, _>>();
        let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or("the client certificate is not PEM")?;
        let key = PrivateKeyDer::from_pem_slice(key).or(Err("the client key is not PEM, or is encrypted"))?;
        let key = tls.crypto_provider().key_provider.load_private_key(key)?;
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
    }
    Ok(tls)
}

fn over<C>(connector: C, tls: ClientConfig, config: &Config) -> Result<Client, BoxError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    let https = https.with_server_name_resolver(FixedServerNameResolver::new(server_name(config)?));
    let https = https.enable_http1().wrap_connector(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build(https));
    Ok(Client::new(service, config.default_namespace.clone()))
}
