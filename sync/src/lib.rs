//! Peers: the mesh of QUIC links between the daemons of a federation, and the sessions that run on it.
//!
//! Promise: a [`mesh::Mesh`] transports frames and byte streams between mutually authenticated daemons, with back
//! pressure, and returns within a bounded time. An unreachable peer causes an error that says whether anything can have
//! arrived ([`error::LinkError`]), never a hang. Every queue, window and wait has a named limit ([`limit::Limits`]).
//! All tasks belong to the mesh and have ended when [`mesh::Mesh::shutdown`] returns.
//!
//! Membership is checked against the current peer list on every connection, so a removed daemon is disconnected at once
//! and learns why. A link ends when the first of its certificates expires, and is replaced before that without
//! interruption.
//!
//! Must not know: Kubernetes, Raft, automerge, or what the bytes mean.
//!
//! ```text
//!            open, call                                   Incoming { peer, stream_kind, stream }
//!                │                                                      ▲
//!   mesh.rs ─────┤                                                      │ bounded channel
//!                ▼                                                      │
//!   peer_connection.rs  one supervisor per peer and class ── dials, replaces, closes links
//!                │                                                      ▲
//!   link.rs  one QUIC connection: serves its streams, detects silence   │
//!                                                                       │
//!   acceptor.rs  accepts connections, bounded ── tls.rs: authenticates ─┤
//!                                                                       │
//!   directory.rs   the current peers: checks membership ────────────────┘
//! ```
//!
//! Reading order: [`peer`], [`identity`], [`stream_kind`], [`limit`], [`error`], [`stream`], [`mesh`],
//! [`transport`], [`pipe`]. Then the mesh's internals: `directory`, `tls`, `hello`, `acceptor`,
//! `link`, `peer_connection`. Then the protocols on top: [`net`], [`cursor`], [`message`], [`session`].
//! Separately, [`join`] lets a daemon without a certificate request one.

pub mod peer;

pub mod identity;
pub mod limit;
pub mod stream_kind;

pub mod error;
pub mod stream;

pub mod mesh;
pub mod transport;

pub mod pipe;

pub mod join;

mod acceptor;
mod directory;
mod hello;
mod link;
mod log_limit;
mod peer_connection;
mod tls;

pub mod net;

pub mod cursor;
pub mod message;
pub mod session;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
