//! WorkspaceTypes: permissions and limits, inheritance, and the virtual workspaces of their controllers.

use std::sync::atomic::Ordering::Relaxed;

use serde_json::{Value, json};

use crate::exports::{BINDINGS, offered};
use crate::fixture::{MAPS, Region, synchronize};
use crate::tenants::{ACME, CLUSTER, GLOBEX, SHOP, WORKSPACES, named, publish, role, settle, tenants};

const TYPES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspacetypes";
const CLUSTERS: &str = "/apis/core.kcp.io/v1alpha1/logicalclusters";

/// Stores a type in `acme`.
pub(crate) async fn define(region: &Region, name: &str, spec: Value) -> Value {
    region.post(&format!("{ACME}{TYPES}"), &json!({"metadata": {"name": name}, "spec": spec})).await.expect(201)
}

fn of_acme(name: &str) -> Value {
    json!({"name": name, "path": "root:acme"})
}

/// A Workspace that has a type of `acme`, and its name.
pub(crate) fn typed(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": of_acme(name)}})
}

#[tokio::test]
async fn the_built_in_types_are_objects_of_root_that_an_administrator_can_change() {
    let all = tenants().await;
    settle(&all).await;
    let list = all[1].get_by("bob", TYPES).await.expect(200);
    let names: Vec<&Value> = list["items"].as_array().unwrap().iter().map(|item| &item["metadata"]["name"]).collect();
    assert_eq!(names, ["home", "organization", "root", "team", "universal"]);
    let url = "https://us.example:6443/services/initializingworkspaces/root:team";
    assert_eq!(list["items"][3]["status"]["virtualWorkspaces"][2], json!({"url": url, "type": "initializing"}));
    let change = json!({"spec": {"defaultChildWorkspaceType": {"name": "team"}}});
    let changed = all[0].merge(&format!("{TYPES}/organization"), &change).await.expect(200);
    settle(&all).await;
    assert_eq!(all[0].get(&format!("{TYPES}/organization")).await.expect(200), changed);
    let made = all[1].by("bob", &format!("POST {GLOBEX}{WORKSPACES}"), &named("a")).await.expect(201);
    assert_eq!(made["spec"]["type"], json!({"name": "team", "path": "root"}));
}

#[tokio::test]
async fn a_changed_type_of_root_counts_at_once_in_another_region() {
    let all = offered(&json!([])).await;
    let (eu, us) = (&all[0], &all[1]);
    eu.post(TYPES, &named("shop")).await.expect(201);
    publish(&all).await;
    eu.merge(&format!("{TYPES}/shop"), &json!({"spec": {"initializer": true}})).await.expect(200);
    let new = json!({"metadata": {"name": "new"}, "spec": {"type": {"name": "shop", "path": "root"}}});
    let made = us.post(&format!("{SHOP}{WORKSPACES}"), &new).await.expect(201);
    assert_eq!(made["status"]["initializers"], json!(["root:shop"]));

    let binds = |path| json!({"spec": {"defaultAPIBindings": [{"path": path, "export": "boats"}]}});
    eu.merge(&format!("{TYPES}/shop"), &binds("root:globex")).await.expect(200);
    publish(&all).await;
    eu.merge(&format!("{TYPES}/shop"), &binds("root:acme")).await.expect(200);
    let next = json!({"metadata": {"name": "next"}, "spec": new["spec"]});
    us.post(&format!("{SHOP}{WORKSPACES}"), &next).await.expect(201);
    let bindings = us.get_by("master", &format!("{SHOP}:next{BINDINGS}")).await.expect(200);
    let paths = bindings["items"].as_array().unwrap().iter().map(|own| &own["spec"]["reference"]["export"]["path"]);
    assert_eq!(paths.filter(|path| *path != "root").collect::<Vec<_>>(), ["root:acme"]);
}

