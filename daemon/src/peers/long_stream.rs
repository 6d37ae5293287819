//! Forwarded streams that run at their clients' pace: watches, logs, upgraded connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hanse_sync::error::LinkError;
use hanse_sync::stream::{ReceiveHalf, SendHalf};
use hanse_tunnel::splice::both_directions;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Semaphore;

/// Limit on stalled streams. A stream whose reader has stopped occupies its flow-control window within the link's. The
/// stalled streams of both [`Stalls`] of a daemon leave a quarter of the link's window to other streams
/// ([`hanse_sync::limit::Limits`]). A stream that stalls beyond the limit is closed.
const STALLED_MAX: usize = 192;
const STALLED_AFTER: Duration = Duration::from_secs(1);
pub(super) const BUFFER_BYTES: usize = 32 << 10;

/// Counts streams whose readers have stopped. Clones share the count.
#[derive(Debug, Clone)]
pub(super) struct Stalls(Arc<Semaphore>);

impl Default for Stalls {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(STALLED_MAX)))
    }
}

impl Stalls {
    pub(super) async fn write(&self, send: &mut SendHalf, chunk: Bytes) -> Result<(), LinkError> {
        let mut written = std::pin::pin!(send.write_chunk(chunk));
        if let Ok(written) = tokio::time::timeout(STALLED_AFTER, &mut written).await {
            return written;
        }
        let _stalled =
            self.0.try_acquire().or(Err(LinkError::Lost { why: "too many streams are not read".to_owned() }))?;
        written.await
    }

    /// Copies between an upgraded connection and a stream, in both directions.
    pub(super) async fn bridge(
        &self,
        connection: impl AsyncRead + AsyncWrite,
        send: &mut SendHalf,
        mut receive: ReceiveHalf,
    ) {
        let (mut read, mut write) = tokio::io::split(connection);
        let there = async {
            let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
            while matches!(read.read_buf(&mut buffer).await, Ok(1..))
                && self.write(send, Bytes::copy_from_slice(&buffer)).await.is_ok()
            {
                buffer.clear();
            }
            drop(send.finish());
        };
        let back = async {
            while let Ok(Some(chunk)) = receive.read_chunk().await
                && write.write_all(&chunk).await.is_ok()
                && write.flush().await.is_ok()
            {}
            drop(write.shutdown().await);
        };
        both_directions(there, back).await;
    }
}
