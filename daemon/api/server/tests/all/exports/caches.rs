//! Cached resources. Alice keeps ports in `root:acme` (eu), and bob reads the open ones in `root:globex` (us).

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::copy;
use hanse_api_publication::mirror::PublicationMirror;
use hanse_base::id::ClusterId;
use hanse_store::home::Home;

use super::budgets::{later, message};
use super::*;
use crate::fixture::Watcher;
use crate::relocation::{drive, offer};
use crate::tenants::{WORKSPACES, named};

const CACHES: &str = "/apis/cache.kcp.io/v1alpha1/clustercachedresources";
const SLICES: &str = "/apis/cache.kcp.io/v1alpha1/clustercachedresourceendpointslices";
const PORTS: &str = "/apis/sea.example.com/v1/ports";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn port_schema() -> Value {
    let mut schema = schema("a", "Port");
    schema["spec"]["scope"] = "Cluster".into();
    schema["spec"]["versions"][0]["schema"]["x-kubernetes-preserve-unknown-fields"] = true.into();
    schema
}

fn port(name: &str, is_open: bool) -> Value {
    let metadata = json!({"name": name, "labels": {"open": is_open.to_string(), "name": name}});
    json!({"apiVersion": "sea.example.com/v1", "kind": "Port", "metadata": metadata, "spec": {"crew": name.len()}})
}

fn cache(name: &str, group: &str, resource: &str) -> Value {
    let selector = json!({"matchExpressions": [{"key": "open", "operator": "In", "values": ["true"]}]});
    json!({"metadata": {"name": name}, "spec": {"group": group, "version": "v1", "resource": resource, "labelSelector": selector}})
}

fn slice(path: &str) -> Value {
    json!({"metadata": {"name": "to-ports"}, "spec": {"clusterCachedResource": {"path": path, "name": "ports"}, "export": {"name": "harbour"}}})
}

fn harbour(identity: &Value) -> Value {
    let mut export = export_of("harbour", &["a.ports"]);
    let reference =
        json!({"apiGroup": "cache.kcp.io", "kind": "ClusterCachedResourceEndpointSlice", "name": "to-ports"});
    export["spec"]["resources"][0]["storage"] = json!({"virtual": {"reference": reference, "identityHash": identity}});
    export
}

/// The regions with the cached resource `ports`, and its identity.
async fn cached() -> (Vec<Region>, Value) {
    let all = offered(&Value::Null).await;
    all.iter().for_each(warnings::raise);
    settle(&all).await;
    let spec = hanse_schema::export::crd(&port_schema()).unwrap()["spec"].take();
    all[0]
        .post(&format!("{ACME}{CRDS}"), &json!({"metadata": {"name": "ports.sea.example.com"}, "spec": spec}))
        .await
        .expect(201);
    all[0].define(ACME, &port_schema()).await;
    for (name, is_open) in [("riga", true), ("visby", true), ("hidden", false)] {
        all[0].post(&format!("{ACME}{PORTS}"), &port(name, is_open)).await.expect(201);
    }
    let mut made = all[0]
        .by("alice", &format!("POST {ACME}{CACHES}"), &cache("ports", "sea.example.com", "ports"))
        .await
        .expect(201);
    assert_eq!(made["status"]["phase"], "Initializing");
    (all, made["status"]["identityHash"].take())
}

/// As [`cached`], exported as `harbour`, and bound in both regions.
async fn served() -> Vec<Region> {
    let (all, identity) = cached().await;
    all[0].by("alice", &format!("POST {ACME}{SLICES}"), &slice("")).await.expect(201);
    all[0].by("alice", &format!("POST {ACME}{EXPORTS}"), &harbour(&identity)).await.expect(201);
    rest(&all).await;
    all[1].bind("harbour").await;
    all[0].post(BINDINGS, &binding_of("harbour")).await.expect(201);
    all
}

async fn names(region: &Region, query: &str) -> String {
    field(&region.get_by("bob", &format!("{GLOBEX}{PORTS}{query}")).await.expect(200), "name").join(" ")
}

async fn status(all: &[Region]) -> Value {
    all[0].get(&format!("{ACME}{CACHES}/ports")).await.expect(200)
}

async fn revision(region: &Region) -> String {
    let list = region.get(&format!("{GLOBEX}{PORTS}")).await.expect(200);
    list["metadata"]["resourceVersion"].as_str().unwrap().to_owned()
}

async fn watch_after(region: &Region, revision: &str) -> Watcher {
    region.watch(&format!("{GLOBEX}{PORTS}?watch=true&resourceVersion={revision}")).await
}

