//! A client for a cluster whose server certificate is also the CA certificate in its kubeconfig. kubectl accepts that;
//! kube-client's verifier does not.

use kube_client::{Client, Config};
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::CertificateDer;
use tower::BoxError;

use crate::transport;

/// Builds the client; `None` if no CA certificate is valid for the server's name.
pub(crate) fn client(config: &Config) -> Result<Option<Client>, BoxError> {
    let Ok(name) = transport::server_name(config) else { return Ok(None) };
    let is_servers = |authority: &Vec<u8>| {
        let authority = CertificateDer::from(authority.as_slice());
        ParsedCertificate::try_from(&authority).and_then(|parsed| verify_server_name(&parsed, &name)).is_ok()
    };
    if config.accept_invalid_certs || !config.root_cert.iter().flatten().any(is_servers) {
        return Ok(None);
    }
    transport::client(config, None).map(Some)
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
