//! The requests of a syncer to one API server: a cluster, or a region of Hanse. Each has a timeout and a limit of size.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, RETRY_AFTER, USER_AGENT, WARNING};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use kube_client::client::Body;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::lease::Tenure;
use super::object::field;
use crate::cluster::{Cluster, State, said};
use crate::error::explained;
use crate::kubeconfig::text;

/// Above the ten seconds that a webhook has by default.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The pauses of all retries stay within [`TIMEOUT`], so that a busy server does not count as lost.
const RETRIES_MAX: usize = 3;
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(4);
const PAGE_ITEMS: usize = 200;
const RESPONSE_BYTES_MAX: usize = PAGE_ITEMS * (3 << 20);
pub(super) const JSON: &str = "application/json";
pub(super) const MERGE_PATCH: &str = "application/merge-patch+json";
pub(super) const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// Why a request has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Failure {
    /// The server's code and `Status`.
    #[error("{}", text(&.1["message"]))]
    Status(u16, Value),
    /// No usable response. A write may have happened.
    #[error("{0}")]
    Unanswered(String),
}

impl Failure {
    pub(super) fn code(&self) -> Option<u16> {
        if let Self::Status(code, _) = self { Some(*code) } else { None }
    }

    /// Whether a cluster has judged the object, so that the same request would fail again.
    pub(super) fn is_refusal(&self) -> bool {
        let Self::Status(code, status) = self else { return false };
        let says = |words: &[&str]| words.iter().any(|word| text(&status["message"]).contains(word));
        // A new namespace gets its rights and the status of its quota a moment later.
        let is_early = *code == 403 && says(&["User \"hanse-export:", "status unknown for quota"]);
        says(&["denied the request", "failed to create typed"]) || matches!(code, 400 | 403 | 413 | 422) && !is_early
    }
}

#[derive(Clone)]
pub(super) struct Api {
    state: watch::Receiver<State>,
    /// Stands before each path.
    base: String,
    /// The user to impersonate.
    user: Option<String>,
    /// If set, writes are sent only while this process holds the Lease.
    tenure: Option<Arc<Tenure>>,
    /// If set, a timeout counts as a failed probe.
    probes: Option<watch::Sender<State>>,
}

#[derive(Deserialize)]
struct Page<'a> {
    metadata: Value,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

impl Api {
    /// Requests fail at once while the server does not answer its probes.
    pub(super) fn new(state: watch::Receiver<State>) -> Self {
        Self { state, base: String::new(), user: None, tenure: None, probes: None }
    }

    pub(super) fn of_cluster(cluster: &Cluster, user: &str) -> Self {
        Self { user: Some(user.to_owned()), ..Self::new(cluster.state.subscribe()) }
    }

    /// For requests that recur beside the probes. They can take the dead connection that a probe would have found.
    pub(super) fn probing(self, cluster: &Cluster) -> Self {
        Self { probes: Some(cluster.state.clone()), ..self }
    }

    /// Runs requests until they end, their time is up, or a probe of the server fails.
    pub(super) async fn within<T>(
        &self,
        time: Duration,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let mut state = self.state.clone();
        let failed = async { state.wait_for(|state| matches!(state, Some(Err(_)))).await.ok()?.clone()?.err() };
        tokio::select! {
            done = Box::pin(work) => done,
            Some(why) = failed => Err(Failure::Unanswered(why)),
            () = tokio::time::sleep(time) => {
                let why = format!("no response within {time:?}");
                self.probes.iter().for_each(|state| drop(state.send_replace(Some(Err(why.clone())))));
                Err(Failure::Unanswered(why))
            }
        }
    }

    pub(super) fn below(&self, path: &str) -> Self {
        Self { base: format!("{}{path}", self.base), ..self.clone() }
    }

    pub(super) fn fenced(&self, tenure: &Arc<Tenure>) -> Self {
        Self { tenure: Some(Arc::clone(tenure)), ..self.clone() }
    }

    /// `None` if the object does not exist. A 404 for anything else, such as its resource, is a failure.
    pub(super) async fn get(&self, path: &str) -> Result<Option<Value>, Failure> {
        match self.object(Method::GET, path, JSON, &Value::Null).await {
            Err(Failure::Status(404, status)) if status["details"]["name"].as_str() == path.rsplit('/').next() => {
                Ok(None)
            }
            object => Ok(Some(object?.0)),
        }
    }

    pub(super) async fn create(&self, collection: &str, object: &Value) -> Result<Value, Failure> {
        Ok(self.object(Method::POST, collection, JSON, object).await?.0)
    }

