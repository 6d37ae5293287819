//! A copy holds only what another region can need, and one tenant's bulk delays nobody else.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{self, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, CONVERSIONS, SCHEMAS};
use hanse_api_publication::message::{PublicationRequest, ask};
use hanse_api_publication::mirror::PublicationMirror;
use hanse_base::id::{ClusterId, GroupId};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::memory::MemoryHome;
use hanse_store::object::Draft;
use hanse_store::txn::{Operation, Outcome};
use serde_json::{Value, json};

use crate::fixture::{Region, apply, synchronize};
use crate::tenants::{ACME, WORKSPACES, binding, follower, named, publish, role, tenants};

/// The regions, and the ids of `acme`, `big` and a child of `big`, which are all in `eu`.
async fn world() -> (Vec<Region>, [ClusterId; 3]) {
    let all = tenants().await;
    all[0].post(WORKSPACES, &named("big")).await.expect(201);
    all[0].post(&format!("/clusters/root:big{WORKSPACES}"), &named("part")).await.expect(201);
    synchronize(&all);
    let ids =
        [all[0].id(ACME).await, all[0].id("/clusters/root:big").await, all[0].id("/clusters/root:big:part").await];
    (all, ids.map(|id| ClusterId::new(&id).unwrap()))
}

/// Stores an object under each name, past the API.
pub(super) fn put(
    home: &MemoryHome,
    cluster: &ClusterId,
    resource: &str,
    names: impl IntoIterator<Item = impl ToString>,
    object: &Value,
) {
    let draft = Draft::of(object).unwrap();
    let keys = names.into_iter().map(|name| Key::new(resource, cluster, "", &name.to_string()).unwrap());
    let outcome = apply(home, keys.map(|key| Operation::Put(key, draft.clone())).collect());
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

fn delete(home: &MemoryHome, cluster: &ClusterId, resource: &str, name: &str) {
    apply(home, vec![Operation::Delete(Key::new(resource, cluster, "", name).unwrap())]);
}

fn export(home: &MemoryHome, cluster: &ClusterId, name: &str, schemas: impl IntoIterator<Item = impl ToString>) {
    let resources: Value = schemas.into_iter().map(|schema| json!({"schema": schema.to_string()})).collect();
    put(home, cluster, excerpt::EXPORTS, [name], &json!({"metadata": {}, "spec": {"resources": resources}}));
}

fn sized(bytes: usize) -> Value {
    json!({"metadata": {}, "spec": "x".repeat(bytes)})
}

/// The names that the copy of `eu` has.
fn copied(home: &MemoryHome, cluster: &ClusterId, resource: &str) -> Vec<String> {
    let (state, scope) = (home.read_local(), copy::scope(&GroupId::new("eu").unwrap(), resource, Some(cluster)));
    state.list(&scope, None).map(|(key, _)| key.name().to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_schema_is_copied_while_an_export_names_it() {
    let (all, [acme, ..]) = world().await;
    let (eu, us) = (&all[0].home, &all[1].home);
    let expect = async |names: &[&str]| {
        publish(&all).await;
        for resource in [SCHEMAS, CONVERSIONS] {
            assert_eq!(copied(us, &acme, resource), names);
        }
    };
    for resource in [SCHEMAS, CONVERSIONS] {
        put(eu, &acme, resource, ["a", "b"], &sized(1));
    }
    expect(&[]).await;
    export(eu, &acme, "one", ["a"]);
    export(eu, &acme, "two", ["a"]);
    expect(&["a"]).await;
    export(eu, &acme, "one", ["b"]);
    expect(&["a", "b"]).await;
    delete(eu, &acme, excerpt::EXPORTS, "two");
    expect(&["b"]).await;
}

#[tokio::test(start_paused = true)]
async fn roles_and_bindings_are_copied_as_far_as_they_count_elsewhere() {
    let (all, [acme, ..]) = world().await;
    let (eu, us) = (&all[0].home, &all[1].home);
    apply(us, vec![Operation::RaiseFormat { to: format::NEWEST, roster: 0 }]);
    put(eu, &acme, CLUSTER_ROLES, ["local", "view"], &role("r", "get", "", "secrets"));
    put(eu, &acme, CLUSTER_ROLES, ["tenancy"], &role("r", "get", "tenancy.kcp.io", "workspaces"));
    put(eu, &acme, CLUSTER_ROLE_BINDINGS, ["empty"], &json!({"metadata": {}, "roleRef": {"name": "view"}}));
    publish(&all).await;
    assert_eq!(copied(us, &acme, CLUSTER_ROLES), ["tenancy", "view"]);
    assert!(!copied(us, &acme, CLUSTER_ROLE_BINDINGS).contains(&"empty".to_owned()));
    let key = copy::key(eu.group(), CLUSTER_ROLE_BINDINGS, &acme, "cluster-admin-alice").unwrap();
    let short: Value = serde_json::from_slice(&us.read_local().get(&key).unwrap().bytes()).unwrap();
    assert_eq!(short["roleRef"], json!({"name": "cluster-admin"}));
    assert_eq!(short["subjects"], json!([{"kind": "User", "name": "alice"}]));

    export(eu, &acme, "one", ["a"]);
    publish(&all).await;
    assert_eq!(copied(us, &acme, CLUSTER_ROLES), ["local", "tenancy", "view"]);
    delete(eu, &acme, excerpt::EXPORTS, "one");
    publish(&all).await;
    assert_eq!(copied(us, &acme, CLUSTER_ROLES), ["tenancy", "view"]);
}

#[tokio::test(start_paused = true)]
async fn one_more_export_sends_itself_and_its_schema() {
    let (all, [acme, ..]) = world().await;
    let eu = &all[0].home;
    put(eu, &acme, CLUSTER_ROLES, 0..50, &role("r", "get", "", "secrets"));
    put(eu, &acme, SCHEMAS, ["a", "b"], &sized(1));
    export(eu, &acme, "one", ["a"]);
    let after = eu.read_local().revision();
    export(eu, &acme, "two", ["b"]);
    let question = PublicationRequest::Changes { after, wait_ms: 1, small_bytes: None, seen: None, rest: None };
    let page = ask(&*all[1].link, eu.group(), &question).await.unwrap();
    let sent: Vec<&str> = page.items.iter().map(|item| item.resource.as_str()).collect();
    assert_eq!(sent, [SCHEMAS, excerpt::EXPORTS]);
}

#[tokio::test(start_paused = true)]
async fn a_revocation_and_an_export_pass_the_bulk_of_a_subtree_in_one_page() {
    let (all, [acme, big, part]) = world().await;
    let (eu, us, mut follower) = (&all[0].home, &all[1].home, follower(&all[1], &all[0]));
    follower.step(Duration::ZERO).await.unwrap();
    let confirmed = || copy::confirmed_ms(&us.read_local(), eu.group());
    let before = confirmed();
    all[1].clock.0.fetch_add(1_000, Relaxed);
    put(eu, &big, CLUSTER_ROLE_BINDINGS, 0..2_000, &binding("joe", "view"));
    // Alone, this would fit ahead, and leave no room.
    put(eu, &part, SCHEMAS, ["a"], &sized(1_000_000));
    export(eu, &part, "one", ["a"]);
    put(eu, &acme, SCHEMAS, ["a"], &sized(100_000));
    export(eu, &acme, "one", ["a"]);
    delete(eu, &acme, CLUSTER_ROLE_BINDINGS, "cluster-admin-alice");

    follower.step(Duration::ZERO).await.unwrap();
    assert!(!copied(us, &acme, CLUSTER_ROLE_BINDINGS).contains(&"cluster-admin-alice".to_owned()));
    assert_eq!([SCHEMAS, excerpt::EXPORTS].map(|resource| copied(us, &acme, resource).len()), [1, 1]);
    assert!(copied(us, &part, SCHEMAS).is_empty() && copied(us, &big, CLUSTER_ROLE_BINDINGS).len() < 2_000);
    assert_eq!(confirmed(), before);
    for _ in 0..4 {
        follower.step(Duration::ZERO).await.unwrap();
    }
    assert!(copied(us, &part, SCHEMAS) == ["a"] && copied(us, &big, CLUSTER_ROLE_BINDINGS).len() >= 2_000);
    assert!(confirmed() > before);
}

#[tokio::test(start_paused = true)]
async fn an_export_that_is_larger_than_a_page_follows_its_schemas_without_a_list() {
    let (all, [_, big, _]) = world().await;
    let (eu, us, mut follower) = (&all[0].home, &all[1].home, follower(&all[1], &all[0]));
    put(eu, &big, SCHEMAS, 0..3, &sized(1_100_000));
    follower.step(Duration::ZERO).await.unwrap();
    export(eu, &big, "one", 0..3);
    for counts in [[2, 0], [3, 1]] {
        follower.step(Duration::ZERO).await.unwrap();
        assert_eq!([SCHEMAS, excerpt::EXPORTS].map(|resource| copied(us, &big, resource).len()), counts);
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_takes_small_tenants_and_their_changes_before_the_bulk() {
    let (all, [acme, big, _]) = world().await;
    put(&all[0].home, &big, SCHEMAS, 0..4, &sized(1_100_000));
    export(&all[0].home, &big, "one", 0..4);
    let passed = Arc::new(AtomicBool::new(false));
    let (eu, has_passed, is_first) = (Arc::clone(&all[0].home), Arc::clone(&passed), AtomicBool::new(true));
    *all[1].gate.afterwards.lock().unwrap() = Some(Box::new(move |us: &MemoryHome| {
        // The list has gone past the exports.
        if is_first.swap(false, Relaxed) {
            export(&eu, &acme, "late", ["a"]);
        }
        let has_small =
            [excerpt::EXPORTS, CLUSTER_ROLE_BINDINGS].iter().all(|kind| !copied(us, &acme, kind).is_empty());
        has_passed.fetch_or(has_small && copied(us, &big, SCHEMAS).len() < 4, Relaxed);
    }));
    follower(&all[1], &all[0]).step(Duration::ZERO).await.unwrap();
    assert!(passed.load(Relaxed));
    assert_eq!(all[1].home.read_local().count(&copy::scope(all[0].home.group(), SCHEMAS, None)), 4);
}

#[tokio::test(start_paused = true)]
async fn a_large_full_copy_takes_deletions_at_once_and_pauses_between_lists() {
    let (all, [_, big, _]) = world().await;
    let (eu, us) = (&all[0].home, &all[1].home);
    let limits = WorkspaceLimits { copy_bytes_max: 100_000, ..WorkspaceLimits::default() };
    let mut follower = PublicationMirror::new(all[1].link.clone(), all[1].clock.clone(), eu.group().clone(), limits);
    let has_first = || copied(us, &big, CLUSTER_ROLE_BINDINGS).contains(&"0".to_owned());
    put(eu, &big, CLUSTER_ROLE_BINDINGS, 0..2_000, &binding("joe", "view"));
    follower.step(Duration::ZERO).await.unwrap();
    assert!(has_first());

    let keys = (0..2_000).map(|name: u32| Key::new(CLUSTER_ROLE_BINDINGS, &big, "", &name.to_string()).unwrap());
    apply(eu, keys.map(Operation::Delete).collect());
    for _ in 0..4 {
        follower.step(Duration::ZERO).await.unwrap();
        assert!(!has_first());
    }
    assert!(copy::left_out(&us.read_local(), eu.group()) > 0, "only a list removes a marker of many objects");
    tokio::time::advance(Duration::from_secs(10)).await;
    follower.step(Duration::ZERO).await.unwrap();
    assert_eq!(copy::left_out(&us.read_local(), eu.group()), 0);
}

#[tokio::test(start_paused = true)]
async fn a_list_has_the_service_accounts_of_providers_only() {
    let (all, [acme, big, _]) = world().await;
    let eu = &all[0].home;
    put(eu, &acme, excerpt::SERVICE_ACCOUNTS, ["of-provider"], &sized(1));
    put(eu, &big, excerpt::SERVICE_ACCOUNTS, ["of-consumer"], &sized(1));
    export(eu, &acme, "one", ["a"]);
    let question = PublicationRequest::List { after: None, small_bytes: None, before_rank: None };
    let page = ask(&*all[1].link, eu.group(), &question).await.unwrap();
    let has = |name: &str| page.items.iter().any(|item| item.name == name);
    assert!(has("of-provider") && !has("of-consumer"));
}
