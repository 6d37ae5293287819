//! Create, get and update of objects.

use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use serde_json::{Map, Value, json};

use crate::fixture::{MAPS, map, region};

#[tokio::test]
async fn what_is_created_is_read_back_byte_for_byte() {
    let region = region();
    let created = region
        .post(MAPS, &json!({"metadata": {"name": "a", "labels": {"b": "1", "a": "2"}}, "data": {"k": "v"}}))
        .await;
    let object = created.expect(201);
    let metadata = &object["metadata"];
    assert_eq!((&object["kind"], &object["apiVersion"]), (&json!("ConfigMap"), &json!("v1")));
    assert_eq!(metadata["namespace"], "default");
    assert_eq!(metadata["creationTimestamp"], "2026-09-21T14:13:20Z");
    assert_eq!(metadata["annotations"], json!({"kcp.io/cluster": "root"}));
    assert_eq!(metadata["uid"].as_str().unwrap().len(), 36);
    assert!(metadata["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap() > 1);
    let read = region.get(&format!("{MAPS}/a")).await;
    assert_eq!((read.status, &read.bytes), (200, &created.bytes));
    assert_eq!(read.header("content-type"), "application/json");
    assert_eq!(read.header("cache-control"), "no-cache, private");
    assert_eq!(read.header("audit-id").len(), 36);
}

#[tokio::test]
async fn what_cannot_be_created_is_refused_in_upstreams_words() {
    let region = region();
    region.map("a", &json!({})).await;
    let with = |metadata: Value| json!({ "metadata": metadata });
    let table = [
        (MAPS, with(json!({"name": "a"})), 409, r#"configmaps "a" already exists"#),
        ("/api/v1/namespaces/n/configmaps", with(json!({"name": "a"})), 404, r#"namespaces "n" not found"#),
        (
            MAPS,
            with(json!({"name": "b", "namespace": "other"})),
            400,
            "the namespace of the provided object does not match the namespace sent on the request",
        ),
        (
            MAPS,
            with(json!({"name": "b", "resourceVersion": "5"})),
            400,
            "resourceVersion should not be set on objects to be created",
        ),
        (
            MAPS,
            with(json!({})),
            422,
            r#"ConfigMap "" is invalid: metadata.name: Required value: name or generateName is required"#,
        ),
        (
            "/apis/core.kcp.io/v1alpha1/logicalclusters",
            with(json!({"name": "cluster"})),
            403,
            "logicalclusters.core.kcp.io is forbidden: LogicalCluster cannot be created",
        ),
        (
            MAPS,
            with(json!({"name": "b", "annotations": {"core.kcp.io/shard": "1"}})),
            403,
            r#"configmaps "b" is forbidden: modification of reserved annotation: "core.kcp.io/shard""#,
        ),
    ];
    for (path, body, status, message) in table {
        assert_eq!(region.post(path, &body).await.failure(status), message, "{path} {body}");
    }
    assert_eq!(region.get(&format!("{MAPS}/b")).await.failure(404), r#"configmaps "b" not found"#);
    let long = "x".repeat(600);
    assert_eq!(region.get(&format!("{MAPS}/{long}")).await.status, 404);
}

#[tokio::test]
async fn a_generated_name_has_five_more_characters() {
    let region = region();
    let mut names = std::collections::BTreeSet::new();
    for _ in 0..20 {
        let object = region.post(MAPS, &json!({"metadata": {"generateName": "gen-"}})).await.expect(201);
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        let suffix = name.strip_prefix("gen-").unwrap();
        assert!(
            suffix.len() == 5 && suffix.bytes().all(|byte| b"bcdfghjklmnpqrstvwxz2456789".contains(&byte)),
            "{name}"
        );
        names.insert(name);
    }
    assert_eq!(names.len(), 20);
    let long = region.post(MAPS, &json!({"metadata": {"generateName": "x".repeat(100)}})).await.expect(201);
    assert_eq!(long["metadata"]["name"].as_str().unwrap().len(), 63);
}

#[tokio::test]
async fn a_dry_run_changes_nothing() {
    let region = region();
    let before = region.home_revision();
    let dry = region.post(&format!("{MAPS}?dryRun=All"), &map("a", &json!({}))).await.expect(201);
    assert_eq!(dry["metadata"].get("resourceVersion"), None, "what is not stored has no revision");
    assert_eq!(region.get(&format!("{MAPS}/a")).await.status, 404);
    assert_eq!(region.home_revision(), before);
    region.map("a", &json!({})).await;
    let again = region.post(&format!("{MAPS}?dryRun=All"), &map("a", &json!({}))).await;
    assert_eq!(again.failure(409), r#"configmaps "a" already exists"#);
    let missing = region.post("/api/v1/namespaces/n/configmaps?dryRun=All", &map("a", &json!({}))).await;
    assert_eq!(missing.failure(404), r#"namespaces "n" not found"#);
    let before = region.home_revision();
    let changed = region.merge(&format!("{MAPS}/a?dryRun=All"), &json!({"data": {"k": "w"}})).await.expect(200);
    assert_eq!(changed["data"]["k"], "w");
    assert_eq!(region.send(&format!("DELETE {MAPS}/a?dryRun=All"), &[], "").await.status, 200);
    assert_eq!(region.send(&format!("DELETE {MAPS}?dryRun=All"), &[], "").await.status, 200);
    let another = json!({"preconditions": {"uid": "another"}, "dryRun": ["All"]}).to_string();
    let json = [("content-type", "application/json")];
    for path in [format!("{MAPS}/a"), MAPS.to_owned()] {
        let refused = region.send(&format!("DELETE {path}"), &json, another.clone()).await;
        assert!(refused.failure(409).contains("precondition (another)"), "{path}");
    }
    assert_eq!(region.home_revision(), before);
}

#[tokio::test]
async fn an_update_holds_at_the_revision_that_was_seen() {
    let region = region();
    let path = format!("{MAPS}/a");
    let first = region.map("a", &json!({})).await;
    let mut second = first.clone();
    second["data"]["k"] = json!("w");
    let second = region.put(&path, &second).await.expect(200);
    assert_ne!(first["metadata"]["resourceVersion"], second["metadata"]["resourceVersion"]);
    let stale = region.put(&path, &first).await;
    assert_eq!(
        stale.failure(409),
        r#"Operation cannot be fulfilled on configmaps "a": the object has been modified; please apply your changes to the latest version and try again"#
    );
    let same = region.put(&path, &second).await.expect(200);
    assert_eq!(same, second, "a change of nothing leaves the revision");
    let mut without = second.clone();
    without["metadata"].as_object_mut().unwrap().shift_remove("resourceVersion");
    without["data"]["k"] = json!("x");
    assert_eq!(region.put(&path, &without).await.expect(200)["data"]["k"], "x");
}

#[tokio::test]
async fn what_cannot_be_updated_is_refused() {
    let region = region();
    let path = format!("{MAPS}/a");
    let object = region.map("a", &json!({})).await;
    let changed = |pointer: &str, value: Value| {
        let mut object = object.clone();
        *object.pointer_mut(pointer).unwrap() = value;
        object
    };
    let table = [
        (path.as_str(), changed("/metadata/name", json!("b")), 400),
        (path.as_str(), changed("/metadata/namespace", json!("other")), 400),
        (path.as_str(), changed("/metadata/uid", json!("u")), 409),
        (path.as_str(), changed("/metadata/resourceVersion", json!("1")), 409),
        (path.as_str(), changed("/kind", json!("Secret")), 400),
        ("/api/v1/namespaces/default/configmaps/none", map("none", &json!({})), 404),
        ("/apis/coordination.k8s.io/v1/namespaces/n/leases/l", json!({"metadata": {"name": "l"}}), 404),
    ];
    for (path, body, status) in table {
        assert_eq!(region.put(path, &body).await.status, status, "{path} {body}");
    }
    let moved = changed("/metadata/creationTimestamp", json!("2020-01-01T00:00:00Z"));
    let kept = region.put(&path, &moved).await.expect(200);
    assert_eq!(kept, object, "what the server sets is not the client's to change");
}

#[tokio::test]
async fn an_update_makes_a_lease_that_is_not_there() {
    let region = region();
    let path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/l";
    let lease = json!({"metadata": {"name": "l"}, "spec": {"holderIdentity": "me"}});
    let made = region.put(path, &lease).await.expect(201);
    assert_eq!(region.get(path).await.expect(200), made);
    let refused = region.put(path, &lease).await.failure(422);
    assert!(refused.contains("metadata.resourceVersion"), "{refused}");
}

#[tokio::test]
async fn of_several_updates_that_find_nothing_one_makes_the_object_and_the_others_change_it() {
    let region = region();
    region.gate.others_between.store(true, Ordering::Relaxed);
    let path = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings/b";
    let binding = json!({"metadata": {"name": "b"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "r"}});
    let responses = join_all((0..3).map(|_| {
        let (region, binding) = (&region, &binding);
        async move { region.put(path, binding).await.status }
    }));
    let mut responses = responses.await;
    responses.sort_unstable();
    assert_eq!(responses, [200, 200, 201]);
}

#[tokio::test]
async fn the_version_0_is_none() {
    let region = region();
    let body = |value: &str| json!({"metadata": {"name": "a", "resourceVersion": "0"}, "data": {"k": value}});
    let path = format!("{MAPS}/a");
    region.post(MAPS, &body("1")).await.expect(201);
    assert_eq!(region.put(&path, &body("2")).await.expect(200)["data"]["k"], "2");
    assert_eq!(region.merge(&path, &body("3")).await.expect(200)["data"]["k"], "3");
    let leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    let lease = json!({"metadata": {"name": "l", "resourceVersion": "0"}, "spec": {"holderIdentity": "me"}});
    region.post(leases, &lease).await.expect(201);
    let refused = region.put(&format!("{leases}/l"), &lease).await.failure(422);
    assert!(refused.contains("must be specified for an update"), "{refused}");
}

#[tokio::test]
async fn an_owner_that_is_named_twice_is_kept_once_and_the_client_is_warned() {
    let region = region();
    let path = format!("{MAPS}/a");
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "o", "uid": "u", "controller": true});
    let twice = json!([owner, owner]);
    let warning = |when: &str| {
        format!(
            "299 - \".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in \
             1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: u\""
        )
    };
    let mut body = map("a", &json!({}));
    body["metadata"]["ownerReferences"] = twice.clone();
    let reply = region.post(MAPS, &body).await;
    assert_eq!(reply.header("warning"), warning(""));
    let made = reply.expect(201);
    assert_eq!(made["metadata"]["ownerReferences"], json!([owner]));
    let mut appended = made.clone();
    appended["metadata"]["ownerReferences"] = twice.clone();
    let reply = region.put(&path, &appended).await;
    assert_eq!(reply.header("warning"), warning(""));
    assert_eq!(reply.expect(200), made, "a controller that adds its own with each write changes nothing");
    let reply = region.merge(&path, &json!({"metadata": {"ownerReferences": twice}})).await;
    assert_eq!(reply.header("warning"), warning(" after mutating admission happens"));
    assert_eq!(reply.expect(200)["metadata"]["ownerReferences"], json!([owner]));
}

#[tokio::test]
async fn an_object_that_only_the_owners_of_its_fields_make_too_large_is_stored_without_them() {
    let region = region();
    let data: Map<String, Value> = (0..45_000).map(|number| (format!("item-{number:06}"), json!("1"))).collect();
    let large = |name: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    let made = region.post(MAPS, &large("a")).await.expect(201);
    region.map("b", &json!({})).await;
    let changed = region.put(&format!("{MAPS}/b"), &large("b")).await.expect(200);
    for object in [made, changed] {
        assert_eq!(object["data"].as_object().unwrap().len(), 45_000);
        assert!(object["metadata"].get("managedFields").is_none());
    }
    // The applying manager would own none of its fields afterwards.
    let headers = [("content-type", "application/apply-patch+yaml")];
    let applied = region.send(&format!("PATCH {MAPS}/c?fieldManager=m"), &headers, large("c").to_string()).await;
    let refused = applied.failure(413);
    assert!(refused.starts_with("Request entity too large: the object has 16"), "{refused}");
}

#[tokio::test]
async fn who_makes_what_is_still_on_its_way_out_is_told_so() {
    let region = region();
    let mut held = map("a", &json!({}));
    held["metadata"]["finalizers"] = json!(["example.com/f"]);
    region.post(MAPS, &held).await.expect(201);
    region.delete(&format!("{MAPS}/a")).await.expect(200);
    for path in [MAPS.to_owned(), format!("{MAPS}?dryRun=All")] {
        let refused = region.post(&path, &held).await;
        assert_eq!(refused.failure(409), r#"object is being deleted: configmaps "a" already exists"#);
        assert_eq!(refused.json()["reason"], "AlreadyExists");
    }
}

#[tokio::test]
async fn an_update_of_what_was_read_does_not_bring_back_what_was_deleted_since() {
    let region = region();
    let path = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";
    let binding = json!({"metadata": {"name": "b"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "r"}});
    let read = region.post(path, &binding).await.expect(201);
    region.delete(&format!("{path}/b")).await.expect(200);
    let uid = read["metadata"]["uid"].as_str().unwrap();
    let expected = format!(
        "Operation cannot be fulfilled on rolebindings.rbac.authorization.k8s.io \"b\": \
         Precondition failed: UID in precondition: {uid}, UID in object meta: "
    );
    assert_eq!(region.put(&format!("{path}/b"), &read).await.failure(409), expected);
    region.put(&format!("{path}/b"), &binding).await.expect(201);
}

#[tokio::test]
async fn an_object_that_lives_in_no_namespace_loses_the_one_that_its_body_names() {
    let region = region();
    let table = [
        ("/apis/rbac.authorization.k8s.io/v1/clusterroles", "rbac.authorization.k8s.io/v1", "ClusterRole"),
        ("/apis/tenancy.kcp.io/v1alpha1/workspaces", "tenancy.kcp.io/v1alpha1", "Workspace"),
    ];
    for (path, api_version, kind) in table {
        let body = |name: &str| {
            let metadata = json!({"name": name, "namespace": "default"});
            json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
        };
        let made = region.post(path, &body("a")).await.expect(201);
        assert_eq!(made["metadata"].get("namespace"), None, "{kind}");
        let mut desired = made.clone();
        desired["metadata"]["namespace"] = json!("default");
        desired["metadata"]["labels"]["l"] = json!("1");
        let changed = region.put(&format!("{path}/a"), &desired).await.expect(200);
        assert_eq!((&changed["metadata"]["labels"]["l"], changed["metadata"].get("namespace")), (&json!("1"), None));
        let patch = json!({"metadata": {"namespace": "default"}});
        assert_eq!(region.merge(&format!("{path}/a"), &patch).await.expect(200), changed);
        for (name, status) in [("a", 200), ("b", 201)] {
            let line = format!("PATCH {path}/{name}?fieldManager=m");
            let headers = [("content-type", "application/apply-patch+yaml")];
            let applied = region.send(&line, &headers, body(name).to_string()).await.expect(status);
            assert_eq!(applied["metadata"].get("namespace"), None, "{kind}");
        }
    }
}

#[tokio::test]
async fn an_event_reads_in_both_its_forms() {
    let region = region();
    let event = json!({"metadata": {"name": "e"}, "involvedObject": {"kind": "ConfigMap", "name": "a", "namespace": "default"},
        "reason": "r", "message": "m", "type": "Normal"});
    region.post("/api/v1/namespaces/default/events", &event).await.expect(201);
    let shown = region.get("/apis/events.k8s.io/v1/namespaces/default/events/e").await.expect(200);
    assert_eq!((&shown["note"], &shown["regarding"]["name"]), (&json!("m"), &json!("a")));
    let list = region.get("/apis/events.k8s.io/v1/events?fieldSelector=regarding.name%3Da").await.expect(200);
    assert_eq!((&list["kind"], &list["items"][0]["note"]), (&json!("EventList"), &json!("m")));
    let none = region.get("/api/v1/events?fieldSelector=involvedObject.name%3Db").await.expect(200);
    assert_eq!(none["items"], json!([]));
}

#[tokio::test]
async fn unknown_fields_are_dropped_with_a_warning_or_refused() {
    let region = region();
    let body = json!({"metadata": {"name": "a"}, "nope": 1});
    let warned = region.post(MAPS, &body).await;
    assert_eq!(warned.header("warning"), r#"299 - "unknown field \"nope\"""#);
    assert!(warned.expect(201).get("nope").is_none());
    let refused = region.post(&format!("{MAPS}?fieldValidation=Strict"), &body).await.failure(400);
    assert!(refused.contains(r#"strict decoding error: unknown field "nope""#), "{refused}");
    let ignored =
        region.post(&format!("{MAPS}?fieldValidation=Ignore"), &json!({"metadata": {"name": "b"}, "nope": 1})).await;
    assert_eq!((ignored.status, ignored.header("warning")), (201, ""));
}

#[tokio::test]
async fn an_object_is_shown_as_the_client_asks() {
    let region = region();
    region.map("a", &json!({})).await;
    let path = format!("GET {MAPS}/a");
    let table = region.send(&path, &[("accept", "application/json;as=Table;v=v1;g=meta.k8s.io")], "").await.expect(200);
    assert_eq!((&table["kind"], &table["rows"][0]["cells"][0]), (&json!("Table"), &json!("a")));
    let partial = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io";
    let partial = region.send(&path, &[("accept", partial)], "").await.expect(200);
    assert_eq!((&partial["kind"], partial.get("data")), (&json!("PartialObjectMetadata"), None));
    let yaml = region.send(&path, &[("accept", "application/yaml")], "").await;
    assert_eq!((yaml.status, yaml.header("content-type")), (200, "application/yaml"));
    assert!(yaml.bytes.starts_with(b"kind: ConfigMap\napiVersion: v1\n"), "{:?}", yaml.bytes);
    let pretty = region.get(&format!("{MAPS}/a?pretty=true")).await;
    assert!(pretty.bytes.starts_with(b"{\n  \"kind\""), "{:?}", pretty.bytes);
    assert_eq!(region.send(&path, &[("accept", "text/html")], "").await.expect(406)["reason"], "NotAcceptable");
}

#[tokio::test]
async fn a_review_is_no_row_of_a_table() {
    let region = region();
    let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
    let line = "POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let review = json!({"spec": {"resourceAttributes": {"verb": "list", "resource": "configmaps"}}}).to_string();
    region.send(line, &[("accept", table)], review.clone()).await.expect(406);
    let plain = region.send(line, &[("accept", &format!("{table},application/json"))], review).await.expect(201);
    assert_eq!((&plain["kind"], &plain["status"]["allowed"]), (&json!("SelfSubjectAccessReview"), &json!(true)));
}
