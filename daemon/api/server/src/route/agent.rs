//! Authenticates the agents of mounted clusters and accepts their connections.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_store::state::State;
use hanse_tunnel::headers::{INSTANCE, upgrade};
use hanse_tunnel::message::{PROTOCOL, USER_PREFIX};
use http::StatusCode;
use http::header::UPGRADE;
use serde_json::json;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::mounted::not_here;
use hanse_api_authn::certificate::scoped::certified_key;
use hanse_api_authn::user::User;
use hanse_api_authz::identity::{confine, global_name};
use hanse_api_context::services::Services;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::federation::envelope::{all_headers, forwarded_response, target};
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose};
use hanse_api_http::request::{AgentVerb, Request, RequestKind};
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard;
use hanse_api_mount::object::Agent;

/// The ClusterAgent that the request names, if the credentials are its key or, for a registration, its invitation. RBAC
/// does not apply.
///
/// # Errors
/// 401: the agent does not exist, or the credentials do not match.
pub(super) fn proved(
    services: &Services,
    state: &State,
    cluster: &ClusterId,
    request: &Request,
    credentials: &ClientCredentials,
) -> Result<Agent, ApiError> {
    let RequestKind::Agent(name, verb) = &request.kind else { return Err(ApiError::Unauthorized) };
    let is_proved = |agent: &Agent| match credentials {
        ClientCredentials::Certificate(chain) => certified_key(chain).as_ref() == Some(&agent.id.key_hash),
        ClientCredentials::Token(secret) => {
            *verb == AgentVerb::Register && agent.is_invited_by(secret.expose(), services.clock.wall_ms())
        }
        ClientCredentials::Anonymous => false,
    };
    Agent::get(state, cluster, name).filter(is_proved).ok_or(ApiError::Unauthorized)
}

/// The agent's user for admission and the audit log.
pub(super) fn user(agent: &Agent) -> User {
    let mut user = User::authenticated(&format!("{USER_PREFIX}{}", agent.id.name), "", std::iter::empty());
    confine(&mut user, agent.id.cluster.as_str());
    user
}

/// Returns the data for an invitation, because tenants may not list Shards. The regions start with the home, and
/// unreachable ones come last.
pub(super) fn place(
    services: &Services,
    user: &User,
    ClusterLocation { cluster, group }: &ClusterLocation,
) -> Result<Response, ApiError> {
    let (state, mut regions) = (services.federation.local().read_local(), services.federation.regions());
    if let Some(new) = regions.iter().find(|view| view.reachable && shard::get(&state, view.group.as_str()).is_none()) {
        return Err(ApiError::Unavailable(format!(
            "the address of region {} is not known yet, please try again",
            new.region
        )));
    }
    regions.sort_by_key(|region| (!region.reachable, region.group < *group, region.group.clone()));
    let urls = regions
        .iter()
        .filter_map(|view| Some((&view.region, shard::get(&state, view.group.as_str())?["spec"]["baseURL"].take())));
    let page =
        json!({"cluster": cluster, "user": global_name(user, cluster.as_str()), "regions": urls.collect::<Vec<_>>()});
    Ok(json_page(page.to_string().into()))
}

/// Accepts a control or a data connection.
pub(super) async fn connect(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let AuthenticatedRequest { request, credentials, headers, forwarded, .. } = authenticated;
    let state = services.federation.local().read_local();
    let agent = proved(services, &state, cluster, request, credentials)?;
    let region = agent.local_region(&state).cloned().ok_or_else(|| {
        ApiError::ForbiddenPath(format!(
            "region {} is not among spec.regions of the ClusterAgent {}",
            state.group(),
            agent.id.name
        ))
    })?;
    let instance = headers.get(INSTANCE).and_then(|instance| instance.to_str().ok());
    let instance = instance.filter(|_| headers.get(UPGRADE).is_some_and(|protocol| protocol == PROTOCOL));
    let instance = instance
        .ok_or_else(|| ApiError::BadRequest(format!("ask for an upgrade to {PROTOCOL}, with the header {INSTANCE}")))?;
    if matches!(request.kind, RequestKind::Agent(_, AgentVerb::Control)) && !forwarded {
        let (tunnels, process, closing) =
            (Arc::clone(&services.tunnels), (agent.id, instance.to_owned()), services.closing.subscribe());
        return Ok(switching(Body::upgrade(|connection| async move {
            tunnels.control(process, connection, closing).await
        })));
    }
    if let Some(tunnel) = services.tunnels.of_instance(&agent.id, instance) {
        return Ok(switching(tunnel.data()));
    }
    // A load balancer sent this data connection to a different daemon than the control connection.
    for daemon in services.federation.daemons(&[region]).into_iter().filter(|_| !forwarded) {
        let request = ForwardedRequest {
            method: "GET".to_owned(),
            target: target(cluster, &request.rest, request),
            headers: all_headers(headers),
            body: Bytes::new(),
            credentials: credentials.clone(),
            purpose: Purpose::Plain,
        };
        if let Ok(response) = services.federation.forward_to(daemon, request).await
            && response.status == StatusCode::SWITCHING_PROTOCOLS
        {
            return Ok(forwarded_response(response));
        }
    }
    Ok(not_here())
}

fn switching(body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    upgrade(response.headers_mut(), PROTOCOL);
    response
}
