//! Reads the file with what each namespace of a consumer gets in the cluster.

use std::fs::File;

use hanse_agent::consent::TEMPLATE_KINDS;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;

use crate::client::ClientError;
use crate::kube::escaped;
use crate::yaml;

/// An empty path stands for no template.
pub(super) fn read(path: &str) -> Result<Vec<Value>, ClientError> {
    if path.is_empty() {
        return Ok(Vec::new());
    }
    let text = File::open(path).and_then(yaml::read_text).map_err(|error| error.to_string());
    let objects = text.and_then(|text| objects(&yaml::documents(&text, DuplicateKeyPolicy::Error)?));
    objects.map_err(|why| ClientError::Refused(format!("{path}: {why}")))
}

/// The objects without the metadata that `kubectl get` adds.
fn objects(documents: &[Value]) -> Result<Vec<Value>, String> {
    let mut all: Vec<Value> = Vec::new();
    for object in documents
        .iter()
        .flat_map(|own| if own["kind"] == "List" { items(&own["items"]) } else { std::slice::from_ref(own) })
    {
        let (kind, name, given) = (text(&object["kind"]), text(&object["metadata"]["name"]), &object["metadata"]);
        let is_known =
            TEMPLATE_KINDS.iter().any(|[version, known, _]| object["apiVersion"] == *version && kind == *known);
        if kind != "Namespace" && !is_known {
            return Err(format!(
                "it holds a {kind:?}: a template takes a Namespace, ResourceQuotas, LimitRanges and NetworkPolicies"
            ));
        }
        let name = Some(name).filter(|_| is_known);
        if name.is_some_and(|name| name.is_empty() || escaped(name) != name) {
            return Err(format!("a {kind} needs a name of letters, digits, '-' and '.'"));
        }
        if all.iter().any(|other| other["kind"] == kind && other["metadata"]["name"].as_str() == name) {
            return Err(format!("it holds a {kind} twice"));
        }
        let mut metadata = name.map_or_else(|| json!({}), |name| json!({"name": name}));
        for field in ["labels", "annotations"] {
            let entries = given[field].as_object().into_iter().flatten();
            for (key, value) in entries.filter(|(key, _)| {
                !["kubernetes.io/metadata.name", "kubectl.kubernetes.io/last-applied-configuration"]
                    .contains(&key.as_str())
            }) {
                metadata[field][key] =
                    value.as_str().ok_or_else(|| format!("the value of {key} must be a string: quote it"))?.into();
            }
        }
        let mut kept = json!({"apiVersion": object["apiVersion"], "kind": kind, "metadata": metadata});
        if is_known {
            kept["spec"] = object["spec"].clone();
        }
        all.push(kept);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_as_kubectl_prints_them_become_a_template() {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a", "labels": {"kubernetes.io/metadata.name": "a", "b": "c"}}});
        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "a", "uid": "1"}, "spec": {}, "status": {}});
        let template = objects(&[json!({"kind": "List", "items": [namespace, quota]})]).unwrap();
        assert_eq!(
            [&template[0]["metadata"], &template[1]["metadata"]],
            [&json!({"labels": {"b": "c"}}), &json!({"name": "q"})]
        );
        for wrong in [
            json!({"apiVersion": "v1", "kind": "Secret"}),
            json!("text"),
            json!({"apiVersion": "v1", "kind": "LimitRange"}),
            quota.clone(),
        ] {
            assert!(objects(&[quota.clone(), wrong]).is_err());
        }
    }
}
