//! The mesh: a link to every peer, and streams on them. Peers and our own identity can change while it runs.

use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use hanse_base::id::{DaemonId, is_segment};
use hanse_base::random::{Random, SystemRandom};
use quinn::{Endpoint, TokioRuntime};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::acceptor::Acceptor;
use crate::directory::{self, Directory, Handle, KnownPeer, PeerTarget};
use crate::error::{LinkError, MeshError};
use crate::identity::Identity;
use crate::join::{JOINS_MAX, JoinRequest};
use crate::limit::Limits;
use crate::link::{CLOSE_SHUT_DOWN, Link, Shared};
use crate::peer::{Guests, Peer, PeerId};
use crate::peer_connection::{PeerConnection, SupervisorHandle, View};
use crate::stream::Stream;
use crate::stream_kind::{Class, StreamKind};
use crate::tls::Tls;

/// Maximum number of accepted links that wait for their supervisor.
const ACCEPTED_LINKS_MAX: usize = 4;
/// Maximum time that a shutdown waits for the close to reach the peers.
const GOODBYE_MAX: Duration = Duration::from_secs(1);

/// The configuration of a mesh.
#[derive(Debug, Clone)]
pub struct MeshConfig {
    /// Name of the federation; all certificates carry it.
    pub federation: String,
    /// This daemon. Others dial its address; the mesh does not use it.
    pub me: Peer,
    /// The initial peers, without guests: see [`Mesh::set_peers`].
    pub peers: Vec<Peer>,
    /// Our initial keys and the federation's roots: see [`Mesh::set_identity`].
    pub identity: Identity,
    /// The listen address of our QUIC socket.
    pub listen: SocketAddr,
    /// Limits of queues, windows and waits.
    pub limits: Limits,
}

/// A stream that a peer has opened.
#[derive(Debug)]
pub struct Incoming {
    /// The peer that opened the stream, as authenticated by its certificate.
    pub peer: PeerId,
    /// The stream kind.
    pub stream_kind: StreamKind,
    /// The stream, positioned after its kind byte.
    pub stream: Stream,
}

/// The links to one peer.
#[derive(Debug, Clone)]
pub struct LinkStatus {
    /// The peer.
    pub peer: Peer,
    /// The control link, which Raft, the tree and name reservations use. It shows whether the peer is reachable.
    pub state: LinkState,
    /// The bulk link, which forwarded requests and uploads use.
    pub bulk: LinkState,
    /// Bytes received on the current links, including all protocol overhead.
    pub bytes_in: u64,
    /// Bytes sent on the current links, including all protocol overhead.
    pub bytes_out: u64,
}

/// The state of the connection to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkState {
    /// A link is established.
    Connected {
        /// The round trip time measured last.
        rtt: Duration,
        /// The time at which the link was established.
        since: Instant,
    },
    /// The first dial since the start, or since the last link was lost, is under way.
    Dialing,
    /// The last dial failed. The mesh redials automatically.
    Down {
        /// Why the last dial failed.
        why: String,
        /// Whether it failed because the peer does not know us as a member of the federation (any more).
        not_a_member: bool,
        /// When the first dial failed.
        since: Instant,
    },
}

/// A handle to the mesh. Cheap to clone; all clones are the same mesh, which ends with [`Mesh::shutdown`] or with the
/// last clone.
#[derive(Debug, Clone)]
pub struct Mesh {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    federation: String,
    me: PeerId,
    address: SocketAddr,
    /// Drawn at startup, and sent in hellos.
    incarnation: u64,
    shared: Arc<Shared>,
    directory: Arc<Directory>,
    tls: watch::Sender<Arc<Tls>>,
    joins: watch::Sender<Option<mpsc::Sender<JoinRequest>>>,
    stop: watch::Sender<bool>,
    tasks: tokio::sync::Mutex<JoinSet<()>>,
    endpoint: Mutex<Option<Endpoint>>,
}

impl Mesh {
    /// Opens the socket, begins to dial all peers, and returns the queue of streams that peers open. Streams beyond
    /// [`Limits::incoming_streams_max`] in the queue are refused.
    ///
    /// # Errors
    /// The configuration contradicts itself, our keys cannot be used, or the socket cannot be opened.
    pub async fn start(config: MeshConfig) -> Result<(Self, mpsc::Receiver<Incoming>), MeshError> {
        let listen_error = |source| MeshError::Listen { address: config.listen.to_string(), source };
        let socket = tokio::net::UdpSocket::bind(config.listen).await.map_err(listen_error)?;
        let socket = socket.into_std().map_err(listen_error)?;
        Self::start_on(config, socket)
    }

