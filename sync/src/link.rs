//! One QUIC connection to an authenticated peer.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hanse_base::id::DaemonId;
use quinn::{Connection, ConnectionError, RecvStream, SendStream, VarInt};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{MissedTickBehavior, interval, sleep_until, timeout};

use crate::error::LinkError;
use crate::limit::Limits;
use crate::log_limit::LogLimit;
use crate::mesh::Incoming;
use crate::peer::PeerId;
use crate::stream::{Stream, code};
use crate::stream_kind::StreamKind;

/// QUIC close codes, which tell the other end why a connection was closed.
pub(crate) const CLOSE_SHUT_DOWN: VarInt = VarInt::from_u32(1);
pub(crate) const CLOSE_REPLACED: VarInt = VarInt::from_u32(2);
pub(crate) const CLOSE_SILENT: VarInt = VarInt::from_u32(3);
pub(crate) const CLOSE_BUSY: VarInt = VarInt::from_u32(4);
pub(crate) const CLOSE_NO_HELLO: VarInt = VarInt::from_u32(5);
pub(crate) const CLOSE_NOT_A_MEMBER: VarInt = VarInt::from_u32(6);
pub(crate) const CLOSE_EXPIRED: VarInt = VarInt::from_u32(7);
pub(crate) const CLOSE_NOT_PROVED: VarInt = VarInt::from_u32(8);
pub(crate) const CLOSE_DONE: VarInt = VarInt::from_u32(9);

const EXPIRED: &str = "a certificate has expired";
/// Timeout for a new stream's first byte, which gives its kind.
const KIND_TIMEOUT: Duration = Duration::from_secs(1);
const SILENCE_STEPS: u32 = 5;
const WHY_CHARACTERS_MAX: usize = 200;
/// A link is replaced when a quarter of its lifetime is left, but at most this long before it expires.
const RENEW_BEFORE_MAX: Duration = Duration::from_secs(600);
/// Minimum age of a link before it is replaced, however soon it expires.
const RENEW_AFTER_MIN: Duration = Duration::from_secs(1);

static REFUSED: LogLimit = LogLimit::new(Duration::from_secs(1));

/// An established connection and its metadata.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) connection: Connection,
    /// Whether this side dialed.
    pub(crate) dialed: bool,
    /// The incarnation from the peer's hello.
    pub(crate) incarnation: u64,
    pub(crate) since: Instant,
    /// The earliest expiry of both sides' certificates. The link is closed then.
    pub(crate) expires: Instant,
}

/// The reason why there is no link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DownReason {
    /// A description that fits one log line.
    pub(crate) text: Arc<str>,
    /// Whether the peer rejected us as not being a member of the federation.
    pub(crate) not_a_member: bool,
}

impl DownReason {
    pub(crate) fn new(text: impl Into<Arc<str>>) -> Self {
        Self { text: text.into(), not_a_member: false }
    }
}

impl fmt::Display for DownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<&ConnectionError> for DownReason {
    fn from(error: &ConnectionError) -> Self {
        let code = if let ConnectionError::ApplicationClosed(close) = error { Some(close.error_code) } else { None };
        Self { text: why_lost(error).into(), not_a_member: code == Some(CLOSE_NOT_A_MEMBER) }
    }
}

/// State shared by the tasks of all links.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) incoming: mpsc::Sender<Incoming>,
}

impl Link {
    /// Opens a stream without sending anything on it.
    pub(crate) async fn open(
        &self,
        daemon: DaemonId,
        stream_kind: StreamKind,
        limits: &Limits,
    ) -> Result<Stream, LinkError> {
        match timeout(limits.open_timeout, self.connection.open_bi()).await {
            Ok(Ok((send, receive))) => {
                // Fails only on a stream that has ended.
                send.set_priority(stream_kind.priority()).unwrap_or_default();
                Ok(Stream::new(daemon, limits.frame_bytes_max, send, receive))
            }
            Ok(Err(lost)) => Err(LinkError::Unreachable { daemon, why: why_lost(&lost) }),
            Err(_elapsed) => Err(LinkError::Refused { daemon, why: "it allows no more streams at once" }),
        }
    }

    pub(crate) fn close(&self, code: VarInt, why: &str) {
        self.connection.close(code, why.as_bytes());
    }

    /// The time at which to replace this link. Usually the side that dialed does it: the other side waits until half as
    /// much time is left.
    pub(crate) fn renew_at(&self) -> Instant {
        let life = self.expires.saturating_duration_since(self.since);
        let before = (life / 4).min(RENEW_BEFORE_MAX);
        let before = if self.dialed { before } else { before / 2 };
        (self.since + RENEW_AFTER_MIN).max(self.since + (life - before))
    }

