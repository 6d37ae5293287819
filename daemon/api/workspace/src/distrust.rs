//! `hanse region distrust`: every region strikes a former home from the rows of its workspaces, so that the tokens and
//! certificates which that home has signed for them end.

use std::time::Duration;

use futures_util::future::join_all;
use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_http::status::ApiError;
use hanse_base::id::{ClusterId, GroupId};
use hanse_store::state::State;
use hanse_store::transit::Phase;
use hanse_store::txn::{Operation, Outcome, Txn};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::timeout;

/// The path at which a region strikes a former home. The listener does not serve it to clients.
pub const TARGET: &str = "/tree/v1/distrust";
/// A transaction ends with the row that reaches one of these limits.
const BATCH_ROWS: usize = 256;
const BATCH_BYTES: usize = 1 << 20;
/// The time for one region's work, within the 8 seconds that `hanse` waits. A repeated request goes on from there.
const REGION_MAX: Duration = Duration::from_secs(6);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// One region's result.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Struck {
    /// The workspaces whose row has changed.
    struck: usize,
    /// The reason why the former home may still count for some workspaces.
    error: Option<String>,
}

/// Strikes a region in all regions. Returns `{"region", "regions": [{"region", "struck", "error"}]}`.
///
/// # Errors
/// The federation has never had such a region.
pub async fn everywhere(services: &Services, name: &str) -> Result<Value, String> {
    let (regions, state) = (services.federation.regions(), services.federation.local().read_local());
    let is_known = |group: &GroupId| state.is_removed(group) || regions.iter().any(|region| region.group == *group);
    let Some(former) = GroupId::new(name).ok().filter(is_known) else {
        return Err(format!("there is no region {name:?}: `hanse region` lists them, with the removed ones"));
    };
    drop(state);
    let former = &former;
    let results = join_all(regions.iter().map(|region| async move {
        let Struck { struck, error } = at(services, &region.group, former).await;
        json!({"region": region.group, "struck": struck, "error": error})
    }))
    .await;
    Ok(json!({"region": former, "regions": results}))
}

async fn at(services: &Services, group: &GroupId, former: &GroupId) -> Struck {
    let asking = async {
        if group == services.federation.local().group() {
            return strike(services, former).await.map_err(|failure| failure.message());
        }
        let request = ForwardedRequest::internal(TARGET, former.to_string());
        let response = services.federation.forward(group, request).await.map_err(|error| error.to_string())?;
        let status = response.status;
        response.json::<Struck>(RESPONSE_BYTES_MAX).await.ok_or_else(|| format!("it responds with {status}"))
    };
    let result = timeout(REGION_MAX, asking).await.unwrap_or_else(|_| Err("it has not finished in time".to_owned()));
    result.unwrap_or_else(|why| Struck { struck: 0, error: Some(why) })
}

/// The response at [`TARGET`]. Only the region of `root` may ask: any other could end the tokens of all.
pub async fn respond(services: &Services, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let may_ask = services.federation.local().read_local().owner_of_root() == Some(from);
    let struck = match GroupId::new(&String::from_utf8_lossy(body)) {
        Ok(former) if may_ask => strike(services, &former).await,
        Ok(_) => {
            let why = "it obeys only its own daemons and the region of `root`: type the command at one of those";
            Ok(Struck { struck: 0, error: Some(why.to_owned()) })
        }
        Err(error) => Err(ApiError::BadRequest(error.to_string())),
    };
    let (status, body) = match struck {
        Ok(struck) => (200, json!(struck).to_string().into()),
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

/// Strikes a former home in the rows of this region's workspaces.
async fn strike(services: &Services, former: &GroupId) -> Result<Struck, ApiError> {
    let home = services.federation.local();
    let batches = batches(&*home.read_linearizable().await?, former);
    let struck = batches.iter().map(Vec::len).sum();
    for operations in batches {
        let txn = Txn { time_ms: services.clock.wall_ms(), preconditions: Vec::new(), operations };
        if let Outcome::Refused(refusal) = home.submit(txn).await? {
            return Err(ApiError::Internal(refusal.to_string()));
        }
    }
    let left = left(&*home.read_linearizable().await?, former);
    Ok(Struck { struck, error: (left > 0).then(|| format!("{left} of its workspaces are moving")) })
}

fn trusts(state: &State, id: &ClusterId, former: &GroupId) -> bool {
    state.custody(id).is_some_and(|custody| custody.former.contains(former))
}

fn batches(state: &State, former: &GroupId) -> Vec<Vec<Operation>> {
    let (mut batches, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (id, _) in state.clusters().filter(|(id, _)| trusts(state, id, former)) {
        batch.push(Operation::Distrust { id: id.clone(), group: former.clone() });
        bytes += state.tree().get(id).map_or(0, |node| node.row.content.len());
        if batch.len() >= BATCH_ROWS || bytes >= BATCH_BYTES {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
    }
    batches.extend((!batch.is_empty()).then_some(batch));
    batches
}

/// The workspaces that have arrived meanwhile, or are in a parcel, whose row nobody can change.
fn left(state: &State, former: &GroupId) -> usize {
    let parcels = state.transits().into_iter().filter(|(id, transit)| match transit.phase {
        Phase::Left => trusts(state, id, former),
        Phase::Received => trusts(state, id, former) || transit.peer == *former,
        _ => false,
    });
    parcels.count() + state.clusters().filter(|(id, _)| trusts(state, id, former)).count()
}