    /// As [`Mesh::start`], on a socket that is open already; `config.listen` is not used. Must be called within a Tokio
    /// runtime.
    ///
    /// # Errors
    /// The configuration contradicts itself, our keys cannot be used, or the socket cannot be used.
    pub fn start_on(config: MeshConfig, socket: UdpSocket) -> Result<(Self, mpsc::Receiver<Incoming>), MeshError> {
        check(&config)?;
        directory::check(config.me.daemon, &config.peers)?;
        let MeshConfig { federation, me, peers, identity, listen, limits } = config;
        let tls = Tls::new(&federation, &me.id(), &identity, &limits)?;
        let listen_error = |source| MeshError::Listen { address: listen.to_string(), source };
        let server = tls.accepting().as_ref().clone();
        let endpoint = Endpoint::new(tls.endpoint_config(), Some(server), socket, Arc::new(TokioRuntime));
        let endpoint = endpoint.map_err(listen_error)?;
        let address = endpoint.local_addr().map_err(listen_error)?;

        let (incoming, streams) = mpsc::channel(limits.incoming_streams_max);
        let inner = Inner {
            federation,
            me: me.id(),
            address,
            incarnation: SystemRandom.number(),
            shared: Arc::new(Shared { limits: limits.clone(), incoming }),
            directory: Arc::new(Directory::new(me.id())),
            tls: watch::Sender::new(Arc::new(tls)),
            joins: watch::Sender::new(None),
            stop: watch::Sender::new(false),
            tasks: tokio::sync::Mutex::default(),
            endpoint: Mutex::new(Some(endpoint.clone())),
        };
        tracing::info!(%address, daemon = %me.daemon, region = %me.region, peers = peers.len(), "mesh listens");
        let inner = Arc::new(inner);
        // The acceptor is one of the mesh's own tasks, and must not keep the mesh alive.
        let connections = Arc::downgrade(&inner);
        let acceptor = Acceptor {
            endpoint,
            tls: inner.tls.subscribe(),
            limits,
            incarnation: inner.incarnation,
            directory: Arc::clone(&inner.directory),
            make_connections: Box::new(move |peer| connections.upgrade()?.start_connections(peer)),
            joins: inner.joins.subscribe(),
        };
        if let Ok(mut tasks) = inner.tasks.try_lock() {
            tasks.spawn(acceptor.run(inner.stop.subscribe()));
        }
        let mesh = Self { inner };
        mesh.set_peers(peers, Guests::Nobody)?;
        Ok((mesh, streams))
    }

    /// Replaces the peer list. New peers are dialed. The links of peers that left are closed at once, with a reason
    /// that they see, and their connections are rejected from then on. A peer whose address changed is dialed there,
    /// and its old link stays in use until the new one is established. A peer whose region changed counts as another
    /// peer.
    ///
    /// Guests are authenticated daemons of our own region that connect without being listed. A guest is accepted only
    /// while there are fewer than 255 peers and guests together. It is dialed back at its source address, which is also
    /// its listen address. It stays a guest until it is listed, in `peers` or as removed in `guests`. A peer that is no
    /// longer listed stays as a guest if `guests` allows it.
    ///
    /// When this returns, [`Mesh::open`] and [`Mesh::links`] know the new peers and no others. After a shutdown it does
    /// nothing. Must be called within a Tokio runtime.
    ///
    /// Closing a peer's links tells the peer that it is not a member. A daemon that was itself removed must therefore
    /// keep its peer list: the peers notify it, and it must not notify them.
    ///
    /// # Errors
    /// A daemon is listed twice, the list includes this daemon, or it has more than 255 entries. Nothing is changed
    /// then.
    pub fn set_peers(&self, peers: Vec<Peer>, guests: Guests) -> Result<(), MeshError> {
        let inner = &self.inner;
        inner.directory.set(peers, guests, |peer| inner.start_connections(peer))
    }

    /// Replaces our certificate and the trusted roots for new connections. Established links continue, and are replaced
    /// without interruption before one of their certificates expires.
    ///
    /// # Errors
    /// The identity is that of another daemon, or cannot be used. Nothing is changed then.
    pub fn set_identity(&self, identity: &Identity) -> Result<(), MeshError> {
        let inner = &self.inner;
        let tls = Tls::new(&inner.federation, &inner.me, identity, &inner.shared.limits)?;
        inner.tls.send_replace(Arc::new(tls));
        Ok(())
    }

    /// The earliest expiry time of our certificates.
    #[must_use]
    pub fn certificate_end(&self) -> SystemTime {
        self.inner.tls.borrow().end()
    }

    /// Returns a new receiver of join requests, which replaces any earlier one. Without a receiver, requests are
    /// rejected. At most [`JOINS_MAX`] are queued.
    #[must_use]
    pub fn take_joins(&self) -> mpsc::Receiver<JoinRequest> {
        let (taker, requests) = mpsc::channel(JOINS_MAX);
        self.inner.joins.send_replace(Some(taker));
        requests
    }

