//! Selects the parts of a request that are forwarded to another region, and the parts of its response that return to
//! the client.

use hanse_base::id::ClusterId;
use http::header::{CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue, TRANSFER_ENCODING, WARNING};
use http::{HeaderMap, StatusCode};

use crate::body::Response;
use crate::federation::ForwardedResponse;
use crate::headers::{AUDIT_ID, DEEP_REVIEW, IMPERSONATE, ROW_VERSION, VIA};
use crate::request::{Request, RequestKind};

/// The headers that are forwarded with a request.
const FORWARDED_HEADERS: [HeaderName; 6] = [
    http::header::ACCEPT,
    http::header::CONTENT_TYPE,
    http::header::USER_AGENT,
    http::header::IF_NONE_MATCH,
    AUDIT_ID,
    DEEP_REVIEW,
];

/// The path and query of a forwarded request.
pub fn target(cluster: &ClusterId, rest: &str, request: &Request) -> String {
    let mark = if request.raw_query.is_empty() { "" } else { "?" };
    format!("{}/clusters/{cluster}{rest}{mark}{}", request.service(), request.raw_query)
}

/// Extracts the headers to forward.
pub fn forwarded_headers(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |name: &HeaderName| Some((name.as_str().to_owned(), headers.get(name)?.to_str().ok()?.to_owned()));
    FORWARDED_HEADERS.iter().filter_map(text).chain(impersonation(headers)).collect()
}

/// The further headers to forward for a request that may go on to a cluster with an upgrade.
pub fn upgrade_headers(headers: &HeaderMap, request: &Request) -> impl Iterator<Item = (String, String)> {
    headers.iter().filter(|(name, _)| is_of_upgrade(name, request)).map(sent)
}

fn is_of_upgrade(name: &HeaderName, request: &Request) -> bool {
    let name = name.as_str();
    (["connection", "upgrade", "x-stream-protocol-version"].contains(&name) || name.starts_with("sec-websocket-"))
        && matches!(&request.kind, RequestKind::Resource(path) if path.may_upgrade())
}

/// The impersonation headers. The home decides whether the sender may impersonate.
pub fn impersonation(headers: &HeaderMap) -> impl Iterator<Item = (String, String)> {
    let named = headers.iter().filter(|(name, _)| name.as_str().starts_with(IMPERSONATE));
    named.map(sent)
}

/// All headers, in their wire encoding.
pub fn all_headers(headers: &HeaderMap) -> Vec<(String, String)> {
    headers.iter().map(sent).collect()
}

fn sent((name, value): (&HeaderName, &HeaderValue)) -> (String, String) {
    (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
}

/// Filters the headers of a forwarded request at the home, regardless of what the forwarding daemon sent. A tunnel
/// receives all headers and filters them itself.
pub fn received_headers(forwarded: &[(String, String)], request: Option<&Request>) -> HeaderMap {
    let takes_all = request.is_some_and(Request::is_tunneled);
    let is_known = |name: &HeaderName| {
        FORWARDED_HEADERS.contains(name)
            || *name == VIA
            || name.as_str().starts_with(IMPERSONATE)
            || request.is_some_and(|request| is_of_upgrade(name, request))
    };
    let header = |(name, value): &(String, String)| {
        let name = HeaderName::from_bytes(name.as_bytes()).ok().filter(|name| takes_all || is_known(name))?;
        Some((name, HeaderValue::from_str(value).ok()?))
    };
    forwarded.iter().filter_map(header).collect()
}

/// Converts the home's response into this daemon's response to the client.
pub fn forwarded_response(forwarded: ForwardedResponse) -> Response {
    let mut response = Response::new(forwarded.body);
    *response.status_mut() = StatusCode::from_u16(forwarded.status).unwrap_or(StatusCode::BAD_GATEWAY);
    for (name, value) in &forwarded.headers {
        let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_str(value)) else {
            continue;
        };
        // Drop the headers that apply only to the hop between the daemons.
        if forwarded.status == 101 || ![CONTENT_LENGTH, TRANSFER_ENCODING, CONNECTION, ROW_VERSION].contains(&name) {
            response.headers_mut().append(name, value);
        }
    }
    response
}

/// Copies the home's warnings into a response that this daemon has built.
pub fn with_warnings(mut response: Response, forwarded: &ForwardedResponse) -> Response {
    for (_, text) in forwarded.headers.iter().filter(|(name, _)| name == WARNING.as_str()) {
        if let Ok(text) = HeaderValue::from_str(text) {
            response.headers_mut().append(WARNING, text);
        }
    }
    response
}
