//! One stored object: the bytes that are served to every reader, and the few fields that the store itself needs.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::Revision;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::chunk::{Body, Pool};
use crate::event_kind::EventKind;
use crate::key::Key;

/// The memory of a stored object besides its JSON, labels and owners: its key, and its place in the indexes.
pub const OVERHEAD_BYTES: u64 = 400;

/// The memory of a label besides its text, and that of an owner with its entry in the index of dependents.
const LABEL_BYTES: usize = 64;
const OWNER_BYTES: usize = 160;

/// Labels as pairs, sorted by key, so that a selector need not parse the JSON.
pub type Labels = Box<[(Box<str>, Box<str>)]>;

/// The uids of an object's owners, sorted and deduplicated. The index of dependents is built from them.
pub type Owners = Box<[Box<str>]>;

/// An object in a transaction: complete JSON except for its revision, which `apply` assigns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// The JSON object, compact, with `"resourceVersion":""` in its metadata.
    pub bytes: Bytes,
    /// The offset for the revision's digits, between the two quotes. `apply` checks it.
    pub revision_at: u32,
    /// `metadata.labels`, sorted by key.
    pub labels: Labels,
    /// Whether `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// The uids in `metadata.ownerReferences`, sorted and deduplicated.
    pub owners: Owners,
    /// Whether one of the garbage collector's finalizers, `foregroundDeletion` or `orphan`, is in `metadata.finalizers`.
    pub held: bool,
}

impl Draft {
    /// The bytes with the revision inserted. `None` when `revision_at` is not inside an empty pair of quotes.
    #[must_use]
    pub fn at(&self, revision: Revision) -> Option<Bytes> {
        let (before, after) = self.bytes.split_at(self.place()?);
        Some([before, revision.to_string().as_bytes(), after].concat().into())
    }

    /// The offset for the revision, if it lies between two quotes.
    pub(crate) fn place(&self) -> Option<usize> {
        let at = usize::try_from(self.revision_at).ok()?;
        (at > 0 && self.bytes.get(at - 1..=at) == Some(b"\"\"")).then_some(at)
    }
}

/// A stored object. Its bytes are the response body: GET, LIST and all watchers share them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    pub(crate) revision: Revision,
    pub(crate) body: Body,
    pub(crate) revision_at: u32,
    pub(crate) relations: Arc<Relations>,
    pub(crate) deleting: bool,
    pub(crate) held: bool,
}

/// The labels and owners by which an object is selected. Several objects may share one instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Relations {
    pub(crate) labels: Labels,
    pub(crate) owners: Owners,
}

impl Object {
    /// Inserts the revision into the draft's bytes. `None` when `revision_at` is not inside an empty pair of quotes.
    #[must_use]
    pub fn new(draft: &Draft, revision: Revision) -> Option<Self> {
        let bytes = draft.at(revision)?;
        let Draft { revision_at, labels, deleting, owners, held, .. } = draft.clone();
        let relations = Arc::new(Relations { labels, owners });
        Some(Self { revision, body: Body::Whole(bytes), revision_at, relations, deleting, held })
    }

    /// Like [`Object::new`], for an event of this kind. Deduplicates the bytes, labels and owners through the pool.
    pub(crate) fn announced(draft: Draft, revision: Revision, kind: EventKind, pool: &Pool, key: &Key) -> Option<Self> {
        let (before, after) = draft.bytes.split_at(draft.place()?);
        let own = Body::in_line(kind, [before, revision.to_string().as_bytes(), after]);
        let body = pool.shared(key, &own.joined()).unwrap_or(own);
        let Draft { revision_at, labels, deleting, owners, held, .. } = draft;
        let relations = pool.relations(Relations { labels, owners });
        Some(Self { revision, body, revision_at, relations, deleting, held })
    }

    /// The same object with the revision of its deletion. A large one shares its chunks, so deleting needs no memory.
    pub(crate) fn farewell(&self, revision: Revision, pool: &Pool) -> Self {
        let old = self.bytes();
        let (before, after) = self.around_revision(&old);
        let own = Body::in_line(EventKind::Deleted, [before, revision.to_string().as_bytes(), after]);
        let body = pool.cut(&own.joined()).unwrap_or(own);
        Self { revision, body, relations: Arc::clone(&self.relations), ..*self }
    }

