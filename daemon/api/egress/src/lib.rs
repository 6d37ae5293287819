//! The outbound HTTPS client for calls that tenants configure: admission webhooks, conversion webhooks and OIDC
//! issuers. Servers that the operator configures are called by the same client code, through a [`Caller`].
//!
//! Promise: all of these calls follow one set of rules.
//! - A host name is resolved once, and the client connects only to an address that the operator's [`AddressRules`]
//!   (`[egress]` in the configuration) allow.
//! - Certificates are verified against the tenant's CA bundle or the system's roots.
//! - Only a call to a server of the operator uses the environment's proxy, which then resolves the name.
//! - Only a GET follows redirects, and each new URL is under all of these rules.
//! - A POST is repeated while the server asks for that with `Retry-After`, within the call's timeout.
//! - A response has at most [`EGRESS_RESPONSE_BYTES_MAX`] bytes, and every call has a timeout.
//! - Concurrency is limited per logical cluster, per host and in total.
//! - An error never includes a response body, so tenants cannot use the client to read what other servers serve.
//!
//! It must not know the meaning of requests and responses.
//!
//! ```text
//! Post ─► permits (cluster, host, total) ─► pool ─► connect (resolve, rules, TCP, TLS) ─► HTTP/1.1 or HTTP/2 ─► Bytes
//! ```
//!
//! Reading order: this file, `endpoint`, `address`, `concurrency_limit`, `pool`, `connect`, `proxied`, `trust`, `retry`, `redirect`, `metrics`, `waits`.

pub mod address;
mod concurrency_limit;
mod connect;
pub mod endpoint;
pub mod metrics;
mod pool;
mod proxied;
mod redirect;
mod retry;
mod trust;
pub mod waits;

