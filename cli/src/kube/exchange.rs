//! One request and its response: timeout, retries, warnings, and errors.

use std::io::Write;
use std::time::Duration;

use hanse_agent::credentials::Credentials;
use hanse_agent::error::explained;
use hanse_agent::transport;
use http::header::{ACCEPT, CONTENT_TYPE, LOCATION, RETRY_AFTER, USER_AGENT, WARNING};
use http::{Method, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Limited};
use hyper_util::client::legacy;
use kube_client::Client;
use serde_json::Value;

use super::connection::{self, block_on};
use crate::client::ClientError;
use crate::output::one_line;

/// The value of `User-Agent`.
pub(crate) const PROGRAM: &str = concat!("hanse/", env!("CARGO_PKG_VERSION"));
/// For a request with all its retries.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Limit of retries after a response with `Retry-After`, as in client-go.
const RETRIES_MAX: usize = 10;
const REDIRECTS_MAX: usize = 10;
const RESPONSE_BYTES_MAX: usize = 512 << 20;

pub(super) struct Request<'a> {
    pub(super) server: &'a str,
    pub(super) method: Method,
    pub(super) path: &'a str,
    pub(super) accept: &'a str,
    /// Null for none.
    pub(super) body: &'a Value,
}

/// The reason why a request has no response.
pub(super) struct Silence {
    pub(super) why: String,
    may_have_arrived: bool,
}

impl From<String> for Silence {
    fn from(why: String) -> Self {
        Self { why, may_have_arrived: true }
    }
}

/// Sends a request, and shows the server's warnings.
pub(super) fn send(client: &Client, request: &Request<'_>) -> Result<Response<Vec<u8>>, ClientError> {
    let retried = async {
        for _ in 0..RETRIES_MAX {
            let response = once(client, request).await?;
            let Some(pause) = retry_after(&response) else { return Ok(response) };
            tokio::time::sleep(pause).await;
        }
        once(client, request).await
    };
    let timed = async { Ok(tokio::time::timeout(TIMEOUT, retried).await) };
    let response = block_on(Box::pin(timed)).map_err(ClientError::Refused)?;
    let response = response.unwrap_or_else(|_| Err(Silence::from(format!("timeout after {TIMEOUT:?}"))));
    let response = response.map_err(|Silence { why, may_have_arrived }| {
        let server = request.server.to_owned();
        if may_have_arrived && request.method != Method::GET {
            ClientError::WriteUnknown { server, why }
        } else {
            ClientError::NoResponse { server, why }
        }
    })?;
    for warning in response.headers().get_all(WARNING) {
        let warning = String::from_utf8_lossy(warning.as_bytes());
        drop(writeln!(std::io::stderr(), "Warning: {}", one_line(&warning_text(&warning))));
    }
    Ok(response)
}

/// Returns the body of a response, or its error. Only a `Status` yields a reason: a proxy's 404 does not mean that an
/// object is absent.
pub(super) fn decode(request: &Request<'_>, response: &Response<Vec<u8>>) -> Result<Value, ClientError> {
    let (code, body) = (response.status(), serde_json::from_slice::<Value>(response.body()));
    match body {
        Ok(body) if code.is_success() => Ok(body),
        _ if code == StatusCode::UNAUTHORIZED => Err(ClientError::Unauthorized),
        Ok(status) if status["kind"] == "Status" => {
            let text = |field: &str| status[field].as_str().unwrap_or(code.as_str());
            // The message can come from a tenant's webhook. Its lines are marked, so that none looks like this
            // program's output.
            Err(ClientError::Status {
                reason: text("reason").to_owned(),
                message: text("message").trim().replace('\n', "\n  | "),
            })
        }
        _ => Err(ClientError::Refused(format!(
            "{}{} responds with {code}, and not as the Kubernetes API: check the server of the kubeconfig",
            request.server, request.path
        ))),
    }
}