    /// Our own id.
    #[must_use]
    pub fn me(&self) -> DaemonId {
        self.inner.me.daemon
    }

    /// The socket's listen address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.inner.address
    }

    /// The limits in effect.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.inner.shared.limits
    }

    /// Opens a stream. Waits for a dial that is under way, at most [`Limits::dial_timeout`] or so; after a failed dial
    /// it fails at once, while dialing goes on in the background.
    ///
    /// # Errors
    /// The peer is unknown, out of reach or has too many streams; nothing was sent.
    pub async fn open(&self, to: DaemonId, stream_kind: StreamKind) -> Result<Stream, LinkError> {
        let (mut send, receive) = self.bare_stream(to, stream_kind).await?.split();
        let unreachable = |error: LinkError| LinkError::Unreachable { daemon: to, why: error.to_string() };
        send.write_kind(stream_kind).await.map_err(unreachable)?;
        Ok(Stream::join(send, receive))
    }

    /// Sends one frame on a stream of its own and waits for one frame back, for at most `timeout` in all.
    ///
    /// # Errors
    /// The stream cannot be opened, the request is too long, or no response arrives. [`LinkError::nothing_done`] tells
    /// whether the peer can have processed the request.
    pub async fn call(
        &self,
        to: DaemonId,
        stream_kind: StreamKind,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, LinkError> {
        let mut sent = false;
        let exchange = async {
            let (mut send, mut receive) = self.bare_stream(to, stream_kind).await?.split();
            let bytes_max = self.inner.shared.limits.frame_bytes_max;
            if request.len() > bytes_max {
                return Err(LinkError::FrameTooLarge { bytes: request.len(), bytes_max });
            }
            sent = true;
            let response = async {
                send.write_kind_and_frame(stream_kind, request).await?;
                send.finish()?;
                let response = receive.read_frame(bytes_max).await?;
                receive.settle();
                response.ok_or(LinkError::Truncated)
            };
            response.await.map_err(|error| error.after_sending(to))
        };
        let outcome = tokio::time::timeout(timeout, exchange).await;
        outcome.unwrap_or_else(|_elapsed| {
            let why = format!("nothing came within {} ms", timeout.as_millis());
            Err(if sent {
                LinkError::NoResponse { daemon: to, why }
            } else {
                LinkError::Unreachable { daemon: to, why }
            })
        })
    }

    /// The smoothed round trip of the control link to a peer; `None` while there is no link.
    #[must_use]
    pub fn round_trip(&self, to: DaemonId) -> Option<Duration> {
        match &*self.inner.directory.view(to, Class::Control)?.borrow() {
            View::Up { newest, .. } => Some(newest.connection.rtt()),
            View::Dialing | View::Down { .. } => None,
        }
    }

    /// The links to all peers, in the order of their ids.
    #[must_use]
    pub fn links(&self) -> Vec<LinkStatus> {
        self.inner.directory.map(status)
    }

    /// Closes all links with a reason, waits until they are closed, and ends all tasks. Streams that are still held
    /// fail from then on. Idempotent.
    pub async fn shutdown(&self) {
        self.inner.stop.send_replace(true);
        let mut tasks = self.inner.tasks.lock().await;
        while tasks.join_next().await.is_some() {}
        let endpoint = self.inner.endpoint.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(endpoint) = endpoint {
            endpoint.close(CLOSE_SHUT_DOWN, b"shutting down");
            // A peer that is gone never acknowledges the close, so bound the wait.
            timeout(GOODBYE_MAX, endpoint.wait_idle()).await.unwrap_or_default();
        }
    }

    /// Opens a stream without sending anything on it.
    async fn bare_stream(&self, to: DaemonId, stream_kind: StreamKind) -> Result<Stream, LinkError> {
        let view = self.inner.directory.view(to, stream_kind.class());
        let mut view = view.ok_or(LinkError::UnknownPeer(to))?;
        let limits = &self.inner.shared.limits;
        let (newest, other) = self.link(to, &mut view).await?;
        let opened = match (newest.open(to, stream_kind, limits).await, other) {
            (Err(LinkError::Unreachable { .. }), Some(other)) => other.open(to, stream_kind, limits).await,
            (opened, _) => opened,
        };
        if !matches!(opened, Err(LinkError::Unreachable { .. })) {
            return opened;
        }
        // The links have just ended and their supervisor is about to notice. Wait for its next state.
        timeout(limits.dial_timeout, view.changed()).await.unwrap_or(Ok(())).map_err(|_ended| self.inner.ended(to))?;
        let (newest, _) = self.link(to, &mut view).await?;
        newest.open(to, stream_kind, limits).await
    }

    /// The established links, newest first. Waits for a dial that is in progress.
    async fn link(
        &self,
        to: DaemonId,
        view: &mut watch::Receiver<View>,
    ) -> Result<(Arc<Link>, Option<Arc<Link>>), LinkError> {
        let limits = &self.inner.shared.limits;
        let seen = view.borrow_and_update().clone();
        let seen = if matches!(seen, View::Dialing) {
            let limit = limits.dial_timeout + limits.dial_courtesy * 2;
            match timeout(limit, view.wait_for(|view| !matches!(view, View::Dialing))).await {
                Ok(Ok(seen)) => seen.clone(),
                Ok(Err(_ended)) => return Err(self.inner.ended(to)),
                Err(_elapsed) => View::Dialing,
            }
        } else {
            seen
        };
        match seen {
            View::Up { newest, other } => Ok((newest, other)),
            View::Down { why, .. } if why.not_a_member => {
                Err(LinkError::NotAMember { daemon: to, why: why.to_string() })
            }
            View::Down { why, .. } => Err(LinkError::Unreachable { daemon: to, why: why.to_string() }),
            View::Dialing => Err(LinkError::Unreachable { daemon: to, why: "the dial takes too long".to_owned() }),
        }
    }
}

