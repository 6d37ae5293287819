//! Makes CustomResourceDefinitions of a cluster's own workload kinds, from its discovery and its OpenAPI documents.

use hanse_schema::patch::strategic::listed::{self, resolved};
use hanse_schema::value::{items, text};
use serde_json::{Map, Value, json};

/// The resources that consumers write.
pub(super) const ORDERS: [&str; 10] = [
    "deployments.apps",
    "statefulsets.apps",
    "jobs.batch",
    "cronjobs.batch",
    "services",
    "ingresses.networking.k8s.io",
    "networkpolicies.networking.k8s.io",
    "poddisruptionbudgets.policy",
    "horizontalpodautoscalers.autoscaling",
    "persistentvolumeclaims",
];
pub(super) const DAEMON_SETS: &str = "daemonsets.apps";
/// Those of [`ORDERS`] that a CronJob and a StatefulSet make.
pub(super) const ALSO_PRODUCTS: [&str; 2] = ["jobs.batch", "persistentvolumeclaims"];
/// The resources that are asked of the cluster.
pub(super) const ASKED: [&str; 5] =
    ["pods", "replicasets.apps", "controllerrevisions.apps", "endpoints", "endpointslices.discovery.k8s.io"];
/// Asked too, where the cluster serves it.
pub(super) const METRICS: &str = "pods.metrics.k8s.io";
/// The cluster-scoped resources that workloads name, and that consumers read.
pub(super) const CLASSES: [&str; 4] = [
    "storageclasses.storage.k8s.io",
    "ingressclasses.networking.k8s.io",
    "priorityclasses.scheduling.k8s.io",
    "runtimeclasses.node.k8s.io",
];
/// Deeper than any type of Kubernetes. What lies below takes any field.
const DEPTH_MAX: usize = 24;
/// Deeper fields keep the first sentence of their descriptions. Seven kinds repeat those of a pod.
const DESCRIBED_DEPTH: usize = 4;
/// What a schema keeps. The cluster judges the values, and sets the defaults.
const KEPT: [&str; 6] =
    ["type", "format", "description", "x-kubernetes-list-type", "x-kubernetes-list-map-keys", "x-kubernetes-map-type"];

/// The plural of a resource, and the path of its group's version.
pub(super) fn place(name: &str) -> (&str, String) {
    match name.split_once('.') {
        None => (name, "api/v1".to_owned()),
        Some((plural, "autoscaling")) => (plural, "apis/autoscaling/v2".to_owned()),
        Some((plural, "metrics.k8s.io")) => (plural, "apis/metrics.k8s.io/v1beta1".to_owned()),
        Some((plural, group)) => (plural, format!("apis/{group}/v1")),
    }
}

/// `None` if the documents lack the resource.
pub(super) fn definition(plural: &str, discovery: &Value, openapi: &Value) -> Option<Value> {
    let find = |name: &str| items(&discovery["resources"]).iter().find(|own| own["name"] == name);
    let (resource, api_version) = (find(plural)?, text(&discovery["groupVersion"]));
    let ((group, version), kind) = (api_version.split_once('/').unwrap_or(("", api_version)), text(&resource["kind"]));
    let (types, wanted) =
        (&openapi["components"]["schemas"], json!({"group": group, "version": version, "kind": kind}));
    let root =
        types.as_object()?.values().find(|own| items(&own["x-kubernetes-group-version-kind"]).contains(&wanted))?;
    let mut schema = structural(root, types, 0);
    schema["properties"]["metadata"] = json!({"type": "object"});
    let mut version = json!({"name": version, "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    if find(&format!("{plural}/scale")).is_some() {
        version["subresources"]["scale"] =
            json!({"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"});
    }
    let names = json!({
        "plural": plural, "singular": kind.to_lowercase(), "kind": kind, "listKind": format!("{kind}List"),
        "shortNames": items(&resource["shortNames"]), "categories": items(&resource["categories"]),
    });
    let annotations = json!({
        "api-approved.kubernetes.io": "unapproved, taken from the OpenAPI document of a cluster",
        listed::ANNOTATION: listed::of(root, types).to_string(),
    });
    Some(json!({
        "metadata": {"name": format!("{plural}.{}", if group.is_empty() { "core" } else { group }), "annotations": annotations},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }))
}

/// A schema with the types that it refers to in their places.
fn structural(given: &Value, types: &Value, depth: usize) -> Value {
    let named = resolved(given, types);
    let mut schema: Value =
        KEPT.iter().filter_map(|key| Some((*key, given.get(key).or(named.get(key))?.clone()))).collect();
    if let Some(Value::String(description)) = schema.get_mut("description").filter(|_| depth > DESCRIBED_DEPTH) {
        description.truncate(description.find(". ").map_or(usize::MAX, |end| end + 1));
    }
    let is_open =
        named["type"] == "object" && named["properties"].is_null() && !named["additionalProperties"].is_object();
    if named["format"] == "int-or-string" || named["type"].is_null() || is_open || depth > DEPTH_MAX {
        // A quantity is a string or any number.
        let how = if named["format"] == "int-or-string" { "int-or-string" } else { "preserve-unknown-fields" };
        return json!({"description": text(&schema["description"]), format!("x-kubernetes-{how}"): true});
    }
    for keyword in ["items", "additionalProperties"].into_iter().filter(|own| named[own].is_object()) {
        schema[keyword] = structural(&named[keyword], types, depth + 1);
    }
    if let Some(fields) = named["properties"].as_object() {
        schema["properties"] = fields
            .iter()
            .map(|(name, own)| (name.clone(), structural(own, types, depth + 1)))
            .collect::<Map<_, _>>()
            .into();
    }
    // The key of a merged list must have a value.
    let item = resolved(&named["items"], types);
    for key in items(&given["x-kubernetes-list-map-keys"]) {
        let (default, own) = (&item["properties"][text(key)]["default"], &mut schema["items"]);
        match default.is_null() || items(&item["required"]).contains(key) {
            true => own["required"] = items(&own["required"]).iter().chain([key]).cloned().collect(),
            false => own["properties"][text(key)]["default"] = default.clone(),
        }
    }
    schema
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_and_only_the_keys_of_lists_keep_a_default() {
        let to = |name: &str| json!({"allOf": [{"$ref": format!("#/components/schemas/{name}")}], "default": {}});
        let fields = json!({"port": {"type": "integer", "default": 0}, "protocol": {"type": "string", "default": "TCP"}, "size": to("Quantity"), "more": to("Port")});
        let types =
            json!({"Port": {"type": "object", "required": ["port"], "properties": fields}, "Quantity": {"oneOf": []}});
        let list = json!({"type": "array", "items": to("Port"), "x-kubernetes-list-map-keys": ["port", "protocol"]});
        let item = &structural(&list, &types, 0)["items"];
        assert_eq!((&item["required"], &item["properties"]["port"]), (&json!(["port"]), &json!({"type": "integer"})));
        assert_eq!(item["properties"]["protocol"]["default"], "TCP");
        assert_eq!(item["properties"]["size"]["x-kubernetes-preserve-unknown-fields"], true);
    }
}
