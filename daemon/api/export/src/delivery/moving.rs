//! Moves the workloads of a binding to another cluster. The binding keeps the old cluster's record as [`Leaving`], and
//! the old copies run on. The new cluster's agent releases them when its own are ready, and the old one deletes them.

use hanse_base::id::ClusterId;
use hanse_delivery::plan::Plan;
use hanse_delivery::record::{LEAVING, Leaving, PREFIX, RECORD, Record};
use hanse_schema::export::{bound_resources, shown_name};
use hanse_schema::metadata;
use hanse_store::state::State;
use serde_json::{Value, json};

use super::binding::copy_annotation;
use hanse_api_kinds::stored_object::set_annotation;
use hanse_api_publication::excerpt::scope;

/// Lets a binding change its cluster. A change back to the cluster that it is leaving cancels the move.
///
/// # Errors
/// Why its objects cannot move.
pub(super) fn begin(
    state: &State,
    cluster: &ClusterId,
    binding: &mut Value,
    (before, chosen): (&str, &str),
    plan: Option<&Plan>,
) -> Result<(), String> {
    let record = Record::of(binding, cluster.as_str())
        .unwrap_or_else(|| Record { consumer: cluster.to_string(), ..Record::default() });
    let earlier = Leaving::any(binding);
    if record.is_empty() && earlier.is_none() {
        return Ok(());
    }
    if !plan.is_some_and(|plan| plan.has_workloads() || plan.has_lost(Some(before))) {
        return Err(format!("its objects run in {before}, and cannot move: unbind, and bind again"));
    }
    let claims = bound_resources(binding).find(|(storage, _)| shown_name(storage) == "persistentvolumeclaims");
    let claims = claims.map(|(storage, _)| scope(&storage, Some(cluster)));
    if let Some((key, _)) = claims.iter().flat_map(|all| state.list(all, None)).next() {
        let claim = format!("{}/{}", key.namespace(), key.name());
        return Err(format!(
            "the data of volumes cannot move: save it, and delete the PersistentVolumeClaims such as {claim} first"
        ));
    }
    match earlier {
        Some(earlier) if earlier.cluster == chosen && !earlier.is_released => {
            set_annotation(binding, RECORD, &json!(earlier.record).to_string())
        }
        Some(earlier) => {
            return Err(format!("it is still leaving {}: `hanse api status` shows when that is done", earlier.cluster));
        }
        None => [PREFIX, RECORD].into_iter().for_each(|key| copy_annotation(binding, &Value::Null, key)),
    }
    write(binding, Some(Leaving { cluster: before.to_owned(), record, is_released: false }));
    Ok(())
}

/// Forgets a move that cannot end, and releases the old cluster of a binding that is being deleted.
pub(super) fn compute_status(cluster: &ClusterId, binding: &mut Value, plan: Option<&Plan>) {
    let is_open = |leaving: &Leaving| {
        leaving.record.consumer == cluster.as_str()
            && plan.is_none_or(|plan| plan.clusters.contains_key(&leaving.cluster))
    };
    let leaving = Leaving::any(binding).filter(is_open);
    let is_deleting = metadata::is_deleting(binding);
    write(binding, leaving.map(|leaving| Leaving { is_released: leaving.is_released || is_deleting, ..leaving }));
}

/// Takes from an agent's write only the release of the old cluster, and then the end of the move.
pub(super) fn written_by_agent(binding: &mut Value, written: &Value) {
    match (Leaving::any(binding), Leaving::any(written)) {
        (Some(stored), None) if stored.is_released => write(binding, None),
        (Some(stored), Some(new)) if new.is_released => write(binding, Some(Leaving { is_released: true, ..stored })),
        _ => {}
    }
}

fn write(binding: &mut Value, leaving: Option<Leaving>) {
    match leaving {
        Some(leaving) => set_annotation(binding, LEAVING, &json!(leaving).to_string()),
        None => copy_annotation(binding, &Value::Null, LEAVING),
    }
}
