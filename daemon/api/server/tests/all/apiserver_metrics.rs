//! The metrics with kube-apiserver's names. `tests/e2e/upstream.rs` compares them with the real ones.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_schema::kinds::KINDS;
use serde_json::json;

use crate::fixture::{MAPS, Region, map, region};
use crate::hook::{Answering, Certificate, Hook};
use crate::tenants::{GLOBEX, tenants};

/// The sum of a metric's series that have all of these labels, as `code="200" verb="GET"`.
fn sum(region: &Region, name: &str, labels: &str) -> f64 {
    let text = region.api.metrics();
    let series = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('{')?.rsplit_once("} "));
    let chosen =
        series.filter(|(all, _)| labels.split_whitespace().all(|label| all.split(',').any(|one| one == label)));
    chosen.map(|(_, value)| value.parse::<f64>().unwrap()).sum()
}

#[tokio::test(start_paused = true)]
async fn a_request_counts_once_and_a_watch_when_it_ends() {
    let all = tenants().await;
    let (eu, us, maps) = (&all[0], &all[1], format!("{GLOBEX}{MAPS}"));
    let both = |name: &str, labels: &str| {
        [eu, us].map(|region| sum(region, name, &format!(r#"resource="configmaps" {labels}"#)))
    };
    eu.post(&maps, &map("a", &json!({}))).await.expect(201);
    assert_eq!(both("apiserver_request_total", r#"verb="POST" code="201" scope="resource""#), [0.0, 1.0]);
    us.get_by("nobody's", &maps).await.expect(401);
    us.get_by("alice", &maps).await.expect(403);
    assert_eq!(both("apiserver_request_total", r#"verb="LIST""#), [0.0, 0.0]);

    let mut watch = us.watch(&format!("{maps}?watch=1&fieldSelector=metadata.name%3Da")).await;
    watch.next().await.unwrap();
    assert_eq!(both("apiserver_longrunning_requests", r#"verb="WATCH" scope="resource""#), [0.0, 1.0]);
    assert_eq!(both("apiserver_watch_events_total", ""), [0.0, 1.0]);
    assert_eq!(both("apiserver_request_total", r#"verb="WATCH""#), [0.0, 0.0]);
    tokio::time::sleep(Duration::from_secs(7)).await;
    drop(watch);
    assert_eq!(both("apiserver_longrunning_requests", ""), [0.0, 0.0]);
    assert_eq!(both("apiserver_request_duration_seconds_sum", r#"verb="WATCH""#), [0.0, 7.0]);

    us.link.cut.store(true, Relaxed);
    eu.get(&maps).await.expect(503);
    assert_eq!(both("apiserver_request_total", r#"verb="LIST" code="503" scope="namespace""#), [1.0, 0.0]);
}

#[tokio::test]
async fn a_slow_write_is_in_flight_and_a_timeout_is_a_termination() {
    let slow: Answering = Arc::new(|review| {
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(1_100)).await;
            let response = json!({"uid": review["request"]["uid"], "allowed": true});
            let review = json!({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "response": response});
            (200, Vec::new(), review.to_string().into())
        })
    });
    let (region, hook) = (region(), Hook::start(Certificate::Server, true, slow).await);
    let webhook = json!({
        "name": "a.example.com", "clientConfig": hook.client_config(), "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}],
    });
    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    region.post(path, &json!({"metadata": {"name": "a"}, "webhooks": [webhook]})).await.expect(201);
    let object = map("a", &json!({}));
    let watching = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        sum(&region, "apiserver_current_inflight_requests", r#"request_kind="mutating""#)
    };
    let (created, writes) = tokio::join!(region.post(MAPS, &object), watching);
    assert_eq!((created.status, writes), (201, 1.0));
    region.post(&format!("{MAPS}?timeout=100ms"), &object).await.expect(504);
    assert_eq!(sum(&region, "apiserver_request_terminations_total", r#"code="504" verb="POST""#), 1.0);
    assert_eq!(sum(&region, "apiserver_current_inflight_requests", ""), 0.0);
}

#[tokio::test]
async fn no_client_invents_a_label_or_passes_the_limit_of_series() {
    let (region, mut sent) = (region(), 0.0);
    let built_in = KINDS.iter().map(|kind| format!("{}/{}", kind.api_version(), kind.plural));
    for resource in built_in.chain((0..20).map(|number| format!("zeppelin.test/v{number}/zeppelins{number}"))) {
        let root = if resource.starts_with("v1/") { "api" } else { "apis" };
        for below in ["status", "scale", "finalize", "token", "approval", "move", "zeppelin"] {
            for (method, query) in [("GET", ""), ("PUT", ""), ("PUT", "?dryRun=All")] {
                let reply = region.send(&format!("{method} /{root}/{resource}/a/{below}{query}"), &[], "{}").await;
                sent += f64::from(u8::from(reply.status != 405));
            }
        }
    }
    let text = region.api.metrics();
    let sets = text.lines().filter(|line| line.starts_with("apiserver_request_duration_seconds_count")).count();
    assert!((512..520).contains(&sets) && !text.contains("zeppelin"), "{sets}");
    assert_eq!(sum(&region, "apiserver_request_total", ""), sent);
}