pub mod stream;

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_base::net::BoxFuture;
use hanse_metrics::exposition::Exposition;
use hanse_proxy::environment::of_environment;
use http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use http::{Method, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use rustls::ClientConfig;
use tokio::sync::{OnceCell, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::address::AddressRules;
use crate::concurrency_limit::{ConcurrencyLimit, Permit};
use crate::connect::{SendError, Sender};
use crate::endpoint::{Endpoint, Trust};
use crate::metrics::Metrics;
use crate::pool::Pool;

/// A whole response.
type Response = http::Response<Bytes>;

/// One call of a webhook: a POST of a JSON document.
#[derive(Debug, Clone)]
pub struct Post {
    /// The target of the call.
    pub endpoint: Arc<Endpoint>,
    /// The logical cluster on whose behalf the call is made.
    pub cluster: ClusterId,
    /// The document.
    pub body: Bytes,
    /// The timeout, from the start of the call to the last byte of the response. Capped at `EGRESS_TIMEOUT_MAX`.
    pub timeout: Duration,
    /// Whether to send the timeout as a URL parameter. As upstream, admission webhooks receive it and conversion
    /// webhooks do not.
    pub reports_timeout: bool,
}

impl Post {
    fn timeout(&self) -> Duration {
        self.timeout.min(EGRESS_TIMEOUT_MAX)
    }

    /// The URL with its parameters.
    fn url(&self) -> String {
        let url = self.endpoint.url();
        if !self.reports_timeout {
            return url.to_owned();
        }
        // As upstream, in whole seconds, rounded up.
        format!("{url}?timeout={}s", self.timeout().as_millis().div_ceil(1000))
    }
}

/// An outbound HTTPS client.
pub trait Egress: Send + Sync + 'static {
    /// Sends the document and returns the body of a 2xx response.
    ///
    /// # Errors
    /// [`EgressError`]: the call failed or the status is not 2xx. The server may have processed the request.
    fn post(&self, call: Post) -> BoxFuture<'_, Result<Bytes, EgressError>>;

    /// Like [`Egress::post`], with GET. The call's body is empty. Follows redirects.
    ///
    /// # Errors
    /// [`Fault`]: the call failed or the status is not 2xx.
    fn get(&self, call: Post) -> BoxFuture<'_, Result<Bytes, Fault>>;

    /// Opens a connection for a mount; see [`stream`]. A client without sockets refuses.
    ///
    /// # Errors
    /// [`Fault`]: there is no connection.
    fn open<'a>(&'a self, _endpoint: &'a Endpoint) -> BoxFuture<'a, Result<stream::Stream, Fault>> {
        Box::pin(std::future::ready(Err(Fault::Broken("this client opens no connections".to_owned()))))
    }

    /// Whether the rules forbid every address of the endpoint now. It makes no connection, and has no timeout. A name
    /// that does not resolve is not forbidden.
    fn forbids<'a>(&'a self, _endpoint: &'a Endpoint) -> BoxFuture<'a, bool> {
        Box::pin(std::future::ready(false))
    }
}

/// A client, and the logical cluster whose limits its calls count against.
#[derive(Clone)]
pub struct Caller {
    /// The client that makes the calls.
    pub egress: Arc<dyn Egress>,
    /// The key under which the client limits concurrent calls.
    pub cluster: ClusterId,
}

impl Caller {
    /// Creates a separate client for a server that the operator configures. Tenants cannot exhaust its limits, and it
    /// may connect to this machine. It uses the proxy of `HTTPS_PROXY` and `NO_PROXY`, as kube-apiserver does.
    ///
    /// # Panics
    /// Never: the logical cluster's name is a valid id.
    #[must_use]
    pub fn of_operator() -> Self {
        let egress = Arc::new(HttpsEgress::new(AddressRules::default().with_loopback()).through(of_environment));
        Self { egress, cluster: ClusterId::new("system:operator").expect("it is an id") }
    }

    /// Sends a GET to `endpoint` and returns the response body.
    ///
    /// # Errors
    /// [`Fault`]: the call failed or the status is not 2xx.
    pub async fn get(&self, endpoint: &Arc<Endpoint>) -> Result<Bytes, Fault> {
        self.egress.get(Post { timeout: EGRESS_TIMEOUT_MAX, ..self.call(endpoint, Bytes::new()) }).await
    }

    /// Posts `body` to `endpoint` and returns the response body.
    ///
    /// # Errors
    /// [`EgressError`]: the call failed or the status is not 2xx. The server may have processed the request.
    pub async fn post(&self, endpoint: &Arc<Endpoint>, body: Bytes) -> Result<Bytes, EgressError> {
        self.egress.post(self.call(endpoint, body)).await
    }

    /// Like [`Caller::post`], for a document without side effects. Repeats it after a passing failure, for up to 30 seconds.
    ///
    /// # Errors
    /// [`EgressError`]: that of the last try.
    pub async fn post_retrying(&self, endpoint: &Arc<Endpoint>, body: Bytes) -> Result<Bytes, EgressError> {
        let (deadline, mut tries) = (Instant::now() + EGRESS_TIMEOUT_MAX, 0);
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let response = self.egress.post(Post { timeout, ..self.call(endpoint, body.clone()) }).await;
            tries += 1;
            match response.as_ref().err().and_then(|error| retry::backoff(&error.fault, tries)) {
                Some(pause) if Instant::now() + pause < deadline => tokio::time::sleep(pause).await,
                _ => return response,
            }
        }
    }

    fn call(&self, endpoint: &Arc<Endpoint>, body: Bytes) -> Post {
        let (endpoint, cluster) = (Arc::clone(endpoint), self.cluster.clone());
        Post { endpoint, cluster, body, timeout: CALLER_TIMEOUT, reports_timeout: false }
    }
}

/// A call that produced no usable response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EgressError {
    /// The URL of the call, with its parameters.
    pub(crate) url: String,
    /// The cause.
    pub fault: Fault,
}

/// The cause of a failed call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The timeout expired. The caller may retry.
    #[error("context deadline exceeded")]
    TimedOut,
    /// A concurrency limit (per logical cluster, per host or total) was reached, and no permit became free in time.
    #[error("too many calls are under way, please try again later")]
    Busy,
    /// The host name does not resolve.
    #[error("dial tcp: lookup {0}: {1}")]
    Unresolved(String, String),
    /// The operator's rules forbid the address.
    #[error("dial tcp {0}: the address is not one that may be called from here")]
    ForbiddenAddress(IpAddr),
    /// The TCP connection could not be established.
    #[error("dial tcp {0}: connect: {1}")]
    Unreachable(String, String),
    /// The TLS handshake failed: the server's certificate does not verify, or the server supports no secure TLS.
    #[error("{0}")]
    Untrusted(String),
    /// The connection broke, or the response is not HTTP.
    #[error("{0}")]
    Broken(String),
    /// The response exceeds the size limit.
    #[error("the answer has more than {EGRESS_RESPONSE_BYTES_MAX} bytes")]
    TooLarge,
    /// The status is not 2xx. The response body is withheld.
    #[error("{}", status_text(*.0))]
    Status(u16),
}

