//! Implements Raft's network trait on the mesh.
//!
//! A call is one frame each way on [`StreamKind::Raft`]. An upload uses [`StreamKind::RaftUpload`]: a header frame, then raw bytes
//! to the end of the stream, then one frame back. The serving side may respond to an upload early; the rest is then not
//! sent.
//!
//! A large call is the same on the wire, but has no deadline until the peer has acknowledged the whole request.

use std::io::Read;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::DaemonId;
use hanse_base::net::{BoxFuture, Net, NetError};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::error::LinkError;
use crate::mesh::Mesh;
use crate::stream::{ReceiveHalf, SendHalf};
use crate::stream_kind::StreamKind;

const CHUNK_BYTES: usize = 256 << 10;
/// A large request is written in pieces of this size. Each may wait for [`STALL_MAX`] until the peer reads on.
const PIECE_BYTES: usize = 64 << 10;
const STALL_MAX: Duration = Duration::from_secs(30);

/// [`Net`] on a [`Mesh`].
#[derive(Debug, Clone)]
pub struct MeshNet {
    mesh: Mesh,
}

impl MeshNet {
    /// Wraps a mesh.
    #[must_use]
    pub const fn new(mesh: Mesh) -> Self {
        Self { mesh }
    }

    async fn send_large(&self, to: DaemonId, mut request: Bytes, time_limit: Duration) -> Result<Bytes, LinkError> {
        let (mut send, mut receive) = self.mesh.open(to, StreamKind::Raft).await?.split();
        let head = send.head_of(&request)?;
        // Heartbeats and status go first. The tree's changes take turns with it.
        send.set_priority(StreamKind::Tree.priority());

        let exchange = async {
            within(STALL_MAX, send.write_chunk(Bytes::copy_from_slice(&head))).await?;
            while !request.is_empty() {
                let piece = request.split_to(request.len().min(PIECE_BYTES));
                within(STALL_MAX, send.write_chunk(piece)).await?;
            }
            let arrived = send.hung_up();
            send.finish()?;

            // Flow control has admitted the rest, so QUIC delivers it unless the link goes silent, which closes the link.
            let late = async {
                arrived.await;
                sleep(time_limit).await;
            };
            let response = tokio::select! {
                biased;
                response = receive.read_frame(self.mesh.limits().frame_bytes_max) => response?,
                () = late => {
                    let why = format!("nothing came within {} ms of its arrival", time_limit.as_millis());
                    return Err(LinkError::NoResponse { daemon: to, why });
                }
            };
            receive.settle();
            response.ok_or(LinkError::Truncated)
        };
        exchange.await.map_err(|error| error.after_sending(to))
    }

    async fn send_up(&self, to: DaemonId, upload: Upload) -> Result<Bytes, LinkError> {
        let stream = self.mesh.open(to, StreamKind::RaftUpload).await?;
        let (mut send, mut receive) = stream.split();
        let timeout = upload.timeout;
        let bytes_max = self.mesh.limits().frame_bytes_max;
        let response = async {
            match upload.write(&mut send).await {
                Ok(()) => {}
                // The other end stopped reading: it may have responded early.
                Err(LinkError::HungUp { .. }) => {}
                Err(error) => return Err(error),
            }
            respond(&mut receive, bytes_max, timeout).await
        };
        response.await.map_err(|error| error.after_sending(to))
    }
}

impl Net for MeshNet {
    fn call(&self, to: DaemonId, request: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move {
            let response = self.mesh.call(to, StreamKind::Raft, request, timeout).await;
            response.map_err(|error| error.for_net(to))
        })
    }

    fn call_large(&self, to: DaemonId, request: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move { self.send_large(to, request, timeout).await.map_err(|error| error.for_net(to)) })
    }

    fn round_trip(&self, to: DaemonId) -> Option<Duration> {
        self.mesh.round_trip(to)
    }

    fn upload(
        &self,
        to: DaemonId,
        head: Bytes,
        body: Box<dyn Read + Send>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move {
            let upload = Upload { head, body, timeout };
            self.send_up(to, upload).await.map_err(|error| error.for_net(to))
        })
    }
}

struct Upload {
    head: Bytes,
    body: Box<dyn Read + Send>,
    /// The longest time without progress.
    timeout: Duration,
}

impl Upload {
    async fn write(self, send: &mut SendHalf) -> Result<(), LinkError> {
        let Self { head, mut body, timeout } = self;
        within(timeout, send.write_frame(head)).await?;
        loop {
            // Reading a file blocks, so it runs on a blocking thread.
            let read = spawn_blocking(move || {
                let mut chunk = Vec::with_capacity(CHUNK_BYTES);
                let count = body.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk);
                (body, count.map(|_| Bytes::from(chunk)))
            });
            // If the source fails, reset the stream rather than finish it: the other end must not take the upload as
            // complete.
            let failed = |why: String| LinkError::Lost { why: format!("the upload's source failed: {why}") };
            let (rest, chunk) = read.await.map_err(|error| failed(error.to_string()))?;
            let chunk = chunk.map_err(|error| failed(error.to_string()))?;
            if chunk.is_empty() {
                return send.finish();
            }
            within(timeout, send.write_chunk(chunk)).await?;
            body = rest;
        }
    }
}

async fn respond(receive: &mut ReceiveHalf, bytes_max: usize, timeout: Duration) -> Result<Bytes, LinkError> {
    let response = within(timeout, receive.read_frame(bytes_max)).await?;
    receive.settle();
    response.ok_or(LinkError::Truncated)
}

async fn within<T>(time_limit: Duration, step: impl Future<Output = Result<T, LinkError>>) -> Result<T, LinkError> {
    let late = |_elapsed| Err(LinkError::Lost { why: format!("no progress within {} ms", time_limit.as_millis()) });
    timeout(time_limit, step).await.unwrap_or_else(late)
}
