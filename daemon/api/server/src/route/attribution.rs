//! Decides which daemon counts a request, so that a forwarded one counts once.
//!
//! The first daemon that serves a request counts it, and the daemon that refuses it counts the refusal. A request that
//! fails authorization is not counted, so a stranger cannot make a workspace look busy.

use hanse_base::id::ClusterId;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::{RouteTarget, is_for_home, is_question};
use hanse_api_context::services::Services;
use hanse_api_context::traffic::Counts;
use hanse_api_http::federation::Purpose;
use hanse_api_http::status::ApiError;

/// The workspace that a request counts for.
pub(crate) struct Attribution {
    cluster: ClusterId,
    role: Role,
}

/// This daemon's part in a request.
enum Role {
    Serves,
    /// It forwards the request to the home, which counts it.
    Forwards,
    /// It does a part of the work for a daemon that has counted the request.
    Helps,
}

impl Attribution {
    /// `None` for a request outside any logical cluster.
    pub(crate) fn of(authenticated: &AuthenticatedRequest<'_>, target: &RouteTarget) -> Option<Self> {
        let AuthenticatedRequest { request, purpose, forwarded, .. } = authenticated;
        let is_part = *forwarded
            && (*purpose != Purpose::Plain
                || is_question(request)
                || !is_for_home(request) && request.export.is_none());
        let (located, role) = match target {
            RouteTarget::Host | RouteTarget::Wildcard => return None,
            RouteTarget::Here(located) | RouteTarget::Elsewhere(located) if is_part => (located, Role::Helps),
            RouteTarget::Here(located) => (located, Role::Serves),
            RouteTarget::Elsewhere(located) => (located, Role::Forwards),
        };
        Some(Self { cluster: located.cluster.clone(), role })
    }

    /// Counts the completed request. Another daemon's refusal arrives as a response, not as a `failure`.
    pub(crate) fn count(&self, services: &Services, failure: Option<&ApiError>) {
        let refusals = u64::from(failure.is_some_and(is_refusal));
        let requests = match self.role {
            Role::Serves => 1,
            Role::Forwards => refusals,
            Role::Helps => 0,
        };
        if requests + refusals > 0 {
            services.traffic.add(&self.cluster, Counts { requests, refusals }, services.clock.monotonic());
        }
    }
}

fn is_refusal(failure: &ApiError) -> bool {
    matches!(failure, ApiError::OverLimit(..) | ApiError::TooManyRequests(_) | ApiError::StorageFull(_))
}
