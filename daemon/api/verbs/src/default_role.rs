//! Default ClusterRoles are code. Reads show them as if they were stored, and a write stores a copy that replaces one.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::{FIRST_REVISION, State};
use serde_json::Value;

use crate::call::Call;
use hanse_api_authz::defaults;
use hanse_api_authz::policy::Policy;
use hanse_api_authz::role::{RoleBinding, RoleKind};
use hanse_api_authz::rule::RBAC;
use hanse_api_export::system;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::annotate_cluster;

/// The state for a read, with the default roles that it can show. A provider's claim covers none of them.
pub(super) fn shown(call: &Call<'_>, state: Arc<State>) -> Arc<State> {
    let Some(cluster) = cluster_of(call) else { return state };
    let (policy, since) = (call.services.policies.held(&state, cluster), system::created(&state, cluster));
    let asked = defaults::names().filter(|name| call.path.name.as_deref().is_none_or(|asked| asked == *name));
    let implied = asked.filter_map(|name| {
        let (key, mut role) = (call.key(name).ok()?, object(&policy, name));
        role["metadata"]["uid"] = uid(&key).into();
        if let Some(since) = &since {
            role["metadata"]["creationTimestamp"] = since.as_str().into();
        }
        annotate_cluster(&mut role, cluster);
        Some((key, Draft::of(&role)?))
    });
    Arc::new(state.with_implied(implied))
}

/// The default ClusterRole to patch in place of an object that is not stored; otherwise 404.
pub(super) fn instead(call: &Call<'_>, name: &str) -> Result<Value, ApiError> {
    let cluster = cluster_of(call).filter(|_| defaults::role(name).is_some());
    let cluster = cluster.ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    Ok(object(&call.services.policies.held(&call.home.read_local(), cluster), name))
}

/// Removes the uid and the revision that a read has shown for a default role, so that a write can store its copy.
pub(super) fn detach(call: &Call<'_>, name: &str, role: &mut Value) {
    let Some(key) = cluster_of(call).and(defaults::role(name)).and_then(|_| call.key(name).ok()) else { return };
    for (field, shown) in [("uid", uid(&key)), ("resourceVersion", FIRST_REVISION.to_string())] {
        if metadata::text(role, field) == shown {
            metadata::remove_field(role, field);
        }
    }
}

/// The logical cluster, if the request is for its ClusterRoles and is no provider's.
fn cluster_of<'a>(call: &Call<'a>) -> Option<&'a ClusterId> {
    call.cluster.filter(|_| call.kind.plural == "clusterroles" && call.kind.group == RBAC && call.claim.is_none())
}

fn object(policy: &Policy, name: &str) -> Value {
    let binding = RoleBinding { role: name.to_owned(), role_kind: RoleKind::Default, ..RoleBinding::default() };
    defaults::object(name, policy.rules(&binding).into_iter().flatten())
}

fn uid(key: &Key) -> String {
    system::uid(key.as_bytes())
}
