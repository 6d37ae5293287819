//! Schema changes of an export that is in use.

use std::sync::atomic::Ordering;

use hanse_schema::export::BOUND_CRDS;
use hanse_store::home::Home;
use hanse_store::key::Scope;

use super::*;
use crate::crds::converter;
use crate::tenants::SHOP;

#[tokio::test(start_paused = true)]
async fn rules_convert_between_versions_and_preserve_what_one_lacks() {
    let all = bound(&Value::Null).await;
    let mut next = schema("b", "Boat");
    let mut v1 = next["spec"]["versions"][0].take();
    (v1["storage"], v1["selectableFields"]) = (json!(false), json!([]));
    let v2 = version(
        "v2",
        true,
        &json!({"harbour": {"type": "string"}, "flag": {"type": "string"}, "crew": {"type": "integer"}}),
    );
    (next["spec"]["versions"], next["spec"]["conversion"]) = (json!([v1, v2]), json!({"strategy": "None"}));
    all[0].define(ACME, &next).await;
    let too_early = all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await;
    assert!(too_early.failure(422).contains(".spec.port would be lost in sea.example.com/v2"));
    let mut conversion = json!({"metadata": next["metadata"], "spec": {"conversions": [
        {"from": "v1", "to": "v2", "rules": [{"field": ".spec.port", "destination": ".spec.harbour", "transformation": "'port of ' + self"}]},
        {"from": "v2", "to": "v1", "rules": [{"field": ".spec.harbour", "destination": ".spec.port", "transformation": "self.substring(8)"}], "preserve": [".spec.flag"]},
    ]}});
    all[0].post(&format!("{ACME}{V1}/apiconversions"), &conversion).await.expect(201);
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    rest(&all).await;
    assert_eq!(all[1].binding("boats").await["status"]["boundResources"][0]["storageVersions"], json!(["v1", "v2"]));
    let mut breaking = conversion.clone();
    breaking["spec"]["conversions"][0]["rules"][0]["destination"] = ".spec.nowhere".into();
    let refused = all[0].merge(&format!("{ACME}{V1}/apiconversions/b.boats.sea.example.com"), &breaking).await;
    assert!(refused.failure(422).contains("default/cog in root:globex"));
    let old = format!("{GLOBEX}{BOATS}/cog");
    let new = old.replace("/v1/", "/v2/");
    all[1].by("bob", &format!("PATCH {new}"), &json!({"spec": {"flag": "red"}})).await.expect(200);
    let seen = all[1].by("bob", &format!("PATCH {old}"), &json!({"spec": {"crew": 5}})).await.expect(200);
    assert_eq!(seen["spec"], json!({"port": "Riga", "crew": 5}));
    assert_eq!(
        all[1].get(&new).await.expect(200)["spec"],
        json!({"harbour": "port of Riga", "flag": "red", "crew": 5})
    );
    for (field, wrong) in [("transformation", "other + 1"), ("destination", ".metadata.name")] {
        conversion["spec"]["conversions"][0]["rules"][0][field] = wrong.into();
        assert!(all[0].post(&format!("{ACME}{V1}/apiconversions"), &conversion).await.failure(422).contains(field));
    }
}

#[tokio::test(start_paused = true)]
async fn a_schema_that_would_break_objects_is_refused_with_their_names() {
    let all = bound(&Value::Null).await;
    let fields = "/spec/versions/0/schema/properties/spec/properties";
    for (prefix, place, value, why) in [
        ("b", "/spec/versions/0/name", json!("v2"), "it is stored in sea.example.com/v1"),
        ("c", "/spec/scope", json!("Cluster"), "its kind or scope"),
        ("d", fields, json!({"crew": {"type": "integer"}}), ".spec.port would be dropped"),
    ] {
        let mut next = schema(prefix, "Boat");
        *next.pointer_mut(place).unwrap() = value;
        all[0].define(ACME, &next).await;
        let message = all[0]
            .merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &[&format!("{prefix}.boats")]))
            .await
            .failure(422);
        assert!(message.contains(&format!("default/cog in root:globex: {why}")), "{message}");
    }
    // A region that was unreachable keeps the schema that its objects need.
    all[1].link.cut.store(true, Ordering::Relaxed);
    assert!(
        all[0]
            .merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["d.boats"]))
            .await
            .header("warning")
            .contains("region us")
    );
    all[1].link.cut.store(false, Ordering::Relaxed);
    rest(&all).await;
    assert_eq!(says(&all[1].binding("boats").await, "BindingUpToDate"), "SchemaHeldBack");
    assert_eq!(all[1].get(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200)["spec"]["port"], "Riga");
    all[1].merge(&format!("{GLOBEX}{BOATS}/cog"), &json!({"spec": {"port": null}})).await.expect(200);
    tokio::time::advance(std::time::Duration::from_secs(2)).await;
    rest(&all).await;
    assert_eq!(says(&all[1].binding("boats").await, "BindingUpToDate"), "True");
}

