//! Serves the streams that other daemons open to this one, and dispatches each by its kind.
//!
//! [`PeerAccess::may_open`] authorizes each stream. Every stream is a task of one set, which shutdown ends. At most
//! [`STREAMS_MAX`] streams and [`FORWARDED_MAX`] forwarded requests run at once. Beyond that a stream is reset or gets
//! a 503, so that a busy region applies backpressure instead of collapsing.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_http::limits::{FORWARDED_HEADER_BYTES_MAX, REQUEST_BYTES_MAX};
use hanse_api_server::api::Api;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId};
use hanse_base::net::BoxFuture;
use hanse_base::pulse::Pulse;
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_sync::error::LinkError;
use hanse_sync::mesh::Incoming;
use hanse_sync::peer::PeerId;
use hanse_sync::session::{self, Beat, ChangeSource};
use hanse_sync::stream::{ReceiveHalf, SendHalf, Stream};
use hanse_sync::stream_kind::StreamKind;
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::config::{Config, group_of};
use crate::peers::fence::Fence;
use crate::peers::long_stream::{BUFFER_BYTES, Stalls};
use crate::peers::name_messages::{NAME_MESSAGE_BYTES_MAX, ReserveRequest, encode_response};
use crate::peers::name_reservation::reserve;
use crate::peers::peer_access::PeerAccess;
use crate::peers::tree_exchange::CopySource;
use crate::peers::tree_history::HistoryCheck;
use crate::process::watchdog::BEAT_EVERY;
use crate::replica::lineage;

/// The handlers of all requests from other daemons.
pub(crate) struct PeerServer {
    /// This daemon's configuration.
    pub(crate) config: Arc<Config>,
    /// For Raft.
    pub(crate) group: Group,
    /// For forwarded requests.
    pub(crate) api: Arc<Api>,
    /// For tree sessions.
    pub(crate) source: Arc<dyn ChangeSource>,
    /// For tree sessions.
    pub(crate) history: Arc<HistoryCheck>,
    /// For name reservations.
    pub(crate) home: Arc<dyn Home>,
    /// For name reservations.
    pub(crate) clock: Arc<dyn Clock>,
    /// For status.
    pub(crate) questions: Arc<dyn StatusHandler>,
    /// For notices, and to refuse the daemons that they fence.
    pub(crate) fence: Arc<Fence>,
    /// The concurrency limit of requests that are forwarded here.
    pub(crate) admitted: OpenStreams,
}

/// Handles other daemons' requests on status streams.
pub(crate) trait StatusHandler: Send + Sync + 'static {
    /// Responds to a daemon's request, within the limits of its `access`.
    fn asked<'a>(&'a self, by: DaemonId, access: PeerAccess, request: &'a [u8]) -> BoxFuture<'a, Value>;
}

/// Tracks the streams being served. Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct OpenStreams {
    places: Arc<Semaphore>,
    stalls: Stalls,
    /// The heartbeat of the loop that accepts streams from other daemons.
    pub(crate) pulse: Pulse,
}

impl Default for OpenStreams {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(FORWARDED_MAX)), stalls: Stalls::default(), pulse: Pulse::default() }
    }
}

impl OpenStreams {
    /// The number of forwarded requests in flight.
    pub(crate) fn forwarded(&self) -> usize {
        FORWARDED_MAX - self.places.available_permits()
    }
}

impl PeerServer {
    /// Serves streams until `stop` is set, and then until all responses have been delivered or a timeout passes.
    /// Streams that arrive later are dropped unread, which their opener sees.
    pub(crate) async fn run(self: Arc<Self>, mut incoming: mpsc::Receiver<Incoming>, stop: watch::Receiver<bool>) {
        let mut streams = JoinSet::new();
        let late = async {
            ended(stop.clone()).await;
            sleep(RESPONSE_MAX).await;
        };
        let mut late = pin!(late);
        loop {
            self.admitted.pulse.beat();
            let stopping = *stop.borrow();
            if stopping && streams.is_empty() {
                return;
            }
            tokio::select! {
                () = &mut late => break,
                () = ended(stop.clone()), if !stopping => {}
                () = sleep(BEAT_EVERY) => {}
                Some(ended) = streams.join_next() => {
                    if let Err(error) = ended {
                        tracing::error!(%error, "a stream's task failed");
                    }
                }
                arrived = incoming.recv() => match arrived {
                    // The reset notifies the peer at once.
                    Some(arrived) if streams.len() >= STREAMS_MAX => arrived.stream.reset(),
                    Some(arrived) => {
                        let (server, stop) = (Arc::clone(&self), stop.clone());
                        streams.spawn(async move { server.serve(arrived, stop).await });
                    }
                    None => break,
                },
            }
        }
        tracing::info!(streams = streams.len(), "streams of other daemons are left without an answer");
        streams.shutdown().await;
    }

