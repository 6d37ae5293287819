//! `hanse debug`: a daemon's report on its own parts.

use serde_json::Value;

/// Gives each field in camel case a twin in snake case, the style of all other responses of the admin socket. Scripts
/// read the former names.
pub(crate) fn in_snake_case(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(in_snake_case).collect(),
        Value::Object(fields) => {
            let fields: Vec<_> = fields.into_iter().map(|(name, value)| (name, in_snake_case(value))).collect();
            let renamed: Vec<_> = fields.iter().map(|(name, value)| (snake_case(name), value.clone())).collect();
            renamed.into_iter().chain(fields).collect()
        }
        plain => plain,
    }
}

fn snake_case(name: &str) -> String {
    let letters = name.chars().map(|letter| (letter.is_ascii_uppercase().then_some('_'), letter.to_ascii_lowercase()));
    letters.flat_map(|(line, letter)| line.into_iter().chain([letter])).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn both_names_of_a_field_are_there() {
        let both = json!({"groups": [{"free_bytes": 1, "freeBytes": 1, "heard_ms": 2}]});
        assert_eq!(super::in_snake_case(json!({"groups": [{"freeBytes": 1, "heard_ms": 2}]})), both);
    }
}
