//! The annotations of a binding whose objects are delivered: its cluster, and the record of its namespaces.

use hanse_base::id::ClusterId;
use hanse_delivery::plan::Plan;
use hanse_delivery::record::{self, CLUSTER, KEEP, LEAVING, Leaving, PREFIX, RECORD, Record};
use hanse_schema::cause::Cause;
use hanse_schema::export::{BINDINGS, GROUP};
use hanse_schema::metadata;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::state::State;
use serde_json::{Value, json};

use super::away::{self, Reachability};
use super::{lost, moving};
use crate::changes::Changes;
use crate::offer::Offer;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::set_annotation;

/// The condition of a binding whose export names clusters.
const CLUSTER_CHOSEN: &str = "ClusterChosen";

/// Chooses the cluster of a binding that names none, and orders the deletion of the namespaces that are gone.
pub(crate) fn compute_status(changes: &mut Changes<'_>, binding: &mut Value, offer: Option<&Offer>) {
    let plan = offer.and_then(|offer| Plan::of(&offer.object));
    moving::compute_status(changes.cluster, binding, plan.as_ref());
    if let Some(plan) = plan {
        let problem = choose_cluster(changes, binding, &plan).err().map(|why| ("NoCluster", why));
        changes.set_condition(binding, CLUSTER_CHOSEN, problem.as_ref());
        away::compute_status(changes, binding, &plan);
    }
    let Some(mut record) = Record::of(binding, changes.cluster.as_str()) else {
        // A restored copy must not show the prefix of its original.
        return [PREFIX, RECORD].into_iter().for_each(|key| copy_annotation(binding, &Value::Null, key));
    };
    let name = metadata::name(binding).to_owned();
    for (namespace, uid) in std::mem::take(&mut record.delivered) {
        changes.depends_on((BINDINGS, &name), (NAMESPACES, "", &namespace));
        match exists(changes.state, changes.cluster, &namespace) {
            true => record.delivered.insert(namespace, uid),
            false => record.deleted.insert(namespace, uid),
        };
    }
    record.inputs.retain(|namespace, _| record.delivered.contains_key(namespace));
    set_annotation(binding, RECORD, &json!(record).to_string());
}

/// Gives a binding that names no cluster the first one for its region that is not away.
///
/// # Errors
/// Why it has no cluster of the plan.
fn choose_cluster(changes: &mut Changes<'_>, binding: &mut Value, plan: &Plan) -> Result<(), String> {
    if let Some(chosen) = metadata::annotation(binding, CLUSTER) {
        return if plan.clusters.contains_key(chosen) { Ok(()) } else { Err(without_cluster(plan, Some(chosen))) };
    }
    let mut first_absence = None;
    for cluster in plan.default_clusters(changes.state.group().as_str()) {
        let Some(absence) = Reachability::of(changes, metadata::name(binding), plan, cluster).absence(cluster) else {
            set_annotation(binding, CLUSTER, cluster);
            return Ok(());
        };
        first_absence.get_or_insert(absence);
    }
    Err(first_absence.map_or_else(
        || without_cluster(plan, None),
        |absence| format!("{absence}: wait, or choose with `hanse api bind --cluster` among {}", plan.cluster_names()),
    ))
}

/// Says why a binding has no cluster, and what to do.
pub(super) fn without_cluster(plan: &Plan, chosen: Option<&str>) -> String {
    match chosen {
        Some(name) if plan.has_lost(chosen) => lost::message(name),
        Some(name) => format!("the export no longer offers the cluster {name:.63}: tell its owner"),
        None if plan.clusters.is_empty() => "the export offers no cluster: tell its owner".to_owned(),
        None => format!(
            "no reachable cluster serves this region: choose with `hanse api bind --cluster` among {}",
            plan.cluster_names()
        ),
    }
}

/// What a binding that is being deleted waits for in its cluster.
pub(crate) fn remaining(changes: &Changes<'_>, binding: &Value) -> Option<String> {
    let own = Record::of(binding, changes.cluster.as_str()).filter(|record| !record.is_empty());
    let own = own
        .filter(|_| !record::is_lost(binding))
        .map(|_| metadata::annotation(binding, CLUSTER).unwrap_or_default().to_owned());
    let cluster = own.or(Leaving::any(binding).map(|leaving| leaving.cluster)).filter(|_| !record::keeps(binding))?;
    Some(format!("the namespaces in cluster {cluster:.63}, which `hanse api unbind --keep` would leave there"))
}

