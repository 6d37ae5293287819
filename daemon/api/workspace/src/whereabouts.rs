//! Follows a parent that is moving to the group that can reserve a name below it.
//!
//! A group that does not serve the parent only fails a reservation. The creator then asks it for the parent's home, and
//! the response waits while the parent is about to arrive there.

use hanse_base::id::{ClusterId, GroupId};
use hanse_store::format;
use hanse_store::home::Home;
use serde_json::json;

use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardError, ForwardedRequest, ForwardedResponse, NameReservation, moving};
use hanse_api_http::limits::HOPS_MAX;
use hanse_api_http::status::ApiError;

/// The path at which daemons ask for the home of a logical cluster. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/whereabouts";
const RESPONSE_BYTES_MAX: usize = 1 << 10;

/// Reserves a name at the parent's home, which this group takes to be `at`.
pub(crate) async fn reserve_name(
    services: &Services,
    at: &GroupId,
    (parent, name): (&ClusterId, &str),
    id: &ClusterId,
) -> Result<NameReservation, ForwardError> {
    let federation = &services.federation;
    let (mut at, mut named_by) = (at.clone(), federation.local().group().clone());
    let mut reserved = federation.reserve_name(&at, parent, name, id).await;
    for _ in 1..HOPS_MAX {
        if reserved.is_ok() || federation.local().read_local().format() < format::WITH_MOVES {
            break;
        }
        let Some(next) = ask(services, &at, parent, &named_by).await else { break };
        named_by = std::mem::replace(&mut at, next);
        reserved = federation.reserve_name(&at, parent, name, id).await;
    }
    reserved
}

/// The group to try after `at`, which may be `at` again. `None` if no move explains the failure.
async fn ask(services: &Services, at: &GroupId, parent: &ClusterId, named_by: &GroupId) -> Option<GroupId> {
    let home = services.federation.local();
    if at == home.group() {
        return home_of(&**home, parent, named_by).await.ok().flatten();
    }
    if !services.policies.reaches(at) {
        let state = home.read_local();
        return state.home_of(parent).filter(|known| *known != at && *known != named_by).cloned();
    }
    let request = ForwardedRequest::internal(TARGET, json!([parent, named_by]).to_string());
    services.federation.forward(at, request).await.ok()?.json::<Option<GroupId>>(RESPONSE_BYTES_MAX).await.flatten()
}

/// The home of a logical cluster that has moved. `named_by` is the group that takes this one for it.
async fn home_of(home: &dyn Home, id: &ClusterId, named_by: &GroupId) -> Result<Option<GroupId>, ApiError> {
    home.read_linearizable().await?;
    moving::arrival(home, id, Some(named_by.as_str())).await?;
    let state = home.read_local();
    Ok(state.home_of(id).filter(|_| moving::has_moved(&state, id)).cloned())
}

/// The response at [`TARGET`].
pub async fn respond(home: &dyn Home, body: &[u8]) -> ForwardedResponse {
    let found = match serde_json::from_slice::<(ClusterId, GroupId)>(body) {
        Ok((id, named_by)) => home_of(home, &id, &named_by).await,
        Err(error) => Err(ApiError::BadRequest(error.to_string())),
    };
    let (status, body) = match found {
        Ok(group) => (200, json!(group).to_string().into()),
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}
