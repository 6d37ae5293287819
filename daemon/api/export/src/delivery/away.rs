//! Shows on a binding and on its orders that their cluster is away, and since when. Every region reads that from the
//! Workspace of the cluster's mount. Nothing else follows from it: an absence moves and deletes nothing.

use hanse_api_http::status::ApiError;
use hanse_api_mount::object::READY_CONDITION;
use hanse_base::id::ClusterId;
use hanse_delivery::order::{CLUSTER_AWAY, Condition, DELIVERED, FINALIZER, condition, put_condition};
use hanse_delivery::plan::Plan;
use hanse_delivery::record::{CLUSTER, CLUSTER_REACHABLE};
use hanse_schema::export::{BINDINGS, bound_resources};
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision, unix_ms};
use hanse_schema::value::text;
use hanse_store::format::WITH_CLUSTER_REACHABILITY;
use hanse_store::object::Object;
use serde_json::Value;

use crate::changes::Changes;
use crate::dependency::Dependency;

/// Orders show an absence only after this time, so that the restart of an agent rewrites none.
const GRACE_MS: u64 = 20_000;

/// What this region knows of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reachability {
    Reachable,
    /// Since this time, in milliseconds since 1970.
    Away(u64),
    /// Its mount is deleted.
    Unmounted,
    /// The row of its mount has not arrived, or is forgotten.
    Unknown,
}

impl Reachability {
    /// Reads it for a cluster of the plan. The status of the binding then depends on it.
    pub(super) fn of(changes: &mut Changes<'_>, binding: &str, plan: &Plan, cluster: &str) -> Self {
        let state = changes.state;
        let Some(mount) = plan.clusters.get(cluster).and_then(|cluster| ClusterId::new(&cluster.mount).ok()) else {
            return Self::Unknown;
        };
        let Some(key) = state.workspace_key(&mount) else {
            return if state.tree().get(&mount).is_some() { Self::Unmounted } else { Self::Unknown };
        };
        changes.depends((BINDINGS, binding), Dependency::Object(key.clone()));

        let workspace = state.get(key).and_then(|stored| serde_json::from_slice(&stored.bytes()).ok());
        let workspace: Value = workspace.unwrap_or_default();
        let ready = condition(&workspace, READY_CONDITION);
        match unix_ms(&ready["lastTransitionTime"]) {
            Some(since_ms) if ready["status"] == "False" => Self::Away(since_ms),
            _ => Self::Reachable,
        }
    }

    /// The message for consumers, unless the cluster may be reachable.
    pub(super) fn absence(self, cluster: &str) -> Option<String> {
        match self {
            Self::Away(since_ms) => {
                let since = Moment::from_unix_ms(since_ms).format(Precision::Seconds);
                Some(format!("cluster {cluster:.63} has been away since {since}"))
            }
            Self::Unmounted => Some(format!("cluster {cluster:.63} is no longer mounted")),
            Self::Reachable | Self::Unknown => None,
        }
    }
}

/// Sets the condition [`CLUSTER_REACHABLE`] of a binding. One without a cluster of the plan has none.
pub(super) fn compute_status(changes: &mut Changes<'_>, binding: &mut Value, plan: &Plan) {
    let cluster = metadata::annotation(binding, CLUSTER).filter(|name| plan.clusters.contains_key(*name));
    let Some(cluster) = cluster.filter(|_| changes.state.format() >= WITH_CLUSTER_REACHABILITY) else {
        if let Some(conditions) = binding.pointer_mut("/status/conditions").and_then(Value::as_array_mut) {
            conditions.retain(|condition| condition["type"] != CLUSTER_REACHABLE);
        }
        return;
    };
    let reachability = Reachability::of(changes, metadata::name(binding), plan, cluster);
    if reachability == Reachability::Unknown {
        return;
    }

    let problem = reachability
        .absence(cluster)
        .map(|absence| (CLUSTER_AWAY, format!("{absence}: the status of objects is from before, and changes wait until it returns, or until the export's owner declares it lost")));
    changes.set_condition(binding, CLUSTER_REACHABLE, problem.as_ref());
}

/// Gives the delivered orders the absence that their binding shows, as many as fit. The agent corrects them when it returns.
pub(crate) fn mark_orders(changes: &mut Changes<'_>, binding: &Value) -> Result<(), ApiError> {
    let reachable = condition(binding, CLUSTER_REACHABLE);
    let Some(since_ms) = unix_ms(&reachable["lastTransitionTime"]).filter(|_| reachable["status"] == "False") else {
        return Ok(());
    };
    let due_ms = since_ms.saturating_add(GRACE_MS);
    if changes.txn.time_ms < due_ms {
        changes.depends((BINDINGS, metadata::name(binding)), Dependency::Time(due_ms));
        return Ok(());
    }

    let away = Condition::unmet(CLUSTER_AWAY, text(&reachable["message"]));
    let now = changes.now.clone();
    let mark = |order: &mut Value| {
        let delivered = condition(order, DELIVERED);
        // An agent that has reported since is at work, whatever the mount says.
        let is_stale = delivered["status"] == "True" && unix_ms(&delivered["lastTransitionTime"]) <= Some(since_ms);
        let item = away.item(DELIVERED, order, &now);
        put_condition(&mut order["status"], item);
        is_stale
    };
    let is_candidate = |order: &Object| order.contains_word(FINALIZER) && !order.contains_word(CLUSTER_AWAY);
    bound_resources(binding).try_for_each(|(storage, _)| changes.revise_all(&storage, is_candidate, mark))
}
