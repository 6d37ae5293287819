//! The steps of the write path for orders, mirrors, bindings and the workspaces of ordered clusters.

use hanse_base::id::ClusterId;
use hanse_delivery::order::{self, MIRROR, ORDERED_BY};
use hanse_delivery::plan::Plan;
use hanse_schema::export::{bound_export, shown_name};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::workspace::WORKSPACES;
use serde_json::Value;

use super::{Delivery, binding, dry_run};
use crate::offer::Offer;
use hanse_api_authz::identity::global_name;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::Bindings;
use hanse_api_kinds::stored_object::set_annotation;

const READ_ONLY: &str =
    "it shows what an operator has made in a cluster, and is read-only: change the object that it was made for";

fn is_by_agent(context: &Context<'_>) -> bool {
    context.claim.is_some_and(|claim| claim.is_of_agent)
}

/// Checks a write that has passed admission. `old` is null for a creation.
///
/// # Errors
/// 403 for a user's change of a mirror; 422 for an order that its cluster refuses.
pub(crate) async fn complete(
    context: &Context<'_>,
    (cluster, bindings): (&ClusterId, &Bindings),
    object: &mut Value,
    old: &Value,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let forbidden = |object: &Value, why: &str| Err(ApiError::forbidden(context.subject(metadata::name(object)), why));
    if is_by_agent(context) {
        let is_plain_workspace = context.storage() == WORKSPACES && !object["spec"]["mount"].is_object();
        return if is_plain_workspace { forbidden(object, "an agent creates only mounts") } else { Ok(()) };
    }
    // The finalizers and owners stay open, so that a deletion can complete.
    let is_changed = || {
        !order::content(object).eq(order::content(old))
            || ["labels", "annotations"]
                .iter()
                .any(|field| !order::carried(object, field).eq(order::carried(old, field)))
    };
    if metadata::label(old, MIRROR).is_some() && context.kind.namespaced {
        let is_kept = !is_changed() && object["status"] == old["status"] && metadata::label(object, MIRROR).is_some();
        return if is_kept { Ok(()) } else { forbidden(object, READ_ONLY) };
    }
    let Some((storage, binding)) = context.kind.bound_as().and_then(|own| Some((own, bindings.holding(own)?))) else {
        return Ok(());
    };
    let Some(delivery) = Delivery::of(context.services, &context.home.read_local(), binding) else { return Ok(()) };
    let resource = shown_name(storage);
    if delivery.plan.products.iter().any(|own| own == resource) {
        return forbidden(object, READ_ONLY);
    }
    let is_due = context.subresource != Subresource::Status && !metadata::is_deleting(object);
    let is_due = is_due && (old.is_null() || is_changed());
    if old.is_null() && delivery.plan.mounts.as_deref() == Some(resource) {
        set_annotation(object, ORDERED_BY, &global_name(context.user, cluster.as_str()));
    } else {
        binding::copy_annotation(object, old, ORDERED_BY);
    }
    if is_due && delivery.plan.orders.iter().any(|own| own == resource) {
        Box::pin(dry_run::judge(context, cluster, &delivery, object, warnings)).await?;
    }
    Ok(())
}

/// Checks the write of a binding whose `status.apiExportClusterName` is set.
///
/// # Errors
/// 422 for a cluster that the binding cannot have.
pub(crate) fn of_binding(
    context: &Context<'_>,
    cluster: &ClusterId,
    object: &mut Value,
    old: &Value,
) -> Result<(), ApiError> {
    let state = context.home.read_local();
    if is_by_agent(context) && !old.is_null() {
        binding::written_by_agent(&state, cluster, object, old);
        return Ok(());
    }
    let offer = Offer::named(context.services, &state, &bound_export(object));
    binding::written_by_user(cluster, object, old, offer.and_then(|offer| Plan::of(&offer.object)).as_ref())
}