fn holds_caches(region: &Region) -> bool {
    region.home.read_local().resources().any(|resource| resource.contains("cached/"))
}

#[tokio::test(start_paused = true)]
async fn consumers_read_the_selected_objects_as_their_own_also_while_the_provider_is_away() {
    let all = served().await;
    let ready = status(&all).await;
    assert_eq!(ready["status"]["resourceCounts"], json!({"cache": 2, "local": 2}));
    assert_eq!((says(&ready, "ReplicationStarted"), &ready["status"]["phase"]), ("True", &json!("Ready")));
    assert_eq!(field(&all[0].get(PORTS).await.expect(200), "name"), ["riga", "visby"]);
    all[0].link.cut.store(true, Relaxed);
    let us = &all[1];
    let riga = us.get_by("bob", &format!("{GLOBEX}{PORTS}/riga")).await.expect(200);
    assert_eq!(riga["metadata"]["annotations"], json!({"kcp.io/cluster": us.id(GLOBEX).await}));
    assert_eq!((&riga["spec"]["crew"], &riga["metadata"]["namespace"]), (&json!(4), &Value::Null));
    us.get_by("bob", &format!("{GLOBEX}{PORTS}/hidden")).await.failure(404);
    us.get_by("alice", &format!("{GLOBEX}{PORTS}")).await.failure(403);
    for query in ["labelSelector=name=visby", "fieldSelector=metadata.name=visby", "fieldSelector=spec.crew=5"] {
        assert_eq!(names(us, &format!("?{query}")).await, "visby", "{query}");
    }
    let first = us.get(&format!("{GLOBEX}{PORTS}?limit=1")).await.expect(200);
    assert_eq!(
        names(us, &format!("?limit=1&continue={}", first["metadata"]["continue"].as_str().unwrap())).await,
        "visby"
    );
    for (method, end) in
        [("POST", ""), ("PUT", "/riga"), ("PATCH", "/riga/status"), ("DELETE", "/riga"), ("DELETE", "")]
    {
        assert!(
            us.by("bob", &format!("{method} {GLOBEX}{PORTS}{end}"), &riga).await.failure(403).contains("read-only")
        );
    }
    let discovery = us.get(&format!("{GLOBEX}/apis/sea.example.com/v1")).await.expect(200);
    assert_eq!(
        (&discovery["resources"][0]["verbs"], &discovery["resources"][1]),
        (&json!(["get", "list", "watch"]), &Value::Null)
    );
}

