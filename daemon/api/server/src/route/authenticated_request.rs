//! An authenticated request, as the server passes it to routing.

use std::sync::Arc;

use http::header::HeaderMap;

use crate::route::ledger::Ledger;
use hanse_api_authn::user::User;
use hanse_api_authz::rule::Action;
use hanse_api_context::annotations::Annotations;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_http::federation::{ClientCredentials, Purpose};
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::ApiError;

/// An authenticated request that has not been routed yet.
pub(crate) struct AuthenticatedRequest<'a> {
    pub(crate) method: http::Method,
    pub(crate) request: Request,
    pub(crate) headers: Arc<HeaderMap>,
    pub(crate) body: &'a mut RequestBody,
    pub(crate) user: Arc<User>,
    pub(crate) credentials: ClientCredentials,
    pub(crate) purpose: Purpose,
    /// Whether another daemon forwarded it here. It is forwarded again only after a move.
    pub(crate) forwarded: bool,
    /// `None` for a read.
    pub(crate) ledger: Option<Arc<Ledger>>,
    /// `None` if the request is not audited.
    pub(crate) annotations: Option<Annotations>,
    pub(crate) warnings: RefusalWarnings,
}

impl AuthenticatedRequest<'_> {
    /// The same request, with another body if one is given. The original stays for a further round.
    pub(super) fn with_body<'b>(&'b mut self, body: Option<&'b mut RequestBody>) -> AuthenticatedRequest<'b> {
        AuthenticatedRequest {
            method: self.method.clone(),
            request: self.request.clone(),
            headers: Arc::clone(&self.headers),
            body: body.unwrap_or(self.body),
            user: Arc::clone(&self.user),
            credentials: self.credentials.clone(),
            purpose: self.purpose.clone(),
            forwarded: self.forwarded,
            ledger: self.ledger.clone(),
            annotations: self.annotations.clone(),
            warnings: self.warnings.clone(),
        }
    }

    /// The 403 for the request's user. For a mounted cluster it reads like any other 403, so it does not reveal the
    /// mount.
    pub(super) fn refused(&self, reason: &str) -> ApiError {
        let Request { kind, rest, raw_query, .. } = &self.request;
        let inner =
            (*kind == RequestKind::Mounted).then(|| Request::parse(&self.method, rest, raw_query).ok()).flatten();
        Action::of(inner.as_ref().unwrap_or(&self.request)).refused(&self.user.name, reason)
    }
}
