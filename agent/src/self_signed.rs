//! A client for a cluster that shows the certificate which its kubeconfig names as the authority. kubectl accepts that, and
//! kube-client's verifier does not.

use hanse_trust::Verifier;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::rt::TokioExecutor;
use kube_client::client::ConfigExt;
use kube_client::{Client, Config};
use rustls::RootCertStore;
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::{CertificateDer, ServerName};
use tower::{BoxError, ServiceBuilder};

/// The client; `None` where no authority has the server's name, or a proxy stands between.
pub(crate) fn client(config: &Config) -> Result<Option<Client>, BoxError> {
    let host = config.tls_server_name.as_deref().or(config.cluster_url.host()).unwrap_or_default();
    let Ok(name) = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()) else { return Ok(None) };
    let authorities: Vec<_> = config.root_cert.iter().flatten().cloned().map(CertificateDer::from).collect();
    let is_servers = |authority: &CertificateDer<'_>| {
        ParsedCertificate::try_from(authority).and_then(|parsed| verify_server_name(&parsed, &name)).is_ok()
    };
    if config.proxy_url.is_some() || config.accept_invalid_certs || !authorities.iter().any(is_servers) {
        return Ok(None);
    }
    let (mut tls, mut roots) = (config.rustls_client_config()?, RootCertStore::empty());
    roots.add_parsable_certificates(authorities.iter().cloned());
    tls.dangerous().set_certificate_verifier(Verifier::new(roots, authorities)?);
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only();
    let connector = connector.with_server_name_resolver(FixedServerNameResolver::new(name)).enable_http1().build();
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build(connector));
    Ok(Some(Client::new(service, config.default_namespace.clone())))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kube_client::Config;
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::ServerConfig;
    use rustls_pki_types::{CertificateDer, PrivateKeyDer};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// As `openssl req -x509` makes it.
    fn certificate() -> (CertificateDer<'static>, PrivateKeyDer<'static>) {
        let (mut params, key) =
            (CertificateParams::new(["127.0.0.1".to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params.self_signed(&key).unwrap().der().clone(), PrivateKeyDer::Pkcs8(key.serialize_der().into()))
    }

    #[tokio::test]
    async fn the_certificate_of_the_kubeconfig_counts_and_no_other() {
        let ((own, key), (other, _)) = (certificate(), certificate());
        let tls = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.clone()], key).unwrap();
        let (acceptor, listener) =
            (tokio_rustls::TlsAcceptor::from(Arc::new(tls)), TcpListener::bind("127.0.0.1:0").await.unwrap());
        for (authority, counts) in [(own, true), (other, false)] {
            let mut config = Config::new(format!("https://{}", listener.local_addr().unwrap()).parse().unwrap());
            config.root_cert = Some(vec![authority.to_vec()]);
            let client = super::client(&config).unwrap().unwrap();
            let serve = async {
                let mut stream = acceptor.accept(listener.accept().await.ok()?.0).await.ok()?;
                stream.read_buf(&mut Vec::with_capacity(4096)).await.ok()?;
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.ok()?;
                Some(stream)
            };
            let (answer, _stream) = tokio::join!(crate::cluster::get(&client, "/version"), serve);
            assert_eq!(answer.is_ok(), counts, "{answer:?}");
        }
    }
}