#[tokio::test]
async fn a_wrong_type_is_refused() {
    let all = tenants().await;
    let table = [
        ("any", json!({}), 422),
        ("root", json!({}), 403),
        ("a", json!({"defaultChildWorkspaceType": {"name": "b"}}), 403),
        ("a", json!({"limitAllowedParents": {"types": [{"name": "b"}]}}), 403),
        ("a", json!({"limitAllowedParents": {}}), 422),
        ("a", json!({"limitAllowedChildren": {"none": true, "types": [of_acme("b")]}}), 422),
        ("a", json!({"extend": {"with": [{"name": "B"}]}}), 422),
        ("a", json!({"defaultAPIBindingLifecycle": "Always"}), 422),
        ("a", json!({"defaultAPIBindings": [{"path": "root:globex", "export": "boats"}]}), 403),
        ("a", json!({"defaultAPIBindings": [{"export": "boats"}, {"path": "root", "export": "tenancy.kcp.io"}]}), 201),
    ];
    for (name, spec, status) in table {
        let reply = all[1]
            .by("alice", &format!("POST {ACME}{TYPES}"), &json!({"metadata": {"name": name}, "spec": spec}))
            .await;
        assert_eq!(reply.status, status, "{name} {spec}");
    }
    all[0].by("alice", &format!("PATCH {ACME}{TYPES}/a/status"), &json!({})).await.expect(403);
}

#[tokio::test]
async fn a_type_is_checked_alike_with_its_home_up_and_down() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    let extending = |base: &str| json!({"extend": {"with": [{"name": base}]}});
    let with = |field: &str, value: Value| json!({"extend": {"with": [{"name": "universal"}]}, field: value});
    let table = [
        ("open", extending("universal"), ""),
        ("private", extending("universal"), "unable to use workspace type root:acme:private"),
        ("derived", extending("private"), "unable to use workspace type root:acme:private"),
        ("orphan", extending("none"), "unable to use workspace type root:none"),
        ("circle", extending("circle"), "circular dependency"),
        ("bare", json!({}), "only allows [root:universal] child workspaces"),
        (
            "choosy",
            with("limitAllowedParents", json!({"types": [of_acme("open")]})),
            "only allows [root:acme:open] parent",
        ),
        ("bound", with("defaultAPIBindings", json!([{"export": "boats"}])), "no permission to bind one or more"),
    ];
    let mut user = role("user", "use", "tenancy.kcp.io", "workspacetypes");
    user["rules"][0]["resourceNames"] = table.iter().map(|row| row.0).filter(|name| *name != "private").collect();
    eu.grant_role(ACME, "bob", &user).await;
    for (name, spec, _) in &table {
        define(eu, name, spec.clone()).await;
    }
    for is_down in [false, true] {
        if is_down {
            publish(&all).await;
            eu.link.cut.store(true, Relaxed);
        }
        for (name, _, refusal) in &table {
            let reply = us.by("bob", &format!("POST {GLOBEX}{WORKSPACES}?dryRun=All"), &typed(name)).await;
            let is_right = if refusal.is_empty() { reply.status == 201 } else { reply.failure(403).contains(refusal) };
            assert!(is_right, "{name}, down: {is_down}: {reply:?}");
        }
    }
}

#[tokio::test]
async fn a_workspace_inherits_labels_and_required_groups_and_keeps_its_type_across_renames() {
    let all = tenants().await;
    let (eu, us, groups) = (&all[0], &all[1], "authorization.kcp.io/required-groups");
    define(
        eu,
        "leaf",
        json!({"additionalWorkspaceLabels": {"a": "type", "b": "type"}, "limitAllowedChildren": {"none": true}}),
    )
    .await;
    us.annotate(SHOP, groups, Some("staff")).await;
    let desired = json!({"metadata": {"name": "w", "labels": {"a": "own"}, "annotations": {groups: "x"}}, "spec": {"type": {"name": "leaf"}}});
    let made = eu.by("alice", &format!("POST {SHOP}{WORKSPACES}"), &desired).await.expect(201);
    assert_eq!(made["spec"]["type"], of_acme("leaf"));
    assert_eq!(
        [&made["metadata"]["labels"]["a"], &made["metadata"]["labels"]["b"], &made["status"]["phase"]],
        ["own", "type", "Ready"]
    );
    assert_eq!(eu.get(&format!("{SHOP}:w{CLUSTER}")).await.expect(200)["metadata"]["annotations"][groups], "staff");

    eu.by("alice", &format!("POST {ACME}{WORKSPACES}"), &named("other")).await.expect(201);
    eu.post(&format!("{WORKSPACES}/acme/move"), &json!({"name": "firm"})).await.expect(200);
    let order = format!("POST /clusters/root:firm{WORKSPACES}/other/move");
    let refusal = eu.by("alice", &order, &json!({"parent": "root:firm:shop:w"})).await.failure(403);
    assert!(refusal.contains("root:firm:leaf cannot have any child"), "{refusal}");
}