    async fn serve(&self, incoming: Incoming, stop: watch::Receiver<bool>) {
        let Incoming { peer, stream_kind, stream } = incoming;
        if stream_kind != StreamKind::Status && self.fence.fences(&peer) {
            // Reset unread, so that the sender knows that nothing was done.
            return stream.reset();
        }
        let access = PeerAccess::of(&peer, &self.config, &self.home.read_local(), &self.group);
        if !access.may_open(stream_kind) {
            // Dropping the stream notifies the peer at once.
            tracing::warn!(peer = %peer.daemon, region = %peer.region, ?stream_kind, ?access, "a daemon may not ask for this");
            return;
        }
        let served = match stream_kind {
            StreamKind::Raft => self.raft(stream).await,
            StreamKind::RaftUpload => self.raft_upload(stream).await,
            StreamKind::Forward => self.forwarded(&group_of(&peer.region), stream).await,
            StreamKind::Tree => self.tree(&peer, stream, stop).await,
            StreamKind::Names => self.name(stream).await,
            StreamKind::Status => self.status(&peer, access, stream).await,
        };
        if let Err(error) = served {
            tracing::debug!(peer = %peer.daemon, ?stream_kind, %error, "a stream ended early");
        }
    }

    async fn raft(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(request) = stream.read_frame(usize::MAX).await? else { return Ok(()) };
        let response = self.group.receive_call(stream.peer(), request).await;
        stream.respond(response).await
    }

    async fn raft_upload(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(head) = stream.read_frame(usize::MAX).await? else { return Ok(()) };
        let from = stream.peer();
        let (mut send, receive) = stream.split();
        let (pump, body) = tokio::io::duplex(UPLOAD_BUFFER_BYTES);
        let mut upload = pin!(self.group.receive_upload(from, head, Box::new(body)));
        let response = tokio::select! {
            biased;
            response = &mut upload => response,
            // Once the body is complete or has broken off, the group reports the result.
            () = pump_body(receive, pump) => upload.await,
        };
        let arrived = send.hung_up();
        send.write_frame(response).await?;
        send.finish()?;
        arrived.await;
        Ok(())
    }

    async fn forwarded(&self, from: &GroupId, mut stream: Stream) -> Result<(), LinkError> {
        if self.api.is_closed() {
            // Reset unread, so that the sender tries another daemon of this region.
            stream.reset();
            return Ok(());
        }
        let read = async {
            let head = stream.read_frame(FORWARDED_HEADER_BYTES_MAX).await?;
            let body = stream.read_frame(REQUEST_BYTES_MAX).await?;
            head.zip(body).ok_or(LinkError::Truncated)
        };
        let late = |_elapsed| LinkError::Lost { why: "the carried request did not arrive in time".to_owned() };
        let (head, body) = timeout(ARRIVAL_MAX, read).await.map_err(late)??;
        // The peer's cancellation shows on the sending half.
        let (send, receive) = stream.split();
        let mut hung_up = pin!(send.hung_up());
        tokio::select! {
            biased;
            () = &mut hung_up => return Ok(()),
            answered = self.serve_forwarded(from, &head, body, (send, receive)) => answered?,
        }
        // When this completes, the peer has also received the whole response.
        hung_up.await;
        Ok(())
    }

    async fn serve_forwarded(
        &self,
        from: &GroupId,
        head: &[u8],
        body: Bytes,
        halves: (SendHalf, ReceiveHalf),
    ) -> Result<(), LinkError> {
        let response = match (self.admitted.places.try_acquire(), ForwardedRequest::decode(head, body)) {
            (Ok(_place), Ok(forwarded)) => {
                let response = self.api.serve_forwarded(from, forwarded).await;
                return write_response(response, halves, &self.admitted.stalls).await;
            }
            (Err(_), _) => refusal(503, "too many requests are carried here"),
            (_, Err(error)) => {
                tracing::warn!(%error, "a carried request cannot be read");
                refusal(400, "the carried request cannot be read")
            }
        };
        write_response(response, halves, &self.admitted.stalls).await
    }

    /// Serves a tree session until either side ends it.
    async fn tree(&self, peer: &PeerId, stream: Stream, stop: watch::Receiver<bool>) -> Result<(), LinkError> {
        let open = |desired: GroupId| self.open_source(peer, desired);
        // The other region continues with the successor lineage, once it has this daemon's last roster.
        let replaced = async {
            lineage::succeeded(&self.config, &self.group).await;
            sleep(LAST_ROSTER).await;
        };
        tokio::select! {
            () = ended(stop) => {}
            () = replaced => {}
            Err(ended) = session::serve(stream, Beat::default(), open) => {
                tracing::debug!(%ended, "a tree session that this daemon served has ended");
            }
        }
        Ok(())
    }

