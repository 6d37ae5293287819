//! Frees the orders of a binding whose cluster its provider has declared lost. No agent will remove their finalizers, or
//! correct their status.

use hanse_delivery::order::{Condition, DELIVERED, FINALIZER, put_condition};
use hanse_delivery::record::{self, CLUSTER};
use hanse_schema::export::{BINDINGS, bound_resources};
use hanse_schema::metadata;
use hanse_store::object::{Draft, take_over};
use serde_json::Value;

use crate::changes::Changes;
use crate::dependency::Dependency;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::excerpt::scope;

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
    let state = changes.state;
    for (storage, _) in bound_resources(binding) {
        let all = scope(&storage, Some(changes.cluster));
        // The rest follows after this transaction. So does an order whose finalizer an agent has added at the last moment.
        changes.depends((BINDINGS, metadata::name(binding)), Dependency::Resource(changes.cluster.clone(), storage));
        for (key, object) in state.list(&all, None).filter(|(_, object)| object.contains_word(FINALIZER)) {
            if changes.is_full() {
                return Ok(());
            }
            let mut order = parsed(&object.bytes())?;
            if !remove_finalizer(&mut order) {
                continue;
            }
            if object.deleting() && metadata::finalizers(&order).next().is_none() {
                changes.delete(key);
                continue;
            }
            let item = lost.item(DELIVERED, &order, &changes.now);
            put_condition(&mut order["status"], item);
            take_over(&mut order);
            changes.put_draft(key.clone(), Draft::of(&order).unwrap_or_default());
        }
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
