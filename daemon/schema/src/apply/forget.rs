//! Updates `managedFields` for a writer that knows only an object's metadata, as the garbage collector does.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// Takes the items that `list` lacks from the managers of the metadata's `finalizers` or `ownerReferences`. A manager
/// that owns nothing else is removed.
pub fn forget_removed_items(metadata: &mut Map<String, Value>, field: &str, list: &[Value]) {
    let Some(Value::Array(entries)) = metadata.get_mut("managedFields") else { return };
    let element = |item: &Value| match item.get("uid") {
        Some(uid) => format!("k:{}", json!({"uid": uid})),
        None => format!("v:{item}"),
    };
    let (kept, name): (BTreeSet<String>, _) = (list.iter().map(element).collect(), format!("f:{field}"));
    entries.retain_mut(|entry| {
        let Some(Value::Object(owned)) = entry.get_mut("fieldsV1") else { return true };
        let Some(Value::Object(of_metadata)) = owned.get_mut("f:metadata") else { return true };
        let Some(Value::Object(items)) = of_metadata.get_mut(&name) else { return true };
        let owns_list = items.is_empty() || items.contains_key(".");
        items.retain(|key, _| key == "." || kept.contains(key));
        if items.keys().all(|key| key == ".") {
            items.clear();
            if list.is_empty() || !owns_list {
                of_metadata.shift_remove(&name);
            }
        }
        if of_metadata.is_empty() {
            owned.shift_remove("f:metadata");
        }
        !owned.is_empty()
    });
    if entries.is_empty() {
        metadata.shift_remove("managedFields");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managers_keep_what_is_left() {
        let entry = |finalizers: Value| json!({"fieldsV1": {"f:metadata": {"f:finalizers": finalizers}}});
        let other = json!({"fieldsV1": {"f:data": {}}});
        let left = |list: &[Value]| {
            let entries = [entry(json!({".": {}, "v:\"a\"": {}})), entry(json!({"v:\"b\"": {}})), other.clone()];
            let mut metadata = Map::from_iter([("managedFields".to_owned(), json!(entries))]);
            forget_removed_items(&mut metadata, "finalizers", list);
            metadata["managedFields"].take()
        };
        assert_eq!(left(&[json!("a")]), json!([entry(json!({".": {}, "v:\"a\"": {}})), other]));
        assert_eq!(left(&[json!("b")]), json!([entry(json!({})), entry(json!({"v:\"b\"": {}})), other]));
        assert_eq!(left(&[]), json!([other]));
    }
}
