//! Translates the status of a copy into that of its order. The two count their generations apart.

use hanse_delivery::order::{DELIVERED, MOUNTED};
use serde_json::{Map, Value};

use super::object::{digest, generation};

/// A hash of the operator's part of a status. It is the same for a copy and for an order that shows its status.
pub(super) fn fingerprint(object: &Value) -> u64 {
    let own = generation(object);
    digest(&of_operator(object, |observed| (observed >= own).into()))
}

/// The copy's status, for its order. `is_current`: the copy has the order's present content.
pub(super) fn for_order(copy: &Value, order: &Value, is_current: bool) -> Value {
    let has_seen = |observed: i64| is_current && observed >= generation(copy);
    of_operator(copy, |observed| (generation(order) - i64::from(!has_seen(observed))).into())
}

/// An object's status without the agent's conditions, and with each `observedGeneration` replaced.
fn of_operator(object: &Value, replace: impl Fn(i64) -> Value) -> Value {
    let mut status = object["status"].as_object().cloned().unwrap_or_default();
    let translate = |fields: &mut Map<String, Value>| {
        if let Some(value) = fields.get_mut("observedGeneration")
            && let Some(observed) = value.as_i64()
        {
            *value = replace(observed);
        }
    };
    translate(&mut status);
    if let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) {
        conditions.retain(|own| own["type"] != DELIVERED && own["type"] != MOUNTED);
        conditions.iter_mut().filter_map(Value::as_object_mut).for_each(translate);
        if conditions.is_empty() {
            status.shift_remove("conditions");
        }
    }
    status.into()
}

#[cfg(test)]
mod tests {
    use hanse_delivery::order::put_condition;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_order_looks_observed_only_when_the_operator_has_seen_its_present_content() {
        for (observed, is_current, shown) in [(3, true, 7), (2, true, 6), (3, false, 6)] {
            let status = json!({"observedGeneration": observed, "conditions": [{"type": "Ready", "observedGeneration": observed}]});
            let copy = json!({"metadata": {"generation": 3}, "status": status});
            let mut order = json!({"metadata": {"generation": 7}});
            order["status"] = for_order(&copy, &order, is_current);
            assert_eq!(order["status"]["observedGeneration"], shown);
            assert_eq!(order["status"]["conditions"][0]["observedGeneration"], shown);
            put_condition(&mut order["status"], json!({"type": DELIVERED}));
            assert_eq!(fingerprint(&order) == fingerprint(&copy), is_current);
        }
    }

    #[test]
    fn a_copy_without_a_status_agrees_with_an_order_that_has_only_the_agents_condition() {
        assert_eq!(fingerprint(&json!({})), fingerprint(&json!({"status": {"conditions": [{"type": DELIVERED}]}})));
    }
}
