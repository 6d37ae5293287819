//! The export kinds, and the effects of a single commit on them.

use std::sync::atomic::Ordering;

use super::*;
use crate::tenants::{CLUSTER, WORKSPACES, named};

#[tokio::test(start_paused = true)]
async fn a_region_binds_and_serves_an_export_while_its_home_is_away() {
    let all = offered(&Value::Null).await;
    let us = &all[1];
    all[0].link.cut.store(true, Ordering::Relaxed);
    us.get(&format!("{GLOBEX}{BOATS}")).await.failure(404);
    let binding = us.bind("boats").await;
    assert_eq!(
        (says(&binding, "Ready"), &binding["status"]["boundResources"][0]["storageVersions"]),
        ("True", &json!(["v1"]))
    );
    let quota = json!({"metadata": {"name": "q"}, "spec": {"hard": {"count/boats.sea.example.com": "1"}}});
    us.post(&format!("{GLOBEX}/api/v1/namespaces/default/resourcequotas"), &quota).await.expect(201);
    let (boats, apply) = (format!("{GLOBEX}{BOATS}"), [("content-type", "application/apply-patch+yaml")]);
    assert_eq!(
        us.send(&format!("PATCH {boats}/cog?fieldManager=m"), &apply, boat("cog").to_string()).await.expect(201)["spec"]
            ["crew"],
        2
    );
    assert!(us.post(&boats, &boat("hulk")).await.failure(403).contains("exceeded quota"));
    us.merge(&format!("{boats}/cog"), &json!({"spec": {"crew": "many"}})).await.failure(422);
    us.merge(&format!("{boats}/cog/scale"), &json!({"spec": {"replicas": 7}})).await.expect(200);
    assert_eq!(field(&us.get(&format!("{boats}?fieldSelector=spec.crew=7")).await.expect(200), "name"), ["cog"]);
    us.get(&format!("{GLOBEX}/openapi/v3/apis/sea.example.com/v1")).await.expect(200);
    us.reconcile().await;
    assert_eq!(us.binding("boats").await, binding, "the first commit has done everything");
    let identity = binding["status"]["boundResources"][0]["schema"]["identityHash"].as_str().unwrap();
    for (end, status) in [(format!(":{identity}"), 200), (":0".to_owned(), 404), (String::new(), 404)] {
        us.get_by("master", &format!("/clusters/*{ALL_BOATS}{end}")).await.expect(status);
    }
}