impl Inner {
    /// Supervisors for a new peer; none once the mesh is being shut down.
    fn start_connections(&self, peer: &Peer) -> Option<[Handle; 2]> {
        let endpoint = self.endpoint.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        // Only a shutdown holds this lock for long: supervisors are started one at a time, under the directory's lock.
        let mut tasks = self.tasks.try_lock().ok()?;
        if *self.stop.borrow() {
            return None;
        }
        while tasks.try_join_next().is_some() {}
        let limits = &self.shared.limits;
        let courtesy = if self.me.daemon < peer.daemon { Duration::ZERO } else { limits.dial_courtesy };
        let reached = watch::Sender::new(());
        Some([Class::Control, Class::Bulk].map(|class| {
            let (accepted, links) = mpsc::channel(ACCEPTED_LINKS_MAX);
            let (view, seen) = watch::channel(View::Dialing);
            let (peer_target, steered) = watch::channel(PeerTarget::To(peer.address));
            let connection = PeerConnection {
                peer: peer.id(),
                class,
                incarnation: self.incarnation,
                endpoint: endpoint.clone(),
                courtesy,
                reached: reached.clone(),
                shared: Arc::clone(&self.shared),
            };
            let inside = SupervisorHandle { accepted: links, peer_target: steered, tls: self.tls.subscribe(), view };
            tasks.spawn(connection.run(inside, self.stop.subscribe()));
            Handle { view: seen, accepted, peer_target }
        }))
    }

    /// The error for a daemon whose supervisor has ended.
    fn ended(&self, daemon: DaemonId) -> LinkError {
        if *self.stop.borrow() { LinkError::ShutDown } else { LinkError::UnknownPeer(daemon) }
    }
}

fn status(known: &KnownPeer) -> LinkStatus {
    let (mut bytes_in, mut bytes_out) = (0, 0);
    let mut state = |class| match &*known.handle(class).view.borrow() {
        View::Up { newest, other } => {
            for link in std::iter::once(newest).chain(other) {
                let stats = link.connection.stats();
                bytes_in += stats.udp_rx.bytes;
                bytes_out += stats.udp_tx.bytes;
            }
            LinkState::Connected { rtt: newest.connection.rtt(), since: newest.since }
        }
        View::Dialing => LinkState::Dialing,
        View::Down { why, since } => {
            LinkState::Down { why: why.to_string(), not_a_member: why.not_a_member, since: *since }
        }
    };
    let (control, bulk) = (state(Class::Control), state(Class::Bulk));
    LinkStatus { peer: known.peer.clone(), state: control, bulk, bytes_in, bytes_out }
}

fn check(config: &MeshConfig) -> Result<(), MeshError> {
    let limits = &config.limits;
    let rules = [
        (is_segment(&config.federation), "the federation's name must be lower case letters, digits and '-'"),
        (limits.incoming_streams_max > 0 && limits.half_open_max > 0 && limits.streams_max > 0, "a limit is zero"),
        (limits.frame_bytes_max <= u32::MAX as usize, "frames are at most 4 GiB long"),
        (!(limits.silence_max / 5).is_zero(), "the longest silence is zero"),
        (limits.keep_alive < limits.silence_max, "links must be kept alive more often than silence is noticed"),
    ];
    rules.into_iter().try_for_each(|(holds, rule)| if holds { Ok(()) } else { Err(MeshError::Config(rule)) })
}
