//! The response body, and the type aliases for responses.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};
use futures_util::stream::Stream;
use hanse_base::net::BoxFuture;
use http_body::{Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::chunk::{Chunk, written};
use crate::limits::BODY_CHUNK_BYTES;
use crate::memory::Charge;

/// An HTTP response.
pub type Response = http::Response<Body>;

/// A response stream failed. The client sees an aborted body, never a truncated one that looks complete.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the answer broke off: {0}")]
pub struct BodyError(pub String);

/// A response body: one buffer, shared segments that are joined into chunks as the socket accepts them, or a stream
/// that ends with its source. Dropping the body cancels the source.
pub struct Body(Inner);

enum Inner {
    Whole(Bytes),
    Chunks { chunks: VecDeque<Chunk>, left: u64, charge: Option<Charge> },
    Stream(Source),
    Upgrade(Takeover),
}

type Source = Pin<Box<dyn Stream<Item = Result<Bytes, BodyError>> + Send>>;

/// A connection after `101 Switching Protocols`.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Serves an upgraded connection to its end.
pub(crate) type Takeover = Box<dyn FnOnce(Box<dyn Duplex>) -> BoxFuture<'static, ()> + Send>;

impl Body {
    /// An empty body.
    #[must_use]
    pub fn empty() -> Self {
        Self(Inner::Whole(Bytes::new()))
    }

    /// A body from one buffer.
    #[must_use]
    pub fn whole(bytes: Bytes) -> Self {
        Self(Inner::Whole(bytes))
    }

    /// A body from shared segments. They are copied only into the chunk that is being sent, so a long list needs memory
    /// only for its references.
    #[must_use]
    pub fn chunks(chunks: Vec<Chunk>) -> Self {
        let left = chunks.iter().map(|chunk| chunk.len() as u64).sum();
        Self(Inner::Chunks { chunks: chunks.into(), left, charge: None })
    }

    /// A streaming body. An error of the stream aborts the body.
    #[must_use]
    pub fn stream(stream: impl Stream<Item = Result<Bytes, BodyError>> + Send + 'static) -> Self {
        Self(Inner::Stream(Box::pin(stream)))
    }

    /// The body of a 101 response: it has no bytes, and takes over the connection.
    #[must_use]
    pub fn upgrade<F: Future<Output = ()> + Send + 'static>(
        serve: impl FnOnce(Box<dyn Duplex>) -> F + Send + 'static,
    ) -> Self {
        Self(Inner::Upgrade(Box::new(|connection| Box::pin(serve(connection)))))
    }

    /// Takes the handler that was passed to [`Body::upgrade`], and leaves the body empty.
    pub fn take_upgrade(&mut self) -> Option<Takeover> {
        match std::mem::replace(self, Self::empty()).0 {
            Inner::Upgrade(serve) => Some(serve),
            other => {
                self.0 = other;
                None
            }
        }
    }

    /// Ends a stream cleanly when `end` completes, at the latest.
    pub fn until(self, end: impl Future<Output = ()> + Send + 'static) -> Self {
        match self.0 {
            Inner::Stream(stream) => Self::stream(futures_util::StreamExt::take_until(stream, end)),
            Inner::Upgrade(serve) => Self::upgrade(|connection| async {
                futures_util::future::select(serve(connection), std::pin::pin!(end)).await;
            }),
            _ => self,
        }
    }

    /// Whether it is a stream or an upgraded connection, which can last for hours.
    pub fn is_open(&self) -> bool {
        matches!(self.0, Inner::Stream(_) | Inner::Upgrade(_))
    }

    /// Ends a stream cleanly in place of the first chunk after whose making `holds` is false.
    pub fn as_long_as(self, holds: impl Fn() -> bool + Send + 'static) -> Self {
        match self.0 {
            Inner::Stream(stream) => {
                Self::stream(futures_util::StreamExt::take_while(stream, move |_| std::future::ready(holds())))
            }
            _ => self,
        }
    }

    /// Any other body, for example one that arrives from another daemon.
    #[must_use]
    pub fn boxed<B>(body: B) -> Self
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: fmt::Display,
    {
        use futures_util::StreamExt;
        use http_body_util::BodyStream;
        Self::stream(BodyStream::new(body).filter_map(|frame| {
            std::future::ready(match frame {
                Ok(frame) => frame.into_data().ok().map(Ok),
                Err(error) => Some(Err(BodyError(error.to_string()))),
            })
        }))
    }

    /// Keeps a value alive until the stream is dropped. A non-streaming body drops it at once.
    pub fn holding(self, value: impl Send + 'static) -> Self {
        match self.0 {
            Inner::Stream(stream) => Self::stream(futures_util::StreamExt::inspect(stream, move |_| {
                let _held = &value;
            })),
            Inner::Upgrade(serve) => Self::upgrade(|connection| async {
                let _held = value;
                serve(connection).await;
            }),
            _ => self,
        }
    }

    /// Wraps a stream. Any other body stays as it is.
    pub(crate) fn map_stream<S>(self, wrap: impl FnOnce(Source) -> S) -> Self
    where
        S: Stream<Item = Result<Bytes, BodyError>> + Send + 'static,
    {
        match self.0 {
            Inner::Stream(stream) => Self::stream(wrap(stream)),
            _ => self,
        }
    }

    /// Keeps the charge until the last byte of a non-streaming body has been sent. The HTTP library drops a body as soon
    /// as it has queued the last frame, so the frames keep it too.
    pub(crate) fn charged(self, charge: Charge) -> Self {
        match self.0 {
            Inner::Whole(bytes) => {
                charge.settle(bytes.len());
                Self::whole(charge.attached_to(bytes))
            }
            Inner::Chunks { chunks, left, .. } => Self(Inner::Chunks { chunks, left, charge: Some(charge) }),
            _ => self,
        }
    }

    /// The segments of a non-streaming body.
    pub(crate) fn into_chunks(self) -> Result<Vec<Chunk>, Self> {
        match self.0 {
            Inner::Chunks { chunks, .. } => Ok(chunks.into()),
            _ => self.into_bytes().map(|bytes| vec![bytes.into()]),
        }
    }

    /// The bytes of a non-streaming body.
    ///
    /// # Errors
    /// Returns the body itself if it is a stream.
    pub fn into_bytes(self) -> Result<Bytes, Self> {
        match self.0 {
            Inner::Whole(bytes) => Ok(bytes),
            Inner::Chunks { chunks, .. } => Ok(written(0, &chunks).into()),
            Inner::Stream(_) | Inner::Upgrade(_) => Err(self),
        }
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Inner::Whole(bytes) => write!(f, "Body(whole, {} bytes)", bytes.len()),
            Inner::Chunks { chunks, left, .. } => write!(f, "Body({} pieces, {left} bytes)", chunks.len()),
            Inner::Stream(_) | Inner::Upgrade(_) => f.write_str("Body(stream)"),
        }
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match &mut self.0 {
            Inner::Upgrade(_) => Poll::Ready(None),
            Inner::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Inner::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Inner::Chunks { chunks, left, charge } => Poll::Ready(next_chunk(chunks).map(|chunk| {
                *left = left.saturating_sub(chunk.len() as u64);
                Ok(Frame::data(match charge {
                    Some(charge) => charge.clone().attached_to(chunk),
                    None => chunk,
                }))
            })),
            Inner::Stream(stream) => {
                stream.as_mut().poll_next(context).map(|item| item.map(|item| item.map(Frame::data)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Inner::Whole(bytes) => bytes.is_empty(),
            Inner::Chunks { chunks, .. } => chunks.is_empty(),
            Inner::Stream(_) | Inner::Upgrade(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Inner::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Inner::Chunks { left, .. } => SizeHint::with_exact(*left),
            Inner::Stream(_) | Inner::Upgrade(_) => SizeHint::default(),
        }
    }
}

/// Joins segments into a chunk of at least [`BODY_CHUNK_BYTES`], or of all that remain. A single segment is not copied.
fn next_chunk(chunks: &mut VecDeque<Chunk>) -> Option<Bytes> {
    // TLS copies the chunk to an address a few bytes past the start of a page. If the source is at the start of another
    // page, `rep movsb` is several times slower on AMD's Zen 3 and 4 (glibc's bug 30994). So the chunk starts in the
    // middle of a page.
    const HALF_PAGE: usize = 2048;
    let mut length = 0;
    let has_room = |piece: &&Chunk| {
        let before = length;
        length += piece.len();
        before < BODY_CHUNK_BYTES
    };
    let count = chunks.iter().take_while(has_room).count();
    if count <= 1 {
        return chunks.pop_front().map(|piece| piece.bytes());
    }
    let mut chunk = Bytes::from(written(HALF_PAGE, chunks.range(..count)));
    chunk.advance(HALF_PAGE);
    chunks.drain(..count);
    Some(chunk)
}
