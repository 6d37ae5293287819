//! The limits of the API server in one place, each with the behaviour at the limit.

use std::time::Duration;

use hanse_store::budget::Limits;

/// The limits that the platform's owner sets for workspaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkspaceLimits {
    /// Maximum age at which the copy of another region's access rules is used while that region is unreachable. Above
    /// it: 503.
    pub copy_age_max: Duration,
    /// Whether the users and issuers in the copy of `root` stay valid beyond that age.
    pub users_outlast_copy: bool,
    /// Maximum bytes of that copy, unless the daemon's memory allows less. Above it, the copy omits the objects of
    /// tenants who publish much.
    pub copy_bytes_max: u64,
    /// Maximum objects in one logical cluster, excluding events; 0 is unlimited. At the limit, creates get 403.
    pub objects_max: u64,
    /// Maximum total bytes of their JSON; 0 is unlimited. At the limit, writes that add bytes get 403.
    pub bytes_max: u64,
    /// The budgets of a subtree whose Workspace sets none. At a budget, writes that add to its use get 403.
    pub budgets: Limits,
}

impl Default for WorkspaceLimits {
    fn default() -> Self {
        Self {
            copy_age_max: Duration::from_secs(24 * 3600),
            users_outlast_copy: false,
            copy_bytes_max: 512 << 20,
            objects_max: 1_000_000,
            bytes_max: 2 << 30,
            budgets: Limits::default(),
        }
    }
}

