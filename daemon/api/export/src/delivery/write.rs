//! The steps of the write path for orders, mirrors, bindings and the workspaces of ordered clusters.

use hanse_base::id::ClusterId;
use hanse_delivery::order::{self, ASSIGNED, FINALIZER, INPUTS, MIRROR, ORDERED_BY};
use hanse_delivery::plan::Plan;
use hanse_schema::export::{bound_export, shown_name};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::workspace::WORKSPACES;
use serde_json::Value;

use super::{Delivery, binding, dry_run, moving, warning};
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

/// Whether a write changes what is delivered. The finalizers and owners of a mirror stay open, so that a deletion can
/// complete.
fn is_changed(object: &Value, old: &Value) -> bool {
    !order::content(object).eq(order::content(old))
        || ["labels", "annotations"].iter().any(|field| order::carried(object, field) != order::carried(old, field))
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
    if let Some(key) = context.claim.and_then(|claim| claim.only_annotation) {
        let written = std::mem::replace(object, old.clone());
        binding::copy_annotation(object, &written, key);
        return Ok(());
    }
    if is_by_agent(context) {
        // As in a cluster, no manager owns what is assigned: it must not hold a list item that its user removes.
        if context.kind.is_workload() && context.subresource == Subresource::Object && !old.is_null() {
            object["metadata"]["managedFields"] = old["metadata"]["managedFields"].clone();
            object["metadata"].as_object_mut().into_iter().for_each(|fields| fields.retain(|_, own| !own.is_null()));
        }
        let is_plain_workspace = context.storage() == WORKSPACES && !object["spec"]["mount"].is_object();
        return if is_plain_workspace { forbidden(object, "an agent creates only mounts") } else { Ok(()) };
    }
    if metadata::label(old, MIRROR).is_some() && context.kind.namespaced {
        let is_kept =
            !is_changed(object, old) && object["status"] == old["status"] && metadata::label(object, MIRROR).is_some();
        return if is_kept { Ok(()) } else { forbidden(object, READ_ONLY) };
    }
    // A user's duplicate of a mirror is his own.
    if let Some(labels) =
        object.pointer_mut("/metadata/labels").and_then(Value::as_object_mut).filter(|_| context.kind.namespaced)
    {
        labels.shift_remove(MIRROR);
    }
    if let Some(compute) = bindings.serving("deployments.apps").filter(|own| own.prefix.is_some()) {
        warnings.extend(warning::of_any_kind(context, cluster, compute, object, old));
    }
    let Some((storage, binding)) = context.kind.bound_as().and_then(|own| Some((own, bindings.holding(own)?))) else {
        return Ok(());
    };
    let Some(delivery) = Delivery::of(context.services, &context.home.read_local(), binding) else {
        warnings.extend(binding.cluster.as_ref().map(|_| "stored, but not delivered: the export is gone".to_owned()));
        return Ok(());
    };
    let resource = shown_name(storage);
    if delivery.plan.products.iter().any(|own| own == resource) {
        return forbidden(object, READ_ONLY);
    }
    let is_due = context.subresource != Subresource::Status && !metadata::is_deleting(object);
    let is_due = is_due && (old.is_null() || is_changed(object, old));
    keep_marks(object, old);
    if old.is_null() && delivery.plan.mounts.as_deref() == Some(resource) {
        set_annotation(object, ORDERED_BY, &global_name(context.user, cluster.as_str()));
    }
    if is_due && delivery.plan.orders.iter().any(|own| own == resource) {
        Box::pin(dry_run::judge(context, cluster, &delivery, object, warnings)).await?;
        warnings.extend(warning::of_names(context, cluster, binding, object));
        // The write may have lacked only the defaults.
        if !old.is_null()
            && order::content(object).all(|(name, value)| old[name] == *value)
            && context.kind.is_workload()
        {
            object["metadata"]["generation"] = old["metadata"]["generation"].clone();
        }
    }
    Ok(())
}

/// Keeps what the server and the agent have put on an order, and what a manifest lacks. A user can remove the finalizer
/// only from an order that is being deleted.
fn keep_marks(order: &mut Value, old: &Value) {
    [ORDERED_BY, INPUTS, ASSIGNED].into_iter().for_each(|key| binding::copy_annotation(order, old, key));
    let is_held = |order: &Value| metadata::finalizers(order).any(|own| own == FINALIZER);
    if is_held(old) && !is_held(order) && !metadata::is_deleting(old) {
        order["metadata"]["finalizers"] = metadata::finalizers(order).chain([FINALIZER]).collect();
    }
}

/// Checks the write of a binding whose `status.apiExportClusterName` is set.
///
/// # Errors
/// 422 for a cluster that the binding cannot have.
pub(crate) async fn of_binding(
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
    let plan = offer.and_then(|offer| Plan::of(&offer.object));
    binding::written_by_user(&state, cluster, object, old, plan.as_ref())?;
    drop(state);

    match plan {
        Some(plan) => moving::expect_no_leftovers(context, cluster, plan, object, old).await,
        None => Ok(()),
    }
}
