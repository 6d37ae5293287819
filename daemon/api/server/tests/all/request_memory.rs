//! A daemon with 64 MiB has 8 MiB for requests, 6 MiB of them for one, and 4 MiB for watches.

use std::sync::Arc;

use bytes::Bytes;
use hanse_api_http::body::Response;
use hanse_base::net::BoxFuture;
use http::Version;
use serde_json::{Value, json};

use crate::crds::{CRDS, V1, crd, crontab};
use crate::fixture::{MAPS, Region, read, region_within, request};
use crate::hook::{Certificate, Hook, Replied};
use crate::policies::{mutating, validating};

const ALICE: (&str, &str) = ("authorization", "Bearer alice");
const BOB: (&str, &str) = ("authorization", "Bearer bob");

/// Alice and Bob may do everything in `root`, and are no administrators of the platform.
async fn small_region() -> Region {
    let region = region_within(64 << 20);
    let group = "rbac.authorization.k8s.io";
    let subjects = ["alice", "bob"].map(|name| json!({"apiGroup": group, "kind": "User", "name": name}));
    let role = json!({"apiGroup": group, "kind": "ClusterRole", "name": "cluster-admin"});
    let binding = json!({"metadata": {"name": "tenants"}, "roleRef": role, "subjects": subjects});
    region.post(&format!("/apis/{group}/v1/clusterrolebindings"), &binding).await.expect(201);
    region
}

fn large(name: &str) -> Value {
    json!({"metadata": {"name": name}, "data": {"text": "[0,0]".repeat(100_000)}})
}

/// Alice repeats a request, reading no response, until she is refused. Returns the unread responses.
async fn unread(region: &Region, line: &str) -> Vec<Response> {
    unread_over(Version::HTTP_2, region, line).await
}

async fn unread_over(version: Version, region: &Region, line: &str) -> Vec<Response> {
    let mut held = Vec::new();
    loop {
        let mut request = request(line, &[ALICE], "");
        *request.version_mut() = version;
        let response = region.api.respond(request, None).await;
        if response.status() != 200 {
            let refusal = read(response).await;
            assert!(refusal.failure(429).contains("share of the server's memory"));
            assert_eq!(refusal.header("retry-after"), "1");
            return held;
        }
        held.push(response);
        assert!(held.len() < 1_000, "nothing was refused");
    }
}

