//! Sends the page's requests to a region that answers. They change nothing, so one that fails is sent once more.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hanse_agent::error::explained;
use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use http::request::Parts;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::{Bytes, Incoming};
use kube_client::client::Body;
use serde_json::json;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::client::ClientError;
use crate::kube::{Kube, PROGRAM};

const SELF_REVIEW: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const REVIEW_BYTES_MAX: usize = 64 << 10;
/// The wait for a request's body, and for the head of a response. It exceeds a daemon's own wait for another region.
const TIMEOUT: Duration = Duration::from_secs(12);
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

/// The status and the message of a request that has no response.
type Failure = (StatusCode, String);

pub(super) struct Relay {
    /// A credential plugin or the search for a region runs once, while the other requests wait.
    kube: Arc<Mutex<Kube>>,
    /// The context's workspace, if the credentials count only there. Paths outside all workspaces get it as a prefix.
    place: String,
    /// When the credentials were last given up.
    renewed: Mutex<Option<Instant>>,
}

impl Relay {
    /// Tries the credentials. A region that is away is no error: the page waits for it.
    pub(super) fn new(kube: &Kube) -> Result<Self, ClientError> {
        let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
        let mut place = String::new();
        match kube.post(SELF_REVIEW, &review) {
            Err(ClientError::Unauthorized) => {
                kube.context()?.place().clone_into(&mut place);
                kube.post(&format!("{place}{SELF_REVIEW}"), &review)?;
            }
            Err(error @ ClientError::Refused(_)) => return Err(error),
            _ => {}
        }
        Ok(Self { kube: Arc::new(Mutex::new(kube.clone())), place, renewed: Mutex::default() })
    }

    pub(super) async fn send(&self, request: &Parts, body: Incoming) -> Result<(StatusCode, Body), Failure> {
        let Ok(Ok(body)) = timeout(TIMEOUT, Limited::new(body, REVIEW_BYTES_MAX).collect()).await else {
            return Err((StatusCode::BAD_REQUEST, format!("a review has at most {REVIEW_BYTES_MAX} bytes")));
        };
        let body = body.to_bytes();
        match self.attempt(request, &body).await {
            (_, true) => self.attempt(request, &body).await.0,
            (response, false) => response,
        }
    }

    /// Also returns whether other credentials or another region may do better.
    async fn attempt(&self, request: &Parts, body: &Bytes) -> (Result<(StatusCode, Body), Failure>, bool) {
        let (client, server) =
            match self.with_kube(Kube::upstream).await.and_then(|own| own.map_err(|why| why.to_string())) {
                Ok(upstream) => upstream,
                Err(why) => return (Err((StatusCode::BAD_GATEWAY, why)), false),
            };
        let is_at_host = !request.uri.path().starts_with("/clusters/");
        let place = if is_at_host && !request.uri.path().starts_with("/admin/") { &*self.place } else { "" };
        let mut sent = Request::builder().method(&request.method).uri(format!("{place}{}", request.uri));
        sent = sent.header(USER_AGENT, PROGRAM).header(CONTENT_TYPE, "application/json");
        sent = request.headers.get_all(ACCEPT).iter().fold(sent, |sent, value| sent.header(ACCEPT, value));
        let exchange =
            async { client.send(sent.body(body.clone().into()).map_err(explained)?).await.map_err(explained) };
        let response = timeout(TIMEOUT, exchange).await.unwrap_or_else(|_| Err(format!("timeout after {TIMEOUT:?}")));
        let response = response.map(|own| (own.status(), own.into_body()));
        let response = response.map_err(|why| (StatusCode::BAD_GATEWAY, format!("no response from {server}: {why}")));
        let forgotten = match response {
            Ok((StatusCode::UNAUTHORIZED, _)) if self.may_renew().await => {
                self.with_kube(Kube::forget_credentials).await
            }
            // Within a workspace, 503 can mean that only its home is away.
            Ok((code, _)) if code != StatusCode::SERVICE_UNAVAILABLE || !is_at_host => return (response, false),
            _ => self.with_kube(move |kube| kube.forget_server(&server)).await,
        };
        (response, forgotten.is_ok())
    }

    /// The page goes on asking after a 401, and a credential plugin may open a browser each time.
    async fn may_renew(&self) -> bool {
        let mut renewed = self.renewed.lock().await;
        let is_due = renewed.is_none_or(|at| at.elapsed() >= RENEWAL_PAUSE);
        if is_due {
            *renewed = Some(Instant::now());
        }
        is_due
    }

    /// [`Kube`] blocks.
    async fn with_kube<T: Send + 'static>(&self, work: impl FnOnce(&Kube) -> T + Send + 'static) -> Result<T, String> {
        let kube = Arc::clone(&self.kube).lock_owned().await;
        spawn_blocking(move || work(&kube)).await.map_err(explained)
    }
}
