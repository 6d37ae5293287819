//! Which fields of a copy are the user's: those that the agent applies, and that it still owns.

use hanse_delivery::annotation;
use serde_json::{Map, Value};

use super::assigned::unassigned;
use crate::kubeconfig::items;

/// The agent's field manager in copies. All exports share it, so that a successor takes a copy over.
pub(super) const MANAGER: &str = "hanse";
/// Its field manager in a copy that no apply can carry.
pub(super) const UPDATER: &str = "hanse-update";
/// The field manager of the controller of HorizontalPodAutoscalers.
const AUTOSCALER: &str = "kube-controller-manager";

fn is_agents(entry: &Value) -> bool {
    entry["manager"] == MANAGER || entry["manager"] == UPDATER
}

fn managers(object: &Value) -> &[Value] {
    items(&object["metadata"]["managedFields"])
}

/// The `fieldsV1` of the agent's last apply; null if there was none.
pub(super) fn owned(copy: &Value) -> &Value {
    let is_own = |entry: &&Value| entry["manager"] == MANAGER && entry["operation"] == "Apply";
    managers(copy).iter().find(is_own).map_or(&Value::Null, |entry| &entry["fieldsV1"])
}

/// The `fieldsV1` of the agent's updates; null if there were none.
pub(super) fn updated(copy: &Value) -> &Value {
    managers(copy).iter().find(|entry| entry["manager"] == UPDATER).map_or(&Value::Null, |entry| &entry["fieldsV1"])
}

/// A merge patch that has the effect of an apply: `desired`, and a null for each other field of the copy that the agent owns.
pub(super) fn as_merge_patch(desired: &Value, copy: &Value) -> Value {
    fn add_nulls(patch: &mut Value, present: &Value, path: &[String], is_owned: &impl Fn(&[String]) -> bool) {
        let Some(patch) = patch.as_object_mut() else { return };
        for (name, value) in present.as_object().into_iter().flatten() {
            let path = [path, std::slice::from_ref(name)].concat();
            match patch.get_mut(name) {
                Some(below) => add_nulls(below, value, &path, is_owned),
                None if is_owned(&path) => drop(patch.insert(name.clone(), Value::Null)),
                None => {}
            }
        }
    }
    let mut patch = desired.clone();
    add_nulls(&mut patch, copy, &[], &|path| covers(owned(copy), path) || covers(updated(copy), path));
    patch
}

/// Whether another manager has written a part of the copy that could be the user's.
pub(super) fn has_rival(copy: &Value) -> bool {
    let is_content = |field: &String| !["f:metadata", "f:status"].contains(&field.as_str());
    let writes_content = |entry: &Value| entry["fieldsV1"].as_object().is_some_and(|own| own.keys().any(is_content));
    managers(copy).iter().any(|entry| !is_agents(entry) && writes_content(entry))
}

/// The fields that a user has named in an apply, on the server's side or on the client's, each as a `fieldsV1`. Any other
/// write makes its manager the owner of the defaults, too.
fn explicit(order: &Value) -> Vec<Value> {
    fn as_fields(value: &Value) -> Value {
        value.as_object().into_iter().flatten().map(|(name, below)| (format!("f:{name}"), as_fields(below))).collect()
    }
    let applied = managers(order).iter().filter(|entry| entry["operation"] == "Apply");
    let last = annotation(order, "kubectl.kubernetes.io/last-applied-configuration")
        .and_then(|own| serde_json::from_str(own).ok());
    applied.map(|entry| entry["fieldsV1"].clone()).chain(last.as_ref().map(as_fields)).collect()
}

/// Removes the fields that have their default, because the workspace has filled them in. The cluster does the same,
/// and others may then change them. A field that is in one of the `kept` sets stays.
fn drop_defaults(value: &mut Value, schema: &Value, kept: &[&Value]) {
    let Some(fields) = value.as_object_mut().filter(|_| !schema.is_null()) else { return };
    fields.retain(|name, value| {
        let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        let kept: Vec<&Value> = kept.iter().filter_map(|set| set.get(format!("f:{name}"))).collect();
        let is_default = schema.get("default") == Some(value);
        let was_filled = value.as_object().is_some_and(|fields| !fields.is_empty());
        drop_defaults(value, schema, &kept);
        // A map may hold only the defaults of its fields.
        let is_default = is_default || was_filled && schema.get("default") == Some(value);
        !is_default || !kept.is_empty()
    });
}