#[tokio::test(start_paused = true)]
async fn a_watch_follows_the_originals_and_the_selector() {
    let all = served().await;
    let start = revision(&all[1]).await;
    let mut watch = watch_after(&all[1], &start).await;
    for (line, body, event) in [
        (format!("POST {ACME}{PORTS}"), port("reval", true), "ADDED reval"),
        (format!("PATCH {ACME}{PORTS}/riga/status"), json!({"status": {"crew": 1}}), "MODIFIED riga"),
        (format!("PATCH {ACME}{PORTS}/riga"), port("riga", false), "DELETED riga"),
        (format!("DELETE {ACME}{PORTS}/hidden"), json!({}), ""),
        (format!("DELETE {ACME}{PORTS}/visby"), json!({}), "DELETED visby"),
        (format!("PATCH {ACME}{CACHES}/ports"), json!({"spec": {"labelSelector": null}}), "ADDED riga"),
    ] {
        all[0].by("alice", &line, &body).await.expect(if line.starts_with("POST") { 201 } else { 200 });
        rest(&all).await;
        assert_eq!(watch.shown(usize::from(!event.is_empty())).await.concat(), event);
    }
    assert_eq!(watch_after(&all[1], &start).await.shown(2).await, ["ADDED reval", "MODIFIED riga"]);
    let quiet = all[0].home_revision();
    *all[0].caches.lock().await = all[0].api.cache_reconciler();
    all[0].reconcile().await;
    assert_eq!(all[0].home_revision(), quiet, "a new leader writes nothing");
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_is_an_error_and_never_an_empty_list() {
    let all = served().await;
    let (export, identity) = (format!("{ACME}{EXPORTS}/harbour"), status(&all).await["status"]["identityHash"].take());
    let says_why = async |why: &str| {
        rest(&all).await;
        assert!(all[1].get(&format!("{GLOBEX}{PORTS}")).await.failure(503).contains(why), "{why}");
        assert!(message(&all[0].get(&export).await.expect(200), "VirtualStorageValid").contains(why), "{why}");
    };
    all[0].merge(&export, &harbour(&json!("guessed"))).await.expect(200);
    says_why("another identityHash").await;
    assert_eq!(says(&all[0].merge(&export, &harbour(&identity)).await.expect(200), "VirtualStorageValid"), "True");
    rest(&all).await;

    let before = revision(&all[1]).await;
    let mut watch = watch_after(&all[1], &before).await;
    all[0].delete(&format!("{ACME}{CACHES}/ports")).await.expect(200);
    // The next leader has seen no event of the deletion.
    *all[0].caches.lock().await = all[0].api.cache_reconciler();
    says_why("ClusterCachedResource ports is missing").await;
    assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
    assert!(!all.iter().any(holds_caches));
    let slice = all[0].get(&format!("{ACME}{SLICES}/to-ports")).await.expect(200);
    assert_eq!(
        (says(&slice, "ResourceValid"), &slice["status"]["endpoints"]),
        ("ClusterCachedResourceNotFound", &Value::Null)
    );

    all[0].delete(&format!("{ACME}{PORTS}/riga")).await.expect(200);
    all[0].post(&format!("{ACME}{CACHES}"), &cache("ports", "sea.example.com", "ports")).await.expect(201);
    rest(&all).await;
    assert_eq!(names(&all[1], "").await, "visby");
    assert_eq!(watch_after(&all[1], &before).await.next().await.unwrap()["object"]["code"], 410);
    all[0].delete(&format!("{ACME}{SLICES}/to-ports")).await.expect(200);
    says_why("to-ports is missing").await;
    all[0].delete(&export).await.expect(200);
    rest(&all).await;
    assert!(all[1].get(&format!("{GLOBEX}{PORTS}")).await.failure(503).contains("export is gone"));
}

#[tokio::test(start_paused = true)]
async fn the_objects_stay_readable_while_provider_and_consumer_move() {
    let all = served().await;
    for (cluster, way, gone) in [(ACME, (0, 1), "riga"), (ACME, (1, 0), "visby")] {
        let (before, listed) = (revision(&all[1]).await, names(&all[1], "").await);
        let mut watch = watch_after(&all[1], &before).await;
        offer(&all, &all[0].id(cluster).await, way);
        let between = async || {
            assert_eq!(names(&all[1], "").await, listed);
            rest(&all).await;
        };
        assert_eq!(drive(&all, between).await, None);
        assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
        assert_eq!(watch_after(&all[1], &before).await.next().await.unwrap()["object"]["code"], 410);
        all[0].delete(&format!("{ACME}{PORTS}/{gone}")).await.expect(200);
        rest(&all).await;
        assert!(!names(&all[1], "").await.contains(gone));
    }
    all[0].post(&format!("{ACME}{PORTS}"), &port("reval", true)).await.expect(201);
    offer(&all, &all[1].id(GLOBEX).await, (1, 0));
    assert_eq!(drive(&all, async || rest(&all).await).await, None);
    assert_eq!(names(&all[0], "").await, "reval");
}

#[tokio::test(start_paused = true)]
async fn the_virtual_workspace_of_a_slice_serves_its_resource_to_the_provider() {
    let all = served().await;
    let (acme, globex) = (all[0].id(ACME).await, all[1].id(GLOBEX).await);
    let service = format!("/services/replication/{acme}/to-ports");
    let slice = all[0].get(&format!("{ACME}{SLICES}/to-ports")).await.expect(200);
    let endpoints = slice["status"]["endpoints"].as_array().unwrap();
    assert!(endpoints.len() == 2 && endpoints.iter().all(|own| own["url"].as_str().unwrap().ends_with(&service)));
    let (base, (every, one)) = (format!("/{service}/clusters/{globex}"), all[0].virtual_workspace("harbour").await);
    for (region, base) in [(&all[0], &base), (&all[1], &base), (&all[1], &one)] {
        assert_eq!(
            field(&region.get_by("alice", &format!("{base}{PORTS}")).await.expect(200), "name"),
            ["riga", "visby"]
        );
        region.get_by("bob", &format!("{base}{PORTS}")).await.failure(403);
        region.by("alice", &format!("POST {base}{PORTS}"), &port("new", true)).await.failure(403);
    }
    all[1].get_by("alice", &format!("{base}{BINDINGS}")).await.failure(404);
    all[1].get_by("alice", &format!("{every}{PORTS}")).await.failure(400);
    all[0].get_by("alice", &format!("/{service}/clusters/{acme}{PORTS}")).await.failure(403);
    all[0].get_by("bob", &format!("/{service}-none/clusters/{globex}{PORTS}")).await.failure(403);
    for (place, has_others) in [(GLOBEX, true), (&*base, false)] {
        let groups = all[1].get(&format!("{place}/apis")).await.expect(200).to_string();
        assert_eq!((groups.contains("sea.example.com"), groups.contains("apis.kcp.io")), (true, has_others));
    }
}

#[tokio::test(start_paused = true)]
async fn another_workspace_needs_the_verb_bind_and_keeps_its_target_through_a_rename() {
    let (all, identity) = cached().await;
    let create = async |path: &str| all[1].by("bob", &format!("POST {GLOBEX}{SLICES}"), &slice(path)).await;
    assert_eq!(create("root:acme").await.failure(403), create("root:nobody").await.failure(403));
    all[0].grant_role(ACME, "bob", &role("reader", "bind", "cache.kcp.io", "clustercachedresources")).await;
    create("root:acme").await.expect(201);
    all[1].merge(&format!("{GLOBEX}{SLICES}/to-ports"), &slice("root:other")).await.failure(422);
    all[1].define(GLOBEX, &port_schema()).await;
    all[1].post(&format!("{GLOBEX}{EXPORTS}"), &harbour(&identity)).await.expect(201);
    let binding = json!({"metadata": {"name": "own"}, "spec": {"reference": {"export": {"name": "harbour"}}}});
    all[1].post(&format!("{GLOBEX}{BINDINGS}"), &binding).await.expect(201);
    all[0].post(&format!("{WORKSPACES}/acme/move"), &json!({"name": "former"})).await.expect(200);
    all[0].post(WORKSPACES, &named("acme")).await.expect(201);
    rest(&all).await;
    assert_eq!(names(&all[1], "").await, "riga visby");
    let slice = all[1].get(&format!("{GLOBEX}{SLICES}/to-ports")).await.expect(200);
    assert_eq!([says(&slice, "ResourceValid"), says(&slice, "APIExportValid")], ["True"; 2]);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_work_is_refused_or_says_so() {
    let caches = format!("{ACME}{CACHES}");
    assert!(tenants().await[0].post(&caches, &cache("early", "a.b", "cs")).await.failure(403).contains("format 7"));
    let (all, identity) = cached().await;
    let eu = &all[0];
    assert!(
        eu.post(&caches, &cache("twice", "sea.example.com", "ports")).await.failure(403).contains("already exists")
    );
    eu.post(&caches, &cache("ports", "sea.example.com", "ports")).await.failure(409);
    assert!(eu.post(&caches, &cache("keys", "", "secrets")).await.failure(403).contains("cluster-scoped"));
    eu.post(&caches, &cache("odd", "", "a/b")).await.failure(422);
    eu.merge(&format!("{caches}/ports/status"), &json!({"status": {"identityHash": "x"}})).await.failure(403);
    eu.grant(ACME, "bob", "system:kcp:workspace:access").await;
    eu.grant_role(ACME, "bob", &role("cacher", "*", "cache.kcp.io", "*")).await;
    let widened = eu.by("bob", &format!("PATCH {caches}/ports"), &json!({"spec": {"labelSelector": null}})).await;
    assert!(widened.failure(403).contains("permission to list ports"));
    for (group, resource, why) in [("", "namespaces", "built in"), ("sea.example.com", "docks", "does not serve")] {
        eu.post(&caches, &cache(resource, group, resource)).await.expect(201);
        eu.reconcile().await;
        assert!(message(&eu.get(&format!("{caches}/{resource}")).await.expect(200), "ResourceValid").contains(why));
    }
    let mut foreign = harbour(&identity);
    foreign["spec"]["resources"][0]["storage"]["virtual"]["reference"]["kind"] = "OtherSlice".into();
    eu.post(&format!("{ACME}{EXPORTS}"), &foreign).await.failure(422);

    let mut deep = port("deep", true);
    deep["more"] = (0..130).fold(json!(1), |inner, _| json!([inner]));
    assert_eq!(eu.post(&format!("{ACME}{PORTS}"), &deep).await.status, 201);
    eu.reconcile().await;
    assert_eq!(status(&all).await["status"]["resourceCounts"], json!({"cache": 2, "local": 3}));
    assert!(message(&status(&all).await, "ObjectsReplicated").contains("deep: it has more than 127 levels"));

    let id = ClusterId::new(&eu.id(ACME).await).unwrap();
    fair_copies::put(&eu.home, &id, hanse_schema::export::CACHED_RESOURCES, 3..500, &json!({"metadata": {}}));
    assert!(eu.post(&caches, &cache("more", "a.b", "cs")).await.failure(403).contains("at most 500"));
}

#[tokio::test(start_paused = true)]
async fn stored_objects_are_not_hidden_and_the_older_version_of_an_export_keeps_its_storage() {
    let (all, identity) = cached().await;
    let export = format!("{ACME}{EXPORTS}/harbour");
    all[0].post(&format!("{ACME}{SLICES}"), &slice("")).await.expect(201);
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("harbour", &["a.ports"])).await.expect(201);
    rest(&all).await;
    all[1].bind("harbour").await;
    all[1].post(&format!("{GLOBEX}{PORTS}"), &port("own", true)).await.expect(201);
    assert!(all[0].merge(&export, &harbour(&identity)).await.failure(422).contains("would hide it"));
    all[1].delete(&format!("{GLOBEX}{PORTS}/own")).await.expect(200);
    let spec = all[0].merge(&export, &harbour(&identity)).await.expect(200)["spec"].take();
    let older = format!("{ACME}{V1}/apiexports/harbour");
    all[0].put(&older, &all[0].get(&older).await.expect(200)).await.expect(200);
    assert_eq!(all[0].get(&export).await.expect(200)["spec"], spec);
    rest(&all).await;
    assert_eq!(names(&all[1], "").await, "riga visby");
}

#[tokio::test(start_paused = true)]
async fn a_full_budget_holds_new_objects_back_and_delays_no_removal() {
    let all = served().await;
    let limit = async |bytes: &str| {
        let patch = json!({"metadata": {"annotations": {"budget.hanse.dev/published-bytes": bytes}}});
        all[0].merge(&format!("{WORKSPACES}/acme"), &patch).await.expect(200);
    };
    limit("1Ki").await;
    for number in 0..300 {
        all[0].post(&format!("{ACME}{PORTS}"), &port(&format!("p{number}"), true)).await.expect(201);
    }
    all[0].delete(&format!("{ACME}{PORTS}/riga")).await.expect(200);
    rest(&all).await;
    assert_eq!(names(&all[1], "").await, "visby");
    let short = status(&all).await;
    assert_eq!(short["status"]["resourceCounts"], json!({"cache": 1, "local": 301}));
    assert!(message(&short, "ObjectsReplicated").contains("exceeded budget: published-bytes"));
    later(&all).await;
    assert_eq!(status(&all).await, short);
    limit("1Mi").await;
    later(&all).await;
    assert_eq!(names(&all[1], "").await.split(' ').count(), 301);
    assert_eq!(says(&status(&all).await, "ObjectsReplicated"), "True");
}

#[tokio::test(start_paused = true)]
async fn a_copy_without_room_serves_no_partial_list_and_still_decides_access() {
    let all = served().await;
    let mut large = port("large", true);
    large["more"] = "x".repeat(200_000).into();
    all[0].post(&format!("{ACME}{PORTS}"), &large).await.expect(201);
    all[0].reconcile().await;
    let limits = WorkspaceLimits { copy_bytes_max: 100_000, ..WorkspaceLimits::default() };
    let mut mirror =
        PublicationMirror::new(all[1].link.clone(), all[1].clock.clone(), all[0].home.group().clone(), limits);
    mirror.step(Duration::ZERO).await.unwrap();
    assert!(all[1].get(&format!("{GLOBEX}{PORTS}")).await.failure(503).contains("region us has no room"));
    let acme = ClusterId::new(&all[0].id(ACME).await).unwrap();
    assert!(copy::is_whole(&all[1].home.read_local(), &acme));
    rest(&all).await;
    assert_eq!(names(&all[1], "").await, "large riga visby");
}

#[tokio::test(start_paused = true)]
async fn a_cached_object_is_the_parameter_of_a_consumers_policy() {
    let all = served().await;
    let base = format!("{GLOBEX}/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic");
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]});
    let policy = json!({"metadata": {"name": "short"}, "spec": {
        "paramKind": {"apiVersion": "sea.example.com/v1", "kind": "Port"}, "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": "size(object.metadata.name) <= params.spec.crew"}],
    }});
    let binding = json!({"metadata": {"name": "short"}, "spec": {
        "policyName": "short", "validationActions": ["Deny"], "paramRef": {"name": "riga", "parameterNotFoundAction": "Deny"},
    }});
    all[1].post(&format!("{base}ies"), &policy).await.expect(201);
    all[1].post(&format!("{base}ybindings"), &binding).await.expect(201);
    let maps = format!("{GLOBEX}/api/v1/namespaces/default/configmaps");
    all[1].post(&maps, &named("four")).await.expect(201);
    all[1].post(&maps, &named("seven")).await.failure(422);
}
