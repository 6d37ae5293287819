//! Upgrades a request to `/admin` to a connection that carries a file.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use hanse_agent::error::explained;
use http::header::{CONNECTION, UPGRADE, USER_AGENT};
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use super::connection::block_on;
use super::exchange::{self, PROGRAM, Request};
use super::{JSON, Kube};
use crate::client::ClientError;

const UPGRADE_TIMEOUT: Duration = Duration::from_secs(60);
const REFUSAL_BYTES_MAX: usize = 1 << 20;

/// Upgrades a connection. The returned socket carries its bytes in both directions.
pub(crate) fn upgrade(kube: &Kube, method: Method, path: &str) -> Result<UnixStream, ClientError> {
    let context = kube.reached()?;
    let server = context.server().0;
    let client = kube.client(&context, server)?;
    let (near, far) = UnixStream::pair().map_err(ClientError::Broken)?;
    far.set_nonblocking(true).map_err(ClientError::Broken)?;
    let work = async {
        let request = http::Request::builder().method(&method).uri(path).header(USER_AGENT, PROGRAM);
        let request = request.header(CONNECTION, "Upgrade").header(UPGRADE, "hanse-admin").body(Vec::new().into());
        let response = client.send(request.map_err(explained)?).await.map_err(explained)?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            let (head, body) = response.into_parts();
            let body = Limited::new(body, REFUSAL_BYTES_MAX).collect().await.map_err(|error| explained(&*error))?;
            return Ok(Some(Response::from_parts(head, Vec::from(body.to_bytes()))));
        }
        let connection = hyper::upgrade::on(response).await.map_err(explained)?;
        let far = tokio::net::UnixStream::from_std(far).map_err(explained)?;
        #[expect(clippy::disallowed_methods, reason = "the task ends with the two connections, or with the command")]
        drop(tokio::spawn(relay(far, connection)));
        Ok::<_, String>(None)
    };
    let refusal = block_on(Box::pin(async { tokio::time::timeout(UPGRADE_TIMEOUT, work).await.map_err(explained)? }));
    // A transfer changes nothing before its file has arrived.
    let refusal = refusal.map_err(|why| ClientError::NoResponse { server: server.to_owned(), why })?;
    let Some(response) = refusal else { return Ok(near) };
    exchange::decode(&Request { server, method, path, accept: JSON, body: &Value::Null }, &response)?;
    Err(ClientError::Refused(format!("{server} has not upgraded the connection: let proxies pass `Upgrade`")))
}

/// Each direction ends by itself, so that the daemon's reason for rejecting an upload still reaches the command.
async fn relay(socket: tokio::net::UnixStream, connection: Upgraded) {
    let (from_command, to_command) = socket.into_split();
    let (from_daemon, to_daemon) = tokio::io::split(TokioIo::new(connection));
    tokio::join!(pass(from_command, to_daemon), pass(from_daemon, to_command));
}

/// After an error the reader of `to` meets an early end, and reports that.
async fn pass(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    drop(tokio::io::copy(&mut from, &mut to).await);
    drop(to.shutdown().await);
}
