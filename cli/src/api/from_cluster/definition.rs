//! Turns a cluster's CustomResourceDefinition into the one that consumers get.

use hanse_agent::consent::Resource;
use hanse_schema::value::{items, text};
use serde_json::{Map, Value, json};

/// The cluster has validated a status, and set its defaults. In a workspace it also holds the agent's conditions, and
/// other generations.
const LIMITS: [&str; 10] = [
    "default",
    "enum",
    "pattern",
    "minimum",
    "minLength",
    "maxLength",
    "maxItems",
    "x-kubernetes-validations",
    "x-kubernetes-list-type",
    "x-kubernetes-list-map-keys",
];
const OF_CONDITION: [(&str, &str); 6] = [
    ("type", "string"),
    ("status", "string"),
    ("reason", "string"),
    ("message", "string"),
    ("lastTransitionTime", "string"),
    ("observedGeneration", "integer"),
];

/// Adapts the CRD of an order or of a product, and returns its resource. Adds a line for what consumers do not get.
///
/// # Errors
/// The end of a sentence that begins with the CRD's name.
pub(super) fn adapt(crd: &mut Value, is_order: bool, lines: &mut Vec<String>) -> Result<Resource, String> {
    let (name, spec) = (text(&crd["metadata"]["name"]).to_owned(), &mut crd["spec"]);
    if spec["scope"] != "Namespaced" {
        return Err(
            "is not namespaced, so consumers would share its objects: create those in the cluster yourself".to_owned()
        );
    }
    let mut versions = items(&spec["versions"]).to_vec();
    versions.retain(|version| version["served"] == true);
    let used = versions
        .iter()
        .find(|version| version["storage"] == true)
        .or(versions.first())
        .ok_or("serves no version")?
        .clone();
    // The webhook is a Service, which no workspace reaches.
    if std::mem::replace(&mut spec["conversion"], json!({"strategy": "None"}))["strategy"] == "Webhook"
        && versions.len() > 1
    {
        versions.retain(|version| version["name"] == used["name"]);
        lines.push(format!(
            "{name} is offered only in {}: its other versions need the cluster's conversion webhook",
            text(&used["name"])
        ));
    }
    for version in &mut versions {
        version["storage"] = (version["name"] == used["name"]).into();
        if is_order {
            version["subresources"]["status"] = json!({});
            open_status(&mut version["schema"]["openAPIV3Schema"])?;
        } else {
            // A mirror is written whole.
            remove(version, &["subresources"]);
        }
    }
    spec["versions"] = versions.into();
    let mut defaults = if is_order { defaults(&used["schema"]["openAPIV3Schema"]) } else { Value::Null };
    defaults.get_mut("properties").into_iter().for_each(|properties| remove(properties, &["status"]));
    let [group, version, plural, kind] =
        [&spec["group"], &used["name"], &spec["names"]["plural"], &spec["names"]["kind"]]
            .map(|own| text(own).to_owned());
    Ok(Resource { group, version, plural, kind, defaults })
}

/// Lets the status of a schema take the agent's conditions, also before the operator has written anything.
fn open_status(root: &mut Value) -> Result<(), String> {
    let unfit =
        || "has a status that cannot take a list of conditions, by which a consumer would see its delivery".to_owned();
    let Some(status) = child(root, "status", "object") else { return Ok(()) };
    relax(status);
    remove(status, &["required"]);
    if status["type"] != "object" && status["x-kubernetes-preserve-unknown-fields"] != true
        || status["additionalProperties"].is_object()
    {
        return Err(unfit());
    }
    let Some(conditions) = child(status, "conditions", "array") else { return Ok(()) };
    if conditions["items"].is_null() {
        conditions["items"] = json!({"type": "object"});
    }
    if conditions["type"] != "array" || conditions["items"]["type"] != "object" {
        return Err(unfit());
    }
    let item = &mut conditions["items"];
    remove(item, &["required"]);
    if item["additionalProperties"].is_null() {
        for (field, kind) in OF_CONDITION {
            child(item, field, kind);
        }
    }
    Ok(())
}

