//! The access that a permission claim grants, and its limits.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::*;
use crate::tenants::{SHOP, WORKSPACES, named};

fn accepted(claim: &Value) -> Value {
    let mut decision = claim.clone();
    (decision["state"], decision["selector"]) = (json!("Accepted"), json!({"matchAll": true}));
    decision
}

impl Region {
    /// The names that the provider lists.
    async fn listed(&self, path: &str) -> String {
        field(&self.get_by("alice", path).await.expect(200), "name").join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn a_claim_on_bindings_adds_to_the_providers_own_and_needs_bind() {
    let asked = json!({"group": "apis.kcp.io", "resource": "apibindings", "verbs": ["*"]});
    let all = bound(&json!([asked])).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.bind("other").await;
    let mut watch =
        us.open_as(&format!("GET {every}{BINDINGS}?watch=1&fieldSelector=metadata.name=other"), "alice").await;
    assert_eq!(us.listed(&format!("{every}{BINDINGS}")).await, "boats");
    us.by("alice", &format!("POST {one}{BINDINGS}"), &binding_of("third")).await.failure(403);
    assert_eq!(says(&us.decide(&json!([accepted(&asked)])).await, "PermissionClaimsValid"), "True");
    us.get_by("alice", &format!("{one}{BINDINGS}/other")).await.expect(200);
    us.by("alice", &format!("POST {one}{BINDINGS}"), &binding_of("third")).await.expect(201);
    let mut foreign = binding_of("foreign");
    foreign["spec"]["reference"]["export"]["path"] = "root:globex".into();
    assert!(
        us.by("alice", &format!("POST {one}{BINDINGS}"), &foreign).await.failure(403).contains("no permission to bind")
    );
    rest(&all).await;
    assert_eq!(says(&us.binding("boats").await, "PermissionClaimsApplied"), "True");
    assert_eq!(us.listed(&format!("{every}{V1}/apibindings")).await, "boats other third");
    assert_eq!(watch.shown(1).await, ["ADDED other"]);
    us.decide(&json!([])).await;
    assert_eq!(us.listed(&format!("{one}{BINDINGS}")).await, "boats");
    us.reconcile().await;
    assert_eq!(us.listed(&format!("{every}{BINDINGS}")).await, "boats");
}

#[tokio::test(start_paused = true)]
async fn types_and_workspaces_are_claimed_by_the_identity_of_the_built_in_export() {
    let tenancy = json!({"path": "root", "name": "tenancy.kcp.io"});
    let asked = ["workspacetypes", "workspaces"]
        .map(|resource| json!({"group": "tenancy.kcp.io", "resource": resource, "verbs": ["*"], "export": tenancy}));
    let all = bound(&json!(asked)).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.post(&format!("{SHOP}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    for (parent, name) in [(GLOBEX, "open"), (SHOP, "closed")] {
        us.post(&format!("{parent}{WORKSPACES}"), &named(name)).await.expect(201);
    }
    assert_eq!(us.listed(&format!("{every}{WORKSPACES}")).await, "");
    us.get_by("alice", &format!("{one}{WORKSPACES}")).await.failure(403);
    let binding = us.decide(&asked.iter().map(accepted).collect()).await;
    assert_eq!(says(&binding, "PermissionClaimsValid"), "True");
    assert!(binding["status"]["appliedPermissionClaims"][0]["identityHash"].is_string());
    let types = "/apis/tenancy.kcp.io/v1alpha1/workspacetypes";
    us.by("alice", &format!("POST {one}{types}"), &named("port")).await.expect(201);
    us.get(&format!("{GLOBEX}{types}/port")).await.expect(200);
    rest(&all).await;
    for place in [&every, &one] {
        assert_eq!(us.listed(&format!("{place}{types}")).await, "port");
        assert_eq!(us.listed(&format!("{place}{WORKSPACES}")).await, "open");
    }
    for (end, status) in [("/open", 200), ("/~", 403)] {
        us.get_by("alice", &format!("{one}{WORKSPACES}{end}")).await.expect(status);
    }
}

fn on_workspaces(verbs: &str) -> Value {
    json!({"group": "tenancy.kcp.io", "resource": "workspaces", "verbs": verbs.split(' ').collect::<Value>()})
}

#[tokio::test(start_paused = true)]
async fn a_watch_of_claimed_workspaces_ends_when_the_claim_changes() {
    let all = bound(&json!([on_workspaces("*")])).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.decide(&json!([accepted(&on_workspaces("get list watch"))])).await;
    let mut watches = Vec::new();
    for place in [&every, &one] {
        watches.push(us.open_as(&format!("GET {place}{WORKSPACES}?watch=1"), "alice").await);
    }
    us.merge(&format!("{GLOBEX}{BINDINGS}/boats"), &json!({"metadata": {"labels": {"a": "b"}}})).await.expect(200);
    for (parent, name) in [(SHOP, "closed"), (GLOBEX, "open")] {
        us.post(&format!("{parent}{WORKSPACES}"), &named(name)).await.expect(201);
    }
    for watch in &mut watches {
        assert_eq!(watch.shown(1).await, ["ADDED open"]);
    }
    us.by("alice", &format!("DELETE {one}{WORKSPACES}/open"), &Value::Null).await.failure(403);
    us.decide(&json!([accepted(&on_workspaces("get list"))])).await;
    us.post(&format!("{GLOBEX}{WORKSPACES}"), &named("later")).await.expect(201);
    for watch in &mut watches {
        assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
    }
    us.get_by("alice", &format!("{one}{WORKSPACES}?watch=1")).await.failure(403);
}

#[tokio::test(start_paused = true)]
async fn a_provider_writes_claimed_workspaces_through_and_in_every_region() {
    let all = bound(&json!([on_workspaces("*")])).await;
    let (us, one) = (&all[1], all[1].virtual_workspace("boats").await.1);
    let new = |name: &str, region: &str| json!({"metadata": {"name": name}, "spec": {"location": {"selector": {"matchLabels": {"region": region}}}}});
    for region in &all {
        region.by("alice", &format!("POST {one}{WORKSPACES}"), &new("early", "eu")).await.failure(403);
    }
    let mut decision = accepted(&on_workspaces("*"));
    decision["selector"] = json!({"matchLabels": {"by": "provider"}});
    us.decide(&json!([decision])).await;
    for (through, home) in [(0, "eu"), (0, "us"), (1, "eu"), (1, "us")] {
        let (name, own) = (format!("{home}-{through}"), format!("own-{home}-{through}"));
        let send = async |method: &str, end: &str, body: Value| {
            let (line, alive) = (format!("{method} {one}{WORKSPACES}{end}"), exchanging(&all));
            tokio::select! { reply = all[through].by("alice", &line, &body) => reply, never = alive => never }
        };
        let made = send("POST", "", new(&name, home)).await.expect(201);
        assert_eq!([&made["metadata"]["labels"]["by"], &made["metadata"]["labels"]["region"]], ["provider", home]);
        all[usize::from(home == "us")].post(&format!("{GLOBEX}{WORKSPACES}"), &new(&own, home)).await.expect(201);
        synchronize(&all);
        let label = |key: &str| json!({"metadata": {"labels": {key: "other"}}});
        send("PATCH", &format!("/{name}"), label("kind")).await.expect(200);
        send("PATCH", &format!("/{name}"), label("by")).await.failure(403);
        send("PATCH", &format!("/{own}"), label("kind")).await.failure(404);
        send("DELETE", &format!("/{own}"), Value::Null).await.failure(404);
        send("POST", &format!("/{name}/move"), json!({"parent": "root"})).await.failure(403);
        let gone = send("DELETE", "", Value::Null).await.expect(200);
        assert!(field(&gone, "name").iter().all(|one| !one.starts_with("own")), "{gone}");
        synchronize(&all);
        for (name, is_deleted) in [(name, true), (own, false)] {
            let stored = us.get(&format!("{GLOBEX}{WORKSPACES}/{name}")).await.expect(200);
            assert_eq!(stored["metadata"]["deletionTimestamp"].is_string(), is_deleted, "{name}");
        }
    }
}

/// Exchanges the tree until it is dropped.
async fn exchanging<T>(all: &[Region]) -> T {
    loop {
        tokio::time::sleep(Duration::from_millis(10)).await;
        synchronize(all);
    }
}

#[tokio::test(start_paused = true)]
async fn a_claim_of_v1alpha1_must_say_which_objects_it_means() {
    let all = bound(&Value::Null).await;
    for (mut claim, why) in [
        (json!({}), "either"),
        (json!({"all": false}), "either"),
        (json!({"all": true, "resourceSelector": [{"name": "one"}]}), "either"),
        (json!({"resourceSelector": [{}]}), "at least one field"),
    ] {
        (claim["resource"], claim["state"]) = (json!("secrets"), json!("Accepted"));
        for path in [format!("{GLOBEX}{V1}/apibindings/boats"), format!("{ACME}{V1}/apiexports/boats")] {
            let message = all[0].merge(&path, &json!({"spec": {"permissionClaims": [claim]}})).await.failure(422);
            assert!(message.contains(why), "{message}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_resource_selector_of_an_export_limits_its_claim() {
    let all = bound(&Value::Null).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let (secrets, asked) =
        ("/api/v1/namespaces/default/secrets", json!([{"resource": "secrets", "resourceSelector": [{"name": "one"}]}]));
    all[0]
        .merge(&format!("{ACME}{V1}/apiexports/boats"), &json!({"spec": {"permissionClaims": asked}}))
        .await
        .expect(200);
    for name in ["one", "two"] {
        us.post(&format!("{GLOBEX}{secrets}"), &named(name)).await.expect(201);
    }
    rest(&all).await;
    us.decide(&json!([decided("secrets", "*", "Accepted")])).await;
    us.reconcile().await;
    for place in [&every, &one] {
        assert_eq!(us.listed(&format!("{place}{secrets}")).await, "one");
    }
    us.get_by("alice", &format!("{one}{secrets}/two")).await.failure(404);
    let status = us.get(&format!("{GLOBEX}{V1}/apibindings/boats")).await.expect(200)["status"].take();
    assert_eq!([&status["exportPermissionClaims"], &status["appliedPermissionClaims"]], [&asked; 2]);
}

#[tokio::test(start_paused = true)]
async fn labels_follow_a_changed_selector() {
    let all = bound(&json!([claim("secrets", "*")])).await;
    let (us, every) = (&all[1], all[1].virtual_workspace("boats").await.0);
    for name in ["one", "two"] {
        let secret = json!({"metadata": {"name": name, "labels": {"is": name}}});
        us.post(&format!("{GLOBEX}/api/v1/namespaces/default/secrets"), &secret).await.expect(201);
    }
    let mut decision = decided("secrets", "*", "Accepted");
    for (selector, names) in [(json!({"matchAll": true}), "one two"), (json!({"matchLabels": {"is": "two"}}), "two")] {
        decision["selector"] = selector;
        us.decide(&json!([decision])).await;
        us.reconcile().await;
        assert_eq!(us.listed(&format!("{every}/api/v1/secrets")).await, names);
    }
}

#[tokio::test(start_paused = true)]
async fn without_memory_labels_are_withdrawn_at_once_and_added_later() {
    let all = bound(&json!([claim("secrets", "*")])).await;
    let (us, secrets) = (&all[1], format!("{}/api/v1/secrets", all[1].virtual_workspace("boats").await.0));
    for name in ["one", "two"] {
        let secret = json!({"metadata": {"name": name, "labels": {"is": name}}});
        us.post(&format!("{GLOBEX}/api/v1/namespaces/default/secrets"), &secret).await.expect(201);
    }
    let mut decision = decided("secrets", "*", "Accepted");
    for (selected, lacks_memory, names) in [("one", false, "one"), ("two", true, "")] {
        decision["selector"] = json!({"matchLabels": {"is": selected}});
        us.decide(&json!([decision])).await;
        us.gate.lacks_memory.store(lacks_memory, Relaxed);
        us.reconcile().await;
        assert_eq!(us.listed(&secrets).await, names);
    }
    us.gate.lacks_memory.store(false, Relaxed);
    tokio::time::advance(Duration::from_secs(2)).await;
    us.reconcile().await;
    assert_eq!(us.listed(&secrets).await, "two");
}

#[tokio::test(start_paused = true)]
async fn the_hash_of_a_claim_follows_the_export_that_it_names() {
    let all = offered(&Value::Null).await;
    let (eu, path) = (&all[0], format!("{ACME}{EXPORTS}/boats"));
    eu.define(ACME, &schema("a", "Net")).await;
    let mut claim = json!({"group": "sea.example.com", "resource": "nets", "verbs": ["*"]});
    for name in ["nets", "other", "missing"] {
        let mut hash = Value::Null;
        if name != "missing" {
            let export = eu.post(&format!("{ACME}{EXPORTS}"), &export_of(name, &["a.nets"])).await.expect(201);
            hash = export["status"]["identityHash"].clone();
        }
        claim["export"] = json!({"name": name});
        let export = eu.merge(&path, &json!({"spec": {"permissionClaims": [claim]}})).await.expect(200);
        claim = export["spec"]["permissionClaims"][0].clone();
        assert_eq!(claim["identityHash"], hash, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_managers_apply_their_own_claims() {
    let all = bound(&Value::Null).await;
    let apply = [("content-type", "application/apply-patch+yaml")];
    for (path, kind) in [(format!("{ACME}{EXPORTS}"), "APIExport"), (format!("{GLOBEX}{BINDINGS}"), "APIBinding")] {
        for (manager, resource, all_of_them) in
            [("a", "secrets", "secrets"), ("b", "events", "secrets events"), ("a", "configmaps", "configmaps events")]
        {
            let own = if kind == "APIExport" { claim(resource, "*") } else { decided(resource, "*", "Accepted") };
            let body = json!({"apiVersion": "apis.kcp.io/v1alpha2", "kind": kind, "spec": {"permissionClaims": [own]}});
            let line = format!("PATCH {path}/boats?fieldManager={manager}");
            let object = all[0].send(&line, &apply, body.to_string()).await.expect(200);
            let claims = object["spec"]["permissionClaims"].as_array().unwrap();
            let resources: BTreeSet<&str> = claims.iter().map(|claim| claim["resource"].as_str().unwrap()).collect();
            assert_eq!(resources, all_of_them.split(' ').collect::<BTreeSet<_>>());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_provider_asks_what_he_may_do_in_a_consumer() {
    let all = bound(&json!([claim("secrets", "get list"), claim("configmaps", "*")])).await;
    let one = all[1].virtual_workspace("boats").await.1;
    all[1].decide(&json!([decided("secrets", "get delete", "Accepted")])).await;
    for (verb, group, resource, allowed) in [
        ("delete", "sea.example.com", "boats", true),
        ("get", "", "secrets", true),
        ("list", "", "secrets", false),
        ("get", "", "configmaps", false),
        ("list", "apis.kcp.io", "apibindings", true),
        ("delete", "apis.kcp.io", "apibindings", false),
    ] {
        let review = json!({"spec": {"resourceAttributes": {"verb": verb, "group": group, "resource": resource}}});
        let line = format!("POST {one}/apis/authorization.k8s.io/v1/selfsubjectaccessreviews");
        assert_eq!(all[0].by("alice", &line, &review).await.expect(201)["status"]["allowed"], allowed, "{review}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_verb_in_a_claim_gets_a_warning() {
    let all = offered(&Value::Null).await;
    let patch = json!({"spec": {"permissionClaims": [claim("secrets", "get reed")]}});
    let warned = all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &patch).await;
    assert!(warned.status == 200 && warned.header("warning").contains("reed"), "{warned:?}");
}

#[tokio::test(start_paused = true)]
async fn a_claim_names_a_resource_and_a_group_by_valid_names() {
    let all = offered(&Value::Null).await;
    for (group, resource) in
        [("", "all"), ("", "a; touch x"), ("", "a\nb"), ("", "*"), ("", "roles.rbac"), ("a b", "boats")]
    {
        let mut claim = decided(resource, "get", "Accepted");
        claim["group"] = group.into();
        let mut binding = binding_of("boats");
        binding["spec"]["permissionClaims"] = json!([claim]);
        all[1].post(&format!("{GLOBEX}{BINDINGS}"), &binding).await.expect(422);
        for (version, claim) in [("v1alpha1", json!({"all": true})), ("v1alpha2", json!({"verbs": ["get"]}))] {
            let mut export = json!({"metadata": {"name": "x"}, "spec": {"permissionClaims": [claim]}});
            export["spec"]["permissionClaims"][0]["group"] = group.into();
            export["spec"]["permissionClaims"][0]["resource"] = resource.into();
            let exports = format!("{ACME}/apis/apis.kcp.io/{version}/apiexports");
            assert!(all[0].post(&exports, &export).await.failure(422).contains("spec.permissionClaims[0]."));
            all[0].merge(&format!("{exports}/boats"), &json!({"spec": export["spec"]})).await.expect(422);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn schemas_exports_and_both_groups_of_events_are_claimed_as_in_kcp() {
    let of_kcp = |resource: &str| json!({"group": "apis.kcp.io", "resource": resource, "verbs": ["*"]});
    let asked = [of_kcp("apiresourceschemas"), of_kcp("apiexports"), claim("events", "*")];
    let all = bound(&json!(asked)).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.define(GLOBEX, &schema("own", "Raft")).await;
    assert_eq!(says(&us.decide(&asked.iter().map(accepted).collect()).await, "PermissionClaimsValid"), "True");
    us.by("alice", &format!("POST {one}{EXPORTS}"), &export_of("rafts", &["own.rafts"])).await.expect(201);
    let event = json!({"metadata": {"name": "sunk"}, "involvedObject": {"namespace": "default"}});
    us.post(&format!("{GLOBEX}/api/v1/namespaces/default/events"), &event).await.expect(201);
    rest(&all).await;
    for place in [&every, &one] {
        assert_eq!(us.listed(&format!("{place}{V1}/apiresourceschemas")).await, "own.rafts.sea.example.com");
        for path in [EXPORTS.to_owned(), format!("{V1}/apiexports")] {
            assert_eq!(us.listed(&format!("{place}{path}")).await, "rafts");
        }
        for (group, resource) in [("/api/v1", "events"), ("/apis/events.k8s.io/v1", "events"), (V1, "apiexports")] {
            let served = us.get_by("alice", &format!("{place}{group}")).await.expect(200)["resources"].take();
            assert!(served.as_array().unwrap().iter().any(|one| one["name"] == resource), "{served}");
        }
        let events = us.listed(&format!("{place}/apis/events.k8s.io/v1/events?fieldSelector=metadata.name=sunk")).await;
        assert_eq!(events, "sunk");
    }
    let before = us.home_revision();
    rest(&all).await;
    assert_eq!(us.home_revision(), before, "the labels and the status of a claimed export come to rest");
}