#[tokio::test]
async fn controllers_see_and_enter_the_workspaces_that_wait_for_them_and_no_others() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    let maps = role("", "create", "", "configmaps")["rules"].take();
    define(eu, "base", json!({"initializer": true, "initializerPermissions": maps})).await;
    define(eu, "full", json!({"initializer": true, "terminator": true, "extend": {"with": [of_acme("base")]}})).await;
    eu.grant_role(ACME, "ed", &role("controller", "initialize terminate", "tenancy.kcp.io", "workspacetypes")).await;
    let acme = eu.id(ACME).await;
    let [base, full] = ["base", "full"].map(|name| format!("{acme}:{name}"));
    let acceptor = |stage: &str, of_type: &str, cluster: &str| {
        format!("//services/{stage}workspaces/{of_type}/clusters/{cluster}")
    };
    let everywhere = acceptor("initializing", "root:acme:full", "*");
    us.get_by("bob", &format!("{everywhere}{CLUSTERS}")).await.expect(403);
    us.get_by("ed", &format!("{everywhere}/api/v1/secrets")).await.expect(404);
    assert_eq!(us.get_by("ed", &format!("{everywhere}/apis")).await.expect(200)["groups"][0]["name"], "core.kcp.io");
    for stage in ["initializing", "terminating"] {
        let served = us.get_by("ed", &format!("{}/apis/core.kcp.io/v1alpha1", acceptor(stage, &full, "*"))).await;
        let served = served.expect(200);
        let verbs: Value = served["resources"].as_array().unwrap().iter().map(|one| one["verbs"].clone()).collect();
        assert_eq!(verbs, json!([["get", "list", "watch"]]), "{stage}");
    }
    let mut starting = us.open_as(&format!("GET {everywhere}{CLUSTERS}?watch=1"), "ed").await;
    let ending = format!("{}{CLUSTERS}", acceptor("terminating", &full, "*"));

    let made = us.by("master", &format!("POST {SHOP}{WORKSPACES}"), &typed("full")).await.expect(201);
    assert_eq!(made["status"], json!({"phase": "Initializing", "initializers": [base, full], "terminators": [full]}));
    synchronize(&all);
    let id = made["spec"]["cluster"].as_str().unwrap();
    assert_eq!(starting.next().await.unwrap()["object"]["metadata"]["annotations"]["kcp.io/cluster"], id);
    assert_eq!(us.get_by("ed", &ending).await.expect(200)["items"], json!([]));
    let (as_base, as_full, as_end) =
        (acceptor("initializing", &base, id), acceptor("initializing", &full, id), acceptor("terminating", &full, id));
    let left = |names: &[&str]| json!({"status": {"initializers": names}});
    let table = [
        (format!("POST {as_base}{MAPS}"), named("a"), 201),
        (format!("GET {as_base}{MAPS}"), Value::Null, 403),
        (format!("GET {as_full}{MAPS}/a"), Value::Null, 200),
        (format!("POST {as_full}{WORKSPACES}"), named("child"), 201),
        // As the creator, but without the creator's rights in other workspaces.
        (format!("POST {as_full}{WORKSPACES}/child/move"), json!({"parent": "root"}), 403),
        (format!("GET {}{MAPS}", acceptor("initializing", &full, &acme)), Value::Null, 403),
        (format!("GET {as_end}{MAPS}"), Value::Null, 403),
        (format!("GET /clusters/{id}{MAPS}"), Value::Null, 403),
        (format!("PATCH {as_full}{CLUSTER}"), json!({"metadata": {"labels": {"a": "b"}}}), 405),
        (format!("DELETE {as_full}{CLUSTER}"), Value::Null, 405),
        (format!("PATCH {as_base}{CLUSTER}/status"), left(&[]), 422),
        (format!("PATCH {as_base}{CLUSTER}/status"), json!({"status": {"terminators": []}}), 422),
        (format!("PATCH {as_base}{CLUSTER}/status"), left(&[&full]), 200),
        (format!("POST {as_base}{MAPS}"), named("b"), 403),
    ];
    for (line, body, status) in table {
        let reply = eu.by("ed", &line, &body).await;
        assert_eq!(reply.status, status, "{line}: {reply:?}");
    }
    let claimed = [("impersonate-user", "ed"), ("impersonate-group", &format!("system:kcp:initializer:{full}"))];
    us.by_with("admin", &format!("GET /clusters/{id}{MAPS}"), &claimed, &Value::Null).await.expect(403);
    assert_eq!(
        us.by("ed", &format!("PATCH {as_full}{CLUSTER}/status"), &left(&[])).await.expect(200)["status"]["phase"],
        "Ready"
    );
    assert_eq!(starting.shown(2).await, ["MODIFIED cluster", "DELETED cluster"]);

    assert_eq!(us.delete(&format!("{SHOP}{WORKSPACES}/full")).await.expect(200)["status"]["phase"], "Terminating");
    assert_eq!(us.get_by("ed", &ending).await.expect(200)["items"].as_array().unwrap().len(), 1);
    eu.get_by("ed", &format!("{as_end}{MAPS}/a")).await.expect(200);
    let done = eu.by("ed", &format!("PATCH {as_end}{CLUSTER}/status"), &json!({"status": {"terminators": null}})).await;
    assert_eq!(done.expect(200)["status"]["phase"], "Deleting");
}

