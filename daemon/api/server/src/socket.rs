//! Coalesces a connection's writes until all ready tasks have run.
//!
//! HTTP/2 flushes after every frame of more than a few hundred bytes, and over TLS each flush costs a record and a
//! system call. A watch event is such a frame, and it wakes every stream of a connection at once. So here a flush only
//! marks bytes as ready. [`BufferedConnection`], which polls the connection, writes them after the runtime has run the ready
//! tasks, so many events share one record. A single response waits only for that scheduler round. A long response is
//! written four records at a time.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker, ready};

use bytes::{Buf, BytesMut};
use futures_util::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::tcp::Mute;
use crate::window_updates::WindowUpdates;

/// A stream that buffers its writes. Clones share the stream: the HTTP library holds one, and [`BufferedConnection`] the other.
pub(crate) struct Socket<S>(Arc<Mutex<Inner<S>>>);

impl<S> Clone for Socket<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

struct Inner<S> {
    stream: S,
    /// At most [`BATCH_BYTES`] and a record.
    gathered: BytesMut,
    /// Whether the buffer is being written and waits only for the peer.
    draining: bool,
    /// Set when no [`BufferedConnection`] polls the connection any more.
    flushes_itself: bool,
    updates: WindowUpdates,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            stream,
            gathered: BytesMut::new(),
            draining: false,
            flushes_itself: false,
            updates: WindowUpdates::default(),
        })))
    }

    /// Polls a connection that writes to this socket, and writes the buffered bytes.
    pub(crate) fn gathering<C>(&self, connection: C) -> BufferedConnection<S, C> {
        BufferedConnection { socket: self.clone(), connection, turn: Arc::default(), asked: false }
    }

    /// Makes every later flush write at once. Used for an upgraded connection.
    pub(crate) fn end_gathering(&self) {
        self.inner().flushes_itself = true;
    }

    /// The lock is uncontended: only the connection's own task writes.
    fn inner(&self) -> MutexGuard<'_, Inner<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncWrite + Unpin> Inner<S> {
    /// Writes some of the first `length` bytes.
    fn poll_write_gathered(&mut self, context: &mut Context<'_>, length: usize) -> Poll<io::Result<()>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.gathered[..length]))?;
        self.gathered.advance(written);
        Poll::Ready(if written == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(()) })
    }

    /// Writes the whole buffer.
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.draining = true;
        while !self.gathered.is_empty() {
            ready!(self.poll_write_gathered(context, self.gathered.len()))?;
        }
        // Reclaim the start of the buffer while it is empty; doing it later would copy.
        let is_moved = self.gathered.try_reclaim(self.gathered.capacity() + 1);
        // Free a buffer that grew for a long response.
        if is_moved && self.gathered.capacity() >= BATCH_BYTES {
            self.gathered = BytesMut::new();
        }
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.draining = false;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Mute + Unpin> AsyncRead for Socket<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        ready!(inner.updates.poll_pause(context));
        let before = into.filled().len();
        let read = Pin::new(&mut inner.stream).poll_read(context, into);
        match read {
            Poll::Ready(_) => inner.updates.read(&into.filled()[before..]),
            Poll::Pending => {
                inner.updates.drained();
                if inner.updates.poll_pause(context).is_pending() {
                    inner.stream.mute();
                }
            }
        }
        read
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.inner();
        while inner.gathered.len() >= BATCH_BYTES {
            ready!(inner.poll_write_gathered(context, BATCH_BYTES))?;
        }
        let before = inner.gathered.len();
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        // Only a long response gets the large buffer, which is freed afterwards. A burst of events reuses the small one.
        if before + length > 2 * RECORD_BYTES {
            inner.gathered.reserve(BATCH_BYTES + RECORD_BYTES - before);
        }
        for part in parts {
            let room = BATCH_BYTES + RECORD_BYTES - inner.gathered.len();
            inner.gathered.extend_from_slice(&part[..part.len().min(room)]);
        }
        Poll::Ready(Ok(inner.gathered.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Leaves the flush to [`BufferedConnection`]. If the buffer is empty, flushes the stream, which may still hold a batch.
    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.inner();
        if inner.flushes_itself {
            return inner.poll_drain(context);
        }
        if inner.gathered.is_empty() { Pin::new(&mut inner.stream).poll_flush(context) } else { Poll::Ready(Ok(())) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.inner();
        ready!(inner.poll_drain(context))?;
        Pin::new(&mut inner.stream).poll_shutdown(context)
    }
}

/// A future that drives a connection and writes its buffered bytes.
pub(crate) struct BufferedConnection<S, C> {
    socket: Socket<S>,
    connection: C,
    turn: Arc<Round>,
    /// Whether `turn` will be woken.
    asked: bool,
}

/// Woken after the runtime has run the tasks that were ready.
#[derive(Default)]
struct Round {
    come: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Round {
    fn wake(self: Arc<Self>) {
        self.come.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<S, C, T, E> Future for BufferedConnection<S, C>
where
    S: AsyncRead + AsyncWrite + Unpin,
    C: Future<Output = Result<T, E>> + Unpin,
{
    /// The connection's result; `None` if the socket failed.
    type Output = Option<Result<T, E>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        // Each stream with an event wakes the connection, and tokio runs it before the next stream. One poll after the
        // round takes all their frames. A long response does not wait.
        if this.asked && this.socket.inner().gathered.len() < RECORD_BYTES {
            this.turn.task.register(context.waker());
            if !this.turn.come.load(Ordering::Acquire) {
                return Poll::Pending;
            }
        }
        if let Poll::Ready(result) = Pin::new(&mut this.connection).poll(context) {
            return Poll::Ready(Some(result));
        }
        let mut inner = this.socket.inner();
        if inner.gathered.is_empty() && !inner.draining {
            return Poll::Pending;
        }
        this.turn.task.register(context.waker());
        if this.turn.come.swap(false, Ordering::AcqRel) {
            this.asked = false;
            inner.draining = true;
        }
        if inner.draining {
            return match inner.poll_drain(context) {
                Poll::Ready(Err(error)) => {
                    tracing::debug!(%error, "a connection cannot be written to");
                    Poll::Ready(None)
                }
                Poll::Ready(Ok(())) | Poll::Pending => Poll::Pending,
            };
        }
        if !this.asked {
            this.asked = true;
            let turn = Waker::from(Arc::clone(&this.turn));
            // The runtime wakes this waker after the tasks that are ready now, even though the future is dropped.
            if pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&turn)).is_ready() {
                turn.wake();
            }
        }
        Poll::Pending
    }
}

/// The maximum payload of one TLS record (RFC 8446 §5.1).
const RECORD_BYTES: usize = 16 << 10;
/// The most that rustls accepts in one write (`DEFAULT_BUFFER_LIMIT`), and so sends with one system call.
const BATCH_BYTES: usize = 4 * RECORD_BYTES;

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::poll_fn;
    use std::pin::Pin;
    use std::task::Poll;

    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

    use super::{RECORD_BYTES, Socket};

    #[tokio::test]
    async fn every_byte_arrives_once_and_in_order_whatever_the_sizes() {
        let (near, mut far) = tokio::io::duplex(1000);
        let socket = Socket::new(near);
        let mut writer = socket.clone();
        let sent: Vec<u8> = (0..200_000_u32).map(|number| number.to_be_bytes()[3] ^ number.to_be_bytes()[2]).collect();
        let expected = sent.clone();
        let connection = Box::pin(async move {
            let mut rest = sent.as_slice();
            for size in [1, 300, 9, 16_000, 8_191, 100_000, 20_000, 5, 40_000].into_iter().cycle() {
                let (now, later) = rest.split_at(rest.len().min(size));
                writer.write_all(now).await?;
                writer.flush().await?;
                rest = later;
                if rest.is_empty() {
                    break;
                }
                tokio::task::yield_now().await;
            }
            // Never completes: the buffered bytes must be sent without another write.
            std::future::pending::<()>().await;
            Ok::<_, std::io::Error>(())
        });
        let mut found = vec![0; expected.len()];
        tokio::select! {
            _ = socket.gathering(connection) => unreachable!("the connection does not end"),
            read = far.read_exact(&mut found) => assert_eq!(read.unwrap(), expected.len()),
        }
        assert!(found == expected);
    }

    #[tokio::test]
    async fn many_small_writes_leave_together() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let socket = Socket::new(near);
        let mut writer = socket.clone();
        let connection = Box::pin(async move {
            for _ in 0..10 {
                writer.write_all(&[7; 1000]).await?;
                writer.flush().await?;
            }
            std::future::pending::<()>().await;
            Ok::<_, std::io::Error>(())
        });
        let mut found = vec![0; 1 << 20];
        tokio::select! {
            _ = socket.gathering(connection) => unreachable!("the connection does not end"),
            read = far.read(&mut found) => assert_eq!(read.unwrap(), 10_000),
        }
    }

    #[tokio::test]
    async fn a_connection_with_a_short_write_is_not_polled_again_before_the_round() {
        for (size, expected) in [(1000, 1), (RECORD_BYTES, 3)] {
            let (near, mut far) = tokio::io::duplex(1 << 20);
            let socket = Socket::new(near);
            let (mut writer, polls, bytes) = (socket.clone(), Cell::new(0), vec![7; size]);
            let mut connection = socket.gathering(poll_fn(|context| {
                polls.set(polls.get() + 1);
                assert!(Pin::new(&mut writer).poll_write(context, &bytes).is_ready());
                Poll::<std::io::Result<()>>::Pending
            }));
            for _ in 0..3 {
                assert!((&mut connection).now_or_never().is_none());
            }
            assert_eq!(polls.get(), expected);
            tokio::task::yield_now().await;
            assert!((&mut connection).now_or_never().is_none());
            let mut found = vec![0; 1 << 20];
            assert_eq!(far.read(&mut found).now_or_never().unwrap().unwrap(), (expected + 1) * size);
        }
    }

    #[tokio::test]
    async fn a_shutdown_writes_what_was_gathered() {
        let (near, mut far) = tokio::io::duplex(100);
        let mut socket = Socket::new(near);
        socket.write_all(&[1; 2000]).await.unwrap();
        let mut found = Vec::new();
        let shutdown = poll_fn(|context| Pin::new(&mut socket).poll_shutdown(context));
        let (ended, read) = tokio::join!(shutdown, far.read_to_end(&mut found));
        ended.unwrap();
        assert_eq!((read.unwrap(), found.len()), (2000, 2000));
    }
}
