//! `element in [constants]` as a set lookup instead of a linear search.

use std::collections::BTreeSet;

use crate::value::Value;
use crate::value::list::List;
use crate::value::map::Key;

/// The elements of a constant list.
#[derive(Debug)]
pub(crate) struct Constants {
    keys: BTreeSet<Key<'static>>,
    /// Doubles that are not whole numbers.
    fractions: Vec<f64>,
}

impl Constants {
    /// Builds the set; `None` if an element is neither a valid map key nor a double.
    pub(crate) fn of(list: &List<'static>) -> Option<Self> {
        let mut constants = Self { keys: BTreeSet::new(), fractions: Vec::new() };
        for element in list.iter() {
            let element = element.ok()?;
            match (Key::of(&element), element) {
                (Some(key), _) => {
                    constants.keys.insert(key);
                }
                (None, Value::Double(number)) => constants.fractions.push(number),
                _ => return None,
            }
        }
        Some(constants)
    }

    pub(crate) fn contains<'a>(&self, element: &Value<'a>) -> bool {
        // Shortens the lifetime of the set's keys to that of the element's key.
        fn has<'k>(keys: &BTreeSet<Key<'k>>, key: &Key<'k>) -> bool {
            keys.contains(key)
        }
        match (Key::of(element), element) {
            (Some(key), _) => has(&self.keys, &key),
            (None, Value::Double(number)) => self.fractions.contains(number),
            _ => false,
        }
    }
}
