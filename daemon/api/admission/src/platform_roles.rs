//! Sets the annotation of [`hanse_api_authz::platform`] on new objects, and checks the writes that concern it.

use hanse_schema::export::{BINDINGS, EXPORT_ROLES, PLATFORM_ROLES};
use hanse_schema::metadata;
use serde_json::Value;

use crate::attributes::Operation;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::rule::Action;
use hanse_api_authz::{escalation, platform};
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS};
use hanse_api_kinds::stored_object::{parsed, set_annotation};
use hanse_api_publication::excerpt::CLUSTER_ROLE_BINDINGS;

/// Annotates a new APIBinding, and a new ClusterRoleBinding of `admin` in an annotated workspace. An update that lacks
/// the annotation keeps the stored one, because manifests do not have it.
pub fn mark(context: &Context<'_>, Operation { object, old, .. }: &mut Operation) {
    let storage = concerned(context);
    if storage == Some(BINDINGS) {
        keep_declaration(object, old);
    }
    let Some(storage) = storage.filter(|_| metadata::annotation(object, PLATFORM_ROLES).is_none()) else {
        return;
    };
    let is_due = || storage == BINDINGS || platform::binds_admin(object) && is_workspace_marked(context);
    let value = if old.is_null() { is_due().then_some("true") } else { metadata::annotation(old, PLATFORM_ROLES) };
    if let Some(value) = value {
        set_annotation(object, PLATFORM_ROLES, value);
    }
}

/// Undoes a writer's change of the roles that the export has declared. A deleted export would not overwrite it.
fn keep_declaration(binding: &mut Value, old: &Value) {
    if let Some(declaration) = metadata::annotation(old, EXPORT_ROLES) {
        set_annotation(binding, EXPORT_ROLES, declaration);
    } else if let Some(annotations) = binding.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.shift_remove(EXPORT_ROLES);
    }
}

/// Checks that a write gives nobody more than the user holds. A provider's accepted claim replaces this, as it does RBAC.
///
/// # Errors
/// 403 naming the missing permission.
pub(crate) async fn check(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let is_checked = !object.is_null() && context.claim.is_none() && !context.user.is_administrator();
    let Some((cluster, storage)) = context.cluster.zip(concerned(context)).filter(|_| is_checked) else {
        return Ok(());
    };
    let path = context.path;
    let write = Action::new(path.verb.as_str(), &path.group, &path.resource, path.name.as_deref().unwrap_or_default());
    let decide = |rights: &Rights<'_>| match storage {
        BINDINGS => escalation::check_binding(rights, &write, object, old),
        CLUSTER_ROLE_BINDINGS => escalation::check_managing(rights, object, old, || is_workspace_marked(context)),
        _ => Ok(()),
    };
    Box::pin(context.services.policies.decide(cluster, context.user, decide)).await
}

/// The storage name of the request's kind, if the annotation means something on it.
fn concerned(context: &Context<'_>) -> Option<&'static str> {
    let resource = Some((&*context.kind.plural, &*context.kind.group));
    [BINDINGS, CLUSTER_ROLE_BINDINGS, LOGICAL_CLUSTERS].into_iter().find(|name| name.split_once('.') == resource)
}

fn is_workspace_marked(context: &Context<'_>) -> bool {
    let (state, key) = (context.home.read_local(), context.cluster.and_then(logical_cluster::key));
    key.and_then(|key| parsed(&state.get(&key)?.bytes()).ok()).is_some_and(|object| platform::is_marked(&object))
}
