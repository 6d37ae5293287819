//! Takes the defaults from the result of a cluster's dry run, and keeps the values that the user has written.
//!
//! The cluster's admission may rewrite a value, such as an image. It does so again when the order is delivered, so the
//! rewritten value must not be stored.

use hanse_schema::quantity::Quantity;
use serde_json::Value;

/// The cluster keeps this field of a pod equal to `serviceAccountName`.
const ACCOUNT_ALIAS: &str = "serviceAccount";

/// `written` with the fields that only `judged` has, and without those that the cluster has dropped: an empty one, or
/// the node port of a Service that has become internal. A list keeps its items.
pub(super) fn completed(written: &Value, judged: Value) -> Value {
    match (written, judged) {
        (Value::Null, judged) => judged,
        (Value::Object(written), Value::Object(judged)) => {
            let field = |(name, judged): (String, Value)| match written.get(&name).filter(|_| name != ACCOUNT_ALIAS) {
                Some(written) => (name, completed(written, judged)),
                None => (name, judged),
            };
            Value::Object(judged.into_iter().map(field).collect())
        }
        (Value::Array(written), Value::Array(mut judged)) => {
            let is_paired = written.len() == judged.len();
            let mut next = 0;
            let item = |item: &Value| {
                let is_same = |other: &Value| other["name"] == item["name"] && (is_paired || item["name"].is_string());
                let Some(skipped) = judged[next..].iter().position(is_same) else { return item.clone() };
                next += skipped + 1;
                completed(item, judged[next - 1].take())
            };
            written.iter().map(item).collect()
        }
        (written, judged) if is_same_quantity(written, &judged) => judged,
        (written, _) => written.clone(),
    }
}

/// The cluster writes each quantity in its canonical form, as text.
fn is_same_quantity(written: &Value, judged: &Value) -> bool {
    let written = written.as_str().map_or_else(|| written.to_string(), str::to_owned);
    Quantity::parse(written.trim()).is_ok_and(|written| judged.as_str() == Some(&written.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::completed;

    #[test]
    fn defaults_come_in_and_neither_a_rewritten_image_nor_a_sidecar() {
        let written =
            json!({"containers": [{"name": "main", "image": "web", "cpu": 0.1, "memory": "1024Mi", "tty": false}]});
        let main =
            json!({"name": "main", "image": "mirror/web", "cpu": "100m", "memory": "1Gi", "imagePullPolicy": "Always"});
        let judged = json!({"containers": [{"name": "proxy", "image": "proxy"}, main], "restartPolicy": "Always"});
        let main = json!({"name": "main", "image": "web", "cpu": "100m", "memory": "1Gi", "imagePullPolicy": "Always"});
        assert_eq!(completed(&written, judged), json!({"containers": [main], "restartPolicy": "Always"}));
    }

    #[test]
    fn items_without_names_pair_by_position_only_in_a_list_of_the_same_length() {
        let written = json!([{"port": 80}, {"port": 81}]);
        let defaulted = json!([{"port": 80, "protocol": "TCP"}, {"port": 81, "protocol": "TCP"}]);
        assert_eq!(completed(&written, defaulted.clone()), defaulted);
        assert_eq!(completed(&written, json!([{"port": 1, "protocol": "UDP"}, {"port": 80}, {"port": 81}])), written);
        assert_eq!(completed(&json!(["a", "b"]), json!(["b", "a"])), json!(["a", "b"]));
    }
}