    /// Creates an object. `None` if its name is taken.
    pub(super) async fn create_new(&self, collection: &str, object: &Value) -> Result<Option<Value>, Failure> {
        match self.create(collection, object).await {
            Err(Failure::Status(409, status)) if status["reason"] == "AlreadyExists" => Ok(None),
            created => created.map(Some),
        }
    }

    pub(super) async fn update(&self, path: &str, object: &Value) -> Result<Value, Failure> {
        Ok(self.object(Method::PUT, path, JSON, object).await?.0)
    }

    pub(super) async fn merge(&self, path: &str, patch: &Value) -> Result<Value, Failure> {
        Ok(self.object(Method::PATCH, path, MERGE_PATCH, patch).await?.0)
    }

    /// A forced server-side apply. `options` begins with the name of the manager. Also returns the server's warnings.
    pub(super) async fn apply(
        &self,
        path: &str,
        options: &str,
        object: &Value,
    ) -> Result<(Value, Vec<String>), Failure> {
        let path = format!("{path}?force=true&fieldManager={options}");
        self.object(Method::PATCH, &path, "application/apply-patch+yaml", object).await
    }

    /// Deletes the object with this uid, if it is still there.
    pub(super) async fn delete(&self, path: &str, uid: &str) -> Result<(), Failure> {
        self.delete_with(path, &json!({"uid": uid})).await
    }

    /// Deletes an object unless it has changed since it was read.
    pub(super) async fn delete_unchanged(&self, path: &str, read: &Value) -> Result<(), Failure> {
        self.delete_with(path, &json!({"uid": field(read, "uid"), "resourceVersion": field(read, "resourceVersion")}))
            .await
    }

    pub(super) async fn delete_with(&self, path: &str, preconditions: &Value) -> Result<(), Failure> {
        self.delete_by_policy(path, preconditions, "Background").await
    }

    pub(super) async fn delete_by_policy(
        &self,
        path: &str,
        preconditions: &Value,
        policy: &str,
    ) -> Result<(), Failure> {
        let options = json!({"preconditions": preconditions, "propagationPolicy": policy});
        match self.exchange(Method::DELETE, path, (JSON, JSON), options.to_string().into()).await {
            Err(Failure::Status(404, _)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    /// Visits the items of a list, page by page, and returns its `resourceVersion`.
    pub(super) async fn list(&self, path: &str, accept: &str, mut visit: impl FnMut(Value)) -> Result<String, Failure> {
        let first = with_query(path, &format!("limit={PAGE_ITEMS}"));
        let mut next = first.clone();
        loop {
            let (_, body) = self.exchange(Method::GET, &next, (accept, JSON), Bytes::new()).await?;
            let page: Page<'_> = serde_json::from_slice(&body).map_err(unanswered)?;
            page.items.into_iter().flatten().filter_map(readable).for_each(&mut visit);
            let token: String = form_urlencoded::byte_serialize(text(&page.metadata["continue"]).as_bytes()).collect();
            if token.is_empty() {
                return Ok(text(&page.metadata["resourceVersion"]).to_owned());
            }
            next = format!("{first}&continue={token}");
        }
    }

    /// The metadata of all items of a list.
    pub(super) async fn list_metadata(&self, path: &str) -> Result<Vec<Value>, Failure> {
        let mut all = Vec::new();
        self.list(path, METADATA_LIST, |item| all.push(item)).await?;
        Ok(all)
    }

    /// The body of a GET that streams.
    pub(super) async fn stream(&self, path: &str, accept: &str) -> Result<Body, Failure> {
        self.within(TIMEOUT, async {
            Ok(self.send(Method::GET, path, (accept, JSON), Bytes::new()).await?.into_body())
        })
        .await
    }

    async fn object(
        &self,
        method: Method,
        path: &str,
        form: &str,
        body: &Value,
    ) -> Result<(Value, Vec<String>), Failure> {
        self.write(method, path, form, if body.is_null() { Bytes::new() } else { body.to_string().into() }).await
    }

    /// The response to a GET, in one of the forms of JSON.
    pub(super) async fn read(&self, path: &str, accept: &str) -> Result<Value, Failure> {
        let (_, body) = self.exchange(Method::GET, path, (accept, JSON), Bytes::new()).await?;
        serde_json::from_slice(&body).map_err(unanswered)
    }

    /// Sends a body of any form. Returns the object and the server's warnings.
    pub(super) async fn write(
        &self,
        method: Method,
        path: &str,
        form: &str,
        body: Bytes,
    ) -> Result<(Value, Vec<String>), Failure> {
        let (headers, body) = self.exchange(method, path, (JSON, form), body).await?;
        let warning = |line: &http::HeaderValue| serde_json::from_str(line.to_str().ok()?.splitn(3, ' ').nth(2)?).ok();
        let warnings = headers.get_all(WARNING).iter().filter_map(warning).collect();
        Ok((serde_json::from_slice(&body).map_err(unanswered)?, warnings))
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        forms: (&str, &str),
        body: Bytes,
    ) -> Result<(HeaderMap, Bytes), Failure> {
        self.within(TIMEOUT, async {
            let (head, body) = self.send(method, path, forms, body).await?.into_parts();
            Ok((head.headers, whole(body).await?))
        })
        .await
    }

    /// Repeats a request that the server has not begun, and asks for again later. The caller limits the time.
    async fn send(
        &self,
        method: Method,
        path: &str,
        forms: (&str, &str),
        body: Bytes,
    ) -> Result<Response<Body>, Failure> {
        let mut retries = 0..RETRIES_MAX;
        loop {
            let response = self.send_once(method.clone(), path, forms, body.clone()).await?;
            let code = response.status();
            if code.is_success() {
                return Ok(response);
            }
            if let Some(pause) = retry_after(&response).filter(|_| retries.next().is_some()) {
                tokio::time::sleep(pause).await;
                continue;
            }
            let status = serde_json::from_slice(&whole(response.into_body()).await?).ok().filter(Value::is_object);
            return Err(Failure::Status(code.as_u16(), status.unwrap_or_else(|| json!({"message": code.to_string()}))));
        }
    }

    async fn send_once(
        &self,
        method: Method,
        path: &str,
        (accept, content_type): (&str, &str),
        body: Bytes,
    ) -> Result<Response<Body>, Failure> {
        if method != Method::GET && self.tenure.as_ref().is_some_and(|tenure| !tenure.holds()) {
            return Err(Failure::Unanswered("this process does not hold the Lease".to_owned()));
        }
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.base));
        request = request.header(ACCEPT, accept).header(CONTENT_TYPE, content_type).header(USER_AGENT, "hanse-agent");
        if let Some(user) = &self.user {
            request = request.header("impersonate-user", user);
        }
        let client = self.state.borrow().clone().unwrap_or_else(|| Err("it has not been reached yet".to_owned()));
        let (client, request) = (client.map_err(Failure::Unanswered)?, request.body(body.into()));
        client.send(request.map_err(unanswered)?).await.map_err(|error| Failure::Unanswered(said(error)))
    }
}

/// The pause that a 429 asks for, unless the request cannot wait so long.
fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    let is_throttled = response.status() == StatusCode::TOO_MANY_REQUESTS;
    Some(Duration::from_secs(seconds)).filter(|pause| is_throttled && *pause <= RETRY_PAUSE_MAX)
}

