//! The path and query of a request, at any length.
//!
//! Kubernetes takes URLs of 1 MiB, and a [`Uri`] holds 65,534 bytes. A request with a longer target therefore has a
//! placeholder as its `Uri`, and the target among its extensions. [`WithTarget`] restores it on the way to a server.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use http::uri::PathAndQuery;
use http::{Extensions, HeaderName, HeaderValue, Request, Uri};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The path in place of a long target. A server that gets it unchanged finds no resource there.
const PLACEHOLDER: &str = "/hanse-target";
/// The header that has a long target on a data connection.
const HEADER: HeaderName = HeaderName::from_static("hanse-target");
/// The most that a `Uri` holds.
const URI_BYTES_MAX: usize = 65_534;

/// A path with its query.
#[derive(Debug, Clone)]
pub struct RequestTarget(Form);

#[derive(Debug, Clone)]
enum Form {
    Short(PathAndQuery),
    Long(Arc<str>),
}

impl RequestTarget {
    /// `None` unless the text can stand in a request line as a path with its query.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        if !text.starts_with(b"/") {
            return None;
        }
        if text.len() <= URI_BYTES_MAX {
            return Some(Self(Form::Short(text.try_into().ok()?)));
        }
        let text = str::from_utf8(text).ok()?.split('#').next()?;
        text.bytes().all(|byte| byte != b' ' && !byte.is_ascii_control()).then(|| Self(Form::Long(text.into())))
    }

    /// The target of the request with this `Uri` and these extensions.
    #[must_use]
    pub fn of(uri: &Uri, extensions: &Extensions) -> Self {
        let own = || Self(Form::Short(uri.path_and_query().cloned().unwrap_or(PathAndQuery::from_static("/"))));
        extensions.get().cloned().unwrap_or_else(own)
    }

    /// Makes this the target of a request.
    pub fn put<B>(self, request: &mut Request<B>) {
        request.extensions_mut().remove::<Self>();
        match self.0 {
            Form::Short(target) => *request.uri_mut() = target.into(),
            Form::Long(_) => {
                *request.uri_mut() = Uri::from_static(PLACEHOLDER);
                request.extensions_mut().insert(self);
            }
        }
    }

    /// The path and the query, with the `?` between them.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Form::Short(target) => target.as_str(),
            Form::Long(target) => target,
        }
    }

    /// The path, and the query without its `?`.
    #[must_use]
    pub fn split(&self) -> (&str, &str) {
        match &self.0 {
            Form::Short(target) => (target.path(), target.query().unwrap_or_default()),
            Form::Long(target) => target.split_once('?').unwrap_or((target, "")),
        }
    }

    /// Moves a long target into a header, for a data connection.
    pub fn into_header<B>(request: &mut Request<B>) {
        let target = request.extensions_mut().remove::<Self>();
        let value = target.and_then(|target| HeaderValue::from_bytes(target.as_str().as_bytes()).ok());
        request.headers_mut().extend(value.map(|value| (HEADER, value)));
    }

    /// Reverses [`RequestTarget::into_header`].
    pub fn from_header<B>(request: &mut Request<B>) {
        if let Some(target) = request.headers_mut().remove(HEADER).and_then(|value| Self::parse(value.as_bytes())) {
            target.put(request);
        }
    }
}

/// A connection of HTTP/1.1 for one request. It writes the request's long target in place of the placeholder.
pub struct WithTarget<T> {
    connection: T,
    /// The target, and the number of its bytes that are written.
    pending: Option<(RequestTarget, usize)>,
}

impl<T> WithTarget<T> {
    /// With `None`, it changes nothing. A request has a [`RequestTarget`] among its extensions only if that is long.
    pub fn new(connection: T, target: Option<RequestTarget>) -> Self {
        Self { connection, pending: target.map(|target| (target, 0)) }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WithTarget<T> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Self { connection, pending } = self.get_mut();
        let mut connection = Pin::new(connection);
        let Some((target, written)) = pending else { return connection.poll_write(context, bytes) };
        // hyper offers a whole head at once, and the same bytes again after `Pending`.
        let end = format!("{PLACEHOLDER} ");
        match bytes.windows(end.len()).position(|window| window == end.as_bytes()) {
            None => return Poll::Ready(Err(io::Error::other("the request line has no place for its target"))),
            Some(0) => {}
            Some(at) => return connection.poll_write(context, &bytes[..at]),
        }
        while let rest @ [_, ..] = &target.as_str().as_bytes()[*written..] {
            match ready!(connection.as_mut().poll_write(context, rest))? {
                0 => return Poll::Ready(Ok(0)),
                length => *written += length,
            }
        }
        *pending = None;
        Poll::Ready(Ok(PLACEHOLDER.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for WithTarget<T> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_read(context, into)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    fn long(end: &str) -> String {
        format!("/a?{}{end}", "q".repeat(URI_BYTES_MAX))
    }

    #[test]
    fn no_target_can_end_its_request_line() {
        for end in [" HTTP/1.1", "\r\nhost: other", "\t", "\0", "\x7f"] {
            assert!(RequestTarget::parse(long(end).as_bytes()).is_none(), "{end:?}");
            assert!(RequestTarget::parse(format!("/a?{end}").as_bytes()).is_none(), "{end:?}");
        }
        assert!(RequestTarget::parse(&long("").as_bytes()[1..]).is_none());
        assert_eq!(RequestTarget::parse(long("#fragment").as_bytes()).unwrap().as_str(), long(""));
    }

    #[test]
    fn a_target_of_any_length_passes_a_data_connection() {
        for length in [3, URI_BYTES_MAX, URI_BYTES_MAX + 1] {
            let (text, mut request) = (&long("")[..length], Request::new(()));
            RequestTarget::parse(text.as_bytes()).unwrap().put(&mut request);
            RequestTarget::into_header(&mut request);
            request.extensions_mut().clear();
            RequestTarget::from_header(&mut request);
            assert_eq!(RequestTarget::of(request.uri(), request.extensions()).split(), ("/a", &text[3..]));
            assert!(request.headers().is_empty());
        }
    }

    #[tokio::test]
    async fn only_the_first_placeholder_is_replaced_however_the_writes_are_cut() {
        let request = |target: &str| format!("POST {target} HTTP/1.1\r\nx: {PLACEHOLDER} \r\n\r\n{PLACEHOLDER} ");
        for pipe_bytes in [1, 7, 1 << 20] {
            let (near, mut far) = duplex(pipe_bytes);
            let mut near = WithTarget::new(near, RequestTarget::parse(long("").as_bytes()));
            let (sent, mut got) = (request(PLACEHOLDER), String::new());
            tokio::try_join!(async move { near.write_all(sent.as_bytes()).await }, far.read_to_string(&mut got))
                .unwrap();
            assert!(got == request(&long("")), "{pipe_bytes}");
        }
    }
}
