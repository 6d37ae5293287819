//! The OpenAPI documents of the served kinds: one v3 document for each group version, and one v2 document for all.
//!
//! kubectl reads v3 to validate, to explain and to compute patches; v2 serves clients that support nothing else. The
//! index needs no document to be built, because a group version's hash is derived from the digests of its kinds.
//! Documents are built on demand. Those of built-in kinds are kept permanently, the others in a cache of limited size
//! that all logical clusters share.

mod book;
mod document_cache;
mod group_version;
mod protobuf;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, OnceLock};

use bytes::Bytes;
use http::header::{CACHE_CONTROL, LOCATION};
use http::{HeaderValue, StatusCode};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::document::{self, Document};
use crate::outline::{SchemaSize, Schemas};
use document_cache::DocumentCache;
use group_version::GroupVersion;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::memory::{self, Part};
use hanse_api_http::negotiate;
use hanse_api_http::status::ApiError;
use hanse_schema::kind::Kind;

/// A kind that comes from a CRD.
#[derive(Debug, Clone)]
pub(crate) struct CustomKind {
    /// The kind, whose schema is in [`Schemas`].
    pub(crate) kind: Arc<Kind>,
    /// The digest of the CRD's content. All versions of a CRD may share it.
    pub(crate) digest: [u8; 32],
    pub(crate) size: SchemaSize,
}

/// A path of OpenAPI, below the logical cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenApiTarget<'a> {
    /// `/openapi/v3`: the index of the documents.
    Index,
    /// `/openapi/v3/<api/v1 or apis/group/version>`, and the value of `?hash=`.
    Document(&'a str, Option<&'a str>),
    /// `/openapi/v2`
    V2,
}

/// The encoding of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Encoding {
    Json,
    Protobuf,
}

/// The documents of one set of kinds.
#[derive(Debug)]
pub(crate) struct OpenApi {
    /// By their path, `api/v1` for instance.
    chapters: BTreeMap<String, Arc<GroupVersion>>,
    /// The hash of the paths and hashes of all group versions.
    hash: OnceLock<String>,
    /// The v2 documents, if all kinds are built in.
    v2: Option<StaticDocuments>,
}

/// Documents that are kept permanently after their first request.
#[derive(Debug, Default)]
struct StaticDocuments {
    json: OnceLock<Document>,
    protobuf: OnceLock<Document>,
}

impl StaticDocuments {
    fn get(&self, form: Encoding, make: impl FnOnce() -> Document) -> &Document {
        match form {
            Encoding::Json => self.json.get_or_init(make),
            Encoding::Protobuf => self.protobuf.get_or_init(make),
        }
    }
}

impl OpenApi {
    /// The documents of the kinds that every logical cluster serves.
    #[must_use]
    pub(crate) fn built_in() -> Self {
        Self { chapters: group_version::built_in(), hash: OnceLock::new(), v2: Some(StaticDocuments::default()) }
    }

    /// Returns these documents extended by further kinds. Unaffected group versions are shared.
    pub(crate) fn with(&self, kinds: &[CustomKind]) -> Self {
        let mut chapters = self.chapters.clone();
        for (path, kinds) in group_version::by_path(kinds) {
            let group_version = GroupVersion::new(&path, self.chapters.get(&path), kinds);
            chapters.insert(path, Arc::new(group_version));
        }
        Self { chapters, hash: OnceLock::new(), v2: None }
    }

    /// The documents of a virtual workspace: the group versions of these built-in kinds and of further kinds. As in
    /// kcp, the discovery endpoints have documents, too.
    pub(crate) fn only(&self, built_in: &[Arc<Kind>], further: &[CustomKind]) -> Self {
        let served: BTreeSet<String> =
            built_in.iter().map(|kind| hanse_schema::openapi::path(&kind.group, &kind.version)).collect();
        let mut chapters = self.chapters.clone();
        chapters.retain(|path, _| served.contains(path));
        let mut all = Self { chapters, hash: OnceLock::new(), v2: None }.with(further);
        group_version::add_outlines(&mut all.chapters);
        all
    }

