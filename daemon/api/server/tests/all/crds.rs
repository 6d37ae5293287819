//! Custom resources: scale, versions, and the effect of changes to their CRD.

use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_base::net::BoxFuture;
use hanse_store::key::Key;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::fixture::{Region, Reply, apply, region};
use crate::hook::{Certificate, Hook, Replied};

pub(crate) const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
pub(crate) const V1: &str = "/apis/example.com/v1/namespaces/default/crontabs";

/// A CRD with two versions, one of which is the storage version.
pub(crate) fn crd(stored: &str) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {
        "spec": {"type": "object", "properties": {"replicas": {"type": "integer"}, "text": {"type": "string"}}},
        "status": {"type": "object", "properties": {"replicas": {"type": "integer"}}},
    }}});
    let scale = json!({"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"});
    let version = |name: &str| {
        json!({
            "name": name, "served": true, "storage": name == stored, "schema": schema,
            "subresources": {"status": {}, "scale": scale},
        })
    };
    json!({
        "metadata": {"name": "crontabs.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": "crontabs", "singular": "crontab", "kind": "CronTab", "listKind": "CronTabList"},
            "versions": [version("v1"), version("v2")],
        },
    })
}

pub(crate) fn crontab(version: &str, name: &str) -> Value {
    json!({
        "apiVersion": format!("example.com/{version}"), "kind": "CronTab",
        "metadata": {"name": name}, "spec": {"replicas": 1},
    })
}

/// A region where CronTabs are defined, and stored as v1.
async fn defined() -> Region {
    let region = region();
    region.post(CRDS, &crd("v1")).await.expect(201);
    region
}

#[tokio::test]
async fn a_workspace_defines_the_kinds_of_kubernetes_groups_without_a_dot() {
    let region = region();
    for (group, status) in [("batch", 201), ("example", 422)] {
        let mut crd = crd("v1");
        (crd["metadata"]["name"], crd["spec"]["group"]) = (json!(format!("crontabs.{group}")), json!(group));
        region.post(CRDS, &crd).await.expect(status);
    }
    let object = json!({"apiVersion": "batch/v1", "kind": "CronTab", "metadata": {"name": "c"}});
    region.post("/apis/batch/v1/namespaces/default/crontabs", &object).await.expect(201);
    assert_eq!(region.get("/apis/batch/v2/crontabs").await.expect(200)["items"][0]["apiVersion"], "batch/v2");
    assert_eq!(region.get("/apis/batch").await.expect(200)["name"], "batch");
}

#[tokio::test]
async fn a_kind_in_a_group_of_kubernetes_takes_strategic_patches_that_openapi_does_not_offer() {
    let (region, strategic) = (region(), [("content-type", "application/strategic-merge-patch+json")]);
    for (group, status, finalizers) in
        [("batch", 200, json!(["a.test/b", "a.test/a"])), ("example.com", 415, Value::Null)]
    {
        let mut crd = crd("v1");
        (crd["metadata"]["name"], crd["spec"]["group"]) = (json!(format!("crontabs.{group}")), json!(group));
        region.post(CRDS, &crd).await.expect(201);
        let (path, mut object) = (format!("/apis/{group}/v1/namespaces/default/crontabs"), crontab("v1", "c"));
        (object["apiVersion"], object["metadata"]["finalizers"]) = (json!(format!("{group}/v1")), json!(["a.test/a"]));
        region.post(&path, &object).await.expect(201);
        let patch = json!({"metadata": {"finalizers": ["a.test/b"]}}).to_string();
        let patched = region.send(&format!("PATCH {path}/c"), &strategic, patch).await.expect(status);
        assert_eq!(patched["metadata"]["finalizers"], finalizers);
        let paths = region.get(&format!("/openapi/v3/apis/{group}/v1")).await.expect(200)["paths"].to_string();
        assert!(paths.contains("merge-patch+json") && !paths.contains("strategic-merge-patch+json"));
    }
}

