//! The marks on an ordered object, and on the mirrors of its products.

use serde_json::{Map, Value, json};

/// The agent adds it before it makes the copy, and removes it when the copy is gone.
pub const FINALIZER: &str = "compute.hanse.dev/delivered";
/// Annotation: the user who created the order, and who owns the workspace that it yields. Only the daemon sets it.
pub const ORDERED_BY: &str = "compute.hanse.dev/ordered-by";
/// Annotation of an order: the inputs that were carried. An input that stands here and is absent was deleted. One that
/// is only absent may be newer than the backup from which the workspace was restored. Only the agent sets it.
pub const INPUTS: &str = "compute.hanse.dev/inputs";
/// Annotation of an order that was deleted with the policy `Orphan`. Its copy is deleted in the same way.
pub const ORPHANS: &str = "compute.hanse.dev/orphans";
/// Annotation of an order that was deleted with the policy `Foreground`. Its copy is deleted in the same way.
pub const FOREGROUND: &str = "compute.hanse.dev/foreground";
/// Annotation of a workload: the fields that its cluster has assigned, as JSON. Only the agent sets it.
pub const ASSIGNED: &str = "compute.hanse.dev/assigned";
/// Annotation of a ResourceQuota: the `status.used` of its copy in the cluster, as JSON. The agent sets it.
pub const USED: &str = "compute.hanse.dev/used";
/// The annotation in which a cluster counts the rollouts of a Deployment. It comes back, and does not go down.
pub const REVISION: &str = "deployment.kubernetes.io/revision";
/// Label of a mirror, and of the workspace of an ordered cluster. Only the agent sets it.
pub const MIRROR: &str = "compute.hanse.dev/mirror";
/// Label of a Secret or ConfigMap that goes down with the workloads of its namespace, though none names it. Its value is `true`.
pub const DELIVER: &str = "compute.hanse.dev/deliver";
/// The condition that says whether an order has arrived in its cluster, and why not.
pub const DELIVERED: &str = "Delivered";
/// The condition that says whether the cluster that an order yields is mounted, and why not.
pub const MOUNTED: &str = "Mounted";
/// The reason of [`DELIVERED`] while the cluster is deleting the copy.
pub const DELETING: &str = "Deleting";
/// The reason of [`DELIVERED`], and of a binding's condition, while the cluster does not answer.
pub const CLUSTER_AWAY: &str = "ClusterAway";
/// Longer messages of conditions are cut.
pub const MESSAGE_CHARS_MAX: usize = 1_000;

/// The changing parts of a condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Its status.
    pub is_true: bool,
    /// One word in camel case.
    pub reason: &'static str,
    /// For the user.
    pub message: String,
}

impl Condition {
    /// A true condition.
    #[must_use]
    pub fn met(reason: &'static str, message: &str) -> Self {
        Self { is_true: true, ..Self::unmet(reason, message) }
    }

    /// A false condition.
    #[must_use]
    pub fn unmet(reason: &'static str, message: &str) -> Self {
        Self { is_true: false, reason, message: message.chars().take(MESSAGE_CHARS_MAX).collect() }
    }

    /// The item of `status.conditions` for the present generation of an order. It keeps the time of the order's stored
    /// condition while the status stays.
    #[must_use]
    pub fn item(&self, kind: &str, order: &Value, now: &str) -> Value {
        let (stored, status) = (condition(order, kind), if self.is_true { "True" } else { "False" });
        let since = stored["lastTransitionTime"].as_str().filter(|_| stored["status"] == status).unwrap_or(now);
        json!({
            "type": kind, "status": status, "reason": self.reason, "message": self.message,
            "lastTransitionTime": since, "observedGeneration": order["metadata"]["generation"],
        })
    }
}

/// An object's condition of one type; null if it has none.
#[must_use]
pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let mut all = object["status"]["conditions"].as_array().into_iter().flatten();
    all.find(|own| own["type"] == kind).unwrap_or(&Value::Null)
}

/// Puts a condition into a status, in place of the one of its type. A status of another shape stays as it is.
pub fn put_condition(status: &mut Value, item: Value) {
    if status.is_null() {
        *status = Value::Object(Map::new());
    }
    let Some(list) = status.as_object_mut().map(|fields| fields.entry("conditions").or_insert(Value::Null)) else {
        return;
    };
    if list.is_null() {
        *list = Value::Array(Vec::new());
    }
    if let Some(list) = list.as_array_mut() {
        list.retain(|own| own["type"] != item["type"]);
        list.push(item);
    }
}

/// The `propagationPolicy` by which the copy of a deleted order is deleted.
#[must_use]
pub fn propagation(order: &Value) -> &'static str {
    let mut marks = [(ORPHANS, "Orphan"), (FOREGROUND, "Foreground")].into_iter();
    marks.find(|(key, _)| crate::annotation(order, key).is_some()).map_or("Background", |(_, policy)| policy)
}

/// Whether a Service or an Ingress has an outside address.
#[must_use]
pub fn has_address(object: &Value) -> bool {
    object["status"]["loadBalancer"]["ingress"][0].is_object()
}

/// The fields of an object that its user writes, without its metadata.
pub fn content(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let is_content = |name: &str| !["apiVersion", "kind", "metadata", "status"].contains(&name);
    object.as_object().into_iter().flatten().filter(move |(name, _)| is_content(name))
}

/// Those `labels` or `annotations` of an order that its copy gets: all but those of Hanse, kcp and `kubectl apply`.
#[must_use]
pub fn carried(order: &Value, field: &str) -> Value {
    let stays = |key: &str| {
        let domain = key.split_once('/').map_or("", |(domain, _)| domain);
        let is_within = |own: &str| domain.strip_suffix(own).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
        is_within("hanse.dev")
            || is_within("kcp.io")
            || [REVISION, "kubectl.kubernetes.io/last-applied-configuration"].contains(&key)
    };
    let all = order["metadata"][field].as_object().into_iter().flatten();
    all.filter(|(key, _)| !stays(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_keeps_its_time_while_its_status_stays() {
        let mut order = json!({"metadata": {"generation": 2}, "status": {"conditions": [{"type": "Ready"}]}});
        for (new, now, since) in [
            (Condition::unmet("Refused", "a"), "1", "1"),
            (Condition::unmet("ClusterAway", "b"), "2", "1"),
            (Condition::met("Applied", "c"), "3", "3"),
        ] {
            let item = new.item(DELIVERED, &order, now);
            put_condition(&mut order["status"], item);
            assert_eq!(condition(&order, DELIVERED)["lastTransitionTime"], since);
        }
        assert_eq!(order["status"]["conditions"].as_array().unwrap().len(), 2);
    }

    #[test]
    fn a_status_of_another_shape_gets_no_condition() {
        for shape in [json!("Running"), json!({"conditions": {"ready": true}})] {
            let mut status = shape.clone();
            put_condition(&mut status, json!({"type": DELIVERED}));
            assert_eq!(status, shape);
        }
    }

    #[test]
    fn the_keys_of_hanse_and_kcp_are_not_carried() {
        let keys = ["app", "kcp.io/cluster", "claimed.internal.apis.kcp.io/x", MIRROR, "notkcp.io/a", "kcp.io"];
        let order = json!({"metadata": {"labels": keys.into_iter().map(|key| (key, "")).collect::<Value>()}});
        let carried: Vec<_> = carried(&order, "labels").as_object().unwrap().keys().cloned().collect();
        assert_eq!(carried, ["app", "notkcp.io/a", "kcp.io"]);
    }
}
