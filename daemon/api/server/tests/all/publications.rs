//! Authorization while the home is unreachable, and the published copies that it uses.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose};
use hanse_base::id::ClusterId;
use hanse_runner::reconciler::Reconciler;
use hanse_store::history::HistoryLimits;
use hanse_store::home::Home;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Draft;
use hanse_store::txn::Operation;
use proptest::prelude::{ProptestConfig, any, prop, proptest};
use serde_json::Value;

use crate::fixture::{MAPS, Region, apply, region, regions_with};
use crate::tenants::{ACME, RBAC, WORKSPACES, binding, follower, named, publish, tenants};

const BINDINGS: &str = "clusterrolebindings.rbac.authorization.k8s.io";

#[tokio::test]
async fn the_copy_decides_while_the_home_is_away_and_fails_closed_when_it_is_old() {
    let all = tenants().await;
    let (eu, us, create) = (&all[0], &all[1], format!("POST {ACME}{WORKSPACES}"));
    eu.link.cut.store(true, Relaxed);
    assert!(us.by("alice", &create, &named("a")).await.failure(503).contains("no copy"));
    eu.link.cut.store(false, Relaxed);
    eu.grant(ACME, "bob", "cluster-admin").await;
    publish(&all).await;
    eu.delete(&format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin-bob")).await.expect(200);
    us.by("bob", &create, &named("b")).await.expect(403);
    publish(&all).await;

    eu.link.cut.store(true, Relaxed);
    us.by("alice", &create, &named("a")).await.expect(201);
    us.get_by("alice", &format!("{ACME}:a{MAPS}")).await.expect(200);
    us.by("bob", &create, &named("b")).await.expect(403);
    us.get_by("alice", &format!("{ACME}{MAPS}")).await.expect(503);
    us.get_by("bob", &format!("{ACME}{MAPS}")).await.expect(403);

    us.clock.0.fetch_add(86_401_000, Relaxed);
    assert!(us.by("alice", &create, &named("c")).await.failure(503).contains("86401 s old, the limit is 86400 s"));
    us.by("admin", &create, &named("c")).await.expect(201);
    us.get_by("alice", &format!("{ACME}:a{MAPS}")).await.expect(200);

    eu.link.cut.store(false, Relaxed);
    publish(&all).await;
    eu.link.cut.store(true, Relaxed);
    us.by("alice", &create, &named("d")).await.expect(201);
    follower(us, eu).forget().await.unwrap();
    assert_eq!(us.home.read_local().usage(&ClusterId::new("system:published:eu").unwrap()).objects, 0);
}

/// The subjects of all bindings, by name.
fn subjects(region: &Region, resource: &str) -> BTreeMap<String, String> {
    let (state, scope) =
        (region.home.read_local(), Scope { resource: resource.to_owned(), cluster: None, namespace: None });
    let read = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap()["subjects"].to_string();
    state.list(&scope, None).map(|(key, object)| (key.name().to_owned(), read(&object.bytes()))).collect()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, rng_seed: prop::test_runner::RngSeed::Fixed(14), ..ProptestConfig::default() })]

    /// Bursts are longer than a page, and than the window.
    #[test]
    fn a_copy_becomes_what_is_published(bursts in prop::collection::vec((0..900_usize, 0..1_400_usize, any::<(bool, bool)>()), 2..6)) {
        runtime().block_on(async {
            let all = regions_with(&["eu", "us"], HistoryLimits { history_events_max: 1_200, ..HistoryLimits::default() }, None);
            let mut follower = follower(&all[1], &all[0]);
            for (round, (first, count, (puts, follows))) in bursts.into_iter().enumerate() {
                let draft = Draft::of(&binding(&format!("user-{round}"), "view")).unwrap();
                let keys = (first..first + count).map(|name| Key::new(BINDINGS, &ClusterId::new("root").unwrap(), "", &name.to_string()).unwrap());
                let operation = |key| if puts || round == 0 { Operation::Put(key, draft.clone()) } else { Operation::Delete(key) };
                apply(&all[0].home, keys.map(operation).collect());
                if follows {
                    follower.step(Duration::ZERO).await.unwrap();
                }
            }
            for _ in 0..8 {
                follower.step(Duration::from_secs(1)).await.unwrap();
            }
            assert_eq!(subjects(&all[1], &format!("published/{BINDINGS}")), subjects(&all[0], BINDINGS));
            all[1].home.read_local().check();
        });
    }
}

#[tokio::test]
async fn questions_of_version_1_are_answered_and_others_refused() {
    let region = region();
    let table = [
        (r#"{"cluster":{"cluster":"root","known":null}}"#, 200),
        (r#"{"list":{"after":["clusterroles.rbac.authorization.k8s.io","root","a"]}}"#, 200),
        (r#"{"changes":{"after":1,"wait_ms":0}}"#, 200),
        (r#"{"changes":{"after":18446744073709551615,"wait_ms":0}}"#, 410),
        (r#"{"list":{"after":["","root","\u0000"]}}"#, 400),
        (r#"{"cluster":{"cluster":"No Id"}}"#, 400),
        ("", 400),
    ];
    for (body, status) in table {
        let (method, target) = ("GET".to_owned(), "/publications/v1".to_owned());
        let forwarded = ForwardedRequest {
            method,
            target,
            headers: vec![],
            body: body.into(),
            credentials: ClientCredentials::Anonymous,
            purpose: Purpose::Plain,
        };
        assert_eq!(region.forwarded(forwarded).await.status, status, "{body}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_begins_compares_its_copy_though_the_cursor_fits() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    publish(&all).await;
    // As if `eu` had lost this binding with its disks.
    let copied = format!("published/{BINDINGS}");
    let (state, scope) = (us.home.read_local(), Scope { resource: copied.clone(), cluster: None, namespace: None });
    let (key, object) = state.list(&scope, None).next().unwrap();
    let lost = Key::new(&copied, &key.cluster(), key.namespace(), "lost").unwrap();
    apply(&us.home, vec![Operation::Put(lost.clone(), object.draft())]);
    publish(&all).await;
    assert!(us.home.read_local().get(&lost).is_some());
    follower(us, eu).reconcile().await.unwrap();
    assert!(us.home.read_local().get(&lost).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_follower_without_a_copy_lists_once() {
    let all = tenants().await;
    let requests = || all[1].link.forwarded.lock().unwrap().len();
    let before = requests();
    follower(&all[1], &all[0]).reconcile().await.unwrap();
    assert_eq!(requests(), before + 1);
}
