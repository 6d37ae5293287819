//! The rules for a request that meets a move of its logical cluster: where it waits, and when it is forwarded again.
//!
//! Between the source's departure and the target's opening no group serves the logical cluster. A request waits at the
//! target. A former home passes a forwarded request on, with the list of the regions that it has come through.

use hanse_base::id::{ClusterId, Epoch, GroupId, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::home::Home;
use hanse_store::key::Scope;
use hanse_store::state::State;
use hanse_store::transit::{Phase, Transit};
use hanse_store::workspace::WORKSPACES;
use http::{HeaderMap, HeaderValue};

use crate::headers::VIA;
use crate::limits::{ARRIVAL_TIMEOUT, HOPS_MAX};
use crate::status::ApiError;

const INTERRUPTED: &str = "the workspace is moving between regions, please try again";

/// The error of a request that a move has overtaken. The server routes such a request again.
pub fn interrupted() -> ApiError {
    ApiError::Unavailable(INTERRUPTED.to_owned())
}

/// Whether the error is that of [`interrupted`].
pub fn is_interrupted(failure: &ApiError) -> bool {
    matches!(failure, ApiError::Unavailable(why) if why == INTERRUPTED)
}

/// Whether the logical cluster exists, and has left a home at some time.
pub fn has_moved(state: &State, id: &ClusterId) -> bool {
    state.custody(id).is_some() && state.home_of(id).is_some()
}

/// Whether the logical cluster has moved, and this group does not serve it. Its objects here may be incomplete.
pub fn is_away(state: &State, id: &ClusterId) -> bool {
    state.cluster(id).is_none() && has_moved(state, id)
}

/// Whether this group is the home of the logical cluster, but does not serve it yet.
pub fn is_arriving(state: &State, id: &ClusterId) -> bool {
    is_away(state, id) && state.home_of(id) == Some(state.group())
}

/// Whether a logical cluster that this group served at `epoch` has left since. A deletion is no departure.
pub fn has_left(state: &State, id: &ClusterId, epoch: Epoch) -> bool {
    match state.cluster(id) {
        Some(cluster) => cluster.epoch != epoch,
        None => state.custody(id).is_some_and(|custody| custody.heir.is_some() || state.epoch(id) != epoch),
    }
}

/// Whether an event of a LogicalCluster is its departure or its arrival, and no creation, change or deletion.
pub fn is_door(state: &State, event: &Event) -> bool {
    if event.kind == EventKind::Modified {
        return false;
    }
    let id = event.key.cluster();
    has_moved(state, &id) && state.cluster(&id).is_none_or(|cluster| !cluster.deleting)
}

/// Whether the region `from` has a request for this group because it knows of a departure that this group does not.
///
/// After an earlier move, a third region may take this group for the home because it lags. Its request must not wait
/// for the whole copy, so it goes on to the source, which sends it back if it has left.
fn is_expected(state: &State, id: &ClusterId, from: &str) -> bool {
    state.transit(id).is_some_and(|transit| match transit.phase {
        Phase::Received => true,
        Phase::Receiving { .. } => transit.peer.as_str() == from || state.custody(id).is_none(),
        _ => false,
    })
}

/// The revision at which the objects of a scope arrived in this group. Its earlier revisions show a copy in progress,
/// and a client's earlier revision is one of another group. Workspaces do not move with their parent.
pub fn arrived(state: &State, scope: &Scope) -> Revision {
    let id = scope.cluster.as_ref().filter(|_| scope.resource != WORKSPACES);
    id.and_then(|id| state.custody(id)).map_or(Revision(0), |custody| custody.arrived)
}

/// Completes when `holds` is true of the local state. Checks again whenever a move takes a step here.
pub async fn until(home: &dyn Home, holds: impl Fn(&State) -> bool) {
    let subscribe = || home.hub().subscribe(Transit::scope(), home.hub().tip());
    let mut steps = subscribe();
    while !holds(&home.read_local()) {
        if steps.next().await.is_err() {
            steps = subscribe();
        }
    }
}

/// Waits while the logical cluster is about to arrive here. `from` is the region that has forwarded the request; the
/// caller has then made a linearizable read.
///
/// # Errors
/// 503 after [`ARRIVAL_TIMEOUT`].
pub async fn arrival(home: &dyn Home, id: &ClusterId, from: Option<&str>) -> Result<(), ApiError> {
    let is_over = |state: &State| !is_arriving(state, id) && !from.is_some_and(|from| is_expected(state, id, from));
    if is_over(&home.read_local()) {
        return Ok(());
    }
    if Box::pin(tokio::time::timeout(ARRIVAL_TIMEOUT, until(home, is_over))).await.is_ok() {
        return Ok(());
    }
    Err(ApiError::Unavailable(format!(
        "the workspace is moving to region {} and has not arrived yet; nothing happened, please try again",
        home.group()
    )))
}

/// Records in the headers of a forwarded request that it has come from this region.
pub fn note_sender(headers: &mut HeaderMap, from: &GroupId) {
    let all: Vec<&str> = senders(headers).chain([from.as_str()]).collect();
    if let Ok(all) = HeaderValue::from_str(&all.join(",")) {
        headers.insert(VIA, all);
    }
}

/// The regions that a forwarded request has come through, the latest last.
pub fn senders(headers: &HeaderMap) -> impl DoubleEndedIterator<Item = &str> {
    headers.get(VIA).and_then(|all| all.to_str().ok()).into_iter().flat_map(|all| all.split(','))
}

/// The header with which a forwarded request goes on to the home of a logical cluster that has moved.
///
/// # Errors
/// 503: it has never moved, or the request was forwarded [`HOPS_MAX`] times.
pub fn onward(state: &State, id: &ClusterId, headers: &HeaderMap) -> Result<(String, String), ApiError> {
    let all: Vec<&str> = senders(headers).collect();
    if has_moved(state, id) && (1..HOPS_MAX).contains(&all.len()) {
        return Ok((VIA.as_str().to_owned(), all.join(",")));
    }
    Err(ApiError::Unavailable(format!("this group is not the home of the logical cluster {id}, please try again")))
}
