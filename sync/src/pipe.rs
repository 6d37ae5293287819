//! A stream without a network: the caller moves the chunks between the two daemons. The simulation uses it to run
//! everything above links.
//!
//! ```text
//!   Stream of one daemon ─ Outside ─ (simulated network) ─ Outside ─ Stream of the other
//! ```

use bytes::Bytes;
use hanse_base::id::DaemonId;
use tokio::sync::{mpsc, watch};

use crate::stream::{Stream, code};

/// One chunk or end signal in one direction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Chunk {
    /// Bytes.
    Bytes(Bytes),
    /// Nothing more will come.
    End,
    /// This direction was reset, with this code (see [`crate::stream::code`]).
    Reset(u32),
    /// The link is lost.
    Lost(String),
}

/// The network side of a stream, for the code that moves its chunks.
#[derive(Debug)]
pub struct Outside {
    /// The chunks that the stream sends. Closed after the last one.
    pub sent: mpsc::Receiver<Chunk>,
    /// Delivers chunks to the stream. Closed when the stream's reader has stopped.
    pub arrived: mpsc::Sender<Chunk>,
    /// Becomes `Some` when the stream's reader stops, with its reason.
    pub stopped: watch::Receiver<Option<u32>>,
    /// To be set when the reader at the other end has stopped.
    pub stop: watch::Sender<Option<u32>>,
}

/// The writing end of a pipe.
#[derive(Debug)]
pub(crate) struct Inlet {
    sender: Option<mpsc::Sender<Chunk>>,
    /// Capacity reserved for the last chunk, so that sending it never waits.
    last: Option<mpsc::OwnedPermit<Chunk>>,
    stopped: watch::Receiver<Option<u32>>,
}

/// The reading end of a pipe.
#[derive(Debug)]
pub(crate) struct Outlet {
    receiver: mpsc::Receiver<Chunk>,
    /// The last chunk, which every further read returns again.
    last: Option<Chunk>,
    stop: watch::Sender<Option<u32>>,
}

/// Creates a stream to a peer, and its network side. Each direction buffers `chunks_max` chunks; then writes wait.
#[must_use]
pub fn pipe(peer: DaemonId, frame_bytes_max: usize, chunks_max: usize) -> (Stream, Outside) {
    let (sender, sent) = mpsc::channel(chunks_max.max(1) + 1);
    let (arrived, receiver) = mpsc::channel(chunks_max.max(1));
    let (stop, write_stopped) = watch::channel(None);
    let (read_stop, stopped) = watch::channel(None);
    let last = sender.clone().try_reserve_owned().ok();
    let inlet = Inlet { sender: Some(sender), last, stopped: write_stopped };
    let outlet = Outlet { receiver, last: None, stop: read_stop };
    (Stream::of_pipe(peer, frame_bytes_max, inlet, outlet), Outside { sent, arrived, stopped, stop })
}

impl Inlet {
    /// Waits for capacity, and writes. The error is the code with which the other end has stopped.
    pub(crate) async fn put(&mut self, bytes: Bytes) -> Result<(), u32> {
        let reason = *self.stopped.borrow();
        if let Some(reason) = reason {
            return Err(reason);
        }
        let Some(sender) = &self.sender else { return Err(code::DROPPED) };
        sender.send(Chunk::Bytes(bytes)).await.map_err(|_gone| code::DROPPED)
    }

    /// Writes the last chunk.
    pub(crate) fn end(&mut self, chunk: Chunk) {
        self.sender = None;
        if let Some(last) = self.last.take() {
            drop(last.send(chunk));
        }
    }

    pub(crate) fn stopped(&self) -> watch::Receiver<Option<u32>> {
        self.stopped.clone()
    }
}

impl Outlet {
    /// Waits for a chunk. Safe to cancel.
    pub(crate) async fn take(&mut self) -> Chunk {
        if let Some(last) = &self.last {
            return last.clone();
        }
        let chunk = self.receiver.recv().await.unwrap_or(Chunk::Lost("nobody carries the stream any more".to_owned()));
        if !matches!(chunk, Chunk::Bytes(_)) {
            self.last = Some(chunk.clone());
        }
        chunk
    }

    /// Tells the other end to send no more.
    pub(crate) fn stop(&mut self, code: u32) {
        self.stop.send_if_modified(|known| known.is_none() && known.replace(code).is_none());
        self.receiver.close();
    }
}

impl Drop for Outlet {
    fn drop(&mut self) {
        self.stop(code::DROPPED);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hanse_base::id::DaemonId;

    use super::{Chunk, Outside, pipe};
    use crate::error::LinkError;

    fn put(outside: &Outside, chunk: Chunk) {
        outside.arrived.try_send(chunk).unwrap();
    }

    #[tokio::test]
    async fn frames_go_through_a_pipe_as_through_a_link() {
        let (mut stream, mut outside) = pipe(DaemonId(2), 1 << 20, 4);
        stream.write_frame(Bytes::from_static(b"hello")).await.unwrap();
        stream.finish().unwrap();
        let mut sent = Vec::new();
        while let Some(Chunk::Bytes(bytes)) = outside.sent.recv().await {
            sent.extend_from_slice(&bytes);
            put(&outside, Chunk::Bytes(bytes));
        }
        assert_eq!(sent, b"\0\0\0\x05hello");
        put(&outside, Chunk::End);
        assert_eq!(stream.read_frame(100).await.unwrap().unwrap(), "hello");
        assert_eq!(stream.read_frame(100).await.unwrap(), None);
    }

    #[tokio::test]
    async fn what_ends_early_never_looks_complete() {
        let (mut stream, mut outside) = pipe(DaemonId(2), 1 << 20, 4);
        put(&outside, Chunk::Bytes(Bytes::from_static(b"\0\0")));
        put(&outside, Chunk::Reset(0));
        assert!(matches!(stream.read_frame(100).await, Err(LinkError::HungUp { code: 0 })));
        drop(stream);
        assert_eq!(outside.sent.recv().await, Some(Chunk::Reset(0)));
        assert_eq!(*outside.stopped.borrow(), Some(0));
    }
}
