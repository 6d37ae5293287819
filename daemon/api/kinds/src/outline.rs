//! What discovery and OpenAPI keep of a CRD: its kinds without their schemas.
//!
//! A compiled schema takes up to ten times its JSON, and a catalogue describes all CRDs of a logical cluster at once. So
//! it holds no schema. The request that builds an OpenAPI document reads them from the stored CRDs.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use hanse_api_http::memory::tree_bytes;
use hanse_schema::crd::compile::Crd;
use hanse_schema::crd::status;
use hanse_schema::kind::{Custom, Kind, SchemaText, Shape, Text, Verb};
use hanse_store::object::Object;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::openapi::CustomKind;
use crate::stored_object::parsed;

pub(crate) type ContentDigest = [u8; 32];

/// The memory of an outlined kind, and its growth with each byte of its names and paths.
const KIND_BYTES: usize = 2_048;
const BYTES_PER_BYTE: usize = 16;

/// The fields of a stored CRD that determine its served kinds.
#[derive(Deserialize)]
pub(crate) struct StoredCrd<'a> {
    #[serde(borrow)]
    pub(crate) spec: &'a RawValue,
    status: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec<'a> {
    #[serde(default)]
    group: Value,
    #[serde(default)]
    names: Value,
    #[serde(default)]
    scope: Value,
    #[serde(default)]
    bound_as: Value,
    #[serde(default)]
    cached: Value,
    #[serde(borrow)]
    versions: Vec<Version<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version<'a> {
    name: String,
    #[serde(default)]
    served: Value,
    #[serde(default)]
    storage: Value,
    #[serde(default)]
    subresources: Value,
    #[serde(default)]
    selectable_fields: Value,
    #[serde(borrow)]
    schema: &'a RawValue,
}

impl<'a> StoredCrd<'a> {
    /// Reads a stored CRD; `None` if it is not established.
    pub(crate) fn established(stored: &'a [u8]) -> Option<Self> {
        let crd: Self = serde_json::from_slice(stored).ok()?;
        status::is_true(&json!({"status": crd.status}), status::ESTABLISHED).then_some(crd)
    }

    /// The accepted names. If they are an object, they replace those of the spec.
    pub(crate) fn names(&self) -> &Value {
        &self.status["acceptedNames"]
    }

    pub(crate) fn digest(&self) -> ContentDigest {
        Sha256::new_with_prefix(self.spec.get()).chain_update(self.names().to_string()).finalize().into()
    }

    /// Reads the spec without parsing its schemas.
    pub(crate) fn skimmed(&self) -> Option<Skimmed> {
        let spec: Spec<'_> = serde_json::from_str(self.spec.get()).ok()?;
        let names = if self.names().is_object() { self.names() } else { &spec.names };
        let names_bytes = names.to_string().len();
        let (mut versions, mut sizes, mut bytes) = (Vec::new(), HashMap::new(), 0);
        for Version { name, served, storage, subresources, selectable_fields, schema } in spec.versions {
            let version = json!({
                "name": name, "served": served, "storage": storage, "subresources": subresources,
                "selectableFields": selectable_fields, "schema": {"openAPIV3Schema": {}},
            });
            bytes += KIND_BYTES + BYTES_PER_BYTE * (names_bytes + version.to_string().len());
            versions.push(version);
            let schema = schema.get().as_bytes();
            sizes.insert(name, SchemaSize { text_bytes: schema.len(), tree_bytes: tree_bytes(schema) });
        }
        let spec = json!({
            "group": spec.group, "names": names, "scope": spec.scope, "boundAs": spec.bound_as, "versions": versions,
            "cached": spec.cached,
        });
        Some(Skimmed { spec, sizes, bytes })
    }
}

/// The size of a version's schema, as JSON and as a tree of values.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SchemaSize {
    pub(crate) text_bytes: usize,
    pub(crate) tree_bytes: usize,
}

/// The spec of a CRD, with empty schemas.
pub(crate) struct Skimmed {
    spec: Value,
    /// By version.
    sizes: HashMap<String, SchemaSize>,
    /// An estimate of the memory of its outline.
    pub(crate) bytes: usize,
}

impl Skimmed {
    pub(crate) fn outline(&self, digest: ContentDigest) -> Outline {
        let Ok(crd) = Crd::compile(&self.spec) else { return Outline { digest, kinds: Vec::new() } };
        let texts = |texts: &[String]| texts.iter().cloned().map(Text::Owned).collect::<Vec<_>>();
        let kinds = crd.kinds().into_iter().map(|kind| {
            let size = self.sizes.get(&*kind.version).copied().unwrap_or_default();
            let (short_names, categories) = (texts(&crd.names.short_names), texts(&crd.names.categories));
            let kind = Arc::new(Kind { short_names, categories, ..Arc::unwrap_or_clone(kind) });
            CustomKind { kind, digest, size }
        });
        Outline { digest, kinds: kinds.collect() }
    }
}

/// The served kinds of a CRD, shared by content. Their schemas are empty, so they cannot serve objects.
pub(crate) struct Outline {
    pub(crate) digest: ContentDigest,
    pub(crate) kinds: Vec<CustomKind>,
}

impl Outline {
    /// The kinds without the verb `create`.
    pub(crate) fn closed(&self) -> impl Iterator<Item = CustomKind> {
        const VERBS: &[Verb] =
            &[Verb::Delete, Verb::DeleteCollection, Verb::Get, Verb::List, Verb::Patch, Verb::Update, Verb::Watch];
        self.kinds.iter().map(|own| {
            let verbs = if own.kind.is_cached() { own.kind.verbs } else { VERBS };
            CustomKind { kind: Arc::new(Kind { verbs, ..Kind::clone(&own.kind) }), ..*own }
        })
    }
}

/// The stored CRDs of a catalogue, by their digests. Only requests hold them, so that no cache keeps a deleted CRD.
#[derive(Clone, Default)]
pub struct Schemas(pub(crate) Arc<HashMap<ContentDigest, Arc<Object>>>);

impl fmt::Debug for Schemas {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} CRDs", self.0.len())
    }
}

impl Schemas {
    /// The kind with the text of its schema; `None` for a kind of none of these CRDs.
    pub(crate) fn described(&self, CustomKind { kind, digest, .. }: &CustomKind) -> Option<Arc<Kind>> {
        let (custom, stored) = (kind.custom()?, self.0.get(digest)?.text());
        let spec: Spec<'_> = serde_json::from_str(StoredCrd::established(&stored)?.spec.get()).ok()?;
        let version = spec.versions.iter().find(|version| version.name == *kind.version)?;
        let custom = Custom {
            schema: Arc::clone(&custom.schema),
            document: SchemaText::of(&parsed(version.schema.get().as_bytes()).ok()?["openAPIV3Schema"]),
            storage_version: custom.storage_version.clone(),
            versions: Arc::clone(&custom.versions),
            conversion: None,
            rules: Arc::clone(&custom.rules),
            bound_as: custom.bound_as.clone(),
            patch_strategies: Arc::clone(&custom.patch_strategies),
        };
        Some(Arc::new(Kind { shape: Shape::Structural(Arc::new(custom)), ..Kind::clone(kind) }))
    }
}
