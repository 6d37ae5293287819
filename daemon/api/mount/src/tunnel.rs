//! The connections from one agent process to this daemon. Each request has its own data connection, so TCP flow control
//! stalls one stream without affecting the others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hanse_tunnel::control::{Ended, converse};
use hanse_tunnel::headers::{HEAD_BYTES_MAX, HEADERS_MAX, passing};
use hanse_tunnel::message::{Dial, IDLE_MAX, Report};
use hanse_tunnel::request_target::RequestTarget;
use hanse_tunnel::short_reads::ShortReads;
use hanse_tunnel::splice::splice;
use http::StatusCode;
use http::header::UPGRADE;
use http_body::Body as _;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::sync::{Mutex, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout};

use hanse_api_http::body::{Body, BodyError, Duplex, Response};

/// The maximum number of idle data connections. Further ones are closed.
const IDLE_CONNECTIONS_MAX: usize = 256;
/// With fewer idle connections, the tunnel asks the agent for another, so that a request rarely waits for a handshake.
const SPARE_CONNECTIONS: usize = 2;
/// The number of times that a request asks for a connection, and the timeout of each attempt.
const DIALS_MAX: usize = 4;
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

type Connection = SendRequest<Full<Bytes>>;

/// The state of the control connection.
#[derive(Debug, Clone)]
pub(super) enum Link {
    Up(Arc<Report>),
    /// The tunnel accepts no requests. Streams continue, because the agent may reconnect in a moment.
    Down,
    /// All streams end.
    Gone,
}

/// The reason that a request got no response.
pub enum SendError {
    /// The request did not reach the cluster, so a retry is safe.
    NotSent,
    /// The cluster may have received the request.
    NoResponse,
}

/// The connections of one agent process to this daemon: its control connection and a pool of data connections.
pub struct Tunnel {
    pub(super) instance: String,
    pub(super) link: watch::Sender<Link>,
    /// Counts the control connections. Only the newest one controls the tunnel.
    pub(super) generation: watch::Sender<u64>,
    /// One permit for each data connection still to be requested from the agent.
    desired: Semaphore,
    returned: mpsc::Sender<(Connection, Instant)>,
    idle: Mutex<mpsc::Receiver<(Connection, Instant)>>,
}

impl Tunnel {
    pub(super) fn new(instance: String) -> Self {
        let (returned, idle) = mpsc::channel(IDLE_CONNECTIONS_MAX);
        let (link, generation) = (watch::Sender::new(Link::Down), watch::Sender::new(0));
        Self { instance, link, generation, desired: Semaphore::new(0), returned, idle: Mutex::new(idle) }
    }

    /// Serves a control connection. The tunnel is up from the first report on.
    pub(super) async fn control(&self, connection: Box<dyn Duplex>) -> Ended {
        let dials = stream::unfold((), |()| async {
            self.desired.acquire().await.ok()?.forget();
            Some((Dial { connections: 1 + self.desired.forget_permits(IDLE_CONNECTIONS_MAX) }, ()))
        });
        converse(connection, dials, |report| drop(self.link.send_replace(Link::Up(Arc::new(report))))).await
    }

    /// Stops accepting requests and closes the idle connections.
    pub(super) async fn set_down(&self) {
        self.link.send_replace(Link::Down);
        let mut idle = self.idle.lock().await;
        while idle.try_recv().is_ok() {}
    }

    /// The upgrade body that serves a new data connection.
    pub fn data(self: Arc<Self>) -> Body {
        let gone = self.gone();
        let serve = |connection| async move {
            let mut builder = http1::Builder::new();
            builder.max_buf_size(HEAD_BYTES_MAX as usize).max_headers(HEADERS_MAX);
            let Ok((sender, driver)) = builder.handshake(TokioIo::new(ShortReads(connection))).await else { return };
            self.give_back(sender);
            drop(driver.with_upgrades().await);
        };
        Body::upgrade(serve).until(gone)
    }

