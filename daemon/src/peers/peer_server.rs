//! Streams that other daemons open to this one, each to its place by its lane.
//!
//! Who may open which is [`PeerAccess::may_open`]. Every stream is a task of one set, which shutdown ends; there are never more
//! than [`STREAMS_MAX`] of them, and never more than [`FORWARDED_MAX`] carried requests: above that a stream is refused or
//! answered with 503, so that a busy region slows others down and does not fall over.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{Carried, CarriedAnswer};
use hanse_api_http::limits::{CARRIED_HEAD_BYTES_MAX, REQUEST_BYTES_MAX};
use hanse_api_server::api::Api;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId};
use hanse_base::net::BoxFuture;
use hanse_base::pulse::Pulse;
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_sync::error::LinkError;
use hanse_sync::lane::Lane;
use hanse_sync::mesh::Incoming;
use hanse_sync::peer::PeerId;
use hanse_sync::session::{self, Beat, ChangeSource};
use hanse_sync::stream::{ReceiveHalf, SendHalf, Stream};
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::config::{Config, group_of};
use crate::peers::long_stream::{BUFFER_BYTES, Stalls};
use crate::peers::name_messages::{NAME_MESSAGE_BYTES_MAX, Question, encode_answer};
use crate::peers::name_reservation::reserve;
use crate::peers::peer_access::PeerAccess;
use crate::peers::tree_exchange::CopySource;
use crate::peers::tree_history::HistoryCheck;
use crate::process::watchdog::BEAT_EVERY;
use crate::replica::lineage;

/// Everything that other daemons can ask for.
pub(crate) struct PeerServer {
    /// Who we are.
    pub(crate) config: Arc<Config>,
    /// For Raft.
    pub(crate) group: Group,
    /// For carried requests.
    pub(crate) api: Arc<Api>,
    /// For tree sessions.
    pub(crate) source: Arc<dyn ChangeSource>,
    /// For tree sessions.
    pub(crate) history: Arc<HistoryCheck>,
    /// For names.
    pub(crate) home: Arc<dyn Home>,
    /// For names.
    pub(crate) clock: Arc<dyn Clock>,
    /// For status.
    pub(crate) questions: Arc<dyn Questions>,
    /// Places for requests that are forwarded here.
    pub(crate) admitted: Admitted,
}

/// Who answers other daemons on the status lane.
pub(crate) trait Questions: Send + Sync + 'static {
    /// The answer to a daemon, which may ask for as much as its access says.
    fn asked<'a>(&'a self, by: DaemonId, access: PeerAccess, request: &'a [u8]) -> BoxFuture<'a, Value>;
}

/// The streams that are served now. Clones are the same.
#[derive(Debug, Clone)]
pub(crate) struct Admitted {
    places: Arc<Semaphore>,
    stalls: Stalls,
    /// Beats while the loop of streams from other daemons lives.
    pub(crate) pulse: Pulse,
}

impl Default for Admitted {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(FORWARDED_MAX)), stalls: Stalls::default(), pulse: Pulse::default() }
    }
}

impl Admitted {
    /// How many requests that others have forwarded are at work.
    pub(crate) fn forwarded(&self) -> usize {
        FORWARDED_MAX - self.places.available_permits()
    }
}

