//! Renders objects in the shape that a client asks for: as stored, as a Table, or as metadata only. The output is JSON,
//! or protobuf encoded from JSON.
//!
//! Stored bytes are passed through without parsing wherever possible: the object in a table row is the stored object,
//! and metadata is sliced out of it. Only table cells need a parsed object. The shapes and messages are those of
//! k8s.io/apiserver/pkg/endpoints/handlers/response.go.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use hanse_base::id::Revision;
use hanse_schema::convert::{from_stored, is_converted};
use hanse_schema::kind::Kind;
use hanse_schema::protobuf::{self, ListEncoder};
use hanse_schema::table::{cells, column_definitions};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::absence::Absence;
use crate::stored_object::parsed;
use hanse_api_http::chunk::Chunk;
use hanse_api_http::derived::{DerivedCache, runs};
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::BODY_CHUNK_BYTES;
use hanse_api_http::memory;
use hanse_api_http::negotiate::{Format, MetaVersion, Shape};
use hanse_api_http::status::ApiError;

/// The part of the object that a table row includes (`includeObject=`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Include {
    /// Nothing.
    None,
    /// Its metadata. This is the default.
    Metadata,
    /// All of it.
    Object,
}

impl Include {
    /// Reads the query's value.
    ///
    /// # Errors
    /// [`ApiError::BadRequest`] in upstream's words.
    pub fn parse(text: Option<&str>) -> Result<Self, ApiError> {
        match text.unwrap_or_default() {
            "" | "Metadata" => Ok(Self::Metadata),
            "None" => Ok(Self::None),
            "Object" => Ok(Self::Object),
            other => Err(ApiError::BadRequest(format!(
                "Unable to convert to Table as requested: includeObject: Invalid value: {other:?}: must be 'Metadata', 'Object', 'None', or empty"
            ))),
        }
    }
}

/// The metadata of a list (`ListMeta`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListHead {
    /// Revision of the state that was listed.
    pub revision: Revision,
    /// The token for the next page; `None` on the last one.
    pub continue_token: Option<String>,
    /// The number of objects after this page, if known.
    pub remaining: Option<u64>,
}

impl ListHead {
    /// The list's `metadata`.
    #[must_use]
    pub(crate) fn to_json(&self) -> Value {
        let mut metadata = json!({"resourceVersion": self.revision.to_string()});
        if let Some(token) = &self.continue_token {
            metadata["continue"] = token.as_str().into();
        }
        if let Some(remaining) = self.remaining {
            metadata["remainingItemCount"] = remaining.into();
        }
        metadata
    }
}

/// Renders stored objects of one kind for one response or one watch. A watch keeps it, because only its first table has
/// column definitions.
#[derive(Debug)]
pub struct Shaper {
    kind: Arc<Kind>,
    shape: Shape,
    include: Include,
    now_ms: u64,
    columns_shown: bool,
    is_protobuf: bool,
    absence: Option<Box<Absence>>,
}

/// Version, shape, and whether it is protobuf.
pub type ShapedAs = (String, Shape, bool);

/// Minimum length of a list whose encoding is cached. Shorter lists would evict the runs of long ones.
const KEPT_ITEMS_MIN: usize = 100;

/// Counts a rendered part of a list against the request's memory.
fn reserved(rendered: Bytes) -> Result<Bytes, ApiError> {
    memory::reserve(rendered.len()).map(|()| rendered)
}

impl Shaper {
    /// A shaper for objects of a kind as they are stored. `include` matters for tables only.
    #[must_use]
    pub fn new(kind: Arc<Kind>, shape: Shape, include: Include) -> Self {
        Self { kind, shape, include, now_ms: 0, columns_shown: false, is_protobuf: false, absence: None }
    }

    /// Sets the current time, for the ages in a table.
    #[must_use]
    pub fn at(mut self, now_ms: u64) -> Self {
        self.now_ms = now_ms;
        self
    }

    /// Sets the format; the default is JSON. Tables have no protobuf encoding.
    #[must_use]
    pub fn written_as(mut self, format: Format) -> Self {
        self.is_protobuf = format == Format::Protobuf;
        self
    }

