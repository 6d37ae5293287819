//! A region that continues from an older state takes away again what the other regions know to be taken away.

mod aggregation;

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_api_revocation::backup_filter::{BackupFilter, Taken};
use hanse_api_revocation::review::{Item, Review};
use hanse_api_server::api::people::{Command, Entry};
use hanse_base::id::{DaemonId, GroupId, Revision};
use hanse_runner::reconciler::Reconciler;
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::published::SERVICE_ACCOUNTS;
use hanse_store::restored::Learned;
use hanse_store::roster::{Member, MemberRole};
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use crate::exports::{BINDINGS, binding_of, claim, decided, offered};
use crate::fixture::{MAPS, Region};
use crate::people::{OPEN, PATH, add, commit, remove, world};
use crate::relocation::{drive, exchange, offer};
use crate::tenants::{ACCESS, GLOBEX, RBAC, WORKSPACES, binding, follower, named, publish, role};

const ROOT: &str = "/clusters/root";
const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

/// Writes the journals, and brings all publications to all regions.
pub(crate) async fn spread(all: &[Region]) {
    for region in all {
        region.api.journal_keeper().reconcile().await.map(drop).unwrap();
    }
    publish(all).await;
}

pub(crate) fn backup(region: &Region) -> State {
    State::clone(&region.home.read_local())
}

/// Begins a new lineage from a backup, a minute later.
pub(crate) fn restore(region: &Region, backup: &State) {
    let (peers, api) = ("127.0.0.1:1".parse().unwrap(), "https://new.example".to_owned());
    let member =
        Member { daemon: DaemonId(9), name: "new".to_owned(), role: MemberRole::Voter, drained: false, peers, api };
    let mut state = backup.clone();
    state.revive(region.clock.0.fetch_add(60_000, Relaxed) + 60_000, Revision(0), member);
    region.home.load(&state);
    region.clock.0.fetch_add(2_000, Relaxed);
}

pub(crate) async fn compare(region: &Region, witness: &Region) {
    region.api.compare_with(witness.home.group()).await.unwrap();
    let group = witness.home.group().clone();
    commit(region, Operation::Learn(Learned { group, rows: Vec::new(), seen: Vec::new(), whole: true }));
}

async fn compare_with_all(all: &[Region], restored: usize) {
    for witness in all.iter().filter(|witness| witness.home.group() != all[restored].home.group()) {
        compare(&all[restored], witness).await;
    }
}

fn texts(items: &[Item]) -> Vec<&str> {
    items.iter().map(|item| item.text.as_str()).collect()
}

async fn review(region: &Region) -> Review {
    region.api.review(false).await.unwrap()
}

async fn status(region: &Region, token: &str, path: &str) -> u16 {
    region.get_by(token, &format!("{GLOBEX}{path}")).await.status
}

fn subjects(names: &[&str]) -> Value {
    json!({"subjects": Vec::from_iter(names.iter().map(|name| json!({"kind": "User", "name": name})))})
}

#[tokio::test]
async fn revoked_grants_stay_revoked_and_no_copy_gives_one() {
    let all = world().await;
    let (us, bindings) = (&all[1], format!("{GLOBEX}{RBAC}/clusterrolebindings"));
    us.grant(GLOBEX, "alice", "cluster-admin").await;
    us.grant(GLOBEX, "bob", "cluster-admin").await;
    spread(&all).await;
    let saved = backup(us);
    us.delete(&format!("{bindings}/cluster-admin-alice")).await.expect(200);
    us.merge(&format!("{bindings}/cluster-admin-bob"), &subjects(&["bob", "alice"])).await.expect(200);
    spread(&all).await;

    // A second restore of the same backup finds the revocation again, and gets nothing from the copy either.
    for _ in 0..2 {
        restore(us, &saved);
        assert!(follower(&all[0], us).step(Duration::ZERO).await.is_err(), "the copy must stay until it is read");
        compare_with_all(&all, 1).await;
        assert_eq!([status(us, "alice", MAPS).await, status(us, "bob", MAPS).await], [403, 200]);
        let found = review(us).await;
        let expected = "ClusterRoleBinding cluster-admin-alice stopped giving the role cluster-admin to alice";
        assert_eq!((texts(&found.repeated), texts(&found.undecided)), (vec![expected], vec![]));
        spread(&all).await;
    }
    assert_eq!(us.api.review(true).await.unwrap().repeated[0].workspace.as_deref(), Some("root:globex"));
    assert!(review(us).await.is_empty());
}