impl PeerServer {
    /// Serves streams until `stop` changes; and then until none is left whose answer has not arrived, or for a while. What
    /// comes after that is given up unread, which its opener is told.
    pub(crate) async fn run(self: Arc<Self>, mut incoming: mpsc::Receiver<Incoming>, stop: watch::Receiver<bool>) {
        let mut streams = JoinSet::new();
        let late = async {
            ended(stop.clone()).await;
            sleep(ANSWER_MAX).await;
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
                    // Dropping the stream tells the other end at once.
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
        let Incoming { peer, lane, stream } = incoming;
        let access = PeerAccess::of(&peer, &self.config, &self.home.view(), &self.group);
        if !access.may_open(lane) {
            // Dropping the stream tells the other end at once.
            tracing::warn!(peer = %peer.daemon, region = %peer.region, ?lane, ?access, "a daemon may not ask for this");
            return;
        }
        let served = match lane {
            Lane::Raft => self.raft(stream).await,
            Lane::RaftUpload => self.raft_upload(stream).await,
            Lane::Carry => self.carried(&group_of(&peer.region), stream).await,
            Lane::Tree => self.tree(&peer, stream, stop).await,
            Lane::Names => self.name(stream).await,
            Lane::Status => self.status(access, stream).await,
        };
        if let Err(error) = served {
            tracing::debug!(peer = %peer.daemon, ?lane, %error, "a stream ended early");
        }
    }

    async fn raft(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(request) = stream.read_frame(usize::MAX).await? else { return Ok(()) };
        let answer = self.group.receive_call(stream.peer(), request).await;
        stream.answer(answer).await
    }

    async fn raft_upload(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(head) = stream.read_frame(usize::MAX).await? else { return Ok(()) };
        let from = stream.peer();
        let (mut send, receive) = stream.split();
        let (pump, body) = tokio::io::duplex(UPLOAD_BUFFER_BYTES);
        let mut upload = pin!(self.group.receive_upload(from, head, Box::new(body)));
        let answer = tokio::select! {
            biased;
            answer = &mut upload => answer,
            // When the body is through, or has broken off, the group says what came of it.
            () = pump_body(receive, pump) => upload.await,
        };
        let arrived = send.hung_up();
        send.write_frame(answer).await?;
        send.finish()?;
        arrived.await;
        Ok(())
    }

    async fn carried(&self, from: &GroupId, mut stream: Stream) -> Result<(), LinkError> {
        if self.api.is_closed() {
            // Unread: another daemon of this region is asked instead.
            stream.reset();
            return Ok(());
        }
        let read = async {
            let head = stream.read_frame(CARRIED_HEAD_BYTES_MAX).await?;
            let body = stream.read_frame(REQUEST_BYTES_MAX).await?;
            head.zip(body).ok_or(LinkError::Truncated)
        };
        let late = |_elapsed| LinkError::Lost { why: "the carried request did not arrive in time".to_owned() };
        let (head, body) = timeout(ARRIVAL_MAX, read).await.map_err(late)??;
        // The other end's wish to stop is seen on the sending half.
        let (send, receive) = stream.split();
        let mut hung_up = pin!(send.hung_up());
        tokio::select! {
            biased;
            () = &mut hung_up => return Ok(()),
            answered = self.answer_carried(from, &head, body, (send, receive)) => answered?,
        }
        // All of the answer has arrived, too, when this completes.
        hung_up.await;
        Ok(())
    }

    async fn answer_carried(
        &self,
        from: &GroupId,
        head: &[u8],
        body: Bytes,
        halves: (SendHalf, ReceiveHalf),
    ) -> Result<(), LinkError> {
        let answer = match (self.admitted.places.try_acquire(), Carried::decode(head, body)) {
            (Ok(_place), Ok(carried)) => {
                let answer = self.api.answer_carried(from, carried).await;
                return write_answer(answer, halves, &self.admitted.stalls).await;
            }
            (Err(_), _) => refusal(503, "too many requests are carried here"),
            (_, Err(error)) => {
                tracing::warn!(%error, "a carried request cannot be read");
                refusal(400, "the carried request cannot be read")
            }
        };
        write_answer(answer, halves, &self.admitted.stalls).await
    }

    /// Until one of both wants no more of it.
    async fn tree(&self, peer: &PeerId, stream: Stream, stop: watch::Receiver<bool>) -> Result<(), LinkError> {
        let open = |wanted: GroupId| self.open_source(peer, wanted);
        // The other region goes on with the successor, once it has this daemon's last roster.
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

    /// What a group may follow: the own documents, once its copy of them was looked at, if the own group was restored from
    /// a backup; and the copy of its own ones, if it was.
    async fn open_source(&self, peer: &PeerId, wanted: GroupId) -> Option<Arc<dyn ChangeSource>> {
        let (home, theirs) = (&self.home, group_of(&peer.region));
        if wanted == *home.group() {
            if home.view().must_learn_from(&theirs) {
                return None;
            }
            let cleared = self.history.clear(&theirs, peer.daemon).await;
            cleared
                .inspect_err(|why| tracing::debug!(group = %theirs, %why, "a copy of the tree may not follow yet"))
                .ok()?;
            return Some(Arc::clone(&self.source));
        }
        if wanted != theirs {
            return None;
        }
        // Everything that this group has merged, whichever replica is asked.
        let view = home.read().await.ok()?;
        Some(Arc::new(CopySource::new(&view, &wanted)))
    }

    async fn name(&self, mut stream: Stream) -> Result<(), LinkError> {
        let Some(frame) = stream.read_frame(NAME_MESSAGE_BYTES_MAX).await? else { return Ok(()) };
        let answer = match Question::decode(&frame) {
            Ok(question) => reserve(&self.home, &self.clock, question).await,
            Err(error) => Err(error.to_string()),
        };
        stream.answer(encode_answer(answer)).await
    }

    async fn status(&self, access: PeerAccess, mut stream: Stream) -> Result<(), LinkError> {
        let Some(request) = stream.read_frame(STATUS_REQUEST_BYTES_MAX).await? else { return Ok(()) };
        let answer = self.questions.asked(stream.peer(), access, &request).await;
        stream.answer(Bytes::from(answer.to_string())).await
    }
}

/// Completes when `stop` is set, or nobody is there any more who could.
async fn ended(mut stop: watch::Receiver<bool>) {
    drop(stop.wait_for(|stop| *stop).await);
}

/// Passes the body on until it ends. One that breaks off ends too early for the group, which then refuses it.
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

async fn write_answer(
    answer: CarriedAnswer,
    (mut send, receive): (SendHalf, ReceiveHalf),
    stalls: &Stalls,
) -> Result<(), LinkError> {
    let head = answer.encode_head().map_err(|error| LinkError::Lost { why: error.to_string() })?;
    send.write_frame(head).await?;
    let mut body = answer.body;
    if let Some(serve) = body.take_upgrade() {
        let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
        tokio::join!(serve(Box::new(theirs)), stalls.bridge(ours, &mut send, receive));
        return Ok(());
    }
    while let Some(frame) = body.frame().await {
        // A body that breaks off resets the stream: the reader must not take it for whole.
        let frame = frame.map_err(|error| LinkError::Lost { why: error.to_string() })?;
        if let Ok(chunk) = frame.into_data() {
            stalls.write(&mut send, chunk).await?;
        }
    }
    send.finish()
}

fn refusal(code: u16, message: &str) -> CarriedAnswer {
    let reason = if code == 503 { "ServiceUnavailable" } else { "BadRequest" };
    let status = serde_json::json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    });
    let mut headers = vec![("content-type".to_owned(), "application/json".to_owned())];
    if code == 503 {
        headers.push(("retry-after".to_owned(), "1".to_owned()));
    }
    CarriedAnswer { status: code, headers, body: Body::whole(Bytes::from(status.to_string())) }
}

/// How long a daemon that makes way serves a tree session.
const LAST_ROSTER: Duration = Duration::from_secs(2);
/// Streams of all peers at once. Above it a stream is reset: its opener tries elsewhere or later.
const STREAMS_MAX: usize = 32_768;
/// Forwarded requests of all peers at once, watches included. Above it: 503 with Retry-After.
const FORWARDED_MAX: usize = 16_384;
/// How long answers may take when the daemon stops. The group has ended by then, so nothing waits for anything but the way.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// From the opening of the stream until the whole request is there.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);
/// What is held between the link and the file of a snapshot that arrives.
const UPLOAD_BUFFER_BYTES: usize = 256 << 10;
const STATUS_REQUEST_BYTES_MAX: usize = 1024;
