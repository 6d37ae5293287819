//! Exposes this crate's private decoders to `tests/fuzz` only. Each function returns whether the bytes could be
//! decoded.
#![allow(clippy::missing_panics_doc, reason = "to panic where a promise is broken is what these are for")]

use crate::hello::Hello;
use crate::stream_kind::Class;

/// Decodes a hello, and asserts that it encodes to the same bytes.
pub fn hello(bytes: &[u8]) -> bool {
    let Some(hello) = Hello::decode(bytes) else { return false };
    assert_eq!(hello.encode(), bytes);
    true
}

/// Valid encoded hellos.
#[must_use]
pub fn greetings() -> Vec<Vec<u8>> {
    Class::ALL.iter().map(|class| Hello { class: *class, incarnation: 7 }.encode().to_vec()).collect()
}
