//! The content of the audit log, and its behaviour when its webhook fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use futures_util::FutureExt;
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_server::audit::policy::Policy;
use hanse_api_server::audit::webhook::Webhook;
use hanse_api_server::audit::{Audit, Overflow};
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, map, region};
use crate::hook::{Answering, Certificate, Hook};

struct Log {
    audit: Arc<Audit>,
    hook: Hook,
    status: Arc<AtomicU16>,
}

impl Log {
    async fn of(region: &Region, omitted: &str, overflow: Overflow) -> Self {
        let status = Arc::new(AtomicU16::new(200));
        let code = Arc::clone(&status);
        let response: Answering = Arc::new(move |list| {
            let status = if list.to_string().contains("/indigestible") { 413 } else { code.load(Ordering::Relaxed) };
            Box::pin(std::future::ready((status, Vec::new(), "".into())))
        });
        let hook = Hook::start(Certificate::Server, true, response).await;
        let rules = format!("omitManagedFields: true\nrules: [{{level: RequestResponse, omitStages: [{omitted}]}}]");
        let policy = Policy::parse(&format!("apiVersion: audit.k8s.io/v1\nkind: Policy\n{rules}")).unwrap();
        let sink = Box::new(Webhook::new(Endpoint::of(&hook.client_config()).unwrap()));
        let audit = Arc::new(Audit::new(policy, vec![sink], overflow));
        region.api.set_audit(Arc::clone(&audit));
        Self { audit, hook, status }
    }

    /// Delivers the queued events to a webhook that responds with this status, and returns the events that it received.
    async fn events(&self, status: u16) -> Vec<Value> {
        self.status.store(status, Ordering::Relaxed);
        Arc::clone(&self.audit).run(tokio::sync::watch::channel(true).1).await;
        self.hook
            .calls
            .lock()
            .unwrap()
            .drain(..)
            .flat_map(|(_, list)| list["items"].as_array().unwrap().clone())
            .collect()
    }
}

#[tokio::test]
async fn an_event_says_who_did_what_and_how_it_ended() {
    let region = region();
    let log = Log::of(&region, "RequestReceived", Overflow::Drop).await;
    let (post, get) = (format!("POST {MAPS}"), format!("GET {MAPS}"));
    let made = region.send(&post, &[("content-type", "application/yaml")], "metadata: {generateName: a-}").await;
    region.send(&get, &[("authorization", "Bearer wrong")], "").await.expect(401);
    region.send(&post, &[("impersonate-user", "ann")], "{}").await.expect(403);
    region.post(MAPS, &json!({"metadata": {"name": "large"}, "data": {"a": "x".repeat(300_000)}})).await.expect(201);
    region.gate.others_between.store(true, Ordering::Relaxed);
    assert!(region.post(MAPS, &map("left", &json!({}))).now_or_never().is_none());
    let events = Value::from(log.events(200).await);
    let name = &made.expect(201)["metadata"]["name"];
    for (pointer, expected) in [
        ("/0/auditID", json!(made.header("audit-id"))),
        ("/0/user/username", json!("kcp-admin")),
        ("/0/impersonatedUser", Value::Null),
        ("/0/verb", json!("create")),
        ("/0/objectRef", json!({"resource": "configmaps", "namespace": "default", "name": name, "apiVersion": "v1"})),
        ("/0/requestObject", json!({"metadata": {"generateName": "a-"}})),
        ("/0/responseObject/kind", json!("ConfigMap")),
        ("/0/responseObject/metadata/managedFields", Value::Null),
        ("/0/annotations/authorization.k8s.io~1decision", json!("allow")),
        ("/1/user", json!({})),
        ("/1/responseStatus/code", json!(401)),
        ("/1/annotations/kcp.io~1path", json!("root")),
        ("/2/user/username", json!("kcp-admin")),
        ("/2/impersonatedUser/username", json!("ann")),
        ("/2/annotations/authorization.k8s.io~1decision", json!("forbid")),
        ("/2/requestObject", Value::Null),
        ("/3/annotations/audit.k8s.io~1truncated", json!("true")),
        ("/3/responseObject", Value::Null),
        ("/4/responseStatus/code", json!(504)),
        ("/5", Value::Null),
    ] {
        assert_eq!(events.pointer(pointer).unwrap_or(&Value::Null), &expected, "{pointer}");
    }
}

#[tokio::test]
async fn a_watch_is_logged_when_it_starts_and_when_it_ends() {
    let region = region();
    let log = Log::of(&region, "", Overflow::Drop).await;
    let stages = async || log.events(200).await.iter().map(|event| event["stage"].clone()).collect::<Vec<_>>();
    let watch = region.watch(&format!("{MAPS}?watch=1")).await;
    assert_eq!(stages().await, ["RequestReceived", "ResponseStarted"]);
    drop(watch);
    assert_eq!(stages().await, ["ResponseComplete"]);
}

