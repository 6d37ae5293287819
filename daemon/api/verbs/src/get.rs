//! GET of one object.

use std::sync::Arc;

use hanse_base::id::Revision;
use hanse_store::state::State;
use http::StatusCode;

use crate::call::Call;
use crate::default_role;
use crate::form::Form;
use hanse_api_export::system;
use hanse_api_http::body::Answer;
use hanse_api_http::limits::REVISION_PATIENCE;
use hanse_api_http::query::WantedRevision;
use hanse_api_http::status::Failure;

/// Responds with the object's stored bytes. Without `resourceVersion` the read is linearizable.
pub(crate) async fn get(call: &Call<'_>) -> Result<Answer, Failure> {
    let form = Form::of(call)?;
    let name = call.name()?;
    let key = call.key(name)?;
    let state = state(call, WantedRevision::parse(call.query.text("resourceVersion"))?).await?;
    let Some(object) = state.get(&key) else {
        return form.object(StatusCode::OK, &default_role::instead(call, name)?.to_string().into());
    };
    call.expect_visible(&key, object)?;
    form.object(StatusCode::OK, &call.view.bytes(object).await?)
}

/// The state that serves a read with this `resourceVersion`.
///
/// # Errors
/// 503 if a linearizable read is unavailable; 504 if the replica does not reach the revision in time.
pub(crate) async fn state(call: &Call<'_>, wanted: WantedRevision) -> Result<Arc<State>, Failure> {
    let state = match wanted {
        WantedRevision::Latest => call.home.read().await?,
        WantedRevision::Any => call.home.view(),
        WantedRevision::Given(revision) => call.home.read_from(Revision(revision), REVISION_PATIENCE).await?,
    };
    Ok(if call.path.verb.reads() { system::shown(state, call.cluster, call.kind) } else { state })
}