/// Lets the successor of a binding use the same cluster. A binding that is being deleted also passes on its namespaces.
pub(crate) fn hand_over(cluster: &ClusterId, binding: &mut Value, successor: &mut Value) {
    let Some(record) = Record::of(binding, cluster.as_str()).filter(|record| !record.is_empty()) else { return };
    let own = Record::of(successor, cluster.as_str()).filter(|own| !own.is_empty());
    if own.is_none() {
        copy_annotation(successor, binding, CLUSTER);
    }
    if !metadata::is_deleting(binding) {
        return;
    }
    set_annotation(binding, KEEP, "true");
    if metadata::annotation(successor, CLUSTER) == metadata::annotation(binding, CLUSTER) {
        let mut own = own.unwrap_or_else(|| Record { consumer: cluster.to_string(), ..Record::default() });
        own.delivered.extend(record.delivered);
        own.deleted.extend(record.deleted);
        own.inputs.extend(record.inputs);
        own.predecessors.extend(record.predecessors.into_iter().chain([metadata::uid(binding).to_owned()]));
        set_annotation(successor, RECORD, &json!(own).to_string());
    }
}

/// Lets the agent change its own annotations, and nothing else. It cannot add a namespace that is absent, which would
/// at once count as deleted: the agent may have read it before a restore.
pub(super) fn written_by_agent(state: &State, cluster: &ClusterId, binding: &mut Value, old: &Value) {
    let written = std::mem::replace(binding, old.clone());
    moving::written_by_agent(binding, &written);
    let Some(mut record) = Record::of(&written, cluster.as_str()) else { return };
    let before = Record::of(old, cluster.as_str()).unwrap_or_default();
    record
        .delivered
        .retain(|namespace, _| before.delivered.contains_key(namespace) || exists(state, cluster, namespace));
    copy_annotation(binding, &written, PREFIX);
    set_annotation(binding, RECORD, &json!(record).to_string());
}

pub(super) fn exists(state: &State, cluster: &ClusterId, namespace: &str) -> bool {
    Key::new(NAMESPACES, cluster, "", namespace).is_ok_and(|key| state.get(&key).is_some())
}

/// Keeps the agent's annotations and the cluster, which manifests do not have.
///
/// # Errors
/// 422: the binding names an unknown cluster, or one to which its objects cannot move.
pub(super) fn written_by_user(
    state: &State,
    cluster: &ClusterId,
    binding: &mut Value,
    old: &Value,
    plan: Option<&Plan>,
) -> Result<(), ApiError> {
    [PREFIX, RECORD, LEAVING].into_iter().for_each(|key| copy_annotation(binding, old, key));
    if metadata::annotation(binding, CLUSTER).is_none() {
        copy_annotation(binding, old, CLUSTER);
    }
    let [chosen, before] =
        [&*binding, old].map(|object| metadata::annotation(object, CLUSTER).unwrap_or_default().to_owned());
    if chosen == before {
        return Ok(());
    }
    let unknown = plan.filter(|plan| !plan.clusters.contains_key(&chosen));
    let changed = moving::begin(state, cluster, binding, (&before, &chosen), plan)
        .and(unknown.map_or(Ok(()), |plan| Err(format!("the export offers {}", plan.cluster_names()))));
    changed.map_err(|why| invalid_cluster(binding, why))
}

/// The refusal of the cluster that a binding names.
pub(super) fn invalid_cluster(binding: &Value, why: String) -> ApiError {
    let chosen = metadata::annotation(binding, CLUSTER).unwrap_or_default();
    let cause = Cause::invalid(format!("metadata.annotations[{CLUSTER}]"), chosen, why);
    ApiError::invalid(GROUP, "APIBinding", metadata::name(binding), vec![cause])
}

/// Gives an object the annotation that another has, or lacks.
pub(super) fn copy_annotation(object: &mut Value, from: &Value, key: &str) {
    if let Some(value) = metadata::annotation(from, key) {
        set_annotation(object, key, value);
    } else if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.shift_remove(key);
    }
}