/// Downloads a URL, without the kubeconfig's credentials.
pub(crate) fn download(url: &str) -> Result<Vec<u8>, ClientError> {
    let (mut next, wrong) = (url.to_owned(), |why: String| ClientError::Refused(format!("{url}: {why}")));
    for _ in 0..=REDIRECTS_MAX {
        let target: Uri = next.parse().map_err(|error| wrong(explained(error)))?;
        let (scheme, authority) =
            target.scheme().zip(target.authority()).ok_or_else(|| wrong("it leads to no URL".to_owned()))?;
        let server = format!("{scheme}://{authority}");
        let config =
            transport::config_of_url(server.parse().map_err(|error| wrong(explained(error)))?, None).map_err(wrong)?;
        let path = target.path_and_query().map_or("/", |path| path.as_str());
        let request = Request { server: &server, method: Method::GET, path, accept: "*/*", body: &Value::Null };
        let response = send(&connection::client(config, &Credentials::default()).map_err(wrong)?, &request)?;
        next = match response.headers().get(LOCATION).and_then(|location| location.to_str().ok()) {
            _ if response.status().is_success() => return Ok(response.into_body()),
            Some(path) if path.starts_with('/') => format!("{server}{path}"),
            Some(location) => location.to_owned(),
            None => return Err(wrong(format!("the response is {}", response.status()))),
        };
    }
    Err(wrong(format!("it redirects more than {REDIRECTS_MAX} times")))
}

/// Sends a request without retries and without a timeout.
pub(super) async fn once(client: &Client, request: &Request<'_>) -> Result<Response<Vec<u8>>, Silence> {
    let mut builder = http::Request::builder().method(&request.method).uri(request.path).header(ACCEPT, request.accept);
    let mut body = Vec::new();
    if !request.body.is_null() {
        let is_patch = request.method == Method::PATCH;
        builder = builder.header(CONTENT_TYPE, if is_patch { "application/merge-patch+json" } else { super::JSON });
        body = request.body.to_string().into_bytes();
    }
    transfer(client, builder, body, RESPONSE_BYTES_MAX).await
}

/// Like [`once`], for a body of any media type.
pub(super) async fn transfer(
    client: &Client,
    builder: http::request::Builder,
    body: Vec<u8>,
    response_bytes_max: usize,
) -> Result<Response<Vec<u8>>, Silence> {
    let builder = builder.header(USER_AGENT, PROGRAM);
    let response = client.send(builder.body(body.into()).map_err(explained)?).await.map_err(|error| match error {
        kube_client::Error::Service(error) => Silence {
            why: explained(&*error),
            may_have_arrived: !error.downcast_ref().is_some_and(legacy::Error::is_connect),
        },
        error => explained(error).into(),
    })?;
    let (head, body) = response.into_parts();
    let body = Limited::new(body, response_bytes_max).collect().await.map_err(|error| explained(&*error))?;
    Ok(Response::from_parts(head, body.to_bytes().into()))
}

/// The delay that a busy server requests by `Retry-After`. `None` if it does not fit into the timeout.
fn retry_after(response: &Response<Vec<u8>>) -> Option<Duration> {
    let is_busy = response.status() == StatusCode::TOO_MANY_REQUESTS || response.status().is_server_error();
    let seconds = response.headers().get(RETRY_AFTER).filter(|_| is_busy)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds)).filter(|pause| *pause < TIMEOUT)
}

/// The text of `299 - "text"` (RFC 7234, 5.5).
fn warning_text(header: &str) -> String {
    let Some((_, quoted)) = header.split_once('"') else { return header.to_owned() };
    let (mut text, mut characters) = (String::new(), quoted.chars());
    while let Some(character) = characters.next().filter(|character| *character != '"') {
        text.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_status_says_that_an_object_is_absent() {
        let request =
            Request { server: "https://eu", method: Method::DELETE, path: "/x", accept: "", body: &Value::Null };
        let is_absent = |body: &str| {
            let response = Response::builder().status(404).body(body.into()).unwrap();
            crate::kube::unless("NotFound", decode(&request, &response)).is_ok()
        };
        assert!(
            is_absent(r#"{"kind": "Status", "reason": "NotFound"}"#) && !is_absent("<h1>404</h1>") && !is_absent("{}")
        );
    }

    #[test]
    fn a_warning_is_shown_without_its_quotes() {
        assert_eq!(warning_text(r#"299 - "unknown field \"a\\b\"" "date""#), r#"unknown field "a\b""#);
    }
}
