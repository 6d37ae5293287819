//! Forwards a request to another region and relays the response.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::StreamExt;
use hanse_base::id::ClusterId;
use http_body_util::BodyStream;

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_context::metrics::ForwardOutcome;
use hanse_api_context::services::{ConcurrencyPermit, Services};
use hanse_api_http::body::{Body, BodyError, Response};
use hanse_api_http::federation::envelope::{forwarded_headers, forwarded_response, target, upgrade_headers};
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::federation::{ForwardError, ForwardedRequest, ForwardedResponse, Purpose, moving};
use hanse_api_http::status::ApiError;

/// Forwards the request to the home of the logical cluster. One that was forwarded here goes on only after a move.
pub(super) async fn forward(
    services: &Arc<Services>,
    authenticated: AuthenticatedRequest<'_>,
    located: &ClusterLocation,
) -> Result<Response, ApiError> {
    let onward = match authenticated.forwarded {
        true => {
            Some(moving::onward(&services.federation.local().read_local(), &located.cluster, &authenticated.headers)?)
        }
        false => None,
    };
    let watch = authenticated.request.is_watch();
    let mut request = forwarded_request(authenticated, &located.cluster).await?;
    request.headers.extend(onward);
    let response = services.federation.forward(&located.group, request).await;
    services.metrics.forwarded_out(match &response {
        Ok(_) => ForwardOutcome::Answered,
        Err(ForwardError::Unreachable { .. }) => ForwardOutcome::Unreachable,
        Err(ForwardError::Unknown { .. }) => ForwardOutcome::Unknown,
    });
    let response = response?;
    if watch { forwarded_watch(services, response) } else { Ok(forwarded_response(response)) }
}

/// Builds the forwarded request, with the logical cluster's id in place of its path.
///
/// # Errors
/// The body cannot be read.
async fn forwarded_request(
    authenticated: AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<ForwardedRequest, ApiError> {
    let AuthenticatedRequest { method, request, headers, body, credentials, .. } = authenticated;
    Ok(ForwardedRequest {
        method: method.as_str().to_owned(),
        target: target(cluster, &request.rest, &request),
        headers: forwarded_headers(&headers).into_iter().chain(upgrade_headers(&headers, &request)).collect(),
        body: body.read().await?,
        credentials,
        purpose: Purpose::Plain,
    })
}

/// Like [`forwarded_response`], but the stream counts as one of this daemon's watches, and ends when this server stops.
fn forwarded_watch(services: &Arc<Services>, forwarded: ForwardedResponse) -> Result<Response, ApiError> {
    let slot = ConcurrencyPermit::watch(services)?;
    let mut closing = services.closing.subscribe();
    let closed = Box::pin(async move { drop(closing.wait_for(|closing| *closing).await) });
    Ok(forwarded_response(forwarded).map(|body| {
        let frames = BodyStream::new(body).take_until(closed);
        Body::stream(frames.filter_map(move |frame| {
            // The permit lives as long as the stream.
            let _held = &slot;
            let data: Option<Result<Bytes, BodyError>> = match frame {
                Ok(frame) => frame.into_data().ok().map(Ok),
                Err(error) => Some(Err(error)),
            };
            std::future::ready(data)
        }))
    }))
}
