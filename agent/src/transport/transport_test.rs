//! The certificates that a client takes from its server, and the URLs that it builds.

use std::sync::Arc;

use kube_client::Config;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::{RequestTarget, client, is_watch};
use crate::credentials::Credentials;

/// As `openssl req -x509` makes it: marked as an authority.
fn marked(host: &str) -> CertificateParams {
    let mut params = CertificateParams::new([host.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, host);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

async fn is_trusted(certificate: &CertificateDer<'static>, key: &KeyPair, authority: &CertificateDer<'_>) -> bool {
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let tls = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![certificate.clone()], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = Config::new(format!("https://{}", listener.local_addr().unwrap()).parse().unwrap());
    config.root_cert = Some(vec![authority.to_vec()]);
    let client = client(config, &Credentials::default()).unwrap();
    let serve = async {
        let mut stream =
            tokio_rustls::TlsAcceptor::from(Arc::new(tls)).accept(listener.accept().await.ok()?.0).await.ok()?;
        stream.read_buf(&mut Vec::with_capacity(4096)).await.ok()?;
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.ok()?;
        Some(stream)
    };
    tokio::join!(crate::cluster::get(&client, "/version"), serve).0.is_ok()
}

#[tokio::test]
async fn the_certificate_of_the_kubeconfig_counts_and_no_other() {
    let key = KeyPair::generate().unwrap();
    let own = marked("127.0.0.1").self_signed(&key).unwrap();
    let other = marked("127.0.0.1").self_signed(&KeyPair::generate().unwrap()).unwrap();
    assert!(is_trusted(own.der(), &key, own.der()).await);
    assert!(!is_trusted(own.der(), &key, other.der()).await);
}

#[tokio::test]
async fn a_certificate_that_is_marked_as_an_authority_needs_its_issuer_name_time_and_usage() {
    let [issuer, namesake] =
        [(); 2].map(|()| CertifiedIssuer::self_signed(marked("authority"), KeyPair::generate().unwrap()).unwrap());
    let (mut expired, mut of_client) = (marked("127.0.0.1"), marked("127.0.0.1"));
    expired.not_after = rcgen::date_time_ymd(2000, 1, 1);
    of_client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate().unwrap();
    for (what, params, signer, counts) in [
        ("good", marked("127.0.0.1"), &issuer, true),
        ("another issuer", marked("127.0.0.1"), &namesake, false),
        ("another name", marked("other"), &issuer, false),
        ("expired", expired, &issuer, false),
        ("of a client", of_client, &issuer, false),
    ] {
        let certificate = params.signed_by(&key, signer).unwrap();
        assert_eq!(is_trusted(certificate.der(), &key, issuer.der()).await, counts, "{what}");
    }
}

#[tokio::test]
async fn a_url_that_the_path_of_the_server_makes_long_arrives_whole() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Config::new(format!("http://{}/prefix", listener.local_addr().unwrap()).parse().unwrap());
    let client = client(config, &Credentials::default()).unwrap();
    for length in 65_524..65_530 {
        let path = format!("/{}", "x".repeat(length));
        let request = http::Request::get(&path).body(Vec::new().into()).unwrap();
        let server = async {
            let mut connection = tokio::io::BufReader::new(listener.accept().await.unwrap().0);
            let mut line = String::new();
            tokio::io::AsyncBufReadExt::read_line(&mut connection, &mut line).await.unwrap();
            line
        };
        let (_, line) = tokio::join!(client.send(request), server);
        assert!(line == format!("GET /prefix{path} HTTP/1.1\r\n"), "{length}");
    }
}

#[test]
fn a_watch_is_known_by_its_parameter_or_its_path() {
    let watches = ["/api/v1/pods?a=b&watch", "/api/v1/pods?watch=1", "/api/v1/watch/pods", "/apis/apps/v1/watch/jobs"];
    let others =
        ["/api/v1/pods?watch=False", "/api/v1/pods?watch=0", "/api/v1/pods?a=watch", "/api/v1/namespaces/watch"];
    assert_eq!(watches.map(|target| is_watch(&RequestTarget::parse(target.as_bytes()).unwrap())), [true; 4]);
    assert_eq!(others.map(|target| is_watch(&RequestTarget::parse(target.as_bytes()).unwrap())), [false; 4]);
}