/// Parses one object of a list or a watch. One that is nested too deeply must not hide the others.
pub(super) fn readable(raw: &RawValue) -> Option<Value> {
    serde_json::from_str(raw.get()).inspect_err(|error| tracing::warn!("an object is skipped: {error}")).ok()
}

pub(super) fn with_query(path: &str, query: &str) -> String {
    format!("{path}{}{query}", if path.contains('?') { '&' } else { '?' })
}

pub(super) fn unanswered(error: impl std::error::Error) -> Failure {
    Failure::Unanswered(explained(error))
}

async fn whole(body: Body) -> Result<Bytes, Failure> {
    let collected = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Ok(collected.map_err(|error| unanswered(&*error))?.to_bytes())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::ready;

    use kube_client::Client;

    use super::*;

    /// The code with which a creation ends at a server that first gives so many responses with a code and `Retry-After`.
    async fn outcome(times: usize, code: u16, seconds: &'static str) -> u16 {
        let mut codes = std::iter::repeat_n(code, times);
        let server = tower::service_fn(move |_: Request<Body>| {
            let response = Response::builder().status(codes.next().unwrap_or(201)).header(RETRY_AFTER, seconds);
            ready(Ok::<_, Infallible>(response.body(Body::from(b"{}".to_vec())).unwrap()))
        });
        let (_sender, state) = watch::channel(Some(Ok(Client::new(server, "default"))));
        Api::new(state).create("/things", &json!({})).await.map_or_else(|failure| failure.code().unwrap(), |_| 201)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_429_with_a_short_pause_is_repeated_and_only_three_times() {
        for (times, code, seconds, end) in
            [(3, 429, "4", 201), (4, 429, "1", 429), (1, 429, "60", 429), (1, 504, "1", 504)]
        {
            assert_eq!(outcome(times, code, seconds).await, end, "{times} times {code}");
        }
    }
}