    /// The object without its revision, as a transaction carries it.
    #[must_use]
    pub fn draft(&self) -> Draft {
        let bytes = self.bytes();
        let (before, after) = self.around_revision(&bytes);
        let bytes = Bytes::from([before, after].concat());
        let Relations { labels, owners } = Relations::clone(&self.relations);
        Draft { bytes, revision_at: self.revision_at, labels, deleting: self.deleting, owners, held: self.held }
    }

    /// Whether the object equals the draft, apart from the revision.
    #[must_use]
    pub fn is_of(&self, draft: &Draft) -> bool {
        let bytes = self.text();
        let (before, after) = self.around_revision(&bytes);
        self.revision_at == draft.revision_at
            && self.deleting == draft.deleting
            && draft.bytes.len() == before.len() + after.len()
            && draft.bytes.starts_with(before)
            && draft.bytes.ends_with(after)
            && self.relations.labels == draft.labels
            && self.relations.owners == draft.owners
            && self.held == draft.held
    }

    /// The bytes before and after the revision's digits.
    fn around_revision<'a>(&self, bytes: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let at = usize::try_from(self.revision_at).expect("the constructors found the place in the bytes");
        let digits = self.revision.0.checked_ilog10().map_or(1, |log| log as usize + 1);
        (&bytes[..at], &bytes[at + digits..])
    }

    /// Revision of the last change: `metadata.resourceVersion`.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The JSON object, `resourceVersion` included. Copies nothing, except for a large or repeated object, which each
    /// call assembles from shared chunks. A caller that needs the bytes twice should keep them.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        self.body.joined()
    }

    /// Like [`Object::bytes`], but borrowed. Avoids the reference count, which costs a cache miss per object in a long
    /// list.
    #[must_use]
    pub fn text(&self) -> Cow<'_, [u8]> {
        self.body.start(usize::MAX)
    }

    /// Whether [`Object::bytes`] starts with this prefix.
    #[must_use]
    pub fn begins_with(&self, start: &[u8]) -> bool {
        self.body.start(start.len()).starts_with(start)
    }

    /// Whether [`Object::bytes`] contains a word that has no quotes. Does not assemble a repeated object.
    #[must_use]
    pub fn contains_word(&self, word: &str) -> bool {
        self.body.contains(word)
    }

    /// The length of [`Object::bytes`], without assembling them.
    #[must_use]
    pub fn size(&self) -> usize {
        self.body.len()
    }

    /// `metadata.labels`, sorted by key.
    #[must_use]
    pub fn labels(&self) -> &[(Box<str>, Box<str>)] {
        &self.relations.labels
    }

    /// The memory of its labels and owners, which are held beside the JSON.
    pub(crate) fn relations_memory(&self) -> u64 {
        relations_memory(&self.relations.labels, &self.relations.owners)
    }

    /// The value of one label.
    #[must_use]
    pub fn label(&self, key: &str) -> Option<&str> {
        let labels = self.labels();
        Some(&labels[labels.binary_search_by(|(own, _)| (**own).cmp(key)).ok()?].1)
    }

    /// Whether `metadata.deletionTimestamp` is set.
    #[must_use]
    pub fn deleting(&self) -> bool {
        self.deleting
    }

    /// The uids in `metadata.ownerReferences`, sorted and deduplicated. A uid that is longer than any object's is
    /// truncated.
    pub fn owners(&self) -> impl ExactSizeIterator<Item = &str> {
        self.relations.owners.iter().map(|uid| &**uid)
    }

    /// Whether the object waits for the garbage collector: it is being deleted and has the finalizer
    /// `foregroundDeletion` or `orphan`.
    #[must_use]
    pub fn awaits_collection(&self) -> bool {
        self.deleting && self.held
    }

    /// `metadata.uid`. Cheap when the uid directly precedes the revision, as in every object that the API server has
    /// encoded. Otherwise parses the whole object.
    #[must_use]
    pub fn uid(&self) -> Option<String> {
        let at = usize::try_from(self.revision_at).ok()?;
        let start = self.body.start(at);
        if let Some(head) = start.get(..at).and_then(|head| head.strip_suffix(BEHIND_UID))
            && let Some(quote) = head.iter().rposition(|byte| *byte == b'"')
            && head[..=quote].ends_with(BEFORE_UID)
            && !head[quote..].contains(&b'\\')
        {
            return std::str::from_utf8(&head[quote + 1..]).ok().map(str::to_owned);
        }
        let Identified { metadata } = serde_json::from_slice(&self.bytes()).ok()?;
        metadata.uid
    }

    /// Whether the object's first field is this `apiVersion`. That holds for an object with sorted fields, unless
    /// another field sorts first or [`take_over`] has marked the object. Cheap.
    #[must_use]
    pub fn begins_with_version(&self, version: &str) -> bool {
        begin_with_version(&self.body.start(BEFORE_VERSION.len() + version.len() + 1), version)
    }
}

