//! Frees the objects of a drill from the controllers outside, which never see it. Its deletion would wait for them.

use hanse_api_export::claims::is_of_server;
use hanse_api_http::lifecycle::STAGES;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_schema::crd::status::CLEANUP;
use hanse_schema::metadata;
use hanse_store::key::NAMESPACES;
use serde_json::Value;

const OF_NAMESPACE: &str = "kubernetes";

/// Removes the finalizers, initializers and terminators that the server does not remove itself.
pub(super) fn release(resource: &str, object: &mut Value) {
    let is_kept = |finalizer: &&str| is_of_server(finalizer) || *finalizer == CLEANUP;
    let kept: Vec<Value> = metadata::finalizers(object).filter(is_kept).map(Value::from).collect();
    if kept.is_empty() {
        metadata::remove_field(object, "finalizers");
    } else {
        object["metadata"]["finalizers"] = kept.into();
    }

    if resource == NAMESPACES
        && let Some(Value::Array(finalizers)) = object.pointer_mut("/spec/finalizers")
    {
        finalizers.retain(|finalizer| finalizer == OF_NAMESPACE);
    }

    if resource == LOGICAL_CLUSTERS {
        for part in ["spec", "status"] {
            if let Some(Value::Object(fields)) = object.get_mut(part) {
                fields.retain(|field, _| STAGES.iter().all(|stage| stage.list != field));
            }
        }
    }
}