/// Formats like client-go: a transport error follows the method and URL, and a status error stands alone.
impl fmt::Display for EgressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.fault {
            Fault::Status(_) => write!(f, "{}", self.fault),
            fault => write!(f, "Post {}: {fault}", hanse_schema::cause::quote(&self.url)),
        }
    }
}

impl std::error::Error for EgressError {}

/// The messages of apimachinery's `NewGenericServerResponse` for a response without a usable body.
fn status_text(code: u16) -> String {
    match code {
        300..=399 => format!("the server responded with a redirect (status code {code}), which is not followed"),
        400 => "the server rejected our request for an unknown reason".to_owned(),
        401 => "the server has asked for the client to provide credentials".to_owned(),
        404 => "the server could not find the requested resource".to_owned(),
        405 => "the server does not allow this method on the requested resource".to_owned(),
        406 => "the server was unable to respond with a content type that the client supports".to_owned(),
        409 => "the server reported a conflict".to_owned(),
        422 => "the server rejected our request due to an error in our request".to_owned(),
        429 => "the server has received too many requests and has asked us to try again later".to_owned(),
        403 | 415 => "unknown".to_owned(),
        503 => "the server is currently unable to handle the request".to_owned(),
        504 => {
            "the server was unable to return a response in the time allotted, but may still be processing the request"
                .to_owned()
        }
        500.. => "an error on the server (\"unknown\") has prevented the request from succeeding".to_owned(),
        _ => format!("the server responded with the status code {code} but did not return more information"),
    }
}

/// The client implementation on real sockets.
pub struct HttpsEgress {
    rules: AddressRules,
    pool: Pool,
    clusters: ConcurrencyLimit,
    hosts: ConcurrencyLimit,
    calls: Arc<Semaphore>,
    /// Limits name resolutions: each occupies a thread and cannot be cancelled.
    resolutions: Arc<Semaphore>,
    /// The TLS configuration for endpoints without a CA bundle. Loads the system's roots on first use.
    system: OnceCell<Arc<ClientConfig>>,
    /// The tasks that drive the open connections. Dropping this value aborts them.
    connections: Mutex<JoinSet<()>>,
    measures: Metrics,
    reserve: fn(usize) -> bool,
    proxy: Box<ProxyOf>,
}

/// Returns the proxy for a URL, if it has one.
type ProxyOf = dyn Fn(&Uri) -> Option<String> + Send + Sync;

impl HttpsEgress {
    /// Creates a client with these address rules.
    #[must_use]
    pub fn new(rules: AddressRules) -> Self {
        Self {
            rules,
            pool: Pool::default(),
            clusters: ConcurrencyLimit::new(EGRESS_CALLS_PER_CLUSTER_MAX),
            hosts: ConcurrencyLimit::new(EGRESS_CALLS_PER_HOST_MAX),
            calls: Arc::new(Semaphore::new(EGRESS_CALLS_MAX)),
            resolutions: Arc::new(Semaphore::new(EGRESS_RESOLUTIONS_MAX)),
            system: OnceCell::new(),
            connections: Mutex::default(),
            measures: Metrics::new(),
            reserve: |_| true,
            proxy: Box::new(|_| None),
        }
    }

    /// Calls `reserve` with the length of each part of a response, in the caller's task. `false` fails the call.
    #[must_use]
    pub fn reserving(self, reserve: fn(usize) -> bool) -> Self {
        Self { reserve, ..self }
    }

    /// Calls a URL through the proxy that `proxy` returns for it.
    #[must_use]
    pub fn through(self, proxy: impl Fn(&Uri) -> Option<String> + Send + Sync + 'static) -> Self {
        Self { proxy: Box::new(proxy), ..self }
    }