#[tokio::test(start_paused = true)]
async fn a_user_gets_one_home_that_nobody_else_enters() {
    let all = tenants().await;
    let (eu, us, home) = (&all[0], &all[1], format!("{WORKSPACES}/~"));
    let (first, second) = tokio::join!(us.get_by("alice", &home), eu.get_by("alice", &home));
    assert_eq!(first.expect(200)["metadata"]["uid"], second.expect(200)["metadata"]["uid"]);
    synchronize(&all);
    assert_eq!(
        us.get_by("alice", &home).await.expect(200)["spec"]["URL"],
        "https://us.example:6443/clusters/v1u4alow0iv9"
    );
    let own = us.get_by("alice", &format!("/clusters/user:alice{CLUSTER}")).await.expect(200);
    assert_eq!(own["metadata"]["annotations"]["kcp.io/path"], "user:alice");
    us.by("alice", &format!("POST /clusters/user:alice{WORKSPACES}"), &named("a")).await.expect(201);
    us.get_by("alice", &format!("/clusters/user:alice:a{MAPS}")).await.expect(200);
    assert_eq!(eu.get_by("bob", &home).await.expect(200)["spec"]["cluster"], "2okdry95y5lkv");
    eu.get_by("bob", &format!("/clusters/user:alice{MAPS}")).await.expect(403);
    eu.get_by("alice", &format!("/clusters/root:homes{WORKSPACES}")).await.expect(403);
    eu.get_by(&eu.account_token(ACME).await, &home).await.expect(403);

    eu.delete(&format!("/clusters/root:homes{WORKSPACES}/2okdry95y5lkv")).await.expect(200);
    eu.get_by("bob", &home).await.expect(429);
    crate::workspaces::finish(&eu.home, &hanse_base::id::ClusterId::new("2okdry95y5lkv").unwrap());
    assert_eq!(eu.get_by("bob", &home).await.expect(200)["spec"]["cluster"], "2okdry95y5lkv-2");
    eu.get_by("bob", &format!("/clusters/user:bob{MAPS}")).await.expect(200);
}
