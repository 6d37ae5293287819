//! The limits of the API server, in one place, each with what happens when it is reached.

use std::time::Duration;

/// The limits that the platform's owner sets for workspaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkspaceLimits {
    /// For how long the copy of another region's access rules decides while that region is out of reach. After it: 503.
    pub copy_age_max: Duration,
    /// The bytes of that copy. Above it the copy leaves large objects out.
    pub copy_bytes_max: u64,
    /// Objects of one logical cluster, events apart; 0 for any number. At the limit creations get 403.
    pub objects_max: u64,
    /// The bytes of their JSON; 0 for any number. At the limit writes that add to them get 403.
    pub bytes_max: u64,
}

impl Default for WorkspaceLimits {
    fn default() -> Self {
        Self {
            copy_age_max: Duration::from_secs(24 * 3600),
            copy_bytes_max: 512 << 20,
            objects_max: 1_000_000,
            bytes_max: 2 << 30,
        }
    }
}

/// The limits of one listener.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// Connections. At the limit idle ones are closed.
    pub max: usize,
    /// Further ones, on which all but health probes and administrators get 503. Above them clients wait in the kernel's queue.
    pub reserved: usize,
    /// A connection without a request for this long is asked to close, as by kube-apiserver (`IdleTimeout` in
    /// `pkg/server/secure_serving.go`), and cut after as long again.
    pub idle: Duration,
    /// The same while the listener is at its limit, and the life of a reserved connection.
    pub crowded: Duration,
    /// A connection ends when its peer has taken no byte for this long, though there are some to send.
    pub stalled: Duration,
}

impl ConnectionLimits {
    /// The default limits, lowered so that connections leave a quarter of a process's file descriptors to everything else.
    #[must_use]
    pub fn within(descriptors: Option<u64>) -> Self {
        let (default, all) =
            (Self::default(), descriptors.and_then(|all| usize::try_from(all).ok()).unwrap_or(usize::MAX));
        let places = (all / 4 * 3).max(2);
        let reserved = default.reserved.min(places.div_ceil(8));
        Self { max: default.max.min(places - reserved), reserved, ..default }
    }
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max: 16_384,
            reserved: 512,
            idle: Duration::from_secs(90),
            crowded: Duration::from_secs(2),
            stalled: Duration::from_secs(300),
        }
    }
}

/// Before and between TCP's probes of a silent peer.
pub const KEEPALIVE: Duration = Duration::from_secs(30);
/// Requests at work at once, watches apart. Above it: 429 with Retry-After.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 4_096;
/// Further places, for health probes and administrators.
pub const REQUESTS_RESERVED: usize = 512;
/// Watches open at once. Above it: 429 with Retry-After.
pub const WATCHES_MAX: usize = 65_536;
/// Streams of one HTTP/2 connection. Above it the client waits.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 250;
/// All headers of a request: long tokens fit, and 1,000 impersonated groups. Above it: 431.
pub const HEADER_BYTES_MAX: u32 = 128 * 1024;
/// Headers of one request: each impersonated group is one. Above it: 431.
pub const HEADERS_MAX: usize = 2_048;
/// What is buffered for one HTTP/2 stream; a reader that does not read is not sent more.
pub const STREAM_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// The body of a request. Above it: 413.
pub const REQUEST_BYTES_MAX: usize = 3 * 1024 * 1024;
/// What is read, and dropped, of a body that is too large, so that its sender comes to read the 413. Above it: as below.
pub(crate) const TOO_LARGE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// What is read, and dropped, of any other body that an answer did not need, so that the connection can go on; Go's net/http reads
/// as much (`maxPostHandlerReadBytes`). Above it the answer leaves at once, and ends a connection of HTTP/1.1.
pub(crate) const UNREAD_BYTES_MAX: usize = 256 * 1024;
/// One stored object. Above it: 413.
pub const OBJECT_BYTES_MAX: usize = 1_572_864;
/// The path and query of a request. Above it: 414.
pub const TARGET_BYTES_MAX: usize = 16 * 1024;

/// A TLS handshake that is not done by then is dropped.
pub const HANDSHAKE_PATIENCE: Duration = Duration::from_secs(10);
/// Headers of an HTTP/1 request that are not there by then: the connection is closed. hyper counts an idle connection's
/// wait for the next request, too, so this is not shorter than clients keep connections.
pub const HEADER_PATIENCE: Duration = Duration::from_secs(90);
/// A request that is no watch and has no answer by then: 504. The parameter `timeout` makes it less.
pub const REQUEST_PATIENCE: Duration = Duration::from_secs(60);
/// How long an answer waits for a body that it did not need. After it: as above [`UNREAD_BYTES_MAX`].
pub(crate) const UNREAD_PATIENCE: Duration = Duration::from_secs(2);
/// How long a connection that the server ends takes, and drops, what its client is still sending. Closed before, it would be
/// reset, and the client could lose an answer that it has not read yet.
pub const CLOSING_PATIENCE: Duration = Duration::from_millis(500);
/// How long a read waits for a revision that the replica has not reached. After it: 504 with the cause.
pub const REVISION_PATIENCE: Duration = Duration::from_secs(3);
/// How long a daemon waits until its own region has merged what it has carried elsewhere.
pub const MERGE_PATIENCE: Duration = Duration::from_secs(2);
/// How long a stop waits for requests in flight before it cuts them.
pub const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(10);
/// Between two HTTP/2 pings on a connection.
pub const PING_INTERVAL: Duration = Duration::from_secs(30);
/// A ping that is not answered by then ends the connection.
pub const PING_PATIENCE: Duration = Duration::from_secs(20);
/// Between two bookmarks of a watch.
pub const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// A watch without `timeoutSeconds` ends after this and up to twice this, so that clients spread over time.
pub const WATCH_PATIENCE: Duration = Duration::from_secs(1_800);
/// The wait after a failed accept (out of file descriptors), so that it does not spin.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Definitions of custom resources whose compiled form is kept at hand, by key and revision. Above it those that were not used
/// lately are made again when they are.
pub const DEFINITIONS_CACHED: usize = 32_768;
/// Logical clusters, and distinct sets of definitions, whose discovery documents are kept at hand. As above.
pub const CATALOGUES_CACHED: usize = 4_096;

/// Pieces of a list are joined to chunks of this size.
pub const BODY_CHUNK_BYTES: usize = 64 * 1024;
/// Objects that one transaction of a deletecollection removes.
pub const DELETE_BATCH_MAX: usize = 256;
/// How often a generated name, the creation of a definition or the move of a workspace is tried when others come between. After it: 409.
pub const ATTEMPTS_MAX: usize = 8;
/// Headers and parts of a carried request.
pub const CARRIED_HEAD_BYTES_MAX: usize = 256 * 1024;
/// Warnings of one answer; upstream drops those above 4 KiB in sum, so does this.
pub(crate) const WARNING_BYTES_MAX: usize = 4 * 1024;

/// An id of a request that comes from outside. A longer one is replaced.
pub const AUDIT_ID_BYTES_MAX: usize = 64;
/// A request that takes longer, and is no watch, is logged at `info`.
pub const SLOW_REQUEST: Duration = Duration::from_secs(1);
/// Lines above `debug` about requests. Above it they are only counted.
pub const LINES_PER_SECOND_MAX: u64 = 20;
/// A loop that waits for connections shows this often that it lives.
pub const PULSE_INTERVAL: Duration = Duration::from_secs(2);
