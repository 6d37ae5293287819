//! Admission coverage: every verb, on built-in and custom kinds, their subresources and workspaces, against policies
//! and webhooks that match everything.

use hanse_base::id::ClusterId;
use hanse_store::txn::NewWorkspace;
use serde_json::{Value, json};

use crate::crds::{crd, crontab};
use crate::fixture::{MAPS, Region, map, region, regions, synchronize};
use crate::hook::Hook;

const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";
const WORKSPACES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
const CRONTABS: &str = "/apis/example.com/v1/namespaces/default/crontabs";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
const TOKEN: &str = "/api/v1/namespaces/default/serviceaccounts/default/token";

/// A write, and the admission requests that it causes: operation, resource with subresource, and object name.
type Row = (String, Value, &'static [&'static str]);

fn rows() -> Vec<Row> {
    let merge = |path: &str| format!("merge PATCH {path}");
    let apply = |path: &str| format!("apply PATCH {path}?fieldManager=m&force=true");
    let labelled = json!({"metadata": {"labels": {"l": "2"}}});
    let applied =
        |version: &str, kind: &str| json!({"apiVersion": version, "kind": kind, "metadata": {"labels": {"l": "2"}}});
    let replicas = json!({"spec": {"replicas": 3}});
    let scale = json!({"metadata": {"name": "c"}, "spec": {"replicas": 3}});
    let mut changed = crontab("v1", "c");
    changed["status"] = json!({"replicas": 2});
    let lease = json!({"metadata": {"name": "l"}, "spec": {"holderIdentity": "me"}});
    let workspace = json!({"metadata": {"name": "b"}});
    let workspace_kind = ("tenancy.kcp.io/v1alpha1", "Workspace");
    vec![
        (format!("GET {MAPS}/a"), Value::Null, &[]),
        (format!("POST {MAPS}"), map("b", &json!({})), &["CREATE configmaps b"]),
        (format!("POST {MAPS}?dryRun=All"), map("b", &json!({})), &["CREATE configmaps b dry"]),
        (format!("PUT {MAPS}/a"), map("a", &json!({"l": "2"})), &["UPDATE configmaps a"]),
        (merge(&format!("{MAPS}/a")), labelled.clone(), &["UPDATE configmaps a"]),
        (merge(&format!("{MAPS}/a")), json!({}), &["UPDATE configmaps a"]),
        (merge(&format!("{MAPS}/a?dryRun=All")), labelled.clone(), &["UPDATE configmaps a dry"]),
        (apply(&format!("{MAPS}/a")), applied("v1", "ConfigMap"), &["UPDATE configmaps a"]),
        (apply(&format!("{MAPS}/b")), applied("v1", "ConfigMap"), &["CREATE configmaps b"]),
        (format!("DELETE {MAPS}/a"), Value::Null, &["DELETE configmaps a"]),
        (format!("DELETE {MAPS}/a?dryRun=All"), Value::Null, &["DELETE configmaps a dry"]),
        (format!("DELETE {MAPS}?labelSelector=only"), Value::Null, &["DELETE configmaps "]),
        (format!("PUT {LEASES}/l"), lease, &["CREATE leases l"]),
        (merge("/api/v1/namespaces/default/status"), labelled.clone(), &["UPDATE namespaces/status default"]),
        (
            format!("POST {TOKEN}"),
            json!({"spec": {"expirationSeconds": 600}}),
            &["CREATE serviceaccounts/token default"],
        ),
        (format!("POST {CRONTABS}"), crontab("v1", "b"), &["CREATE crontabs b"]),
        (format!("POST {CRONTABS}?dryRun=All"), crontab("v1", "b"), &["CREATE crontabs b dry"]),
        (merge(&format!("{CRONTABS}/c")), replicas.clone(), &["UPDATE crontabs c"]),
        (apply(&format!("{CRONTABS}/c")), applied("example.com/v1", "CronTab"), &["UPDATE crontabs c"]),
        (merge(&format!("{CRONTABS}/c/status")), json!({"status": {"replicas": 2}}), &["UPDATE crontabs/status c"]),
        (format!("PUT {CRONTABS}/c/scale"), scale, &["UPDATE crontabs/scale c"]),
        (merge(&format!("{CRONTABS}/c/scale")), replicas, &["UPDATE crontabs/scale c"]),
        (format!("DELETE {CRONTABS}/c"), Value::Null, &["DELETE crontabs c"]),
        (format!("POST {WORKSPACES}"), workspace.clone(), &["CREATE workspaces b"]),
        (format!("POST {WORKSPACES}?dryRun=All"), workspace, &["CREATE workspaces b dry"]),
        (merge(&format!("{WORKSPACES}/org")), labelled.clone(), &["UPDATE workspaces org"]),
        (merge(&format!("{WORKSPACES}/org?dryRun=All")), labelled, &["UPDATE workspaces org dry"]),
        (apply(&format!("{WORKSPACES}/org")), applied(workspace_kind.0, workspace_kind.1), &["UPDATE workspaces org"]),
        (apply(&format!("{WORKSPACES}/b")), applied(workspace_kind.0, workspace_kind.1), &["CREATE workspaces b"]),
        (
            format!("POST {WORKSPACES}/org/move"),
            json!({"name": "moved"}),
            &["UPDATE workspaces org", "CREATE workspaces moved"],
        ),
        (
            format!("POST {WORKSPACES}/org/move?dryRun=All"),
            json!({"name": "moved"}),
            &["UPDATE workspaces org dry", "CREATE workspaces moved dry"],
        ),
        (format!("DELETE {WORKSPACES}/org"), Value::Null, &["DELETE workspaces org"]),
        (format!("DELETE {WORKSPACES}/org?dryRun=All"), Value::Null, &["DELETE workspaces org dry"]),
        // Admission configurations are exempt, so that a broken one can be repaired.
        (format!("POST {ADMISSION}/validatingwebhookconfigurations"), json!({"metadata": {"name": "c"}}), &[]),
    ]
}

