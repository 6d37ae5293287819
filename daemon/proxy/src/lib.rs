//! Chooses a proxy of HTTP or SOCKS 5 as Go does, and opens a tunnel through it.
//!
//! It must not know TLS or requests. The caller dials the proxy. Reading order: this file, [`environment`].

pub mod environment;

use std::future::{Ready, ready};
use std::io;
use std::task::{Context, Poll};

use http::{HeaderValue, Uri};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tower::{BoxError, Service, ServiceExt};

/// A stream in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}
/// A connection, with any layers of tunnels and TLS.
pub type Io = Box<dyn Duplex>;

/// A proxy's address and credentials.
pub struct Proxy(Intercept);

impl Proxy {
    /// `None` unless the scheme is that of HTTP, HTTPS or SOCKS 5.
    #[must_use]
    pub fn new(url: &Uri) -> Option<Self> {
        // Go ends the password at the last `@`, and the matcher at the first.
        let authority = url.authority()?.as_str();
        let authority = authority.replacen('@', "%40", authority.matches('@').count().saturating_sub(1));
        let scheme = url.scheme_str().filter(|scheme| !scheme.starts_with("socks4"))?;
        let matcher = Matcher::builder().all(format!("{scheme}://{authority}")).build();
        matcher.intercept(&Uri::from_static("https://any")).map(Self)
    }

    /// The user and password of the URL as Basic credentials, unless the proxy speaks SOCKS.
    #[must_use]
    pub fn authorization(&self) -> Option<&HeaderValue> {
        self.0.basic_auth()
    }

    /// Whether the proxy speaks SOCKS 5, and not HTTP.
    #[must_use]
    pub fn is_socks(&self) -> bool {
        self.0.uri().scheme_str().is_some_and(|scheme| scheme.starts_with("socks"))
    }

    /// Asks the proxy, on a connection to it, for a connection to the server. The proxy resolves the server's name.
    ///
    /// # Errors
    /// The proxy refuses, or the connection breaks.
    pub async fn tunnel(&self, io: Io, server: Uri) -> Result<Io, BoxError> {
        let (url, opened) = (self.0.uri().clone(), Opened(Some(io)));
        let stream = if self.is_socks() {
            let mut socks = SocksV5::new(url, opened);
            if let Some((user, password)) = self.0.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            socks.oneshot(server).await?
        } else {
            let mut tunnel = Tunnel::new(url, opened);
            if let Some(authorization) = self.authorization() {
                tunnel = tunnel.with_auth(authorization.clone());
            }
            tunnel.oneshot(server).await?
        };
        Ok(stream.into_inner())
    }
}

/// Reads the URL of a server or proxy. It gets `scheme` if it has none.
#[must_use]
pub fn url(text: &str, scheme: &str) -> Option<Uri> {
    let (scheme, rest) = text.split_once("://").unwrap_or((scheme, text));
    let url: Uri = format!("{}://{rest}", scheme.to_ascii_lowercase()).parse().ok()?;
    url.host().is_some_and(|host| !host.is_empty()).then_some(url)
}

/// The port of a URL, or that of its scheme.
#[must_use]
pub fn port(url: &Uri) -> u16 {
    url.port_u16().unwrap_or_else(|| match url.scheme_str() {
        Some("http") => 80,
        Some("https") => 443,
        _ => 1080,
    })
}

/// Hands the open connection to hyper's clients of proxies, which expect to dial.
struct Opened(Option<Io>);

impl Service<Uri> for Opened {
    type Response = TokioIo<Io>;
    type Error = io::Error;
    type Future = Ready<io::Result<TokioIo<Io>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().map(TokioIo::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}
