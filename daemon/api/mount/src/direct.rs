//! Sends a request to the URL of a mount, on a connection of its own.

use bytes::Bytes;
use futures_util::TryStreamExt;
use hanse_tunnel::headers::{HEAD_BYTES_MAX, HEADERS_MAX, passing};
use hanse_tunnel::request_target::{RequestTarget, WithTarget};
use hanse_tunnel::short_reads::ShortReads;
use hanse_tunnel::splice::splice;
use http::header::{HOST, LOCATION, UPGRADE};
use http::{HeaderValue, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;

use hanse_api_egress::Egress;
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_http::body::{Body, BodyError, Response};

/// The reason that a request got no response.
pub enum DirectError {
    /// The request did not reach the server, for this reason.
    NotSent(String),
    /// The server may have received the request.
    NoResponse,
}

/// Sends a request whose path is relative to the endpoint's. A redirect's path is made relative in the same way.
///
/// # Errors
/// The operator's rules forbid the address, or the server does not respond.
pub async fn send(
    egress: &dyn Egress,
    endpoint: &Endpoint,
    mut request: http::Request<Full<Bytes>>,
) -> Result<Response, DirectError> {
    let not_sent = |why: &dyn std::fmt::Display| DirectError::NotSent(why.to_string());
    let url: Uri = endpoint.url().parse().map_err(|error| not_sent(&error))?;
    let (prefix, host) = (url.path().trim_end_matches('/'), url.authority().map_or("", |host| host.as_str()));
    let target = format!("{prefix}{}", RequestTarget::of(request.uri(), request.extensions()).as_str());
    RequestTarget::parse(target.as_bytes()).ok_or_else(|| not_sent(&"the URL is malformed"))?.put(&mut request);
    request.headers_mut().extend(HeaderValue::from_str(host).map(|host| (HOST, host)));
    let upgrades = request.headers().contains_key(UPGRADE);

    let stream = egress.open(endpoint).await.map_err(|fault| not_sent(&fault))?;
    let stream = WithTarget::new(stream, request.extensions_mut().remove());
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX as usize).max_headers(HEADERS_MAX);
    let (mut sender, driver) =
        builder.handshake(TokioIo::new(ShortReads(stream))).await.map_err(|error| not_sent(&error))?;
    let driver = JoinSet::from_iter([driver.with_upgrades()]);
    let mut response = sender.send_request(request).await.or(Err(DirectError::NoResponse))?;

    *response.headers_mut() = passing(response.headers());
    if let Some(location) = response.headers_mut().get_mut(LOCATION) {
        let inside = location.to_str().ok().and_then(|location| location.strip_prefix(prefix));
        if let Some(inside) = inside.filter(|path| path.starts_with('/')).and_then(|path| path.parse().ok()) {
            *location = inside;
        }
    }
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response.map(|body| {
            Body::stream(body.into_data_stream().map_err(|error| BodyError(error.to_string())))
                .holding((sender, driver))
        }));
    }
    let server = hyper::upgrade::on(&mut response).await.ok().filter(|_| upgrades).ok_or(DirectError::NoResponse)?;
    Ok(response.map(|_| Body::upgrade(|client| splice(client, TokioIo::new(server)))))
}
