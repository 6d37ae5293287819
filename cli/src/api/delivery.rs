//! Describes, for a consumer, an export whose objects are delivered to a cluster.

use hanse_delivery::annotation;
use hanse_delivery::order::condition;
use hanse_delivery::plan::{Destination, Plan};
use hanse_delivery::record::{CLUSTER, CLUSTER_REACHABLE, Leaving, PREFIX, Record, discards};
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

/// The lines that say where the objects of a binding run. There are none for a binding without a cluster.
pub(super) fn destination(binding: &Value) -> Vec<String> {
    let Some((cluster, plan)) = annotation(binding, CLUSTER).zip(Plan::of(binding)) else { return Vec::new() };
    let place = match annotation(binding, PREFIX) {
        Some(prefix) => format!("  delivers to cluster {cluster}, where its namespaces begin with {prefix}"),
        None => format!("  delivers to cluster {cluster}, whose agent has not given it a prefix yet"),
    };
    let leaving = Leaving::any(binding).map(|leaving| progress(binding, cluster, &leaving));
    let absence = absence(binding).map(|message| format!("  {message}"));
    let version = plan.clusters.get(cluster).and_then(|cluster| cluster.version.as_ref());
    let version = version.map(|version| format!("  cluster {cluster} was published with Kubernetes {version}"));
    [place + &leaving.unwrap_or_default()].into_iter().chain(version).chain(absence).collect()
}

/// What a move to a cluster waits for.
fn progress(binding: &Value, cluster: &str, leaving: &Leaving) -> String {
    let Leaving { cluster: old, is_released, addressed, leftovers, .. } = leaving;
    let state = if !leftovers.is_empty() && !discards(binding, old) {
        format!(
            "where all runs on because these exist only there: {}. To delete them, bind --cluster {cluster} --force; to go back, bind --cluster {old}",
            leftovers.join(", ")
        )
    } else if *is_released {
        "whose agent is to delete its namespaces".to_owned()
    } else if let Some(first) = addressed.first() {
        format!("where all runs on until {cluster} is ready, and has given new addresses, as to {first}")
    } else {
        format!("where all runs on until {cluster} is ready")
    };
    format!("; it is leaving cluster {old}, {state}")
}

/// Since when a binding's cluster is away, if it is.
pub(super) fn absence(binding: &Value) -> Option<&str> {
    condition(binding, CLUSTER_REACHABLE)["message"].as_str()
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
