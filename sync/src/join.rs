//! The join protocol, by which a daemon without a certificate asks to become a member.
//!
//! The joiner negotiates a separate ALPN protocol ([`PROTOCOL`]) on the mesh's socket, without a client certificate. It
//! can only send one request and receive one response. A joiner cannot use the mesh protocol, and a mesh peer cannot
//! use this one. The joiner knows the federation's root only by its SHA-256 fingerprint, so a server includes the root
//! in its chain for this protocol. The request holds a secret: the joiner sends it only after the server has proved
//! that it is a daemon under that root.
//!
//! ```text
//!   joiner                                     daemon
//!   TLS 1.3, no certificate          ────▶
//!                                    ◀────     its chain, and the root: compared with the fingerprint
//!   the request, one stream, ended   ────▶     at most REQUEST_BYTES_MAX, within Limits::handshake_timeout
//!                                    ◀────     the response, at most RESPONSE_BYTES_MAX
//! ```
//!
//! The application defines the content of request and response. The response can be lost after the request was
//! processed, so a request must be safe to repeat.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hanse_base::id::RegionName;
use quinn::crypto::rustls::{HandshakeData, QuicClientConfig};
use quinn::{Connection, ConnectionError, Endpoint, VarInt};
use rustls::client::Resumption;
use rustls::crypto::ring;
use rustls::version::TLS13;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::link::{CLOSE_BUSY, CLOSE_DONE, CLOSE_NO_HELLO, why_lost};
use crate::tls::{PeerVerifier, SERVER_NAME, Server, chain_of};

/// The ALPN identifier: the protocol and its version.
pub const PROTOCOL: &[u8] = b"hanse-join/1";
/// The longest request.
pub const REQUEST_BYTES_MAX: usize = 64 << 10;
/// The longest response.
pub const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of joins served concurrently. Further ones are rejected.
pub const JOINS_MAX: usize = 8;
/// Burst size of the rate limit on joins.
const BURST: u32 = 16;
/// The rate limit allows one more join after each such interval.
const REFILL: Duration = Duration::from_millis(250);
/// Timeout for the application's response.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(30);
/// Timeout from the first packet to one address until its daemon is authenticated.
const DIAL_TIME_MAX: Duration = Duration::from_secs(3);
/// The joiner's response timeout, longer than the server's own.
const TIMEOUT: Duration = Duration::from_secs(35);
/// Maximum wait for the closing packets to be sent.
const GOODBYE_MAX: Duration = Duration::from_secs(1);

/// A request to join. Dropping it without a response rejects it.
pub struct JoinRequest {
    /// The joiner's address.
    pub from: SocketAddr,
    /// The request body. It is unauthenticated.
    pub request: Bytes,
    response: oneshot::Sender<Bytes>,
}

impl fmt::Debug for JoinRequest {
    /// Omits the body, which holds a secret that must not reach a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, request, response: _ } = self;
        f.debug_struct("JoinRequest").field("from", from).field("bytes", &request.len()).finish_non_exhaustive()
    }
}

impl JoinRequest {
    /// Sends the response. A response longer than [`RESPONSE_BYTES_MAX`] is not sent, and the request is rejected.
    pub fn respond(self, response: Bytes) {
        // Fails when the joiner has gone meanwhile: it will ask again.
        drop(self.response.send(response));
    }
}

/// The servers that a joiner trusts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The federation.
    pub federation: String,
    /// The region that the asked daemon must belong to; none for any.
    pub region: Option<RegionName>,
    /// SHA-256 of the root's certificate in DER.
    pub root_sha256: [u8; 32],
}

impl Target {
    /// Whether a certificate, DER, is the root's.
    pub(crate) fn is_root(&self, certificate: &[u8]) -> bool {
        ::ring::digest::digest(&::ring::digest::SHA256, certificate).as_ref() == self.root_sha256
    }
}

/// The reason why a join request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The list of addresses is empty.
    #[error("there is no address to ask")]
    NoAddress,
    /// The request exceeds [`REQUEST_BYTES_MAX`].
    #[error("the request is longer than {REQUEST_BYTES_MAX} bytes")]
    TooLong,
    /// No socket can be opened.
    #[error("no socket can be opened: {0}")]
    Socket(String),
    /// No server responds at the address. Nothing was sent.
    #[error("{address} is out of reach: {why}")]
    Unreachable {
        /// The address asked last.
        address: SocketAddr,
        /// The transport's error message.
        why: String,
    },
    /// The server is not a daemon that the joiner trusts. Nothing was sent.
    #[error("{address} is not to be trusted: {why}")]
    NotTrusted {
        /// The address asked last.
        address: SocketAddr,
        /// The reason why verification failed.
        why: String,
    },
    /// The request was sent and no response came: its outcome is unknown. It may be repeated.
    #[error("no answer from {address}: {why}")]
    NoResponse {
        /// The address asked last.
        address: SocketAddr,
        /// The transport's error message.
        why: String,
    },
}

