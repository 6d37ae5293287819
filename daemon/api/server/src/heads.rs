//! Watches the heads of a connection's requests on their way to hyper.
//!
//! A head may have 1 MiB, and arrives before anybody is authenticated. So a connection that holds more of an unfinished
//! head than its own allowance draws on a budget of the listener, and is closed when that is used up.
//!
//! Over HTTP/2, the library answers a URL that it cannot hold by resetting the stream with `PROTOCOL_ERROR`. Go's client
//! repeats such a request for a minute. The reset is therefore replaced by the 414 that HTTP/1.1 gives.

mod frames;

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::activity::Activity;
use frames::{FrameHead, Frames};
use hanse_api_http::limits::{STREAMS_PER_CONNECTION_MAX, TARGET_BYTES_MAX};
use hanse_api_http::memory::Part;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The memory for a head that each connection has without the budget.
const ALLOWANCE_BYTES: usize = 256 << 10;
/// The budget, at least and at most. Between them it follows the memory limit.
const BUDGET_BYTES: (usize, usize) = (8 << 20, 256 << 20);
/// One byte of HPACK can add a line to a header map, which costs so much.
const LINE_BYTES: usize = 80;
/// The most that a decoded head costs.
const DECODED_BYTES_MAX: usize = 3 << 20;
/// After this many bytes of HPACK, the requests that they began get a turn before more is read.
const TURN_BYTES: usize = 64 << 10;
/// A shorter header block holds no URL that is too long: Huffman's shortest code has five bits.
const LONG_BLOCK_BYTES: usize = TARGET_BYTES_MAX * 5 / 8;

/// The memory that all connections of a listener share for long heads. A permit is a byte.
pub(super) fn budget() -> Arc<Semaphore> {
    Arc::new(Semaphore::new((Part::Requests.bytes() / 4).clamp(BUDGET_BYTES.0, BUDGET_BYTES.1)))
}

/// A connection between its socket and hyper.
pub(super) struct Heads<S> {
    stream: S,
    activity: Arc<Activity>,
    budget: Arc<Semaphore>,
    held: Option<OwnedSemaphorePermit>,
    protocol: Protocol,
}

enum Protocol {
    /// The number of bytes that have matched the preface of HTTP/2.
    Unknown(usize),
    /// The number of the request that is awaited, and the bytes of its head so far.
    Http1(u64, usize),
    Http2(Http2),
}

#[derive(Default)]
struct Http2 {
    read: Frames,
    written: Frames,
    /// The bytes of the unfinished header block.
    block_bytes: usize,
    /// The bytes of header blocks since the connection last waited.
    turn_bytes: usize,
    /// The unanswered streams whose URL may be too long.
    long: Vec<u32>,
    /// The unwritten rest of a 414.
    refusal: Bytes,
}

impl<S> Heads<S> {
    pub(super) fn new(stream: S, activity: Arc<Activity>, budget: Arc<Semaphore>) -> Self {
        Self { stream, activity, budget, held: None, protocol: Protocol::Unknown(0) }
    }

    fn note(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        if let Protocol::Unknown(matched) = self.protocol {
            let (start, rest) = bytes.split_at(bytes.len().min(PREFACE.len() - matched));
            self.protocol = match matched + start.len() {
                _ if !PREFACE[matched..].starts_with(start) => Protocol::Http1(0, 0),
                matched if matched < PREFACE.len() => Protocol::Unknown(matched),
                _ => Protocol::Http2(Http2::default()),
            };
            bytes = rest;
        }
        match (&mut self.protocol, self.activity.awaited()) {
            (Protocol::Http2(http2), _) => http2.note(bytes),
            (Protocol::Http1(request, length), Some(awaited)) => {
                *length = bytes.len() + if std::mem::replace(request, awaited) == awaited { *length } else { 0 };
                // hyper's buffer doubles, and stays with the connection.
                let buffer = 2 * *length;
                return self.hold(buffer);
            }
            _ => {}
        }
        Ok(())
    }

    /// Before the connection waits, takes the memory of an unfinished header block, or gives it back.
    fn pause(&mut self) -> Poll<io::Result<()>> {
        if let Protocol::Http2(http2) = &mut self.protocol {
            http2.turn_bytes = 0;
            let decoded = (http2.block_bytes * LINE_BYTES).min(DECODED_BYTES_MAX);
            self.held.take_if(|_| decoded == 0);
            self.hold(decoded)?;
        }
        Poll::Pending
    }

    /// Raises the connection's part of the budget to what a head of this cost needs.
    fn hold(&mut self, bytes: usize) -> io::Result<()> {
        let held = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = u32::try_from(bytes.saturating_sub(ALLOWANCE_BYTES + held)).unwrap_or(u32::MAX);
        if missing > 0 {
            let mut more =
                Arc::clone(&self.budget).try_acquire_many_owned(missing).or(Err(io::ErrorKind::OutOfMemory))?;
            self.held.take().into_iter().for_each(|held| more.merge(held));
            self.held = Some(more);
        }
        Ok(())
    }
}

impl Http2 {
    fn note(&mut self, bytes: &[u8]) {
        self.read.scan(bytes, |frame| {
            if !frame.is_header_block() {
                return;
            }
            self.block_bytes += frame.length;
            self.turn_bytes += frame.length;
            let is_long = frame.ends_header_block() && std::mem::take(&mut self.block_bytes) >= LONG_BLOCK_BYTES;
            if is_long {
                self.long.truncate(STREAMS_PER_CONNECTION_MAX as usize);
                self.long.insert(0, frame.stream);
            }
        });
    }

    /// Writes at most one frame, or a 414 in its place.
    fn poll_write_frame(
        &mut self,
        mut stream: Pin<&mut impl AsyncWrite>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let reset = frames::protocol_error(bytes).filter(|id| self.written.is_between() && self.long.contains(id));
        let Some(id) = reset else {
            let part = &bytes[..self.written.rest_of_frame(bytes)];
            let length = ready!(stream.poll_write(context, part))?;
            self.written.scan(&part[..length], |frame: FrameHead| self.long.retain(|id| *id != frame.stream));
            return Poll::Ready(Ok(length));
        };
        // The library offers the same bytes again after `Pending`.
        if self.refusal.is_empty() {
            self.refusal = frames::url_too_long(id);
        }
        while !self.refusal.is_empty() {
            match ready!(stream.as_mut().poll_write(context, &self.refusal))? {
                0 => return Poll::Ready(Ok(0)),
                length => self.refusal.advance(length),
            }
        }
        self.long.retain(|long| *long != id);
        Poll::Ready(Ok(frames::RESET_BYTES))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Heads<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if matches!(&self.protocol, Protocol::Http2(http2) if http2.turn_bytes >= TURN_BYTES) {
            context.waker().wake_by_ref();
            return self.pause();
        }
        let before = into.filled().len();
        match Pin::new(&mut self.stream).poll_read(context, into)? {
            Poll::Ready(()) => Poll::Ready(self.note(&into.filled()[before..])),
            Poll::Pending => self.pause(),
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Heads<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, protocol, .. } = self.get_mut();
        let Protocol::Http2(http2) = protocol else { return Pin::new(stream).poll_write_vectored(context, parts) };
        if let Some(part) = parts.iter().find(|part| !part.is_empty()).filter(|_| !http2.long.is_empty()) {
            return http2.poll_write_frame(Pin::new(stream), context, part);
        }
        let length = ready!(Pin::new(stream).poll_write_vectored(context, parts))?;
        let mut rest = length;
        for part in parts {
            let written = &part[..part.len().min(rest)];
            http2.written.scan(written, drop);
            rest -= written.len();
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod heads_test;
