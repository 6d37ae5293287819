//! Makes manifests from a cluster's OpenAPI document: one for each field of a kind, with each value that is worth a try.

use serde_json::{Map, Value, json};

/// Deeper than any type of Kubernetes.
const DEPTH_MAX: usize = 24;
/// Between them, they pass most validations of text.
const TEXTS: [&str; 9] = ["a1", "b2", "/a", "/b", "1", "2", "10.1.0.1", "10.1.0.0/16", "example.com/a"];

/// The schemas of one API group, by name.
#[derive(Clone, Copy)]
pub(super) struct Types<'a>(pub(super) &'a Value);

/// A field that has no further fields, by the names that lead to it through objects and lists.
pub(super) struct Field<'a> {
    pub(super) path: Vec<&'a str>,
    schema: &'a Value,
}

impl<'a> Types<'a> {
    /// The type that a schema refers to, or else the schema.
    fn resolved(self, schema: &'a Value) -> &'a Value {
        let reference = schema["$ref"].as_str().or(schema["allOf"][0]["$ref"].as_str());
        reference.and_then(|reference| self.0.get(reference.rsplit('/').next()?)).unwrap_or(schema)
    }

    /// The schema of a kind's `spec`.
    pub(super) fn spec_of(self, kind: &str) -> Option<&'a Value> {
        let is_kind = |own: &&Value| own["x-kubernetes-group-version-kind"][0]["kind"] == kind;
        Some(&self.0.as_object()?.values().find(is_kind)?["properties"]["spec"])
    }

    pub(super) fn fields(self, schema: &'a Value, path: &[&'a str]) -> Vec<Field<'a>> {
        let own = self.resolved(schema);
        let own = if own["type"] == "array" { self.resolved(&own["items"]) } else { own };
        let Some(properties) = own["properties"].as_object().filter(|_| path.len() < DEPTH_MAX) else {
            return vec![Field { path: path.to_vec(), schema }];
        };
        // Of the metadata in a template, only these go anywhere.
        let counts = |name: &str| path.last() != Some(&"metadata") || ["labels", "annotations"].contains(&name);
        let below = properties.iter().filter(|(name, _)| counts(name));
        below.flat_map(|(name, own)| self.fields(own, &[path, &[name.as_str()]].concat())).collect()
    }

    /// The values to try for a field. Only the cluster knows which are valid.
    pub(super) fn values(self, field: &Field<'a>) -> Vec<Value> {
        self.values_of(field.schema, text(&field.schema["description"]))
    }

    fn values_of(self, schema: &'a Value, description: &str) -> Vec<Value> {
        let own = self.resolved(schema);
        let each = |inner: &'a Value, wrap: fn(Value) -> Value| {
            self.values_of(inner, description).into_iter().map(wrap).collect()
        };
        match text(&own["type"]) {
            _ if own["enum"].is_array() => items(&own["enum"]).to_vec(),
            "array" => each(&own["items"], |value| json!([value])),
            "object" if own["additionalProperties"].is_object() => {
                each(&own["additionalProperties"], |value| json!({"cpu": value}))
            }
            "object" => vec![json!({})],
            "boolean" => vec![true.into(), false.into()],
            "string" => {
                let quoted = description.split('"').skip(1).step_by(2).filter(|word| !word.contains(' '));
                TEXTS.into_iter().chain(quoted.take(4)).map(Value::from).collect()
            }
            // Quantities and ports take numbers, too.
            _ => [1, 2, 0, 3_600].map(Value::from).into(),
        }
    }

    /// Sets a field within `target`, whose schema is given. A new object on the way gets its required fields, and a list
    /// uses its first item.
    pub(super) fn set(self, target: &mut Value, schema: &'a Value, path: &[&str], value: &Value) {
        let Some((name, rest)) = path.split_first() else {
            return match (target.as_object_mut(), value.as_object()) {
                (Some(map), Some(entries)) => map.extend(entries.clone()),
                _ => *target = value.clone(),
            };
        };
        if target.is_null() {
            *target = self.least(schema);
        }
        let own = self.resolved(schema);
        match target {
            Value::Array(list) => self.set(&mut list[0], &own["items"], path, value),
            _ => self.set(&mut target[name], &own["properties"][name], rest, value),
        }
    }

    /// The smallest value that has all required fields.
    fn least(self, schema: &'a Value) -> Value {
        let own = self.resolved(schema);
        if own["type"] == "array" {
            return json!([self.least(&own["items"])]);
        }
        if own["properties"].is_null() {
            return self.values_of(schema, "").swap_remove(0);
        }
        let required = items(&own["required"]).iter().map(text);
        required.map(|name| (name, self.least(&own["properties"][name]))).collect()
    }
}

/// The merge patch that leads from one manifest to another.
pub(super) fn merge_patch(from: &Value, to: &Value) -> Value {
    let Some((from, to)) = from.as_object().zip(to.as_object()) else { return to.clone() };
    let removed = from.keys().filter(|name| !to.contains_key(*name)).map(|name| (name.clone(), Value::Null));
    let changed = to.iter().filter(|(name, value)| from.get(*name) != Some(value));
    let changed =
        changed.map(|(name, value)| (name.clone(), merge_patch(from.get(name).unwrap_or(&Value::Null), value)));
    Map::from_iter(removed.chain(changed)).into()
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
