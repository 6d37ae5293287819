//! The exchanges with `/admin` that are more than a GET.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use hanse_agent::error::explained;
use http::header::{CONNECTION, UPGRADE};
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper_util::rt::TokioIo;
use kube_client::Client;
use serde_json::Value;

use super::connection::block_on;
use super::exchange::{self, Request};
use super::{JSON, Kube};
use crate::client::ClientError;

const UPGRADE_TIMEOUT: Duration = Duration::from_secs(60);
const REFUSAL_BYTES_MAX: usize = 1 << 20;

/// POST without a body.
pub(crate) fn post(kube: &Kube, server: &str, path: &str) -> Result<Value, ClientError> {
    let request = Request { server, method: Method::POST, path, accept: JSON, body: &Value::Null };
    exchange::decode(&request, &exchange::send(&admitted(kube, server)?, &request)?)
}

/// Upgrades a connection. The returned socket carries its bytes in both directions.
pub(crate) fn upgrade(kube: &Kube, server: &str, method: Method, path: &str) -> Result<UnixStream, ClientError> {
    let client = admitted(kube, server)?;
    let (near, far) = UnixStream::pair().map_err(ClientError::Broken)?;
    far.set_nonblocking(true).map_err(ClientError::Broken)?;
    let work = async {
        let request = http::Request::builder().method(&method).uri(path);
        let request = request.header(CONNECTION, "Upgrade").header(UPGRADE, "hanse-admin").body(Vec::new().into());
        let response = client.send(request.map_err(explained)?).await.map_err(explained)?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            let (head, body) = response.into_parts();
            let body = Limited::new(body, REFUSAL_BYTES_MAX).collect().await.map_err(|error| explained(&*error))?;
            return Ok(Some(Response::from_parts(head, Vec::from(body.to_bytes()))));
        }
        let mut connection = TokioIo::new(hyper::upgrade::on(response).await.map_err(explained)?);
        let mut far = tokio::net::UnixStream::from_std(far).map_err(explained)?;
        // After an error the reader of `near` meets an early end.
        #[expect(clippy::disallowed_methods, reason = "the task ends with either connection, or with the command")]
        drop(tokio::spawn(async move { tokio::io::copy_bidirectional(&mut far, &mut connection).await }));
        Ok::<_, String>(None)
    };
    let refusal = block_on(Box::pin(async { tokio::time::timeout(UPGRADE_TIMEOUT, work).await.map_err(explained)? }));
    let refusal = refusal.map_err(|why| ClientError::Refused(format!("no response from {server}: {why}")))?;
    let Some(response) = refusal else { return Ok(near) };
    exchange::decode(&Request { server, method, path, accept: JSON, body: &Value::Null }, &response)?;
    Err(ClientError::Refused(format!("{server} has not upgraded the connection: let proxies pass `Upgrade`")))
}

/// The client of a server that has just admitted the user as an administrator.
fn admitted(kube: &Kube, server: &str) -> Result<Client, ClientError> {
    kube.get_at(server, "/admin/version")?;
    let client = kube.session().clients.iter().find(|(known, _)| known == server).map(|(_, client)| client.clone());
    client.ok_or_else(|| ClientError::Refused("the credentials have just changed: try again".to_owned()))
}
