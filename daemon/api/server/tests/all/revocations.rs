//! An ended token stays ended, and one command ends all that a name holds.

use std::sync::atomic::Ordering::Relaxed;

use hanse_api_revocation::backup_filter::{BackupFilter, Taken};
use hanse_api_revocation::everywhere::Holdings;
use hanse_api_server::api::people::{Command, Entry};
use hanse_base::id::ClusterId;
use hanse_runner::reconciler::Reconciler;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::published::CLUSTER_ROLE_BINDINGS;
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, synchronize};
use crate::lineages::{backup, compare, restore};
use crate::people::{DAY_MS, OPEN, PATH, add, remove, user, world};
use crate::relocation::MOUNT_API;
use crate::tenants::{GLOBEX, RBAC, WORKSPACES, binding, named, publish};

async fn rotate(region: &Region, name: &str, secret: u8) -> Result<String, String> {
    let (object, token) = user(name, secret);
    let token_hash = object["spec"]["tokenHash"].as_str().unwrap().to_owned();
    let command = Command::Rotate { name: name.to_owned(), token_hash, expires: None };
    region.api.people(Entry::User, command).await.map(|_| token)
}

fn lines(ended: &Holdings) -> Vec<String> {
    ended.holdings.iter().map(|holding| format!("{} {}", holding.workspace, holding.object)).collect()
}

#[tokio::test]
async fn a_backup_that_an_absent_region_takes_after_a_revocation_keeps_only_later_grants() {
    let all = world().await;
    let (eu, path) = (&all[0], format!("{RBAC}/clusterrolebindings"));
    let before = eu.post(&path, &binding("alice", "edit")).await.expect(201);
    eu.clock.0.fetch_add(5_000, Relaxed);
    eu.api.revoke_all("alice").await.unwrap();
    let after = eu.post(&path, &binding("alice", "view")).await.expect(201);

    let state = eu.home.read_local();
    let taken = Taken { group: "eu", revision: state.revision(), time_ms: eu.clock.0.load(Relaxed) + 5_000 };
    let filter = BackupFilter::new(&state, &[], taken);
    let key = Key::new(CLUSTER_ROLE_BINDINGS, &ClusterId::new("root").unwrap(), "", "any").unwrap();
    let subjects = |saved: Value| {
        let stored: Value = serde_json::from_slice(&filter.apply(&key, saved.to_string().as_bytes()).unwrap()).unwrap();
        stored["subjects"].as_array().unwrap().len()
    };
    assert_eq!([before, after].map(subjects), [0, 1]);
}

#[tokio::test]
async fn no_old_manifest_brings_the_invitation_or_the_key_of_an_agent_back() {
    let all = world().await;
    let (us, agents) = (&all[1], format!("{GLOBEX}{MOUNT_API}/clusteragents"));
    let path = format!("{agents}/bastion");
    let invitation = |digit: &str| json!({"tokenHash": digit.repeat(64), "tokenExpires": "2099-01-01T00:00:00Z"});
    let mut agent = json!({"metadata": {"name": "bastion"}, "spec": invitation("a")});
    (agent["spec"]["owner"], agent["spec"]["regions"]) = ("alice".into(), json!(["us"]));
    let stored = us.post(&agents, &agent).await.expect(201);
    let mut manifest = json!({
        "metadata": {"name": "bastion", "annotations": stored["metadata"]["annotations"]}, "spec": stored["spec"],
    });
    us.merge(&path, &manifest).await.expect(200);

    us.merge(&path, &json!({"spec": invitation("b")})).await.expect(200);
    assert!(us.merge(&path, &manifest).await.failure(422).contains("this invitation was ended"));
    us.delete(&path).await.expect(200);
    assert!(us.post(&agents, &manifest).await.failure(422).contains("this invitation was ended"));

    manifest["spec"] = json!({"owner": "alice", "regions": ["us"]});
    us.post(&agents, &manifest).await.expect(201);
    let joined = json!({"status": {"keyHash": "c".repeat(64)}});
    assert!(us.merge(&format!("{path}/status"), &joined).await.failure(422).contains("only an agent that joins"));
}

#[tokio::test]
async fn no_old_manifest_brings_an_ended_token_back() {
    let all = world().await;
    let eu = &all[0];
    for (name, secret) in [("rita", 1), ("dora", 2), ("rolf", 3)] {
        add(eu, name, secret).await;
    }
    remove(&all[1], Entry::User, "rita").await;
    eu.delete(&format!("{PATH}/dora")).await.expect(200);
    rotate(eu, "rolf", 4).await.unwrap();
    eu.delete(&format!("{PATH}/rolf")).await.expect(200);

    for (name, secret) in [("rita", 1), ("dora", 2), ("rolf", 3), ("rolf", 4)] {
        let (manifest, token) = user(name, secret);
        assert!(eu.post(PATH, &manifest).await.failure(422).contains("this token was ended"), "{name}");
        eu.get_by(&token, OPEN).await.expect(401);
    }
}

#[tokio::test]
async fn a_manifest_needs_no_hash_and_leaves_a_rotated_token_alone() {
    let all = world().await;
    let manifest = json!({"metadata": {"name": "carol"}, "spec": {"groups": ["dev"]}});
    all[0].post(PATH, &manifest).await.expect(201);
    let (first, second) = (rotate(&all[0], "carol", 1).await.unwrap(), rotate(&all[0], "carol", 2).await.unwrap());

    let mut replacement = all[0].get(&format!("{PATH}/carol")).await.expect(200);
    replacement["spec"] = manifest["spec"].clone();
    all[0].put(&format!("{PATH}/carol"), &replacement).await.expect(200);
    for region in &all {
        region.get_by(&first, OPEN).await.expect(401);
        region.get_by(&second, &format!("{GLOBEX}{MAPS}")).await.expect(200);
    }
    assert!(rotate(&all[0], "carol", 1).await.unwrap_err().contains("was ended"));
    assert!(rotate(&all[0], "nobody", 1).await.unwrap_err().starts_with("there is no user"));
}

