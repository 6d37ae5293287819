//! Limits on a logical cluster's total objects and bytes. The counts come from the local replica, so concurrent writes
//! can exceed a limit by their own size.

use hanse_base::id::ClusterId;
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::state::State;
use serde_json::Value;

use crate::attributes::Operation;
use hanse_api_authz::rule::TENANCY;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, BYTES_MAX, OBJECTS_MAX};
use hanse_api_publication::excerpt::scope;

/// Rejects a write that grows a logical cluster at its limit.
///
/// # Errors
/// 403 with the limit and how to raise it.
pub(crate) fn check(
    context: &Context<'_>,
    cluster: &ClusterId,
    operation: &Operation,
    state: &State,
) -> Result<(), ApiError> {
    let Operation { object, old, .. } = operation;
    // A move to another region is admitted as the creation of a child that is counted already.
    let is_counted = old.is_null()
        && context.kind.group == TENANCY
        && context.kind.plural == "workspaces"
        && state.tree().child(cluster, metadata::name(object)).is_some();
    // The LogicalCluster holds the limits.
    let is_exempt = is_counted
        || object.is_null()
        || context.subresource == Subresource::Token
        || context.kind.group == "core.kcp.io";
    let Some(stored) = logical_cluster::key(cluster).filter(|_| !is_exempt).and_then(|key| state.get(&key)) else {
        return Ok(());
    };
    let has_own = stored.contains_word("/max-total-");
    let description: Value =
        if has_own { serde_json::from_slice(&stored.bytes()).unwrap_or_default() } else { Value::Null };
    let limit = |key, default| {
        Some(metadata::annotation(&description, key).and_then(logical_cluster::limit_of).unwrap_or(default))
            .filter(|limit| *limit > 0)
    };
    let full = |what: &str, limit: u64, key: &str| {
        let why = format!(
            "the workspace has reached its total {what} limit ({limit}): delete something, or have an administrator set the annotation {key} \
             of its LogicalCluster"
        );
        Err(ApiError::OverLimit(context.subject(metadata::name(object)), why))
    };
    let (usage, defaults) = (state.usage(cluster), &context.services.workspaces);
    // As in kcp, events are neither counted nor refused.
    if let Some(limit) =
        limit(OBJECTS_MAX, defaults.objects_max).filter(|limit| old.is_null() && usage.objects >= *limit)
        && context.storage() != "events"
        && usage.objects - state.count(&scope("events", Some(cluster))) >= limit
    {
        return full("object count", limit, OBJECTS_MAX);
    }
    let size = |object: &Value| object.to_string().len() - object["metadata"]["managedFields"].to_string().len();
    match limit(BYTES_MAX, defaults.bytes_max) {
        Some(limit) if usage.bytes >= limit && size(object) > size(old) => full("bytes", limit, BYTES_MAX),
        _ => Ok(()),
    }
}
