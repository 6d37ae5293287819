//! Regions as Shards: what they show, cordons and limits, and what they survive.

use hanse_base::id::DaemonId;
use hanse_store::record;
use hanse_store::sites::Sites;
use serde_json::{Value, json};

use crate::fixture::{Region, apply, synchronize};
use crate::tenants::{ACME, WORKSPACES, settle, tenants};

const SHARDS: &str = "/apis/core.kcp.io/v1alpha1/shards";
const ADMIN: &str = "//services/admin/apis/core.kcp.io/v1alpha1/shards";
const CORDON: &str = "experimental.core.kcp.io/unschedulable";

/// The region of a new workspace, or why there is none.
async fn placed(region: &Region, labels: Value) -> String {
    let workspace =
        json!({"metadata": {"generateName": "w-"}, "spec": {"location": {"selector": {"matchLabels": labels}}}});
    let response = region.post(WORKSPACES, &workspace).await.json();
    response["metadata"]["labels"]["region"].as_str().or(response["message"].as_str()).unwrap().to_owned()
}

#[tokio::test(start_paused = true)]
async fn every_region_lists_each_region_once_and_the_founder_as_root_for_kcp() {
    let all = tenants().await;
    settle(&all).await;
    for region in &all {
        for path in [SHARDS, ADMIN, &format!("//services/admin/clusters/root{SHARDS}")] {
            let list = region.get(path).await.expect(200);
            let row = |shard: &Value| {
                json!([
                    shard["metadata"]["labels"]["name"],
                    shard["spec"]["baseURL"],
                    shard["status"]["used"]["workspaces"]
                ])
            };
            let (eu, us) = ("https://eu.example:6443", "https://us.example:6443");
            assert_eq!(
                list["items"].as_array().unwrap().iter().map(row).collect::<Value>(),
                json!([[if path == SHARDS { "root" } else { "eu" }, eu, "1"], ["us", us, "2"]])
            );
            for name in ["eu", "root"] {
                for selector in ["labelSelector=name", "fieldSelector=metadata.name"] {
                    let list = region.get(&format!("{path}?{selector}={name}")).await.expect(200);
                    assert_eq!(list["items"], json!([region.get(&format!("{path}/{name}")).await.expect(200)]));
                }
            }
            region.get_by("alice", path).await.expect(403);
        }
        assert_eq!(region.get_by("alice", &format!("{ACME}{SHARDS}")).await.expect(200)["items"], json!([]));
        region.by("alice", &format!("PATCH {ACME}{SHARDS}/eu"), &json!({})).await.expect(404);
        region.get("//services/admin/api/v1/namespaces").await.expect(404);
        assert_eq!(region.get("//services/admin/apis").await.expect(200)["groups"].as_array().unwrap().len(), 1);
    }
    let revisions = || all.iter().map(Region::home_revision).collect::<Vec<_>>();
    let before = revisions();
    settle(&all).await;
    assert_eq!(revisions(), before, "what is as it should be is not written");
    assert_eq!(placed(&all[1], json!({"name": "root"})).await, "eu");
}

