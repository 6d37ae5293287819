//! Exposes this crate's private decoders to `tests/fuzz` only. Each function returns whether the bytes could be
//! decoded.
#![allow(clippy::missing_panics_doc, reason = "to panic where a promise is broken is what these are for")]

use crate::greeting::Greeting;
use crate::lane::Class;

/// Decodes a hello, and asserts that it encodes to the same bytes.
pub fn greeting(bytes: &[u8]) -> bool {
    let Some(greeting) = Greeting::decode(bytes) else { return false };
    assert_eq!(greeting.encode(), bytes);
    true
}

/// Valid encoded hellos.
#[must_use]
pub fn greetings() -> Vec<Vec<u8>> {
    Class::ALL.iter().map(|class| Greeting { class: *class, incarnation: 7 }.encode().to_vec()).collect()
}