#[tokio::test]
async fn a_workspace_defines_kinds_in_the_core_group() {
    let region = region();
    let named = |name: &str, group: &str| {
        let mut crd = crd("v1");
        (crd["metadata"]["name"], crd["spec"]["group"]) = (json!(name), json!(group));
        crd
    };
    assert!(region.post(CRDS, &named("crontabs.core", "")).await.failure(403).contains("upgrade"));
    apply(&region.home, vec![Operation::RaiseFormat { to: hanse_store::format::NEWEST, roster: 0 }]);
    assert!(region.post(CRDS, &named("crontabs.example.com", "")).await.failure(422).contains("spec.group: Required"));
    region.post(CRDS, &named("crontabs.core", "core")).await.failure(422);
    region.post(CRDS, &named("crontabs.core", "")).await.expect(201);
    region.merge(&format!("{CRDS}/crontabs.core"), &json!({"metadata": {"labels": {"a": "b"}}})).await.expect(200);
    let object = json!({"apiVersion": "v1", "kind": "CronTab", "metadata": {"name": "c"}});
    region.post("/api/v1/namespaces/default/crontabs", &object).await.expect(201);
    assert_eq!(region.get("/api/v2/crontabs").await.expect(200)["items"][0]["apiVersion"], "v2");
    region.get("/apis/core/v1/crontabs").await.failure(404);
    let discovery = region.get("/api/v1").await.expect(200).to_string();
    assert!(discovery.contains(r#""crontabs""#) && discovery.contains(r#""secrets""#), "{discovery}");
    assert!(region.get("/openapi/v3/api/v1").await.expect(200)["paths"]["/api/v1/crontabs"].is_object());
}

#[tokio::test]
async fn a_scale_is_written_at_a_revision_only_where_it_names_one() {
    let region = defined().await;
    let path = format!("{V1}/c/scale");
    let made = region.post(V1, &crontab("v1", "c")).await.expect(201);
    let scale = json!({"metadata": {"name": "c"}, "spec": {"replicas": 3}});
    let scaled = region.put(&path, &scale).await.expect(200);
    assert_eq!(scaled["spec"]["replicas"], 3);
    let mut stale = scaled.clone();
    stale["metadata"]["resourceVersion"] = made["metadata"]["resourceVersion"].clone();
    assert_eq!(region.put(&path, &stale).await.status, 409);
    stale["metadata"] = json!({"name": "c", "uid": "other"});
    assert_eq!(region.put(&path, &stale).await.status, 409);
}

#[tokio::test]
async fn a_scale_can_be_applied_and_its_applier_owns_the_objects_field() {
    let region = defined().await;
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    let send = async |name: &str, options: &str, replicas: u64| {
        let scale = json!({
            "apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": name}, "spec": {"replicas": replicas},
        });
        let line = format!("PATCH {V1}/{name}/scale?fieldManager=m{options}");
        region.send(&line, &[("content-type", "application/apply-patch+yaml")], scale.to_string()).await
    };
    let refused = send("c", "", 3).await.failure(409);
    assert!(refused.ends_with(": .spec.replicas"), "{refused}");
    let forced = send("c", "&force=true", 3).await.expect(200);
    assert_eq!((&forced["kind"], &forced["spec"]["replicas"]), (&json!("Scale"), &json!(3)));
    let stored = region.get(&format!("{V1}/c")).await.expect(200);
    assert_eq!(stored["spec"], json!({"replicas": 3}));
    let owners = stored["metadata"]["managedFields"].as_array().unwrap();
    let owns = |entry: &&Value| entry["fieldsV1"].pointer("/f:spec/f:replicas").is_some();
    let owner = owners.iter().find(owns).unwrap();
    let told = ["manager", "operation", "apiVersion", "subresource"].map(|field| owner[field].as_str().unwrap());
    assert_eq!(told, ["m", "Apply", "example.com/v1", "scale"]);
    assert_eq!(owners.iter().filter(owns).count(), 1);
    assert_eq!(send("c", "", 3).await.expect(200), forced, "nothing has changed");
    send("none", "", 3).await.expect(404);
}

#[tokio::test]
async fn a_scale_without_a_number_is_an_error_until_somebody_gives_one() {
    let region = defined().await;
    let (path, object) = (format!("{V1}/c/scale"), format!("{V1}/c"));
    let mut made = crontab("v1", "c");
    made["spec"] = json!({"text": "x"});
    region.post(V1, &made).await.expect(201);
    let read = region.get(&path).await;
    assert_eq!(
        read.failure(500),
        r#"Internal error occurred: the spec replicas field ".spec.replicas" does not exist"#
    );
    let applied = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "c"}, "spec": {}});
    let apply = [("content-type", "application/apply-patch+yaml")];
    let refused = [
        region.merge(&path, &json!({"metadata": {"name": "c"}})).await,
        region.merge(&path, &json!({"status": {"replicas": 9}})).await,
        region.send(&format!("PATCH {path}?fieldManager=m"), &apply, applied.to_string()).await,
    ];
    for refused in refused {
        assert_eq!(refused.failure(400), r#"the spec replicas field ".spec.replicas" cannot be empty"#);
    }
    assert_eq!(region.get(&object).await.expect(200)["spec"], json!({"text": "x"}));
    let scaled = region.merge(&path, &json!({"spec": {"replicas": 3}})).await.expect(200);
    assert_eq!(scaled["spec"]["replicas"], 3);
    // A whole Scale without a number is how 0 is written.
    region.put(&path, &json!({"metadata": {"name": "c"}})).await.expect(200);
    assert_eq!(region.get(&object).await.expect(200)["spec"]["replicas"], 0);
}