    /// Replaces the kind by the same one with or without its columns and schemas.
    pub fn set_kind(&mut self, kind: &Arc<Kind>) {
        self.kind = Arc::clone(kind);
    }

    /// Whether it needs the columns of a CRD.
    #[must_use]
    pub fn is_custom_table(&self) -> bool {
        matches!(self.shape, Shape::Table(_)) && self.kind.custom().is_some()
    }

    /// Notes which regions can be reached now. Tables of Workspaces and Shards mark the rows of all others.
    pub fn note_regions(&mut self, federation: &dyn Federation) {
        if matches!(self.shape, Shape::Table(_)) {
            self.absence = Absence::of(&self.kind, federation).map(Box::new);
        }
    }

    /// Whether stored bytes, and the lines of events, are passed on as they are.
    #[must_use]
    pub fn is_identity(&self) -> bool {
        self.shape == Shape::Whole && !is_converted(&self.kind) && !self.is_protobuf
    }

    /// Renders one object, as the response to a GET or a write.
    ///
    /// # Errors
    /// [`ApiError::NotAcceptable`] if the client asked for `PartialObjectMetadataList`.
    pub fn object(&self, stored: &Bytes) -> Result<Bytes, ApiError> {
        match self.shape {
            Shape::Whole if self.is_protobuf => Ok(protobuf::encode(&self.kind, &self.whole(stored)?)?.into()),
            Shape::PartialMetadata(_) if self.is_protobuf => Ok(protobuf::encode_partial(stored)?.into()),
            Shape::Whole => self.whole(stored),
            Shape::PartialMetadata(version) => partial(version, stored),
            Shape::PartialMetadataList(_) => Err(ApiError::NotAcceptable(format!(
                "you requested PartialObjectMetadataList, but the requested object is not a list ({})",
                self.kind.kind
            ))),
            Shape::Table(version) => self.one_row(version, stored, true),
        }
    }

    /// Renders the object of a watch event, bookmarks included. Only the first table has column definitions.
    ///
    /// # Errors
    /// As [`Shaper::object`]. Upstream also ends a watch that asked for an impossible shape.
    pub fn event(&mut self, stored: &Bytes, now_ms: u64) -> Result<Bytes, ApiError> {
        self.now_ms = now_ms;
        let Shape::Table(version) = self.shape else { return self.object(stored) };
        let columns = !std::mem::replace(&mut self.columns_shown, true);
        self.one_row(version, stored, columns)
    }

