//! Pretty-prints JSON, which curl and browsers get by default. Works on the text, because a tree of values would need
//! several times the memory of the list itself.

use bytes::Bytes;
use serde::de::IgnoredAny;

/// Indents by two spaces per level and appends a line feed. Returns invalid JSON unchanged.
pub fn indented(json: &Bytes) -> Bytes {
    if serde_json::from_slice::<IgnoredAny>(json).is_err() {
        return json.clone();
    }
    let (mut text, mut rest, mut depth) = (Vec::with_capacity(json.len() * 3 / 2), json.trim_ascii(), 0);
    let new_line = |text: &mut Vec<u8>, depth: usize| {
        text.push(b'\n');
        text.resize(text.len() + 2 * depth, b' ');
    };
    while let Some(&first) = rest.first() {
        let (token, behind) = rest.split_at(if first == b'"' { string_length(rest) } else { 1 });
        rest = behind.trim_ascii_start();
        if matches!(first, b'}' | b']') {
            depth -= 1;
            if !matches!(text.last(), Some(b'{' | b'[')) {
                new_line(&mut text, depth);
            }
        }
        text.extend_from_slice(token);
        match first {
            b'{' | b'[' if depth == DEPTH_MAX => return json.clone(),
            b'{' | b'[' => {
                depth += 1;
                if !matches!(rest.first(), Some(b'}' | b']')) {
                    new_line(&mut text, depth);
                }
            }
            b',' => new_line(&mut text, depth),
            b':' => text.push(b' '),
            _ => {}
        }
    }
    text.push(b'\n');
    text.into()
}

/// JSON that is nested deeper is not indented, because the indentation grows with the square of the depth.
const DEPTH_MAX: usize = 127;

/// The length of the JSON string at the start of the text, quotes included.
pub(crate) fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(found) = text.get(at..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        if text[at + found] == b'"' {
            return at + found + 1;
        }
        at += found + 2;
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
    use serde_json::Value;

    use super::indented;

    fn values() -> impl Strategy<Value = Value> {
        let text = r#"[\\"{}\[\],: \né]{0,6}"#;
        let scalar = prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), text.prop_map(Value::from)];
        scalar.prop_recursive(4, 40, 4, move |inner| {
            let object = btree_map(text, inner.clone(), 0..4).prop_map(Value::from_iter);
            prop_oneof![vec(inner, 0..4).prop_map(Value::from), object]
        })
    }

    proptest! {
        #[test]
        fn it_writes_what_serde_json_writes(value in values()) {
            let expected = format!("{value:#}\n");
            assert_eq!(indented(&value.to_string().into()), expected);
            assert_eq!(indented(&expected.clone().into()), expected);
        }
    }

    #[test]
    fn what_is_no_json_or_too_deep_stays() {
        for text in ["", "]", "{\"a", "[1,]", &["[".repeat(128), "]".repeat(128)].concat()] {
            assert_eq!(indented(&Bytes::from(text.to_owned())), text);
        }
    }
}
