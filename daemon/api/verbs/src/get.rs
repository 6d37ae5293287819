//! GET of one object.

use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_store::format;
use hanse_store::state::State;
use http::StatusCode;

use crate::call::Call;
use crate::default_role;
use crate::response_format::ResponseFormat;
use hanse_api_export::{bound_schemas, cache, system};
use hanse_api_http::body::Response;
use hanse_api_http::federation::moving;
use hanse_api_http::limits::REVISION_TIMEOUT;
use hanse_api_http::memory;
use hanse_api_http::query::RequestedRevision;
use hanse_api_http::status::ApiError;

/// Responds with the object's stored bytes. Without `resourceVersion` the read is linearizable.
pub(crate) async fn get(call: &Call<'_>) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let name = call.name()?;
    let key = call.key(name)?;
    let state = state(call, RequestedRevision::parse(call.query.text("resourceVersion"))?).await?;
    let object = state.get(&key).ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    call.expect_visible(&key, object)?;
    let response = form.object(StatusCode::OK, &call.view.bytes(object).await?)?;
    // Indentation and defaults can multiply the size. The response is kept only if its user has room for that.
    drop(memory::hold(|| memory::length(response.body()).saturating_sub(2 * object.size()))?);
    Ok(response)
}

/// The state that serves a read with this `resourceVersion`.
///
/// # Errors
/// 503 if a linearizable read is unavailable; 504 if the replica does not reach the revision in time.
pub(crate) async fn state(call: &Call<'_>, desired: RequestedRevision) -> Result<Arc<State>, ApiError> {
    let state = match desired {
        RequestedRevision::Latest => call.home.read_linearizable().await?,
        RequestedRevision::Any => call.home.read_local(),
        RequestedRevision::Given(revision) => not_older(call, Revision(revision)).await?,
    };
    if !call.path.verb.reads() {
        return Ok(state);
    }
    cache::source::expect_current(call, &state)?;
    bound_schemas::shown(call, default_role::shown(call, system::shown(state, call.cluster, call.kind)))
}

/// Waits for a revision. It may be one of the workspace's next home, while this replica has not applied the departure.
async fn not_older(call: &Call<'_>, revision: Revision) -> Result<Arc<State>, ApiError> {
    let state = call.home.read_local();
    let may_have_left = |id: &&ClusterId| {
        state.revision() < revision && state.format() >= format::WITH_MOVES && state.cluster(id).is_some()
    };
    let Some(id) = call.cluster.filter(may_have_left) else {
        return Ok(call.home.read_from(revision, REVISION_TIMEOUT).await?);
    };
    if state.transit(id).is_some() {
        expect_stayed(call, id).await?;
    }
    let reached = call.home.read_from(revision, REVISION_TIMEOUT).await;
    if reached.is_err() {
        expect_stayed(call, id).await?;
    }
    Ok(reached?)
}

async fn expect_stayed(call: &Call<'_>, id: &ClusterId) -> Result<(), ApiError> {
    let newest = call.home.read_linearizable().await;
    if newest.is_ok_and(|state| moving::is_away(&state, id)) { Err(moving::interrupted()) } else { Ok(()) }
}
