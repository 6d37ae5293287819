//! Passes a user's request on to the cluster of a binding, and streams the response back.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_tunnel::headers::stays_below;
use http::header::{LOCATION, SET_COOKIE};

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::inactive;
use hanse_api_context::services::Services;
use hanse_api_export::delivery::Delivery;
use hanse_api_http::body::Response;
use hanse_api_http::status::ApiError;
use hanse_api_mount::relay;
use hanse_api_mount::tunnel::SendError;

/// The response ends when the daemon stops, or when the workspace becomes inactive or is deleted.
///
/// # Errors
/// 503 if the cluster is out of reach; 504 if it may have made a change; 429 for too many open requests.
pub(super) async fn pass(
    services: &Arc<Services>,
    authenticated: &AuthenticatedRequest<'_>,
    (consumer, delivery): (&ClusterId, &Delivery),
    purpose: Purpose,
    body: Bytes,
) -> Result<Response, ApiError> {
    let AuthenticatedRequest { method, request, headers, user, .. } = authenticated;
    let mark = if request.raw_query.is_empty() { "" } else { "?" };
    let sent = http::Request::builder().method(method).uri(format!("{}{mark}{}", request.rest, request.raw_query));
    let sent = sent.body(body).ok().filter(|_| stays_below(&request.rest));
    let mut sent = sent.ok_or_else(|| ApiError::BadRequest("the URL is too long, or holds `..`".to_owned()))?;
    *sent.headers_mut() = http::HeaderMap::clone(headers);
    let permit = services.concurrency.take(consumer, &user.name)?;
    let (cluster, mount) = delivery.destination(consumer).map_err(ApiError::OutOfReach)?;
    let errand = delivery.errand(consumer, purpose);
    let mut response = match relay::send(&services.tunnels, &*services.federation, &mount, &errand, sent).await {
        Ok(response) => response,
        Err(SendError::NoResponse) if !method.is_safe() => {
            let why = "the change may have happened or may still happen; read before trying again";
            return Err(ApiError::Timeout(format!("the way to cluster {cluster} broke: {why}")));
        }
        Err(_) => return Err(ApiError::OutOfReach(format!("cluster {cluster} is out of reach"))),
    };
    // A client would follow a redirect with its credentials for Hanse.
    [LOCATION, SET_COOKIE].iter().for_each(|name| drop(response.headers_mut().remove(name)));
    let mut closing = services.closing.subscribe();
    let closed = async move { drop(closing.wait_for(|closing| *closing).await) };
    let offline = inactive::ended(Arc::clone(services.federation.local()), consumer.clone(), inactive::is_emptied);
    Ok(response.map(|body| body.until(closed).until(offline).holding(permit)))
}