#[tokio::test]
async fn a_token_of_the_file_is_rotated_in_all_regions_for_good() {
    let all = world().await;
    let [eu, us, _] = &all[..] else { unreachable!() };
    let saved = backup(eu);
    let refused = eu.api.people(Entry::User, Command::Add(user("alice", 1).0)).await.unwrap_err();
    assert!(refused.contains("hanse user rotate alice"), "{refused}");
    assert!(eu.api.people(Entry::User, Command::Add(user("oidc", 1).0)).await.unwrap_err().contains("another name"));

    let token = rotate(eu, "alice", 1).await.unwrap();
    publish(&all).await;
    eu.link.cut.store(true, Relaxed);
    us.clock.0.fetch_add(2 * DAY_MS, Relaxed);
    for region in &all {
        region.get_by("alice", OPEN).await.expect(401);
        region.get_by(&token, OPEN).await.expect(200);
    }

    eu.link.cut.store(false, Relaxed);
    restore(eu, &saved);
    compare(eu, us).await;
    eu.get_by("alice", OPEN).await.expect(401);
}

#[tokio::test]
async fn revoking_a_name_ends_its_grants_in_every_region_and_closes_its_home() {
    let all = world().await;
    let [eu, us, _] = &all[..] else { unreachable!() };
    let home = async || {
        eu.get_by("alice", &format!("/clusters/root{WORKSPACES}/~")).await.expect(200)["spec"]["cluster"].take()
    };
    let first = home().await.as_str().unwrap().to_owned();
    us.grant(GLOBEX, "alice", "cluster-admin").await;
    us.by("alice", &format!("POST {GLOBEX}{WORKSPACES}"), &named("own")).await.expect(201);
    let mut shared = binding("alice", "edit");
    shared["subjects"].as_array_mut().unwrap().push(json!({"kind": "Group", "name": "alice"}));
    let bindings = format!("{GLOBEX}{RBAC}/namespaces/default/rolebindings");
    us.post(&bindings, &shared).await.expect(201);
    synchronize(&all);

    let ended = all[2].api.revoke_all("alice").await.unwrap();
    let expected = [
        "root:globex ClusterRoleBinding cluster-admin-alice".to_owned(),
        "root:globex RoleBinding default/edit-alice".to_owned(),
        "root:globex:own ClusterRoleBinding workspace-admin".to_owned(),
        format!("root:homes:{first} ClusterRoleBinding workspace-admin"),
        format!("root:homes:{first} LogicalCluster cluster"),
    ];
    let mut ended = lines(&ended);
    ended.sort();
    assert_eq!(ended, expected);
    let left = us.get(&format!("{bindings}/edit-alice")).await.expect(200)["subjects"].take();
    assert_eq!((left.as_array().unwrap().len(), &left[0]["kind"]), (1, &Value::from("Group")));

    for cluster in ["root:globex", "root:globex:own", &first] {
        eu.get_by("alice", &format!("/clusters/{cluster}{MAPS}")).await.expect(403);
    }
    assert!(eu.get(&format!("/clusters/{first}{MAPS}")).await.failure(403).contains("inactive"));
    assert_eq!(home().await, format!("{first}-2"));
    eu.get_by("alice", &format!("/clusters/user:alice{MAPS}")).await.expect(200);
}

#[tokio::test]
async fn a_region_that_was_away_ends_the_old_grants_and_keeps_later_ones() {
    let all = world().await;
    let us = &all[1];
    us.grant(GLOBEX, "alice", "cluster-admin").await;
    us.link.cut.store(true, Relaxed);
    let ended = all[0].api.revoke_all("alice").await.unwrap();
    assert!(matches!(&ended.incomplete[..], [away] if away.region.as_str() == "us" && away.follows));

    us.clock.0.fetch_add(5_000, Relaxed);
    us.grant(GLOBEX, "alice", "view").await;
    us.link.cut.store(false, Relaxed);
    publish(&all).await;
    us.api.revoked_name_keeper().reconcile().await.map(drop).unwrap();
    let bindings = format!("{GLOBEX}{RBAC}/clusterrolebindings");
    us.get(&format!("{bindings}/cluster-admin-alice")).await.expect(404);
    us.get(&format!("{bindings}/view-alice")).await.expect(200);
}

#[tokio::test]
async fn a_removal_and_an_addition_name_every_workspace_with_a_grant() {
    let all = world().await;
    add(&all[0], "carol", 1).await;
    for number in 0..12 {
        all[1].post(WORKSPACES, &named(&format!("w{number}"))).await.expect(201);
        all[1].grant(&format!("/clusters/root:w{number}"), "carol", "view").await;
    }
    synchronize(&all);
    publish(&all).await;
    assert_eq!(remove(&all[0], Entry::User, "carol").await["granted"].as_array().unwrap().len(), 12);

    all[1].link.cut.store(true, Relaxed);
    let added = all[0].api.people(Entry::User, Command::Add(user("carol", 2).0)).await.unwrap();
    assert_eq!((added["granted"].as_array().unwrap().len(), &added["incomplete"][0]["region"]), (12, &json!("us")));
}
