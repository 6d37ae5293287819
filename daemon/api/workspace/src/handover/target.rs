//! The target's part of a move: commits the steps that the source asks for. Its own leader opens the parcel.

use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::ForwardedResponse;
use hanse_api_http::limits::REVISION_TIMEOUT;
use hanse_api_http::status::ApiError;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_store::format;
use hanse_store::handover::{Handover, HandoverRequest, Step};
use hanse_store::sites::Sites;
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use hanse_store::txn::{Outcome, Precondition, Refusal};

use crate::handover::Standing;
use crate::handover::migration::mark_moved_in;

/// The response at [`TARGET`](super::TARGET).
pub async fn respond(services: &Services, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let (status, body) = match serve(services, from, body).await {
        Ok(standing) => (200, serde_json::json!(standing).to_string().into()),
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

async fn serve(services: &Services, from: &GroupId, body: &[u8]) -> Result<Standing, ApiError> {
    let HandoverRequest { id, epoch, step, after } =
        HandoverRequest::decode(body).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let home = services.federation.local();
    let follows = vec![Precondition::At(Transit::key(&id), after)];
    let state = match step {
        Some(Step::Receive(_)) => home.read_local(),
        _ => home.read_linearizable().await?,
    };
    // A member that reads only an older format would stop at the command.
    if state.format() < format::WITH_MOVES {
        return Err(ApiError::Unavailable("its upgrade is not finalized".to_owned()));
    }
    let is_receiving = matches!(state.transit(&id), Some(Transit { phase: Phase::Receiving { .. }, .. }));
    let (step, preconditions) = match step {
        Some(step @ Step::Expect(_)) if state.epoch(&id) <= epoch => (step, Vec::new()),
        Some(Step::Receive(mut page)) => {
            mark_moved_in(&id, &mut page.objects)?;
            (Step::Receive(page), follows)
        }
        Some(Step::Drop) if is_receiving && standing(&state, &id).record == after => (Step::Drop, follows),
        None | Some(Step::Expect(_) | Step::Drop) => return Ok(standing(&state, &id)),
        Some(_) => return Err(ApiError::BadRequest("a source cannot ask for this step".to_owned())),
    };
    if matches!(&step, Step::Receive(page) if page.is_synced && page.total.is_none()) {
        expect_standbys(services, &state)?;
    }
    drop(state);
    let mut txn = Handover { id: id.clone(), epoch, peer: from.clone(), step }.txn(services.clock.wall_ms());
    txn.preconditions = preconditions;
    match home.submit(txn).await? {
        // A later step may be in this state already. The source's next request then fails, and it begins again.
        Outcome::Done { last, .. } => {
            let state = home.read_from(last, REVISION_TIMEOUT).await?;
            Ok(Standing { record: last, ..standing(&state, &id) })
        }
        Outcome::Refused(Refusal::NotHome { .. }) => {
            Err(ApiError::Unavailable("it has not learned yet where the workspace lives".to_owned()))
        }
        Outcome::Refused(Refusal::Changed { .. } | Refusal::Missing { .. }) => {
            Err(ApiError::Unavailable("its copy has changed".to_owned()))
        }
        Outcome::Refused(refusal) => Err(ApiError::BadRequest(refusal.to_string())),
    }
}

/// The workspace would be unavailable from its departure until a standby here has it.
fn expect_standbys(services: &Services, state: &State) -> Result<(), ApiError> {
    let Some(region) = state.region() else { return Ok(()) };
    let linked: Vec<_> =
        services.federation.daemons(std::slice::from_ref(&region.name)).into_iter().map(|(_, id)| id).collect();
    let sites = Sites::of(state);
    match sites.site_without(|daemon| daemon == services.federation.daemon() || linked.contains(&daemon)) {
        Some(site) => Err(ApiError::Unavailable(format!("its standby at the site {site} is out of reach"))),
        None => Ok(()),
    }
}

fn standing(state: &State, id: &ClusterId) -> Standing {
    Standing {
        transit: state.transit(id),
        record: state.get(&Transit::key(id)).map_or(Revision(0), |record| record.revision()),
        epoch: state.epoch(id),
        objects: state.moving_objects(id),
    }
}
