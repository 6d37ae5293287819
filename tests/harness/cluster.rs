//! A stand-in for many clusters, where a test needs to see headers, or more streams than a real one bears on a small machine.
//!
//! A watch sends an event each second, in two pieces. A log sends a line each 100 ms, or with `?flood` as much as is taken.
//! With `&quiet` they send an event a minute and a line a second.
//! `?location=` redirects, `?page` is HTML with a script, and `?padding` has 1 MB of headers. A SelfSubjectReview names the impersonated user, except in the cluster `fronted`, which stands behind a proxy
//! that drops impersonation. A request line above 64 KiB is sent back. Everything else is answered with the request's path
//! and headers.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::{Request, Response};
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

type Body = Either<Full<Bytes>, StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>>;

/// It ends with this value.
pub struct Clusters {
    /// Where it listens, without TLS.
    pub address: SocketAddr,
    _task: JoinSet<()>,
}

impl Clusters {
    /// Listens on a free port.
    ///
    /// # Errors
    /// There is none.
    pub fn start() -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_nodelay(true)?;
        socket.bind("127.0.0.1:0".parse()?)?;
        let (address, listener) = (socket.local_addr()?, socket.listen(4_096)?);
        let accept = async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        };
        Ok(Self { address, _task: JoinSet::from_iter([accept]) })
    }

    /// A kubeconfig with these contexts. Each has its name before its paths.
    #[must_use]
    pub fn kubeconfig(&self, names: &[&str]) -> String {
        let clusters = names
            .iter()
            .map(|name| json!({"name": name, "cluster": {"server": format!("http://{}/{name}", self.address)}}));
        let contexts = names.iter().map(|name| json!({"name": name, "context": {"cluster": name, "user": "agent"}}));
        let users = json!([{"name": "agent", "user": {"token": "of-the-cluster", "as-groups": ["system:masters"]}}]);
        json!({"clusters": clusters.collect::<Vec<_>>(), "contexts": contexts.collect::<Vec<_>>(), "users": users})
            .to_string()
    }
}

async fn serve(mut stream: TcpStream) -> Result<()> {
    let (reader, mut writer) = stream.split();
    let (mut reader, mut line) = (BufReader::new(reader), String::new());
    reader.read_line(&mut line).await?;
    // hyper refuses such a URL.
    if line.len() > usize::from(u16::MAX) {
        writer.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{line}", line.len()).as_bytes()).await?;
        return Ok(tokio::io::copy(&mut reader, &mut tokio::io::sink()).await.map(drop)?);
    }
    let io = TokioIo::new(tokio::io::join(line.as_bytes().chain(reader), writer));
    let mut builder = hyper::server::conn::http1::Builder::new();
    Ok(builder.max_buf_size(2 << 20).max_headers(8_000).serve_connection(io, service_fn(answer)).await?)
}

async fn answer(request: Request<Incoming>) -> Result<Response<Body>> {
    let (head, body) = request.into_parts();
    body.collect().await?;
    let (answer, query) =
        (Response::builder().header("content-type", "application/json"), head.uri.query().unwrap_or_default());
    if let Some(location) = query.strip_prefix("location=") {
        return Ok(answer.status(307).header("location", location).body(Either::Left(Full::default()))?);
    }
    if query == "page" {
        let page = "<title>still</title><p>a tenant's page<script>document.title = 'ran'</script>";
        let answer =
            answer.header("content-type", "text/html").header("content-security-policy", "script-src 'unsafe-inline'");
        return Ok(answer.body(Either::Left(page.into()))?);
    }
    if query == "padding" {
        let padded = (0..200).fold(answer, |answer, _| answer.header("x-padding", "p".repeat(5_000)));
        return Ok(padded.body(Either::Left(Full::default()))?);
    }
    if head.uri.path().ends_with("/selfsubjectreviews") {
        let impersonated = head.headers.get("impersonate-user").filter(|_| !head.uri.path().starts_with("/fronted/"));
        let user = impersonated.map_or(Ok("agent"), http::HeaderValue::to_str)?;
        return Ok(answer.body(Either::Left(json!({"status": {"userInfo": {"username": user}}}).to_string().into()))?);
    }
    let headers: Vec<_> = head
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())))
        .collect();
    Ok(answer.body(match query {
        "watch" | "watch&timeoutSeconds=1" => endless(&[b"{\"type\":", b"\"BOOKMARK\"}\n"], 500),
        "follow" => endless(&[b"\"a line\"\n"], 100),
        "watch&quiet" => endless(&[b"{\"type\":\"BOOKMARK\"}\n"], 60_000),
        "follow&quiet" => endless(&[b"\"a line\"\n"], 1_000),
        "flood" => endless(&[&[b'x'; 16 << 10]], 1),
        _ => Either::Left(
            json!({"gitVersion": "v1.2.3", "path": head.uri.path(), "headers": headers}).to_string().into(),
        ),
    })?)
}

fn endless(pieces: &'static [&'static [u8]], pause_ms: u64) -> Body {
    let frames = stream::iter((0..pieces.len()).cycle()).then(move |at| async move {
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        Ok(Frame::data(Bytes::from_static(pieces[at])))
    });
    Either::Right(StreamBody::new(frames.boxed()))
}
