//! Builds HTTP responses: headers, status, indentation, YAML.

use bytes::Bytes;
use hanse_schema::protobuf::encode_type;
use hanse_schema::types::meta::STATUS;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WARNING, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::blocking;
use crate::body::{Body, Response};
use crate::compress;
use crate::headers::ROW_VERSION;
use crate::indent::indented;
use crate::limits::WARNING_BYTES_MAX;
use crate::memory::{self, Charge};
use crate::negotiate::{self, Format};
use crate::status::ApiError;
use crate::yaml;

/// Whether to indent the response: the `pretty` parameter asks for it, or the user agent suggests a human reader.
pub fn wants_pretty(query: &str, headers: &HeaderMap) -> bool {
    let asked = query.split('&').find_map(|pair| pair.strip_prefix("pretty="));
    negotiate::pretty(asked, user_agent(headers))
}

/// The `User-Agent` header.
pub fn user_agent(headers: &HeaderMap) -> Option<&str> {
    headers.get(http::header::USER_AGENT).and_then(|agent| agent.to_str().ok())
}

/// Builds the response for an error, in an encoding that the client accepts. Falls back to JSON, which every client
/// reads.
pub fn failure(failure: &ApiError, accept: Option<&[u8]>, pretty: bool) -> Response {
    let json = failure.to_bytes();
    let (format, bytes) = match negotiate::status(accept) {
        Format::Json if pretty => (Format::Json, indented(&json)),
        Format::Json => (Format::Json, json),
        Format::Yaml => yaml::from_json(&json).map_or((Format::Json, json), |yaml| (Format::Yaml, yaml)),
        Format::Protobuf => {
            let encoded = encode_type(&STATUS, STATUS_KIND, &json);
            encoded.map_or((Format::Json, json), |bytes| (Format::Protobuf, bytes.into()))
        }
    };
    let mut response = Response::new(Body::whole(bytes));
    *response.status_mut() = StatusCode::from_u16(failure.code()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(format.media_type()));
    if let Some(seconds) = failure.retry_after() {
        headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    if *failure == ApiError::Unauthorized {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// The `apiVersion` and `kind` of `Status`.
pub const STATUS_KIND: (&str, &str) = ("v1", "Status");

/// Sets the headers that every response has, and removes the internal row version.
pub fn finish(response: &mut Response) {
    let headers = response.headers_mut();
    headers.remove(ROW_VERSION);
    if !headers.contains_key(CACHE_CONTROL) {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    }
}

/// Compresses a large response if the client accepts gzip. Runs on a blocking thread, so that it delays no other
/// request. A response for whose copy there is no memory is sent as it is.
pub async fn compressed(accept_encoding: Option<HeaderValue>, response: Response) -> Response {
    if !compress::worthwhile(accept_encoding.as_ref().map(HeaderValue::as_bytes), &response) {
        return response;
    }
    let charge = response.extensions().get::<Charge>().cloned();
    if charge.as_ref().is_some_and(|charge| charge.take(memory::length(response.body())).is_err()) {
        return response;
    }
    let work = move || {
        let response = compress::compressed(accept_encoding.as_ref().map(HeaderValue::as_bytes), response);
        if let Some(charge) = charge {
            charge.settle(memory::length(response.body()));
        }
        response
    };
    let done = blocking::run(work).await;
    done.unwrap_or_else(|| failure(&ApiError::Internal("an answer could not be compressed".to_owned()), None, false))
}

/// The bytes of a body that is not a stream.
pub fn whole(body: Body) -> Result<Bytes, ApiError> {
    body.into_bytes().or(Err(ApiError::Internal("a stream cannot be rewritten".to_owned())))
}

/// Adds `Warning: 299 - "text"` headers. Omits texts that are not valid in a header, and those beyond the size limit.
pub fn warn(response: &mut Response, warnings: &[String]) {
    let mut left = WARNING_BYTES_MAX;
    for text in warnings {
        let text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        let header = format!("299 - \"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let Some(rest) = left.checked_sub(header.len()) else { return };
        left = rest;
        if let Ok(header) = HeaderValue::from_str(&header) {
            response.headers_mut().append(WARNING, header);
        }
    }
}

/// A JSON response.
pub fn json_page(bytes: Bytes) -> Response {
    let mut response = Response::new(Body::whole(bytes));
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}
