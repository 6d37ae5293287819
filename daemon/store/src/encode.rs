//! Encodes an object once, from its JSON value to the bytes that are both stored and served.

use std::io;

use bytes::Bytes;
use serde::Serialize;
use serde_json::ser::{CompactFormatter, Formatter, Serializer};
use serde_json::{Map, Value};

use crate::object::{Draft, Labels, Owners};

impl Draft {
    /// Encodes the object with a gap for its revision. The gap follows the first fields of the metadata, wherever the
    /// value has its `resourceVersion`. `None` when the value has no metadata.
    #[must_use]
    pub fn of(object: &Value) -> Option<Self> {
        let mut writer = Writer(Vec::with_capacity(2048));
        let mut revision_at = None;
        writer.map(object.as_object(), |writer, key, value| match (key, value.as_object()) {
            ("metadata", Some(metadata)) => revision_at = Some(writer.metadata(metadata)),
            _ => writer.value(value),
        });
        let metadata = &object["metadata"];
        Some(Self {
            bytes: Bytes::from(writer.0),
            revision_at: u32::try_from(revision_at?).ok()?,
            labels: labels(&metadata["labels"]),
            deleting: metadata["deletionTimestamp"].is_string(),
            owners: owners(&metadata["ownerReferences"]),
            held: texts(&metadata["finalizers"]).any(|finalizer| COLLECTOR_FINALIZERS.contains(&finalizer)),
        })
    }
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn owners(references: &Value) -> Owners {
    let uids = references.as_array().into_iter().flatten().filter_map(|reference| reference["uid"].as_str());
    let mut owners: Vec<Box<str>> = uids.map(|uid| Box::from(cut(uid))).collect();
    owners.sort();
    owners.dedup();
    owners.into_boxed_slice()
}

fn labels(map: &Value) -> Labels {
    let texts = map.as_object().into_iter().flatten();
    let texts = texts.filter_map(|(key, value)| Some((Box::from(key.as_str()), Box::from(value.as_str()?))));
    let mut labels: Vec<_> = texts.collect();
    labels.sort();
    labels.into_boxed_slice()
}

fn cut(uid: &str) -> &str {
    (0..=UID_BYTES_MAX.min(uid.len())).rev().find_map(|end| uid.get(..end)).unwrap_or_default()
}

/// Writes JSON to a buffer, which cannot fail.
struct Writer(Vec<u8>);

impl Writer {
    fn map(&mut self, map: Option<&Map<String, Value>>, mut field: impl FnMut(&mut Self, &str, &Value)) {
        self.0.push(b'{');
        for (position, (key, value)) in map.into_iter().flatten().enumerate() {
            if position > 0 {
                self.0.push(b',');
            }
            self.text(key);
            self.0.push(b':');
            field(self, key, value);
        }
        self.0.push(b'}');
    }

    /// Writes the metadata with an empty `resourceVersion` in place of any existing one. Returns the offset for its
    /// digits.
    fn metadata(&mut self, metadata: &Map<String, Value>) -> usize {
        let mut at = None;
        self.0.push(b'{');
        for (key, value) in metadata.iter().filter(|(key, _)| *key != "resourceVersion") {
            if at.is_none() && !BEFORE_REVISION.contains(&key.as_str()) {
                at = Some(self.revision());
            }
            self.comma();
            self.text(key);
            self.0.push(b':');
            self.value(value);
        }
        let at = at.unwrap_or_else(|| self.revision());
        self.0.push(b'}');
        at
    }

    fn revision(&mut self) -> usize {
        self.comma();
        self.0.extend_from_slice(br#""resourceVersion":""#);
        let at = self.0.len();
        self.0.push(b'"');
        at
    }

    fn comma(&mut self) {
        if self.0.last() != Some(&b'{') {
            self.0.push(b',');
        }
    }

    fn text(&mut self, text: &str) {
        // Without a branch inside, this is a few vector instructions for each block.
        if text.bytes().fold(false, |any, byte| any | (byte == b'"') | (byte == b'\\') | (byte < 0x20)) {
            return serde_json::to_writer(&mut self.0, text).expect("writing text to memory cannot fail");
        }
        self.0.reserve(text.len() + 2);
        self.0.push(b'"');
        self.0.extend_from_slice(text.as_bytes());
        self.0.push(b'"');
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.text(text),
            Value::Object(map) => self.map(Some(map), |writer, _, value| writer.value(value)),
            other => other
                .serialize(&mut Serializer::with_formatter(&mut self.0, AsGo))
                .expect("writing a value to memory cannot fail"),
        }
    }
}

/// Go's `encoding/json` writes floats of this range without an exponent.
struct AsGo;

impl Formatter for AsGo {
    fn write_f64<W: io::Write + ?Sized>(&mut self, out: &mut W, number: f64) -> io::Result<()> {
        if (1e-6..1e21).contains(&number.abs()) {
            write!(out, "{number}")
        } else {
            CompactFormatter.write_f64(out, number)
        }
    }
}

/// The finalizers that the garbage collector handles (k8s.io/apimachinery/pkg/apis/meta/v1).
const COLLECTOR_FINALIZERS: [&str; 2] = ["foregroundDeletion", "orphan"];
/// Owner uids are truncated to this length, so that a reference cannot bloat the index. No object's uid is this long,
/// so a truncated uid matches no object, just like the original.
const UID_BYTES_MAX: usize = 128;

/// The metadata fields that precede `resourceVersion`. Clients cannot rely on the position; it is fixed so that equal
/// objects have equal bytes.
const BEFORE_REVISION: [&str; 5] = ["name", "generateName", "namespace", "selfLink", "uid"];

#[cfg(test)]
mod tests {
    proptest::proptest! {
        #[test]
        fn texts_are_written_as_serde_writes_them(text in r#"[a-c ä]{0,40}["\\\x00-\x20\x7f]?[a-c]{0,40}"#) {
            let value = serde_json::json!({&text: {"a": text}, "list": [text]});
            let mut writer = super::Writer(Vec::new());
            writer.value(&value);
            assert_eq!(writer.0, value.to_string().into_bytes());
        }
    }
}
