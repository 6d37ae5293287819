//! The provider's side: its virtual workspace, claims and rules.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::*;
use crate::fixture::{MAPS, map};
use crate::hook::Hook;
use crate::tenants::{follower, named};

#[tokio::test(start_paused = true)]
async fn a_controller_that_starts_first_sees_everything_while_its_own_region_is_away() {
    let all = offered(&Value::Null).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    all[0].grant(ACME, "@system:serviceaccounts", "cluster-admin").await;
    let token = all[0].account_token(ACME).await;
    settle(&all).await;
    all[0].link.cut.store(true, Ordering::Relaxed);
    let catalog = us.get_by(&token, "//access/exports").await.expect(200);
    assert_eq!([&catalog["items"][0]["name"], &catalog["items"][0]["serves"]], [&json!("boats"), &json!(true)]);
    us.get_by(&token, "//access/workspaces").await.failure(503);
    let groups = us.get_by(&token, &format!("{every}/apis")).await.expect(200)["groups"].take();
    assert_eq!([0, 1, 2].map(|at| groups[at]["name"].as_str()), [Some("apis.kcp.io"), Some("sea.example.com"), None]);
    let streamed = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
    let mut boats = us.open_as(&format!("GET {every}{ALL_BOATS}?{streamed}"), &token).await;
    let mut bindings = us.open_as(&format!("GET {every}{V1}/apibindings?{streamed}"), &token).await;
    us.bind("boats").await;
    let mut own = us.watch(&format!("{GLOBEX}{BOATS}?watch=1")).await;
    let mut held = boat("cog");
    held["metadata"]["finalizers"] = json!(["sea.example.com/moored"]);
    us.post(&format!("{GLOBEX}{BOATS}"), &held).await.expect(201);
    us.delete(&format!("{GLOBEX}{BINDINGS}/boats")).await.expect(200);
    us.reconcile().await;
    assert_eq!(says(&us.binding("boats").await, "BindingResourceDeleteSuccess"), "SomeResourcesRemain");
    us.post(&format!("{GLOBEX}{BOATS}"), &boat("hulk")).await.failure(403);
    us.by(&token, &format!("PATCH {one}{BOATS}/cog"), &json!({"metadata": {"finalizers": null}})).await.expect(200);
    us.reconcile().await;
    assert_eq!(boats.shown(4).await, ["BOOKMARK", "ADDED cog", "MODIFIED cog", "DELETED cog"]);
    assert_eq!((own.shown(3).await.pop().unwrap(), own.next().await), ("DELETED cog".to_owned(), None));
    assert_eq!(bindings.next().await.unwrap()["object"]["apiVersion"], "apis.kcp.io/v1alpha1");
    assert_eq!(bindings.shown(4).await, ["ADDED boats", "MODIFIED boats", "MODIFIED boats", "DELETED boats"]);
    all[0].link.cut.store(false, Ordering::Relaxed);
    all[0].delete(&format!("{ACME}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
    settle(&all).await;
    us.get_by(&token, &format!("{every}{ALL_BOATS}")).await.failure(401);
    us.get_by(&token, "//access/exports").await.failure(401);
}

#[tokio::test(start_paused = true)]
async fn objects_enter_and_leave_with_a_claim_and_its_selector() {
    let all = bound(&json!([claim("configmaps", "*")])).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    let (own, his) = (format!("{GLOBEX}{MAPS}"), format!("{one}{MAPS}"));
    let mut watch = us.open_as(&format!("GET {every}/api/v1/configmaps?watch=1"), "alice").await;
    us.post(&own, &map("open", &json!({"for": "boats"}))).await.expect(201);
    let mut decision = decided("configmaps", "*", "Accepted");
    decision["selector"] = json!({"matchLabels": {"for": "boats"}});
    assert_eq!(says(&us.decide(&json!([decision])).await, "PermissionClaimsApplied"), "Applying");
    us.reconcile().await;
    assert_eq!(says(&us.binding("boats").await, "PermissionClaimsApplied"), "True");
    let mut labels =
        us.by("alice", &format!("POST {his}"), &named("made")).await.expect(201)["metadata"]["labels"].take();
    labels["for"] = "me".into();
    assert_eq!(us.post(&own, &map("private", &labels)).await.expect(201)["metadata"]["labels"], json!({"for": "me"}));
    for method in ["GET", "PATCH", "DELETE"] {
        us.by("alice", &format!("{method} {his}/private"), &json!({})).await.failure(404);
    }
    us.by("alice", &format!("PATCH {his}/open"), &map("open", &labels)).await.failure(403);
    assert_eq!(
        field(&us.by("alice", &format!("DELETE {his}?dryRun=All"), &Value::Null).await.expect(200), "name"),
        ["made", "open"]
    );
    us.decide(&json!([])).await;
    us.reconcile().await;
    assert_eq!(watch.shown(4).await, ["ADDED open", "ADDED made", "DELETED made", "DELETED open"]);
}

#[tokio::test(start_paused = true)]
async fn a_claim_names_another_export_and_says_when_it_matches_nothing() {
    let nets = json!({"group": "sea.example.com", "resource": "nets", "verbs": ["*"], "export": {"name": "nets"}});
    let reviews = json!({"group": "authorization.k8s.io", "resource": "subjectaccessreviews", "verbs": ["create"]});
    let all = bound(&json!([nets, reviews])).await;
    let (us, (every, one)) = (&all[1], all[1].virtual_workspace("boats").await);
    us.decide(&json!([nets, reviews].map(|mut claim| {
        (claim["state"], claim["selector"]) = (json!("Accepted"), json!({"matchAll": true}));
        claim
    })))
    .await;
    let both_say = async |word| {
        rest(&all).await;
        for path in [format!("{ACME}{EXPORTS}/boats"), format!("{GLOBEX}{BINDINGS}/boats")] {
            assert_eq!(says(&us.get(&path).await.expect(200), "PermissionClaimsValid"), word, "{path}");
        }
    };
    both_say("InvalidPermissionClaims").await;
    all[0].define(ACME, &schema("a", "Net")).await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("nets", &["a.nets"])).await.expect(201);
    both_say("True").await;
    us.bind("nets").await;
    let net = json!({"apiVersion": "sea.example.com/v1", "kind": "Net", "metadata": {"name": "trawl"}});
    us.by("alice", &format!("POST {one}{}", BOATS.replace("boats", "nets")), &net).await.expect(201);
    assert_eq!(
        field(&us.get_by("alice", &format!("{every}/apis/sea.example.com/v1/nets")).await.expect(200), "name"),
        ["trawl"]
    );
    for user in ["alice", "bob"] {
        let review = json!({"spec": {"user": user, "resourceAttributes": {"verb": "get", "resource": "secrets"}}});
        let response =
            us.by("alice", &format!("POST {one}/apis/authorization.k8s.io/v1/subjectaccessreviews"), &review).await;
        assert_eq!(response.expect(201)["status"]["allowed"], user == "bob");
    }
}

#[tokio::test]
async fn rules_of_a_provider_hold_for_his_kinds_only_also_while_his_region_is_away() {
    let (all, hook) = (tenants().await, Hook::allowing().await);
    let rules =
        json!([{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["boats", "configmaps"], "operations": ["*"]}]);
    let webhook = json!({"name": "a.sea.example.com", "clientConfig": hook.client_config(), "rules": rules, "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    let policy = json!({"matchConstraints": {"resourceRules": rules}, "validations": [{"expression": "request.name != 'wreck'"}]});
    for (plural, field, value) in [
        ("mutatingwebhookconfigurations", "webhooks", json!([webhook])),
        ("validatingadmissionpolicies", "spec", policy),
        ("validatingadmissionpolicybindings", "spec", json!({"policyName": "rule", "validationActions": ["Deny"]})),
    ] {
        all[0]
            .post(
                &format!("{ACME}/apis/admissionregistration.k8s.io/v1/{plural}"),
                &json!({"metadata": {"name": "rule"}, field: value}),
            )
            .await
            .expect(201);
    }
    // The rules are older than the first export.
    settle(&all).await;
    all[0].define(ACME, &schema("a", "Boat")).await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("boats", &["a.boats"])).await.expect(201);
    settle(&all).await;
    all[0].link.cut.store(true, Ordering::Relaxed);
    all[1].post(&format!("{GLOBEX}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    for (path, body, status) in [(BOATS, boat("cog"), 201), (BOATS, boat("wreck"), 422), (MAPS, named("wreck"), 201)] {
        all[1].by("bob", &format!("POST {GLOBEX}{path}"), &body).await.expect(status);
    }
    let (asked, id) = (hook.requests(), all[1].id(GLOBEX).await);
    assert!(
        asked.len() == 2
            && asked[0]["userInfo"]["username"] == "bob"
            && asked[0]["object"]["metadata"]["annotations"]["kcp.io/cluster"] == id
    );
}

#[tokio::test(start_paused = true)]
async fn the_parameters_of_a_providers_policy_hold_in_other_regions() {
    let all = bound(&Value::Null).await;
    let (eu, us, admission) = (&all[0], &all[1], format!("{ACME}/apis/admissionregistration.k8s.io/v1"));
    let rules = json!([{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["boats"], "operations": ["CREATE"]}]);
    let policy = json!({"metadata": {"name": "rule"}, "spec": {
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}, "matchConstraints": {"resourceRules": rules},
        "validations": [{"expression": "object.metadata.name != params.data.k", "message": "banned"}],
    }});
    let binding = json!({"metadata": {"name": "rule"}, "spec": {
        "policyName": "rule", "validationActions": ["Deny"], "paramRef": {"name": "ban", "parameterNotFoundAction": "Deny"},
    }});
    eu.post(&format!("{admission}/validatingadmissionpolicies"), &policy).await.expect(201);
    eu.post(&format!("{admission}/validatingadmissionpolicybindings"), &binding).await.expect(201);
    settle(&all).await;
    let create = async |name: &str| us.post(&format!("{GLOBEX}{BOATS}?dryRun=All"), &boat(name)).await;
    assert!(create("hulk").await.failure(422).contains("no params found"));
    // A change of the parameters alone ends the wait of a follower.
    let (mut follower, begun) = (follower(us, eu), tokio::time::Instant::now());
    follower.step(Duration::ZERO).await.unwrap();
    let (maps, ban) = (format!("{ACME}{MAPS}"), map("ban", &Value::Null));
    let (stepped, made) = tokio::join!(follower.step(Duration::from_secs(30)), eu.post(&maps, &ban));
    assert!(stepped.is_ok() && made.status == 201 && begun.elapsed() < Duration::from_secs(30));
    eu.link.cut.store(true, Ordering::Relaxed);
    create("hulk").await.expect(201);
    assert!(create("v").await.failure(422).contains("banned"));
    eu.link.cut.store(false, Ordering::Relaxed);
    for (value, why) in [("hulk".to_owned(), "banned"), ("x".repeat(200_000), "more than 131072 bytes")] {
        eu.merge(&format!("{maps}/ban"), &json!({"data": {"k": value}})).await.expect(200);
        follower.step(Duration::from_secs(30)).await.unwrap();
        assert!(create("hulk").await.failure(422).contains(why), "{why}");
    }
    let secrets = json!({"spec": {"paramKind": {"kind": "Secret"}}});
    eu.merge(&format!("{admission}/validatingadmissionpolicies/rule"), &secrets).await.expect(200);
    follower.step(Duration::from_secs(30)).await.unwrap();
    assert!(create("hulk").await.failure(422).contains("Secrets do not leave"));
}

#[tokio::test(start_paused = true)]
async fn openapi_of_a_provider_describes_the_groups_that_he_is_served() {
    let all = bound(&Value::Null).await;
    let (us, one) = (&all[1], all[1].virtual_workspace("boats").await.1);
    let index = us.get_by("alice", &format!("{one}/openapi/v3")).await.expect(200);
    let paths = index["paths"].as_object().unwrap();
    assert_eq!(
        paths.keys().map(String::as_str).collect::<Vec<_>>().join(" "),
        "api apis apis/apis.kcp.io apis/apis.kcp.io/v1alpha1 apis/apis.kcp.io/v1alpha2 apis/sea.example.com \
         apis/sea.example.com/v1 version"
    );
    for entry in paths.values() {
        let url = entry["serverRelativeURL"].as_str().unwrap();
        assert_eq!(us.get_by("alice", &format!("{one}{url}")).await.expect(200)["openapi"], "3.0.0");
    }
    us.get_by("alice", &format!("{one}/openapi/v2")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn an_export_gets_its_identity_although_its_first_attempt_meets_another_write() {
    let all = tenants().await;
    let (eu, namespaces, exports) = (&all[0], format!("{ACME}/api/v1/namespaces"), format!("{ACME}{EXPORTS}"));
    let (namespace, export) = (named("kcp-system"), export_of("boats", &[]));
    eu.gate.others_between.store(true, Ordering::Relaxed);

    let (namespace, export) = tokio::join!(biased; eu.post(&namespaces, &namespace), eu.post(&exports, &export));
    namespace.expect(201);
    assert_eq!(says(&export.expect(201), "IdentityValid"), "True");
    eu.get(&format!("{namespaces}/kcp-system/secrets/boats")).await.expect(200);
}
