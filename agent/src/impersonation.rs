//! Verifies that a cluster honours impersonation. Some proxies in front of an API server drop the `Impersonate-*`
//! headers. Behind such a proxy every user would have the agent's own rights.

use http::Request;
use http::request::Builder;
use kube_client::{Client, Error};
use serde_json::{Value, json};

use crate::error::explained;

/// The user of the agent's own probes. It has no rights.
pub(crate) const PROBE_USER: &str = "hanse:system:probe";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
/// No server has this path, and no default role grants it.
const FORBIDDEN_PATH: &str = "/hanse-impersonation-probe";
const ADVICE: &str =
    "give the agent a kubeconfig that reaches the API server itself, or let its proxy pass Impersonate-* headers";

/// Makes a request impersonate [`PROBE_USER`].
pub(crate) fn as_probe(request: Builder) -> Builder {
    request.header("impersonate-user", PROBE_USER)
}

/// Checks that the cluster sees the impersonated user. `said` formats a client error.
pub(crate) async fn prove(client: &Client, said: fn(Error) -> String) -> Result<(), String> {
    let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}).to_string();
    let request = as_probe(Request::post(REVIEWS)).header("content-type", "application/json");
    match client.request::<Value>(request.body(review.into()).map_err(explained)?).await {
        Ok(review) => return expect_probe(&review["status"]["userInfo"]),
        // SelfSubjectReview exists since Kubernetes 1.28, and a cluster's owner may forbid it.
        Err(Error::Api(status)) if matches!(status.code, 403..=405) => {}
        Err(error) => return Err(said(error)),
    }
    // Fallback: the message of a 403 also names the user.
    let request = as_probe(Request::get(FORBIDDEN_PATH)).body(Vec::new()).map_err(explained)?;
    match client.request_text(request).await {
        Err(Error::Api(status)) if status.code == 403 && status.message.contains(&format!("User \"{PROBE_USER}\"")) => {
            Ok(())
        }
        Ok(_) | Err(Error::Api(_)) => Err(format!("it does not confirm impersonation: {ADVICE}")),
        Err(error) => Err(said(error)),
    }
}

fn expect_probe(user: &Value) -> Result<(), String> {
    if user["username"] != PROBE_USER {
        return Err(format!("it ignores impersonation, so every user would be {}: {ADVICE}", user["username"]));
    }
    let mut groups = user["groups"].as_array().into_iter().flatten().filter_map(Value::as_str);
    match groups.find(|group| *group == "system:masters" || !group.starts_with("system:")) {
        Some(group) => Err(format!("it adds the group {group:?} to every impersonated user: {ADVICE}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube_client::Client;
    use kube_client::client::Body;
    use serde_json::{Value, json};

    use super::{PROBE_USER, prove};

    /// A cluster that answers the review and every other request so.
    async fn is_proved(review: (u16, Value), other: (u16, Value)) -> bool {
        let service = tower::service_fn(move |request: Request<Body>| {
            let (code, body) = if request.method() == "POST" { &review } else { &other };
            let response = Response::builder().status(*code).body(Body::from(body.to_string().into_bytes()));
            std::future::ready(Ok::<_, Infallible>(response.unwrap()))
        });
        prove(&Client::new(service, "default"), |error| error.to_string()).await.is_ok()
    }

    #[tokio::test]
    async fn only_a_cluster_that_names_the_impersonated_user_counts() {
        let user =
            |name: &str, group: &str| (201, json!({"status": {"userInfo": {"username": name, "groups": [group]}}}));
        let status = |code: u16, message: &str| {
            (code, json!({"kind": "Status", "status": "Failure", "code": code, "message": message}))
        };
        let refusal = |name: &str| status(403, &format!("forbidden: User \"{name}\" cannot get path"));
        for (review, other, counts) in [
            (user(PROBE_USER, "system:authenticated"), status(404, ""), true),
            (user("admin", "system:authenticated"), refusal(PROBE_USER), false),
            (user(PROBE_USER, "system:masters"), status(404, ""), false),
            (user(PROBE_USER, "admins"), status(404, ""), false),
            (status(404, ""), refusal(PROBE_USER), true),
            (status(404, ""), refusal("agent"), false),
            (status(404, ""), status(404, ""), false),
            (status(403, ""), (200, json!({})), false),
        ] {
            assert_eq!(is_proved(review.clone(), other.clone()).await, counts, "{review:?} {other:?}");
        }
    }
}
