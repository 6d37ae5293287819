//! Lets every authenticated user ask who they are, also in a workspace that they may not enter.
//!
//! The daemon answers such a SelfSubjectReview outside any logical cluster. So the response is the same for a closed
//! workspace, a closed mount and a path that does not exist.

use hanse_api_authn::user::{ACCOUNT_PREFIX, ORIGIN};
use hanse_api_authz::impersonation;
use hanse_api_http::federation::ClientCredentials;
use hanse_api_http::request::{Request, Target};
use hanse_api_http::status::ApiError;

use crate::route::authenticated_request::AuthenticatedRequest;

const PATH: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

/// Whether the request is a SelfSubjectReview about its own sender, outside the virtual workspaces.
pub(super) fn is_asked(authenticated: &AuthenticatedRequest<'_>) -> bool {
    let AuthenticatedRequest { method, request, headers, credentials, .. } = authenticated;
    *method == http::Method::POST
        && request.rest == PATH
        && request.export.is_none()
        && request.lifecycle.is_none()
        && !request.is_for_schemas
        && *credentials != ClientCredentials::Anonymous
        && matches!(impersonation::requested(headers), Ok(None))
}

/// Readdresses a refused review to the host. Returns false for any other request.
///
/// # Errors
/// 400: the query is malformed.
pub(super) fn redirect(authenticated: &mut AuthenticatedRequest<'_>) -> Result<bool, ApiError> {
    // A service account's request for its own logical cluster leaves the check of the account to that home.
    let user = &authenticated.user;
    let is_origin = |id: &str| user.name.starts_with(ACCOUNT_PREFIX) && user.extra(ORIGIN).iter().any(|own| own == id);
    let is_unconfirmed = matches!(&authenticated.request.target, Target::Cluster(text) if is_origin(text.as_str()));
    if !is_asked(authenticated) || is_unconfirmed {
        return Ok(false);
    }
    authenticated.request = Request::parse(&authenticated.method, PATH, &authenticated.request.raw_query)?;
    Ok(true)
}
