//! The line that a watch sends for one event: `{"type":"ADDED","object":<object>}` and a line feed.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;

const START: &[u8] = b"{\"type\":\"";
const MIDDLE: &[u8] = b"\",\"object\":";
const END: &[u8] = b"}\n";

/// Builds the line for an event of this type. The object is the concatenation of `parts`.
#[must_use]
pub fn of<'a>(event_type: &'a str, parts: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let parts = [START, event_type.as_bytes(), MIDDLE].into_iter().chain(parts).chain([END]);
    let mut line = Vec::with_capacity(parts.clone().map(<[u8]>::len).sum());
    parts.for_each(|part| line.extend_from_slice(part));
    line
}

/// The byte range of the object in a line of this length.
pub(crate) fn object(event_type: &str, length: usize) -> Range<usize> {
    START.len() + event_type.len() + MIDDLE.len()..length - END.len()
}

/// A weakly cached line: one copy stays in memory as long as any watcher holds it. A clone starts empty.
#[derive(Debug, Default)]
pub(crate) struct InFlight(Mutex<Weak<Vec<u8>>>);

struct SharedBytes(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl InFlight {
    /// `make` must return the same line on every call.
    pub(crate) fn get(&self, make: impl FnOnce() -> Vec<u8>) -> Bytes {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let line = known.upgrade().unwrap_or_else(|| Arc::new(make()));
        *known = Arc::downgrade(&line);
        Bytes::from_owner(SharedBytes(line))
    }
}

impl Clone for InFlight {
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::InFlight;

    #[test]
    fn a_line_is_shared_while_it_is_held_and_no_longer_kept() {
        let line = InFlight::default();
        let first = line.get(|| vec![1]);
        assert_eq!(line.get(|| vec![2]).as_ptr(), first.as_ptr());
        drop(first);
        assert_eq!(line.get(|| vec![3]), [3].as_slice());
    }
}
