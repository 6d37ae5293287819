//! Canonical forms of numbers and untyped JSON values, as Go re-encodes them.

use serde_json::{Number, Value};

/// Returns the number as Go writes it: without a fraction if it is whole. Returns `None` if it is not finite.
#[must_use]
pub fn canonical_number(number: f64) -> Option<Number> {
    // Uses the shortest digits that round-trip, not the float's exact value.
    if number.fract() == 0.0 && number.abs() < WHOLE_MAX {
        return number.to_string().parse::<i64>().ok().map(Number::from);
    }
    Number::from_f64(number)
}

/// Sorts the keys of a value and writes its numbers as [`canonical_number`] does. Returns how many values it holds.
pub(crate) fn canonical_json(value: &mut Value) -> usize {
    match value {
        Value::Number(number) => {
            let float = number.as_f64().filter(|_| number.is_f64());
            if let Some(whole) = float.and_then(canonical_number) {
                *number = whole;
            }
            1
        }
        Value::Array(items) => items.iter_mut().map(canonical_json).sum::<usize>() + 1,
        Value::Object(map) => {
            map.sort_keys();
            map.values_mut().map(canonical_json).sum::<usize>() + 1
        }
        Value::Null | Value::Bool(_) | Value::String(_) => 1,
    }
}

/// Beyond this a number does not fit into 64 bits.
const WHOLE_MAX: f64 = 9_223_372_036_854_775_808.0;