    /// Writes the call metrics.
    pub fn write_metrics(&self, out: &mut Exposition) {
        self.measures.write(out, EGRESS_CALLS_MAX - self.calls.available_permits());
    }

    async fn call(&self, method: Method, call: &Post, deadline: Instant) -> Result<Response, Fault> {
        let slots = timeout_at(deadline, self.slots(call)).await;
        let Ok(_slots) = slots else { return Err(Fault::Busy) };
        let response = timeout_at(deadline, self.attempt(method, call)).await;
        response.unwrap_or(Err(Fault::TimedOut))
    }

    /// Posts until the server no longer asks for another try. A pause holds no permit.
    async fn post_until(&self, call: &Post, deadline: Instant) -> Result<Bytes, Fault> {
        let mut retries = 0;
        loop {
            let response = self.call(Method::POST, call, deadline).await?;
            match retry::requested(&response) {
                Some(pause) if retries < retry::REQUESTED_MAX && Instant::now() + pause < deadline => {
                    tokio::time::sleep(pause).await;
                    retries += 1;
                }
                _ => return successful(response),
            }
        }
    }

    /// Waits for the three permits. Always acquires them in this order, to prevent deadlock.
    async fn slots(&self, call: &Post) -> (Permit<'_>, Permit<'_>, Option<tokio::sync::OwnedSemaphorePermit>) {
        let cluster = self.clusters.take(call.cluster.as_str()).await;
        let host = self.hosts.take(call.endpoint.authority()).await;
        (cluster, host, Arc::clone(&self.calls).acquire_owned().await.ok())
    }

    async fn attempt(&self, method: Method, call: &Post) -> Result<Response, Fault> {
        let endpoint = &*call.endpoint;
        let destination = endpoint.destination();
        let mut connections = 0;
        loop {
            let mut sender = match self.pool.take(&destination) {
                Some(sender) => sender,
                None => {
                    let tls = self.tls(endpoint.trust()).await?;
                    let sender = connect::connect(endpoint, tls, &self.rules, self).await?;
                    self.pool.share(&destination, &sender);
                    connections += 1;
                    sender
                }
            };
            match sender.send(request(method.clone(), call)?).await {
                Ok(response) => return self.finish(sender, response, call).await,
                // The server has closed the connection or is about to, as nginx does after 1,000 requests.
                Err(SendError::Unprocessed(_)) if connections < CONNECTIONS_PER_CALL_MAX => {
                    self.pool.forget_shared(&destination)
                }
                Err(SendError::Unprocessed(fault) | SendError::Unknown(fault)) => return Err(fault),
            }
        }
    }

    /// Reads the response, and returns the connection to the pool if the whole body was read.
    async fn finish(&self, sender: Sender, response: http::Response<Incoming>, call: &Post) -> Result<Response, Fault> {
        let (head, frames) = response.into_parts();
        let mut frames = Limited::new(frames, EGRESS_RESPONSE_BYTES_MAX);
        let mut body = Vec::new();
        while let Some(frame) = frames.frame().await {
            let frame = frame.map_err(|error| match error.is::<LengthLimitError>() {
                true => Fault::TooLarge,
                false => Fault::Broken(format!("the answer broke off: {error}")),
            })?;
            let data = frame.into_data().unwrap_or_default();
            if !(self.reserve)(data.len()) {
                return Err(Fault::Broken("the server has no memory for the answer: try again later".to_owned()));
            }
            body.extend_from_slice(&data);
        }
        self.pool.give_back(call.endpoint.destination(), sender);
        Ok(Response::from_parts(head, body.into()))
    }

    async fn tls(&self, trust: &Trust) -> Result<Arc<ClientConfig>, Fault> {
        match trust {
            Trust::Bundle(config, _) => Ok(Arc::clone(config)),
            Trust::System => {
                let config = self.system.get_or_try_init(|| async {
                    let loaded = tokio::task::spawn_blocking(trust::system).await;
                    loaded.unwrap_or_else(|_| Err("the system's roots could not be read".to_owned()))
                });
                config.await.map(Arc::clone).map_err(Fault::Untrusted)
            }
        }
    }

