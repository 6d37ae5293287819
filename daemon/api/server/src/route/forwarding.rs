//! Forwards a request to another region and relays the response.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::StreamExt;
use hanse_base::id::ClusterId;
use http_body_util::BodyStream;

use crate::route::inquiry::Inquiry;
use hanse_api_context::metrics::CarriedOut;
use hanse_api_context::services::{Services, Slot};
use hanse_api_http::body::{Answer, Body, BodyError};
use hanse_api_http::federation::envelope::{carried_answer, carried_headers, target};
use hanse_api_http::federation::locate::Located;
use hanse_api_http::federation::{Carried, CarriedAnswer, CarryError, Purpose};
use hanse_api_http::status::Failure;

/// Forwards the request to the home of the logical cluster.
pub(super) async fn forward(
    services: &Arc<Services>,
    inquiry: Inquiry<'_>,
    located: &Located,
) -> Result<Answer, Failure> {
    if inquiry.carried {
        return Err(Failure::Unavailable(format!(
            "this group is not the home of the logical cluster {}, please try again",
            located.cluster
        )));
    }
    let watch = inquiry.request.is_watch();
    let request = carried_request(inquiry, &located.cluster).await?;
    let answer = services.federation.carry(&located.group, request).await;
    services.metrics.carried_out(match &answer {
        Ok(_) => CarriedOut::Answered,
        Err(CarryError::Unreachable { .. }) => CarriedOut::Unreachable,
        Err(CarryError::Unknown { .. }) => CarriedOut::Unknown,
    });
    let answer = answer?;
    if watch { carried_watch(services, answer) } else { Ok(carried_answer(answer)) }
}

/// Builds the forwarded request, with the logical cluster's id in place of its path.
///
/// # Errors
/// The body cannot be read.
async fn carried_request(inquiry: Inquiry<'_>, cluster: &ClusterId) -> Result<Carried, Failure> {
    let Inquiry { method, request, headers, body, proof, .. } = inquiry;
    Ok(Carried {
        method: method.as_str().to_owned(),
        target: target(cluster, &request.rest, &request),
        headers: carried_headers(&headers),
        body: body.read().await?,
        proof,
        purpose: Purpose::Plain,
    })
}

/// Like [`carried_answer`], but the stream counts as one of this daemon's watches, and ends when this server stops.
fn carried_watch(services: &Arc<Services>, carried: CarriedAnswer) -> Result<Answer, Failure> {
    let slot = Slot::watch(services)?;
    let mut closing = services.closing.subscribe();
    let closed = Box::pin(async move { drop(closing.wait_for(|closing| *closing).await) });
    Ok(carried_answer(carried).map(|body| {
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
