//! Keeps the read buffer of a connection of HTTP/1.1 small.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// One byte less than the size that the buffer then keeps.
const READ_BYTES_MAX: usize = (32 << 10) - 1;

/// A connection whose reads return less than 32 KiB.
///
/// hyper has one limit for the head of a message and for its read buffer, and doubles the buffer whenever a read fills it.
/// With short reads only a long head makes it grow, and a fast stream does not.
pub struct ShortReads<T>(pub T);

impl<T: AsyncRead + Unpin> AsyncRead for ShortReads<T> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if into.remaining() <= READ_BYTES_MAX {
            return Pin::new(&mut self.0).poll_read(context, into);
        }
        let mut part = ReadBuf::new(into.initialize_unfilled_to(READ_BYTES_MAX));
        ready!(Pin::new(&mut self.0).poll_read(context, &mut part))?;
        let length = part.filled().len();
        into.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for ShortReads<T> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::{READ_BYTES_MAX, ShortReads};

    #[tokio::test]
    async fn a_read_is_short_and_loses_nothing() {
        let sent: Vec<u8> = (0..=250).cycle().take(100_000).collect();
        let (mut reads, mut got) = (ShortReads(sent.as_slice()), Vec::with_capacity(1 << 20));
        assert_eq!(reads.read_buf(&mut got).await.unwrap(), READ_BYTES_MAX);
        reads.read_to_end(&mut got).await.unwrap();
        assert!(got == sent);
    }
}
