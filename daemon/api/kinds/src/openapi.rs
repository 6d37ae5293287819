//! The OpenAPI documents of the served kinds: one v3 document for each group version, and one v2 document for all.
//!
//! kubectl reads v3 to validate, to explain and to compute patches; v2 serves clients that support nothing else. The
//! index needs no document to be built, because a group version's hash is derived from the digests of its kinds.
//! Documents are built on demand. Those of built-in kinds are kept permanently, the others in a cache of limited size
//! that all logical clusters share.

mod book;
mod chapter;
mod protobuf;
mod shelf;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, OnceLock};

use bytes::Bytes;
use http::header::{CACHE_CONTROL, LOCATION};
use http::{HeaderValue, StatusCode};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::document::{self, Document};
use chapter::Chapter;
use hanse_api_http::body::{Answer, Body};
use hanse_api_http::negotiate;
use hanse_api_http::status::Failure;
use hanse_schema::kind::Kind;
use shelf::Shelf;

/// A kind that comes from a CRD.
#[derive(Debug, Clone)]
pub(crate) struct Defined {
    /// The kind.
    pub(crate) kind: Arc<Kind>,
    /// The digest of the CRD's content. All versions of a CRD may share it.
    pub(crate) digest: [u8; 32],
}

/// A path of OpenAPI, below the logical cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place<'a> {
    /// `/openapi/v3`: the index of the documents.
    Index,
    /// `/openapi/v3/<api/v1 or apis/group/version>`, and the value of `?hash=`.
    Document(&'a str, Option<&'a str>),
    /// `/openapi/v2`
    V2,
}

/// The encoding of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Form {
    Json,
    Protobuf,
}

/// The documents of one set of kinds.
#[derive(Debug)]
pub(crate) struct OpenApi {
    /// By their path, `api/v1` for instance.
    chapters: BTreeMap<String, Arc<Chapter>>,
    /// The hash of the paths and hashes of all group versions.
    hash: OnceLock<String>,
    /// The v2 documents, if all kinds are built in.
    v2: Option<Kept>,
}

/// Documents that are kept permanently after their first request.
#[derive(Debug, Default)]
struct Kept {
    json: OnceLock<Document>,
    protobuf: OnceLock<Document>,
}

impl Kept {
    fn get(&self, form: Form, make: impl FnOnce() -> Document) -> &Document {
        match form {
            Form::Json => self.json.get_or_init(make),
            Form::Protobuf => self.protobuf.get_or_init(make),
        }
    }
}

impl OpenApi {
    /// The documents of the kinds that every logical cluster serves.
    #[must_use]
    pub(crate) fn built_in() -> Self {
        Self { chapters: chapter::built_in(), hash: OnceLock::new(), v2: Some(Kept::default()) }
    }

    /// Returns these documents extended by further kinds. Unaffected group versions are shared.
    pub(crate) fn with(&self, kinds: &[Defined]) -> Self {
        let mut chapters = self.chapters.clone();
        for (path, kinds) in chapter::by_path(kinds) {
            let chapter = Chapter::new(&path, self.chapters.get(&path), kinds);
            chapters.insert(path, Arc::new(chapter));
        }
        Self { chapters, hash: OnceLock::new(), v2: None }
    }

    /// The documents of a virtual workspace: the group versions of these built-in kinds and of further kinds. As in
    /// kcp, the discovery endpoints have documents, too.
    pub(crate) fn only(&self, built_in: &[Arc<Kind>], further: &[Defined]) -> Self {
        let served: BTreeSet<String> =
            built_in.iter().map(|kind| hanse_schema::openapi::path(&kind.group, &kind.version)).collect();
        let mut chapters = self.chapters.clone();
        chapters.retain(|path, _| served.contains(path));
        let mut all = Self { chapters, hash: OnceLock::new(), v2: None }.with(further);
        let groups = all.chapters.keys().filter_map(|path| Some(path.rsplit_once('/')?.0));
        let pages: BTreeSet<String> = groups.chain(["api", "apis", "version"]).map(str::to_owned).collect();
        for page in pages {
            let chapter = Arc::new(Chapter::outline(&page));
            all.chapters.insert(page, chapter);
        }
        all
    }

