//! Inactive workspaces. A workspace that an administrator has taken offline rejects requests, and its watches end. The
//! watches of its exports and the streams of its mounted cluster end too, also on deletion.

use std::sync::Arc;

use futures_util::future::select_all;
use hanse_base::id::ClusterId;
use hanse_schema::metadata::LOGICAL_CLUSTER_NAME;
use hanse_store::home::Home;
use hanse_store::state::{ROOT, State};
use hanse_store::workspace::{PHASE_LABEL, WORKSPACES, is_inactive};

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_authz::rule::{Action, RBAC};
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS, MARKED_INACTIVE};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::scope;

/// The resources, besides RBAC, that give others access to a workspace.
const WAYS_IN: [(&str, &str); 4] = [
    ("", "serviceaccounts"),
    ("apis.kcp.io", "apibindings"),
    ("apis.kcp.io", "apiexports"),
    ("mounts.hanse.dev", "clusteragents"),
];

/// In an inactive workspace, rejects all requests except those that kubectl needs to reactivate it and those that
/// administrators need to revoke access, or to move it and its children.
pub(super) fn check(
    home: &dyn Home,
    cluster: &ClusterId,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<(), ApiError> {
    if !is_offline(&home.read_local(), cluster) {
        return Ok(());
    }
    let AuthenticatedRequest { request, user, .. } = authenticated;
    let is_served = match &request.kind {
        _ if request.export.is_some() => false,
        RequestKind::Resource(path) if (&*path.group, &*path.resource) == ("core.kcp.io", "logicalclusters") => true,
        RequestKind::OpenApi(_) => true,
        _ => user.is_administrator() && (is_for_revoking(request) || super::authorization::is_question(request)),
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
        kind => {
            matches!(kind, RequestKind::Discovery(_) | RequestKind::WhoCan | RequestKind::Move(_) | RequestKind::Budget)
        }
    }
}

/// Whether this replica sees the logical cluster as inactive: from its LogicalCluster, from its Workspace, or for
/// `root` from the published copy.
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

/// Whether the deletion of a workspace has reached its content, or is complete. Until then its terminators may need its
/// exports.
pub(super) fn is_emptied(state: &State, cluster: &ClusterId) -> bool {
    let workspace = state.workspace_key(cluster).and_then(|key| state.get(key));
    state.tree().get(cluster).is_some_and(|node| node.row.deleted)
        || workspace.is_some_and(|workspace| workspace.label(PHASE_LABEL) == Some("Deleting"))
}

/// Whether the deletion of a workspace has started, or is complete.
pub(super) fn is_deleted(state: &State, cluster: &ClusterId) -> bool {
    state.workspace_key(cluster).and_then(|key| state.get(key)).is_none_or(|workspace| workspace.deleting())
}

/// Completes when the given workspace, in any region, is offline or satisfies `is_gone`.
pub(super) async fn ended(home: Arc<dyn Home>, cluster: ClusterId, is_gone: fn(&State, &ClusterId) -> bool) {
    loop {
        let state = home.read_local();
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

/// The path at which a mounted workspace serves its id.
pub(super) const MOUNT_PAGE: &str = "/access/mount";
