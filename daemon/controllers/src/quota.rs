//! Writes the status of ResourceQuotas: the hard limits and the current use.
//!
//! The status is informational: the store enforces a quota in the transaction that creates an object. The numbers come
//! from the store's own counters, so nothing is listed. Pods, and resources such as cpu and memory, are used only in a
//! cluster. Its agent reports that use in an annotation.

use hanse_base::id::ClusterId;
use hanse_delivery::annotation;
use hanse_delivery::order::USED;
use hanse_schema::export::shown_name;
use hanse_schema::kind::Subresource;
use hanse_schema::quantity::Quantity;
use hanse_schema::quota::{ADMIN_NAMESPACE, is_cluster_scoped};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use serde_json::{Map, Value};

use crate::managed::{CONTROLLER_MANAGER, Write};
use crate::object::{draft, fields_of, parse};
use crate::task::{Item, Now, Step, Task};

/// Group-resource of quotas.
pub(crate) const RESOURCE_QUOTAS: &str = "resourcequotas";
/// Prefix of an object count quota, as in `count/deployments.apps`.
const COUNT: &str = "count/";
/// Resources that can be named without `count/` (k8s.io/kubernetes/pkg/quota/v1/evaluator/core).
const PLAIN: [&str; 7] =
    ["configmaps", "persistentvolumeclaims", "pods", "replicationcontrollers", RESOURCE_QUOTAS, "secrets", "services"];
/// Resources for which upstream always reports usage. Nothing here uses them, so they are reported as zero.
const UNUSED: [&str; 11] = [
    "cpu",
    "ephemeral-storage",
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
    "services.loadbalancers",
    "services.nodeports",
];

/// Maps a store event to the items of the namespaces whose quota usage it may have changed: its own, and the one that
/// has the quotas of the whole workspace.
pub(crate) fn triggered(state: &State, event: &Event) -> Vec<Item> {
    let (key, changes_number) = (&event.key, event.kind != EventKind::Modified);
    let counts = changes_number || key.resource() == RESOURCE_QUOTAS;
    if !counts || state.count(&quotas(None)) == 0 {
        return Vec::new();
    }
    let own = Some(key.namespace()).filter(|namespace| !namespace.is_empty());
    let of_workspace = Some(ADMIN_NAMESPACE).filter(|namespace| changes_number && own != Some(*namespace));
    let places = own.into_iter().chain(of_workspace).map(|namespace| (key.cluster(), namespace));
    places
        .filter(|place| state.count(&quotas(Some(place))) > 0)
        .map(|(cluster, namespace)| Item::Quotas(cluster, namespace.to_owned()))
        .collect()
}

/// The next step for the quotas of a namespace.
pub(crate) fn step(state: &State, place: (&ClusterId, &str), task: &Task, now: Now) -> Step {
    let place = (place.0.clone(), place.1);
    let scope = quotas(Some(&place));
    let (mut batch, mut any) = (task.batch(), false);
    for (key, object) in state.list(&scope, None) {
        any = true;
        if batch.is_full() {
            break;
        }
        let mut value = parse(&object.bytes());
        let status = status(state, &place, &value);
        if value["status"]["hard"] != status["hard"] || value["status"]["used"] != status["used"] {
            let live = value.clone();
            fields_of(&mut value, "status").extend(status);
            let resource = ("", RESOURCE_QUOTAS);
            let write =
                Write { resource, part: Subresource::Status, manager: CONTROLLER_MANAGER, wall_ms: now.wall_ms };
            write.update(Some(&live), &mut value);
            batch.replace(key, object, draft(&value));
        }
    }
    match (batch.is_empty(), any) {
        (false, _) => Step::Submit(batch.into_txn(now.wall_ms)),
        (true, true) => Step::Rest,
        (true, false) => Step::Gone,
    }
}

/// Computes a quota's `status.hard` and `status.used`.
fn status(state: &State, place: &(ClusterId, &str), quota: &Value) -> Map<String, Value> {
    let hard = quota["spec"]["hard"].as_object().cloned().unwrap_or_default();
    let list = |path: &str| quota.pointer(path).and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    // Scopes select pods only, so a scoped quota counts nothing.
    let scoped = list("/spec/scopes") || list("/spec/scopeSelector/matchExpressions");
    let namespace = (!is_cluster_scoped(place.1, quota)).then_some(place.1);
    let in_cluster: Value =
        annotation(quota, USED).and_then(|used| serde_json::from_str(used).ok()).unwrap_or_default();
    let mut used = Map::new();
    for item in hard.keys() {
        let reported = in_cluster[item].as_str().and_then(|amount| Quantity::parse(amount).ok());
        let number = match resource_of(item) {
            Some(_) if scoped => 0,
            Some(resource) => {
                let resource =
                    state.cluster_resources(&place.0).find(|stored| shown_name(stored) == resource).unwrap_or(resource);
                let (cluster, namespace) = (Some(place.0.clone()), namespace.map(str::to_owned));
                state.count(&Scope { resource: resource.to_owned(), cluster, namespace })
            }
            None if reported.is_some() || UNUSED.contains(&item.as_str()) || item.contains("requests.storage") => 0,
            None => continue,
        };
        let counted = Quantity::whole(i64::try_from(number).unwrap_or(i64::MAX));
        let amount = reported.filter(|_| number == 0).unwrap_or(counted);
        used.insert(item.clone(), amount.to_string().into());
    }
    let mut status = Map::new();
    status.insert("hard".to_owned(), hard.into());
    status.insert("used".to_owned(), used.into());
    status
}

/// The group-resource whose objects a quota entry counts.
fn resource_of(item: &str) -> Option<&str> {
    match item.strip_prefix(COUNT) {
        // Both API groups serve the same objects.
        Some("events.events.k8s.io") => Some("events"),
        Some(resource) => Some(resource),
        None => PLAIN.contains(&item).then_some(item),
    }
}

fn quotas(place: Option<&(ClusterId, &str)>) -> Scope {
    let (cluster, namespace) = place.map(|(cluster, namespace)| (cluster.clone(), (*namespace).to_owned())).unzip();
    Scope { resource: RESOURCE_QUOTAS.to_owned(), cluster, namespace }
}

/// The work item for a quota's namespace.
pub(crate) fn item(key: &Key) -> Item {
    Item::Quotas(key.cluster(), key.namespace().to_owned())
}

#[cfg(test)]
mod quota_test;