#[tokio::test]
async fn revocations_in_objects_that_no_region_copies_hold_by_the_journal() {
    let all = world().await;
    let (us, in_default) = (&all[1], format!("{GLOBEX}{RBAC}/namespaces/default"));
    for user in ["alice", "bob"] {
        us.grant(GLOBEX, user, ACCESS).await;
    }
    us.post(&format!("{in_default}/rolebindings"), &binding("alice", "edit")).await.expect(201);
    us.grant_role(GLOBEX, "bob", &role("reader", "*", "", "secrets configmaps")).await;
    let token = us.account_token(GLOBEX).await;
    let saved = backup(us);

    us.delete(&format!("{in_default}/rolebindings/edit-alice")).await.expect(200);
    us.merge(&format!("{GLOBEX}{RBAC}/clusterroles/reader"), &role("reader", "list", "", "configmaps pods"))
        .await
        .expect(200);
    us.delete(&format!("{GLOBEX}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
    spread(&all).await;
    restore(us, &saved);
    assert_eq!([status(us, "alice", MAPS).await, status(us, &token, "/api").await], [200, 200]);

    compare_with_all(&all, 1).await;
    assert_eq!([status(us, "alice", MAPS).await, status(us, &token, "/api").await], [403, 401]);
    assert_eq!([status(us, "bob", MAPS).await, status(us, "bob", SECRETS).await], [200, 403]);
    let rules = us.get(&format!("{GLOBEX}{RBAC}/clusterroles/reader")).await.expect(200)["rules"].take();
    assert_eq!(rules, json!([{"verbs": ["list"], "apiGroups": [""], "resources": ["configmaps"]}]));
}

/// What comes back of some objects of globex from `saved` when a region restores the workspace under its own id, and what
/// the command prints.
fn restored<const N: usize>(
    region: &Region,
    saved: &State,
    (resource, namespace): (&str, &str),
    names: [&str; N],
) -> ([Option<Value>; N], Vec<String>) {
    let groups = ["eu", "us", "ap"].map(|name| GroupId::new(name).unwrap());
    let taken = Taken { group: saved.group().as_str(), revision: saved.revision(), time_ms: 0 };
    let mut filter = BackupFilter::new(&region.home.read_local(), &groups, taken);
    let id = saved.resolve("root:globex").unwrap();
    let keys = names.map(|name| Key::new(resource, &id, namespace, name).unwrap());
    let objects = keys.map(|key| (saved.get(&key).unwrap().bytes(), key));
    for (bytes, key) in &objects {
        filter.note(key, bytes);
    }
    filter.keep(&[id].into());
    let stored = objects.map(|(bytes, key)| Some(serde_json::from_slice(&filter.apply(&key, &bytes)?).unwrap()));
    (stored, filter.notes(|_| "globex".to_owned()))
}

/// As [`restored`], whether each service account comes back.
fn restored_accounts<const N: usize>(region: &Region, saved: &State, names: [&str; N]) -> ([bool; N], Vec<String>) {
    let (accounts, notes) = restored(region, saved, (SERVICE_ACCOUNTS, "default"), names);
    (accounts.map(|account| account.is_some()), notes)
}

/// Backs up the region of globex with two accounts. Then deletes the one named `revoked`, which no journal has recorded yet.
async fn revoke_after_backup(all: &[Region], other: &str) -> State {
    let us = &all[1];
    for name in ["revoked", other] {
        us.post(&format!("{GLOBEX}{ACCOUNTS}"), &named(name)).await.expect(201);
    }
    spread(all).await;
    let saved = backup(us);
    us.delete(&format!("{GLOBEX}{ACCOUNTS}/revoked")).await.expect(200);
    saved
}

#[tokio::test]
async fn a_revocation_holds_although_the_deletion_of_its_workspace_begins_before_it_is_recorded() {
    let all = world().await;
    let us = &all[1];
    let saved = revoke_after_backup(&all, "swept").await;

    us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
    let id = saved.resolve("root:globex").unwrap();
    commit(us, Operation::Delete(Key::new(SERVICE_ACCOUNTS, &id, "default", "swept").unwrap()));
    spread(&all).await;
    let line = "in globex, ServiceAccount default/revoked was deleted; that stays so";
    assert_eq!(restored_accounts(&all[0], &saved, ["revoked", "swept"]), ([false, true], vec![line.to_owned()]));

    restore(us, &saved);
    compare_with_all(&all, 1).await;
    let exists = |name| us.home.read_local().get(&Key::new(SERVICE_ACCOUNTS, &id, "default", name).unwrap()).is_some();
    assert_eq!(["revoked", "swept"].map(exists), [false, true]);
}

#[tokio::test]
async fn the_deletion_of_a_namespace_ends_its_accounts_before_any_of_them_is_deleted() {
    for is_recorded_first in [true, false] {
        let all = world().await;
        let (us, team) = (&all[1], format!("{GLOBEX}/api/v1/namespaces/team"));
        us.post(&format!("{GLOBEX}/api/v1/namespaces"), &named("team")).await.expect(201);
        us.post(&format!("{team}/serviceaccounts"), &named("ci")).await.expect(201);
        spread(&all).await;
        let saved = backup(us);
        let key = Key::new(SERVICE_ACCOUNTS, &saved.resolve("root:globex").unwrap(), "team", "ci").unwrap();

        us.delete(&team).await.expect(200);
        if is_recorded_first {
            spread(&all).await;
        }
        us.delete(&format!("{WORKSPACES}/globex")).await.expect(200);
        commit(us, Operation::Delete(key.clone()));
        spread(&all).await;
        restore(us, &saved);
        compare_with_all(&all, 1).await;
        assert!(us.home.read_local().get(&key).is_none(), "{is_recorded_first}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_revocation_holds_although_its_workspace_moves_before_it_is_recorded() {
    let all = world().await;
    let saved = revoke_after_backup(&all, "moved").await;

    offer(&all, saved.resolve("root:globex").unwrap().as_str(), (1, 0));
    assert_eq!(drive(&all, async || exchange(&all).await).await, None);
    spread(&all).await;
    assert_eq!(restored_accounts(&all[0], &saved, ["revoked", "moved"]).0, [false, true]);
}

#[tokio::test]
async fn a_secret_comes_back_without_the_tokens_that_were_bound_to_it() {
    let all = world().await;
    let (us, secrets) = (&all[1], format!("{GLOBEX}{SECRETS}"));
    us.account_token(GLOBEX).await;
    let mut uids = Vec::new();
    for name in ["anchor", "plain"] {
        let secret = json!({"metadata": {"name": name}, "data": {"key": "dmFsdWU="}});
        uids.push(us.post(&secrets, &secret).await.expect(201)["metadata"]["uid"].take());
    }
    spread(&all).await;
    let saved = backup(us);
    let bound_token = async || {
        let request = json!({"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": "anchor"}}});
        let path = format!("{GLOBEX}/api/v1/namespaces/default/serviceaccounts/default/token");
        us.post(&path, &request).await.expect(201)["status"]["token"].as_str().unwrap().to_owned()
    };

    // The second round ends a token that is bound to the uid which the first restore has given.
    let mut tokens = Vec::new();
    for _ in 0..2 {
        tokens.push(bound_token().await);
        assert_eq!(status(us, tokens.last().unwrap(), "/api").await, 200);
        for name in ["anchor", "plain"] {
            us.delete(&format!("{secrets}/{name}")).await.expect(200);
        }
        spread(&all).await;
        restore(us, &saved);
        compare_with_all(&all, 1).await;
        spread(&all).await;
        for token in &tokens {
            assert_eq!(status(us, token, "/api").await, 401);
        }
        assert_eq!(us.get(&format!("{secrets}/anchor")).await.expect(200)["data"]["key"], "dmFsdWU=");
        assert_eq!(us.get(&format!("{secrets}/plain")).await.expect(200)["metadata"]["uid"], uids[1]);
        let found = review(us).await;
        assert_eq!((found.repeated.len(), texts(&found.undecided)), (1, vec![]));
    }
}

#[tokio::test]
async fn a_role_that_has_shadowed_a_wider_shared_one_is_back() {
    let all = world().await;
    let us = &all[1];
    let shared = role("shared", "list", "", "secrets configmaps");
    us.post(&format!("/clusters/system:admin{RBAC}/clusterroles"), &shared).await.expect(201);
    us.grant(GLOBEX, "bob", ACCESS).await;
    us.grant(GLOBEX, "bob", "shared").await;
    let saved = backup(us);
    us.post(&format!("{GLOBEX}{RBAC}/clusterroles"), &role("shared", "list", "", "configmaps")).await.expect(201);
    spread(&all).await;

    restore(us, &saved);
    assert_eq!(status(us, "bob", SECRETS).await, 200);
    compare_with_all(&all, 1).await;
    assert_eq!([status(us, "bob", MAPS).await, status(us, "bob", SECRETS).await], [200, 403]);
}

#[tokio::test]
async fn an_issuer_that_a_type_has_lost_and_a_token_that_was_marked_invalid_stay_out() {
    let all = world().await;
    let (us, types) = (&all[1], format!("{GLOBEX}/apis/tenancy.kcp.io/v1alpha1/workspacetypes"));
    let issuers = |names: &[&str]| {
        let named = Value::from_iter(names.iter().map(|name| json!({"name": name})));
        json!({"metadata": {"name": "sso"}, "spec": {"authenticationConfigurations": named}})
    };
    us.post(&types, &issuers(&["kept", "lost"])).await.expect(201);
    us.account_token(GLOBEX).await;
    let secret = json!({
        "metadata": {"name": "ci", "annotations": {"kubernetes.io/service-account.name": "default"}},
        "type": "kubernetes.io/service-account-token",
    });
    let encoded = us.post(&format!("{GLOBEX}{SECRETS}"), &secret).await.expect(201)["data"]["token"].take();
    let token = String::from_utf8(STANDARD.decode(encoded.as_str().unwrap()).unwrap()).unwrap();
    let saved = backup(us);

    us.merge(&format!("{types}/sso"), &issuers(&["kept", "new"])).await.expect(200);
    let invalid = json!({"metadata": {"labels": {"kubernetes.io/legacy-token-invalid-since": "2026-01-01"}}});
    us.merge(&format!("{GLOBEX}{SECRETS}/ci"), &invalid).await.expect(200);
    spread(&all).await;
    restore(us, &saved);
    assert_eq!(status(us, &token, "/api").await, 200);

    compare_with_all(&all, 1).await;
    assert_eq!(status(us, &token, "/api").await, 401);
    let left = us.get(&format!("{types}/sso")).await.expect(200)["spec"]["authenticationConfigurations"].take();
    assert_eq!(left, json!([{"name": "kept"}]));
}

#[tokio::test]
async fn a_rejected_claim_stays_rejected() {
    let all = offered(&json!([claim("secrets", "get list"), claim("configmaps", "get list")])).await;
    for region in &all {
        commit(region, Operation::RaiseFormat { to: format::NEWEST, roster: 0 });
    }
    let (us, path) = (&all[1], format!("{GLOBEX}{BINDINGS}/boats"));
    let mut bound = binding_of("boats");
    bound["spec"]["permissionClaims"] =
        json!([decided("secrets", "get list", "Accepted"), decided("configmaps", "get list", "Accepted")]);
    us.post(&format!("{GLOBEX}{BINDINGS}"), &bound).await.expect(201);
    let saved = backup(us);
    let claims = json!([decided("secrets", "get list", "Rejected"), decided("configmaps", "get", "Accepted")]);
    us.merge(&path, &json!({"spec": {"permissionClaims": claims}})).await.expect(200);
    spread(&all).await;

    restore(us, &saved);
    compare_with_all(&all, 1).await;
    us.reconcile().await;
    let applied = us.get(&path).await.expect(200)["status"]["appliedPermissionClaims"].take();
    assert_eq!((applied.as_array().unwrap().len(), &applied[0]["verbs"]), (1, &json!(["get"])), "{applied}");
}

#[tokio::test]
async fn an_inactive_workspace_required_groups_and_a_narrowed_default_stay() {
    let all = world().await;
    let (eu, us) = (&all[0], &all[1]);
    let saved = [backup(eu), backup(us)];
    us.annotate(GLOBEX, "authorization.kcp.io/required-groups", Some("staff")).await;
    us.annotate(GLOBEX, "core.kcp.io/inactive", Some("true")).await;
    let mut narrowed = binding("bob", "system:kcp:tenancy:reader");
    narrowed["metadata"]["name"] = "system:kcp:authenticated:tenancy:reader".into();
    eu.post(&format!("{RBAC}/clusterrolebindings"), &narrowed).await.expect(201);
    spread(&all).await;

    restore(eu, &saved[0]);
    restore(us, &saved[1]);
    eu.get_by("alice", &format!("{ROOT}{WORKSPACES}")).await.expect(200);
    compare_with_all(&all, 0).await;
    compare_with_all(&all, 1).await;
    eu.get_by("alice", &format!("{ROOT}{WORKSPACES}")).await.expect(403);
    assert!(us.get(&format!("{GLOBEX}{MAPS}")).await.failure(403).contains("inactive"));
    let description = us.annotate(GLOBEX, "core.kcp.io/inactive", None).await;
    assert_eq!(description["metadata"]["annotations"]["authorization.kcp.io/required-groups"], "staff");
}

#[tokio::test]
async fn an_older_copy_takes_nothing_and_a_late_one_undoes_no_later_grant() {
    let all = world().await;
    let ([eu, us, ap], bindings) = ([&all[0], &all[1], &all[2]], format!("{GLOBEX}{RBAC}/clusterrolebindings"));
    spread(&all).await;
    us.grant(GLOBEX, "alice", "cluster-admin").await;
    us.grant(GLOBEX, "bob", "cluster-admin").await;
    let saved = backup(us);
    for user in ["alice", "bob"] {
        us.delete(&format!("{bindings}/cluster-admin-{user}")).await.expect(200);
    }
    follower(ap, us).step(Duration::ZERO).await.unwrap();

    restore(us, &saved);
    compare(us, eu).await;
    assert_eq!([status(us, "alice", MAPS).await, status(us, "bob", MAPS).await], [200, 200]);
    assert_eq!(review(us).await.waiting, [ap.home.group().clone()]);
    assert!(ap.get_by("alice", &format!("{GLOBEX}{MAPS}")).await.failure(503).contains("first compares itself"));

    us.merge(&format!("{bindings}/cluster-admin-bob"), &subjects(&["bob", "carol"])).await.expect(200);
    compare(us, ap).await;
    assert_eq!([status(us, "alice", MAPS).await, status(us, "bob", MAPS).await], [403, 200]);
    assert!(texts(&review(us).await.undecided)[0].starts_with("ClusterRoleBinding cluster-admin-bob"));
}

#[tokio::test]
async fn a_copy_of_a_lineage_that_never_had_a_grant_decides_nothing_about_it() {
    let all = world().await;
    let us = &all[1];
    let older = backup(us);
    us.grant(GLOBEX, "alice", "cluster-admin").await;
    let newer = backup(us);
    for saved in [older, newer] {
        spread(&all).await;
        restore(us, &saved);
        compare_with_all(&all, 1).await;
    }
    assert_eq!(status(us, "alice", MAPS).await, 200);
    assert!(texts(&review(us).await.undecided)[0].starts_with("ClusterRoleBinding cluster-admin-alice"));
}

#[tokio::test]
async fn users_stay_demoted_and_removed_and_lost_ones_return_only_by_command() {
    let all = world().await;
    let eu = &all[0];
    let (demoted, removed) = (add(eu, "dana", 1).await, add(eu, "rita", 2).await);
    let saved = backup(eu);
    eu.merge(&format!("{PATH}/dana"), &json!({"spec": {"groups": ["guests"]}})).await.expect(200);
    remove(eu, Entry::User, "rita").await;
    let (lost, gone) = (add(eu, "lena", 3).await, add(eu, "gina", 4).await);
    spread(&all).await;
    eu.link.cut.store(true, Relaxed);
    remove(&all[1], Entry::User, "gina").await;
    eu.link.cut.store(false, Relaxed);

    restore(eu, &saved);
    compare_with_all(&all, 0).await;
    assert_eq!(eu.get(&format!("{PATH}/dana")).await.expect(200)["spec"]["groups"], json!([]));
    for (token, status) in [(&demoted, 200), (&removed, 401), (&lost, 401)] {
        eu.get_by(token, OPEN).await.expect(status);
    }
    let take_back = |is_dry_run| eu.api.people(Entry::User, Command::Restore { names: Vec::new(), is_dry_run });
    let listed = take_back(true).await.unwrap()["restored"].take();
    assert_eq!(
        listed,
        json!([{"kind": "user", "name": "lena", "groups": ["dev"], "url": null, "regions": ["ap", "us"]}])
    );
    eu.get_by(&lost, OPEN).await.expect(401);
    take_back(false).await.unwrap();
    eu.get_by(&lost, OPEN).await.expect(200);
    eu.get_by(&gone, OPEN).await.expect(401);
    assert!(review(eu).await.people.is_empty());
}

#[tokio::test]
async fn a_restored_copy_of_an_absent_root_gives_no_group_back() {
    let all = world().await;
    let [eu, us, ap] = &all[..] else { unreachable!() };
    let token = add(eu, "dana", 1).await;
    spread(&all).await;
    let saved = backup(us);
    eu.merge(&format!("{PATH}/dana"), &json!({"spec": {"groups": []}})).await.expect(200);
    spread(&all).await;

    eu.link.cut.store(true, Relaxed);
    restore(us, &saved);
    assert_eq!(status(us, &token, MAPS).await, 200);
    compare(us, ap).await;
    assert_eq!(status(us, &token, MAPS).await, 403);
}

#[tokio::test]
async fn one_tenants_churn_leaves_the_others_entries_in_the_journal() {
    let all = world().await;
    let (us, noisy) = (&all[1], "/clusters/root:noisy");
    us.post(WORKSPACES, &named("noisy")).await.expect(201);
    us.grant(GLOBEX, "alice", ACCESS).await;
    let bindings = format!("{GLOBEX}{RBAC}/namespaces/default/rolebindings");
    us.post(&bindings, &binding("alice", "edit")).await.expect(201);
    let saved = backup(us);

    us.delete(&format!("{bindings}/edit-alice")).await.expect(200);
    let roles = format!("{noisy}{RBAC}/namespaces/default/roles");
    for number in 0..200 {
        let (name, large) = (format!("r{number}"), "x".repeat(15_000));
        us.post(&roles, &role(&name, "get list", "", &large)).await.expect(201);
        us.merge(&format!("{roles}/{name}"), &role(&name, "get", "", &large)).await.expect(200);
    }
    spread(&all).await;
    let usage = us.home.read_local().usage(&hanse_store::record::cluster());
    assert!((1 << 20..2 << 20).contains(&usage.bytes), "{usage:?}");
    let doubt = "the journal of region us may lack revocations since the backup: repeat those not named here";
    assert_eq!(restored_accounts(us, &saved, []).1, [doubt]);

    restore(us, &saved);
    compare_with_all(&all, 1).await;
    assert_eq!(status(us, "alice", MAPS).await, 403);
    assert!(texts(&review(us).await.undecided)[0].starts_with("no other region had all revocations"));
}
