//! The `scale` subresource of a custom resource: maps between the replica paths in its CRD and an `autoscaling/v1`
//! Scale.

use hanse_schema::kind::{Scale, Text};
use serde_json::{Map, Value, json};

use hanse_api_http::status::ApiError;

/// The desired number of replicas, if the object has one.
pub fn desired(scale: &Scale, object: &Value) -> Result<Option<i64>, ApiError> {
    let Some(value) = at(object, &scale.spec_replicas).filter(|value| !value.is_null()) else { return Ok(None) };
    let number = value.as_i64().ok_or_else(|| {
        let field = dotted(&scale.spec_replicas);
        ApiError::Internal(format!("the spec replicas field {field:?} is not a whole number: {value}"))
    });
    number.map(Some)
}

/// Formats a path in the dotted notation of CRDs.
pub fn dotted(path: &[Text]) -> String {
    path.iter().map(|key| format!(".{key}")).collect()
}

/// The Scale of an object, as admission sees it. A missing replica count means 0.
pub fn of(scale: &Scale, object: &Value) -> Value {
    let number = |path: &[Text]| at(object, path).and_then(Value::as_i64).unwrap_or(0);
    let mut about = Map::new();
    for field in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
        if let Some(value) = object["metadata"].get(field) {
            about.insert(field.to_owned(), value.clone());
        }
    }
    let mut spec = Map::new();
    let desired = number(&scale.spec_replicas);
    if desired != 0 {
        spec.insert("replicas".to_owned(), desired.into());
    }
    let mut status = json!({"replicas": number(&scale.status_replicas)});
    if let Some(selector) = at(object, &scale.label_selector).and_then(Value::as_str).filter(|text| !text.is_empty()) {
        status["selector"] = selector.into();
    }
    json!({"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": about, "spec": spec, "status": status})
}

fn at<'a>(object: &'a Value, path: &[Text]) -> Option<&'a Value> {
    if path.is_empty() {
        return None;
    }
    path.iter().try_fold(object, |value, key| value.get(key.as_ref()))
}

/// Sets the value at a path, creating missing parent objects. Null becomes 0, because Scale omits a count of 0.
pub fn set(object: &mut Value, path: &[Text], value: Value) -> Result<(), ApiError> {
    let mut place = object;
    for key in path {
        if place.is_null() {
            *place = Value::Object(Map::new());
        }
        let Some(map) = place.as_object_mut() else {
            return Err(ApiError::Internal(format!("the object has no place for {}", path.join("."))));
        };
        place = map.entry(key.as_ref()).or_insert(Value::Null);
    }
    *place = if value.is_null() { Value::from(0) } else { value };
    Ok(())
}
