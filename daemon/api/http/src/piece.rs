//! A part of a long answer. It refers to its bytes, which are copied only into the chunk that is being sent.
//!
//! The objects of a long list are not in the processor's caches. So a piece holds the object, and touches its bytes as little as it can.
//! A large object is put together only while it is sent, and what is derived from it can be kept.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use hanse_store::object::Object;

/// Some fixed text, and the bytes of a source without their first ones.
#[derive(Clone)]
pub struct Piece {
    before: &'static str,
    source: Source,
    skipped: usize,
    /// Of all that it stands for.
    length: usize,
}

#[derive(Clone)]
enum Source {
    Bytes(Bytes),
    Object(Arc<Object>),
}

/// Two pieces that are held at the same time and have the same place have the same bytes.
pub(crate) type Place = (usize, usize, usize, &'static str);

impl From<Bytes> for Piece {
    fn from(bytes: Bytes) -> Self {
        Self { before: "", length: bytes.len(), source: Source::Bytes(bytes), skipped: 0 }
    }
}

impl From<Arc<Object>> for Piece {
    fn from(object: Arc<Object>) -> Self {
        Self { before: "", length: object.size(), source: Source::Object(object), skipped: 0 }
    }
}

impl Piece {
    /// A whole JSON object as an item of a list, without the opening brace and the fields of `start` if it begins with them.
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

    /// Its bytes; shared, where nothing stands before them.
    pub fn bytes(&self) -> Bytes {
        match &self.source {
            Source::Bytes(bytes) if self.before.is_empty() => bytes.slice(self.skipped..),
            Source::Object(object) if self.before.is_empty() => object.bytes().slice(self.skipped..),
            _ => written(0, [self]).into(),
        }
    }

    pub fn place(&self) -> Place {
        let address = match &self.source {
            Source::Bytes(bytes) => bytes.as_ptr().addr(),
            Source::Object(object) => Arc::as_ptr(object).addr(),
        };
        (address, self.skipped, self.length, self.before)
    }

    /// Whether nobody else holds its source.
    pub(crate) fn is_unique(&self) -> bool {
        match &self.source {
            Source::Bytes(bytes) => bytes.is_unique(),
            Source::Object(object) => Arc::strong_count(object) == 1,
        }
    }
}

/// The bytes of all pieces, behind so many zeros.
pub(crate) fn written<'a>(zeros: usize, pieces: impl IntoIterator<Item = &'a Piece> + Clone) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(zeros + pieces.clone().into_iter().map(Piece::len).sum::<usize>());
    bytes.resize(zeros, 0);
    pieces.into_iter().for_each(|piece| piece.write(&mut bytes));
    bytes
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use hanse_base::id::Revision;
    use hanse_store::object::{Draft, Object};
    use serde_json::json;

    use super::{Piece, written};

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
        let mut places = HashSet::new();
        for whole in [Piece::from(object.bytes()), Piece::from(Arc::clone(&object))] {
            for (is_first, start, expected) in table {
                let (item, expected) = (whole.clone().into_item(is_first, start), [expected, rest].concat());
                assert_eq!((item.bytes(), item.len()), (expected.clone().into(), expected.len()));
                assert_eq!(written(2, [&item, &item]), ["\0\0", &expected, &expected].concat().as_bytes());
                assert!(places.insert(item.place()));
            }
        }
    }
}
