//! Tells apart the fields of a workload that its user has written, those that are defaults, and those that its cluster
//! assigns, such as a Service's address. Assigned fields come back to the order. They never go down: another cluster,
//! or a new copy, gets its own.

use hanse_delivery::annotation;
use hanse_delivery::order::{ASSIGNED, REVISION, content};
use serde_json::{Map, Value};

use super::fields::element_of;
use crate::kubeconfig::items;

/// The fields of an object without its metadata and status.
pub(super) fn content_of(object: &Value) -> Value {
    content(object).map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// The content of an order without what a cluster has assigned. A value that the user has changed since is his.
pub(super) fn unassigned(order: &Value) -> Value {
    fn strip(value: &mut Value, assigned: &Value) {
        match (value, assigned) {
            (Value::Object(fields), Value::Object(assigned)) => fields.retain(|name, value| {
                // The name of an assigned field has a mark. The others lead to such fields.
                assigned.get(name).into_iter().for_each(|below| strip(value, below));
                assigned.get(&format!("={name}")) != Some(value)
            }),
            (Value::Array(list), Value::Array(assigned)) => {
                list.iter_mut().zip(assigned).for_each(|(item, below)| strip(item, below));
            }
            _ => {}
        }
    }
    let mut own = content_of(order);
    let assigned = annotation(order, ASSIGNED).and_then(|own| serde_json::from_str(own).ok());
    strip(&mut own, &assigned.unwrap_or_default());
    own
}

/// Adds to `sent` the fields that only `held` has, and returns them in the form of [`ASSIGNED`]; null if there are none.
fn complete(sent: &mut Value, held: &Value) -> Value {
    match (sent, held) {
        (Value::Object(fields), Value::Object(held)) => {
            let mut added = Map::new();
            for (name, value) in held.iter().filter(|(_, value)| !value.is_null()) {
                match fields.get_mut(name).map(|own| complete(own, value)) {
                    Some(Value::Null) => {}
                    Some(below) => drop(added.insert(name.clone(), below)),
                    None => drop((
                        fields.insert(name.clone(), value.clone()),
                        added.insert(format!("={name}"), value.clone()),
                    )),
                }
            }
            if added.is_empty() { Value::Null } else { added.into() }
        }
        // Another manager may have added or moved items.
        (Value::Array(list), Value::Array(held)) if list.len() == held.len() => {
            let pairs = list.iter_mut().zip(held);
            let added: Vec<Value> = pairs
                .map(|(item, held)| if item["name"] == held["name"] { complete(item, held) } else { Value::Null })
                .collect();
            if added.iter().all(Value::is_null) { Value::Null } else { added.into() }
        }
        _ => Value::Null,
    }
}

/// An order with what the cluster has assigned to its copy. With `is_scaled`, that includes the number of replicas.
pub(super) fn written_back(order: &Value, copy: &Value, is_scaled: bool) -> Value {
    let (mut updated, mut own) = (order.clone(), unassigned(order));
    let assigned = Some(complete(&mut own, &content_of(copy))).filter(|own| !own.is_null());
    if is_scaled && own["spec"].is_object() {
        own["spec"]["replicas"] = copy["spec"]["replicas"].clone();
    }
    for (name, value) in own.as_object().into_iter().flatten() {
        updated[name] = value.clone();
    }
    let marks =
        [(ASSIGNED, assigned.map(|own| own.to_string())), (REVISION, annotation(copy, REVISION).map(str::to_owned))];
    for (key, value) in marks {
        match value {
            Some(value) => updated["metadata"]["annotations"][key] = value.into(),
            None => drop(
                updated
                    .pointer_mut("/metadata/annotations")
                    .and_then(Value::as_object_mut)
                    .map(|all| all.shift_remove(key)),
            ),
        }
    }
    updated
}

/// Removes from the result of a dry run what the cluster has made up for it, such as an address. `owned` are the fields
/// of its manager: those that the request has changed, with their defaults. `held` is the object before.
pub(super) fn drop_made_up(result: &mut Value, owned: &Value, held: &Value) {
    match result {
        Value::Object(fields) => fields.retain(|name, value| {
            let (owned, held) = (&owned[format!("f:{name}")], &held[name]);
            let is_whole = owned.as_object().is_some_and(Map::is_empty) && name != "metadata";
            if !is_whole && value != held {
                drop_made_up(value, owned, held);
            }
            !value.is_null()
                && (!owned.is_null()
                    || value == held
                    || value.is_object() && held.is_object()
                    || value.is_array() && held.is_array())
        }),
        Value::Array(list) => list.retain_mut(|item| match element_of(item, owned) {
            // An atomic item has no fields of its own there.
            Some((_, owned)) if owned.as_object().is_some_and(Map::is_empty) => true,
            Some((key, owned)) => {
                let before = items(held).iter().find(|own| key.iter().all(|(name, value)| own[name] == *value));
                drop_made_up(item, owned, before.unwrap_or(&Value::Null));
                true
            }
            None if !item.is_object() => true,
            // The request has not changed this item. The cluster may have, or may have added it.
            None => {
                let before = predecessor(item, items(held));
                before.inspect(|before| drop_made_up(item, &Value::Null, before)).is_some()
            }
        }),
        _ => {}
    }
}

/// The item of the earlier list that has this one's name, or else agrees with it in all fields that both have.
fn predecessor<'a>(item: &Value, held: &'a [Value]) -> Option<&'a Value> {
    let agrees = |before: &&Value| {
        let mut fields = before.as_object().into_iter().flatten();
        fields.all(|(name, value)| item.get(name).is_none_or(|own| own == value))
    };
    let is_namesake = |before: &&Value| item["name"].is_string() && before["name"] == item["name"];
    held.iter().find(agrees).or_else(|| held.iter().find(is_namesake))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_a_cluster_assigns_comes_back_and_never_goes_down() {
        let order = json!({"metadata": {}, "spec": {"ports": [{"port": 80}, {"port": 81, "nodePort": 30001}]}});
        let copy = |address: &str, port: u16| json!({"spec": {"clusterIP": address, "ports": [{"port": 80, "nodePort": port}, {"port": 81, "nodePort": 30001}]}});
        let mut stored = order.clone();
        for copy in [copy("10.0.0.1", 30002), copy("10.9.0.1", 30003)] {
            stored = written_back(&stored, &copy, false);
            assert_eq!((&stored["spec"], unassigned(&stored)), (&copy["spec"], content_of(&order)));
            assert_eq!(written_back(&stored, &copy, false), stored);
        }
        stored["spec"]["ports"][0]["nodePort"] = 30004.into();
        assert_eq!(unassigned(&stored)["spec"]["ports"][0], json!({"port": 80, "nodePort": 30004}));
        assert_eq!(written_back(&order, &order, false), order);
    }

    #[test]
    fn an_atomic_item_stays_whole_and_an_injected_one_goes() {
        let mut result = json!({"secrets": [{"name": "pull"}], "containers": [{"name": "main"}, {"name": "proxy"}]});
        let owned = json!({"f:secrets": {"k:{\"name\":\"pull\"}": {}}, "f:containers": {"k:{\"name\":\"main\"}": {".": {}, "f:name": {}}}});
        drop_made_up(&mut result, &owned, &Value::Null);
        assert_eq!(result, json!({"secrets": [{"name": "pull"}], "containers": [{"name": "main"}]}));
    }

    #[test]
    fn an_item_that_the_request_has_not_changed_gets_no_port() {
        let held = json!({"type": "ClusterIP", "ports": [{"port": 80}, {"port": 81}]});
        let mut result =
            json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": 32769}, {"port": 81, "nodePort": 32770}]});
        drop_made_up(&mut result, &json!({"f:type": {}}), &held);
        assert_eq!(result, json!({"type": "NodePort", "ports": held["ports"]}));
    }

    #[test]
    fn a_dry_run_gives_defaults_and_no_addresses() {
        let held = json!({"spec": {"clusterIP": "10.0.0.1", "ports": [{"port": 80, "nodePort": 30001}]}});
        let ports = json!([{"port": 79, "protocol": "TCP", "nodePort": 30000}, {"port": 80, "nodePort": 30001}]);
        let mut result = json!({"spec": {"clusterIP": "10.0.0.1", "healthCheckNodePort": 30002, "selector": {"a": "b"}, "ports": ports}});
        let owned = json!({"f:spec": {"f:selector": {}, "f:ports": {"k:{\"port\":79}": {".": {}, "f:port": {}, "f:protocol": {}}}}});
        drop_made_up(&mut result, &owned, &held);
        let ports = json!([{"port": 79, "protocol": "TCP"}, {"port": 80, "nodePort": 30001}]);
        assert_eq!(result, json!({"spec": {"clusterIP": "10.0.0.1", "selector": {"a": "b"}, "ports": ports}}));
    }
}
