//! The kinds of one group and version, and their document.

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_schema::kind::Kind;
use hanse_schema::kinds::KINDS;
use hanse_schema::openapi::{self, group_versions, v2::Share};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Encoding, StaticDocuments, book, cached, hex};
use crate::document::Document;
use crate::openapi::CustomKind;
use crate::outline::{SchemaSize, Schemas};
use hanse_api_http::status::ApiError;
use hanse_api_http::version::{KUBERNETES_MAJOR, KUBERNETES_MINOR};

/// One group and version.
#[derive(Debug)]
pub(super) struct GroupVersion {
    /// Built-in kinds have a digest of zeros.
    kinds: Vec<CustomKind>,
    /// The hash in the document's URL. Changes whenever the document changes.
    pub(super) hash: String,
    source: Source,
}

/// The source of the document.
#[derive(Debug)]
enum Source {
    /// Built once and kept permanently.
    Kept(Box<StaticDocuments>),
    /// Cached, and rebuilt after eviction.
    DocumentCache,
    /// The fixed document of an endpoint without kinds.
    Outline(Value),
}

/// The group versions of the built-in kinds, by path.
pub(super) fn built_in() -> BTreeMap<String, Arc<GroupVersion>> {
    let chapters = group_versions(KINDS.iter()).into_iter().map(|(group, version)| {
        let kinds = KINDS.iter().filter(|kind| kind.group == group && kind.version == version);
        let kinds = kinds
            .map(|kind| CustomKind { kind: Arc::clone(kind), digest: [0; 32], size: SchemaSize::default() })
            .collect();
        let path = openapi::path(group, version);
        let hash = hex(&Sha256::digest(format!("{BUILT_IN_DIGEST} {path}")));
        (path, Arc::new(GroupVersion { kinds, hash, source: Source::Kept(Box::default()) }))
    });
    let mut chapters = chapters.collect();
    add_outlines(&mut chapters);
    chapters
}

/// Adds the documents of `/version` and of the discovery endpoints above these group versions.
pub(super) fn add_outlines(chapters: &mut BTreeMap<String, Arc<GroupVersion>>) {
    let groups = chapters.keys().filter_map(|path| Some(path.rsplit_once('/')?.0));
    let pages: Vec<String> = groups.chain(["api", "apis", "version"]).map(str::to_owned).collect();
    for page in pages {
        chapters.entry(page).or_insert_with_key(|page| Arc::new(GroupVersion::outline(page)));
    }
}

/// Groups kinds by the path of their group version.
pub(super) fn by_path(kinds: &[CustomKind]) -> BTreeMap<String, Vec<&CustomKind>> {
    let mut paths: BTreeMap<String, Vec<&CustomKind>> = BTreeMap::new();
    for defined in kinds {
        let path = openapi::path(&defined.kind.group, &defined.kind.version);
        paths.entry(path).or_default().push(defined);
    }
    paths
}

impl GroupVersion {
    /// Creates a group version from `base` and further kinds. An existing resource is not replaced.
    pub(super) fn new(path: &str, base: Option<&Arc<Self>>, mut further: Vec<&CustomKind>) -> Self {
        let mut kinds = base.map(|base| base.kinds.clone()).unwrap_or_default();
        further.sort_by(|left, right| left.kind.plural.cmp(&right.kind.plural));
        let mut digest = Sha256::new();
        digest.update(format!("{FORM} {path} {}\n", base.map_or("", |base| &base.hash)));
        for defined in further {
            if kinds.iter().any(|known| known.kind.plural == defined.kind.plural) {
                continue;
            }
            digest.update(served(&defined.kind));
            digest.update(defined.digest);
            kinds.push(defined.clone());
        }
        Self { kinds, hash: hex(&digest.finalize()), source: Source::DocumentCache }
    }

    /// The entry for a discovery endpoint, or for `/version`.
    fn outline(path: &str) -> Self {
        let document = openapi::discovery::document(path, &format!("{KUBERNETES_MAJOR}.{KUBERNETES_MINOR}"));
        Self { kinds: Vec::new(), hash: hex(&Sha256::digest(document.to_string())), source: Source::Outline(document) }
    }