/// A region with one object of each kind.
async fn furnished() -> Region {
    let region = region();
    region.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd("v1")).await.expect(201);
    region.post(MAPS, &map("a", &json!({"only": "1"}))).await.expect(201);
    region.post(CRONTABS, &crontab("v1", "c")).await.expect(201);
    region.post(WORKSPACES, &json!({"metadata": {"name": "org"}})).await.expect(201);
    region
}

async fn send(region: &Region, line: &str, body: &Value) -> (u16, String) {
    let (media_type, line) = match line.split_once(' ') {
        Some(("merge", line)) => ("application/merge-patch+json", line),
        Some(("apply", line)) => ("application/apply-patch+yaml", line),
        _ => ("application/json", line),
    };
    // A path with a query of its own takes the other parameters along.
    let line = line.replacen("?", "\0", 1).replace('?', "&").replace('\0', "?");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let reply = region.send(&line, &[("content-type", media_type)], body).await;
    (reply.status, reply.json()["message"].as_str().unwrap_or_default().to_owned())
}

const EVERYTHING: &str = r#"{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}"#;

fn rules(operations: &[&str]) -> Value {
    let mut rules: Value = serde_json::from_str(EVERYTHING).unwrap();
    rules["operations"] = json!(operations);
    json!([rules])
}

/// Installs a policy that denies every request that it matches.
async fn refusing(region: &Region, mutating: bool) {
    let (kind, plural, operations, rule) = if mutating {
        let mutation = json!({"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: string(1 / 0), path: \"/x\"}]"}});
        ("MutatingAdmissionPolicy", "mutatingadmissionpolicies", vec!["CREATE", "UPDATE"], ("mutations", mutation))
    } else {
        let validation = json!({"expression": "false"});
        ("ValidatingAdmissionPolicy", "validatingadmissionpolicies", vec!["*"], ("validations", validation))
    };
    let mut policy =
        json!({"metadata": {"name": "asked"}, "spec": {"matchConstraints": {"resourceRules": rules(&operations)}}});
    policy["spec"][rule.0] = json!([rule.1]);
    let mut binding = json!({"metadata": {"name": "asked"}, "spec": {"policyName": "asked"}});
    if mutating {
        policy["spec"]["reinvocationPolicy"] = json!("Never");
    } else {
        binding["spec"]["validationActions"] = json!(["Deny"]);
    }
    region.post(&format!("{ADMISSION}/{plural}"), &policy).await.expect(201);
    let bindings = format!("{ADMISSION}/{}bindings", kind.to_lowercase());
    region.post(&bindings, &binding).await.expect(201);
}

