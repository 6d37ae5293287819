//! Every limit of the mesh, by name.

use std::time::Duration;

/// Limits of queues, windows and waits. [`Limits::default`] suits regions up to a few hundred milliseconds apart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Streams that a peer may have open on one link. A further one waits at the opener, for at most `open_timeout`.
    pub streams_max: u32,
    /// Replaces `streams_max` once a link has served many forwarded requests. QUIC reserves memory for each stream that
    /// it allows.
    pub forwarded_streams_max: u32,
    /// Bytes of one stream that may be under way or unread. A sender beyond it waits.
    pub stream_window_bytes: u32,
    /// Bytes of all streams of one link that may be under way or unread. Senders beyond it wait.
    pub link_window_bytes: u32,
    /// Bytes of one link that we hold until the peer has acknowledged them. Senders beyond it wait.
    pub send_window_bytes: u32,
    /// The longest frame written, and read where the reader names no smaller limit.
    pub frame_bytes_max: usize,
    /// Streams from peers that wait for the application to take them. A further one is refused.
    pub incoming_streams_max: usize,
    /// Incoming connections that are not yet authenticated. A further one is refused.
    pub half_open_max: usize,
    /// Timeout from the first packet of a dial until the peer's hello arrives.
    pub dial_timeout: Duration,
    /// Timeout from the first packet of an incoming connection until it is a link.
    pub handshake_timeout: Duration,
    /// Timeout of the wait for a free stream.
    pub open_timeout: Duration,
    /// Interval of keep-alive packets on an idle link.
    pub keep_alive: Duration,
    /// A link that receives nothing for this long is closed. Silence is counted in five ticks, so that a pause of our
    /// own process is not mistaken for the peer's silence.
    pub silence_max: Duration,
    /// QUIC's own idle timeout: the backstop behind `silence_max`.
    pub idle_timeout: Duration,
    /// Pause after the first failed dial; doubles with each further one.
    pub redial_min: Duration,
    /// The longest pause between two dials. Jitter shortens each pause by up to a half.
    pub redial_max: Duration,
    /// Grace period for the streams of a link that a newer one has replaced. Streams still open after it are cut off.
    pub drain_max: Duration,
    /// Extra delay before the daemon with the higher id dials, so that usually only one of a pair dials.
    pub dial_courtesy: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            streams_max: 1024,
            forwarded_streams_max: 16_384,
            stream_window_bytes: 1 << 20,
            link_window_bytes: 512 << 20,
            send_window_bytes: 8 << 20,
            frame_bytes_max: 16 << 20,
            incoming_streams_max: 1024,
            half_open_max: 64,
            dial_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(2),
            open_timeout: Duration::from_secs(1),
            keep_alive: Duration::from_millis(500),
            silence_max: Duration::from_millis(1500),
            idle_timeout: Duration::from_secs(3),
            redial_min: Duration::from_millis(100),
            redial_max: Duration::from_secs(1),
            drain_max: Duration::from_secs(60),
            dial_courtesy: Duration::from_millis(50),
        }
    }
}
