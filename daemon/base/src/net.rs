//! The trait for the network, as Raft sees it: calls and uploads to a daemon by id. `sync` implements them over QUIC,
//! the simulation over a queue.

use std::future::Future;
use std::io::Read;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;

use crate::id::DaemonId;

/// A future that may move between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The reason why a call got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetError {
    /// No link to the daemon: nothing was sent, so the call can be retried elsewhere.
    #[error("daemon {daemon} is out of reach: {why}")]
    Unreachable {
        /// The daemon that was called.
        daemon: DaemonId,
        /// The transport's error message.
        why: String,
    },
    /// The request may have arrived: its outcome is unknown.
    #[error("no answer from daemon {daemon}: {why}")]
    NoResponse {
        /// The daemon that was called.
        daemon: DaemonId,
        /// The transport's error message.
        why: String,
    },
}

/// Transports Raft's messages between daemons.
pub trait Net: Send + Sync + 'static {
    /// Sends a request and waits for its response, for at most `timeout`.
    ///
    /// # Errors
    /// A [`NetError`]: the request was not sent, or its outcome is unknown.
    fn call(&self, to: DaemonId, request: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, NetError>>;

    /// Like [`Net::call`], for a request that may take long to cross the link. The call goes on while the request makes
    /// progress, and `timeout` counts from its arrival. Other calls to the daemon overtake it.
    ///
    /// # Errors
    /// As [`Net::call`].
    fn call_large(&self, to: DaemonId, request: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, NetError>> {
        self.call(to, request, timeout)
    }

    /// The transport's smoothed round trip to a daemon, which includes the queues on the way. `None` if it has none.
    fn round_trip(&self, _to: DaemonId) -> Option<Duration> {
        None
    }

    /// Sends a header, then streams `body` in chunks with back pressure, and waits for the response. `timeout` is the
    /// longest time without progress.
    ///
    /// # Errors
    /// A [`NetError`]: the upload was not sent, or its outcome is unknown.
    fn upload(
        &self,
        to: DaemonId,
        head: Bytes,
        body: Box<dyn Read + Send>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, NetError>>;
}