#[tokio::test(start_paused = true)]
async fn a_stricter_schema_ratchets_and_names_the_objects_that_are_no_longer_valid() {
    let all = bound(&Value::Null).await;
    let mut next = schema("b", "Boat");
    next["spec"]["versions"][0]["schema"]["properties"]["spec"]["properties"]["port"]["maxLength"] = 3.into();
    all[0].define(ACME, &next).await;
    let changed = all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await;
    changed.expect(200);
    let warning = changed.header("warning");
    assert!(warning.contains("no longer valid: default/cog in root:globex: spec.port: Too long"), "{warning}");
    rest(&all).await;
    let (us, cog) = (&all[1], format!("{GLOBEX}{BOATS}/cog"));
    assert_eq!(says(&us.binding("boats").await, "BindingUpToDate"), "True");
    us.post(&format!("{GLOBEX}{BOATS}"), &boat("hulk")).await.failure(422);
    assert_eq!(us.merge(&cog, &json!({"spec": {"crew": 5}})).await.expect(200)["spec"]["port"], "Riga");
    us.merge(&format!("{cog}/status"), &json!({"status": {"crew": 5}})).await.expect(200);
    us.merge(&cog, &json!({"spec": {"port": "Visby"}})).await.failure(422);
    us.merge(&cog, &json!({"spec": {"port": "Ulm"}})).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_resource_that_leaves_its_export_stays_where_it_has_objects() {
    let all = bound(&Value::Null).await;
    all[1].post(&format!("{SHOP}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &[])).await.expect(200);
    rest(&all).await;
    all[1].get(&format!("{SHOP}{BOATS}")).await.failure(404);
    let every = all[1].virtual_workspace("boats").await.0;
    all[1].get_by("alice", &format!("{every}/apis/sea.example.com/v1")).await.expect(200);
    assert_eq!(field(&all[1].get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200), "name"), ["cog"]);
    all[1].delete(&format!("{GLOBEX}{BOATS}/cog")).await.expect(200);
    rest(&all).await;
    all[1].get(&format!("{GLOBEX}{BOATS}")).await.failure(404);
    all[1].get_by("alice", &format!("{every}{ALL_BOATS}")).await.failure(404);
}

#[tokio::test]
async fn a_webhook_converts_for_consumers_and_for_the_provider() {
    let (all, hook) = (bound(&Value::Null).await, converter().await);
    let mut next = schema("b", "Boat");
    let of = |name, field: &str| {
        version(
            name,
            name == "v1",
            &json!({field: {"type": "string"}, "port": {"type": "string"}, "crew": {"type": "integer"}}),
        )
    };
    next["spec"]["versions"] = json!([of("v1", "host"), of("v2", "address")]);
    next["spec"]["versions"][1]["selectableFields"] = json!([]);
    next["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": {"clientConfig": hook.client_config(), "conversionReviewVersions": ["v1beta1"]}});
    all[0].define(ACME, &next).await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    rest(&all).await;
    all[1].merge(&format!("{GLOBEX}{BOATS}/cog"), &json!({"spec": {"host": "h"}})).await.expect(200);
    for place in [GLOBEX, &all[1].virtual_workspace("boats").await.0] {
        assert_eq!(
            all[1].get(&format!("{place}/apis/sea.example.com/v2/boats")).await.expect(200)["items"][0]["spec"]["address"],
            "h"
        );
    }
}

/// A schema of boats without `spec.port`.
fn portless(prefix: &str) -> Value {
    let mut next = schema(prefix, "Boat");
    next["spec"]["versions"] = json!([version("v1", true, &json!({"crew": {"type": "integer"}}))]);
    next
}

#[tokio::test(start_paused = true)]
async fn a_schema_that_is_made_anew_under_its_name_must_fit_the_objects() {
    let all = bound(&Value::Null).await;
    let schemas = format!("{ACME}{V1}/apiresourceschemas");
    rest(&all).await;
    all[0].post(&schemas, &portless("a")).await.failure(409);
    all[0].delete(&format!("{schemas}/a.boats.sea.example.com")).await.expect(200);
    assert!(all[0].post(&schemas, &portless("a")).await.failure(422).contains(".spec.port would be dropped"));
    all[0].define(ACME, &schema("a", "Boat")).await;
}

#[tokio::test(start_paused = true)]
async fn conditions_tell_of_a_schema_that_is_missing_or_held_back() {
    let all = bound(&Value::Null).await;
    let export_says = async |word: &str| {
        tokio::time::advance(std::time::Duration::from_secs(2)).await;
        rest(&all).await;
        assert_eq!(says(&all[0].get(&format!("{ACME}{EXPORTS}/boats")).await.expect(200), "SchemasValid"), word);
    };
    export_says("True").await;
    all[0].post(&format!("{ACME}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    all[0].delete(&format!("{ACME}{V1}/apiresourceschemas/a.boats.sea.example.com")).await.expect(200);
    export_says("APIResourceSchemaNotFound").await;
    all[1].link.cut.store(true, Ordering::Relaxed);
    all[0].define(ACME, &portless("a")).await;
    all[1].link.cut.store(false, Ordering::Relaxed);
    all[0].post(&format!("{ACME}{BOATS}"), &boat("hulk")).await.expect(201);
    export_says("SchemaHeldBack").await;
    assert_eq!(says(&all[1].binding("boats").await, "BindingUpToDate"), "SchemaHeldBack");
    all[0].delete(&format!("{ACME}{BOATS}/hulk")).await.expect(200);
    export_says("True").await;
}

#[tokio::test(start_paused = true)]
async fn an_object_that_is_written_between_check_and_switch_holds_the_schema_back() {
    let all = offered(&Value::Null).await;
    let us = &all[1];
    us.bind("boats").await;
    all[0].define(ACME, &portless("b")).await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    settle(&all).await;
    // The leader checks a state without the boat.
    us.freeze();
    us.post(&format!("{GLOBEX}{BOATS}"), &boat("cog")).await.expect(201);
    us.reconciler.lock().await.step().await.unwrap();
    let state = us.home.read_local();
    let crds = Scope { resource: BOUND_CRDS.to_owned(), cluster: None, namespace: None };
    let (_, served) = state.list(&crds, None).next().unwrap();
    assert_eq!((served.label("schema"), served.label("fence")), (Some("a.boats.sea.example.com"), None));
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_a_switch_and_goes_on_with_the_new_schema() {
    let all = offered(&Value::Null).await;
    let us = &all[1];
    us.bind("boats").await;
    all[0].define(ACME, &portless("b")).await;
    all[0].merge(&format!("{ACME}{EXPORTS}/boats"), &export_of("boats", &["b.boats"])).await.expect(200);
    settle(&all).await;
    us.gate.others_between.store(true, Ordering::Relaxed);
    let (before, begun) = (us.home_revision(), tokio::time::Instant::now());
    let write = async {
        while us.home_revision() == before {
            tokio::task::yield_now().await;
        }
        us.post(&format!("{GLOBEX}{BOATS}"), &boat("cog")).await.expect(201)
    };
    let ((), cog) = tokio::join!(us.reconcile(), write);
    assert_eq!((&cog["spec"], begun.elapsed().as_secs()), (&json!({}), 0));
}

#[tokio::test(start_paused = true)]
async fn a_schema_that_converts_by_a_service_is_refused_to_its_provider() {
    let all = tenants().await;
    let mut next = schema("a", "Boat");
    let service = json!({"service": {"name": "hook", "namespace": "default"}});
    next["spec"]["conversion"] =
        json!({"strategy": "Webhook", "webhook": {"clientConfig": service, "conversionReviewVersions": ["v1"]}});
    let message = all[0].post(&format!("{ACME}{V1}/apiresourceschemas"), &next).await.failure(422);
    assert!(message.contains("give a URL that every region reaches"), "{message}");
}