    /// Responds to a GET of one of the documents.
    ///
    /// # Errors
    /// [`ApiError::NoSuchPath`] for a group or version that is not served, [`ApiError::NotAcceptable`]; those of
    /// [`memory::reserve`].
    pub(crate) fn respond(
        &self,
        place: OpenApiTarget<'_>,
        schemas: &Schemas,
        accept: Option<&[u8]>,
        if_none_match: Option<&[u8]>,
    ) -> Result<Response, ApiError> {
        match place {
            OpenApiTarget::Index => Ok(self.index(if_none_match)),
            OpenApiTarget::Document(path, hash) => {
                let group_version = self.chapters.get(path).ok_or(ApiError::NoSuchPath)?;
                let form = negotiate::one_of(accept, V3_FORMS)?;
                match hash.filter(|hash| !hash.is_empty()) {
                    Some(hash) if hash != group_version.hash => Ok(moved(path, &group_version.hash)),
                    Some(_) => {
                        let mut response = group_version.document(form, schemas)?.respond(if_none_match);
                        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(UNTIL_IT_CHANGES));
                        Ok(response)
                    }
                    None => Ok(group_version.document(form, schemas)?.respond(if_none_match)),
                }
            }
            OpenApiTarget::V2 => Ok(self.v2(negotiate::one_of(accept, V2_FORMS)?, schemas)?.respond(if_none_match)),
        }
    }

    /// Serves the index. As upstream, it is JSON regardless of `Accept`. Its URLs begin with `/openapi/v3`: client-go
    /// prepends its own server's path, and the home does not know that path for a forwarded request.
    fn index(&self, if_none_match: Option<&[u8]>) -> Response {
        let hash = self.hash();
        if let Some(response) = document::not_modified(JSON, hash, if_none_match) {
            return response;
        }
        let mut text = r#"{"paths":{"#.to_owned();
        for (position, (path, group_version)) in self.chapters.iter().enumerate() {
            let comma = if position > 0 { "," } else { "" };
            let url = Value::from(format!("/openapi/v3/{path}?hash={}", group_version.hash));
            text.push_str(&format!(r#"{comma}{}:{{"serverRelativeURL":{url}}}"#, Value::from(path.as_str())));
        }
        text.push_str("}}");
        Document::named(JSON, hash, Bytes::from(text)).respond(if_none_match)
    }

    fn hash(&self) -> &str {
        self.hash.get_or_init(|| {
            let mut digest = Sha256::new();
            for (path, group_version) in &self.chapters {
                digest.update(format!("{path} {}\n", group_version.hash));
            }
            hex(&digest.finalize())
        })
    }

    fn v2(&self, form: Encoding, schemas: &Schemas) -> Result<Document, ApiError> {
        let make =
            || book::v2(self.chapters.values().flat_map(|group_version| group_version.v2(schemas)), self.hash(), form);
        // One batch of kinds at a time is a tree. The text of all is copied once at the end.
        let bytes = || {
            let tree = self.chapters.values().map(|group_version| group_version.batch_tree_bytes()).max().unwrap_or(0);
            tree + 2 * self.chapters.values().map(|group_version| group_version.text_bytes()).sum::<usize>()
        };
        match &self.v2 {
            Some(kept) => Ok(kept.get(form, make).clone()),
            None => cached((format!("v2 {}", self.hash()), form), bytes, make),
        }
    }
}

/// Returns a document with custom kinds. The request that builds it first reserves the memory that `bytes` estimates.
fn cached(
    key: (String, Encoding),
    bytes: impl FnOnce() -> usize,
    make: impl FnOnce() -> Document,
) -> Result<Document, ApiError> {
    if !DOCUMENT_CACHE.has(&key) {
        let bytes = bytes();
        memory::reserve(bytes).map_err(|refusal| match refusal {
            ApiError::TooLarge(_) => ApiError::TooLarge(format!(
                "building this OpenAPI document needs {} MiB, more memory than this server gives to one request: use a \
                 client that reads /openapi/v3, install fewer CRDs, or ask the operator for more memory",
                bytes >> 20
            )),
            other => other,
        })?;
    }
    Ok(DOCUMENT_CACHE.get(key, make))
}

/// The cache of documents with custom kinds, keyed by hash. Equal hashes mean equal documents.
static DOCUMENT_CACHE: LazyLock<DocumentCache<(String, Encoding)>> =
    LazyLock::new(|| DocumentCache::new(DOCUMENT_CACHE_BYTES_MAX.min(Part::Buffer.bytes())));
/// The capacity of that cache. Evicted documents are rebuilt on demand.
const DOCUMENT_CACHE_BYTES_MAX: usize = 64 << 20;

const JSON: &str = "application/json";
const PROTOBUF_V2: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
const PROTOBUF_V3: &str = "application/com.github.proto-openapi.spec.v3.v1.0+protobuf";
/// Each protobuf encoding has two names. The one with `@` is older and not a valid media type, but client-go asks for
/// it.
const V2_FORMS: &[(&str, Encoding)] = &[
    (JSON, Encoding::Json),
    ("application/com.github.proto-openapi.spec.v2@v1.0+protobuf", Encoding::Protobuf),
    (PROTOBUF_V2, Encoding::Protobuf),
];
const V3_FORMS: &[(&str, Encoding)] = &[
    (JSON, Encoding::Json),
    ("application/com.github.proto-openapi.spec.v3@v1.0+protobuf", Encoding::Protobuf),
    (PROTOBUF_V3, Encoding::Protobuf),
];

/// A document whose URL contains its hash never changes, so clients cache it for a year, the customary maximum.
const UNTIL_IT_CHANGES: &str = "public, immutable, max-age=31536000";

fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02X}")).collect()
}

/// Redirects a client with an outdated hash to the current one. The target is relative, so that it stays in its logical
/// cluster.
fn moved(path: &str, hash: &str) -> Response {
    let last = path.rsplit('/').next().unwrap_or_default();
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::MOVED_PERMANENTLY;
    if let Ok(target) = HeaderValue::try_from(format!("{last}?hash={hash}")) {
        response.headers_mut().insert(LOCATION, target);
    }
    response
}

#[cfg(test)]
mod openapi_test;