    /// The v3 document. It has the same hash in every encoding.
    pub(super) fn document(&self, form: Encoding, schemas: &Schemas) -> Result<Document, ApiError> {
        let key = || (self.hash.clone(), form);
        let whole = || book::v3(&v3(&self.kinds, schemas), &self.hash, form);
        match (&self.source, form) {
            (Source::Kept(kept), _) => Ok(kept.get(form, whole).clone()),
            (Source::DocumentCache, Encoding::Json) => {
                let batches = self.kinds.chunks(BATCH_KINDS).map(|batch| v3(batch, schemas));
                cached(key(), || self.batch_tree_bytes() + 2 * self.text_bytes(), || book::v3_json(batches, &self.hash))
            }
            (Source::DocumentCache, Encoding::Protobuf) => {
                cached(key(), || tree_bytes(&self.kinds) + self.text_bytes(), whole)
            }
            (Source::Outline(document), _) => Ok(book::v3(document, &self.hash, form)),
        }
    }

    /// An estimate of the memory of the largest batch as a tree of values.
    pub(super) fn batch_tree_bytes(&self) -> usize {
        self.kinds.chunks(BATCH_KINDS).map(tree_bytes).max().unwrap_or(0)
    }

    /// An estimate of the length of the encoded document.
    pub(super) fn text_bytes(&self) -> usize {
        self.kinds.iter().map(|kind| OPERATIONS_TEXT_BYTES + kind.size.text_bytes).sum()
    }

    /// This group version's contributions to the v2 document, one for each batch.
    pub(super) fn v2(&self, schemas: &Schemas) -> impl Iterator<Item = Option<Share>> {
        self.kinds.chunks(BATCH_KINDS).map(move |batch| {
            let first = &batch.first()?.kind;
            openapi::v2::share(&described(batch, schemas), &first.group, &first.version)
        })
    }
}

/// The v3 document of kinds of one group version.
fn v3(kinds: &[CustomKind], schemas: &Schemas) -> Value {
    let kinds = described(kinds, schemas);
    kinds.first().and_then(|first| openapi::document(&kinds, &first.group, &first.version)).unwrap_or_default()
}

fn described(kinds: &[CustomKind], schemas: &Schemas) -> Vec<Arc<Kind>> {
    kinds.iter().map(|own| schemas.described(own).unwrap_or_else(|| Arc::clone(&own.kind))).collect()
}

fn tree_bytes(kinds: &[CustomKind]) -> usize {
    kinds.iter().map(|kind| OPERATIONS_TREE_BYTES + kind.size.tree_bytes).sum()
}

/// The number of kinds that are a tree of values at a time while a document is built.
const BATCH_KINDS: usize = 16;
/// The operations of one kind, about 700 values, as a tree and as text.
const OPERATIONS_TREE_BYTES: usize = 144 << 10;
const OPERATIONS_TEXT_BYTES: usize = 20 << 10;

/// The served names, verbs and subresources of a kind, as hash input. The CRD's digest is not enough: a CRD that is
/// being deleted serves less.
fn served(kind: &Kind) -> String {
    let verbs: Vec<&str> = kind.verbs.iter().map(|verb| verb.as_str()).collect();
    let parts: Vec<&str> = kind.subresources.iter().filter_map(|part| part.segment()).collect();
    format!("{} {} {} {} {verbs:?} {parts:?}\n", kind.plural, kind.kind, kind.list_kind, kind.namespaced)
}

/// Increment this when a release produces different documents for the same kinds, because clients cache URLs with a
/// hash for a year.
const FORM: u32 = 2;
/// The SHA-256 of all built-in documents, so that the index need not build them. A test prints the new value when one
/// changes.
const BUILT_IN_DIGEST: &str = "9BA9AB92F05D9DD9AF03433E7171D0D1319DB0367192EFAD84DE94BFA4F7001A";

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::{BUILT_IN_DIGEST, Encoding, Schemas, built_in, hex};

    #[test]
    fn the_digest_is_that_of_the_built_in_documents() {
        let mut digest = Sha256::new();
        built_in().values().for_each(|group_version| {
            digest.update(group_version.document(Encoding::Json, &Schemas::default()).unwrap().bytes())
        });
        assert_eq!(
            hex(&digest.finalize()),
            BUILT_IN_DIGEST,
            "a document has changed: write the left value into the constant"
        );
    }
}
