//! Opens a connection: name resolution, TCP, TLS and the HTTP handshake.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_proxy::Duplex;
use http::header::HOST;
use http::{HeaderValue, Uri};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::address::AddressRules;
use crate::endpoint::Endpoint;
use crate::{Fault, HttpsEgress, proxied, trust};

/// The handle for sending requests on an open connection.
pub(crate) enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

type Request = http::Request<Full<Bytes>>;

/// The reason why a request got no response.
pub(crate) enum SendError {
    /// The server has not processed the request, so it may be retried.
    Unprocessed(Fault),
    /// The server may have processed the request.
    Unknown(Fault),
}

impl Sender {
    /// Sends a request and waits for the response headers.
    ///
    /// # Errors
    /// [`SendError`]: the connection failed. The variant shows whether a retry is safe.
    pub(crate) async fn send(&mut self, mut request: Request) -> Result<http::Response<Incoming>, SendError> {
        let ready = match self {
            Self::Http1(sender) => sender.ready().await,
            Self::Http2(sender) => sender.ready().await,
        };
        ready.map_err(|error| SendError::Unprocessed(broken(&error)))?;
        let url = request.uri().clone();
        let response = match self {
            Self::Http1(sender) => {
                // HTTP/2 has `:authority` in its place, and nginx refuses a request with both.
                let host = url.authority().and_then(|authority| HeaderValue::from_str(authority.as_str()).ok());
                request.headers_mut().extend(host.map(|host| (HOST, host)));
                *request.uri_mut() = origin_form(&url);
                sender.try_send_request(request).await
            }
            Self::Http2(sender) => sender.try_send_request(request).await,
        };
        response.map_err(|mut error| match error.take_message().is_some() || is_turned_away(error.error()) {
            true => SendError::Unprocessed(broken(error.error())),
            false => SendError::Unknown(broken(error.error())),
        })
    }

    /// Whether the connection accepts no more requests.
    pub(crate) fn is_closed(&self) -> bool {
        match self {
            Self::Http1(sender) => sender.is_closed(),
            Self::Http2(sender) => sender.is_closed(),
        }
    }

    /// Another sender on the same connection, if the protocol supports multiplexing.
    pub(crate) fn shared(&self) -> Option<Self> {
        match self {
            Self::Http1(_) => None,
            Self::Http2(sender) => Some(Self::Http2(sender.clone())),
        }
    }
}

/// The path and query of a URL. hyper sends an HTTP/1.1 request target as given, and the absolute form is for proxies
/// only (RFC 9112, 3.2). Servers that route by the raw target would not match it.
fn origin_form(url: &Uri) -> Uri {
    url.path_and_query().cloned().map_or_else(|| Uri::from_static("/"), Uri::from)
}

/// Whether an HTTP/2 server reports that it has not started processing the request (RFC 9113, 8.7). After a graceful
/// GOAWAY, h2 fails only the streams above the last stream id with that error.
fn is_turned_away(error: &hyper::Error) -> bool {
    let cause = std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<h2::Error>());
    cause.is_some_and(|cause| {
        let unprocessed = if cause.is_go_away() { h2::Reason::NO_ERROR } else { h2::Reason::REFUSED_STREAM };
        cause.is_remote() && cause.reason() == Some(unprocessed)
    })
}

fn broken(error: &hyper::Error) -> Fault {
    if error.is_closed() || error.is_incomplete_message() || error.is_canceled() {
        return Fault::Broken("EOF".to_owned());
    }
    Fault::Broken(format!("the server does not answer in HTTP: {error}"))
}