#[tokio::test]
async fn unknown_fields_of_a_scale_are_told_or_refused_as_the_client_wants_it() {
    let region = defined().await;
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    let path = format!("{V1}/c/scale");
    let body = json!({"metadata": {"name": "c"}, "spec": {"replicas": 2, "colour": "red"}}).to_string();
    for (method, content_type) in [("PUT", "application/json"), ("PATCH", "application/merge-patch+json")] {
        let send = async |validation: &str| {
            let line = format!("{method} {path}?fieldValidation={validation}");
            region.send(&line, &[("content-type", content_type)], body.clone()).await
        };
        assert!(matches!(send("Strict").await.status, 400 | 422), "{method}");
        assert_eq!(region.get(&path).await.expect(200)["spec"]["replicas"], if method == "PUT" { 1 } else { 2 });
        let told = send("Warn").await;
        assert_eq!((told.status, told.header("warning")), (200, r#"299 - "unknown field \"spec.colour\"""#));
        assert_eq!(send("Ignore").await.header("warning"), "");
    }
    let negative = region.merge(&path, &json!({"spec": {"replicas": -1}})).await.failure(422);
    assert!(negative.ends_with(".spec.replicas: Invalid value: -1: should be a non-negative integer"), "{negative}");
}

/// Stores the CronTabs of a region in another version from now on.
async fn store_as(region: &Region, version: &str) {
    redefine(region, &crd(version)).await;
}

async fn redefine(region: &Region, crd: &Value) {
    let path = format!("{CRDS}/crontabs.example.com");
    region.merge(&path, &json!({"spec": crd["spec"]})).await.expect(200);
}

#[tokio::test]
async fn a_watch_ends_when_the_definition_changes_and_goes_on_when_it_is_written_again() {
    let region = defined().await;
    let open = async || region.watch(&format!("{V1}?watch=true&resourceVersion={}", region.home_revision())).await;
    let mut watch = open().await;
    region.post(V1, &crontab("v1", "a")).await.expect(201);
    assert_eq!(watch.shown(1).await, ["ADDED a"]);
    let noted = json!({"metadata": {"annotations": {"note": "1"}}});
    region.merge(&format!("{CRDS}/crontabs.example.com"), &noted).await.expect(200);
    region.post(V1, &crontab("v1", "b")).await.expect(201);
    assert_eq!(watch.shown(1).await, ["ADDED b"]);
    let mut idle = open().await;
    store_as(&region, "v2").await;
    assert_eq!(idle.next().await, None, "nobody has to write an object");
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    assert_eq!(watch.next().await, None, "the new object is stored in a version that the watcher does not speak");
    let mut again = open().await;
    let key = Key::new(
        "customresourcedefinitions.apiextensions.k8s.io",
        &ClusterId::new("root").unwrap(),
        "",
        "crontabs.example.com",
    );
    apply(&region.home, vec![Operation::Delete(key.unwrap())]);
    assert_eq!(again.next().await, None);
}

#[tokio::test]
async fn an_object_is_served_in_the_version_that_is_asked_for_whoever_wrote_it_last() {
    let region = defined().await;
    let mut held = crontab("v1", "a");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    region.post(V1, &held).await.expect(201);
    store_as(&region, "v2").await;
    let v2 = V1.replace("v1", "v2");
    let deleted = region.delete(&format!("{v2}/a")).await.expect(200);
    assert!(deleted["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(deleted["apiVersion"], "example.com/v2");
    for (path, version) in [(V1, "example.com/v1"), (&v2, "example.com/v2")] {
        assert_eq!(region.get(&format!("{path}/a")).await.expect(200)["apiVersion"], version);
        assert_eq!(region.get(path).await.expect(200)["items"][0]["apiVersion"], version);
    }
}

/// A CRD with these versions, each with the fields of its `spec`. The first is the storage version.
fn with_fields(versions: &[(&str, Value)]) -> Value {
    let version = |(position, (name, fields)): (usize, &(&str, Value))| {
        let spec = json!({"type": "object", "properties": fields});
        json!({
            "name": name, "served": true, "storage": position == 0,
            "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}},
        })
    };
    let mut crd = crd("v1");
    crd["spec"]["versions"] = versions.iter().enumerate().map(version).collect();
    crd
}

fn with_spec(version: &str, name: &str, spec: Value) -> Value {
    let mut object = crontab(version, name);
    object["spec"] = spec;
    object
}

/// Applies a CronTab by its name, whether it is there or not.
async fn applied(region: &Region, manager: &str, version: &str, object: &Value) -> Reply {
    let path = V1.replace("v1", version);
    let line = format!("PATCH {path}/{}?fieldManager={manager}", object["metadata"]["name"].as_str().unwrap());
    region.send(&line, &[("content-type", "application/apply-patch+yaml")], object.to_string()).await
}

async fn names(region: &Region, path: &str) -> Vec<String> {
    let list = region.get(path).await.expect(200);
    let items = list["items"].as_array().unwrap().iter();
    items.map(|item| item["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn an_object_that_is_older_than_its_schema_is_finalized_in_the_form_of_the_day() {
    let region = region();
    let old = json!({"a": {"type": "integer"}, "old": {"type": "string"}});
    region.post(CRDS, &with_fields(&[("v1", old)])).await.expect(201);
    let mut held = with_spec("v1", "c", json!({"a": 1, "old": "x"}));
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    region.post(V1, &held).await.expect(201);
    let new = json!({"a": {"type": "integer"}, "mode": {"type": "string", "default": "auto"}});
    redefine(&region, &with_fields(&[("v1", new)])).await;
    let (path, seen) = (format!("{V1}/c"), json!({"a": 1, "mode": "auto"}));
    assert_eq!(region.get(&path).await.expect(200)["spec"], seen);
    let mut watch = region.watch(&format!("{V1}?watch=true&resourceVersion={}", region.home_revision())).await;
    assert_eq!(region.delete(&path).await.expect(200)["spec"], seen);
    assert_eq!(watch.next().await.unwrap()["object"]["spec"], seen);
    assert_eq!(region.get(&path).await.expect(200)["spec"], seen);
    assert_eq!(region.get(V1).await.expect(200)["items"][0]["spec"], seen);
    let mut again = with_spec("v1", "c", json!({"a": 1}));
    again["metadata"]["labels"] = json!({"x": "y"});
    assert_eq!(applied(&region, "m", "v1", &again).await.expect(200)["spec"], seen);
    assert_eq!(region.merge(&path, &json!({"metadata": {"finalizers": null}})).await.expect(200)["spec"], seen);
    assert_eq!(region.get(&path).await.status, 404);
}

#[tokio::test]
async fn what_one_version_writes_is_stored_as_the_schema_of_the_stored_one_has_it() {
    let number = json!({"type": "integer"});
    let region = region();
    let versions = [("v1", json!({"a": number})), ("v2", json!({"a": number, "b": number}))];
    region.post(CRDS, &with_fields(&versions)).await.expect(201);
    let v2 = V1.replace("v1", "v2");
    let made = region.post(&v2, &with_spec("v2", "c", json!({"a": 1, "b": 2}))).await.expect(201);
    assert_eq!((&made["apiVersion"], &made["spec"]), (&json!("example.com/v2"), &json!({"a": 1})));
    assert_eq!(region.get(V1).await.expect(200)["items"][0]["spec"], json!({"a": 1}));
    let same = with_spec("v1", "c", json!({"a": 1}));
    assert_eq!(applied(&region, "m", "v1", &same).await.expect(200)["spec"], json!({"a": 1}));
    let mut changed = region.get(&format!("{V1}/c")).await.expect(200);
    changed["spec"]["a"] = json!(3);
    let changed = region.put(&format!("{V1}/c"), &changed).await.expect(200);
    assert!(changed["metadata"]["managedFields"].is_array(), "who owns what is still known: {changed}");

    let with_default = json!({"a": number, "mode": {"type": "string", "default": "auto"}});
    redefine(&region, &with_fields(&[("v1", with_default), ("v2", json!({"a": number}))])).await;
    region.post(&v2, &with_spec("v2", "d", json!({"a": 1}))).await.expect(201);
    assert_eq!(region.get(&format!("{V1}/d")).await.expect(200)["spec"], json!({"a": 1, "mode": "auto"}));
    assert_eq!(region.get(&format!("{v2}/d")).await.expect(200)["spec"], json!({"a": 1}));
}

#[tokio::test]
async fn who_has_applied_in_a_version_that_is_not_served_any_more_still_owns_the_fields() {
    let region = region();
    let fields = json!({"a": {"type": "integer"}, "b": {"type": "integer"}});
    let mut crd = with_fields(&[("v1", fields.clone()), ("v1beta1", fields)]);
    region.post(CRDS, &crd).await.expect(201);
    let both = with_spec("v1beta1", "c", json!({"a": 1, "b": 2}));
    applied(&region, "m", "v1beta1", &both).await.expect(201);
    crd["spec"]["versions"][1]["served"] = false.into();
    redefine(&region, &crd).await;
    assert_eq!(region.get(&V1.replace("v1", "v1beta1")).await.status, 404);
    let refused = applied(&region, "other", "v1", &with_spec("v1", "c", json!({"b": 3}))).await.failure(409);
    assert!(refused.ends_with(": .spec.b"), "{refused}");
    let one = applied(&region, "m", "v1", &with_spec("v1", "c", json!({"a": 1}))).await.expect(200);
    assert_eq!(one["spec"], json!({"a": 1}));
}

#[tokio::test]
async fn field_selectors_select_by_what_the_request_sees() {
    let region = region();
    region.post(CRDS, &with_fields(&[("v1", json!({"size": {"type": "string"}}))])).await.expect(201);
    for name in ["a", "c"] {
        region.post(V1, &with_spec("v1", name, json!({"size": "s"}))).await.expect(201);
    }
    let color = json!({"size": {"type": "string"}, "color": {"type": "string", "default": "blue"}});
    let mut crd = with_fields(&[("v1", color)]);
    crd["spec"]["versions"][0]["selectableFields"] = json!([{"jsonPath": ".spec.color"}]);
    redefine(&region, &crd).await;
    region.post(V1, &with_spec("v1", "b", json!({"color": "red"}))).await.expect(201);
    let blue = format!("{V1}?fieldSelector=spec.color=blue");
    assert_eq!(names(&region, &blue).await, ["a", "c"]);
    let page = region.get(&format!("{blue}&limit=1")).await.expect(200);
    assert_eq!(page["items"][0]["metadata"]["name"], "a");
    let token = page["metadata"]["continue"].as_str().unwrap();
    assert_eq!(names(&region, &format!("{blue}&limit=1&continue={token}")).await, ["c"]);
    assert_eq!(region.watch(&format!("{blue}&watch=true")).await.shown(2).await, ["ADDED a", "ADDED c"]);
    region.delete(&format!("{V1}?fieldSelector=spec.color!=blue")).await.expect(200);
    assert_eq!(names(&region, V1).await, ["a", "c"], "what the selector excludes is not deleted");
}

/// A conversion webhook for CronTabs: `host` in v1 is `address` in v2. It supports only the first ConversionReview
/// version, and orders fields as a Go program does.
pub(crate) async fn converter() -> Hook {
    let converted = |object: &Value, version: &str| {
        let (from, to) = if version.ends_with("/v2") { ("host", "address") } else { ("address", "host") };
        let mut spec = object["spec"].as_object().unwrap().clone();
        if let Some(value) = spec.remove(from) {
            spec.insert(to.to_owned(), value);
        }
        json!({"kind": object["kind"], "apiVersion": version, "spec": spec, "metadata": object["metadata"]})
    };
    let answer = move |review: Value| -> BoxFuture<'static, Replied> {
        let (request, version) = (&review["request"], review["request"]["desiredAPIVersion"].as_str().unwrap());
        let objects = request["objects"].as_array().unwrap().iter().map(|object| converted(object, version));
        let response = json!({"result": {"status": "Success"}, "convertedObjects": objects.collect::<Vec<_>>()});
        let reply: Replied = (200, Vec::new(), Bytes::from(json!({"response": response}).to_string()));
        Box::pin(std::future::ready(reply))
    };
    Hook::start(Certificate::Server, true, Arc::new(answer)).await
}

/// A region where that webhook converts CronTabs, which are stored as v1.
async fn converting() -> (Region, Hook) {
    let (region, hook) = (region(), converter().await);
    let text = json!({"type": "string"});
    let versions = [("v1", json!({"host": text, "text": text})), ("v2", json!({"address": text, "text": text}))];
    let mut crd = with_fields(&versions);
    crd["spec"]["versions"][1]["selectableFields"] = json!([{"jsonPath": ".spec.address"}]);
    let webhook = json!({"clientConfig": hook.client_config(), "conversionReviewVersions": ["v1beta1"]});
    crd["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
    region.post(CRDS, &crd).await.expect(201);
    (region, hook)
}

#[tokio::test]
async fn a_write_through_a_webhook_that_changes_nothing_makes_no_revision() {
    let (region, hook) = converting().await;
    let made = region.post(V1, &with_spec("v1", "c", json!({"text": "t"}))).await.expect(201);
    let path = V1.replace("v1", "v2") + "/c";
    let seen = region.get(&path).await.expect(200);
    assert_eq!((&seen["apiVersion"], &seen["spec"]), (&json!("example.com/v2"), &json!({"text": "t"})));
    let written = region.put(&path, &seen).await.expect(200);
    assert_eq!(written["metadata"]["resourceVersion"], made["metadata"]["resourceVersion"]);
    let calls = hook.calls.lock().unwrap();
    assert!(!calls.is_empty());
    assert!(calls.iter().all(|(_, review)| review["apiVersion"] == "apiextensions.k8s.io/v1beta1"));
}

#[tokio::test]
async fn a_list_that_a_webhook_converts_may_be_larger_than_its_answer() {
    let (region, _hook) = converting().await;
    let text = "x".repeat(700_000);
    for name in ["a", "b", "c", "d", "e"] {
        region.post(V1, &with_spec("v1", name, json!({"text": text}))).await.expect(201);
    }
    assert_eq!(names(&region, &V1.replace("v1", "v2")).await, ["a", "b", "c", "d", "e"]);
}

#[tokio::test]
async fn a_field_that_a_webhook_moves_selects_what_is_deleted() {
    let (region, _hook) = converting().await;
    for (name, host) in [("a", "x"), ("b", "y")] {
        region.post(V1, &with_spec("v1", name, json!({"host": host}))).await.expect(201);
    }
    let v2 = V1.replace("v1", "v2");
    assert_eq!(names(&region, &format!("{v2}?fieldSelector=spec.address=x")).await, ["a"]);
    region.delete(&format!("{v2}?fieldSelector=spec.address!=x")).await.expect(200);
    assert_eq!(names(&region, V1).await, ["a"]);
}

#[tokio::test]
async fn defaults_that_a_write_drops_or_does_not_reach_are_served() {
    let (region, mut crd) = (region(), crd("v1"));
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        let fields = &mut version["schema"]["openAPIV3Schema"]["properties"];
        fields["status"]["default"] = json!({"replicas": 9});
        fields["spec"]["properties"]["text"]["default"] = "hello".into();
    }
    region.post(CRDS, &crd).await.expect(201);
    let (mut sent, default) = (crontab("v1", "a"), json!({"replicas": 9}));
    sent["status"] = json!({"replicas": 7});
    for query in ["?dryRun=All", ""] {
        assert_eq!(region.post(&format!("{V1}{query}"), &sent).await.expect(201)["status"], default);
    }
    let as_apply = [("content-type", "application/apply-patch+yaml")];
    let bare = json!({"apiVersion": "example.com/v1", "kind": "CronTab", "metadata": {"name": "b"}});
    region.send(&format!("PATCH {V1}/b?fieldManager=m"), &as_apply, bare.to_string()).await.expect(201);
    region.merge(&format!("{V1}/b/scale"), &json!({"spec": {"replicas": 2}})).await.expect(200);
    assert_eq!(region.get(&format!("{V1}/b")).await.expect(200)["spec"], json!({"replicas": 2, "text": "hello"}));

    let mut old = crontab("v1", "c");
    old["metadata"] = json!({"name": "c", "namespace": "default", "uid": "c"});
    let key = Key::new("crontabs.example.com", &ClusterId::new("root").unwrap(), "default", "c").unwrap();
    apply(&region.home, vec![Operation::Put(key, hanse_store::object::Draft::of(&old).unwrap())]);
    let list = region.get(V1).await.expect(200);
    assert_eq!(list["items"].as_array().unwrap().iter().map(|item| &item["status"]).collect::<Vec<_>>(), [&default; 3]);
}

#[tokio::test]
async fn a_written_status_does_not_make_a_crd_serve_another_resource() {
    let region = region();
    let mut first = crd("v1");
    first["spec"]["names"]["shortNames"] = json!(["tabs"]);
    region.post(CRDS, &first).await.expect(201);
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    let mut second = crd("v1");
    second["metadata"]["name"] = "tabs.example.com".into();
    second["spec"]["names"] = json!({"plural": "tabs", "kind": "Tab"});
    region.post(CRDS, &second).await.expect(201);
    let status =
        json!({"acceptedNames": {"plural": "crontabs"}, "conditions": [{"type": "Established", "status": "True"}]});
    region.merge(&format!("{CRDS}/tabs.example.com/status"), &json!({"status": status})).await.expect(200);
    region.get("/apis/example.com/v1/tabs").await.expect(404);
}

#[tokio::test]
async fn a_written_status_does_not_make_a_crd_serve_a_built_in_resource() {
    let (region, name) = (region(), "roles.rbac.authorization.k8s.io");
    let mut roles = crd("v2");
    roles["metadata"] = json!({"name": name, "annotations": {"api-approved.kubernetes.io": "unapproved"}});
    roles["spec"]["group"] = "rbac.authorization.k8s.io".into();
    roles["spec"]["names"]["plural"] = "roles".into();
    region.post(CRDS, &roles).await.expect(201);
    let status = json!({"status": {"acceptedNames": {"plural": "roles"}}});
    region.merge(&format!("{CRDS}/{name}/status"), &status).await.expect(200);
    region.get("/apis/rbac.authorization.k8s.io/v2/roles").await.expect(404);
}
