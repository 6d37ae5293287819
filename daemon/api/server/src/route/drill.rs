//! Keeps providers, controllers of types, agents and mounted clusters away from a drill: see [`hanse_store::drill`].
//! Requests across logical clusters omit drills by their selection.

use hanse_store::drill::is_drill;
use hanse_store::home::Home;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::{Permit, RouteTarget};
use hanse_api_http::request::RequestKind;
use hanse_api_http::status::ApiError;

/// Rejects a request through a virtual workspace, of an agent or for a mounted cluster, if it involves a drill.
pub(super) fn check(
    home: &dyn Home,
    permit: &Permit,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<(), ApiError> {
    let request = &authenticated.request;
    let is_of_cluster = matches!(request.kind, RequestKind::Mounted | RequestKind::Agent(..) | RequestKind::AgentPlace);
    if !is_of_cluster && request.export.is_none() && request.lifecycle.is_none() {
        return Ok(());
    }

    // Agents and controllers repeat a request after 503, so they find the living region when its address leads there.
    if home.read_local().is_drill() {
        return Err(ApiError::Unavailable("this region is a drill: it serves no provider and no cluster".to_owned()));
    }

    let target = match permit.target() {
        RouteTarget::Here(located) | RouteTarget::Elsewhere(located) => Some(&located.cluster),
        RouteTarget::Host | RouteTarget::Wildcard => None,
    };
    let provider = request.export.as_ref().map(|(provider, _)| provider);
    if target.into_iter().chain(provider).any(|cluster| is_drill(cluster.as_str())) {
        return Err(authenticated.refused("the workspace is a drill, which no provider and no cluster sees"));
    }
    Ok(())
}
