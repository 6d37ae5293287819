//! Opens connections to one server: directly, or through a proxy of HTTP or SOCKS 5.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hanse_proxy::{Io, Proxy, port};
use hanse_tunnel::request_target::{RequestTarget, WithTarget};
use hanse_tunnel::short_reads::ShortReads;
use http::{HeaderValue, Uri};
use hyper::rt::ReadBufCursor;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use kube_client::Config;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tower::{Service, ServiceExt};

use super::tls;
use crate::credentials::KeyPair;
use crate::error::explained;

/// For TCP, the proxy and TLS together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// TCP keepalive: the silence before the first probe, and the interval and number of probes.
const KEEPALIVE: (Duration, Duration, u32) = (Duration::from_secs(15), Duration::from_secs(5), 3);

#[derive(Clone)]
pub(super) struct Connector {
    server: Hop,
    proxy: Option<(Hop, Arc<Proxy>)>,
    long_target: Option<RequestTarget>,
}

/// The server or the proxy.
#[derive(Clone)]
struct Hop {
    /// Host and port, below any scheme.
    address: Uri,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

impl Connector {
    pub(super) fn new(config: &Config, identity: Option<&KeyPair>) -> Result<Self, String> {
        if !matches!(config.cluster_url.scheme_str(), Some("http" | "https")) {
            return Err("its server must begin with https:// or http://".to_owned());
        }
        let mut own = Self { server: Hop::new(&config.cluster_url, config, identity)?, proxy: None, long_target: None };
        if let Some(url) = &config.proxy_url {
            let parsed = Proxy::new(url).ok_or("the proxy's URL must begin with http://, https:// or socks5://")?;
            // As in Go, a proxy with TLS gets the server's settings.
            own.proxy = Some((Hop::new(url, config, identity)?, Arc::new(parsed)));
        }
        Ok(own)
    }

    /// A connector that lets the server choose HTTP/2.
    pub(super) fn offering_http2(mut self) -> Self {
        if let Some((tls, _)) = &mut self.server.tls {
            Arc::make_mut(tls).alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }
        self
    }

    /// A connector for one request, whose target is too long for hyper.
    pub(super) fn writing(self, long_target: RequestTarget) -> Self {
        Self { long_target: Some(long_target), ..self }
    }

    /// The header that each request needs, if the proxy reads the requests.
    pub(super) fn proxy_authorization(&self) -> Option<HeaderValue> {
        self.proxy.as_ref().filter(|_| self.is_forwarded())?.1.authorization().cloned()
    }

    /// Whether a proxy of HTTP gets the requests themselves. Many open a tunnel only for TLS.
    fn is_forwarded(&self) -> bool {
        self.server.tls.is_none() && self.proxy.as_ref().is_some_and(|(_, proxy)| !proxy.is_socks())
    }

    async fn connect(self) -> io::Result<Stream> {
        let io = match &self.proxy {
            None => self.server.dial().await?,
            Some((hop, proxy)) => {
                let (io, _) = hop.secure(hop.dial().await?).await?;
                if self.is_forwarded() {
                    io
                } else {
                    proxy.tunnel(io, self.server.address.clone()).await.map_err(|error| failure(&*error))?
                }
            }
        };
        let (io, is_http2) = self.server.secure(io).await?;
        let is_forwarded = self.is_forwarded();
        Ok(Stream { io: TokioIo::new(ShortReads(WithTarget::new(io, self.long_target))), is_http2, is_forwarded })
    }
}

impl Service<Uri> for Connector {
    type Response = Stream;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Stream>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let connected = self.clone().connect();
        Box::pin(async move { tokio::time::timeout(CONNECT_TIMEOUT, connected).await? })
    }
}

impl Hop {
    fn new(url: &Uri, config: &Config, identity: Option<&KeyPair>) -> Result<Self, String> {
        let host = url.host().unwrap_or_default();
        let address = format!("http://{host}:{}", port(url)).parse().map_err(explained)?;
        if url.scheme_str() != Some("https") {
            return Ok(Self { address, tls: None });
        }
        let name = config.tls_server_name.as_deref().unwrap_or(host).trim_matches(['[', ']']);
        let name = ServerName::try_from(name.to_owned()).map_err(|error| format!("{name:?}: {error}"))?;
        Ok(Self { address, tls: Some((Arc::new(tls::settings(config, identity)?), name)) })
    }

    async fn dial(&self) -> io::Result<Io> {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(KEEPALIVE.0));
        tcp.set_keepalive_interval(Some(KEEPALIVE.1));
        tcp.set_keepalive_retries(Some(KEEPALIVE.2));
        Ok(Box::new(tcp.oneshot(self.address.clone()).await.map_err(failure)?.into_inner()))
    }

    /// Adds TLS if the hop has it. Also returns whether the peer has chosen HTTP/2.
    async fn secure(&self, io: Io) -> io::Result<(Io, bool)> {
        let Some((tls, name)) = &self.tls else { return Ok((io, false)) };
        let stream = TlsConnector::from(Arc::clone(tls)).connect(name.clone(), io).await?;
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2".as_slice());
        Ok((Box::new(stream), is_http2))
    }
}

fn failure(error: impl std::error::Error) -> io::Error {
    io::Error::other(explained(error))
}

/// An open connection.
pub(super) struct Stream {
    io: TokioIo<ShortReads<WithTarget<Io>>>,
    is_http2: bool,
    is_forwarded: bool,
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        let connected = Connected::new().proxy(self.is_forwarded);
        if self.is_http2 { connected.negotiated_h2() } else { connected }
    }
}

impl hyper::rt::Read for Stream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, into)
    }
}

impl hyper::rt::Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}