#[tokio::test(start_paused = true)]
async fn a_workspace_names_the_shard_that_it_selects_and_its_hash() {
    let all = tenants().await;
    settle(&all).await;
    for (name, hash) in [("root", "1pfxsevk"), ("eu", "v5128t85")] {
        let selector = json!({"matchLabels": {"name": name}});
        let new = json!({"metadata": {"name": format!("at-{name}")}, "spec": {"location": {"selector": selector}}});
        all[0].post(WORKSPACES, &new).await.expect(201);
        synchronize(&all);
        for region in &all {
            let path = format!("{WORKSPACES}/at-{name}");
            let shown = region.get(&path).await.expect(200);
            for one in [region.put(&path, &shown).await.expect(200), shown] {
                let annotations = &one["metadata"]["annotations"];
                assert_eq!(
                    [&annotations["core.kcp.io/shard"], &annotations["internal.tenancy.kcp.io/shard"]],
                    [name, hash]
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn cordons_and_limits_are_set_in_any_region_and_steer_new_workspaces() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    settle(&all).await;
    let cordon = |value: Value| json!({"metadata": {"annotations": {CORDON: value}}});
    eu.grant("", "alice", "cluster-admin").await;
    eu.by("alice", &format!("PATCH {SHARDS}/eu"), &cordon("true".into())).await.expect(403);
    eu.merge(&format!("{ADMIN}/us"), &json!({"spec": {"baseURL": "https://x"}})).await.expect(403);
    eu.merge(&format!("{ADMIN}/us"), &json!({"spec": {"resourceLimits": {"hard": {"pods": 1}}}})).await.expect(422);

    us.merge(&format!("{ADMIN}/eu"), &cordon("true".into())).await.expect(200);
    assert!(placed(us, json!({"region": "eu"})).await.contains("eu is cordoned"), "also before the copy shows it");
    assert_eq!(placed(eu, json!({})).await, "us");
    settle(&all).await;
    assert_eq!(us.get(&format!("{ADMIN}/root")).await.expect(200)["status"]["conditions"][0]["status"], "False");
    eu.merge(&format!("{ADMIN}/root"), &cordon(Value::Null)).await.expect(200);

    let mut shard = eu.get(&format!("{ADMIN}/us")).await.expect(200);
    shard["spec"]["resourceLimits"] = json!({"soft": {"workspaces": 3}, "hard": {"workspaces": "4"}});
    eu.put(&format!("{ADMIN}/us"), &shard).await.expect(200);
    settle(&all).await;
    eu.put(&format!("{ADMIN}/us"), &shard).await.expect(409);
    assert_eq!(placed(us, json!({})).await, "eu");
    assert_eq!(placed(us, json!({"region": "us"})).await, "us");
    assert!(placed(us, json!({"region": "us"})).await.contains("has reached its limit"));
}

#[tokio::test(start_paused = true)]
async fn a_label_of_a_shard_chooses_regions_for_workspaces_and_partitions() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    settle(&all).await;
    let label = async |name: &str, value: Value| {
        let (path, patch) = (format!("{SHARDS}/{name}"), json!({"metadata": {"labels": {"example.com/tier": value}}}));
        tokio::join!(eu.merge(&path, &patch), settle(&all)).0.expect(200);
        settle(&all).await;
    };
    label("us", "gold".into()).await;
    label("root", "tin".into()).await;
    assert_eq!(placed(us, json!({"example.com/tier": "gold"})).await, "us");
    assert_eq!(placed(us, json!({"example.com/tier": "tin"})).await, "eu");
    let set = json!({"metadata": {"name": "tiers"}, "spec": {"dimensions": ["example.com/tier"]}});
    let made = eu.post(&format!("{ACME}/apis/topology.kcp.io/v1alpha1/partitionsets"), &set).await.expect(201);
    assert_eq!(made["status"]["count"], 2);
    label("us", Value::Null).await;
    assert!(placed(eu, json!({"example.com/tier": "gold"})).await.contains("no region matches"));
    eu.merge(&format!("{SHARDS}/us"), &json!({"metadata": {"labels": {"region": "eu"}}})).await.expect(403);
}

#[tokio::test(start_paused = true)]
async fn a_write_through_a_copy_that_is_behind_is_not_lost() {
    let all = tenants().await;
    let (eu, us, path) = (&all[0], &all[1], format!("{ADMIN}/us"));
    settle(&all).await;
    let cordon = |value: Value| json!({"metadata": {"annotations": {CORDON: value}}});
    us.merge(&path, &cordon("true".into())).await.expect(200);
    let uncordon = cordon(Value::Null);
    assert!(eu.merge(&path, &uncordon).await.failure(503).contains("has not arrived here"));
    let (response, ()) = tokio::join!(eu.merge(&path, &uncordon), settle(&all));
    response.expect(200);
    assert_eq!(us.get(&path).await.expect(200)["metadata"]["annotations"][CORDON], Value::Null);
}

/// Records a region's daemons by their sites. The first `voters` of them vote.
fn stand(region: &Region, sites: &[&str], voters: u64) {
    let sites = Sites {
        daemons: (1..).map(DaemonId).zip(sites.iter().map(|site| (*site).to_owned())).collect(),
        voters: (1..=voters).map(DaemonId).collect(),
        ..Sites::default()
    };
    apply(&region.home, vec![record::put(&Sites::key(), &sites)]);
}

#[tokio::test(start_paused = true)]
async fn every_shard_of_a_region_says_what_it_survives_and_nobody_forges_that() {
    let all = tenants().await;
    settle(&all).await;
    for (sites, voters, expected) in [
        (&["eu", "us", "ap"][..], 3, json!(["region", null, "ap,eu,us"])),
        (&["eu", "us", "ap"], 2, json!(["zone", "true", "ap,eu,us"])),
        (&["us"], 1, json!(["zone", null, "us"])),
        (&["eu", "eu", "eu"], 3, json!(["zone", null, null])),
    ] {
        stand(&all[0], sites, voters);
        settle(&all).await;
        for (region, name) in [(&all[0], "eu"), (&all[0], "root"), (&all[1], "eu"), (&all[1], "root")] {
            let path = format!("{ADMIN}/{name}");
            let shard = region.get(&path).await.expect(200);
            let (labels, annotations) = (&shard["metadata"]["labels"], &shard["metadata"]["annotations"]);
            assert_eq!(json!([labels["survives"], labels["standby"], annotations["hanse.dev/sites"]]), expected);
            for forged in [json!({"labels": {"survives": "x"}}), json!({"annotations": {"hanse.dev/sites": "x"}})] {
                region.merge(&path, &json!({"metadata": forged})).await.expect(403);
            }
        }
        let before = all[0].home_revision();
        settle(&all).await;
        assert_eq!(all[0].home_revision(), before, "what is as it should be is not written");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_selector_takes_a_workspace_to_a_region_that_survives_something_else() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    settle(&all).await;
    let refusal = placed(eu, json!({"survives": "region"})).await;
    assert!(refusal.contains("`hansed up --stretched world`") && refusal.contains("hansed join --site"), "{refusal}");
    assert!(placed(eu, json!({"standby": "true"})).await.contains("hansed up --standby"));

    stand(us, &["eu", "us", "ap"], 3);
    settle(&all).await;
    assert_eq!(placed(eu, json!({})).await, "eu");
    assert_eq!(placed(eu, json!({"survives": "region"})).await, "us");
    assert_eq!(placed(us, json!({"survives": "zone"})).await, "eu");
    assert!(placed(eu, json!({"survives": "region", "region": "eu"})).await.contains("with survives=region: us"));

    eu.merge(&format!("{ADMIN}/eu"), &json!({"metadata": {"annotations": {CORDON: "true"}}})).await.expect(200);
    assert!(placed(eu, json!({})).await.contains("eu is cordoned"));
    stand(us, &["us", "eu"], 1);
    settle(&all).await;
    assert!(placed(eu, json!({})).await.contains("eu is cordoned"));
    assert_eq!(placed(eu, json!({"standby": "true"})).await, "us");
    stand(us, &["us"], 1);
    settle(&all).await;
    assert_eq!(placed(eu, json!({})).await, "us");
}
