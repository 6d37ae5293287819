//! Serves `/clusters/<path>/move` at the workspace's home.

use std::sync::Arc;

use hanse_base::id::ClusterId;

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_admission::Admission;
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::status::ApiError;
use hanse_api_workspace::Sender;
use hanse_api_workspace::handover::request::MoveRequest;

/// Begins, reports or cancels the move of a workspace to another region.
pub(super) async fn respond(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    id: &ClusterId,
) -> Result<Response, ApiError> {
    let body = authenticated.body.read().await?;
    let AuthenticatedRequest { request, headers, user, credentials, forwarded, .. } = &*authenticated;
    let sender = Sender { credentials, request, forwarded: *forwarded };
    MoveRequest { services, admission, id, user, headers, sender }.respond(&body).await
}
