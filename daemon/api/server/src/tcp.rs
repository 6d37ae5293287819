//! A TCP stream that can leave the runtime's `epoll` set for a while.
//!
//! Each segment that arrives wakes the thread that waits in `epoll_wait`, whether a task wants to read or not (epoll(7), on edge-triggered
//! interest). During the pause of `window_updates` that would be a quarter of what a compressed list costs.

use std::io::{self, IoSlice, Write};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// A stream whose read wake-ups can be suspended.
pub(super) trait Mute {
    /// Suspends wake-ups for incoming data until the next read. The caller must ensure that a read follows.
    fn mute(&mut self);
}

pub(super) struct Tcp {
    state: State,
    /// Whether a writer waits to be woken.
    is_full: bool,
}

enum State {
    Watched(TcpStream),
    /// Removed from the `epoll` set, and still non-blocking.
    Muted(std::net::TcpStream),
    /// The operating system failed a switch between the other two states.
    Lost,
}

impl Tcp {
    pub(super) fn new(stream: TcpStream) -> Self {
        Self { state: State::Watched(stream), is_full: false }
    }

    fn watched(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if matches!(self.state, State::Muted(_))
            && let State::Muted(stream) = std::mem::replace(&mut self.state, State::Lost)
        {
            self.state = State::Watched(TcpStream::from_std(stream)?);
        }
        match &mut self.state {
            State::Watched(stream) => Ok(Pin::new(stream)),
            State::Muted(_) | State::Lost => Err(io::ErrorKind::NotConnected.into()),
        }
    }
}

impl Mute for Tcp {
    fn mute(&mut self) {
        self.state = match std::mem::replace(&mut self.state, State::Lost) {
            State::Watched(stream) if !self.is_full => stream.into_std().map_or(State::Lost, State::Muted),
            other => other,
        };
    }
}

impl Mute for TlsStream<Tcp> {
    fn mute(&mut self) {
        self.get_mut().0.mute();
    }
}

impl AsyncRead for Tcp {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.watched()?.poll_read(context, into)
    }
}

impl AsyncWrite for Tcp {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let State::Muted(stream) = &mut self.state {
            match stream.write_vectored(parts) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
        let written = self.watched()?.poll_write_vectored(context, parts);
        self.is_full = written.is_pending();
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.watched()?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::{Mute, State, Tcp};

    #[tokio::test]
    async fn muting_loses_no_byte_and_leaves_no_writer_waiting() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut far = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut near = Tcp::new(listener.accept().await.unwrap().0);
        near.mute();
        far.write_u8(7).await.unwrap();
        near.write_u8(8).await.unwrap();
        assert!(matches!(near.state, State::Muted(_)));
        assert_eq!((near.read_u8().await.unwrap(), far.read_u8().await.unwrap()), (7, 8));

        near.mute();
        let mut sent = 0;
        while let Some(written) = near.write(&[1; 8192]).now_or_never() {
            sent += written.unwrap();
        }
        near.mute();
        assert!(matches!(near.state, State::Watched(_)));
        let end = async { near.write_u8(2).await.and(near.shutdown().await) };
        let mut found = Vec::new();
        tokio::try_join!(end, far.read_to_end(&mut found)).unwrap();
        assert!(found == [vec![1; sent], vec![2]].concat());
    }
}
