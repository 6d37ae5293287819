//! The patch strategies of one kind, taken from a cluster's OpenAPI document.
//!
//! A CRD's schema has no room for them, so they travel in an annotation of the APIResourceSchema. They form a tree of
//! field names. It has only the fields with a strategy, and those above them. The items of a list add no level.

use serde_json::{Map, Value};

use crate::field::PatchStrategy;

/// The annotation, with the tree as JSON.
pub const ANNOTATION: &str = "compute.hanse.dev/patch-strategies";
/// In a merged list: the key of its items, or empty for scalars.
const MERGE: &str = "$merge";
/// In an object that a patch replaces as a whole.
const REPLACE: &str = "$replace";
/// Deeper than any type of Kubernetes.
const DEPTH_MAX: usize = 24;

/// The strategies of a schema. `types` holds the schemas that it refers to.
#[must_use]
pub fn of(schema: &Value, types: &Value) -> Value {
    Value::Object(below(schema, types, 0))
}

fn below(field: &Value, types: &Value, depth: usize) -> Map<String, Value> {
    let element = resolved(field.get("items").unwrap_or(field), types);
    let fields = element["properties"].as_object().filter(|_| depth < DEPTH_MAX).into_iter().flatten();
    let inner = fields.map(|(name, own)| (name, below(own, types, depth + 1))).filter(|(_, own)| !own.is_empty());
    let mut tree: Map<_, _> = inner.map(|(name, own)| (name.clone(), own.into())).collect();
    let has = |word: &str| field["x-kubernetes-patch-strategy"].as_str().is_some_and(|all| all.contains(word));
    if has("merge") {
        tree.insert(MERGE.to_owned(), field["x-kubernetes-patch-merge-key"].as_str().unwrap_or_default().into());
    } else if has("replace") {
        tree.insert(REPLACE.to_owned(), true.into());
    }
    tree
}

/// The schema that a reference names, or else the given one.
#[must_use]
pub fn resolved<'a>(given: &'a Value, types: &'a Value) -> &'a Value {
    let reference = given["$ref"].as_str().or(given["allOf"][0]["$ref"].as_str());
    reference.map_or(given, |own| &types[own.rsplit('/').next().unwrap_or_default()])
}

pub(super) fn replaces(field: &Value) -> bool {
    field[REPLACE] == true
}

pub(super) fn strategy(field: &Value) -> PatchStrategy<'_> {
    match field[MERGE].as_str() {
        None => PatchStrategy::Replace,
        Some("") => PatchStrategy::MergeScalars,
        Some(key) => PatchStrategy::MergeBy(key),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::patch::strategic::apply_listed;

    #[test]
    fn the_document_decides_and_no_name() {
        let (to, merge) = (json!({"$ref": "#/components/schemas/Mast"}), "merge,retainKeys");
        let flags = json!({"items": {"type": "string"}, "x-kubernetes-patch-strategy": "merge"});
        let types = json!({"Mast": {"properties": {"flags": flags, "height": {}}}});
        let fields = json!({
            "masts": {"items": {"allOf": [to]}, "x-kubernetes-patch-strategy": merge, "x-kubernetes-patch-merge-key": "id"},
            "hull": {"x-kubernetes-patch-strategy": "replace"},
            "containers": {"items": {}},
        });
        let strategies = super::of(&json!({"properties": fields}), &types);
        assert_eq!(strategies, json!({"masts": {"flags": {"$merge": ""}, "$merge": "id"}, "hull": {"$replace": true}}));
        let stored =
            json!({"masts": [{"id": 1, "flags": ["a"]}, {"id": 2}], "hull": {"a": 1}, "containers": [{"name": "a"}]});
        let patch = json!({"masts": [{"id": 1, "flags": ["b"]}], "hull": {"b": 2}, "containers": [{"name": "b"}]});
        let mut expected = patch.clone();
        expected["masts"] = json!([{"id": 1, "flags": ["b", "a"]}, {"id": 2}]);
        assert_eq!(apply_listed(&strategies, &stored, &patch).unwrap(), expected);
    }
}
