//! A document that is built once and served to all clients: its bytes, its media type and its ETag.

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, VARY};
use http::{HeaderValue, StatusCode};
use sha2::{Digest, Sha256};

use hanse_api_http::body::{Body, Response};

/// The document. Cheap to clone: all clones share the bytes.
#[derive(Debug, Clone)]
pub(crate) struct Document {
    content_type: HeaderValue,
    bytes: Bytes,
    etag: HeaderValue,
}

impl Document {
    /// A document of a media type; its hash is that of its bytes.
    #[must_use]
    pub(crate) fn new(content_type: &'static str, bytes: Bytes) -> Self {
        let hash = Sha256::digest(&bytes).iter().map(|byte| format!("{byte:02X}")).collect::<String>();
        Self::named(content_type, &hash, bytes)
    }

    /// A document whose hash is known in advance. The hash is hexadecimal and must change whenever the bytes change.
    #[must_use]
    pub(crate) fn named(content_type: &'static str, hash: &str, bytes: Bytes) -> Self {
        let etag = etag(hash);
        Self { content_type: HeaderValue::from_static(content_type), bytes, etag }
    }

    /// A JSON document.
    #[must_use]
    pub(crate) fn json(value: &serde_json::Value) -> Self {
        Self::new("application/json", Bytes::from(value.to_string()))
    }

    /// The bytes.
    #[must_use]
    pub(crate) fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// 200 with the bytes, or 304 when `If-None-Match` names the document's ETag.
    #[must_use]
    pub(crate) fn respond(&self, if_none_match: Option<&[u8]>) -> Response {
        let known = if_none_match.is_some_and(|header| is_named_by(&self.etag, header));
        let mut response =
            if known { Response::new(Body::empty()) } else { Response::new(Body::whole(self.bytes.clone())) };
        if known {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        }
        set_headers(&mut response, &self.content_type, &self.etag);
        response
    }
}

/// Returns 304 if `If-None-Match` matches this hash, without building the document.
#[must_use]
pub(crate) fn not_modified(content_type: &'static str, hash: &str, if_none_match: Option<&[u8]>) -> Option<Response> {
    let etag = etag(hash);
    if_none_match.filter(|header| is_named_by(&etag, header))?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    set_headers(&mut response, &HeaderValue::from_static(content_type), &etag);
    Some(response)
}

fn set_headers(response: &mut Response, content_type: &HeaderValue, etag: &HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, content_type.clone());
    headers.insert(ETAG, etag.clone());
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("public"));
}

/// A quoted string of hexadecimal digits is a valid header.
fn etag(hash: &str) -> HeaderValue {
    HeaderValue::try_from(format!("\"{hash}\"")).unwrap_or(HeaderValue::from_static("\"\""))
}

/// Matches `If-None-Match` by RFC 9110: the header is a list, the weak prefix is ignored, and `*` matches anything.
fn is_named_by(etag: &HeaderValue, header: &[u8]) -> bool {
    header.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).any(|entry| {
        let entry = entry.strip_prefix(b"W/").unwrap_or(entry);
        entry == b"*" || entry == etag.as_bytes()
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::Document;

    #[test]
    fn a_client_that_has_the_document_is_not_sent_it_again() {
        let document = Document::new("application/json", Bytes::from_static(b"{}"));
        let etag = document.etag.to_str().unwrap().to_owned();
        let table = [
            (None, 200),
            (Some(etag.clone()), 304),
            (Some(format!("W/{etag}")), 304),
            (Some(format!("\"other\", {etag}")), 304),
            (Some("*".into()), 304),
            (Some("\"other\"".into()), 200),
            (Some(etag.trim_matches('"').into()), 200),
            (Some(String::new()), 200),
        ];
        for (header, status) in table {
            let response = document.respond(header.as_ref().map(String::as_bytes));
            assert_eq!(response.status().as_u16(), status, "{header:?}");
            assert_eq!(response.headers()["etag"].to_str().unwrap(), etag);
            let bytes = response.into_body().into_bytes().unwrap();
            assert_eq!(bytes.is_empty(), status == 304);
        }
    }
}
