//! Kubernetes' protobuf encoding of built-in kinds. Decoding yields the same canonical objects as JSON, and encoding
//! starts from the stored JSON.
//!
//! client-go's typed clients send protobuf by default and do not fall back to JSON. A body is four magic bytes and a
//! `runtime.Unknown`, which holds the kind, the API version and the message itself (k8s.io/apimachinery,
//! `serializer/protobuf`). The descriptors provide the fields and their numbers. Error messages are those of upstream's
//! generated decoders.
//!
//! As upstream, unknown field numbers are skipped silently, even under `Strict`.

mod encode;
mod message;
mod wire;
mod workloads;
mod writer;

use serde_json::{Map, Value};

use crate::decode::{DecodeError, Identity, in_version, unrecognized};
use crate::field::TypeDescriptor;
use crate::json::Malformed;
use crate::kind::Kind;
use crate::types::meta::LIST_META;
use crate::types::meta::partial::{PARTIAL_OBJECT_METADATA, PARTIAL_OBJECT_METADATA_LIST};
use message::Slots;
use wire::{Reader, Wire, WireError};
use writer::Writer;

/// The media type of such bodies.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";
/// The media type of a watch whose frames are made by [`watch_frame`].
pub const WATCH_MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf;stream=watch";
/// Group and version of partial objects.
pub const PARTIAL_API_VERSION: &str = "meta.k8s.io/v1";

/// Whether the kind has a protobuf encoding. Kinds that are defined by a CustomResourceDefinition have none.
#[must_use]
pub fn speaks(kind: &Kind) -> bool {
    kind.descriptor().is_some_and(|descriptor| descriptor.fields.iter().any(|field| !field.wire.is_empty()))
}

/// Decodes an object that was sent to an endpoint of this kind. The result equals that of
/// [`crate::decode::object::decode`] for the same object in JSON.
///
/// # Errors
/// The body is malformed or is of another kind or version, or the kind has no protobuf encoding.
pub fn decode(kind: &Kind, body: &[u8]) -> Result<Value, DecodeError> {
    let envelope = Envelope::read(body).map_err(|error| refused(&kind.kind, body, &error))?;
    let Some(descriptor) = kind.descriptor() else {
        return Err(DecodeError::Malformed(format!("{} has no protobuf form", kind.kind)));
    };
    let mut slots = Slots::new(descriptor);
    slots.fill("kind", envelope.kind);
    slots.fill("apiVersion", envelope.api_version);
    let identity = Identity::of(kind, descriptor, slots.values_mut());
    // Check the kind first: a message of another kind would be misread.
    identity.agree(kind)?;
    slots.merge(envelope.raw).map_err(|error| DecodeError::Malformed(format!("{}: {error}", identity.prefix(kind))))?;
    Ok(Value::Object(slots.build()))
}

/// Decodes an object of a type that is not a served kind, such as `DeleteOptions`, like [`crate::decode::decode_type`]
/// for JSON. Accepts `kind` and `apiVersion` of any group. An empty body is an empty object.
///
/// # Errors
/// The body is malformed.
pub fn decode_type(descriptor: &'static TypeDescriptor, body: &[u8]) -> Result<Value, DecodeError> {
    if body.is_empty() {
        return Ok(Value::Object(Map::new()));
    }
    let envelope = Envelope::read(body).map_err(|error| refused(descriptor.name, body, &error))?;
    let mut slots = Slots::new(descriptor);
    slots.merge(envelope.raw).map_err(|error| {
        let sent = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let kind = sent(&envelope.kind).unwrap_or_else(|| descriptor.name.to_owned());
        let version = sent(&envelope.api_version).unwrap_or_else(|| "v1".to_owned());
        DecodeError::Malformed(format!("{}: {error}", in_version(&kind, &version, descriptor.name)))
    })?;
    slots.fill("kind", envelope.kind);
    slots.fill("apiVersion", envelope.api_version);
    Ok(Value::Object(slots.build()))
}