    /// Renders a list, as segments that together form one document.
    ///
    /// # Errors
    /// [`ApiError::NotAcceptable`] if the client asked for `PartialObjectMetadata`.
    pub fn list(&self, head: &ListHead, stored: Vec<Chunk>) -> Result<Vec<Chunk>, ApiError> {
        let metadata = head.to_json();
        if self.is_protobuf {
            return self.protobuf_list(&metadata, &stored);
        }
        let api_version = self.kind.api_version();
        let name = &self.kind.list_kind;
        let mut chunks = match self.shape {
            Shape::Whole => {
                let start =
                    format!(r#"{{"kind":"{name}","apiVersion":"{api_version}","metadata":{metadata},"items":["#);
                Chunks::new(start, self.is_identity())
            }
            Shape::PartialMetadataList(version) => {
                let version = version.api_version();
                let start = r#"{"kind":"PartialObjectMetadataList","apiVersion":""#;
                Chunks::new(format!(r#"{start}{version}","metadata":{metadata},"items":["#), false)
            }
            Shape::PartialMetadata(_) => {
                return Err(self.is_a_list());
            }
            Shape::Table(version) => Chunks::new(self.table_start(version, &metadata, true), false),
        };
        // Items of Kubernetes' built-in kinds omit `kind` and `apiVersion`, which the list implies.
        let repeated = protobuf::speaks(&self.kind)
            .then(|| format!(r#"{{"kind":"{}","apiVersion":"{api_version}","#, self.kind.kind));
        if chunks.shared {
            chunks.chunks.reserve(stored.len() + 2);
        }
        for object in stored {
            match self.shape {
                Shape::Whole if chunks.shared => chunks.whole(object, repeated.as_deref()),
                Shape::Whole => chunks.whole(reserved(self.whole(&object.bytes())?)?.into(), repeated.as_deref()),
                Shape::PartialMetadataList(version) => {
                    chunks.whole(reserved(partial(version, &object.bytes())?)?.into(), None);
                }
                Shape::Table(version) => chunks.whole(reserved(self.row(version, &object.bytes())?)?.into(), None),
                // Rejected above.
                Shape::PartialMetadata(_) => {}
            }
        }
        Ok(chunks.end())
    }

    /// The cache key of the output: shapers with equal keys render an object identically. `None` for tables, which show
    /// ages.
    pub fn form(&self) -> Option<ShapedAs> {
        (!matches!(self.shape, Shape::Table(_))).then(|| (self.kind.api_version(), self.shape, self.is_protobuf))
    }

    fn protobuf_list(&self, metadata: &Value, stored: &[Chunk]) -> Result<Vec<Chunk>, ApiError> {
        static KEPT: LazyLock<DerivedCache<ShapedAs, Bytes>> = LazyLock::new(|| DerivedCache::new(72 << 20));
        let encoder = match self.shape {
            Shape::PartialMetadata(_) => return Err(self.is_a_list()),
            Shape::PartialMetadataList(_) => ListEncoder::partial(),
            Shape::Whole | Shape::Table(_) => ListEncoder::of(&self.kind)?,
        };
        let encode = |run: &[Chunk]| -> Result<Bytes, ApiError> {
            let shown = run.iter().map(|object| self.whole(&object.bytes())).collect::<Result<Vec<_>, _>>()?;
            reserved(encoder.items(&shown)?.into_boxed_slice().into())
        };
        let chunks = match self.form() {
            Some(form) if stored.len() >= KEPT_ITEMS_MIN => {
                runs(stored).map(|run| KEPT.get(form.clone(), run, || encode(run))).collect::<Result<_, _>>()?
            }
            _ => runs(stored).map(encode).collect::<Result<Vec<_>, _>>()?,
        };
        let (head, end) = encoder.around(metadata.to_string().as_bytes(), chunks.iter().map(Bytes::len).sum())?;
        Ok([head.into()].into_iter().chain(chunks).chain([Bytes::from_static(end)]).map(Chunk::from).collect())
    }

    fn is_a_list(&self) -> ApiError {
        let name = &self.kind.list_kind;
        ApiError::NotAcceptable(format!(
            "you requested PartialObjectMetadata, but the requested object is a list ({name})"
        ))
    }

    /// The object in the representation in which its kind is served.
    fn whole(&self, stored: &Bytes) -> Result<Bytes, ApiError> {
        if !is_converted(&self.kind) {
            return Ok(stored.clone());
        }
        let shown = from_stored(&self.kind, parsed(stored)?);
        Ok(Bytes::from(shown.to_string()))
    }

    fn table_start(&self, version: MetaVersion, metadata: &Value, with_columns: bool) -> String {
        let columns = if with_columns { Value::Array(column_definitions(&self.kind)) } else { Value::Null };
        let version = version.api_version();
        let start = r#"{"kind":"Table","apiVersion":""#;
        format!(r#"{start}{version}","metadata":{metadata},"columnDefinitions":{columns},"rows":["#)
    }

    fn one_row(&self, version: MetaVersion, stored: &Bytes, with_columns: bool) -> Result<Bytes, ApiError> {
        let revision = head_of(stored)?.resource_version()?;
        let mut table = self.table_start(version, &json!({"resourceVersion": revision}), with_columns).into_bytes();
        table.extend_from_slice(&self.row(version, stored)?);
        table.extend_from_slice(b"]}");
        Ok(Bytes::from(table))
    }

    /// `{"cells":[..],"object":..}`
    fn row(&self, version: MetaVersion, stored: &Bytes) -> Result<Bytes, ApiError> {
        let object = parsed(stored)?;
        // The annotation that ends a watch's initial events must reach the client, regardless of `includeObject`.
        let mark = &object["metadata"]["annotations"][INITIAL_EVENTS_END];
        let include = if *mark == "true" && self.include == Include::None { Include::Metadata } else { self.include };
        let now_ms = i64::try_from(self.now_ms).unwrap_or(i64::MAX);
        let mut cells = cells(&self.kind, &object, now_ms);
        if let Some(absence) = &self.absence {
            absence.mark(&object, &mut cells);
        }
        let forwarded = match include {
            Include::None => Bytes::from_static(b"null"),
            Include::Metadata => partial(version, stored)?,
            Include::Object => self.whole(stored)?,
        };
        let cells = Value::Array(cells).to_string();
        Ok(Bytes::from([br#"{"cells":"#, cells.as_bytes(), br#","object":"#, &forwarded, b"}"].concat()))
    }
}

/// The annotation of the bookmark that ends a watch's initial events (KEP-3157).
pub const INITIAL_EVENTS_END: &str = "k8s.io/initial-events-end";

/// The part of a stored object that [`partial`] needs; the rest is skipped without a copy.
#[derive(Deserialize)]
struct PartialObject<'a> {
    #[serde(borrow)]
    metadata: &'a RawValue,
}

impl PartialObject<'_> {
    fn resource_version(&self) -> Result<String, ApiError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Metadata<'a> {
            #[serde(borrow, default)]
            resource_version: Cow<'a, str>,
        }
        serde_json::from_str(self.metadata.get())
            .map(|metadata: Metadata<'_>| metadata.resource_version.into_owned())
            .map_err(broken)
    }
}

fn head_of(stored: &[u8]) -> Result<PartialObject<'_>, ApiError> {
    serde_json::from_slice(stored).map_err(broken)
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
fn broken(error: serde_json::Error) -> ApiError {
    ApiError::Internal(format!("a stored object cannot be read: {error}"))
}

/// The object's metadata as a `PartialObjectMetadata`.
fn partial(version: MetaVersion, stored: &[u8]) -> Result<Bytes, ApiError> {
    let metadata = head_of(stored)?.metadata.get();
    let version = version.api_version();
    let start = r#"{"kind":"PartialObjectMetadata","apiVersion":""#;
    Ok(Bytes::from([start, version, r#"","metadata":"#, metadata, "}"].concat()))
}

/// A list under construction. Unchanged items stay shared segments; otherwise items are copied into chunks.
struct Chunks {
    chunks: Vec<Chunk>,
    chunk: Vec<u8>,
    shared: bool,
    items: bool,
}

impl Chunks {
    fn new(start: String, shared: bool) -> Self {
        Self { chunks: Vec::new(), chunk: start.into_bytes(), shared, items: false }
    }

    /// Adds an object, omitting the leading fields in `start`.
    fn whole(&mut self, object: Chunk, start: Option<&str>) {
        let item = object.into_item(!std::mem::replace(&mut self.items, true), start);
        if self.shared {
            self.cut();
            self.chunks.push(item);
        } else {
            item.write(&mut self.chunk);
            if self.chunk.len() >= BODY_CHUNK_BYTES {
                self.cut();
            }
        }
    }

    fn cut(&mut self) {
        if !self.chunk.is_empty() {
            self.chunks.push(Bytes::from(std::mem::take(&mut self.chunk)).into());
        }
    }

    fn end(mut self) -> Vec<Chunk> {
        self.chunk.extend_from_slice(b"]}");
        self.cut();
        self.chunks
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use hanse_base::id::Revision;
    use hanse_schema::kind::Kind;
    use hanse_schema::kinds::by_plural;
    use serde_json::{Value, json};

    use super::{Include, ListEncoder, ListHead, Shaper};
    use hanse_api_http::negotiate::{Format, MetaVersion, Shape};

    const V1: MetaVersion = MetaVersion::V1;

    fn config_maps() -> Arc<Kind> {
        Arc::clone(by_plural("", "v1", "configmaps").unwrap())
    }

    fn stored(name: &str, revision: u64) -> Bytes {
        let object = json!({
            "kind": "ConfigMap", "apiVersion": "v1",
            "metadata": {"name": name, "resourceVersion": revision.to_string(), "creationTimestamp": "1970-01-01T00:00:00Z"},
            "data": {"a": "1", "b": "2"},
        });
        Bytes::from(object.to_string())
    }

    fn json(bytes: &[u8]) -> Value {
        serde_json::from_slice(bytes).unwrap()
    }

    fn list(shape: Shape, include: Include, objects: &[Bytes]) -> Value {
        let head = ListHead { revision: Revision(9), continue_token: Some("t".into()), remaining: Some(3) };
        json(&chunks(&Shaper::new(config_maps(), shape, include).at(120_000), &head, objects).concat())
    }

    fn chunks(shaper: &Shaper, head: &ListHead, objects: &[Bytes]) -> Vec<Bytes> {
        let chunks = shaper.list(head, objects.iter().map(|object| object.clone().into()).collect()).unwrap();
        chunks.iter().map(super::Chunk::bytes).collect()
    }

    #[test]
    fn a_list_in_protobuf_is_encoded_again_only_around_what_has_changed() {
        let head = ListHead { revision: Revision(9), continue_token: None, remaining: None };
        let (kind, mut objects) = (config_maps(), (0..2_000).map(|number| stored("a", number)).collect::<Vec<_>>());
        for (shape, encoder) in
            [(Shape::Whole, ListEncoder::of(&kind).unwrap()), (Shape::PartialMetadataList(V1), ListEncoder::partial())]
        {
            let shaper = Shaper::new(config_maps(), shape, Include::None).written_as(Format::Protobuf);
            let before = chunks(&shaper, &head, &objects);
            objects.insert(700, stored("b", 1));
            let after = chunks(&shaper, &head, &objects);
            let items = encoder.items(&objects).unwrap();
            let (start, end) = encoder.around(br#"{"resourceVersion":"9"}"#, items.len()).unwrap();
            assert!(after.concat() == [&start, &items, end].concat());
            let new = after.iter().filter(|run| before.iter().all(|old| old.as_ptr() != run.as_ptr()));
            assert!(new.count() < after.len() / 2);
        }
    }

    #[test]
    fn a_list_is_the_stored_objects() {
        let objects = [stored("a", 5), stored("b", 6)];
        let metadata = json!({"resourceVersion": "9", "continue": "t", "remainingItemCount": 3});
        let items = objects
            .each_ref()
            .map(|object| json!({"metadata": json(object)["metadata"], "data": json(object)["data"]}));
        let expected = json!({"kind": "ConfigMapList", "apiVersion": "v1", "metadata": metadata, "items": items});
        assert_eq!(list(Shape::Whole, Include::Metadata, &objects), expected);
        assert_eq!(list(Shape::Whole, Include::Metadata, &[])["items"], json!([]));
        let head = ListHead { revision: Revision(9), continue_token: None, remaining: None };
        let shaper = Shaper::new(config_maps(), Shape::Whole, Include::Metadata);
        let chunks = shaper.list(&head, objects.clone().map(Into::into).to_vec()).unwrap();
        // Not a copy: the same bytes in memory.
        assert!(shaper.is_identity() && objects[0].as_ptr().addr() == chunks[1].address().0);
    }

    #[test]
    fn a_list_of_metadata_has_nothing_else() {
        let listed = list(Shape::PartialMetadataList(V1), Include::Metadata, &[stored("a", 5)]);
        assert_eq!(
            (&listed["kind"], &listed["apiVersion"]),
            (&json!("PartialObjectMetadataList"), &json!("meta.k8s.io/v1"))
        );
        let item = &listed["items"][0];
        assert_eq!((&item["kind"], &item["apiVersion"]), (&json!("PartialObjectMetadata"), &json!("meta.k8s.io/v1")));
        assert_eq!(item["metadata"], json(&stored("a", 5))["metadata"]);
        assert!(item.get("data").is_none());
    }

    #[test]
    fn a_table_has_columns_and_cells_and_what_is_included() {
        let object = stored("a", 5);
        let metadata = json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": json(&object)["metadata"]});
        for (include, forwarded) in
            [(Include::None, Value::Null), (Include::Metadata, metadata), (Include::Object, json(&object))]
        {
            let table = list(Shape::Table(V1), include, &[object.clone(), stored("b", 6)]);
            assert_eq!((&table["kind"], &table["apiVersion"]), (&json!("Table"), &json!("meta.k8s.io/v1")));
            assert_eq!(table["metadata"], json!({"resourceVersion": "9", "continue": "t", "remainingItemCount": 3}));
            assert_eq!(table["columnDefinitions"][0]["name"], "Name");
            assert_eq!(table["columnDefinitions"][0]["format"], "name");
            assert_eq!(table["rows"][0]["cells"][0], "a");
            assert_eq!(
                table["rows"][0]["cells"].as_array().unwrap().len(),
                table["columnDefinitions"].as_array().unwrap().len()
            );
            assert_eq!(table["rows"][0]["object"], forwarded);
            assert_eq!(table["rows"].as_array().unwrap().len(), 2);
        }
        let beta = list(Shape::Table(MetaVersion::V1beta1), Include::Metadata, &[object]);
        assert_eq!(beta["apiVersion"], "meta.k8s.io/v1beta1");
        assert_eq!(beta["rows"][0]["object"]["apiVersion"], "meta.k8s.io/v1beta1");
    }

    #[test]
    fn a_watch_shows_the_columns_once() {
        let mut shaper = Shaper::new(config_maps(), Shape::Table(V1), Include::Metadata);
        let first = json(&shaper.event(&stored("a", 5), 120_000).unwrap());
        let second = json(&shaper.event(&stored("a", 6), 120_000).unwrap());
        assert!(first["columnDefinitions"].is_array() && second["columnDefinitions"].is_null());
        assert_eq!(
            (&first["metadata"]["resourceVersion"], &second["metadata"]["resourceVersion"]),
            (&json!("5"), &json!("6"))
        );
        // A GET is a table of its own each time.
        let shaper = Shaper::new(config_maps(), Shape::Table(V1), Include::Metadata);
        assert!(json(&shaper.object(&stored("a", 5)).unwrap())["columnDefinitions"].is_array());
    }

    #[test]
    fn the_end_of_the_initial_events_is_seen_in_every_table() {
        let bookmark = json!({"kind": "ConfigMap", "apiVersion": "v1",
            "metadata": {"resourceVersion": "7", "creationTimestamp": null, "annotations": {"k8s.io/initial-events-end": "true"}}});
        let mut shaper = Shaper::new(config_maps(), Shape::Table(V1), Include::None);
        let table = json(&shaper.event(&Bytes::from(bookmark.to_string()), 0).unwrap());
        assert_eq!(table["metadata"]["resourceVersion"], "7");
        assert_eq!(table["rows"][0]["object"]["metadata"]["annotations"]["k8s.io/initial-events-end"], "true");
    }

    #[test]
    fn a_shape_that_cannot_be_is_refused() {
        let partial = Shaper::new(config_maps(), Shape::PartialMetadata(V1), Include::Metadata);
        let head = ListHead { revision: Revision(9), continue_token: None, remaining: None };
        let failure = partial.list(&head, Vec::new()).err().unwrap();
        assert_eq!(
            (failure.code(), failure.message()),
            (406, "you requested PartialObjectMetadata, but the requested object is a list (ConfigMapList)".into())
        );
        let partial = Shaper::new(config_maps(), Shape::PartialMetadataList(V1), Include::Metadata);
        assert_eq!(partial.object(&stored("a", 5)).unwrap_err().code(), 406);
        assert_eq!(Include::parse(Some("")), Ok(Include::Metadata));
        assert_eq!(
            Include::parse(Some("All")).unwrap_err().message(),
            r#"Unable to convert to Table as requested: includeObject: Invalid value: "All": must be 'Metadata', 'Object', 'None', or empty"#
        );
    }

    #[test]
    fn events_are_shown_in_the_form_that_was_asked_for() {
        let event = json!({"kind": "Event", "apiVersion": "v1", "metadata": {"name": "e", "namespace": "n", "resourceVersion": "5"},
            "involvedObject": {"kind": "Pod", "name": "p"}, "reason": "Why", "message": "text", "type": "Normal"});
        let kind = Arc::clone(by_plural("events.k8s.io", "v1", "events").unwrap());
        let shaper = Shaper::new(kind, Shape::Whole, Include::Metadata);
        let shown = json(&shaper.object(&Bytes::from(event.to_string())).unwrap());
        assert!(!shaper.is_identity());
        assert_eq!((&shown["apiVersion"], &shown["regarding"]["name"]), (&json!("events.k8s.io/v1"), &json!("p")));
    }
}