    /// Responds to a GET of one of the documents.
    ///
    /// # Errors
    /// [`Failure::NoSuchPath`] for a group or version that is not served, [`Failure::NotAcceptable`].
    pub(crate) fn answer(
        &self,
        place: Place<'_>,
        accept: Option<&[u8]>,
        if_none_match: Option<&[u8]>,
    ) -> Result<Answer, Failure> {
        match place {
            Place::Index => Ok(self.index(if_none_match)),
            Place::Document(path, hash) => {
                let chapter = self.chapters.get(path).ok_or(Failure::NoSuchPath)?;
                let form = negotiate::one_of(accept, V3_FORMS)?;
                match hash.filter(|hash| !hash.is_empty()) {
                    Some(hash) if hash != chapter.hash => Ok(moved(path, &chapter.hash)),
                    Some(_) => {
                        let mut answer = chapter.document(form).answer(if_none_match);
                        answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(UNTIL_IT_CHANGES));
                        Ok(answer)
                    }
                    None => Ok(chapter.document(form).answer(if_none_match)),
                }
            }
            Place::V2 => Ok(self.v2(negotiate::one_of(accept, V2_FORMS)?).answer(if_none_match)),
        }
    }

    /// Serves the index. As upstream, it is JSON regardless of `Accept`. Its URLs begin with `/openapi/v3`: client-go
    /// prepends its own server's path, and the home does not know that path for a forwarded request.
    fn index(&self, if_none_match: Option<&[u8]>) -> Answer {
        let hash = self.hash();
        if let Some(answer) = document::not_modified(JSON, hash, if_none_match) {
            return answer;
        }
        let mut text = r#"{"paths":{"#.to_owned();
        for (position, (path, chapter)) in self.chapters.iter().enumerate() {
            let comma = if position > 0 { "," } else { "" };
            let url = Value::from(format!("/openapi/v3/{path}?hash={}", chapter.hash));
            text.push_str(&format!(r#"{comma}{}:{{"serverRelativeURL":{url}}}"#, Value::from(path.as_str())));
        }
        text.push_str("}}");
        Document::named(JSON, hash, Bytes::from(text)).answer(if_none_match)
    }

    fn hash(&self) -> &str {
        self.hash.get_or_init(|| {
            let mut digest = Sha256::new();
            for (path, chapter) in &self.chapters {
                digest.update(format!("{path} {}\n", chapter.hash));
            }
            hex(&digest.finalize())
        })
    }

    fn v2(&self, form: Form) -> Document {
        let make = || book::v2(self.chapters.values().map(|chapter| chapter.v2()), self.hash(), form);
        match &self.v2 {
            Some(kept) => kept.get(form, make).clone(),
            None => SHELF.get((format!("v2 {}", self.hash()), form), make),
        }
    }
}

/// The cache of documents with custom kinds, keyed by hash. Equal hashes mean equal documents.
static SHELF: LazyLock<Shelf<(String, Form)>> = LazyLock::new(|| Shelf::new(SHELF_BYTES_MAX));
/// The capacity of that cache. Evicted documents are rebuilt on demand.
const SHELF_BYTES_MAX: usize = 64 << 20;

const JSON: &str = "application/json";
const PROTOBUF_V2: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
const PROTOBUF_V3: &str = "application/com.github.proto-openapi.spec.v3.v1.0+protobuf";
/// Each protobuf encoding has two names. The one with `@` is older and not a valid media type, but client-go asks for
/// it.
const V2_FORMS: &[(&str, Form)] = &[
    (JSON, Form::Json),
    ("application/com.github.proto-openapi.spec.v2@v1.0+protobuf", Form::Protobuf),
    (PROTOBUF_V2, Form::Protobuf),
];
const V3_FORMS: &[(&str, Form)] = &[
    (JSON, Form::Json),
    ("application/com.github.proto-openapi.spec.v3@v1.0+protobuf", Form::Protobuf),
    (PROTOBUF_V3, Form::Protobuf),
];

/// A document whose URL contains its hash never changes, so clients cache it for a year, the customary maximum.
const UNTIL_IT_CHANGES: &str = "public, immutable, max-age=31536000";

fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02X}")).collect()
}

/// Redirects a client with an outdated hash to the current one. The target is relative, so that it stays in its logical
/// cluster.
fn moved(path: &str, hash: &str) -> Answer {
    let last = path.rsplit('/').next().unwrap_or_default();
    let mut answer = Answer::new(Body::empty());
    *answer.status_mut() = StatusCode::MOVED_PERMANENTLY;
    if let Ok(target) = HeaderValue::try_from(format!("{last}?hash={hash}")) {
        answer.headers_mut().insert(LOCATION, target);
    }
    answer
}

#[cfg(test)]
mod openapi_test;