/// The limits of one listener.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// Connections. At the limit idle ones are closed.
    pub max: usize,
    /// Reserved extra connections, on which all requests except health probes and administrators' get 503. Beyond
    /// these, clients wait in the kernel's accept queue.
    pub reserved: usize,
    /// The idle timeout. An idle connection is shut down gracefully, as by kube-apiserver (`IdleTimeout` in
    /// `pkg/server/secure_serving.go`), and closed forcibly after the same time again.
    pub idle: Duration,
    /// The idle timeout while the listener is at its limit, and the lifetime of a reserved connection.
    pub crowded: Duration,
    /// The write timeout: a connection is closed if its peer accepts none of the pending bytes for this long.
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

    /// These limits, lowered to one connection for each 512 KiB of a memory limit.
    #[must_use]
    pub fn within_memory(self, limit: Option<u64>) -> Self {
        let places = limit.and_then(|limit| usize::try_from(limit >> 19).ok()).unwrap_or(usize::MAX).max(64);
        Self { max: self.max.min(places), reserved: self.reserved.min(places / 8), ..self }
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

/// The TCP keepalive time and probe interval.
pub const KEEPALIVE: Duration = Duration::from_secs(30);
/// Maximum requests in flight, excluding watches. Above it: 429 with Retry-After.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 4_096;
/// Extra permits, reserved for health probes and administrators.
pub const REQUESTS_RESERVED: usize = 512;
/// Watches open at once. Above it: 429 with Retry-After.
pub const WATCHES_MAX: usize = 65_536;
/// Streams of one HTTP/2 connection. Above it the client waits.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 250;
/// The request line and all headers of a request, as in Go's net/http (`DefaultMaxHeaderBytes` and its slack). Above it:
/// 431.
pub const HEADER_BYTES_MAX: u32 = (1 << 20) + 4_096;
/// The header names of one request; over HTTP/1.1, and to a mounted cluster, its header lines. Above it: 431. With more
/// than 6,553 names, an [`http::HeaderMap`] can be made to panic by names that collide.
pub const HEADERS_MAX: usize = 6_400;
/// The send buffer of one HTTP/2 stream. A client that does not read is sent no more.
pub const STREAM_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// The receive window of an HTTP/2 connection, at least and at most. Between them it follows the memory limit.
pub const RECEIVE_WINDOW_BYTES: (u32, u32) = (128 * 1024, 1024 * 1024);
/// The body of a request. Above it: 413.
pub const REQUEST_BYTES_MAX: usize = 3 * 1024 * 1024;
/// Maximum bytes drained from an oversized body, so that its sender gets to read the 413. Above it: as for the next
/// limit.
pub(crate) const TOO_LARGE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Maximum bytes drained from any other unread body, so that the connection can be reused. Go's net/http reads as much
/// (`maxPostHandlerReadBytes`). Above it, the response is sent at once and an HTTP/1.1 connection is closed.
pub(crate) const UNREAD_BYTES_MAX: usize = 256 * 1024;
/// One stored object. Above it: 413.
pub const OBJECT_BYTES_MAX: usize = 1_572_864;

/// The timeout of a TLS handshake. After it, the connection is dropped.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the headers of an HTTP/1 request. After it, the connection is closed. hyper also counts an idle
/// connection's wait for the next request, so this is not shorter than clients' idle timeouts.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(90);
/// The timeout of a request other than a watch. After it: 504. The parameter `timeout` can lower it.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for draining an unread body. After it: as above [`UNREAD_BYTES_MAX`].
pub(crate) const UNREAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for which a closing connection drains data that the client is still sending. Closing earlier would reset
/// the connection, and the client could lose a response that it has not read yet.
pub const CLOSING_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for a read that waits for a revision that the replica has not reached. After it: 504 with the cause.
pub const REVISION_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for waiting until the local region has merged a write that this daemon forwarded.
pub const MERGE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a request waits for a moving workspace to arrive. After it: 503.
pub const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The most requests that wait for moving workspaces at a time. Beyond it: 503.
pub const HELD_MAX: usize = 4_096;
/// The most times that a request is forwarded while it follows a moving workspace. After it: 503.
pub const HOPS_MAX: usize = 6;
/// The time that shutdown waits for requests in flight before it aborts them.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between HTTP/2 pings on a connection.
pub const PING_INTERVAL: Duration = Duration::from_secs(30);
/// The timeout of a ping. After it, the connection is closed.
pub const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between bookmarks of a watch.
pub const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// A watch without `timeoutSeconds` ends after one to two times this duration, to spread clients' reconnects.
pub const WATCH_TIMEOUT: Duration = Duration::from_secs(1_800);
/// The wait after a failed accept (out of file descriptors), so that it does not spin.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Capacity of the cache of compiled CRDs, by key and revision. Evicted entries are rebuilt on their next use.
pub const CRDS_CACHED: usize = 32_768;
/// Capacity of the caches of discovery documents, by logical cluster and by distinct set of CRDs. Evicted entries are
/// rebuilt on their next use.
pub const CATALOGUES_CACHED: usize = 4_096;

/// The segments of a list are joined into chunks of this size.
pub const BODY_CHUNK_BYTES: usize = 64 * 1024;
/// Objects that one transaction of a deletecollection removes.
pub const DELETE_BATCH_MAX: usize = 256;
/// Maximum attempts for a generated name, a CRD creation or a workspace move that conflicts with concurrent writes.
/// After it: 409.
pub const ATTEMPTS_MAX: usize = 8;
/// The header frame of a forwarded request or its response. A byte of a header that is not UTF-8 takes three.
pub const FORWARDED_HEADER_BYTES_MAX: usize = 4 << 20;
/// The total size of one response's warnings. As upstream, those beyond 4 KiB are dropped.
pub(crate) const WARNING_BYTES_MAX: usize = 4 * 1024;

/// A request id supplied by the client. A longer one is replaced.
pub const AUDIT_ID_BYTES_MAX: usize = 64;
/// A request that takes longer, and is no watch, is logged at `info`.
pub const SLOW_REQUEST: Duration = Duration::from_secs(1);
/// Request log lines per second above the level `debug`. Further ones are only counted.
pub const LINES_PER_SECOND_MAX: u64 = 20;
/// The interval at which the accept loop signals that it is alive.
pub const PULSE_INTERVAL: Duration = Duration::from_secs(2);