#[tokio::test]
async fn every_write_is_up_to_policies() {
    for (line, body, asked) in rows() {
        for mutating in [false, true] {
            let region = furnished().await;
            refusing(&region, mutating).await;
            // Policies do not change what is deleted.
            let desired = asked.iter().any(|asked| !mutating || !asked.starts_with("DELETE"));
            let (status, message) = send(&region, &line, &body).await;
            let refused = status >= 400 && message.contains("'asked'");
            assert_eq!(refused, desired, "{line}, mutating: {mutating}: {status} {message}");
            assert!(refused || status < 300, "{line}, mutating: {mutating}: {status} {message}");
        }
    }
}

/// The requests that a webhook received.
fn questions(hook: &Hook) -> Vec<String> {
    let calls = hook.calls.lock().unwrap();
    let question = |review: &Value| {
        let request = &review["request"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let part = request["subResource"].as_str().map(|part| format!("/{part}")).unwrap_or_default();
        let dry = if request["dryRun"] == true { " dry" } else { "" };
        let resource = text(&request["requestResource"]["resource"]);
        format!("{} {resource}{part} {}{dry}", text(&request["operation"]), text(&request["name"]))
    };
    calls.iter().map(|(_, review)| question(review)).collect()
}

async fn install(region: &Region, mutating: bool, hook: &Hook) {
    let plural = if mutating { "mutatingwebhookconfigurations" } else { "validatingwebhookconfigurations" };
    let webhook = json!({
        "name": "w.example.com", "clientConfig": hook.client_config(), "rules": rules(&["*"]),
        "sideEffects": "None", "admissionReviewVersions": ["v1"],
    });
    let configuration = json!({"metadata": {"name": "asked"}, "webhooks": [webhook]});
    region.post(&format!("{ADMISSION}/{plural}"), &configuration).await.expect(201);
}

#[tokio::test]
async fn webhooks_are_asked_once_about_every_write() {
    for (line, body, asked) in rows() {
        let region = furnished().await;
        let (first, second) = (Hook::allowing().await, Hook::allowing().await);
        install(&region, true, &first).await;
        install(&region, false, &second).await;
        let (status, message) = send(&region, &line, &body).await;
        assert!(status < 300, "{line}: {status} {message}");
        assert_eq!(questions(&first), asked, "{line}, who changes");
        assert_eq!(questions(&second), asked, "{line}, who refuses");
    }
}

#[tokio::test]
async fn what_a_webhook_makes_of_a_workspace_is_stored() {
    let region = region();
    let patch = json!([{"op": "add", "path": "/metadata/labels", "value": {"by": "webhook"}}]);
    let hook = Hook::reviewing(move |_| {
        use base64::Engine;
        let patch = base64::engine::general_purpose::STANDARD.encode(patch.to_string());
        json!({"allowed": true, "patchType": "JSONPatch", "patch": patch, "warnings": ["seen"]})
    })
    .await;
    install(&region, true, &hook).await;
    let made = region.post(WORKSPACES, &json!({"metadata": {"name": "org"}})).await;
    assert!(made.header("warning").contains("seen"), "{made:?}");
    assert_eq!(made.expect(201)["metadata"]["labels"]["by"], "webhook");
    let stored = region.get(&format!("{WORKSPACES}/org")).await.expect(200);
    assert_eq!((&stored["metadata"]["labels"]["by"], &stored["status"]["phase"]), (&json!("webhook"), &json!("Ready")));
}

#[tokio::test]
async fn a_parents_policies_count_in_every_region_as_long_as_its_home_can_be_reached() {
    let regions = regions(&["eu", "us"]);
    let (eu, us) = (&regions[0], &regions[1]);
    let hook = Hook::reviewing(|request| {
        let allowed = request["name"] != "bad";
        json!({"allowed": allowed, "status": {"code": 403, "message": "not this name"}, "warnings": ["seen"]})
    })
    .await;
    install(eu, false, &hook).await;
    let placed = |name: &str| json!({"metadata": {"name": name}, "spec": {"location": {"selector": {"matchLabels": {"region": "us"}}}}});
    for region in [eu, us] {
        let refused = region.post(WORKSPACES, &placed("bad")).await.failure(403);
        assert!(refused.contains("not this name"), "{refused}");
    }
    let made = us.post(WORKSPACES, &placed("org")).await;
    assert!(made.header("warning").contains("seen"), "{made:?}");
    made.expect(201);
    synchronize(&regions);
    let moved = us.post(&format!("{WORKSPACES}/org/move"), &json!({"name": "other"})).await;
    assert_eq!(moved.status, 200, "{moved:?}");
    assert!(questions(&hook).contains(&"UPDATE workspaces org".to_owned()), "{:?}", questions(&hook));
    let direct = eu.post(&format!("{WORKSPACES}/-/admission"), &json!({})).await;
    assert_eq!(direct.status, 404, "only daemons ask so");
    eu.link.cut.store(true, std::sync::atomic::Ordering::Relaxed);
    us.post(WORKSPACES, &placed("bad")).await.expect(201);
}

#[tokio::test]
async fn a_moved_and_a_restored_workspace_are_creations_for_their_parent_in_every_region() {
    let regions = regions(&["eu", "us"]);
    for (region, name) in regions.iter().zip(["a", "b"]) {
        region.post(WORKSPACES, &json!({"metadata": {"name": name, "labels": {"own": "1"}}})).await.expect(201);
    }
    synchronize(&regions);
    let hook = Hook::reviewing(|request| {
        use base64::Engine;
        let path = format!("/metadata/labels/{}", request["operation"].as_str().unwrap());
        let by = request["userInfo"]["username"].as_str().unwrap().replace(':', ".");
        let patch = json!([{"op": "add", "path": path, "value": by}]);
        let patch = base64::engine::general_purpose::STANDARD.encode(patch.to_string());
        json!({"allowed": request["name"] != "bad", "patchType": "JSONPatch", "patch": patch})
    })
    .await;
    install(&regions[0], true, &hook).await;
    for (region, name) in regions.iter().zip(["a", "b"]) {
        let order = format!("{WORKSPACES}/{name}/move");
        assert!(region.post(&order, &json!({"name": "bad"})).await.failure(400).contains("w.example.com"));
        region.post(&order, &json!({"name": format!("{name}2")})).await.expect(200);
        let labels = region.get(&format!("{WORKSPACES}/{name}2")).await.expect(200)["metadata"]["labels"].take();
        assert_eq!([&labels["own"], &labels["UPDATE"], &labels["CREATE"]], ["1", "kcp-admin", "kcp-admin"]);

        let restored = |name: &str| NewWorkspace {
            id: ClusterId::new("new").unwrap(),
            parent: ClusterId::new("root").unwrap(),
            name: name.to_owned(),
            reserved: false,
            content: json!({"metadata": {"uid": "kept", "labels": {"own": "1"}}}).to_string().into(),
            objects: Vec::new(),
        };
        let refusal = region.api.admit_restored(&restored("bad")).await.unwrap_err();
        assert!(refusal.to_json().to_string().contains("w.example.com"), "{refusal:?}");
        let row: Value = serde_json::from_slice(&region.api.admit_restored(&restored("c")).await.unwrap()).unwrap();
        assert_eq!(row["metadata"]["labels"], json!({"CREATE": "system.hanse.restore", "own": "1"}));
        assert_eq!(row["metadata"]["uid"], "kept");
    }
}

#[tokio::test]
async fn no_collection_takes_a_put_or_a_patch() {
    let region = region();
    for kind in hanse_schema::kinds::KINDS.iter() {
        let group_version = hanse_schema::openapi::path(&kind.group, &kind.version);
        let scope = if kind.namespaced { "/namespaces/default" } else { "" };
        for method in ["PUT", "PATCH"] {
            let line = format!("{method} /{group_version}{scope}/{}", kind.plural);
            assert_eq!(region.by("master", &line, &json!({"metadata": {"name": "a"}})).await.status, 405, "{line}");
        }
    }
}
