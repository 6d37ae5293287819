//! The deletion of an order, whose finalizer holds it until an agent has deleted its copy in a cluster.

use std::time::Duration;

use hanse_delivery::order::{DELETING, DELIVERED, FINALIZER, FOREGROUND, ORPHANS, condition};
use hanse_schema::metadata;
use hanse_store::key::{Key, Scope};
use serde_json::Value;

use crate::call::Call;
use crate::delete::DeleteOutcome;
use crate::delete_options::Propagation;
use hanse_api_kinds::stored_object::{parsed, set_annotation};

/// The longest wait for the agent. A write waits as long for its dry run.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Records a deletion's policy for the agent. The collector removes its own finalizer before the agent acts.
pub(crate) fn note_propagation(object: &mut Value, propagation: Option<Propagation>) {
    let key = match propagation {
        Some(Propagation::Orphan) => ORPHANS,
        Some(Propagation::Foreground) => FOREGROUND,
        Some(Propagation::Background) | None => return,
    };
    if metadata::finalizers(object).any(|own| own == FINALIZER) {
        set_annotation(object, key, "true");
    }
}

/// Waits for the removal of a workload that a cluster would remove at once. Clients such as `kubectl apply --force` create
/// its successor right after the response. The agent itself must not wait: it would wait for its own next step.
pub(crate) async fn awaited(call: &Call<'_>, key: &Key, outcome: DeleteOutcome) -> DeleteOutcome {
    let DeleteOutcome::Waiting(bytes) = &outcome else { return outcome };
    let order = parsed(bytes).unwrap_or_default();
    if call.claim.is_some() || !is_for_agent(&order) {
        return outcome;
    }

    let uid = metadata::uid(&order);
    match tokio::time::timeout(WAIT_MAX, is_removed(call, key, uid)).await {
        Ok(true) => DeleteOutcome::Gone(bytes.clone(), uid.to_owned()),
        Ok(false) | Err(_) => outcome,
    }
}

/// Whether only the agent's next step holds an order.
fn is_for_agent(order: &Value) -> bool {
    metadata::finalizers(order).eq([FINALIZER]) && condition(order, DELIVERED)["reason"] != DELETING
}

/// Waits until the order is gone, or until something else than the agent holds it.
async fn is_removed(call: &Call<'_>, key: &Key, uid: &str) -> bool {
    let namespace = Some(key.namespace().to_owned());
    let scope = Scope { resource: key.resource().to_owned(), cluster: Some(key.cluster()), namespace };
    let mut changes = call.home.hub().subscribe(scope, call.home.read_local().revision());
    loop {
        let order = call.home.read_local().get(key).and_then(|order| parsed(&order.bytes()).ok());
        let Some(order) = order.filter(|order| metadata::uid(order) == uid) else { return true };
        if !is_for_agent(&order) || changes.next().await.is_err() {
            return false;
        }
    }
}