/// Tries the addresses in order, and returns the first response from a trusted daemon. The request may arrive at
/// several daemons, so it must be safe to repeat.
///
/// # Errors
/// The [`JoinError`] of the first address at which the request may have arrived, or else that of the last address.
pub async fn call(addresses: &[SocketAddr], target: &Target, request: Bytes) -> Result<Bytes, JoinError> {
    if request.len() > REQUEST_BYTES_MAX {
        return Err(JoinError::TooLong);
    }
    let config = client_config(target).map_err(|error| JoinError::Socket(error.to_string()))?;
    let mut outcome = Err(JoinError::NoAddress);
    for address in addresses {
        let tried = call_one(*address, config.clone(), &request).await;
        if tried.is_ok() {
            return tried;
        }
        if !matches!(outcome, Err(JoinError::NoResponse { .. })) {
            outcome = tried;
        }
    }
    outcome
}

/// Fetches the root's certificate, in DER, from the handshake with a trusted daemon at the address. Sends no request.
///
/// # Errors
/// A [`JoinError`]: no socket can be opened, or the daemon is unreachable or not trusted.
pub async fn root(address: SocketAddr, target: &Target) -> Result<Vec<u8>, JoinError> {
    let config = client_config(target).map_err(|error| JoinError::Socket(error.to_string()))?;
    let endpoint = endpoint(address)?;
    let shown = dial(&endpoint, address, config).await.map(|connection| chain_of(&connection));
    leave(&endpoint).await;
    let root = shown?.into_iter().find(|certificate| target.is_root(certificate));
    let why = || "it does not show the federation's root".to_owned();
    root.map(|root| root.to_vec()).ok_or_else(|| JoinError::NotTrusted { address, why: why() })
}

async fn call_one(address: SocketAddr, config: quinn::ClientConfig, request: &Bytes) -> Result<Bytes, JoinError> {
    let endpoint = endpoint(address)?;
    let response = ask(&endpoint, address, config, request).await;
    leave(&endpoint).await;
    response
}

/// A socket that reaches the address.
fn endpoint(address: SocketAddr) -> Result<Endpoint, JoinError> {
    let own: SocketAddr = match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    Endpoint::client(own).map_err(|error| JoinError::Socket(error.to_string()))
}

async fn leave(endpoint: &Endpoint) {
    endpoint.close(CLOSE_DONE, b"done");
    // A daemon that is gone never acknowledges the close, so bound the wait.
    timeout(GOODBYE_MAX, endpoint.wait_idle()).await.unwrap_or_default();
}

/// Connects, and verifies the server.
async fn dial(endpoint: &Endpoint, address: SocketAddr, config: quinn::ClientConfig) -> Result<Connection, JoinError> {
    let unreachable = |why: String| JoinError::Unreachable { address, why };
    let connecting = endpoint.connect_with(config, address, SERVER_NAME);
    let connecting = connecting.map_err(|error| unreachable(error.to_string()))?;
    let late = || unreachable(format!("no answer within {} ms", DIAL_TIME_MAX.as_millis()));
    let connection = timeout(DIAL_TIME_MAX, connecting).await.map_err(|_elapsed| late())?;
    connection.map_err(|error| match &error {
        ConnectionError::TransportError(_) => JoinError::NotTrusted { address, why: why_lost(&error) },
        _ => unreachable(why_lost(&error)),
    })
}

async fn ask(
    endpoint: &Endpoint,
    address: SocketAddr,
    config: quinn::ClientConfig,
    request: &Bytes,
) -> Result<Bytes, JoinError> {
    let connection = dial(endpoint, address, config).await?;
    let no_response = |why: String| JoinError::NoResponse {
        address,
        why: connection.close_reason().map_or(why, |reason| why_lost(&reason)),
    };
    let exchange = async {
        let (mut send, mut receive) = connection.open_bi().await.map_err(|error| no_response(why_lost(&error)))?;
        send.write_all(request).await.map_err(|error| no_response(error.to_string()))?;
        send.finish().map_err(|error| no_response(error.to_string()))?;
        let response = receive.read_to_end(RESPONSE_BYTES_MAX).await;
        response.map(Bytes::from).map_err(|error| no_response(error.to_string()))
    };
    let late = |_elapsed| Err(no_response(format!("nothing came within {} s", TIMEOUT.as_secs())));
    timeout(TIMEOUT, exchange).await.unwrap_or_else(late)
}

