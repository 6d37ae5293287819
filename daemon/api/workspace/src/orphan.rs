//! Orphans: workspaces whose parent is deleted or has lost its content. The parent has no RBAC left to authorize access
//! to their Workspace objects, so their own RBAC does.

use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use hanse_schema::metadata::LOGICAL_CLUSTER_NAME;
use hanse_store::state::State;

use hanse_api_authn::user::User;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::request::{Request, RequestKind, Verb};
use hanse_api_http::status::{ApiError, Subject};

/// The maximum number of children whose owners may read a parent's discovery. The owners of further ones need
/// `kubectl --raw`.
const CHILDREN_ASKED_MAX: usize = 64;
/// The maximum number of workspaces that an error names.
const NAMED_MAX: usize = 3;

/// A deleted logical cluster with orphans. Every region serves its Workspaces, and the discovery that clients need for them.
/// A restore can bring an orphan back after the tombstone of its parent is forgotten.
pub fn deleted_parent(state: &State, id: ClusterId, request: &Request) -> Option<ClusterLocation> {
    let is_served =
        is_document(request) || matches!(&request.kind, RequestKind::Resource(path) if super::is_projected(path));
    // A creation waits for a parent that is not known: its row may be on the way.
    let creates =
        matches!(&request.kind, RequestKind::Resource(path) if path.verb == Verb::Create && path.name.is_none());
    let awaits_row = creates && state.tree().get(&id).is_none();
    let has_orphans = state.tree().children(&id).next().is_some_and(|(_, child)| state.tree().is_orphan(child));
    (is_served && has_orphans && !awaits_row && request.service().is_empty())
        .then(|| ClusterLocation { cluster: id, group: state.group().clone() })
}

/// Whether the request is one that the owner of an orphan may send to its former parent.
pub async fn is_by_owner(services: &Services, parent: &ClusterId, request: &Request, user: &User) -> bool {
    if is_document(request) {
        let state = services.federation.local().read_local();
        for (name, _) in state.tree().children(parent).take(CHILDREN_ASKED_MAX) {
            if owns(services, (parent, name), user).await {
                return true;
            }
        }
        return false;
    }
    let action = Action::of(request);
    let is_about_one = (action.group, action.resource) == (TENANCY, "workspaces")
        && action.subresource == if action.verb == "create" { "move" } else { "" };
    is_about_one && owns(services, (parent, action.name), user).await
}

/// Whether the workspace of this name is an orphan whose own roles let the user delete its LogicalCluster.
pub(super) async fn owns(services: &Services, (parent, name): (&ClusterId, &str), user: &User) -> bool {
    let state = services.federation.local().read_local();
    let has_no_roles = !state.tree().is_live(parent) || state.is_content_lost(parent);
    let Some(id) = state.tree().child(parent, name).filter(|_| has_no_roles) else { return false };
    let delete = Action::new("delete", "core.kcp.io", "logicalclusters", LOGICAL_CLUSTER_NAME);
    services.policies.decide(id, user, |rights: &Rights<'_>| rights.expect(&delete)).await.is_ok()
}

/// Rejects the deletion of a workspace whose content is lost while it has intact descendants. It looks empty, but they
/// would be deleted too.
///
/// # Errors
/// 409 naming the intact descendants.
pub(super) fn expect_nothing_whole_below(state: &State, id: &ClusterId, subject: Subject) -> Result<(), ApiError> {
    if !state.is_content_lost(id) || Mutant::LostParentDeleted.lives() {
        return Ok(());
    }
    let path = |id: &ClusterId| state.tree().path_or_id(id);
    let mut whole = state.whole_descendants(id);
    let named: Vec<String> = whole.by_ref().take(NAMED_MAX).map(path).collect();
    if named.is_empty() {
        return Ok(());
    }
    let more = if whole.next().is_some() { " and others" } else { "" };
    Err(ApiError::Conflict(
        subject,
        format!(
            "its content is lost, but whole workspaces stand below it ({}{more}): move them to another parent, or delete them, first",
            named.join(", ")
        ),
    ))
}

fn is_document(request: &Request) -> bool {
    matches!(request.kind, RequestKind::Discovery(_) | RequestKind::OpenApi(_))
}