/// Decodes an object of one of Kubernetes' workload kinds, given as API version and kind. `None` for any other kind.
///
/// # Errors
/// The body is malformed, or of another kind.
pub fn decode_workload((api_version, kind): (&str, &str), body: &[u8]) -> Result<Option<Value>, DecodeError> {
    let Some(descriptor) = workloads::descriptor(kind) else { return Ok(None) };
    let envelope = Envelope::read(body).map_err(|error| refused(kind, body, &error))?;
    if envelope.kind.as_deref() != Some(kind) || envelope.api_version.as_deref() != Some(api_version) {
        return Err(DecodeError::Malformed(format!("the body is no {kind} of {api_version}")));
    }

    let mut slots = Slots::new(descriptor);
    slots.merge(envelope.raw).map_err(|error| DecodeError::Malformed(format!("{kind}: {error}")))?;
    let mut object = Map::from_iter([("apiVersion".to_owned(), api_version.into()), ("kind".to_owned(), kind.into())]);
    object.extend(slots.build());
    Ok(Some(object.into()))
}

/// The reason that an object cannot be encoded. Stored objects are in canonical form, so they never cause `Content`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unencodable {
    /// The kind has no protobuf encoding; check [`speaks`] first.
    #[error("the kind has no protobuf form")]
    Kind,
    /// The text is not the canonical JSON of such an object.
    #[error("the text is no object of the kind in canonical form")]
    Content,
}

impl From<Malformed> for Unencodable {
    fn from(_: Malformed) -> Self {
        Self::Content
    }
}

/// Encodes an object of this kind, given as JSON in the served version.
///
/// # Errors
/// The kind has no protobuf encoding, or the JSON is not in canonical form.
pub fn encode(kind: &Kind, json: &[u8]) -> Result<Vec<u8>, Unencodable> {
    if !speaks(kind) {
        return Err(Unencodable::Kind);
    }
    let descriptor = kind.descriptor().ok_or(Unencodable::Kind)?;
    encode_type(descriptor, (&kind.api_version(), &kind.kind), json)
}

/// Encodes an object of a type that is not a served kind, such as `Status`, with this `apiVersion` and `kind`.
///
/// # Errors
/// The JSON is not in canonical form.
pub fn encode_type(
    descriptor: &TypeDescriptor,
    (api_version, kind): (&str, &str),
    json: &[u8],
) -> Result<Vec<u8>, Unencodable> {
    let mut out = envelope((api_version, kind), json.len());
    let open = out.open(2);
    encode::message(descriptor, text(json)?, &mut out)?;
    out.close(open);
    out.raw(ENVELOPE_END);
    Ok(out.into_bytes())
}

/// Encodes lists in chunks, so that later lists can reuse encoded items.
pub struct ListEncoder<'a> {
    api_version: String,
    kind: &'a str,
    item: &'a TypeDescriptor,
}

impl<'a> ListEncoder<'a> {
    /// An encoder for objects of this kind, given as JSON in the served version.
    ///
    /// # Errors
    /// The kind has no protobuf encoding.
    pub fn of(kind: &'a Kind) -> Result<Self, Unencodable> {
        let item = kind.descriptor().filter(|_| speaks(kind)).ok_or(Unencodable::Kind)?;
        Ok(Self { api_version: kind.api_version(), kind: &kind.list_kind, item })
    }

    /// For the metadata of any objects, as a `PartialObjectMetadataList`.
    #[must_use]
    pub fn partial() -> Self {
        Self {
            api_version: PARTIAL_API_VERSION.to_owned(),
            kind: PARTIAL_OBJECT_METADATA_LIST.name,
            item: &PARTIAL_OBJECT_METADATA,
        }
    }