#[tokio::test]
async fn a_body_costs_its_values_in_every_encoding() {
    let (region, line) = (small_region().await, format!("POST {MAPS}"));
    region.send(&line, &[ALICE], large("text").to_string()).await.expect(201);
    let keys = || (0..10_000).map(|number| format!("k{number}"));
    let wide = json!({"metadata": {"name": "wide"}, "data": keys().map(|key| (key, "v")).collect::<Value>()});
    let yaml = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: wide\ndata:\n".to_owned()
        + &keys().map(|key| format!("  {key}: v\n")).collect::<String>();
    let apply = format!("PATCH {MAPS}/wide?fieldManager=test");
    for (line, content_type, body) in [
        (&line, "application/json", wide.to_string()),
        (&line, "application/yaml", yaml.clone()),
        (&apply, "application/apply-patch+yaml", yaml),
    ] {
        let refusal = region.send(line, &[ALICE, ("content-type", content_type)], body).await;
        assert!(refusal.failure(413).contains("6 MiB of memory"), "{content_type}");
    }
    // An administrator has no limit, and what is stored stays changeable.
    region.post(MAPS, &wide).await.expect(201);
    let headers = [ALICE, ("content-type", "application/merge-patch+json")];
    region.send(&format!("PATCH {MAPS}/wide"), &headers, r#"{"data":{"k0":"w"}}"#).await.expect(200);
}

#[tokio::test]
async fn unread_lists_count_for_their_user_until_they_are_dropped() {
    let (region, line) = (small_region().await, format!("GET {MAPS}"));
    for number in 0..8 {
        region.post(MAPS, &large(&format!("m{number}"))).await.expect(201);
    }
    let held = unread(&region, &line).await;
    assert_eq!(held.len(), 3);
    region.send(&line, &[BOB], "").await.expect(200);
    region.get(MAPS).await.expect(200);
    drop(held);
    region.send(&line, &[ALICE], "").await.expect(200);
    let as_yaml = [ALICE, ("accept", "application/yaml")];
    assert_eq!(region.send(&line, &as_yaml, "").await.status, 413);
    assert_eq!(region.send(&format!("{line}?limit=2"), &as_yaml, "").await.status, 200);
    assert!(region.api.metrics().contains("hanse_api_queue_refusals_total{why=\"memory\"} 1\n"));
}

#[tokio::test]
async fn a_user_gets_a_third_of_the_watches_and_can_still_send_requests() {
    let (region, line) = (small_region().await, format!("GET {MAPS}?watch=1"));
    let with_own_connections = unread_over(Version::HTTP_11, &region, &line).await.len();
    assert!((40..45).contains(&with_own_connections), "{with_own_connections}");
    let held = unread(&region, &line).await;
    assert!((100..120).contains(&held.len()), "{}", held.len());
    region.open_as(&line, "bob").await;
    region.send(&format!("GET {MAPS}"), &[ALICE], "").await.expect(200);
    drop(held);
    region.open_as(&line, "alice").await;
}

#[tokio::test]
async fn a_watch_gives_back_the_memory_of_its_initial_events() {
    let region = small_region().await;
    // The references to these take a little more than an idle watch.
    for number in 0..130 {
        region.map(&format!("m{number}"), &json!({})).await;
    }
    let idle = format!("GET {MAPS}?watch=1&resourceVersion={}", region.home_revision());
    let most = unread(&region, &idle).await.len();
    let mut watch = region.open_as(&format!("GET {MAPS}?watch=1"), "alice").await;
    assert!(unread(&region, &idle).await.len() < most - 1);
    region.map("later", &json!({})).await;
    assert_eq!(watch.shown(131).await[130], "ADDED later");
    assert_eq!(unread(&region, &idle).await.len(), most - 1);
}

#[tokio::test]
async fn a_deletecollection_without_memory_for_its_response_deletes_nothing() {
    let region = small_region().await;
    for number in 0..8 {
        region.post(MAPS, &large(&format!("m{number}"))).await.expect(201);
    }
    let before = region.home_revision();
    let refusal = region.send(&format!("DELETE {MAPS}"), &[ALICE, ("accept", "application/yaml")], "").await;
    assert_eq!((refusal.status, region.home_revision()), (413, before));
}

/// Each text ends in an error of YAML, which the parser must not reach.
#[tokio::test]
async fn yaml_is_refused_before_its_tokens_or_aliases_fill_the_memory() {
    let region = small_region().await;
    let tokens = format!("- [{}", "a,".repeat(30_000));
    let aliases = format!("a: &a [{}]\nb: [{}]\nc: .inf\n", "x,".repeat(1_000), "*a,".repeat(30));
    for body in [tokens, aliases] {
        let headers = [ALICE, ("content-type", "application/yaml")];
        let refusal = region.send(&format!("POST {MAPS}"), &headers, body).await;
        assert!(refusal.failure(413).contains("6 MiB of memory"));
    }
}

#[tokio::test]
async fn a_small_patch_costs_the_object_that_it_makes() {
    let region = small_region().await;
    region.post(MAPS, &large("text")).await.expect(201);
    region.post(MAPS, &json!({"metadata": {"name": "seed"}, "data": {"a": "x".repeat(10_000)}})).await.expect(201);
    let copy = |number: usize| json!({"op": "copy", "from": "/data/a", "path": format!("/data/a{number}")});
    let patch = (0..100).map(copy).collect::<Value>().to_string();
    let (line, headers) = (format!("PATCH {MAPS}/seed"), [ALICE, ("content-type", "application/json-patch+json")]);
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(region.api.respond(request(&format!("GET {MAPS}/text"), &[ALICE], ""), None).await);
    }
    region.send(&line, &headers, "[]").await.expect(200);
    region.send(&line, &headers, patch.clone()).await.failure(429);
    drop(held);
    region.send(&line, &headers, patch).await.expect(200);
}

