//! Watches over WebSocket (RFC 6455): one message for each event, text for JSON and binary for protobuf, as in
//! k8s.io/apiserver/pkg/endpoints/handlers/watch.go. The daemon that the client is connected to wraps the stream,
//! whether local or forwarded.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::{Buf, BytesMut};
use futures_util::{SinkExt, StreamExt};
use http::StatusCode;
use http::header::{self, HeaderMap, HeaderValue};
use http_body_util::BodyExt;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use hanse_api_http::body::{Body, Duplex, Response};
use hanse_api_http::limits::{CLOSING_TIMEOUT, REQUEST_TIMEOUT};
use hanse_api_http::status::ApiError;

/// A browser cannot set headers, and sends its token as a protocol (k8s.io/apiserver/pkg/authentication/request/websocket).
const TOKEN_PROTOCOL: &str = "base64url.bearer.authorization.k8s.io.";
/// RFC 6455 §1.3.
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// The size limit of client messages, which are ignored.
const INCOMING_BYTES_MAX: usize = 4096;

/// The headers of a WebSocket upgrade request.
pub(super) struct Handshake(HeaderMap);

impl Handshake {
    /// Detects a WebSocket upgrade. Also moves a token from the subprotocols to `Authorization`, so that it is not
    /// echoed.
    pub(super) fn of(headers: &mut HeaderMap) -> Option<Box<Self>> {
        headers.get(header::UPGRADE).filter(|upgrade| upgrade.as_bytes().eq_ignore_ascii_case(b"websocket"))?;
        let (tokens, others): (Vec<&str>, Vec<&str>) =
            protocols(headers).partition(|name| name.starts_with(TOKEN_PROTOCOL));
        if let Some(token) = tokens.first() {
            let token = URL_SAFE_NO_PAD.decode(&token[TOKEN_PROTOCOL.len()..]).unwrap_or_default();
            let bearer = HeaderValue::from_bytes(&[b"Bearer ", &*token].concat());
            headers.insert(header::SEC_WEBSOCKET_PROTOCOL, others.join(",").parse().ok()?);
            headers.entry(header::AUTHORIZATION).or_insert(bearer.ok()?);
        }
        Some(Box::new(Self(headers.clone())))
    }

    /// Turns the response to a watch into the upgrade response.
    pub(super) fn accept(&self, mut response: Response) -> Result<Response, ApiError> {
        let is_known = self.0.get(header::SEC_WEBSOCKET_VERSION).is_some_and(|version| version == "13");
        let key = self.0.get(header::SEC_WEBSOCKET_KEY).filter(|_| is_known);
        let key = key.ok_or_else(|| ApiError::BadRequest("a WebSocket needs a key, and the version 13".to_owned()))?;
        let credentials = STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &[key.as_bytes(), KEY_SUFFIX].concat()));
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        let is_text =
            headers.remove(header::CONTENT_TYPE).is_some_and(|own| own.as_bytes().starts_with(b"application/json"));
        let chosen = protocols(&self.0).next().map(|name| (header::SEC_WEBSOCKET_PROTOCOL, name));
        let fixed = [
            (header::UPGRADE, "websocket"),
            (header::CONNECTION, "Upgrade"),
            (header::SEC_WEBSOCKET_ACCEPT, &credentials),
        ];
        headers.extend(fixed.into_iter().chain(chosen).filter_map(|(name, text)| Some((name, text.parse().ok()?))));
        Ok(response.map(|events| {
            Body::upgrade(move |connection| async move {
                serve(connection, events, is_text).await;
            })
        }))
    }
}

fn protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(str::trim).filter(|name| !name.is_empty())
}

/// Sends the events as messages. Returns `None` if either side aborts.
async fn serve(connection: Box<dyn Duplex>, mut events: Body, is_text: bool) -> Option<()> {
    let limits = WebSocketConfig::default()
        .read_buffer_size(INCOMING_BYTES_MAX)
        .max_frame_size(Some(INCOMING_BYTES_MAX))
        .max_message_size(Some(INCOMING_BYTES_MAX));
    let mut socket = WebSocketStream::from_raw_socket(connection, Role::Server, Some(limits)).await;
    let mut unsent = BytesMut::new();
    loop {
        tokio::select! {
            // Reading also replies to pings and close frames.
            heard = socket.next() => drop(heard?.ok()?),
            frame = events.frame() => match frame {
                Some(frame) => unsent.extend_from_slice(frame.ok()?.data_ref()?),
                None => break,
            },
        }
        let mut messages = futures_util::stream::iter(std::iter::from_fn(|| first_event(&mut unsent, is_text).map(Ok)));
        timeout(REQUEST_TIMEOUT, socket.send_all(&mut messages)).await.ok()?.ok()?;
    }
    let closed = async {
        socket.close(Some(CloseFrame { code: CloseCode::Normal, reason: "".into() })).await.ok()?;
        socket.next().await.map(drop)
    };
    timeout(CLOSING_TIMEOUT, closed).await.ok()?
}

/// Removes the first event from the buffer: a line, or a frame without its length prefix. Chunks from another region
/// can end anywhere.
fn first_event(bytes: &mut BytesMut, is_text: bool) -> Option<Message> {
    if is_text {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        return bytes.split_to(end + 1).freeze().try_into().ok().map(Message::Text);
    }
    let length = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    bytes.get(4..4 + length)?;
    bytes.advance(4);
    Some(Message::Binary(bytes.split_to(length).freeze()))
}

#[cfg(test)]
mod tests {
    use super::{BytesMut, first_event};

    #[test]
    fn events_are_found_wherever_chunks_end() {
        for (is_text, stream) in [(true, "{}\n[]\n"), (false, "\0\0\0\x03{}\n\0\0\0\x03[]\n")] {
            for size in 1..=stream.len() {
                let (mut unsent, mut events) = (BytesMut::new(), Vec::new());
                for chunk in stream.as_bytes().chunks(size) {
                    unsent.extend_from_slice(chunk);
                    events.extend(
                        std::iter::from_fn(|| first_event(&mut unsent, is_text)).map(|event| event.into_data()),
                    );
                }
                assert_eq!(events, ["{}\n", "[]\n"]);
            }
        }
    }
}
