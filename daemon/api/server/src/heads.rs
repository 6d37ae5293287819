//! Filters the heads of a connection's requests on their way to hyper.
//!
//! A head may have 1 MiB, and arrives before anybody is authenticated. So a connection that holds more of an unfinished
//! head than its own allowance draws on a budget of the listener, and is closed when that is used up.
//!
//! A URL may fill the head, but hyper refuses one above 64 KiB. So a long target passes hyper as a header, and
//! [`LongHeads::restore`] puts it back.

mod frames;
mod hpack;
mod http1;
mod http2;

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hanse_base::random::Random;
use hanse_tunnel::request_target::RequestTarget;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::activity::Activity;
use hanse_api_http::memory::Part;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::uuid;
use http1::Http1;
use http2::Http2;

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
/// A target of fewer bytes on the wire is short enough for hyper: Huffman's shortest code has five bits.
const LONG_TARGET_BYTES: usize = 32 << 10;

/// The state that all connections of a listener share.
pub(super) struct LongHeads {
    /// The memory for long heads. A permit is a byte.
    budget: Arc<Semaphore>,
    /// The header of a long target, and the path in its place. It is secret, so that no client can hide its target from
    /// a proxy in front of the daemon.
    name: String,
}

impl LongHeads {
    pub(super) fn new(random: &dyn Random) -> Self {
        let bytes = (Part::Requests.bytes() / 4).clamp(BUDGET_BYTES.0, BUDGET_BYTES.1);
        Self { budget: Arc::new(Semaphore::new(bytes)), name: uuid(random) }
    }

    /// Gives a request its long target back.
    pub(super) fn restore<B>(&self, request: &mut http::Request<B>) -> Result<(), ApiError> {
        if request.uri().path().strip_prefix('/') == Some(&self.name) {
            let text = request.headers_mut().remove(&self.name);
            let target = text.and_then(|text| RequestTarget::parse(text.as_bytes()));
            let target = target.ok_or_else(|| ApiError::BadRequest("the URL is malformed".to_owned()))?;
            // The `Uri` stays, because it has the host.
            request.extensions_mut().insert(target);
        }
        Ok(())
    }
}

/// A connection between its socket and hyper.
pub(super) struct Heads<S> {
    stream: S,
    activity: Arc<Activity>,
    shared: Arc<LongHeads>,
    held: Option<OwnedSemaphorePermit>,
    protocol: Protocol,
    /// Filtered bytes that hyper has not read.
    ready: Bytes,
}

enum Protocol {
    /// The number of bytes that have matched the preface of HTTP/2. They are held back.
    Unknown(usize),
    Http1(Http1),
    Http2(Http2),
}

impl<S> Heads<S> {
    pub(super) fn new(stream: S, activity: Arc<Activity>, shared: Arc<LongHeads>) -> Self {
        Self { stream, activity, shared, held: None, protocol: Protocol::Unknown(0), ready: Bytes::new() }
    }

    /// Returns the bytes that hyper gets in place of these, or `None` if it gets them unchanged.
    fn filter(&mut self, bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
        match &mut self.protocol {
            Protocol::Http1(http1) => {
                let filtered = http1.filter(bytes, self.activity.awaited(), &self.shared.name);
                // A buffer doubles, and hyper's stays with the connection.
                let buffer = 2 * http1.head_bytes;
                self.hold(buffer).map(|()| filtered)
            }
            Protocol::Http2(http2) => Ok(http2.filter(bytes, &self.shared.name)),
            Protocol::Unknown(matched) => {
                let all = [&PREFACE[..*matched], bytes].concat();
                if all.len() < PREFACE.len() && PREFACE.starts_with(&all) {
                    *matched = all.len();
                    return Ok(Some(Vec::new()));
                }
                let (preface, rest) = all.split_at(if all.starts_with(PREFACE) { PREFACE.len() } else { 0 });
                self.protocol = match preface {
                    [] => Protocol::Http1(Http1::default()),
                    _ => Protocol::Http2(Http2::default()),
                };
                Ok(Some([preface, self.filter(rest)?.as_deref().unwrap_or(rest)].concat()))
            }
        }
    }

    /// Before the connection waits, takes the memory of an unfinished header block, or gives it back.
    fn pause(&mut self) -> Poll<io::Result<()>> {
        if let Protocol::Http2(http2) = &mut self.protocol {
            http2.turn_bytes = 0;
            let decoded = (http2.block_bytes * LINE_BYTES).min(DECODED_BYTES_MAX).max(http2.held_bytes());
            self.held.take_if(|_| decoded <= ALLOWANCE_BYTES);
            self.hold(decoded)?;
        }
        Poll::Pending
    }

    /// Raises the connection's part of the budget to what a head of this cost needs.
    fn hold(&mut self, bytes: usize) -> io::Result<()> {
        let held = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = u32::try_from(bytes.saturating_sub(ALLOWANCE_BYTES + held)).unwrap_or(u32::MAX);
        if missing > 0 {
            let more = Arc::clone(&self.shared.budget).try_acquire_many_owned(missing);
            let mut more = more.or(Err(io::ErrorKind::OutOfMemory))?;
            self.held.take().into_iter().for_each(|held| more.merge(held));
            self.held = Some(more);
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Heads<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        while self.ready.is_empty() {
            if matches!(&self.protocol, Protocol::Http2(http2) if http2.turn_bytes >= TURN_BYTES) {
                context.waker().wake_by_ref();
                return self.pause();
            }
            if Pin::new(&mut self.stream).poll_read(context, into)?.is_pending() {
                return self.pause();
            }
            let bytes @ [_, ..] = &into.filled()[before..] else { return Poll::Ready(Ok(())) };
            let Some(filtered) = self.filter(bytes).transpose() else { return Poll::Ready(Ok(())) };
            into.set_filled(before);
            self.ready = filtered?.into();
        }
        // Splitting off everything leaves no reference to the buffer.
        let length = self.ready.len().min(into.remaining());
        into.put_slice(&self.ready.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Heads<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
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