    pub(super) fn report(&self) -> Option<Arc<Report>> {
        if let Link::Up(report) = &*self.link.borrow() { Some(Arc::clone(report)) } else { None }
    }

    /// Completes when the control connection is lost.
    pub fn lost(&self) -> impl Future<Output = ()> + use<> {
        self.until(|link| !matches!(link, Link::Up(_)))
    }

    fn gone(&self) -> impl Future<Output = ()> + use<> {
        self.until(|link| matches!(link, Link::Gone))
    }

    fn until(&self, reached: fn(&Link) -> bool) -> impl Future<Output = ()> + use<> {
        let mut link = self.link.subscribe();
        async move { drop(link.wait_for(reached).await) }
    }

    /// Sends a request to the agent. `given_up` cancels the wait for the response headers.
    pub async fn send(
        self: &Arc<Self>,
        mut request: http::Request<Full<Bytes>>,
        given_up: impl Future<Output = ()>,
    ) -> Result<Response, SendError> {
        let mut connection = tokio::select! {
            connection = self.take() => connection.ok_or(SendError::NotSent)?,
            () = self.lost() => return Err(SendError::NotSent),
        };
        RequestTarget::into_header(&mut request);
        let upgrades = request.headers().contains_key(UPGRADE);
        let mut response = tokio::select! {
            response = connection.try_send_request(request) => {
                response.map_err(|mut error| error.take_message().map_or(SendError::NoResponse, |_| SendError::NotSent))?
            }
            () = given_up => return Err(SendError::NoResponse),
        };
        *response.headers_mut() = passing(response.headers());
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response.map(|body| self.body(body, connection)));
        }
        let agent = hyper::upgrade::on(&mut response).await.ok().filter(|_| upgrades).ok_or(SendError::NoResponse)?;
        Ok(response.map(|_| Body::upgrade(|client| splice(client, TokioIo::new(agent))).until(self.gone())))
    }

    async fn take(&self) -> Option<Connection> {
        let usable = async {
            let mut idle = self.idle.lock().await;
            loop {
                let (mut connection, since) = idle.recv().await?;
                if since.elapsed() < IDLE_MAX && connection.ready().await.is_ok() {
                    return Some(connection);
                }
                self.desired.add_permits(usize::from(idle.len() < SPARE_CONNECTIONS));
            }
        };
        let mut usable = std::pin::pin!(usable);
        for _ in 0..DIALS_MAX {
            let is_scarce = !self.idle.try_lock().is_ok_and(|idle| idle.len() > SPARE_CONNECTIONS);
            self.desired.add_permits(usize::from(is_scarce));
            if let Ok(connection) = timeout(DIAL_TIMEOUT, &mut usable).await {
                return connection;
            }
        }
        None
    }

    fn give_back(&self, connection: Connection) {
        if self.report().is_some() {
            drop(self.returned.try_send((connection, Instant::now())));
        }
    }

    /// Streams the response body, and returns the connection to the pool with the last byte: a server that knows the
    /// length does not poll for the end.
    fn body(self: &Arc<Self>, body: Incoming, connection: Connection) -> Body {
        if body.is_end_stream() {
            self.give_back(connection);
            return Body::empty();
        }
        let chunks = stream::unfold(Some((Arc::clone(self), body, connection)), |state| async {
            let (tunnel, mut body, connection) = state?;
            let chunk = match body.frame().await.transpose() {
                Ok(frame) => frame.map(|frame| Ok(frame.into_data().unwrap_or_default())),
                Err(error) => return Some((Err(BodyError(error.to_string())), None)),
            };
            if chunk.is_none() || body.is_end_stream() {
                tunnel.give_back(connection);
                return Some((chunk?, None));
            }
            Some((chunk?, Some((tunnel, body, connection))))
        });
        Body::stream(chunks.fuse())
    }
}