    /// Encodes a chunk of items.
    ///
    /// # Errors
    /// An item is not in canonical form.
    pub fn items(&self, items: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, Unencodable> {
        let mut out = Writer::with_capacity(items.iter().map(|item| item.as_ref().len()).sum());
        for item in items {
            let open = out.open(2);
            encode::message(self.item, text(item.as_ref())?, &mut out)?;
            out.close(open);
        }
        Ok(out.into_bytes())
    }

    /// The bytes before and after `item_bytes` bytes of list items. `metadata` is the list's metadata in JSON.
    ///
    /// # Errors
    /// See [`Unencodable`].
    pub fn around(&self, metadata: &[u8], item_bytes: usize) -> Result<(Vec<u8>, &'static [u8]), Unencodable> {
        let mut out = envelope((&self.api_version, self.kind), metadata.len());
        let (list, head) = (out.open(2), out.open(1));
        encode::message(&LIST_META, text(metadata)?, &mut out)?;
        out.close(head);
        out.close_before(list, item_bytes);
        Ok((out.into_bytes(), ENVELOPE_END))
    }
}

/// Encodes the metadata of any object, given as JSON, as a `PartialObjectMetadata`. This also works for custom
/// resources.
///
/// # Errors
/// The JSON is not in canonical form.
pub fn encode_partial(json: &[u8]) -> Result<Vec<u8>, Unencodable> {
    encode_type(&PARTIAL_OBJECT_METADATA, (PARTIAL_API_VERSION, PARTIAL_OBJECT_METADATA.name), json)
}

/// Builds a watch frame: a four-byte big-endian length, then a `WatchEvent {type = 1, object = {raw = 1}}` without its
/// own envelope. `object` is the output of one of the encode functions.
#[must_use]
pub fn watch_frame(event_type: &str, object: &[u8]) -> Vec<u8> {
    let mut event = Writer::with_capacity(object.len() + ENVELOPE_BYTES);
    event.piece(1, event_type.as_bytes());
    let open = event.open(2);
    event.piece(1, object);
    event.close(open);
    let event = event.into_bytes();
    // An object is far smaller than the 4 GiB that the length can express.
    let length = u32::try_from(event.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &event].concat()
}

/// The magic bytes, and `runtime.Unknown` up to its message.
fn envelope((api_version, kind): (&str, &str), bytes: usize) -> Writer {
    let mut out = Writer::with_capacity(bytes + ENVELOPE_BYTES);
    out.raw(MAGIC);
    let open = out.open(1);
    out.piece(1, api_version.as_bytes());
    out.piece(2, kind.as_bytes());
    out.close(open);
    out
}

/// Fields 3 and 4, empty: no content encoding, and the content type is known.
const ENVELOPE_END: &[u8] = &[0x1a, 0, 0x22, 0];

fn text(json: &[u8]) -> Result<&str, Unencodable> {
    std::str::from_utf8(json).or(Err(Unencodable::Content))
}

fn refused(kind: &str, body: &[u8], error: &WireError) -> DecodeError {
    DecodeError::Malformed(unrecognized(kind, body, &error.to_string()))
}

/// `runtime.Unknown`. Its `contentEncoding` and `contentType` are not looked at, as upstream does not either.
#[derive(Default)]
struct Envelope<'a> {
    kind: Option<String>,
    api_version: Option<String>,
    raw: &'a [u8],
}

impl<'a> Envelope<'a> {
    fn read(body: &'a [u8]) -> Result<Self, WireError> {
        let message = match body.strip_prefix(MAGIC) {
            None if body.is_empty() => return Err(WireError::EmptyData),
            None => return Err(WireError::NoMagic),
            Some([]) => return Err(WireError::EmptyBody),
            Some(message) => message,
        };
        let mut envelope = Self::default();
        let mut reader = Reader::new("Unknown", message);
        while let Some((number, wire)) = reader.next()? {
            match number {
                1 => envelope.type_meta(wire.bytes("TypeMeta")?)?,
                2 => envelope.raw = wire.bytes("Raw")?,
                _ => {}
            }
        }
        Ok(envelope)
    }

    fn type_meta(&mut self, bytes: &[u8]) -> Result<(), WireError> {
        let mut reader = Reader::new("TypeMeta", bytes);
        let text = |wire: Wire<'_>, name| wire.bytes(name).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        while let Some((number, wire)) = reader.next()? {
            match number {
                1 => self.api_version = Some(text(wire, "APIVersion")?),
                2 => self.kind = Some(text(wire, "Kind")?),
                _ => {}
            }
        }
        Ok(())
    }
}

/// The first bytes of every body.
const MAGIC: &[u8] = b"k8s\0";
/// Capacity reserved for the envelope around a message.
const ENVELOPE_BYTES: usize = 256;

#[cfg(test)]
mod protobuf_test;
