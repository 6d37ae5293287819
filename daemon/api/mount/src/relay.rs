//! Sends an [`Errand`] from a consumer's home to the agent of a cluster: through a local tunnel, or by way of a daemon
//! that holds one. That daemon takes an errand only from the consumer's home, so a region reaches only the objects of
//! its own workspaces.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_delivery::errand::{ERRAND, Errand, Purpose};
use hanse_tunnel::headers::{CLUSTER, passing};
use http::header::CONTENT_LENGTH;
use http::{HeaderName, HeaderValue, Request, StatusCode};
use http_body_util::Full;

use crate::object::Mount;
use crate::tunnel::SendError;
use crate::tunnels::Tunnels;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::federation::envelope::{all_headers, forwarded_response};
use hanse_api_http::federation::{self, Federation, ForwardError, ForwardedRequest, ForwardedResponse};

/// The target of an errand between daemons. Clients cannot send it.
pub const TARGET: &str = "/errand/v1";
/// The id of the mounted workspace.
const MOUNT: &str = "hanse-mount";
/// The path and query of the request for the agent.
const PATH: &str = "hanse-path";

/// Sends a request to the agent of the mounted workspace `mount`.
///
/// # Errors
/// No daemon holds a tunnel of that agent, or the response was lost.
pub async fn send(
    tunnels: &Tunnels,
    federation: &dyn Federation,
    mount: &ClusterId,
    errand: &Errand,
    mut request: Request<Bytes>,
) -> Result<Response, SendError> {
    let found = Mount::of(&federation.local().read_local(), mount).or(Err(SendError::NotSent))?;
    *request.headers_mut() = passing(request.headers());
    request.headers_mut().remove(CONTENT_LENGTH);
    request.headers_mut().insert(ERRAND, errand.header().ok_or(SendError::NotSent)?);
    match here(tunnels, &found, request.clone()).await {
        Err(SendError::NotSent) => {}
        sent => return sent,
    }
    let mut headers = all_headers(request.headers());
    headers.extend([(MOUNT.to_owned(), mount.to_string()), (PATH.to_owned(), request.uri().to_string())]);
    let forwarded = ForwardedRequest {
        method: request.method().to_string(),
        target: TARGET.to_owned(),
        headers,
        body: request.into_body(),
        credentials: federation::ClientCredentials::Anonymous,
        purpose: federation::Purpose::Plain,
    };
    let (mut daemons, last) = (federation.daemons(&found.agent.regions), tunnels.holders.get(&found.agent.id));
    daemons.sort_by_key(|(_, daemon)| Some(*daemon) != last);
    for (region, daemon) in daemons {
        match federation.forward_to((region, daemon), forwarded.clone()).await {
            Ok(response) if is_relayed(&response) => {
                tunnels.holders.put(found.agent.id.clone(), daemon);
                let mut response = forwarded_response(response);
                response.headers_mut().remove(MOUNT);
                return Ok(response);
            }
            Ok(response) if response.status == StatusCode::GATEWAY_TIMEOUT => return Err(SendError::NoResponse),
            Err(ForwardError::Unknown { .. }) => return Err(SendError::NoResponse),
            Ok(_) | Err(ForwardError::Unreachable { .. }) => {}
        }
    }
    Err(SendError::NotSent)
}

/// Whether a response is the agent's. A daemon of an earlier release sends a refusal of its own.
fn is_relayed(response: &ForwardedResponse) -> bool {
    response.headers.iter().any(|(name, _)| name == MOUNT)
}

/// Handles the errand of a daemon of the group `from`.
pub async fn respond(
    tunnels: &Tunnels,
    federation: &dyn Federation,
    from: &GroupId,
    forwarded: &ForwardedRequest,
) -> ForwardedResponse {
    let sent = match received(federation, from, forwarded) {
        Some((mount, request)) => here(tunnels, &mount, request).await,
        None => Err(SendError::NotSent),
    };
    let status = match sent {
        Ok(response) => {
            let (head, body) = response.into_parts();
            let mut headers = all_headers(&head.headers);
            headers.push((MOUNT.to_owned(), String::new()));
            return ForwardedResponse { status: head.status.as_u16(), headers, body };
        }
        Err(SendError::NotSent) => StatusCode::MISDIRECTED_REQUEST,
        Err(SendError::NoResponse) => StatusCode::GATEWAY_TIMEOUT,
    };
    ForwardedResponse { status: status.as_u16(), headers: Vec::new(), body: Body::empty() }
}

/// The mount and the request of an errand that its sender may make.
fn received(federation: &dyn Federation, from: &GroupId, sent: &ForwardedRequest) -> Option<(Mount, Request<Bytes>)> {
    let header = |(name, value): &(String, String)| {
        Some((HeaderName::from_bytes(name.as_bytes()).ok()?, HeaderValue::from_str(value).ok()?))
    };
    let (headers, state) = (sent.headers.iter().filter_map(header).collect(), federation.local().read_local());
    // The daemon that holds the tunnel authenticates the user of an ordered cluster itself.
    let errand = Errand::of(&headers).filter(|errand| !matches!(errand.purpose, Purpose::Enter { .. }))?;
    state.home_of(&ClusterId::new(&errand.consumer).ok()?).filter(|home| *home == from)?;
    let mount = Mount::of(&state, &ClusterId::new(headers.get(MOUNT)?.to_str().ok()?).ok()?).ok()?;
    let request = Request::builder().method(sent.method.as_str()).uri(headers.get(PATH)?.as_bytes());
    let mut request = request.body(sent.body.clone()).ok()?;
    *request.headers_mut() = passing(&headers);
    request.headers_mut().insert(ERRAND, errand.header()?);
    Some((mount, request))
}

async fn here(tunnels: &Tunnels, mount: &Mount, mut request: Request<Bytes>) -> Result<Response, SendError> {
    let tunnel = tunnels.best(&mount.agent.id, &mount.name).ok_or(SendError::NotSent)?;
    request.headers_mut().insert(CLUSTER, HeaderValue::from_str(&mount.name).or(Err(SendError::NotSent))?);
    tunnel.send(request.map(Full::new), tunnel.lost()).await
}