/// The fields of an order that its user has written. Those in `applied`, which the agent has applied before, count.
pub(super) fn written(order: &Value, defaults: &Value, applied: &Value) -> Value {
    let mut written = unassigned(order);
    if !defaults.is_null() {
        drop_defaults(&mut written, defaults, &explicit(order).iter().chain([applied]).collect::<Vec<_>>());
    }
    written
}

/// The paths of the fields of `desired` that another manager has changed or removed. A list counts as one field.
pub(super) fn lost(desired: &Value, owned: &Value) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    for (name, value) in desired.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let owned = &owned[format!("f:{name}")];
        let below = match value {
            _ if owned.as_object().is_some_and(|below| below.is_empty()) => Vec::new(),
            Value::Object(_) => lost(value, owned),
            Value::Array(list) if list.iter().all(|item| is_item_owned(item, owned)) => Vec::new(),
            _ if owned.is_null() || value.is_array() => vec![Vec::new()],
            _ => Vec::new(),
        };
        paths.extend(below.into_iter().map(|path| [vec![name.clone()], path].concat()));
    }
    paths
}

/// The paths of the values of a workload that the cluster's controllers have changed, and may keep: those that no manager of
/// the order owns, such as defaults. With `is_current`, the order has not changed since its delivery, and the number that
/// Kubernetes' autoscaler has set counts, too. Lists are left out.
pub(super) fn ceded(order: &Value, copy: &Value, is_current: bool) -> Vec<Vec<String>> {
    let [users, in_cluster] = [order, copy].map(managers);
    let is_ceded = |path: &Vec<String>| {
        let mut managers = in_cluster.iter().filter(|entry| covers(&entry["fieldsV1"], path)).peekable();
        let is_rivals = managers.peek().is_some() && managers.clone().all(|entry| !is_agents(entry));
        let is_scaled = managers.any(|entry| entry["manager"] == AUTOSCALER && entry["subresource"] == "scale");
        // An order without managers does not tell its defaults from the rest.
        let is_users = users.is_empty() || users.iter().any(|entry| covers(&entry["fieldsV1"], path));
        is_rivals && (!is_users || (is_scaled && is_current))
    };
    differences(&unassigned(order), copy).into_iter().filter(is_ceded).collect()
}

/// The paths of the scalars that both objects have, with different values.
fn differences(one: &Value, other: &Value) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    for (name, value) in one.as_object().into_iter().flatten() {
        let below = match (value, &other[name]) {
            (Value::Object(_), theirs) => differences(value, theirs),
            (Value::Array(_), _) | (_, Value::Null) => Vec::new(),
            (_, theirs) if theirs != value => vec![Vec::new()],
            _ => Vec::new(),
        };
        paths.extend(below.into_iter().map(|path| [vec![name.clone()], path].concat()));
    }
    paths
}

/// Whether a `fieldsV1` has a path, or an atomic field above it.
fn covers(fields: &Value, path: &[String]) -> bool {
    let Some((name, rest)) = path.split_first() else { return true };
    let below = fields.get(format!("f:{name}"));
    below.is_some_and(|below| below.as_object().is_some_and(Map::is_empty) || covers(below, rest))
}

/// Whether the fields of a merged list cover one of its items.
fn is_item_owned(item: &Value, owned: &Value) -> bool {
    owned.as_object().into_iter().flatten().any(|(element, below)| {
        match element.split_once(':').and_then(|(form, json)| Some((form, serde_json::from_str::<Value>(json).ok()?))) {
            Some(("v", value)) => value == *item,
            // The key holds the defaults of the fields that the item lacks.
            Some(("k", Value::Object(key))) => {
                key.iter().all(|(name, value)| item.get(name).is_none_or(|own| own == value))
                    && lost(item, below).is_empty()
            }
            _ => false,
        }
    })
}

/// The key of an item among the fields of a merged list, and the item's own fields.
pub(super) fn element_of<'a>(item: &Value, owned: &'a Value) -> Option<(Map<String, Value>, &'a Value)> {
    owned.as_object()?.iter().find_map(|(element, below)| {
        let key: Map<String, Value> = serde_json::from_str(element.strip_prefix("k:")?).ok()?;
        key.iter().all(|(name, value)| item[name] == *value).then_some((key, below))
    })
}