/// Opens a connection.
pub(crate) async fn connect(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    rules: &AddressRules,
    egress: &HttpsEgress,
) -> Result<Sender, Fault> {
    let io = match endpoint.url().parse().ok().and_then(|url| Some(((egress.proxy)(&url)?, url))) {
        Some((proxy, url)) => proxied::open(egress, &proxy, &url, &tls).await?,
        None => Box::new(tcp(&resolve(endpoint, &egress.resolutions).await?, rules).await?),
    };
    let stream = tls_stream(endpoint, tls, io).await?;
    let http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
    let io = TokioIo::new(stream);
    if http2 {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.max_header_list_size(HEADER_BYTES_MAX).initial_stream_window_size(WINDOW_BYTES);
        builder.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        // Keep-alive pings stop a shared connection to a vanished server from making call after call time out.
        builder.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL).keep_alive_timeout(PING_TIMEOUT);
        let (sender, connection) = builder.handshake(io).await.map_err(|error| broken(&error))?;
        egress.drive(async move { drop(connection.await) });
        return Ok(Sender::Http2(sender));
    }
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEADER_BYTES_MAX as usize);
    let (sender, connection) = builder.handshake(io).await.map_err(|error| broken(&error))?;
    egress.drive(async move { drop(connection.await) });
    Ok(Sender::Http1(sender))
}

/// Resolves the host. A thread that waits for an unresponsive name server holds its permit until it finishes.
pub(crate) async fn resolve(endpoint: &Endpoint, places: &Arc<Semaphore>) -> Result<Vec<SocketAddr>, Fault> {
    resolve_host(endpoint.host().to_owned(), endpoint.port(), places).await
}

pub(crate) async fn resolve_host(host: String, port: u16, places: &Arc<Semaphore>) -> Result<Vec<SocketAddr>, Fault> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let place = Arc::clone(places).acquire_owned().await;
    let name = host.clone();
    let found = tokio::task::spawn_blocking(move || {
        let _place = place;
        (name.as_str(), port).to_socket_addrs().map(|found| found.take(ADDRESSES_MAX).collect::<Vec<_>>())
    });
    let unresolved = |why: &str| Fault::Unresolved(host.clone(), why.to_owned());
    match found.await {
        Ok(Ok(found)) if !found.is_empty() => Ok(found),
        // The resolver's own message would disclose details of this machine.
        _ => Err(unresolved("no such host")),
    }
}

/// Connects to the first address that is allowed and reachable.
pub(crate) async fn tcp(addresses: &[SocketAddr], rules: &AddressRules) -> Result<TcpStream, Fault> {
    let mut last = None;
    for address in addresses {
        if !rules.allow(address.ip()) {
            last = last.or(Some(Fault::ForbiddenAddress(address.ip())));
            continue;
        }
        let unreachable = |why: String| Some(Fault::Unreachable(address.to_string(), why));
        match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                stream.set_nodelay(true).map_err(|error| Fault::Broken(error.to_string()))?;
                return Ok(stream);
            }
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
                last = unreachable("connection refused".to_owned());
            }
            Ok(Err(error)) => last = unreachable(error.to_string()),
            Err(_) => last = unreachable("i/o timeout".to_owned()),
        }
    }
    Err(last.unwrap_or_else(|| Fault::Broken("the host has no address".to_owned())))
}

pub(crate) async fn tls_stream<S: Duplex>(
    endpoint: &Endpoint,
    config: Arc<ClientConfig>,
    stream: S,
) -> Result<TlsStream<S>, Fault> {
    let handshake = TlsConnector::from(config).connect(endpoint.server_name(), stream);
    let stream = handshake.await.map_err(|error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof | std::io::ErrorKind::ConnectionReset => Fault::Broken("EOF".to_owned()),
        _ => Fault::Untrusted(trust::complaint(&error)),
    })?;
    Ok(stream)
}

/// The connect timeout per address, so that one unresponsive address does not use up the call's whole timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between pings while calls are in flight, and the timeout of a ping.
const PING_INTERVAL: Duration = Duration::from_secs(4);
const PING_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of addresses tried for one host name.
const ADDRESSES_MAX: usize = 8;
/// Maximum total size of a response's headers.
const HEADER_BYTES_MAX: u32 = 64 * 1024;
/// The HTTP/2 flow control windows of a stream and of a connection.
const WINDOW_BYTES: u32 = 256 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024;