fn client_config(target: &Target) -> Result<quinn::ClientConfig, rustls::Error> {
    let provider = Arc::new(ring::default_provider());
    let server = Server { provider: Arc::clone(&provider), judge: PeerVerifier::Below(target.clone()) };
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(server))
        .with_no_client_auth();
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.enable_sni = false;
    config.resumption = Resumption::disabled();
    let crypto = QuicClientConfig::try_from(config);
    Ok(quinn::ClientConfig::new(Arc::new(crypto.map_err(|error| rustls::Error::General(error.to_string()))?)))
}

/// Whether the other side of an accepted connection wants to join.
pub(crate) fn is_join(connection: &Connection) -> bool {
    let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    data.and_then(|data| data.protocol).is_some_and(|protocol| protocol == PROTOCOL)
}

/// Serves a joiner's connection until it ends. The error says why no response was delivered.
pub(crate) async fn serve(
    connection: Connection,
    taker: mpsc::Sender<JoinRequest>,
    arrival_max: Duration,
) -> Result<(), String> {
    let turn_away = |code: VarInt, why: String| {
        connection.close(code, why.as_bytes());
        Err(why)
    };
    let arrival = async {
        let (send, mut receive) = connection.accept_bi().await.map_err(|error| why_lost(&error))?;
        let request = receive.read_to_end(REQUEST_BYTES_MAX).await.map_err(|error| error.to_string())?;
        Ok((send, Bytes::from(request)))
    };
    let late = |_elapsed| Err("the request took too long".to_owned());
    let (mut send, request) = match timeout(arrival_max, arrival).await.unwrap_or_else(late) {
        Ok(arrived) => arrived,
        Err(why) => return turn_away(CLOSE_NO_HELLO, why),
    };
    let (response, answered) = oneshot::channel();
    let request = JoinRequest { from: connection.remote_address(), request, response };
    if taker.try_send(request).is_err() {
        return turn_away(CLOSE_BUSY, "too many want to join: try again in a moment".to_owned());
    }
    let response = tokio::select! {
        response = timeout(RESPONSE_TIME_MAX, answered) => response,
        lost = connection.closed() => return Err(why_lost(&lost)),
    };
    let Ok(Ok(response)) = response else {
        return turn_away(CLOSE_BUSY, "the request was not answered: try again".to_owned());
    };
    if response.len() > RESPONSE_BYTES_MAX {
        return turn_away(CLOSE_BUSY, "the answer is too long to be sent".to_owned());
    }
    let sent = async {
        send.write_chunk(response).await.map_err(|error| error.to_string())?;
        send.finish().map_err(|error| error.to_string())?;
        // Wait until the joiner has received everything.
        send.stopped().await.map(drop).map_err(|error| error.to_string())
    };
    let sent = timeout(arrival_max, sent).await.unwrap_or_else(|_elapsed| Err("the answer was not taken".to_owned()));
    connection.close(CLOSE_DONE, b"done");
    sent
}

/// Token bucket that limits the rate of joins.
#[derive(Debug)]
pub(crate) struct Pace {
    left: u32,
    since: Instant,
}

impl Pace {
    pub(crate) fn new(now: Instant) -> Self {
        Self { left: BURST, since: now }
    }

    /// Takes a token. Returns whether there was one.
    pub(crate) fn allows(&mut self, now: Instant) -> bool {
        let steps = now.saturating_duration_since(self.since).as_millis() / REFILL.as_millis();
        let steps = u32::try_from(steps).unwrap_or(u32::MAX);
        if steps > 0 {
            self.left = self.left.saturating_add(steps).min(BURST);
            self.since = now;
        }
        let allowed = self.left > 0;
        self.left = self.left.saturating_sub(1);
        allowed
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{BURST, Pace, REFILL};

    #[test]
    fn joins_begin_in_a_burst_and_then_one_by_one() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        assert_eq!((0..2 * BURST).filter(|_| pace.allows(start)).count(), usize::try_from(BURST).unwrap());
        assert!(!pace.allows(start + REFILL / 2));
        assert!(pace.allows(start + REFILL) && !pace.allows(start + REFILL));
        let later = start + Duration::from_secs(3600);
        assert_eq!((0..2 * BURST).filter(|_| pace.allows(later)).count(), usize::try_from(BURST).unwrap());
    }
}
