//! The trait for opening streams to other daemons by id. The mesh implements it with QUIC; the simulation has its own
//! implementation.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hanse_base::id::DaemonId;
use hanse_base::net::BoxFuture;

use crate::error::LinkError;
use crate::mesh::{LinkStatus, Mesh};
use crate::stream::Stream;
use crate::stream_kind::StreamKind;

/// Opens streams to other daemons.
pub trait Transport: Send + Sync + 'static {
    /// Opens a stream, like [`Mesh::open`].
    ///
    /// # Errors
    /// The peer is unknown, unreachable or has too many streams. Nothing was sent.
    fn open(&self, to: DaemonId, stream_kind: StreamKind) -> BoxFuture<'_, Result<Stream, LinkError>>;

    /// Sends one frame and waits for one frame back, like [`Mesh::call`].
    ///
    /// # Errors
    /// The stream cannot be opened, the request is too long, or no response arrives. `LinkError::nothing_done` tells
    /// whether the peer can have processed the request.
    fn call(
        &self,
        to: DaemonId,
        stream_kind: StreamKind,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, LinkError>>;

    /// See [`Mesh::links`].
    fn links(&self) -> Vec<LinkStatus>;

    /// See [`Mesh::certificate_end`]; nothing where links need no certificates.
    fn certificate_end(&self) -> Option<SystemTime> {
        None
    }
}

impl Transport for Mesh {
    fn open(&self, to: DaemonId, stream_kind: StreamKind) -> BoxFuture<'_, Result<Stream, LinkError>> {
        Box::pin(Self::open(self, to, stream_kind))
    }

    fn call(
        &self,
        to: DaemonId,
        stream_kind: StreamKind,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, LinkError>> {
        Box::pin(Self::call(self, to, stream_kind, request, timeout))
    }

    fn links(&self) -> Vec<LinkStatus> {
        Self::links(self)
    }

    fn certificate_end(&self) -> Option<SystemTime> {
        Some(Self::certificate_end(self))
    }
}
