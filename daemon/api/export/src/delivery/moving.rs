//! Moves the workloads of a binding to another cluster. The binding keeps the old cluster's record as [`Leaving`], and
//! the old copies run on. The new cluster's agent releases them when its own are ready, and the old one deletes them.

use std::collections::BTreeSet;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_delivery::order::has_address;
use hanse_delivery::plan::Plan;
use hanse_delivery::record::{self, CLUSTER, DISCARD, LEAVING, Leaving, PREFIX, RECORD, Record};
use hanse_schema::export::{bound_export, bound_resources, shown_name};
use hanse_schema::metadata;
use hanse_store::state::State;
use serde_json::{Value, json};

use super::binding::{copy_annotation, invalid_cluster};
use super::{Delivery, dry_run};
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::{parsed, set_annotation};
use hanse_api_publication::excerpt::scope;

/// The most Services, and the most Ingresses, whose addresses a move waits for. Their names stand in an annotation.
const ADDRESSED_MAX: usize = 200;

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
        Some(earlier) if earlier.cluster == chosen && is_intact(binding, &earlier) => {
            set_annotation(binding, RECORD, &json!(earlier.record).to_string())
        }
        Some(earlier) => {
            return Err(format!("it is still leaving {}: `hanse api status` shows when that is done", earlier.cluster));
        }
        None => [PREFIX, RECORD].into_iter().for_each(|key| copy_annotation(binding, &Value::Null, key)),
    }
    let addressed = addressed(state, cluster, binding);
    write(binding, Some(Leaving { cluster: before.to_owned(), record, addressed, ..Leaving::default() }));
    Ok(())
}

/// Whether the old cluster's agent has no order to delete anything.
fn is_intact(binding: &Value, leaving: &Leaving) -> bool {
    let is_held = !leaving.leftovers.is_empty() && !record::discards(binding, &leaving.cluster);
    !leaving.is_released || is_held
}

/// See [`Leaving::addressed`].
fn addressed(state: &State, cluster: &ClusterId, binding: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (storage, _) in bound_resources(binding) {
        let plural = shown_name(&storage).split('.').next().unwrap_or_default();
        if !["services", "ingresses"].contains(&plural) {
            continue;
        }
        let all = scope(&storage, Some(cluster));
        let objects =
            state.list(&all, None).filter(|(_, stored)| parsed(&stored.bytes()).is_ok_and(|it| has_address(&it)));
        names
            .extend(objects.take(ADDRESSED_MAX).map(|(key, _)| format!("{plural}/{}/{}", key.namespace(), key.name())));
    }
    names
}

/// Asks the cluster that a write begins to leave for what exists only there. If it does not answer, its agent looks before
/// it deletes anything.
///
/// # Errors
/// 422 with the names of those objects; 429 for a user with too many open requests.
pub(super) async fn expect_no_leftovers(
    context: &Context<'_>,
    consumer: &ClusterId,
    plan: Plan,
    binding: &Value,
    old: &Value,
) -> Result<(), ApiError> {
    let [chosen, before] = [binding, old].map(|object| metadata::annotation(object, CLUSTER).unwrap_or_default());
    let begins = chosen != before && Leaving::any(binding).is_some() && plan.clusters.contains_key(before);
    if !begins || record::discards(binding, before) {
        return Ok(());
    }

    let _permit = context.services.concurrency.take(consumer, &context.user.name)?;
    let left = Delivery { plan, export: bound_export(binding), cluster: Some(before.to_owned()) };
    let asked = dry_run::ask(context.services, consumer, &left, Purpose::Leftovers, Bytes::new()).await;
    let names: Vec<String> = asked.unwrap_or_default();
    if names.is_empty() {
        return Ok(());
    }
    let why = format!(
        "these exist only in cluster {before}, and the move would delete them: {}. Save what you need, and then add --force",
        names.join(", ")
    );
    Err(invalid_cluster(binding, why))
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

/// Takes from an agent's write only the release of the old cluster, then its leftovers, and the end of the move.
pub(super) fn written_by_agent(binding: &mut Value, written: &Value) {
    match (Leaving::any(binding), Leaving::any(written)) {
        (Some(stored), None) if stored.is_released => write(binding, None),
        (Some(stored), Some(Leaving { leftovers, .. })) if stored.is_released => {
            write(binding, Some(Leaving { leftovers, ..stored }));
        }
        (Some(stored), Some(new)) if new.is_released => write(binding, Some(Leaving { is_released: true, ..stored })),
        _ => {}
    }
}

fn write(binding: &mut Value, leaving: Option<Leaving>) {
    match leaving {
        Some(leaving) => set_annotation(binding, LEAVING, &json!(leaving).to_string()),
        None if metadata::annotation(binding, LEAVING).is_none() => {}
        None => [LEAVING, DISCARD].into_iter().for_each(|key| copy_annotation(binding, &Value::Null, key)),
    }
}
