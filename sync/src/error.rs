//! Errors of links and of the mesh, and whether the caller may retry.

use std::io;

use hanse_base::id::DaemonId;
use hanse_base::net::NetError;

use crate::identity::IdentityError;

/// Why an operation on a link or a stream failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// No such peer is configured. Nothing was sent.
    #[error("daemon {0} is not a configured peer")]
    UnknownPeer(DaemonId),
    /// There is no link to the peer. Nothing was sent.
    #[error("daemon {daemon} is out of reach: {why}")]
    Unreachable {
        /// The peer.
        daemon: DaemonId,
        /// The transport's error message.
        why: String,
    },
    /// The peer rejects us: we were removed from the federation, or it does not know us yet. Nothing was sent.
    #[error("daemon {daemon} does not know us as a member of the federation: {why}")]
    NotAMember {
        /// The peer.
        daemon: DaemonId,
        /// The peer's reason.
        why: String,
    },
    /// The peer rejected the stream, because it is overloaded or does not know the stream kind. It did nothing.
    #[error("daemon {daemon} did not take the stream: {why}")]
    Refused {
        /// The peer.
        daemon: DaemonId,
        /// Its reason.
        why: &'static str,
    },
    /// The request was sent, wholly or in part, and no response came: its outcome is unknown.
    #[error("no answer from daemon {daemon}: {why}")]
    NoResponse {
        /// The peer.
        daemon: DaemonId,
        /// The transport's error message.
        why: String,
    },
    /// A frame is longer than allowed. When writing, nothing of it was sent.
    #[error("a frame of {bytes} bytes is longer than the {bytes_max} allowed")]
    FrameTooLarge {
        /// Its length.
        bytes: usize,
        /// The longest allowed.
        bytes_max: usize,
    },
    /// The other end finished the stream within a frame.
    #[error("the stream ended within a frame")]
    Truncated,
    /// The other end reset or stopped the stream.
    #[error("the other end hung up (code {code})")]
    HungUp {
        /// See [`crate::stream::code`].
        code: u64,
    },
    /// The link under the stream is gone.
    #[error("the link was lost: {why}")]
    Lost {
        /// The transport's error message.
        why: String,
    },
    /// This side has already finished or reset the stream.
    #[error("the stream was ended on this side")]
    Closed,
    /// The mesh is being shut down. Nothing was sent.
    #[error("the mesh is shut down")]
    ShutDown,
}

impl LinkError {
    /// Whether it is certain that the peer did nothing, so that the caller can try again elsewhere.
    #[must_use]
    pub const fn nothing_done(&self) -> bool {
        matches!(
            self,
            Self::UnknownPeer(_)
                | Self::Unreachable { .. }
                | Self::NotAMember { .. }
                | Self::Refused { .. }
                | Self::FrameTooLarge { .. }
                | Self::ShutDown
        )
    }

    /// Converts the error for a caller that has already sent a request on the stream.
    pub(crate) fn after_sending(self, daemon: DaemonId) -> Self {
        match self {
            Self::Refused { .. } | Self::NoResponse { .. } => self,
            other => Self::NoResponse { daemon, why: other.to_string() },
        }
    }

    /// Converts the error for the `Net` trait that Raft uses.
    pub(crate) fn for_net(self, daemon: DaemonId) -> NetError {
        let nothing_done = self.nothing_done();
        let why = match self {
            Self::Unreachable { why, .. } | Self::NoResponse { why, .. } => why,
            Self::Refused { why, .. } => why.to_owned(),
            other => other.to_string(),
        };
        if nothing_done { NetError::Unreachable { daemon, why } } else { NetError::NoResponse { daemon, why } }
    }
}

/// Why a mesh cannot start.
#[derive(Debug, thiserror::Error)]
pub enum MeshError {
    /// The configuration contradicts itself.
    #[error("the mesh cannot start: {0}")]
    Config(&'static str),
    /// Our own certificate has no valid identity.
    #[error("our own certificate: {0}")]
    Identity(#[from] IdentityError),
    /// Our key, certificate or roots cannot be used.
    #[error("our own keys cannot be used: {0}")]
    Tls(String),
    /// The socket cannot be opened.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// The operating system's reason.
        source: io::Error,
    },
}
