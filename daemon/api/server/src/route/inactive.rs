//! A workspace that an administrator has taken offline: it refuses requests, and its watches end. So do the watches of its exports
//! and the streams of its mounted cluster, also when it is deleted. Its own watches end, too, when it leaves its path, which another
//! workspace may take.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use hanse_base::id::ClusterId;
use hanse_schema::metadata::LOGICAL_CLUSTER_NAME;
use hanse_store::history::{Event, EventKind};
use hanse_store::home::Home;
use hanse_store::hub::Subscription;
use hanse_store::state::{ROOT, State};
use hanse_store::workspace::{PHASE_LABEL, WORKSPACES, is_inactive};

use crate::route::inquiry::Inquiry;
use hanse_api_authz::rule::{Action, RBAC};
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::status::Failure;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS, MARKED_INACTIVE};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::scope;

/// Beside roles and their bindings: the resources by which others get into a workspace.
const WAYS_IN: [(&str, &str); 4] = [
    ("", "serviceaccounts"),
    ("apis.kcp.io", "apibindings"),
    ("apis.kcp.io", "apiexports"),
    ("mounts.hanse.dev", "clusteragents"),
];

/// Refuses all but what kubectl needs to make the workspace active again, and what administrators need to revoke access.
pub(super) fn check(home: &dyn Home, cluster: &ClusterId, inquiry: &Inquiry<'_>) -> Result<(), Failure> {
    if !is_offline(&home.view(), cluster) {
        return Ok(());
    }
    let Inquiry { request, user, .. } = inquiry;
    let is_served = match &request.kind {
        _ if request.export.is_some() => false,
        RequestKind::Resource(path) if (&*path.group, &*path.resource) == ("core.kcp.io", "logicalclusters") => true,
        RequestKind::OpenApi(_) => true,
        _ => user.is_administrator() && is_for_revoking(request),
    };
    if is_served { Ok(()) } else { Err(Action::of(request).refused(&user.name, MARKED_INACTIVE)) }
}

fn is_for_revoking(request: &Request) -> bool {
    let Action { verb, group, resource, .. } = Action::of(request);
    match &request.kind {
        RequestKind::Resource(_) => {
            group == "authorization.k8s.io"
                || verb != "create" && (group == RBAC || WAYS_IN.contains(&(group, resource)))
        }
        RequestKind::Mounted => request.rest == MOUNT_PAGE,
        kind => matches!(kind, RequestKind::Discovery(_) | RequestKind::WhoCan),
    }
}

/// Whether this replica knows the logical cluster as inactive: by its LogicalCluster, by its Workspace, or for `root` by the copy.
pub(super) fn is_offline(state: &State, cluster: &ClusterId) -> bool {
    let description = logical_cluster::key(cluster).and_then(|key| state.get(&key));
    if let Some(object) = description.or_else(|| state.get(state.workspace_key(cluster)?)) {
        return is_inactive(object);
    }
    let copy =
        (cluster.as_str() == ROOT).then(|| Origin::of(state, cluster).key(LOGICAL_CLUSTERS, LOGICAL_CLUSTER_NAME));
    let copy = copy.flatten().and_then(|key| parsed(&state.get(&key)?.bytes()).ok());
    copy.is_some_and(|description| description["status"]["phase"] == "Inactive")
}

/// Whether the deletion of a workspace has come to its content, or is over. Until then its terminators may need its exports.
pub(super) fn is_emptied(state: &State, cluster: &ClusterId) -> bool {
    let workspace = state.workspace_key(cluster).and_then(|key| state.get(key));
    state.tree().get(cluster).is_some_and(|node| node.row.deleted)
        || workspace.is_some_and(|workspace| workspace.label(PHASE_LABEL) == Some("Deleting"))
}

/// Whether the deletion of a workspace has begun, or is over.
pub(super) fn is_deleted(state: &State, cluster: &ClusterId) -> bool {
    state.workspace_key(cluster).and_then(|key| state.get(key)).is_none_or(|workspace| workspace.deleting())
}

/// Ends when a workspace of any region is offline, or `is_gone` holds for it.
pub(super) async fn ended(home: Arc<dyn Home>, cluster: ClusterId, is_gone: fn(&State, &ClusterId) -> bool) {
    loop {
        let state = home.view();
        if is_offline(&state, &cluster) || is_gone(&state, &cluster) {
            return;
        }
        let siblings = state.workspace_key(&cluster).map(|key| scope(WORKSPACES, Some(&key.cluster())));
        let scopes = [Origin::of(&state, &cluster).scope(LOGICAL_CLUSTERS)].into_iter().chain(siblings);
        let mut changes: Vec<_> = scopes.map(|scope| home.hub().subscribe(scope, state.revision())).collect();
        drop(state);
        drop(select_all(changes.iter_mut().map(|changes| Box::pin(changes.next()))).await);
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
/// Where a mounted workspace tells its id.
pub(super) const MOUNT_PAGE: &str = "/access/mount";
