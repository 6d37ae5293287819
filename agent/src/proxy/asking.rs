//! Passes a consumer's request for pods or the like to the cluster, and translates the response.

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use hanse_tunnel::headers::passing;
use hanse_tunnel::request_target::RequestTarget;
use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, WARNING};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::Frame;
use serde_json::{Value, json};

use super::{Refusal, ResponseBody, forward, json_response};
use crate::cluster::Cluster;
use crate::delivery::ask::{Question, without_namespace};
use crate::transport::{is_watch, parameter};

const JSON: &str = "application/json";
const RESPONSE_BYTES_MAX: usize = 256 << 20;

pub(super) async fn respond(
    cluster: &Cluster,
    mut question: Question,
    mut head: Parts,
    mut body: Bytes,
) -> Result<Response<ResponseBody>, Refusal> {
    let sent = RequestTarget::of(&head.uri, &head.extensions);
    let query = question.select(head.uri.query().unwrap_or_default());
    let (watches, mut warning) = (is_watch(&sent) && question.is_for_collection(), None);
    let header = |name| head.headers.get(name).and_then(|own: &HeaderValue| own.to_str().ok()).unwrap_or_default();
    let accept = json_forms(&head.headers);
    let (mut target, is_stream) = (question.target(), question.is_for_stream());
    let may_create = (head.method == Method::POST && question.is_for_collection())
        || header(CONTENT_TYPE).starts_with("application/apply-patch");
    if may_create || head.method == Method::PUT || question.is_eviction() {
        let unreadable = || Refusal::Unfit("the body is no object in JSON, YAML or protobuf".to_owned());
        let mut object = without_namespace(&body).ok_or_else(unreadable)?;
        if may_create && parameter(&sent, "dryRun").is_none() {
            target = Some(question.prepare(&object).await.map_err(Refusal::Unfit)?);
        }
        if let Some(target) = &target {
            warning = question.send_owners(target, &mut object).await.map_err(Refusal::Away)?;
        }
        body = object.to_string().into();
    }
    if target.is_none() && head.method == Method::GET && question.is_for_collection() {
        if parameter(&sent, "sendInitialEvents").is_some() {
            return Err(Refusal::Unfit(
                "sendInitialEvents needs a namespace in which something runs: list, and then watch".to_owned(),
            ));
        }
        let (code, answer) = match watches {
            true => match question.watch(&query, &accept).await.map_err(Refusal::Away)? {
                Ok(lines) => return Ok(streaming(lines)),
                Err(status) => status,
            },
            false => question.list(&query, &accept).await.map_err(Refusal::Away)?,
        };
        return Ok(json_response(StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_GATEWAY), &answer));
    }
    // All consumers read the namespace for dry runs, so it must stay empty, however the cluster reads their query.
    let guard = if target.is_none() && !head.method.is_safe() { "dryRun=All&" } else { "" };
    head.uri = format!("{}?{guard}{query}", question.path(target.as_deref())).parse().or(Err(Refusal::Malformed))?;
    head.extensions.clear();
    head.headers = passing(&head.headers);
    [ACCEPT_ENCODING, CONTENT_LENGTH].iter().for_each(|name| drop(head.headers.remove(name)));
    head.headers.insert(ACCEPT, accept.parse().or(Err(Refusal::Malformed))?);
    head.headers.insert("impersonate-user", question.user().parse().or(Err(Refusal::Malformed))?);
    let response = forward(cluster, head, body).await?;
    if is_stream || !response.status().is_success() {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    if watches {
        return Ok(streaming(question.events(body.into_data_stream())));
    }
    let bytes = Limited::new(body, RESPONSE_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| Refusal::Unanswered(error.to_string()))?;
    let mut answer: Value = serde_json::from_slice(&bytes.to_bytes()).unwrap_or_else(|_| json!({}));
    question.translate(&mut answer);
    head.headers.remove(CONTENT_LENGTH);
    if let Some(warning) = warning.and_then(|text| HeaderValue::from_str(&format!("299 - {}", json!(text))).ok()) {
        head.headers.append(WARNING, warning);
    }
    Ok(Response::from_parts(head, json_response(StatusCode::OK, &answer).into_body()))
}

/// Passes on a request for classes, which all consumers read alike.
pub(super) async fn read_classes(
    cluster: &Cluster,
    user: &str,
    mut head: Parts,
) -> Result<Response<ResponseBody>, Refusal> {
    if head.method != Method::GET {
        return Err(Refusal::NotAllowed("a workspace only reads this kind: ask the cluster's owner for another class"));
    }
    let accept = json_forms(&head.headers);
    head.headers = passing(&head.headers);
    head.headers.remove(ACCEPT_ENCODING);
    head.headers.insert(ACCEPT, accept.parse().or(Err(Refusal::Malformed))?);
    head.headers.insert("impersonate-user", user.parse().or(Err(Refusal::Malformed))?);
    forward(cluster, head, Bytes::new()).await
}

/// The `Accept` header for the cluster. Only JSON can be translated, or be split into events.
fn json_forms(headers: &HeaderMap) -> String {
    let accept = headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let forms = accept.split(',').map(str::trim).filter(|form| form.starts_with(JSON));
    forms.chain([JSON, "*/*"]).collect::<Vec<_>>().join(",")
}

fn streaming(lines: impl Stream<Item = Bytes> + Send + 'static) -> Response<ResponseBody> {
    let mut response = Response::new(StreamBody::new(lines.map(|line| Ok(Frame::data(line)))).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}
