//! What of a request goes along to another region, and what of the answer comes back.

use hanse_base::id::ClusterId;
use http::header::{CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue, TRANSFER_ENCODING, WARNING};
use http::{HeaderMap, StatusCode};

use crate::body::Answer;
use crate::federation::CarriedAnswer;
use crate::headers::{AUDIT_ID, DEEP_REVIEW, IMPERSONATE, ROW_VERSION};
use crate::request::Request;

/// The headers that go with a carried request.
const CARRIED_HEADERS: [HeaderName; 6] = [
    http::header::ACCEPT,
    http::header::CONTENT_TYPE,
    http::header::USER_AGENT,
    http::header::IF_NONE_MATCH,
    AUDIT_ID,
    DEEP_REVIEW,
];

/// Path and query of a carried request.
pub fn target(cluster: &ClusterId, rest: &str, request: &Request) -> String {
    let mark = if request.raw_query.is_empty() { "" } else { "?" };
    format!("{}/clusters/{cluster}{rest}{mark}{}", request.service(), request.raw_query)
}

/// The headers that go along.
pub fn carried_headers(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |name: &HeaderName| Some((name.as_str().to_owned(), headers.get(name)?.to_str().ok()?.to_owned()));
    CARRIED_HEADERS.iter().filter_map(text).chain(impersonation(headers)).collect()
}

/// The headers that name the user to act as. The home decides whether the sender may.
pub fn impersonation(headers: &HeaderMap) -> impl Iterator<Item = (String, String)> {
    let named = headers.iter().filter(|(name, _)| name.as_str().starts_with(IMPERSONATE));
    named.map(sent)
}

/// All headers, in their sent form.
pub fn all_headers(headers: &HeaderMap) -> Vec<(String, String)> {
    headers.iter().map(sent).collect()
}

fn sent((name, value): (&HeaderName, &HeaderValue)) -> (String, String) {
    (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
}

/// The headers that count at the home, whatever the carrying daemon has sent. A tunnel takes all, and filters them itself.
pub fn received_headers(carried: &[(String, String)], request: Option<&Request>) -> HeaderMap {
    let takes_all = request.is_some_and(Request::is_tunneled);
    let header = |(name, value): &(String, String)| {
        let name = HeaderName::from_bytes(name.as_bytes())
            .ok()
            .filter(|name| takes_all || CARRIED_HEADERS.contains(name) || name.as_str().starts_with(IMPERSONATE))?;
        Some((name, HeaderValue::from_str(value).ok()?))
    };
    carried.iter().filter_map(header).collect()
}

/// The home's answer as this daemon's own.
pub fn carried_answer(carried: CarriedAnswer) -> Answer {
    let mut answer = Answer::new(carried.body);
    *answer.status_mut() = StatusCode::from_u16(carried.status).unwrap_or(StatusCode::BAD_GATEWAY);
    for (name, value) in &carried.headers {
        let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_str(value)) else {
            continue;
        };
        // What is this connection's own matter is not repeated.
        if carried.status == 101 || ![CONTENT_LENGTH, TRANSFER_ENCODING, CONNECTION, ROW_VERSION].contains(&name) {
            answer.headers_mut().append(name, value);
        }
    }
    answer
}

/// Takes the home's warnings over into an answer that this daemon has made.
pub fn with_warnings(mut answer: Answer, carried: &CarriedAnswer) -> Answer {
    for (_, text) in carried.headers.iter().filter(|(name, _)| name == WARNING.as_str()) {
        if let Ok(text) = HeaderValue::from_str(text) {
            answer.headers_mut().append(WARNING, text);
        }
    }
    answer
}
