//! Frees the orders of a binding whose cluster its provider has declared lost. No agent will remove their finalizers, or
//! correct their status.

use hanse_delivery::order::{Condition, DELIVERED, FINALIZER, put_condition};
use hanse_delivery::record::{self, CLUSTER};
use hanse_schema::export::{BINDINGS, bound_resources};
use hanse_schema::metadata;
use serde_json::Value;

use crate::changes::Changes;
use crate::dependency::Dependency;
use hanse_api_http::status::ApiError;

/// Says that a cluster is lost, and what to do.
pub(super) fn message(cluster: &str) -> String {
    format!(
        "the export's owner has declared the cluster {cluster:.63} lost: bind another with `hanse api bind --cluster`"
    )
}

/// Takes the agent's finalizer from the orders, as many as fit in the transaction.
pub(crate) fn release_orders(changes: &mut Changes<'_>, binding: &Value) -> Result<(), ApiError> {
    if !record::is_lost(binding) {
        return Ok(());
    }
    let lost = Condition::unmet("ClusterLost", &message(metadata::annotation(binding, CLUSTER).unwrap_or_default()));
    let now = changes.now.clone();
    let release = |order: &mut Value| {
        let item = lost.item(DELIVERED, order, &now);
        put_condition(&mut order["status"], item);
        remove_finalizer(order)
    };
    for (storage, _) in bound_resources(binding) {
        changes.revise_all(&storage, |order| order.contains_word(FINALIZER), release)?;
        // The rest follows after this transaction. So does an order whose finalizer an agent has added at the last moment.
        changes.depends((BINDINGS, metadata::name(binding)), Dependency::Resource(changes.cluster.clone(), storage));
    }
    Ok(())
}

/// Returns whether an order had the agent's finalizer.
pub(crate) fn remove_finalizer(order: &mut Value) -> bool {
    let is_held = metadata::finalizers(order).any(|own| own == FINALIZER);
    if is_held {
        order["metadata"]["finalizers"] = metadata::finalizers(order).filter(|own| *own != FINALIZER).collect();
    }
    is_held
}