/// Gives a field of an order the value that it has in the copy, or removes it.
pub(super) fn take_back(order: &mut Value, copy: &Value, path: &[String]) {
    match (path, order.as_object_mut()) {
        ([name], Some(fields)) => match copy.get(name) {
            Some(value) => drop(fields.insert(name.clone(), value.clone())),
            None => drop(fields.shift_remove(name)),
        },
        ([name, rest @ ..], Some(fields)) => {
            fields.get_mut(name).into_iter().for_each(|below| take_back(below, &copy[name], rest));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_default_is_not_applied_unless_the_field_was_the_users_before() {
        let schema = json!({"properties": {"spec": {"properties": {
            "replicas": {"default": 1}, "size": {"default": "s"}, "disk": {"default": {}, "properties": {"bus": {"default": "sata"}}},
        }}}});
        let applied = |owned: Value| {
            let mut order = json!({"spec": {"replicas": 1, "size": "l", "disk": {"bus": "sata"}, "image": "a"}});
            drop_defaults(&mut order, &schema, &[&owned]);
            order["spec"].take()
        };
        let last = json!({"kubectl.kubernetes.io/last-applied-configuration": r#"{"spec": {"size": "s"}}"#});
        let order = json!({"metadata": {"annotations": last}, "spec": {"replicas": 1, "size": "s"}});
        assert_eq!(written(&order, &schema, &Value::Null), json!({"spec": {"size": "s"}}));
        assert_eq!(applied(json!({"f:spec": {}})), applied(Value::Null));
        assert_eq!(applied(Value::Null), json!({"size": "l", "image": "a"}));
        assert_eq!(applied(json!({"f:spec": {"f:replicas": {}}})), json!({"replicas": 1, "size": "l", "image": "a"}));
    }

    #[test]
    fn the_cluster_keeps_a_changed_default_and_only_its_autoscaler_the_users_replicas() {
        let object = |replicas: u8, managers: Value| json!({"metadata": {"managedFields": managers}, "spec": {"replicas": replicas}});
        let owning = |manager: &str, field: &str| json!({"manager": manager, "subresource": "scale", "fieldsV1": {"f:spec": {field: {}}}});
        for (users_field, manager, is_current, is_ceded) in [
            ("f:paused", "keda", false, true),
            ("f:paused", MANAGER, true, false),
            ("f:replicas", "kubectl", true, false),
            ("f:replicas", AUTOSCALER, true, true),
            ("f:replicas", AUTOSCALER, false, false),
        ] {
            let order = object(1, json!([owning("helm", users_field)]));
            let copy = object(3, json!([owning(manager, "f:replicas")]));
            assert_eq!(ceded(&order, &copy, is_current) == [["spec", "replicas"]], is_ceded, "{users_field} {manager}");
        }
    }

    #[test]
    fn a_field_that_another_manager_has_changed_is_found_and_taken_back() {
        let mut order = json!({"spec": {
            "run": "Halted", "gone": 1, "kept": 1, "atomic": {"a": 1}, "empty": {}, "set": ["a"], "ports": [{"port": 80, "to": 1}], "none": [],
        }});
        let mut owned = json!({"f:spec": {
            "f:kept": {}, "f:atomic": {}, "f:set": {"v:\"a\"": {}},
            "f:ports": {"k:{\"port\":80,\"protocol\":\"TCP\"}": {".": {}, "f:port": {}, "f:to": {}}},
        }});
        assert_eq!(lost(&order, &owned), [["spec", "run"], ["spec", "gone"]]);
        for path in lost(&order, &owned) {
            take_back(&mut order, &json!({"spec": {"run": "Always", "kept": 2}}), &path);
        }
        assert_eq!(
            (&order["spec"]["run"], order["spec"].get("gone"), &order["spec"]["kept"]),
            (&json!("Always"), None, &json!(1))
        );
        owned["f:spec"]["f:ports"] = json!({"k:{\"port\":80}": {".": {}, "f:port": {}}});
        assert_eq!(lost(&order, &owned), [["spec", "run"], ["spec", "ports"]]);
    }
}
