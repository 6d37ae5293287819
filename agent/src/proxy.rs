//! Serves a data connection: forwards each request to its cluster, impersonating the user that the daemon names.

mod asking;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use hanse_delivery::errand::{Errand, Purpose};
use hanse_tunnel::headers::{CLUSTER, HEAD_BYTES_MAX, HEADERS_MAX, ROLE, ROLES, USER, passing, stays_below};
use hanse_tunnel::message::IDLE_MAX;
use hanse_tunnel::request_target::RequestTarget;
use hanse_tunnel::splice::splice;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Version};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, BodyStream, Limited, StreamBody};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::upgrade::{self, Upgraded};
use hyper_util::rt::{TokioIo, TokioTimer};
use kube_client::client::Body;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::cluster::{Cluster, Clusters, PREFIX, said};
use crate::delivery::errand::Assignment;
use crate::session::is_of_workload;
use crate::transport::{is_watch, parameter};

/// Above the daemon's own limit.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// A watch that lasts this much longer than its `timeoutSeconds` has lost its cluster.
const WATCH_GRACE: Duration = Duration::from_secs(5);

type ResponseBody = UnsyncBoxBody<Bytes, kube_client::Error>;

/// The reason why there is no response from the cluster.
enum Refusal {
    Malformed,
    Away(String),
    /// Outcome unknown: the cluster may have received the request.
    Unanswered(String),
    /// A dry run has failed for another reason than its object.
    Undecided(String),
    /// An action names no object that was delivered for its consumer.
    NotDelivered,
    /// A request for pods or the like cannot go to the cluster as it is.
    Unfit(String),
    /// The consent allows no such request for its kind.
    NotAllowed(&'static str),
}

pub(crate) async fn serve(connection: Upgraded, clusters: Arc<Clusters>) {
    let (upgraded, mut upgrades) = mpsc::channel(1);
    let service = service_fn(move |mut request: Request<Incoming>| {
        let (clusters, upgraded) = (Arc::clone(&clusters), upgraded.clone());
        async move {
            let daemon = upgrade::on(&mut request);
            let mut name =
                request.headers().get(CLUSTER).and_then(|name| name.to_str().ok()).unwrap_or_default().to_owned();
            let mut answer =
                respond(&clusters, &mut name, request).await.unwrap_or_else(|refusal| status(&name, refusal));
            // After any response but 101 the connection must stay HTTP: it has the agent's credentials (as in
            // CVE-2018-1002105).
            if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
                drop(upgraded.try_send((daemon, upgrade::on(&mut answer))));
            }
            Ok::<_, Infallible>(answer)
        }
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX * 3 / 2);
    server.max_buf_size(HEAD_BYTES_MAX as usize).max_headers(HEADERS_MAX);
    if server.serve_connection(connection, service).with_upgrades().await.is_ok()
        && let Ok((daemon, cluster)) = upgrades.try_recv()
        && let Ok((daemon, cluster)) = tokio::try_join!(daemon, cluster)
    {
        splice(TokioIo::new(daemon), TokioIo::new(cluster)).await;
    }
}

/// `name` names the cluster. An errand changes it to the name that the user knows.
async fn respond(
    clusters: &Clusters,
    name: &mut String,
    mut request: Request<Incoming>,
) -> Result<Response<ResponseBody>, Refusal> {
    RequestTarget::from_header(&mut request);
    let (mut head, body) = request.into_parts();
    let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await.or(Err(Refusal::Malformed))?.to_bytes();
    if !stays_below(RequestTarget::of(&head.uri, &head.extensions).as_str()) {
        return Err(Refusal::Malformed);
    }
    let cluster = clusters.get(name).ok_or_else(unknown)?;
    if let Some(errand) = Errand::of(&head.headers) {
        return Box::pin(run_errand(cluster, name, &errand, head, body)).await;
    }
    head.headers = impersonating(&head.headers).ok_or(Refusal::Malformed)?;
    forward(cluster, head, body).await
}

fn unknown() -> Refusal {
    Refusal::Away("its agent does not offer it: check the contexts of its kubeconfig".to_owned())
}

async fn run_errand(
    cluster: &Cluster,
    shown: &mut String,
    errand: &Errand,
    mut head: Parts,
    body: Bytes,
) -> Result<Response<ResponseBody>, Refusal> {
    // The reason is for the cluster's owner, who finds it at the mount.
    if !matches!(*cluster.state.borrow(), Some(Ok(_))) && !matches!(errand.purpose, Purpose::Enter { .. }) {
        return Err(Refusal::Away("its API server does not answer".to_owned()));
    }
    let assignment = Assignment::of(cluster, errand).await.map_err(Refusal::Away)?;
    assignment.cluster_name().clone_into(shown);
    match &errand.purpose {
        Purpose::DryRun { resource } => {
            let verdict = assignment.dry_run(resource, &body).await.map_err(Refusal::Undecided)?;
            Ok(json_response(StatusCode::OK, &json!(verdict)))
        }
        Purpose::Decode { resource, namespace, replaced } => {
            let verdict = assignment.decode(resource, (namespace, replaced.as_deref()), body).await;
            Ok(json_response(StatusCode::OK, &json!(verdict.map_err(Refusal::Undecided)?)))
        }
        Purpose::Leftovers => {
            let names = assignment.leftovers().await.map_err(Refusal::Away)?;
            Ok(json_response(StatusCode::OK, &json!(names)))
        }
        Purpose::Ask => {
            if let Some(user) = assignment.reader_of_classes(head.uri.path()) {
                return asking::read_classes(cluster, &user, head).await;
            }
            let question = assignment.question(&head.method, head.uri.path()).ok_or(Refusal::NotAllowed(
                "a workspace only reads this kind, and has no proxy to pods. It can write pods, and delete replica sets",
            ))?;
            asking::respond(cluster, question, head, body).await
        }
        Purpose::Action => {
            let action =
                assignment.action(head.uri.path()).await.map_err(Refusal::Away)?.ok_or(Refusal::NotDelivered)?;
            let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            head.uri = format!("{}{query}", action.path).parse().or(Err(Refusal::Malformed))?;
            head.extensions.clear();
            head.headers = passing(&head.headers);
            head.headers.insert("impersonate-user", action.user.parse().or(Err(Refusal::Malformed))?);
            let changes = !head.method.is_safe();
            let response = forward(cluster, head, body).await?;
            if changes {
                assignment.conclude(&action).await;
            }
            Ok(response)
        }
        Purpose::Enter { namespace, name, user, role } => {
            name.clone_into(shown);
            let value = |text: &String| HeaderValue::from_str(text).or(Err(Refusal::Malformed));
            head.headers.insert(USER, value(user)?);
            head.headers.extend(role.as_ref().map(value).transpose()?.map(|role| (ROLE, role)));
            head.headers = impersonating(&head.headers).ok_or(Refusal::Malformed)?;
            forward(&*assignment.ordered_cluster(namespace, name).await.map_err(Refusal::Away)?, head, body).await
        }
    }
}

/// Sends a request whose headers impersonate a user.
async fn forward(cluster: &Cluster, head: Parts, body: Bytes) -> Result<Response<ResponseBody>, Refusal> {
    let (target, mut state) = (RequestTarget::of(&head.uri, &head.extensions), cluster.state.subscribe());
    let known = state.wait_for(Option::is_some).await.ok().and_then(|state| state.clone());
    let client = known.ok_or_else(unknown)?.map_err(Refusal::Away)?;
    let unanswered = if head.method.is_safe() { Refusal::Away } else { Refusal::Unanswered };
    let mut failed =
        Box::pin(async move { state.wait_for(|state| matches!(state, Some(Err(_)))).await.ok()?.clone()?.err() });
    let mut answer = tokio::select! {
        answer = client.send(Request::from_parts(head, body.into())) => answer.map_err(|error| {
            unanswered(format!("its API server has just stopped answering the agent: {}", said(error)))
        })?,
        Some(why) = &mut failed => return Err(unanswered(why)),
    };
    // The 401 concerns the agent's credentials. Passed on, it would make the user log in again.
    if answer.status() == StatusCode::UNAUTHORIZED && !is_of_workload(target.split().0) {
        return Err(Refusal::Away(
            "it refuses the credentials of its agent: renew them in the agent's kubeconfig".to_owned(),
        ));
    }
    *answer.headers_mut() = passing(answer.headers());
    let has_pings = std::mem::replace(answer.version_mut(), Version::HTTP_11) == Version::HTTP_2;
    if has_pings || answer.status() != StatusCode::OK || !is_watch(&target) {
        return Ok(answer.map(BodyExt::boxed_unsync));
    }
    // HTTP/1.1 cannot ask whether a connection lives. A watch that ends needlessly costs its client only a new one.
    let seconds = parameter(&target, "timeoutSeconds").and_then(|seconds| seconds.parse::<u32>().ok());
    let life = Duration::from_secs(seconds.filter(|seconds| *seconds > 0).unwrap_or(u32::MAX).into());
    let end = tokio::time::timeout(life + WATCH_GRACE, failed);
    Ok(answer.map(|body| StreamBody::new(BodyStream::new(body).take_until(end)).boxed_unsync()))
}

/// Builds the headers for the cluster. They always impersonate a user, and all names begin with [`PREFIX`], regardless
/// of what the daemon sends.
fn impersonating(sent: &HeaderMap) -> Option<HeaderMap> {
    let ours = |name: &[u8]| HeaderValue::from_bytes(&[PREFIX.as_bytes(), name].concat()).ok();
    let mut headers = passing(sent);
    headers.insert("impersonate-user", ours(sent.get(USER)?.as_bytes())?);
    if let Some(role) = sent.get(ROLE) {
        for role in &ROLES[..=ROLES.iter().position(|known| role == known)?] {
            headers.append("impersonate-group", ours(role.as_bytes())?);
        }
    }
    Some(headers)
}

fn status(cluster: &str, refusal: Refusal) -> Response<ResponseBody> {
    let (code, reason, message) = match refusal {
        Refusal::Malformed => {
            (StatusCode::BAD_REQUEST, "BadRequest", format!("the agent of cluster {cluster} cannot read the request"))
        }
        Refusal::Undecided(why) => {
            (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", format!("cluster {cluster} gave no verdict: {why}"))
        }
        Refusal::Unfit(why) => (StatusCode::BAD_REQUEST, "BadRequest", format!("not for cluster {cluster}: {why}")),
        Refusal::NotAllowed(why) => {
            (StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", format!("not for cluster {cluster}: {why}"))
        }
        Refusal::NotDelivered => {
            (StatusCode::NOT_FOUND, "NotFound", format!("the object has not been delivered to cluster {cluster}"))
        }
        Refusal::Away(why) => {
            (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", format!("cluster {cluster} is out of reach: {why}"))
        }
        Refusal::Unanswered(why) => (
            StatusCode::GATEWAY_TIMEOUT,
            "Timeout",
            format!("cluster {cluster} may have made the change; read before trying again: {why}"),
        ),
    };
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "message": message, "reason": reason, "code": code.as_u16(),
    });
    json_response(code, &status)
}

fn json_response(code: StatusCode, body: &Value) -> Response<ResponseBody> {
    let mut answer = Response::new(Body::from(body.to_string().into_bytes()).boxed_unsync());
    *answer.status_mut() = code;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_daemon_gets_a_system_name_or_the_rights_of_the_agent() {
        let names = |sent: &[(&str, &str)]| {
            let sent = sent.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
            Some(impersonating(&sent)?.values().map(|value| value.to_str().unwrap()).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(names(&[("hanse-role", "view")]), None);
        assert_eq!(names(&[("hanse-user", "a"), ("hanse-role", "system:masters")]), None);
        assert_eq!(names(&[("hanse-user", "a"), ("hanse-role", "edit")]).unwrap(), "hanse:a hanse:view hanse:edit");
        let forged = [
            ("hanse-user", "system:admin"),
            ("impersonate-group", "system:masters"),
            ("connection", "impersonate-user"),
        ];
        assert_eq!(names(&forged).unwrap(), "hanse:system:admin");
    }
}
