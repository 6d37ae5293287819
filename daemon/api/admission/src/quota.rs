//! `ResourceQuota` admission: limits the number of objects of a resource in a namespace.
//!
//! Quotas count only objects: `count/<resource>.<group>` for every resource, and the legacy names of a few. CPU and
//! memory amounts apply to pods, which this server does not have. So do all scopes: a quota with scopes matches
//! nothing, as upstream for objects without scopes. The LimitRanger plugin is absent for the same reason: its limits
//! apply to pods, containers and volume claims.
//!
//! This module does not count. It adds a precondition to the transaction that creates the object, so the count is exact
//! under concurrent creates.

use hanse_schema::quantity::Quantity;
use hanse_store::key::Scope;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use serde_json::Value;

use crate::attributes::{Action, Operation};
use hanse_api_context::Context;
use hanse_api_http::status::qualified;

const QUOTAS: &str = "resourcequotas";
/// Resources that a quota may name without `count/`.
const PLAIN_NAMES: [&str; 3] = ["configmaps", "resourcequotas", "secrets"];

/// The preconditions that enforce the namespace's quotas in the transaction that creates an object.
pub(crate) fn preconditions(context: &Context<'_>, operation: &Operation, state: &State) -> Vec<Precondition> {
    let resource = context.storage();
    // As upstream, events are never counted.
    let counted = operation.action == Action::Create
        && context.kind.namespaced
        && context.subresource.segment().is_none()
        && resource != "events";
    let (Some(cluster), Some(namespace)) = (context.cluster, context.path.namespace.as_deref()) else {
        return Vec::new();
    };
    let quotas =
        Scope { resource: QUOTAS.to_owned(), cluster: Some(cluster.clone()), namespace: Some(namespace.to_owned()) };
    if !counted || state.count(&quotas) == 0 {
        return Vec::new();
    }
    let name = qualified(&context.kind.group, &context.kind.plural);
    let counts = format!("count/{name}");
    let mut preconditions = Vec::new();
    for (key, object) in state.list(&quotas, None) {
        let Ok(quota) = serde_json::from_slice::<Value>(&object.bytes()) else { continue };
        if has_scopes(&quota) {
            continue;
        }
        let hard = quota.pointer("/spec/hard").and_then(Value::as_object).into_iter().flatten();
        for (item, limit) in hard {
            let plain = *item == name && PLAIN_NAMES.contains(&&*name);
            if let Some(limit) = limit.as_str().and_then(whole).filter(|_| plain || *item == counts) {
                preconditions.push(Precondition::CountBelow {
                    cluster: cluster.clone(),
                    namespace: namespace.to_owned(),
                    resource: resource.clone(),
                    limit,
                    quota: key.name().to_owned(),
                    item: item.clone(),
                });
            }
        }
    }
    preconditions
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
