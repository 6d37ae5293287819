//! Describes, for a consumer, an export whose objects are delivered to a cluster.

use hanse_delivery::annotation;
use hanse_delivery::plan::{Destination, Plan};
use hanse_delivery::record::{CLUSTER, Leaving, PREFIX, Record};
use serde_json::{Value, json};

/// What the catalog says of a plan.
pub(super) fn offered(plan: &Plan) -> Vec<String> {
    let cluster = |(name, cluster): (&String, &Destination)| match cluster.regions.join(", ") {
        regions if regions.is_empty() => name.clone(),
        regions => format!("{name} (for {regions})"),
    };
    let clusters: Vec<String> = plan.clusters.iter().map(cluster).collect();
    let terms = [
        ("runs in", clusters.join(", ")),
        ("shows read-only", plan.products.join(", ")),
        ("asks the cluster for", plan.asked.join(", ")),
        ("passes on requests for", plan.actions.join(", ")),
        ("mounts a cluster for each of the", plan.mounts.clone().unwrap_or_default()),
    ];
    let terms = terms.into_iter().filter(|(_, list)| !list.is_empty()).map(|(verb, list)| format!("  {verb} {list}"));
    let claims = "  with its claims, sends down the Secrets and ConfigMaps that your objects name, and brings up events and what is made for them";
    terms.chain([claims.to_owned()]).collect()
}

/// The line that says where the objects of a binding run. `None` for a binding without a cluster.
pub(super) fn destination(binding: &Value) -> Option<String> {
    let cluster = annotation(binding, CLUSTER).filter(|_| Plan::of(binding).is_some())?;
    let leaving = Leaving::any(binding).map(|own| match own.is_released {
        true => format!("; it is leaving cluster {}, whose agent is to delete its namespaces", own.cluster),
        false => format!("; it is leaving cluster {}, where all runs on until {cluster} is ready", own.cluster),
    });
    let place = match annotation(binding, PREFIX) {
        Some(prefix) => format!("  delivers to cluster {cluster}, where its namespaces begin with {prefix}"),
        None => format!("  delivers to cluster {cluster}, whose agent has not given it a prefix yet"),
    };
    Some(place + &leaving.unwrap_or_default())
}

/// The same for `-o json`; null for a binding of an ordinary export.
pub(super) fn summary(binding: &Value) -> Value {
    let summary = || json!({"cluster": annotation(binding, CLUSTER), "prefix": annotation(binding, PREFIX)});
    Plan::of(binding).map(|_| summary()).unwrap_or_default()
}

/// The workspace's namespaces that have one in the binding's cluster.
pub(super) fn namespaces(binding: &Value) -> Vec<String> {
    let record = Record::of(binding, annotation(binding, "kcp.io/cluster").unwrap_or_default());
    record.unwrap_or_default().delivered.into_keys().collect()
}