    /// Drives a connection until it ends.
    fn drive(&self, connection: impl Future<Output = ()> + Send + 'static) {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        while connections.try_join_next().is_some() {}
        connections.spawn(connection);
    }
}

impl Egress for HttpsEgress {
    fn open<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, Result<stream::Stream, Fault>> {
        Box::pin(stream::open(self, endpoint))
    }

    fn forbids<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, bool> {
        Box::pin(async {
            let addresses = connect::resolve(endpoint, &self.resolutions).await;
            addresses.is_ok_and(|all| !all.iter().any(|address| self.rules.allow(address.ip())))
        })
    }

    fn post(&self, call: Post) -> BoxFuture<'_, Result<Bytes, EgressError>> {
        Box::pin(async move {
            let _wait = waits::begin();
            let begun = Instant::now();
            let response = self.post_until(&call, begun + call.timeout()).await;
            self.measures.ended(begun.elapsed(), response.as_ref().err());
            response.map_err(|fault| EgressError { url: call.url(), fault })
        })
    }

    fn get(&self, mut call: Post) -> BoxFuture<'_, Result<Bytes, Fault>> {
        Box::pin(async move {
            let deadline = Instant::now() + call.timeout();
            for _ in 0..redirect::REQUESTS_MAX {
                let response = self.call(Method::GET, &call, deadline).await?;
                match redirect::target(&call.endpoint, &response)? {
                    Some(endpoint) => call.endpoint = Arc::new(endpoint),
                    None => return successful(response),
                }
            }
            Err(Fault::Broken(format!("stopped after {} redirects", redirect::REQUESTS_MAX)))
        })
    }
}

impl fmt::Debug for HttpsEgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpsEgress").field("rules", &self.rules).finish_non_exhaustive()
    }
}

fn successful(response: Response) -> Result<Bytes, Fault> {
    let status = response.status();
    if status.is_success() { Ok(response.into_body()) } else { Err(Fault::Status(status.as_u16())) }
}

fn request(method: Method, call: &Post) -> Result<http::Request<Full<Bytes>>, Fault> {
    let mut request = http::Request::builder();
    if let Some(authorization) = &call.endpoint.authorization {
        request = request.header(http::header::AUTHORIZATION, authorization);
    }
    // Some CDNs refuse a GET that announces a body.
    if method != Method::GET {
        request = request.header(CONTENT_TYPE, "application/json").header(CONTENT_LENGTH, call.body.len());
    }
    let request = request
        .method(method)
        .uri(call.url())
        .header(ACCEPT, "application/json, */*")
        .header(USER_AGENT, concat!("hansed/", env!("CARGO_PKG_VERSION")))
        .body(Full::new(call.body.clone()));
    request.map_err(|error| Fault::Broken(format!("the request cannot be written: {error}")))
}

/// Maximum size of a response body, the same as upstream's for a webhook. A larger response fails the call.
pub const EGRESS_RESPONSE_BYTES_MAX: usize = 3 * 1024 * 1024;
/// Maximum timeout of a call. It is the timeout of conversion, and the upper bound of a webhook's `timeoutSeconds`.
pub(crate) const EGRESS_TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// Maximum number of new connections for one call, when the server keeps closing them without processing the request.
const CONNECTIONS_PER_CALL_MAX: usize = 3;
/// The timeout of [`Caller::post`].
const CALLER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent calls. At this limit or either of the next two, a call waits until its timeout.
pub(crate) const EGRESS_CALLS_MAX: usize = 512;
/// Maximum number of concurrent calls for one logical cluster.
pub(crate) const EGRESS_CALLS_PER_CLUSTER_MAX: usize = 64;
/// Maximum number of concurrent calls to one host and port.
pub(crate) const EGRESS_CALLS_PER_HOST_MAX: usize = 128;
/// Maximum number of concurrent name resolutions.
pub(crate) const EGRESS_RESOLUTIONS_MAX: usize = 32;
/// Maximum number of pooled connections. Above it, the least recently used one is closed.
pub(crate) const EGRESS_IDLE_CONNECTIONS_MAX: usize = 128;
