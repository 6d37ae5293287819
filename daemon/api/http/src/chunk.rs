//! A segment of a long response. It references its bytes, which are copied only into the chunk that is being sent.
//!
//! The objects of a long list are not in the CPU caches, so a segment holds the object and touches its bytes as little
//! as possible. A large object is assembled only while it is sent, and values derived from it can be cached.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use hanse_store::object::Object;

/// A static prefix, followed by the bytes of a source from an offset on.
#[derive(Clone)]
pub struct Chunk {
    before: &'static str,
    source: Source,
    skipped: usize,
    /// The total length, prefix included.
    length: usize,
}

#[derive(Clone)]
enum Source {
    Bytes(Bytes),
    Object(Arc<Object>),
}

/// The identity of a segment. Two live segments with the same identity have the same bytes.
pub(crate) type ChunkAddress = (usize, usize, usize, &'static str);

impl From<Bytes> for Chunk {
    fn from(bytes: Bytes) -> Self {
        Self { before: "", length: bytes.len(), source: Source::Bytes(bytes), skipped: 0 }
    }
}

impl From<Arc<Object>> for Chunk {
    fn from(object: Arc<Object>) -> Self {
        Self { before: "", length: object.size(), source: Source::Object(object), skipped: 0 }
    }
}

impl Chunk {
    /// Turns a whole JSON object into a list item. Omits the fields of `start` if the object begins with them.
    pub fn into_item(self, is_first: bool, start: Option<&str>) -> Self {
        let start = start.filter(|start| match &self.source {
            Source::Bytes(bytes) => bytes.starts_with(start.as_bytes()),
            Source::Object(object) => object.begins_with(start.as_bytes()),
        });
        let before = match (is_first, start) {
            (false, Some(_)) => ",{",
            (false, None) => ",",
            (true, Some(_)) => "{",
            (true, None) => "",
        };
        let skipped = start.map_or(0, str::len);
        Self { before, source: self.source, skipped, length: before.len() + self.length - skipped }
    }

    pub(crate) fn len(&self) -> usize {
        self.length
    }

    /// Appends its bytes.
    pub fn write(&self, to: &mut Vec<u8>) {
        let text = match &self.source {
            Source::Bytes(bytes) => Cow::Borrowed(&**bytes),
            Source::Object(object) => object.text(),
        };
        to.extend_from_slice(self.before.as_bytes());
        to.extend_from_slice(&text[self.skipped..]);
    }

    /// The segment's bytes. Shared without copying if there is no prefix.
    pub fn bytes(&self) -> Bytes {
        match &self.source {
            Source::Bytes(bytes) if self.before.is_empty() => bytes.slice(self.skipped..),
            Source::Object(object) if self.before.is_empty() => object.bytes().slice(self.skipped..),
            _ => written(0, [self]).into(),
        }
    }

    /// Returns the segment's identity. Two live segments with the same identity have the same bytes.
    pub fn address(&self) -> ChunkAddress {
        let address = match &self.source {
            Source::Bytes(bytes) => bytes.as_ptr().addr(),
            Source::Object(object) => Arc::as_ptr(object).addr(),
        };
        (address, self.skipped, self.length, self.before)
    }

    /// Whether this segment holds the only reference to its source.
    pub(crate) fn is_unique(&self) -> bool {
        match &self.source {
            Source::Bytes(bytes) => bytes.is_unique(),
            Source::Object(object) => Arc::strong_count(object) == 1,
        }
    }
}

/// Concatenates the segments after `zeros` bytes of padding.
pub(crate) fn written<'a>(zeros: usize, chunks: impl IntoIterator<Item = &'a Chunk> + Clone) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(zeros + chunks.clone().into_iter().map(Chunk::len).sum::<usize>());
    bytes.resize(zeros, 0);
    chunks.into_iter().for_each(|chunk| chunk.write(&mut bytes));
    bytes
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use hanse_base::id::Revision;
    use hanse_store::object::{Draft, Object};
    use serde_json::json;

    use super::{Chunk, written};

    #[test]
    fn an_item_has_its_comma_and_loses_only_the_start_that_it_has() {
        let draft = Draft::of(&json!({"kind": "K", "metadata": {"resourceVersion": ""}})).unwrap();
        let object = Arc::new(Object::new(&draft, Revision(7)).unwrap());
        let rest = r#""metadata":{"resourceVersion":"7"}}"#;
        let table = [
            (true, Some(r#"{"kind":"K","#), "{"),
            (false, Some(r#"{"kind":"K","#), ",{"),
            (true, None, r#"{"kind":"K","#),
            (false, Some(r#"{"kind":"L","#), r#",{"kind":"K","#),
        ];
        let mut addresses = HashSet::new();
        for whole in [Chunk::from(object.bytes()), Chunk::from(Arc::clone(&object))] {
            for (is_first, start, expected) in table {
                let (item, expected) = (whole.clone().into_item(is_first, start), [expected, rest].concat());
                assert_eq!((item.bytes(), item.len()), (expected.clone().into(), expected.len()));
                assert_eq!(written(2, [&item, &item]), ["\0\0", &expected, &expected].concat().as_bytes());
                assert!(addresses.insert(item.address()));
            }
        }
    }
}
