//! A request between the server, which knows who sends it, and the place where it is answered.

use std::sync::Arc;

use http::header::HeaderMap;

use hanse_api_authn::user::User;
use hanse_api_authz::rule::Action;
use hanse_api_context::annotations::Annotations;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_http::federation::{Proof, Purpose};
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::Failure;

/// A request whose sender is known, on its way to where it is answered.
pub(crate) struct Inquiry<'a> {
    pub(crate) method: http::Method,
    pub(crate) request: Request,
    pub(crate) headers: HeaderMap,
    pub(crate) body: &'a mut RequestBody,
    pub(crate) user: Arc<User>,
    pub(crate) proof: Proof,
    pub(crate) purpose: Purpose,
    /// Whether another daemon carried it here: it is never carried further.
    pub(crate) carried: bool,
    /// `None` where the request is not audited.
    pub(crate) annotations: Option<Annotations>,
    pub(crate) warnings: RefusalWarnings,
}

impl Inquiry<'_> {
    /// The 403 for its sender. That for a mounted cluster reads as any other, so that it tells a stranger nothing.
    pub(super) fn refused(&self, reason: &str) -> Failure {
        let Request { kind, rest, raw_query, .. } = &self.request;
        let inner =
            (*kind == RequestKind::Mounted).then(|| Request::parse(&self.method, rest, raw_query).ok()).flatten();
        Action::of(inner.as_ref().unwrap_or(&self.request)).refused(&self.user.name, reason)
    }
}