/// The schema of a field, which is added if it is missing. `None` if the parent takes it without one.
fn child<'a>(parent: &'a mut Value, field: &str, kind: &str) -> Option<&'a mut Value> {
    if parent["properties"].get(field).is_none() {
        if parent["x-kubernetes-preserve-unknown-fields"] == true {
            return None;
        }
        parent["properties"][field] = json!({"type": kind});
    }
    parent["properties"].get_mut(field)
}

fn remove(object: &mut Value, keys: &[&str]) {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

fn relax(schema: &mut Value) {
    remove(schema, &LIMITS);
    for (keyword, below) in schema.as_object_mut().into_iter().flatten() {
        match keyword.as_str() {
            "properties" => below.as_object_mut().into_iter().flat_map(Map::values_mut).for_each(relax),
            "items" | "additionalProperties" => relax(below),
            _ => {}
        }
    }
}

/// The part of a schema that leads to defaults outside of lists; null if there is none.
fn defaults(schema: &Value) -> Value {
    let properties = schema["properties"].as_object().into_iter().flatten();
    let properties: Map<_, _> =
        properties.map(|(name, own)| (name.clone(), defaults(own))).filter(|(_, own)| !own.is_null()).collect();
    let parts = [
        ("default", schema["default"].clone()),
        ("properties", if properties.is_empty() { Value::Null } else { properties.into() }),
        ("additionalProperties", schema.get("additionalProperties").map(defaults).unwrap_or_default()),
    ];
    let parts: Map<_, _> =
        parts.into_iter().filter(|(_, own)| !own.is_null()).map(|(name, own)| (name.to_owned(), own)).collect();
    if parts.is_empty() { Value::Null } else { parts.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn crd(properties: &Value) -> Value {
        let version = |name: &str| {
            let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
            json!({"name": name, "served": true, "storage": name == "v2", "schema": schema})
        };
        let names = json!({"plural": "boats", "kind": "Boat"});
        json!({"spec": {"group": "sea.example.com", "names": names, "scope": "Namespaced", "versions": [version("v1"), version("v2")]}})
    }

    fn status_of(status: Value) -> Result<Value, String> {
        let mut crd = crd(&status);
        adapt(&mut crd, true, &mut Vec::new())?;
        Ok(crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"].take())
    }

    #[test]
    fn every_status_takes_the_agents_condition_or_is_refused() {
        let item = json!({"type": "object", "required": ["severity"], "properties": {"type": {"type": "string", "enum": ["Ready"], "default": "Ready"}}});
        let strict = json!({"type": "object", "required": ["phase"], "properties": {"conditions": {"type": "array", "maxItems": 1, "items": item}}});
        for status in [json!({}), json!({"status": {"type": "object"}}), json!({"status": strict})] {
            let opened = status_of(status).unwrap();
            assert_eq!(
                opened["properties"]["conditions"]["items"]["properties"].as_object().unwrap().len(),
                OF_CONDITION.len()
            );
            assert!(
                !["required", "enum", "maxItems", "default"].iter().any(|word| opened.to_string().contains(word)),
                "{opened}"
            );
        }
        let free = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        assert_eq!(status_of(json!({"status": free})), Ok(free));
        for unfit in
            [json!({"type": "string"}), json!({"type": "object", "properties": {"conditions": {"type": "object"}}})]
        {
            assert!(status_of(json!({"status": unfit})).is_err());
        }
    }

    #[test]
    fn a_conversion_webhook_leaves_the_storage_version_and_a_cluster_scope_is_refused() {
        let mut crd = crd(
            &json!({"spec": {"properties": {"crew": {"default": 2}, "name": {}}}, "status": {"type": "object", "default": {}}}),
        );
        crd["spec"]["conversion"] = json!({"strategy": "Webhook"});
        let mut lines = Vec::new();
        let resource = adapt(&mut crd, true, &mut lines).unwrap();
        assert_eq!((&*resource.version, items(&crd["spec"]["versions"]).len(), lines.len()), ("v2", 1, 1));
        assert_eq!(resource.defaults, json!({"properties": {"spec": {"properties": {"crew": {"default": 2}}}}}));
        crd["spec"]["scope"] = "Cluster".into();
        assert!(adapt(&mut crd, true, &mut lines).unwrap_err().contains("not namespaced"));
    }
}
