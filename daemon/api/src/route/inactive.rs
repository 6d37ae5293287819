//! A workspace that an administrator has taken offline: it refuses requests, and its watches end (kcp contract §5).
//! They also end when it leaves its path, which another workspace may take.

use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::history::{Event, EventKind};
use hanse_store::home::Home;
use hanse_store::hub::Subscription;

use crate::access::rule::Action;
use crate::http::request::RequestKind;
use crate::http::status::Failure;
use crate::kinds::logical_cluster::{self, LOGICAL_CLUSTERS, is_inactive};
use crate::publication::excerpt::scope;
use crate::route::inquiry::Inquiry;

/// Refuses all but what kubectl needs to make the workspace active again.
pub(super) fn check(home: &dyn Home, cluster: &ClusterId, inquiry: &Inquiry<'_>) -> Result<(), Failure> {
    let state = home.view();
    let description = logical_cluster::key(cluster).and_then(|key| state.get(&key));
    if !description.or_else(|| state.get(state.workspace_key(cluster)?)).is_some_and(|object| is_inactive(object)) {
        return Ok(());
    }
    match &inquiry.request.kind {
        RequestKind::Resource(path) if (&*path.group, &*path.resource) == ("core.kcp.io", "logicalclusters") => Ok(()),
        RequestKind::OpenApi(_) => Ok(()),
        RequestKind::Discovery(_) if inquiry.user.is_administrator() => Ok(()),
        _ => Err(Action::of(&inquiry.request).refused(&inquiry.user.name, "logical cluster is marked inactive")),
    }
}

/// The changes of a logical cluster's state, or of all, from now on.
pub(super) fn subscribe(home: &dyn Home, cluster: Option<&ClusterId>) -> Subscription {
    home.hub().subscribe(scope(LOGICAL_CLUSTERS, cluster), home.view().revision())
}

/// Ends when one of them goes offline, or the only one leaves its path. A watch that has fallen behind the window ends by itself.
pub(super) async fn went_offline(mut changes: Subscription, is_one: bool) {
    let moves = |event: &Event| {
        event
            .previous
            .as_ref()
            .is_some_and(|before| logical_cluster::path(before) != logical_cluster::path(&event.object))
    };
    while let Ok(batch) = changes.next().await {
        // A later event would give the client a revision from which it can resume in the workspace that takes the path.
        if is_one && batch.events.iter().any(|event| moves(event)) {
            return;
        }
        if is_one && batch.events.iter().any(|event| event.kind == EventKind::Deleted) {
            return tokio::time::sleep(LAST_EVENTS).await;
        }
        if batch
            .events
            .iter()
            .any(|event| is_inactive(&event.object) && !event.previous.as_deref().is_some_and(is_inactive))
        {
            return;
        }
    }
    std::future::pending().await
}

/// Time for a watch to send the deletions of a workspace that has gone.
const LAST_EVENTS: Duration = Duration::from_secs(1);