    /// Opens the source that another group may pull from. It gets this group's documents only after its copy of them
    /// has been checked, which after a restore from a backup includes learning from that copy. It gets the local copy
    /// of any other group's documents: of its own after a restore, and of a group that it has never reached.
    async fn open_source(&self, peer: &PeerId, desired: GroupId) -> Option<Arc<dyn ChangeSource>> {
        let (home, theirs) = (&self.home, group_of(&peer.region));
        if desired == *home.group() {
            if home.read_local().must_learn_from(&theirs) {
                return None;
            }
            let cleared = self.history.clear(&theirs, peer.daemon).await;
            cleared
                .inspect_err(|why| tracing::debug!(group = %theirs, %why, "a copy of the tree may not follow yet"))
                .ok()?;
            return Some(Arc::clone(&self.source));
        }
        // A linearizable read contains everything that this group has merged, whichever replica serves it.
        let view = home.read_linearizable().await.ok()?;
        Some(Arc::new(CopySource::new(&view, &desired)))
    }

    async fn name(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(frame) = stream.read_frame(NAME_MESSAGE_BYTES_MAX).await? else { return Ok(()) };
        let response = match ReserveRequest::decode(&frame) {
            Ok(question) => reserve(&self.home, &self.clock, question).await,
            Err(error) => Err(error.to_string()),
        };
        stream.respond(encode_response(response)).await
    }

    async fn status(&self, peer: &PeerId, access: PeerAccess, mut stream: Stream) -> Result<(), LinkError> {
        let Some(request) = stream.read_frame(STATUS_REQUEST_BYTES_MAX).await? else { return Ok(()) };
        let response = match serde_json::from_slice(&request) {
            Ok(exchange) => serde_json::json!(self.fence.respond(Some(peer), exchange).await),
            Err(_other) => self.questions.asked(peer.daemon, access, &request).await,
        };
        stream.respond(Bytes::from(response.to_string())).await
    }
}

/// Completes when `stop` is set or its sender is dropped.
async fn ended(mut stop: watch::Receiver<bool>) {
    drop(stop.wait_for(|stop| *stop).await);
}

/// Copies the body until it ends. The group sees a body that breaks off as truncated, and rejects it.
async fn pump_body(mut receive: ReceiveHalf, mut pump: tokio::io::DuplexStream) {
    loop {
        match receive.read_chunk().await {
            Ok(Some(chunk)) => {
                if pump.write_all(&chunk).await.is_err() {
                    return;
                }
            }
            Ok(None) => return,
            Err(error) => {
                tracing::debug!(%error, "an upload broke off");
                return;
            }
        }
    }
}

async fn write_response(
    response: ForwardedResponse,
    (mut send, receive): (SendHalf, ReceiveHalf),
    stalls: &Stalls,
) -> Result<(), LinkError> {
    let head = response.encode_head().map_err(|error| LinkError::Lost { why: error.to_string() })?;
    send.write_frame(head).await?;
    let mut body = response.body;
    if let Some(serve) = body.take_upgrade() {
        let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
        tokio::join!(serve(Box::new(theirs)), stalls.bridge(ours, &mut send, receive));
        return Ok(());
    }
    while let Some(frame) = body.frame().await {
        // A body that breaks off resets the stream, so that the reader does not take it for complete.
        let frame = frame.map_err(|error| LinkError::Lost { why: error.to_string() })?;
        if let Ok(chunk) = frame.into_data() {
            stalls.write(&mut send, chunk).await?;
        }
    }
    send.finish()
}

fn refusal(code: u16, message: &str) -> ForwardedResponse {
    let reason = if code == 503 { "ServiceUnavailable" } else { "BadRequest" };
    let status = serde_json::json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    });
    let mut headers = vec![("content-type".to_owned(), "application/json".to_owned())];
    if code == 503 {
        headers.push(("retry-after".to_owned(), "1".to_owned()));
    }
    ForwardedResponse { status: code, headers, body: Body::whole(Bytes::from(status.to_string())) }
}

/// How long a daemon whose lineage has been replaced still serves a tree session.
const LAST_ROSTER: Duration = Duration::from_secs(2);
/// Limit on concurrent streams of all peers. Beyond it a stream is reset, and its opener retries elsewhere or later.
const STREAMS_MAX: usize = 32_768;
/// Limit on concurrent forwarded requests of all peers, watches included. Beyond it the response is 503 with
/// Retry-After.
const FORWARDED_MAX: usize = 16_384;
/// How long shutdown waits for responses. The group has stopped by then, so they wait only for the network.
const RESPONSE_MAX: Duration = Duration::from_secs(1);
/// Timeout from the opening of a stream until the whole request has arrived.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);
/// Size of the buffer between the link and the file of an incoming snapshot.
const UPLOAD_BUFFER_BYTES: usize = 256 << 10;
/// A notice with its seal has about 3 KiB.
const STATUS_REQUEST_BYTES_MAX: usize = 64 << 10;
