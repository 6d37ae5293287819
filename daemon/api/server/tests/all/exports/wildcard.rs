//! The metadata of a resource from all workspaces, whatever defines it there.

use super::*;
use crate::crds::CRDS;
use crate::fixture::Reply;

const AS_LIST: &str = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";

async fn list(region: &Region, user: &str, path: &str) -> Reply {
    let token = format!("Bearer {user}");
    region.send(&format!("GET /clusters/*{path}"), &[("authorization", &token), ("accept", AS_LIST)], "").await
}

/// Defines boats in `root`, in the version `v2` of a group, and creates one.
async fn define_own(region: &Region, group: &str, name: &str) {
    let mut spec = hanse_schema::export::crd(&schema("a", "Boat")).unwrap()["spec"].take();
    (spec["group"], spec["versions"][0]["name"]) = (json!(group), json!("v2"));
    region.post(CRDS, &json!({"metadata": {"name": format!("boats.{group}")}, "spec": spec})).await.expect(201);
    let own = json!({"apiVersion": format!("{group}/v2"), "kind": "Boat", "metadata": {"name": name}});
    region.post(&format!("/apis/{group}/v2/namespaces/default/boats"), &own).await.expect(201);
}

#[tokio::test(start_paused = true)]
async fn masters_list_and_watch_the_metadata_of_defined_and_bound_objects_together() {
    let all = offered(&Value::Null).await;
    let eu = &all[0];
    eu.post(&format!("{ACME}{BINDINGS}"), &binding_of("boats")).await.expect(201);
    let as_one = ("accept", "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io");
    let line = format!("GET /clusters/*{ALL_BOATS}?watch=1");
    let mut watch = eu.stream(&line, &[("authorization", "Bearer master"), as_one]).await;
    // Its keys lie between those of the defined boats and those of the bound ones.
    define_own(eu, "sea.example.com.au", "other").await;
    define_own(eu, "sea.example.com", "defined").await;
    eu.post(&format!("{ACME}{BOATS}"), &boat("bound")).await.expect(201);
    assert_eq!(watch.shown(2).await, ["ADDED defined", "ADDED bound"]);

    let whole = list(eu, "master", ALL_BOATS).await.expect(200);
    assert_eq!(field(&whole, "name"), ["defined", "bound"]);
    assert!(whole["items"][1]["kind"] == "PartialObjectMetadata" && whole["items"][1]["spec"].is_null(), "{whole}");
    let first = list(eu, "master", &format!("{BOATS}?limit=1")).await.expect(200);
    let next = format!("{BOATS}?limit=1&continue={}", first["metadata"]["continue"].as_str().unwrap());
    assert_eq!(field(&list(eu, "master", &next).await.expect(200), "name"), ["bound"]);
    assert_eq!(list(eu, "master", &BOATS.replace("default", "none")).await.expect(200)["items"], json!([]));

    list(eu, "alice", ALL_BOATS).await.failure(403);
    list(eu, "admin", ALL_BOATS).await.failure(403);
    list(eu, "master", "/apis/sea.example.com/v1/ships").await.failure(404);
    eu.get_by("master", &format!("/clusters/*{ALL_BOATS}")).await.failure(404);
}