#[tokio::test(start_paused = true)]
async fn a_binding_waits_for_its_export_and_the_export_for_its_secret() {
    let all = offered(&Value::Null).await;
    assert_eq!(says(&all[1].bind("late").await, "Ready"), "APIExportNotFound");
    let mut late = export_of("late", &["b.boats"]);
    late["spec"]["identity"] = json!({"secretRef": {"namespace": "default", "name": "id"}});
    assert_eq!(
        says(&all[0].post(&format!("{ACME}{EXPORTS}"), &late).await.expect(201), "IdentityValid"),
        "IdentityVerificationFailed"
    );
    rest(&all).await;
    assert_eq!(says(&all[1].binding("late").await, "Ready"), "MissingIdentityHash");
    let secret = json!({"metadata": {"name": "id"}, "stringData": {"key": "abc"}});
    all[0].post(&format!("{ACME}/api/v1/namespaces/default/secrets"), &secret).await.expect(201);
    rest(&all).await;
    assert_eq!(says(&all[1].binding("late").await, "Ready"), "APIResourceSchemaInvalid");
    all[0].define(ACME, &schema("b", "Boat")).await;
    rest(&all).await;
    let hash = all[1].binding("late").await["status"]["boundResources"][0]["schema"]["identityHash"].take();
    assert_eq!(hash, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
}

#[tokio::test(start_paused = true)]
async fn a_resource_is_defined_or_bound_and_never_both() {
    let all = offered(&Value::Null).await;
    let mut crd = json!({"spec": hanse_schema::export::crd(&schema("a", "Boat")).unwrap()["spec"]});
    crd["metadata"]["name"] = "boats.sea.example.com".into();
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    all[1].post(&format!("{GLOBEX}{crds}"), &crd).await.expect(201);
    assert_eq!(says(&all[1].bind("boats").await, "Ready"), "NamingConflicts");
    all[0].post(&format!("{ACME}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    assert!(all[0].post(&format!("{ACME}{crds}"), &crd).await.failure(403).ends_with("bound by an APIBinding"));
    warnings::raise(&all[0]);
    all[0].post(&format!("{ACME}{BOATS}"), &boat("cog")).await.expect(201);
    let waiting = all[0].post(&format!("{ACME}{crds}"), &crd).await.expect(201);
    assert_eq!([says(&waiting, "NamesAccepted"), says(&waiting, "Established")], ["ListKindConflict", "NotAccepted"]);
    rest(&all).await;
    assert_eq!(field(&all[0].get(&format!("{ACME}{BOATS}")).await.expect(200), "name"), ["cog"]);
}

#[tokio::test(start_paused = true)]
async fn what_is_read_in_one_version_and_written_back_loses_nothing_in_the_other() {
    let all = bound(&json!([claim("secrets", "get list"), claim("configmaps", "*")])).await;
    let mut narrow = decided("secrets", "get", "Accepted");
    narrow["selector"] = json!({"matchLabels": {"for": "boats"}});
    let (binding, old) = (format!("{GLOBEX}{BINDINGS}/boats"), format!("{GLOBEX}{V1}/apibindings/boats"));
    all[1]
        .merge(&binding, &json!({"spec": {"permissionClaims": [narrow], "deletionPolicy": "WaitForSuccessor"}}))
        .await
        .expect(200);
    let round = async |own: &str, other: &str| {
        let before = all[0].get(own).await.expect(200);
        all[0].put(other, &all[0].get(other).await.expect(200)).await.expect(200);
        assert_eq!(all[0].get(own).await.expect(200), before);
    };
    round(&binding, &old).await;
    round(&format!("{ACME}{EXPORTS}/boats"), &format!("{ACME}{V1}/apiexports/boats")).await;
    let by_name = json!([{"resource": "configmaps", "state": "Accepted", "resourceSelector": [{"name": "one"}]}]);
    assert_eq!(
        all[1].merge(&old, &json!({"spec": {"permissionClaims": by_name}})).await.expect(200)["spec"]["permissionClaims"],
        by_name
    );
    round(&old, &binding).await;
    let maps = format!("POST {}/api/v1/namespaces/default/configmaps", all[1].virtual_workspace("boats").await.1);
    all[1].by("alice", &maps, &named("one")).await.expect(201);
    all[1].by("alice", &maps, &named("two")).await.failure(403);
    let applied =
        "{apiVersion: apis.kcp.io/v1alpha1, kind: APIExport, spec: {latestResourceSchemas: [a.boats.sea.example.com]}}";
    all[0]
        .send(
            &format!("PATCH {ACME}{V1}/apiexports/two?fieldManager=m"),
            &[("content-type", "application/apply-patch+yaml")],
            applied,
        )
        .await
        .expect(201);
    assert_eq!(all[0].get(&format!("{ACME}{EXPORTS}/two")).await.expect(200)["spec"]["resources"][0]["name"], "boats");
}

#[tokio::test(start_paused = true)]
async fn wrong_objects_are_refused_with_their_field() {
    let all = bound(&Value::Null).await;
    let (binding, export) = (format!("{GLOBEX}{BINDINGS}/boats"), format!("{ACME}{EXPORTS}/boats"));
    for (path, spec, field) in [
        (&binding, json!({"reference": {"export": {"name": "other"}}}), "spec.reference"),
        (&binding, json!({"reference": {"export": {"path": "root"}}}), "APIExport reference must not be changed"),
        (&binding, json!({"deletionPolicy": "Keep"}), "spec.deletionPolicy"),
        (&binding, json!({"permissionClaims": [claim("secrets", "get")]}), "[0].selector"),
        (&export, json!({"permissionClaims": [claim("secrets", "get"), claim("secrets", "*")]}), "Duplicate"),
        (
            &export,
            json!({"resources": [{"name": "ships", "group": "sea.example.com", "schema": "a.boats.sea.example.com"}]}),
            "[0].schema",
        ),
        (&format!("{ACME}{V1}/apiresourceschemas/a.boats.sea.example.com"), json!({"scope": "Cluster"}), "immutable"),
    ] {
        let message = all[0].merge(path, &json!({"spec": spec})).await.failure(422);
        assert!(message.contains(field), "{message}");
    }
    all[0].merge(&format!("{export}/status"), &json!({"status": {"identityHash": "0"}})).await.failure(403);
    all[0].merge(&format!("{binding}/status"), &json!({"status": {"apiExportClusterName": "root"}})).await.failure(403);
    for plural in ["apiresourceschemas", "apibindings", "apiexportendpointslices"] {
        all[0].post(&format!("{ACME}{V1}/{plural}"), &named("empty")).await.failure(422);
    }
}

#[tokio::test(start_paused = true)]
async fn a_type_binds_its_exports_and_keeps_them_up() {
    let all = offered(&json!([claim("secrets", "get")])).await;
    let types = format!("{GLOBEX}/apis/tenancy.kcp.io/v1alpha1/workspacetypes");
    let of = |exports: &[&str]| {
        let exports: Value = exports.iter().map(|export| json!({"path": "root:acme", "export": export})).collect();
        let base = json!({"with": [{"path": "root", "name": "universal"}]});
        json!({"metadata": {"name": "port"}, "spec": {"extend": base, "defaultAPIBindings": exports, "defaultAPIBindingLifecycle": "Maintain"}})
    };
    let create = async |user, name| {
        all[1]
            .by(
                user,
                &format!("POST {GLOBEX}{WORKSPACES}"),
                &json!({"metadata": {"name": name}, "spec": {"type": {"name": "port"}}}),
            )
            .await
    };
    all[1].post(&types, &of(&["boats"])).await.expect(201);
    all[1].grant(GLOBEX, "nina", "cluster-admin").await;
    assert!(create("nina", "riga").await.failure(403).contains("no permission to bind"));
    assert_eq!(create("bob", "riga").await.expect(201)["status"]["phase"], "Ready");
    all[1].post(&format!("{GLOBEX}:riga{BOATS}"), &boat("cog")).await.expect(201);
    let first = all[1].get(&format!("{GLOBEX}:riga{BINDINGS}")).await.expect(200)["items"][0].take();
    assert_eq!(first["status"]["appliedPermissionClaims"][0]["verbs"], json!(["get"]));
    rest(&all).await;
    all[1].merge(&format!("{types}/port"), &of(&["boats", "nets"])).await.expect(200);
    assert_eq!(create("bob", "visby").await.expect(201)["status"]["initializers"], json!(["system:apibindings"]));
    all[0].define(ACME, &schema("a", "Net")).await;
    all[0].post(&format!("{ACME}{EXPORTS}"), &export_of("nets", &["a.nets"])).await.expect(201);
    rest(&all).await;
    assert_eq!(all[1].get(&format!("{GLOBEX}:visby{CLUSTER}")).await.expect(200)["status"]["phase"], "Ready");
    all[1].get(&format!("{GLOBEX}:riga/apis/sea.example.com/v1/nets")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_slice_has_an_address_for_each_region_of_its_partition() {
    let all = offered(&Value::Null).await;
    let (eu, topology) = (&all[0], format!("{ACME}/apis/topology.kcp.io/v1alpha1"));
    rest(&all).await;
    let (slice, id) = (format!("{ACME}{V1}/apiexportendpointslices/boats"), eu.id(ACME).await);
    let urls = ["eu", "us"]
        .map(|region| json!({"url": format!("https://{region}.example:6443/services/apiexport/{id}/boats")}));
    assert_eq!(eu.get(&slice).await.expect(200)["status"]["endpoints"], json!(urls));
    let set = json!({"metadata": {"name": "by"}, "spec": {"dimensions": ["name"]}});
    assert_eq!(eu.post(&format!("{topology}/partitionsets"), &set).await.expect(201)["status"]["count"], 2);
    let partitions = eu.get(&format!("{topology}/partitions")).await.expect(200);
    let table = [("accept", "application/json;as=Table;v=v1;g=meta.k8s.io")];
    assert_eq!(
        eu.send(&format!("GET {topology}/partitions"), &table, "").await.expect(200)["rows"][0]["cells"][1],
        "by"
    );
    let chosen = eu.merge(&slice, &json!({"spec": {"partition": field(&partitions, "name")[1]}})).await.expect(200);
    assert_eq!(chosen["status"]["endpoints"], json!([urls[1]]));
    eu.merge(&format!("{topology}/partitionsets/by"), &json!({"spec": {"dimensions": ["survives"]}})).await.expect(200);
    rest(&all).await;
    assert_eq!(says(&eu.get(&slice).await.expect(200), "PartitionValid"), "PartitionInvalidReference");
}

#[tokio::test(start_paused = true)]
async fn a_slice_needs_the_export_that_it_names_by_path() {
    let all = offered(&Value::Null).await;
    for (name, path, status) in [("boats", "root:acme", 201), ("missing", "root:acme", 403), ("missing", "", 201)] {
        let slice = json!({"metadata": {"name": name}, "spec": {"export": {"path": path, "name": name}}});
        all[1].by("bob", &format!("POST {GLOBEX}{V1}/apiexportendpointslices"), &slice).await.expect(status);
    }
}

#[tokio::test(start_paused = true)]
async fn a_built_in_export_names_its_resources() {
    let export = crate::fixture::region().get(&format!("{V1}/apiexports/topology.kcp.io")).await.expect(200);
    assert_eq!(export["spec"]["latestResourceSchemas"][0], "built-in.partitions.topology.kcp.io");
}

#[tokio::test(start_paused = true)]
async fn a_binding_keeps_its_objects_and_says_why_when_its_export_gets_another_identity() {
    let all = bound(&Value::Null).await;
    let (eu, us) = (&all[0], &all[1]);
    eu.delete(&format!("{ACME}{EXPORTS}/boats")).await.expect(200);
    eu.delete(&format!("{ACME}/api/v1/namespaces/kcp-system/secrets/boats")).await.expect(200);
    eu.post(&format!("{ACME}{EXPORTS}"), &export_of("boats", &["a.boats"])).await.expect(201);
    rest(&all).await;
    assert_eq!(says(&us.binding("boats").await, "BindingUpToDate"), "IdentityChanged");
    us.delete(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
    rest(&all).await;
    let binding = us.binding("boats").await;
    let identity = eu.get(&format!("{ACME}{EXPORTS}/boats")).await.expect(200)["status"]["identityHash"].take();
    assert_eq!(says(&binding, "BindingUpToDate"), "True");
    assert_eq!(binding["status"]["boundResources"][0]["schema"]["identityHash"], identity);
}

#[tokio::test(start_paused = true)]
async fn a_slice_is_written_back_as_kcps_go_clients_send_it() {
    let all = offered(&Value::Null).await;
    rest(&all).await;
    let path = format!("{ACME}{V1}/apiexportendpointslices/boats");
    let stored = all[0].get(&path).await.expect(200);
    let mut sent = stored.clone();
    sent["status"]["endpoints"][0]["shards"] = json!({});
    let written = all[0].put(&format!("{path}?fieldValidation=Strict"), &sent).await.expect(200);
    assert_eq!(written["status"], stored["status"]);
}
