//! Waits until this region has merged another region's writes to the tree, so that clients read their own writes.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::id::{ClusterId, GroupId};
use hanse_store::home::Home;
use hanse_store::key::Scope;
use hanse_store::state::State;
use hanse_store::workspace::WORKSPACES;

use hanse_api_http::body::Body;
use hanse_api_http::federation::{Federation, ForwardedRequest, ForwardedResponse};
use hanse_api_http::limits::MERGE_TIMEOUT;
use hanse_api_http::status::ApiError;
use hanse_api_publication::excerpt::scope;

/// The path at which daemons request the cursor of a group's own tree documents. The listener does not serve it to
/// clients.
pub const TARGET: &str = "/tree/v1/cursor";
const CURSOR_BYTES_MAX: usize = 1 << 20;

/// Waits for a local state in which the row has `version` or a later one. `None` on timeout.
pub(crate) async fn merged(home: &Arc<dyn Home>, id: &ClusterId, version: u64) -> Option<Arc<State>> {
    until(home, scope(WORKSPACES, None), |state| state.workspace_merged(id, version)).await
}

/// Waits until this replica knows a logical cluster that another region has just created. Returns false on timeout.
pub async fn parent_known(home: &Arc<dyn Home>, id: &ClusterId) -> bool {
    until(home, scope(WORKSPACES, None), |state| state.home_of(id).is_some()).await.is_some()
}

/// Waits until this replica holds the rows that the other regions have acknowledged. Skips a region that does not
/// respond in time, or whose version lacks this request.
pub async fn caught_up(federation: &dyn Federation) {
    let follow = async |group: GroupId| {
        let positions = tokio::time::timeout(MERGE_TIMEOUT, cursor_of(federation, &group)).await.ok()??;
        let holds = |state: &State| {
            let held = state.cursor(&group);
            positions.iter().all(|(ordinal, generation, next)| held.get(*ordinal) >= Some((*generation, *next)))
        };
        until(federation.local(), scope(WORKSPACES, None), holds).await
    };
    let others = federation.regions().into_iter().filter(|region| !region.local && region.reachable);
    join_all(others.map(|region| follow(region.group))).await;
}

async fn cursor_of(federation: &dyn Federation, group: &GroupId) -> Option<Vec<(u32, u32, u64)>> {
    federation.forward(group, ForwardedRequest::internal(TARGET, Bytes::new())).await.ok()?.json(CURSOR_BYTES_MAX).await
}

/// The response at [`TARGET`].
pub async fn respond(home: &dyn Home) -> ForwardedResponse {
    let (status, body) = match home.read_linearizable().await.map_err(ApiError::from) {
        Ok(state) => {
            let positions: Vec<_> = state.cursor(state.group()).positions().collect();
            (200, serde_json::json!(positions).to_string().into())
        }
        Err(failure) => (failure.code(), failure.to_bytes()),
    };
    ForwardedResponse { status, headers: Vec::new(), body: Body::whole(body) }
}

/// Waits until `holds` is true of the local state, and rechecks on each event of `scope`. `None` on timeout.
pub async fn until(home: &Arc<dyn Home>, scope: Scope, holds: impl Fn(&State) -> bool) -> Option<Arc<State>> {
    let waiting = async {
        let mut subscription = home.hub().subscribe(scope, home.read_local().revision());
        loop {
            let view = home.read_local();
            if holds(&view) {
                return Some(view);
            }
            subscription.next().await.ok()?;
        }
    };
    tokio::time::timeout(MERGE_TIMEOUT, waiting).await.ok().flatten()
}