/// See [`Object::relations_memory`].
pub(crate) fn relations_memory(labels: &[(Box<str>, Box<str>)], owners: &[Box<str>]) -> u64 {
    let labels = labels.iter().map(|(key, value)| LABEL_BYTES + key.len() + value.len());
    let owners = owners.iter().map(|uid| OWNER_BYTES + 2 * uid.len());
    labels.chain(owners).sum::<usize>() as u64
}

/// [`Object::begins_with_version`] for an object's bytes.
#[must_use]
pub fn begin_with_version(bytes: &[u8], version: &str) -> bool {
    let rest = bytes.strip_prefix(BEFORE_VERSION).and_then(|rest| rest.strip_prefix(version.as_bytes()));
    rest.is_some_and(|rest| rest.starts_with(b"\""))
}

/// Marks a stored object before a writer that does not know its CRD rewrites it: to start a deletion, to remove an
/// owner or to restore a backup.
///
/// A custom resource that starts with `apiVersion` and was written after its CRD counts as conforming to that CRD, and
/// is served as stored. An object that was only taken over gets a new revision, but its content may predate the CRD. So
/// this function moves `apiVersion` to the end, and readers convert the object to the current schema until a writer
/// that knows the CRD writes it. Objects that do not start with `apiVersion`, including all built-in kinds, stay
/// unchanged.
pub fn take_over(object: &mut Value) {
    let Some(fields) = object.as_object_mut() else { return };
    if fields.keys().next().is_some_and(|first| first == API_VERSION)
        && let Some(version) = fields.shift_remove(API_VERSION)
    {
        fields.insert(API_VERSION.to_owned(), version);
    }
}

/// The part of an object's JSON that identifies it.
#[derive(Deserialize)]
struct Identified {
    metadata: Identity,
}

/// The `metadata` of `Identified`.
#[derive(Deserialize)]
struct Identity {
    uid: Option<String>,
}

const API_VERSION: &str = "apiVersion";
/// The prefix of an object whose first field is `apiVersion`.
const BEFORE_VERSION: &[u8] = b"{\"apiVersion\":\"";
/// The bytes before the uid's value, when the uid is the last field before the revision.
const BEFORE_UID: &[u8] = b"\"uid\":\"";
/// The bytes between that uid's value and the revision's digits.
const BEHIND_UID: &[u8] = b"\",\"resourceVersion\":\"";

#[cfg(test)]
mod tests {
    use super::{Draft, Object, take_over};
    use crate::chunk::Pool;
    use crate::event_kind::EventKind;
    use bytes::Bytes;
    use hanse_base::id::Revision;

