//! Default ClusterRoles are code. Installers look them up by name, so GET shows one, and PATCH stores a copy that replaces it.

use serde_json::Value;

use crate::call::Call;
use hanse_api_authz::defaults;
use hanse_api_authz::role::{RoleBinding, RoleKind};
use hanse_api_authz::rule::RBAC;
use hanse_api_http::status::ApiError;

/// The default ClusterRole to serve in place of an object that is not stored; otherwise 404.
pub(super) fn instead(call: &Call<'_>, name: &str) -> Result<Value, ApiError> {
    let is_default = call.kind.group == RBAC && call.kind.plural == "clusterroles" && defaults::role(name).is_some();
    let cluster = call
        .cluster
        .filter(|_| is_default && call.claim.is_none())
        .ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    let policy = call.services.policies.held(&call.home.read_local(), cluster);
    let binding = RoleBinding { role: name.to_owned(), role_kind: RoleKind::Default, ..RoleBinding::default() };
    Ok(defaults::object(name, policy.rules(&binding).into_iter().flatten()))
}
