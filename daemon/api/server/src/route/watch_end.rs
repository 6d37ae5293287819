//! Ends a watch because of its workspace: when that goes offline, is deleted, gets another path, which another workspace
//! may then take, or leaves for another region.
//!
//! After a departure the group deletes its objects of the workspace, and the client must see nothing of that. The
//! departure is in the published state before any of its events reaches a watch. So each chunk is checked after it was
//! made, and the first one that might be from after the departure is replaced by the end of the stream.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{ClusterId, Epoch};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::home::Home;
use hanse_store::state::State;
use hanse_store::watch_hub::Subscription;
use hanse_store::workspace::is_inactive;

use crate::route::inactive;
use hanse_api_http::body::Body;
use hanse_api_http::federation::moving;
use hanse_api_http::request::Request;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS};
use hanse_api_publication::excerpt::scope;
use hanse_api_verbs::call::Call;

/// The time that a watch gets to send the deletion events of a deleted workspace.
const LAST_EVENTS: Duration = Duration::from_secs(1);

/// The reasons for which one watch ends.
pub(super) struct WatchEnd {
    home: Arc<dyn Home>,
    /// The changes of the watch's LogicalCluster, or of all.
    changes: Subscription,
    is_one: bool,
    /// Whether only a departure counts. A watch of LogicalClusters shows the other changes itself.
    shows_changes: bool,
    /// The logical cluster whose departure ends the watch, and its epoch. Workspaces stay in every region.
    stay: Option<(ClusterId, Epoch)>,
    /// Whether that logical cluster has lost its LogicalCluster, which therefore cannot signal the departure.
    is_bare: bool,
    /// The logical cluster of the export, for a provider's watch.
    provider: Option<ClusterId>,
}

impl WatchEnd {
    /// Subscribes before the watch reads its first state.
    pub(super) fn of(call: &Call<'_>, request: &Request) -> Self {
        let state = call.home.read_local();
        let moves = call.cluster.filter(|_| !hanse_api_workspace::is_workspace(call.kind));
        let stay = moves.and_then(|id| Some((id.clone(), state.cluster(id)?.epoch)));
        let is_bare = |id: &ClusterId| logical_cluster::key(id).is_none_or(|key| state.get(&key).is_none());
        Self {
            home: Arc::clone(call.home),
            changes: call.home.hub().subscribe(scope(LOGICAL_CLUSTERS, call.cluster), state.revision()),
            is_one: call.cluster.is_some(),
            shows_changes: call.kind.group == "core.kcp.io" && call.claim.is_none(),
            is_bare: stay.as_ref().is_some_and(|(id, _)| is_bare(id)),
            stay,
            provider: request.export.as_ref().map(|(provider, _)| provider.clone()),
        }
    }

    /// The watch's stream, with these ends.
    pub(super) fn applied_to(mut self, mut body: Body) -> Body {
        if let Some((id, epoch)) = self.stay.clone() {
            if self.is_bare {
                let (home, id) = (Arc::clone(&self.home), id.clone());
                body = body.until(async move {
                    moving::until(&*home, |state: &State| moving::has_left(state, &id, epoch)).await;
                });
            }
            let hub = Arc::clone(self.home.hub());
            body = body.as_long_as(move || !moving::has_left(&hub.view(), &id, epoch));
        }
        if let Some(provider) = self.provider.take() {
            body = body.until(inactive::ended(Arc::clone(&self.home), provider, inactive::is_emptied));
        }
        if self.shows_changes && self.stay.is_none() { body } else { body.until(self.reached()) }
    }

    /// Completes when the watch must end. One that has fallen behind the history window ends by itself.
    async fn reached(mut self) {
        while let Ok(batch) = self.changes.next().await {
            if let Some(delay) = self.delay(&batch.events) {
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                return;
            }
        }
        std::future::pending().await
    }

    /// The time after which these changes of LogicalClusters end the watch, if they do.
    fn delay(&self, events: &[Arc<Event>]) -> Option<Duration> {
        let state = self.home.hub().view();
        if self.stay.as_ref().is_some_and(|(id, epoch)| moving::has_left(&state, id, *epoch)) {
            return Some(Duration::ZERO);
        }
        let events = || events.iter().filter(|event| !self.shows_changes && !moving::is_door(&state, event));
        // A later event would give the client a revision from which it can resume in the workspace that takes the path.
        if self.is_one && events().any(|event| changes_path(event)) {
            return Some(Duration::ZERO);
        }
        if self.is_one && events().any(|event| event.kind == EventKind::Deleted) {
            return Some(LAST_EVENTS);
        }
        events()
            .any(|event| is_inactive(&event.object) && !event.previous.as_deref().is_some_and(is_inactive))
            .then_some(Duration::ZERO)
    }
}

fn changes_path(event: &Event) -> bool {
    event.previous.as_ref().is_some_and(|before| logical_cluster::path(before) != logical_cluster::path(&event.object))
}
