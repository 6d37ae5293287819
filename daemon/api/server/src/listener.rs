//! The HTTPS listener: TLS, HTTP/1.1 and HTTP/2, connection limits and graceful shutdown.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use hanse_tunnel::short_reads::ShortReads;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::activity::Activity;
use crate::api::{Api, ReservedConnection};
use crate::heads::{Heads, LongHeads};
use crate::socket::Socket;
use crate::tcp::Tcp;
use hanse_api_authn::certificate::version1::WithVersion1;
use hanse_api_authn::certificate::{ClientCertificate, KeyPossession};
use hanse_api_http::limits::{
    ACCEPT_PAUSE, CLOSING_TIMEOUT, ConnectionLimits, HANDSHAKE_TIMEOUT, HEADER_BYTES_MAX, HEADER_TIMEOUT, HEADERS_MAX,
    KEEPALIVE, PING_INTERVAL, PING_TIMEOUT, PULSE_INTERVAL, RECEIVE_WINDOW_BYTES, SHUTDOWN_TIMEOUT,
    STREAM_BUFFER_BYTES_MAX, STREAMS_PER_CONNECTION_MAX,
};
use hanse_api_http::memory::Part;
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response::failure;

/// Certificates or keys that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate and the key do not match, or their type is not supported.
    #[error("the server's certificate or key cannot be used: {0}")]
    Server(#[from] rustls::Error),
    /// The CAs for client certificates cannot be used.
    #[error("the authority of client certificates cannot be used: {0}")]
    Clients(#[from] rustls::server::VerifierBuilderError),
}

/// Checks client certificates against these authorities. A client may come without one.
///
/// # Errors
/// None of the authorities can be used.
pub fn client_verifier(authorities: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in &authorities {
        roots.add(authority.clone())?;
    }
    let provider = hanse_trust::algorithms::provider();
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).allow_unauthenticated().build()?;
    Ok(Arc::new(WithVersion1::new(verifier, authorities)))
}

