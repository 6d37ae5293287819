//! Lenient accessors for JSON values whose shape is expected but not guaranteed.

use serde_json::{Map, Value};

/// The items of a JSON list; empty for any other value.
#[must_use]
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A JSON string; empty for any other value.
#[must_use]
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The strings of a JSON list.
#[must_use]
pub fn texts(list: &Value) -> Vec<String> {
    items(list).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Like `get`, but cheaper for small objects: serde_json hashes the name with SipHash, which costs more than comparing
/// it with a few keys.
pub(crate) trait Lookup {
    /// The value under this key.
    fn field(&self, name: &str) -> Option<&Value>;

    /// The value under this key.
    fn field_mut(&mut self, name: &str) -> Option<&mut Value>;
}

/// Objects with more keys are searched by hash. Metadata has fewer.
const SCANNED_KEYS_MAX: usize = 16;

impl Lookup for Map<String, Value> {
    fn field(&self, name: &str) -> Option<&Value> {
        if self.len() > SCANNED_KEYS_MAX {
            return self.get(name);
        }
        self.iter().find(|(key, _)| key.as_str() == name).map(|(_, value)| value)
    }

    fn field_mut(&mut self, name: &str) -> Option<&mut Value> {
        if self.len() > SCANNED_KEYS_MAX {
            return self.get_mut(name);
        }
        self.iter_mut().find(|(key, _)| key.as_str() == name).map(|(_, value)| value)
    }
}

impl Lookup for Value {
    fn field(&self, name: &str) -> Option<&Value> {
        self.as_object()?.field(name)
    }

    fn field_mut(&mut self, name: &str) -> Option<&mut Value> {
        self.as_object_mut()?.field_mut(name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::{Lookup, SCANNED_KEYS_MAX};

    #[test]
    fn a_field_is_found_in_objects_of_any_size() {
        for size in 0..2 * SCANNED_KEYS_MAX {
            let mut object: Value = (0..size).map(|number| (format!("k{number}"), number)).collect();
            for number in 0..=size {
                let (name, expected) = (format!("k{number}"), (number < size).then(|| Value::from(number)));
                assert_eq!(object.field(&name).cloned(), expected);
                assert_eq!(object.field_mut(&name).map(Value::take), expected);
            }
        }
        assert_eq!(Value::from("k0").field("k0"), None);
    }
}
