//! Reads the metadata of objects, and hashes their parts.

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::kubeconfig::{items, text};

/// A `resourceVersion` that no object has. A server-side apply with it creates an object, and changes none.
const ABSENT: &str = "1";

pub(super) fn field<'a>(object: &'a Value, name: &str) -> &'a str {
    text(&object["metadata"][name])
}

pub(super) fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["labels"][key].as_str()
}

/// The keys of an object's labels that begin with a prefix, without it.
pub(super) fn labels_below<'a>(object: &'a Value, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    object["metadata"]["labels"].as_object().into_iter().flatten().filter_map(move |(key, _)| key.strip_prefix(prefix))
}

pub(super) fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub(super) fn generation(object: &Value) -> i64 {
    object["metadata"]["generation"].as_i64().unwrap_or_default()
}

pub(super) fn finalizers(object: &Value) -> impl Iterator<Item = &str> {
    items(&object["metadata"]["finalizers"]).iter().map(text)
}

/// The uids of an object's owners.
pub(super) fn owners(object: &Value) -> impl Iterator<Item = &str> {
    items(&object["metadata"]["ownerReferences"]).iter().map(|owner| text(&owner["uid"]))
}

/// Makes the server-side apply of `desired` fail if the object is no longer as it was read: present, or absent.
pub(super) fn expect(desired: &mut Value, read: Option<&Value>) {
    desired["metadata"]["resourceVersion"] = read.map_or(ABSENT, |read| field(read, "resourceVersion")).into();
    if let Some(read) = read {
        desired["metadata"]["uid"] = field(read, "uid").into();
    }
}

/// A merge patch of metadata that fails if the object has changed since it was read.
pub(super) fn metadata_patch(read: &Value, mut metadata: Value) -> Value {
    metadata["resourceVersion"] = field(read, "resourceVersion").into();
    json!({"metadata": metadata})
}

pub(super) fn now() -> String {
    format!("{:.0}", Timestamp::now())
}

/// A hash that ignores the order of fields, and fields that are null.
pub(super) fn digest(value: &Value) -> u64 {
    fn feed(hash: &mut Sha256, value: &Value) {
        match value {
            Value::Object(fields) => {
                let mut fields: Vec<_> = fields.iter().filter(|(_, value)| !value.is_null()).collect();
                fields.sort_unstable_by_key(|(name, _)| *name);
                hash.update(format!("{{{} ", fields.len()));
                for (name, value) in fields {
                    hash.update(format!("{name:?}"));
                    feed(hash, value);
                }
            }
            Value::Array(list) => {
                hash.update(format!("[{} ", list.len()));
                list.iter().for_each(|item| feed(hash, item));
            }
            scalar => hash.update(format!("{scalar} ")),
        }
    }
    let mut hash = Sha256::new();
    feed(&mut hash, value);
    hash.finalize().iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_tells_values_apart_but_not_the_order_of_fields() {
        assert_eq!(digest(&json!({"a": 1, "b": [2], "c": null})), digest(&json!({"b": [2], "a": 1})));
        let different = [json!([1, 2]), json!([2, 1]), json!([12]), json!([[1], 2]), json!(["1", 2]), json!({"1": 2})];
        assert_eq!(different.iter().map(digest).collect::<std::collections::BTreeSet<_>>().len(), different.len());
    }
}