    fn draft() -> Draft {
        let bytes = Bytes::from_static(br#"{"metadata":{"name":"a","resourceVersion":""}}"#);
        let revision_at = u32::try_from(bytes.len() - 3).unwrap();
        Draft { bytes, revision_at, labels: Box::new([("a".into(), "b".into())]), ..Draft::default() }
    }

    #[test]
    fn an_object_carries_its_revision_and_gives_back_its_draft() {
        for revision in [0, 9, 10, 12345, u64::MAX] {
            let object = Object::new(&draft(), Revision(revision)).unwrap();
            let text = format!(r#"{{"metadata":{{"name":"a","resourceVersion":"{revision}"}}}}"#);
            assert_eq!(object.bytes(), text);
            assert_eq!(object.draft(), draft());
            assert!(object.is_of(&draft()));
        }
    }

    #[test]
    fn the_uid_is_found_wherever_it_stands_and_nothing_else_is_taken_for_it() {
        let cases = [
            (r#"{"metadata":{"name":"a","uid":"u-1"},"uid":"x"}"#, Some("u-1")),
            (r#"{"metadata":{"labels":{"a":"b"},"uid":"u-2"}}"#, Some("u-2")),
            (r#"{"spec":{"uid":"x"},"metadata":{"name":"a"}}"#, None),
            (r#"{"metadata":{"name":"\"uid\":\"x"}}"#, None),
            (r#"{"metadata":{"uid":"a\nb"}}"#, Some("a\nb")),
            (r#"{"metadata":{"uid":"a\"uid\":\"b"}}"#, Some("a\"uid\":\"b")),
            (r#"{"metadata":{"uid":7}}"#, None),
        ];
        for (text, uid) in cases {
            let draft = Draft::of(&serde_json::from_str(text).unwrap()).unwrap();
            let object = Object::new(&draft, Revision(12)).unwrap();
            assert_eq!(object.uid().as_deref(), uid, "{text}");
        }
    }

    #[test]
    fn an_object_tells_its_version_where_that_comes_first() {
        let begins = |text: &str| {
            let draft = Draft::of(&serde_json::from_str(text).unwrap()).unwrap();
            Object::new(&draft, Revision(12)).unwrap().begins_with_version("a.b/v1")
        };
        assert!(begins(r#"{"apiVersion":"a.b/v1","metadata":{}}"#));
        assert!(!begins(r#"{"apiVersion":"a.b/v1beta1","metadata":{}}"#));
        assert!(!begins(r#"{"alpha":1,"apiVersion":"a.b/v1","metadata":{}}"#));
        assert!(!begins(r#"{"metadata":{}}"#));
    }

    #[test]
    fn an_object_that_was_taken_over_does_not_begin_with_its_version_and_is_the_same_otherwise() {
        let taken = |text: &str| {
            let mut object = serde_json::from_str(text).unwrap();
            take_over(&mut object);
            object.to_string()
        };
        let marked = r#"{"kind":"B","metadata":{},"apiVersion":"a/v1"}"#;
        assert_eq!(taken(r#"{"apiVersion":"a/v1","kind":"B","metadata":{}}"#), marked);
        for same in [marked, r#"{"kind":"B","apiVersion":"v1"}"#, r#"{"metadata":{}}"#, "{}", "[7]"] {
            assert_eq!(taken(same), same);
        }
    }

    #[test]
    fn the_watch_line_and_the_object_share_their_bytes() {
        let object =
            Object::announced(draft(), Revision(7), EventKind::Added, &Pool::default(), &super::Key::lowest()).unwrap();
        let line = object.body.line(EventKind::Added);
        let bytes = object.bytes();
        let text = std::str::from_utf8(&bytes).unwrap();
        assert_eq!(line, format!("{{\"type\":\"ADDED\",\"object\":{text}}}\n"));
        assert_eq!(Some(bytes.as_ptr()), line.get(25..).map(<[u8]>::as_ptr));
        let gone = object.farewell(Revision(12), &Pool::default());
        let line = gone.body.line(EventKind::Deleted);
        assert_eq!(gone.revision(), Revision(12));
        assert!(line.starts_with(br#"{"type":"DELETED","object":{"metadata":{"name":"a","resourceVersion":"12"}}}"#));
    }

    #[test]
    fn a_draft_without_a_place_for_the_revision_makes_no_object() {
        for at in [0, 1, 3, 1000, u32::MAX] {
            assert!(Object::new(&Draft { revision_at: at, ..draft() }, Revision(1)).is_none(), "{at}");
        }
    }
}