    /// Passes the peer's streams to the application until the connection ends, at the latest when a certificate
    /// expires. Returns the reason for the end.
    pub(crate) async fn serve(self: Arc<Self>, peer: PeerId, shared: Arc<Shared>) -> DownReason {
        let mut forwarded = 0_u64;
        let mut hand_on = |stream_kind, send, receive| {
            forwarded += u64::from(stream_kind == Some(StreamKind::Forward.to_wire()));
            if forwarded == u64::from(shared.limits.streams_max / 2) {
                self.connection.set_max_concurrent_bi_streams(shared.limits.forwarded_streams_max.into());
            }
            shared.hand_on(&peer, stream_kind, send, receive);
        };
        let mut without_kind = FuturesUnordered::new();
        let mut silence = Silence::default();
        let mut ticks = interval(shared.limits.silence_max / SILENCE_STEPS);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                accepted = self.connection.accept_bi() => match accepted {
                    Ok((send, mut receive)) => match kind_byte(&mut receive).now_or_never() {
                        Some(stream_kind) => hand_on(stream_kind, send, receive),
                        // Bounded by the peer's stream limit, which QUIC enforces.
                        None => without_kind.push(late_kind(send, receive)),
                    },
                    Err(lost) => return DownReason::from(&lost),
                },
                Some((stream_kind, send, receive)) = without_kind.next() => hand_on(stream_kind, send, receive),
                _ = ticks.tick() => if silence.lasts(self.connection.stats().udp_rx.datagrams) {
                    let why = format!("nothing heard for {} ms", shared.limits.silence_max.as_millis());
                    self.close(CLOSE_SILENT, &why);
                    return DownReason::new(why);
                },
                () = sleep_until(self.expires.into()) => {
                    self.close(CLOSE_EXPIRED, EXPIRED);
                    return DownReason::new(EXPIRED);
                }
            }
        }
    }
}

/// Describes why a connection was lost, in one log line.
pub(crate) fn why_lost(error: &ConnectionError) -> String {
    let why = match error {
        ConnectionError::ApplicationClosed(close) => {
            format!("closed by the peer: {}", String::from_utf8_lossy(&close.reason))
        }
        ConnectionError::TimedOut => "nothing heard within the idle timeout".to_owned(),
        ConnectionError::Reset => "the peer was restarted".to_owned(),
        ConnectionError::LocallyClosed => "closed by this daemon".to_owned(),
        other => other.to_string(),
    };
    // The reason is untrusted text from the peer.
    why.escape_debug().take(WHY_CHARACTERS_MAX).collect()
}

async fn kind_byte(receive: &mut RecvStream) -> Option<u8> {
    let mut byte = [0];
    matches!(receive.read(&mut byte).await, Ok(Some(1))).then_some(byte[0])
}

async fn late_kind(send: SendStream, mut receive: RecvStream) -> (Option<u8>, SendStream, RecvStream) {
    let stream_kind = timeout(KIND_TIMEOUT, kind_byte(&mut receive)).await.unwrap_or(None);
    (stream_kind, send, receive)
}

impl Shared {
    /// Gives the stream to the application, or refuses it: never waits, never queues beyond the limit.
    fn hand_on(&self, peer: &PeerId, stream_kind: Option<u8>, send: SendStream, receive: RecvStream) {
        // The peer hung up before it sent the stream kind.
        let Some(byte) = stream_kind else { return refuse(send, receive, code::DROPPED) };
        let Some(stream_kind) = StreamKind::from_wire(byte) else {
            log_refusal(peer, byte, "unknown lane");
            return refuse(send, receive, code::UNKNOWN_KIND);
        };
        let permit = match self.incoming.try_reserve() {
            Ok(permit) => permit,
            Err(TrySendError::Full(())) => {
                log_refusal(peer, byte, "too many streams are waiting");
                return refuse(send, receive, code::BUSY);
            }
            // The application has dropped the receiver: it is shutting down.
            Err(TrySendError::Closed(())) => return refuse(send, receive, code::BUSY),
        };
        // Fails only on a stream that has ended.
        send.set_priority(stream_kind.priority()).unwrap_or_default();
        let stream = Stream::new(peer.daemon, self.limits.frame_bytes_max, send, receive).unread();
        permit.send(Incoming { peer: peer.clone(), stream_kind, stream });
    }
}

fn refuse(mut send: SendStream, mut receive: RecvStream, code: u32) {
    // Both fail only on a stream that has ended.
    send.reset(VarInt::from_u32(code)).unwrap_or_default();
    receive.stop(VarInt::from_u32(code)).unwrap_or_default();
}

fn log_refusal(peer: &PeerId, stream_kind: u8, why: &str) {
    if let Some(held_back) = REFUSED.pass() {
        tracing::warn!(peer = %peer.daemon, region = %peer.region, stream_kind, held_back, "a stream was refused: {why}");
    }
}

/// Counts consecutive ticks in which no datagram arrived.
#[derive(Debug, Default)]
struct Silence {
    heard: u64,
    steps: u32,
}

impl Silence {
    fn lasts(&mut self, heard: u64) -> bool {
        self.steps = if heard == self.heard { self.steps + 1 } else { 0 };
        self.heard = heard;
        self.steps >= SILENCE_STEPS
    }
}

#[cfg(test)]
mod tests {
    use super::{SILENCE_STEPS, Silence};

    #[test]
    fn only_silence_in_every_step_counts() {
        let mut silence = Silence::default();
        assert!(!silence.lasts(1));
        assert!((1..SILENCE_STEPS).all(|_| !silence.lasts(1)));
        assert!(!silence.lasts(2), "heard in the last step");
        assert!((1..SILENCE_STEPS).all(|_| !silence.lasts(2)));
        assert!(silence.lasts(2));
    }
}
