//! `ResourceQuota` admission: limits the number of objects of a resource in a namespace, or with kcp's
//! [annotation](hanse_schema::quota) in a whole workspace.
//!
//! Quotas count only objects: `count/<resource>.<group>` for every resource, and the legacy names of a few. CPU and
//! memory amounts apply to pods, which this server does not have. So do all scopes: a quota with scopes matches
//! nothing, as upstream for objects without scopes. The LimitRanger plugin is absent for the same reason: its limits
//! apply to pods, containers and volume claims.
//!
//! This module does not count. It adds a precondition to the transaction that creates the object, so the count is exact
//! under concurrent creates. A child workspace may be created in another region, which gets the [`Limit`]s to enforce.

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_schema::quantity::Quantity;
use hanse_schema::quota::{ADMIN_NAMESPACE, CLUSTER_SCOPED, is_annotated, is_cluster_scoped};
use hanse_store::format::WITH_BUDGETS;
use hanse_store::key::Scope;
use hanse_store::state::State;
use hanse_store::txn::{Precondition, Refusal};
use hanse_store::workspace::WORKSPACES;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::attributes::{Action, Operation};
use crate::write_rules::over_quota;
use hanse_api_context::Context;
use hanse_api_http::status::{ApiError, qualified};

const QUOTAS: &str = "resourcequotas";
/// Resources that a quota may name without `count/`.
const PLAIN_NAMES: [&str; 3] = ["configmaps", "resourcequotas", "secrets"];

/// One quota's limit for the number of objects of one resource.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Limit {
    quota: String,
    item: String,
    limit: u64,
}

impl Limit {
    /// The precondition for a limit of the whole logical cluster.
    #[must_use]
    pub fn in_cluster(self, cluster: &ClusterId, resource: &str) -> Precondition {
        let Self { quota, item, limit } = self;
        Precondition::ClusterCountBelow { cluster: cluster.clone(), resource: resource.to_owned(), limit, quota, item }
    }
}

/// The limits for the children of a workspace that is at home here.
#[must_use]
pub fn of_children(state: &State, parent: &ClusterId) -> Vec<Limit> {
    limits(state, parent, None, WORKSPACES)
}

/// The preconditions that enforce quotas in the transaction that creates an object. A Workspace gets none here: see
/// [`of_children`].
///
/// # Errors
/// 403 if `state` exceeds a quota of the whole workspace, and the group's format has no precondition for it.
pub(crate) fn preconditions(
    context: &Context<'_>,
    operation: &Operation,
    state: &State,
) -> Result<Vec<Precondition>, ApiError> {
    let creates = operation.action == Action::Create && context.subresource.segment().is_none();
    let Some(cluster) = context.cluster.filter(|cluster| creates && state.count(&quotas(cluster, None)) > 0) else {
        return Ok(Vec::new());
    };
    let (resource, name) = (context.storage(), qualified(&context.kind.group, &context.kind.plural));
    // As upstream, events are never counted.
    if resource == "events" || resource == WORKSPACES {
        return Ok(Vec::new());
    }
    let of_cluster = limits(state, cluster, None, &name).into_iter();
    let mut preconditions: Vec<Precondition> = of_cluster.map(|limit| limit.in_cluster(cluster, &resource)).collect();
    if state.format() < WITH_BUDGETS
        && let Err(Refusal::OverQuota { quota, exceeded }) = state.rehearse(&std::mem::take(&mut preconditions))
    {
        let subject = context.subject(metadata::name(&operation.object));
        return Err(ApiError::OverLimit(subject, over_quota(&quota, &exceeded)));
    }
    if let Some(namespace) = context.path.namespace.as_deref().filter(|_| context.kind.namespaced) {
        for Limit { quota, item, limit } in limits(state, cluster, Some(namespace), &name) {
            let (cluster, namespace, resource) = (cluster.clone(), namespace.to_owned(), resource.clone());
            preconditions.push(Precondition::CountBelow { cluster, namespace, resource, limit, quota, item });
        }
    }
    Ok(preconditions)
}

/// The text for a `Warning` header if a quota asks for the whole workspace in vain.
pub(crate) fn warning(context: &Context<'_>, object: &Value) -> Option<String> {
    let is_quota = context.kind.group.is_empty() && context.kind.plural == QUOTAS;
    (is_quota && is_annotated(object) && context.path.namespace.as_deref() != Some(ADMIN_NAMESPACE)).then(|| {
        format!(
            "the annotation {CLUSTER_SCOPED} takes effect only in the namespace {ADMIN_NAMESPACE}: create the quota \
             there to count in the whole workspace"
        )
    })
}

/// The limits for the resource with this qualified name: those of one namespace, or those of the whole workspace.
fn limits(state: &State, cluster: &ClusterId, namespace: Option<&str>, name: &str) -> Vec<Limit> {
    let (scope, mut limits) = (quotas(cluster, Some(namespace.unwrap_or(ADMIN_NAMESPACE))), Vec::new());
    for (key, object) in state.list(&scope, None) {
        let Ok(quota) = serde_json::from_slice::<Value>(&object.bytes()) else { continue };
        if has_scopes(&quota) || is_cluster_scoped(key.namespace(), &quota) != namespace.is_none() {
            continue;
        }
        for (item, limit) in quota.pointer("/spec/hard").and_then(Value::as_object).into_iter().flatten() {
            let counts = item.strip_prefix("count/") == Some(name) || item == name && PLAIN_NAMES.contains(&name);
            if let Some(limit) = limit.as_str().and_then(whole).filter(|_| counts) {
                limits.push(Limit { quota: key.name().to_owned(), item: item.clone(), limit });
            }
        }
    }
    limits
}

fn quotas(cluster: &ClusterId, namespace: Option<&str>) -> Scope {
    Scope { resource: QUOTAS.to_owned(), cluster: Some(cluster.clone()), namespace: namespace.map(str::to_owned) }
}

fn has_scopes(quota: &Value) -> bool {
    let filled = |list: Option<&Value>| list.and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    filled(quota.pointer("/spec/scopes")) || filled(quota.pointer("/spec/scopeSelector/matchExpressions"))
}

/// Parses a quantity as a number of objects.
fn whole(amount: &str) -> Option<u64> {
    let units = Quantity::parse(amount).ok()?.whole_units();
    Some(u64::try_from(units.max(0)).unwrap_or(u64::MAX))
}