#[tokio::test]
async fn unread_errors_count_for_their_user() {
    let region = small_region().await;
    region.post(MAPS, &large("text")).await.expect(201);
    // The error quotes the patched object.
    let headers = [ALICE, ("content-type", "application/merge-patch+json")];
    let (mut codes, mut held) = (Vec::new(), Vec::new());
    for _ in 0..5 {
        let patch = request(&format!("PATCH {MAPS}/text"), &headers, r#"{"data":{"a":1}}"#);
        let response = region.api.respond(patch, None).await;
        codes.push(response.status().as_u16());
        held.push(response);
    }
    assert_eq!((codes[0], codes[4]), (422, 429));
    drop(held);
}

#[tokio::test]
async fn openapi_reads_the_schema_of_each_version_from_the_stored_crd() {
    let (region, mut crd) = (small_region().await, crd("v1"));
    crd["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"]["later"] = json!({"type": "boolean"});
    region.post(CRDS, &crd).await.expect(201);
    for (version, later) in [("v1", Value::Null), ("v2", json!({"type": "boolean"}))] {
        let document =
            region.send(&format!("GET /openapi/v3/apis/example.com/{version}"), &[ALICE], "").await.expect(200);
        let fields = &document["components"]["schemas"][format!("com.example.{version}.CronTab")]["properties"];
        assert_eq!((&fields["spec"]["type"], &fields["later"]), (&json!("object"), &later));
    }
}

#[tokio::test]
async fn a_list_costs_the_defaults_that_its_objects_gain() {
    let region = small_region().await;
    region.post(CRDS, &crd("v1")).await.expect(201);
    for number in 0..30 {
        region.post(V1, &crontab("v1", &format!("c{number}"))).await.expect(201);
    }
    let mut versions = crd("v1")["spec"]["versions"].take();
    let zeros = json!({"type": "array", "items": {"type": "integer"}, "default": vec![0; 3_000]});
    versions[0]["schema"]["openAPIV3Schema"]["properties"]["zeros"] = zeros;
    region.merge(&format!("{CRDS}/crontabs.example.com"), &json!({"spec": {"versions": versions}})).await.expect(200);
    region.send(&format!("GET {V1}"), &[ALICE], "").await.failure(413);
    let page = region.send(&format!("GET {V1}?limit=2"), &[ALICE], "").await.expect(200);
    assert_eq!(page["items"][1]["zeros"][2_999], 0);
}

#[tokio::test]
async fn the_response_of_a_conversion_webhook_costs_its_values() {
    let answer = |_: Value| -> BoxFuture<'static, Replied> {
        let reply: Replied = (200, Vec::new(), Bytes::from(json!({"padding": vec![0; 40_000]}).to_string()));
        Box::pin(std::future::ready(reply))
    };
    let (region, hook) = (small_region().await, Hook::start(Certificate::Server, true, Arc::new(answer)).await);
    let mut crd = crd("v1");
    let webhook = json!({"clientConfig": hook.client_config(), "conversionReviewVersions": ["v1"]});
    crd["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
    region.post(CRDS, &crd).await.expect(201);
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    region.send(&format!("GET {}/c", V1.replace("v1", "v2")), &[ALICE], "").await.failure(413);
}

#[tokio::test]
async fn a_policy_is_not_ignored_for_lack_of_memory() {
    let bound = json!({"paramRef": {"name": "wide", "namespace": "default", "parameterNotFoundAction": "Allow"}});
    let data: Value = (0..35_000).map(|number| (format!("k{number}"), "v")).collect();
    for mutates in [false, true] {
        let region = small_region().await;
        region.post(MAPS, &json!({"metadata": {"name": "wide"}, "data": data})).await.expect(201);
        let mut spec = json!({"failurePolicy": "Ignore", "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}});
        if mutates {
            spec["mutations"] = json!([{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{data: {'a': 'b'}}"}}]);
            mutating(&region, "p", &spec, &bound).await;
        } else {
            spec["validations"] = json!([{"expression": "false"}]);
            validating(&region, "p", &spec, &bound).await;
        }
        region.send(&format!("POST {MAPS}"), &[ALICE], r#"{"metadata":{"name":"a"}}"#).await.failure(413);
    }
}

#[tokio::test]
async fn a_watch_looks_up_the_schemas_and_columns_that_its_lines_need() {
    let (region, mut crd) = (small_region().await, crd("v1"));
    let column = json!({"name": "Replicas", "type": "integer", "jsonPath": ".spec.replicas"});
    crd["spec"]["versions"][1]["additionalPrinterColumns"] = json!([column]);
    region.post(CRDS, &crd).await.expect(201);
    region.post(V1, &crontab("v1", "c")).await.expect(201);
    let path = format!("{}?watch=1&fieldSelector=metadata.name=c", V1.replace("v1", "v2"));
    let (mut watch, mut table) = (region.watch(&path).await, region.open_table(&path).await);
    let object = watch.next().await.unwrap()["object"].take();
    assert_eq!((&object["apiVersion"], &object["spec"]), (&json!("example.com/v2"), &json!({"replicas": 1})));
    assert_eq!(table.next().await.unwrap()["object"]["rows"][0]["cells"], json!(["c", 1]));
}

#[tokio::test]
async fn a_deletecollection_costs_the_parameters_of_one_object_at_a_time() {
    let region = small_region().await;
    region.post(MAPS, &large("text")).await.expect(201);
    for number in 0..16 {
        region.map(&format!("m{number}"), &json!({"goes": "yes"})).await;
    }
    let bound = json!({"paramRef": {"name": "text", "namespace": "default", "parameterNotFoundAction": "Deny"}});
    let spec = json!({"paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}, "validations": [{"expression": "true"}]});
    validating(&region, "p", &spec, &bound).await;
    region.send(&format!("DELETE {MAPS}?labelSelector=goes"), &[ALICE], "").await.expect(200);
    region.get(&format!("{MAPS}/m9")).await.failure(404);
}

#[tokio::test]
async fn yaml_that_is_refused_for_the_punctuation_in_a_string_passes_as_json() {
    let (region, text) = (small_region().await, "0,".repeat(30_000));
    let line = format!("PATCH {MAPS}/csv?fieldManager=test");
    let headers = [ALICE, ("content-type", "application/apply-patch+yaml")];
    let yaml = format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: csv\ndata:\n  a: |\n    {text}\n");
    assert!(region.send(&line, &headers, yaml).await.failure(413).contains("may fit as JSON"));
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "csv"}, "data": {"a": text}});
    region.send(&line, &headers, map.to_string()).await.expect(201);
}

#[tokio::test]
async fn the_long_head_of_a_watch_counts_while_it_is_open() {
    let (region, line, padding) = (small_region().await, format!("GET {MAPS}?watch"), "x".repeat(200_000));
    let open = async |user| region.api.respond(request(&line, &[user, ("x", &padding)], ""), None).await;
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(open(ALICE).await);
    }
    assert_eq!([held[0].status(), held[3].status()], [200, 429]);
    drop(held);
    assert_eq!(open(ALICE).await.status(), 200);
}