/// The listener's TLS configuration: TLS 1.2 and 1.3, HTTP/2 preferred, and client certificates if there is a verifier.
///
/// Session resumption is off, because it would admit a client by its earlier certificate without checking it again.
/// Clients that reconnect often pay a full handshake each time.
///
/// # Errors
/// The certificate and the key do not match.
pub fn tls_config(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let provider = hanse_trust::algorithms::provider();
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let builder = match clients {
        Some(clients) => builder.with_client_cert_verifier(Arc::new(KeyPossession::new(clients))),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

impl Api {
    /// Serves the listener until `shutdown` becomes true or its sender is dropped. It then stops accepting, ends
    /// watches cleanly, finishes the requests in flight, and aborts those still running after [`SHUTDOWN_TIMEOUT`].
    /// Each connection uses the TLS configuration that is current when it is accepted.
    pub async fn serve(
        self: Arc<Self>,
        listener: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        limits: ConnectionLimits,
        mut shutdown: watch::Receiver<bool>,
    ) {
        let (mut connections, crowded) = (JoinSet::new(), watch::Sender::new(false));
        let heads = Arc::new(LongHeads::new(&*self.services().random));
        loop {
            // Hysteresis: each change wakes all connections, so the crowded state ends only well below the limit.
            let is_crowded = connections.len() >= limits.max - if *crowded.borrow() { limits.max / 16 } else { 0 };
            crowded.send_if_modified(|crowded| std::mem::replace(crowded, is_crowded) != is_crowded);
            self.services().metrics.connections_are(connections.len());
            self.pulse().beat();
            tokio::select! {
                // In its own block, because the guard that `wait_for` returns cannot be held across the await below.
                () = async { drop(shutdown.wait_for(|stop| *stop).await) } => break,
                Some(ended) = connections.join_next() => log_panic(ended),
                () = tokio::time::sleep(PULSE_INTERVAL) => {}
                accepted = listener.accept(), if connections.len() < limits.max + limits.reserved => match accepted {
                    Ok((stream, _)) => {
                        self.services().metrics.connections_accepted.count();
                        let acceptor = TlsAcceptor::from(Arc::clone(&tls.borrow()));
                        let place = ConnectionPermit { limits, crowded: crowded.subscribe(), is_reserved: connections.len() >= limits.max, heads: Arc::clone(&heads) };
                        connections.spawn(connection(Arc::clone(&self), acceptor, stream, place));
                    }
                    Err(error) => {
                        tracing::warn!(%error, "a connection could not be accepted");
                        // Without the pause a lack of file descriptors would spin.
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
        drop(listener);
        self.close();
        let drained = async {
            while let Some(ended) = connections.join_next().await {
                log_panic(ended);
            }
        };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, drained).await.is_err() {
            tracing::warn!(connections = connections.len(), "connections are cut: their requests did not end in time");
            connections.shutdown().await;
        }
    }
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "a connection's task panicked");
    }
}

/// The limits that apply to one connection, and whether it is a reserved one.
struct ConnectionPermit {
    limits: ConnectionLimits,
    crowded: watch::Receiver<bool>,
    is_reserved: bool,
    heads: Arc<LongHeads>,
}

async fn handshake(acceptor: TlsAcceptor, stream: TcpStream, stalled: Duration) -> std::io::Result<TlsStream<Tcp>> {
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
    // This timeout also runs while the peer's window is closed (tcp(7)), when nothing polls a watch for its own
    // timeout.
    SockRef::from(&stream).set_tcp_user_timeout(Some(stalled))?;
    // Responses are written whole, so Nagle's algorithm would only delay them.
    stream.set_nodelay(true)?;
    tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(Tcp::new(stream))).await?
}

/// Serves one connection, from the handshake until it closes.
async fn connection(api: Arc<Api>, acceptor: TlsAcceptor, stream: TcpStream, place: ConnectionPermit) {
    let address = api.is_audited().then(|| stream.peer_addr().ok()).flatten();
    let activity = &Arc::new(Activity::default());
    let idle = || activity.idle(&place.limits, place.crowded.clone());
    let stream = tokio::select! {
        stream = handshake(acceptor, stream, place.limits.stalled) => stream,
        () = idle() => Err(std::io::ErrorKind::TimedOut.into()),
    };
    let Ok(stream) = stream.inspect_err(|error| tracing::debug!(%error, "a TLS handshake failed")) else {
        return api.services().metrics.handshakes_failed.count();
    };
    let certificate = client_certificate(&api, &stream);
    let mut stopping = api.stopping();
    let (upgraded, mut upgrades) = mpsc::channel(1);
    let heads = &place.heads;
    let service = service_fn(move |mut request: http::Request<hyper::body::Incoming>| {
        add_origin(request.extensions_mut(), address, place.is_reserved);
        let (api, certificate, busy) = (Arc::clone(&api), certificate.clone(), activity.begin());
        let upgrade = request.extensions_mut().remove::<OnUpgrade>().map(|upgrade| (upgrade, upgraded.clone()));
        let malformed = heads.restore(&mut request).err().map(|error| Box::new(failure(&error, None, false)));
        // Boxed, because hyper and tokio move this future seven times.
        Box::pin(async move {
            let mut response = match malformed {
                None => api.respond(request.map(RequestBody::Incoming), certificate.as_ref()).await,
                Some(refusal) => *refusal,
            };
            if let Some((upgrade, upgraded)) = upgrade
                && let Some(serve) = response.body_mut().take_upgrade()
            {
                drop(upgraded.try_send((upgrade, serve)));
            }
            Ok::<_, Infallible>(response.map(|body| body.holding(busy)))
        })
    });
    let (builder, mut socket) = (builder(), Socket::new(stream));
    let io = Heads::new(ShortReads(socket.clone()), Arc::clone(activity), Arc::clone(heads));
    let served = builder.serve_connection_with_upgrades(TokioIo::new(io), service);
    tokio::pin!(served);
    let stopped = async {
        tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = idle() => {}
            () = tokio::time::sleep(place.limits.crowded), if place.is_reserved => {}
        }
    };
    let mut result = until(socket.gathering(served.as_mut()), stopped).await;
    if result.is_none() {
        served.as_mut().graceful_shutdown();
        result = until(socket.gathering(served.as_mut()), idle()).await;
    }
    match result.flatten() {
        Some(Ok(())) => {
            if let Ok((upgrade, serve)) = upgrades.try_recv() {
                let _no_further_head = activity.begin();
                socket.end_gathering();
                if let (Ok(()), Ok(connection)) = (socket.flush().await, upgrade.await) {
                    // The connection closes when its new owner drops it.
                    drop(socket);
                    serve(Box::new(TokioIo::new(connection))).await;
                }
                return;
            }
            let rest = async { tokio::io::copy(&mut socket, &mut tokio::io::sink()).await };
            drop(tokio::time::timeout(CLOSING_TIMEOUT, rest).await);
        }
        Some(Err(error)) => tracing::debug!(%error, "a connection ended with an error"),
        None => {}
    }
}

fn add_origin(extensions: &mut http::Extensions, address: Option<SocketAddr>, is_reserved: bool) {
    if let Some(address) = address {
        extensions.insert(address.ip().to_canonical());
    }
    if is_reserved {
        extensions.insert(ReservedConnection);
    }
}

fn client_certificate(api: &Api, stream: &TlsStream<Tcp>) -> Option<ClientCertificate> {
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let chain: Vec<Vec<u8>> = chain.iter().map(|certificate| certificate.to_vec()).collect();
    api.services().authenticator.certificate(chain, api.services().clock.wall_ms())
}

async fn until<T>(work: impl Future<Output = T>, end: impl Future<Output = ()>) -> Option<T> {
    // `FuturesUnordered` polls `end` only when it was woken, not for every frame of the connection.
    let mut end = FuturesUnordered::from_iter([end]);
    tokio::select! {
        done = work => Some(done),
        _ = end.next() => None,
    }
}

/// Builds the HTTP server with the limits of one connection.
fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEADER_BYTES_MAX as usize);
    let (least, most) = RECEIVE_WINDOW_BYTES;
    let window = u32::try_from(Part::Connection.bytes()).unwrap_or(most).clamp(least, most);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_connection_window_size(window)
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .max_header_list_size(HEADER_BYTES_MAX)
        .max_send_buf_size(STREAM_BUFFER_BYTES_MAX)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}
