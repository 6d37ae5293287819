//! Opens connections to Hanse.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hanse_tunnel::headers::{INSTANCE, upgrade};
use hanse_tunnel::message::{PROTOCOL, Registered, Registration};
use http::header::{AUTHORIZATION, HOST};
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use kube_client::Client;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde_json::{Value, json};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::credentials::{Credentials, KeyPair};
use crate::error::{AgentError, explained};
use crate::identity::Identity;
use crate::transport;

/// While a dial hangs, a parallel attempt starts at this interval, at the host's next address. TCP's own exponential
/// back-off would be slow to notice that a partition has ended.
const RIVAL_AFTER: Duration = Duration::from_secs(1);
const DIAL_PATIENCE: Duration = Duration::from_secs(5);
const ANSWER_PATIENCE: Duration = Duration::from_secs(65);
const ANSWER_BYTES_MAX: usize = 4 << 20;
/// TCP keepalive: stops firewalls from dropping idle streams, and closes streams whose daemon is gone.
const KEEPALIVE: Duration = Duration::from_secs(15);

type Cause = Box<dyn Error + Send + Sync>;

/// Dials as one identity.
#[derive(Clone)]
pub(crate) struct Dialer {
    tls: TlsConnector,
    path: String,
    /// The invitation's secret, used until the agent has a certificate.
    secret: Option<String>,
    /// The same identity as a kubeconfig's `cluster`, and as credentials.
    entries: Arc<(Value, Credentials)>,
}

impl Dialer {
    pub(crate) fn new(identity: &Identity) -> Result<Self, AgentError> {
        let Identity { invitation, certificate, .. } = identity;
        let pair = |own: &String| KeyPair { certificates: own.clone().into(), key: identity.key.clone().into() };
        let credentials = Credentials::of_key_pair(certificate.as_ref().map(pair));
        Ok(Self {
            tls: Arc::new(tls(identity).map_err(|error| AgentError::Key(error.to_string()))?).into(),
            path: format!("/clusters/{}/agents/{}", invitation.cluster, invitation.name),
            secret: certificate.is_none().then(|| invitation.secret.clone()),
            entries: Arc::new((json!({"certificate-authority-data": invitation.authority}), credentials)),
        })
    }

    /// A client for the API of a region. Like the tunnels, it uses no proxy.
    pub(crate) fn client(&self, server: &str) -> Result<Client, String> {
        let (cluster, credentials) = &*self.entries;
        let mut config = transport::config(cluster, &Value::Null, server)?;
        config.proxy_url = None;
        transport::client(config, credentials)
    }

    pub(crate) async fn register(&self, server: &str, registration: &Registration) -> Result<Registered, AgentError> {
        let mut request = Request::post(format!("{}/register", self.path));
        if let Some(secret) = &self.secret {
            request = request.header(AUTHORIZATION, format!("Bearer {secret}"));
        }
        let answer = self.ask(server, request, json!(registration).to_string(), ANSWER_PATIENCE).await?;
        serde_json::from_slice(answer.body()).map_err(|error| AgentError::Server(server.to_owned(), explained(error)))
    }

    /// Opens a `control` or a `data` connection.
    pub(crate) async fn open(&self, server: &str, purpose: &str, instance: &str) -> Result<Upgraded, AgentError> {
        let mut request = Request::get(format!("{}/{purpose}", self.path)).header(INSTANCE, instance);
        request.headers_mut().into_iter().for_each(|headers| upgrade(headers, PROTOCOL));
        let answer = self.ask(server, request, String::new(), DIAL_PATIENCE).await?;
        hyper::upgrade::on(answer).await.map_err(|error| AgentError::Server(server.to_owned(), explained(error)))
    }

    async fn ask(
        &self,
        server: &str,
        request: http::request::Builder,
        body: String,
        patience: Duration,
    ) -> Result<Response<Bytes>, AgentError> {
        let asked = async {
            let url: Uri = server.parse()?;
            let request =
                request
                    .header(HOST, url.authority().ok_or("the URL has no host")?.as_str())
                    .body(Full::<Bytes>::from(body))?;
            let stream = timeout(DIAL_PATIENCE, self.connect(&url)).await.or(Err("it does not answer"))??;
            let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
            let exchange = async move {
                let (head, body) = sender.send_request(request).await?.into_parts();
                Ok::<_, Cause>(Response::from_parts(
                    head,
                    Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes(),
                ))
            };
            timeout(patience, async { tokio::join!(exchange, connection.with_upgrades()).0 }).await?
        };
        let answer =
            Box::pin(asked).await.map_err(|error| AgentError::Server(server.to_owned(), explained(&*error)))?;
        match answer.status() {
            StatusCode::OK | StatusCode::SWITCHING_PROTOCOLS => Ok(answer),
            StatusCode::UNAUTHORIZED => Err(AgentError::Unknown),
            code => {
                let status: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
                Err(AgentError::Server(
                    server.to_owned(),
                    status["message"].as_str().map_or_else(|| code.to_string(), str::to_owned),
                ))
            }
        }
    }

    async fn connect(&self, url: &Uri) -> Result<TlsStream<TcpStream>, Cause> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let addresses: Vec<_> = tokio::net::lookup_host((host, url.port_u16().unwrap_or(443))).await?.collect();
        let attempt = |turn: usize| {
            let mut addresses = addresses.clone();
            let first = turn % addresses.len().max(1);
            addresses.rotate_left(first);
            async move {
                let stream = TcpStream::connect(&addresses[..]).await?;
                stream.set_nodelay(true)?;
                SockRef::from(&stream)
                    .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
                Ok(self.tls.connect(ServerName::try_from(host.to_owned())?, stream).await?)
            }
        };
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.push(attempt(attempts.len()));
            if let Ok(Some(stream)) = timeout(RIVAL_AFTER, attempts.next()).await {
                return stream;
            }
        }
    }
}

fn tls(identity: &Identity) -> Result<ClientConfig, Cause> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &identity.invitation.authority {
        Some(authority) => CertificateDer::pem_slice_iter(&STANDARD.decode(authority)?).collect::<Result<_, _>>()?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder = ClientConfig::builder_with_provider(hanse_trust::algorithms::provider());
    let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots);
    let Some(certificate) = &identity.certificate else { return Ok(builder.with_no_client_auth()) };
    let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes())?];
    Ok(builder.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(identity.key.as_bytes())?)?)
}