#[tokio::test]
async fn no_event_holds_a_secret_or_a_token() {
    let region = region();
    let log = Log::of(&region, "RequestReceived", Overflow::Drop).await;
    let secret = json!({"kind": "Secret", "metadata": {"name": "s"}, "stringData": {"a": "hush"}});
    let secrets = "/api/v1/namespaces/default/secrets";
    region.post(secrets, &secret).await.expect(201);
    region.get(secrets).await.expect(200);
    assert!(
        region
            .merge(&format!("{secrets}/s"), &json!({"stringData": {"hush hush": ""}}))
            .await
            .failure(422)
            .contains("hush")
    );
    region.post(MAPS, &secret).await.expect(400);
    region.post("/apis/authentication.k8s.io/v1/tokenreviews", &json!({"spec": {"token": "hush"}})).await.expect(201);
    region.post("/api/v1/namespaces/default/serviceaccounts/default/token", &json!({"spec": {}})).await.expect(201);
    let events = log.events(200).await;
    assert_eq!((events.len(), &events[0]["objectRef"]["name"]), (6, &json!("s")));
    let text = Value::from(events).to_string();
    assert!(["hush", "aHVzaA", "eyJ"].iter().all(|secret| !text.contains(secret)), "{text}");
}

#[tokio::test]
async fn events_outlast_a_failing_webhook_within_the_limit_of_the_queue() {
    for (overflow, status) in [(Overflow::Drop, 404), (Overflow::Refuse, 503)] {
        let region = region();
        let log = Log::of(&region, "", overflow).await;
        let long = format!("{MAPS}/a?x={}", "x".repeat(16_000));
        region.get(&long).await.expect(404);
        for (response, sent) in [(500, 2), (200, 2), (200, 0)] {
            assert_eq!(log.events(response).await.len(), sent);
        }
        for _ in 0..1_100 {
            region.get(&long).await;
        }
        assert_eq!((region.get(&long).await.status, region.get("//livez").await.status), (status, 200));
        assert_eq!(region.api.metrics().contains("outcome=\"dropped\"} 0\n"), overflow == Overflow::Refuse);
        log.events(if overflow == Overflow::Drop { 400 } else { 200 }).await;
        assert!(region.api.metrics().contains("hanse_audit_queued_bytes{sink=\"webhook\"} 0\n"));
        region.get(&long).await.expect(404);
    }
}

#[tokio::test]
async fn with_refuse_no_event_is_dropped_because_the_webhook_rejects_it() {
    let region = region();
    let log = Log::of(&region, "RequestReceived", Overflow::Refuse).await;
    let counts =
        |outcome: &str, count: u32| region.api.metrics().contains(&format!("outcome=\"{outcome}\"}} {count}\n"));
    for name in ["a", "b", "c"] {
        region.get(&format!("{MAPS}/{name}")).await.expect(404);
    }
    for status in [400, 413, 422] {
        log.events(status).await;
    }
    let events = log.events(200).await;
    assert_eq!(events.iter().map(|event| &event["objectRef"]["name"]).collect::<Vec<_>>(), ["a", "b", "c"]);

    for name in ["d", "indigestible", "e"] {
        region.get(&format!("{MAPS}/{name}")).await.expect(404);
    }
    log.events(200).await;
    assert!(counts("written", 5) && counts("dropped", 0), "one rejected event holds up no other");
    assert!(!region.api.metrics().contains("hanse_audit_queued_bytes{sink=\"webhook\"} 0\n"));
}

#[tokio::test]
async fn a_policy_annotates_events_but_not_those_of_secrets_nor_in_the_servers_name() {
    let region = region();
    let base = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic";
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps", "secrets"]});
    for name in ["mine", "kcp.io"] {
        let policy = json!({
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "false", "message": "noted"}],
            "auditAnnotations": [{"key": "path", "valueExpression": "string(object.data.a)"}],
        });
        let binding = json!({"policyName": name, "validationActions": ["Audit", "Deny"]});
        for (ending, spec) in [("ies", policy), ("ybindings", binding)] {
            region
                .post(&format!("{base}{ending}"), &json!({"metadata": {"name": name}, "spec": spec}))
                .await
                .expect(201);
        }
    }
    let log = Log::of(&region, "RequestReceived", Overflow::Drop).await;
    for path in [MAPS, "/api/v1/namespaces/default/secrets"] {
        region.post(path, &json!({"metadata": {"name": "a"}, "data": {"a": "hush"}})).await.expect(422);
    }
    let events = log.events(200).await;
    let annotations = &events[0]["annotations"];
    assert_eq!([&annotations["mine/path"], &annotations["kcp.io/path"]], ["hush", "root"]);
    assert!(annotations["validation.policy.admission.k8s.io/validation_failure"].as_str().unwrap().contains("noted"));
    assert!(!events[1].to_string().contains("hush"));
}

#[tokio::test]
async fn the_event_of_a_failed_creation_names_what_was_tried() {
    let region = region();
    let log = Log::of(&region, "RequestReceived", Overflow::Drop).await;
    for (name, status) in [("s", 201), ("s", 409), ("No Name", 422)] {
        region.post("/api/v1/namespaces/default/secrets", &json!({"metadata": {"name": name}})).await.expect(status);
    }
    let events = log.events(200).await;
    assert_eq!(events.iter().map(|event| &event["objectRef"]["name"]).collect::<Vec<_>>(), ["s", "s", "No Name"]);
}
