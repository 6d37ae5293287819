//! Requests and watches that meet a move. The tests commit the steps themselves, to stop between any two.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose, Secret};
use hanse_api_http::limits::{DELETE_BATCH_MAX, HOPS_MAX};
use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_runner::reconciler::Reconciler;
use hanse_store::format;
use hanse_store::handover::{Handover, Page, Step};
use hanse_store::home::{Home, HomeError};
use hanse_store::key::Key;
use hanse_store::memory::MemoryHome;
use hanse_store::state::State;
use hanse_store::transit::scope;
use hanse_store::txn::{Operation, Outcome};
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, Reply, apply, map, regions, synchronize};
use crate::tenants::{ACME, CLUSTER, WORKSPACES, named};

/// One move, step by step.
pub(crate) struct Move<'a> {
    source: &'a Region,
    target: &'a Region,
    id: ClusterId,
    epoch: Epoch,
    /// The source's revision at the first copy.
    begun: Revision,
}

impl<'a> Move<'a> {
    /// Offers the workspace, and copies what it has now.
    pub(crate) async fn begin(source: &'a Region, target: &'a Region, cluster: &str) -> Self {
        let id = ClusterId::new(&source.id(cluster).await).unwrap();
        let state = source.home.read_local();
        let this = Self { source, target, epoch: state.epoch(&id), begun: state.revision(), id };
        commit(&source.home, this.step(target, Step::Offer));
        commit(&target.home, this.step(source, Step::Expect(Revision(0))));
        this.copy(false);
        this
    }

    fn step(&self, peer: &Region, step: Step) -> Operation {
        Operation::Handover(Handover { id: self.id.clone(), epoch: self.epoch, peer: peer.home.group().clone(), step })
    }

    fn keys(&self, state: &State) -> Vec<Key> {
        let mut keys = Vec::new();
        for resource in state.moving_resources(&self.id) {
            keys.extend(state.list(&scope(resource, &self.id), None).map(|(key, _)| key.clone()));
        }
        keys
    }

    fn copy(&self, is_last: bool) {
        let state = self.source.home.read_local();
        let mut keys = self.keys(&self.target.home.read_local());
        keys.retain(|key| state.get(key).is_none());
        let is_new = |key: &Key| !is_last || state.get(key).is_some_and(|object| object.revision() > self.begun);
        keys.extend(self.keys(&state).into_iter().filter(is_new));
        let objects = keys.iter().map(|key| (key.clone(), state.get(key).map(|object| object.draft()))).collect();
        let total = is_last.then(|| state.moving_objects(&self.id));
        let page = Page { revision: state.revision(), objects, is_synced: true, total };
        commit(&self.target.home, self.step(self.source, Step::Receive(page)));
    }

    pub(crate) fn leave(&self) {
        commit(&self.source.home, self.step(self.target, Step::Leave));
    }

    pub(crate) fn open(&self) {
        self.copy(true);
        commit(&self.target.home, self.step(self.source, Step::Open));
    }

    /// Lets these regions learn of the move, and the source delete its parcel.
    pub(crate) fn discard(&self, learning: &[Region]) {
        synchronize(learning);
        commit(&self.source.home, self.step(self.target, Step::Drop));
        while self.source.home.read_local().transit(&self.id).is_some() {
            commit(&self.source.home, self.step(self.target, Step::Discard));
        }
    }

    pub(crate) fn finish(&self, learning: &[Region]) {
        self.leave();
        self.open();
        self.discard(learning);
    }

    /// Sends a request during the pause, and opens the workspace once the request waits.
    pub(crate) async fn opened_during(&self, request: impl Future<Output = Reply>) -> Reply {
        let mut request = Box::pin(request);
        let early = tokio::time::timeout(Duration::from_secs(1), &mut request).await;
        assert!(early.is_err(), "it has not waited: {early:?}");
        self.open();
        request.await
    }
}

fn commit(home: &MemoryHome, operation: Operation) {
    let outcome = apply(home, vec![operation]);
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

pub(crate) fn allow_moves(all: &[Region]) {
    for region in all {
        commit(&region.home, Operation::RaiseFormat { to: format::NEWEST, roster: 0 });
    }
}

/// `eu`, `us` and `ap`, with `root:acme` and its ConfigMap `a` in `eu`.
async fn three() -> Vec<Region> {
    let all = regions(&["eu", "us", "ap"]);
    allow_moves(&all);
    all[0].post(WORKSPACES, &named("acme")).await.expect(201);
    all[0].post(&maps(""), &map("a", &json!({}))).await.expect(201);
    synchronize(&all);
    all
}

fn maps(rest: &str) -> String {
    format!("{ACME}{MAPS}{rest}")
}

fn version(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

/// The local replica stays at this moment until its next linearizable read.
fn lag(region: &Region) {
    region.freeze();
    region.gate.catches_up.store(true, Ordering::Relaxed);
}

#[tokio::test(start_paused = true)]
async fn a_request_in_the_pause_waits_at_the_target_whoever_knows_of_the_departure() {
    for (by, is_known) in [(0, false), (2, false), (0, true), (1, true), (2, true)] {
        let all = three().await;
        let moving = Move::begin(&all[0], &all[1], ACME).await;
        // The target's copy lacks this grant.
        all[0].grant(ACME, "alice", "cluster-admin").await;
        moving.leave();
        if is_known {
            synchronize(&all);
        }
        let (line, new) = (format!("POST {}", maps("")), map("b", &json!({})));
        let made = moving.opened_during(all[by].by("alice", &line, &new)).await.expect(201);
        assert_eq!(all[1].get(&maps("/b")).await.expect(200), made);
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_is_checked_after_the_arrival_and_a_long_pause_ends_in_503() {
    let all = three().await;
    all[0].grant(ACME, "@system:serviceaccounts", "cluster-admin").await;
    let token = all[0].account_token(ACME).await;
    let moving = Move::begin(&all[0], &all[1], ACME).await;
    all[0].delete(&format!("{ACME}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
    moving.leave();
    synchronize(&all);
    let refused = all[2].get(&maps("/a")).await;
    assert_eq!(refused.header("retry-after"), "1");
    assert!(refused.failure(503).contains("moving to region us"), "{refused:?}");
    assert_eq!(all[1].get("//readyz").await.status, 200);
    moving.opened_during(all[1].get_by(&token, &format!("/{MAPS}/a"))).await.failure(401);
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_root_does_not_delay_the_accounts_of_other_workspaces() {
    let all = three().await;
    all[0].grant(ACME, "@system:serviceaccounts", "cluster-admin").await;
    let token = all[0].account_token(ACME).await;
    Move::begin(&all[0], &all[1], "/clusters/root").await.leave();
    synchronize(&all);
    all[1].get_by(&token, &format!("/{MAPS}/a")).await.expect(200);
    assert!(all[1].get_by("alice", "//apis").await.failure(503).contains("moving to region us"));
}

#[tokio::test(start_paused = true)]
async fn a_former_home_passes_requests_on_a_limited_number_of_times() {
    let all = three().await;
    Move::begin(&all[0], &all[1], ACME).await.finish(&all[..2]);
    assert_eq!(all[2].get(&maps("/a")).await.expect(200), all[1].get(&maps("/a")).await.expect(200));
    for region in &all {
        region.get(&format!("{ACME}/version")).await.expect(200);
    }
    all[0].link.forwarded.lock().unwrap().clear();
    all[2].get(&format!("{ACME}/apis")).await.expect(200);
    assert_eq!(all[0].link.forwarded.lock().unwrap().len(), 1, "discovery comes from the home");
    for (before, status) in [(HOPS_MAX - 2, 200), (HOPS_MAX - 1, 503)] {
        let request = ForwardedRequest {
            headers: vec![("hanse-via".to_owned(), vec!["ap"; before].join(","))],
            credentials: ClientCredentials::Token(Secret::new("admin")),
            purpose: Purpose::Plain,
            ..ForwardedRequest::internal(&maps("/a"), "")
        };
        assert_eq!(all[0].forwarded(request).await.status, status);
    }
    // The way back: the copy at the former home neither serves nor delays a region that still takes it for the home.
    let back = Move::begin(&all[1], &all[0], ACME).await;
    all[2].post(&maps(""), &map("b", &json!({}))).await.expect(201);
    back.leave();
    back.opened_during(all[2].get(&maps("/b"))).await.expect(200);
    synchronize(&all);
    all[1].link.cut.store(true, Ordering::Relaxed);
    all[2].get(&maps("/b")).await.expect(200);
}

#[tokio::test(start_paused = true)]
async fn a_lagging_replica_of_the_source_repeats_what_has_changed_nothing() {
    let unchanged = json!({"data": {"k": "v"}});
    for case in 0..5 {
        let all = three().await;
        let (eu, us) = (&all[0], &all[1]);
        let moving = Move::begin(eu, us, ACME).await;
        lag(eu);
        moving.leave();
        moving.open();
        let newer = us.merge(&maps("/a"), &json!({"data": {"k": "w"}})).await.expect(200);
        match case {
            0 => assert_eq!(eu.get(&maps("/a")).await.expect(200), newer),
            1 => assert_eq!(eu.get(&maps(&format!("/a?resourceVersion={}", version(&newer)))).await.expect(200), newer),
            2 => assert_eq!(eu.get(&format!("{ACME}{CLUSTER}")).await.status, 200),
            3 => {
                let made = eu.post(&maps(""), &map("b", &json!({}))).await.expect(201);
                assert_eq!(us.get(&maps("/b")).await.expect(200), made);
            }
            _ => {
                eu.merge(&maps("/a"), &unchanged).await.expect(200);
                assert_eq!(us.get(&maps("/a")).await.expect(200)["data"], unchanged["data"]);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_just_before_the_departure_is_not_repeated_nor_is_an_unknown_one() {
    for is_unknown in [false, true] {
        let all = three().await;
        let (eu, us) = (&all[0], &all[1]);
        let leave = Move::begin(eu, us, ACME).await.step(us, Step::Leave);
        if is_unknown {
            // The write finds its object here, and learns of the departure only after the proposal.
            lag(eu);
            commit(&eu.home, leave);
            let unknown = HomeError::Unknown { group: eu.home.group().clone(), why: "no response".into() };
            *eu.gate.failure.lock().unwrap() = Some(unknown);
        } else {
            *eu.gate.afterwards.lock().unwrap() = Some(Box::new(move |home| commit(home, leave.clone())));
        }
        let reply = eu.post(&maps(""), &json!({"metadata": {"generateName": "b-"}})).await;
        assert_eq!(reply.status, if is_unknown { 504 } else { 201 });
        assert!(eu.link.forwarded.lock().unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletecollection_of_large_objects_takes_a_transaction_for_each_mebibyte() {
    let all = three().await;
    let (eu, us) = (&all[0], &all[1]);
    for index in 0..3 {
        let mut large = map(&format!("m{index}"), &json!({"doomed": "yes"}));
        large["data"] = json!({"text": "a".repeat(600_000)});
        eu.post(&maps(""), &large).await.expect(201);
    }
    let moving = Move::begin(eu, us, ACME).await;
    let leave = moving.step(us, Step::Leave);
    *eu.gate.afterwards.lock().unwrap() = Some(Box::new(move |home| drop(apply(home, vec![leave.clone()]))));
    let rest = moving.opened_during(eu.delete(&maps("?labelSelector=doomed"))).await.expect(200);
    assert_eq!(rest["items"].as_array().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_deletecollection_deletes_the_rest_at_the_new_home() {
    let all = three().await;
    let (eu, us) = (&all[0], &all[1]);
    for index in 0..=DELETE_BATCH_MAX {
        eu.post(&maps(""), &map(&format!("m{index}"), &json!({"doomed": "yes"}))).await.expect(201);
    }
    let moving = Move::begin(eu, us, ACME).await;
    let leave = moving.step(us, Step::Leave);
    *eu.gate.afterwards.lock().unwrap() = Some(Box::new(move |home| drop(apply(home, vec![leave.clone()]))));
    let doomed = maps("?labelSelector=doomed");
    let rest = moving.opened_during(eu.delete(&doomed)).await.expect(200);
    assert_eq!(rest["items"].as_array().unwrap().len(), 1);
    assert_eq!(us.get(&doomed).await.expect(200)["items"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn only_the_watches_in_the_workspace_end_and_they_show_nothing_of_the_move() {
    let all = three().await;
    let (eu, us) = (&all[0], &all[1]);
    let from = format!("?watch=1&allowWatchBookmarks=true&resourceVersion={}", eu.home_revision());
    let descriptions = format!("{ACME}/apis/core.kcp.io/v1alpha1/logicalclusters{from}");
    let mut ending = Vec::new();
    for path in [maps(&from), format!("{descriptions}&labelSelector=none"), descriptions] {
        ending.extend([eu.watch(&path).await, all[2].watch(&path).await]);
    }
    let mut children = eu.watch(&format!("{ACME}{WORKSPACES}?watch=1")).await;
    let mut everywhere = us.open_as("GET /clusters/*/api/v1/secrets?watch=1&labelSelector=late", "master").await;
    Move::begin(eu, us, ACME).await.finish(&all);
    for watch in &mut ending {
        assert_eq!(watch.next().now_or_never(), Some(None));
    }
    assert!(tokio::time::timeout(Duration::from_secs(3), children.next()).await.is_err());
    us.post(&format!("{ACME}{WORKSPACES}"), &named("shop")).await.expect(201);
    let secret = json!({"metadata": {"name": "s", "labels": {"late": "yes"}}});
    us.post(&format!("{ACME}/api/v1/namespaces/default/secrets"), &secret).await.expect(201);
    synchronize(&all);
    assert_eq!(children.shown(1).await, ["ADDED shop"]);
    assert_eq!(everywhere.shown(1).await, ["ADDED s"]);
}

#[tokio::test(start_paused = true)]
async fn the_past_before_an_arrival_is_gone() {
    for cluster in [ACME, "/clusters/root"] {
        let all = three().await;
        let (eu, us, path) = (&all[0], &all[1], format!("{cluster}{MAPS}"));
        for name in ["x", "y"] {
            eu.post(&path, &map(name, &json!({}))).await.expect(201);
        }
        for (source, target) in [(eu, us), (us, eu)] {
            let page = source.get(&format!("{path}?limit=1")).await.expect(200);
            let (old, token) = (version(&page), page["metadata"]["continue"].as_str().unwrap());
            let own = target.home_revision();
            Move::begin(source, target, cluster).await.finish(&all);
            let mut watch = target.watch(&format!("{path}?watch=1&resourceVersion={old}")).await;
            assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
            target.get(&format!("{path}?limit=1&continue={token}")).await.failure(410);
            target.get(&format!("{path}?resourceVersion={old}&resourceVersionMatch=Exact")).await.failure(410);
            let list = target.get(&format!("{path}?resourceVersion={old}")).await.expect(200);
            let mut watch = target.watch(&format!("{path}?watch=1&resourceVersion={}", version(&list))).await;
            target.merge(&format!("{path}/x"), &json!({"data": {"k": old}})).await.expect(200);
            assert_eq!(watch.shown(1).await, ["MODIFIED x"]);
            let exact = format!("{cluster}{WORKSPACES}?resourceVersion={own}&resourceVersionMatch=Exact");
            target.get(&exact).await.expect(200);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_of_a_moving_workspace_follows_it() {
    let acme = format!("{WORKSPACES}/acme");
    let writes = [
        (format!("PATCH {acme}"), json!({"metadata": {"labels": {"a": "b"}}}), "/metadata/labels/a"),
        (format!("POST {acme}/move"), json!({"name": "other"}), "/metadata/name"),
        (format!("DELETE {acme}"), Value::Null, "/metadata/deletionTimestamp"),
    ];
    for (line, body, field) in &writes {
        for by in [0, 2] {
            let all = three().await;
            let moving = Move::begin(&all[0], &all[1], ACME).await;
            // The workspace leaves between the write's read and its proposal.
            all[0].gate.others_between.store(true, Ordering::Relaxed);
            let mut request = Box::pin(all[by].by("admin", line, body));
            assert!((&mut request).now_or_never().is_none());
            moving.leave();
            let written = moving.opened_during(request).await.expect(200);
            let stored = all[1].get(WORKSPACES).await.expect(200)["items"][0].take();
            assert!(written.pointer(field).is_some(), "{written}");
            assert_eq!(stored.pointer(field), written.pointer(field));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_moving_parent_admits_a_child_and_reserves_its_name() {
    let all = three().await;
    let (group, children) = (format!("{ACME}/apis/admissionregistration.k8s.io/v1"), format!("{ACME}{WORKSPACES}"));
    let rule = json!({"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["workspaces"]});
    let validations = json!([{"expression": "object.metadata.name != 'bad'"}]);
    let spec = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": validations});
    let policy = json!({"metadata": {"name": "p"}, "spec": spec});
    all[0].post(&format!("{group}/validatingadmissionpolicies"), &policy).await.expect(201);
    let binding = json!({"metadata": {"name": "p"}, "spec": {"policyName": "p", "validationActions": ["Deny"]}});
    all[0].post(&format!("{group}/validatingadmissionpolicybindings"), &binding).await.expect(201);
    let moving = Move::begin(&all[0], &all[1], ACME).await;
    moving.leave();
    moving.opened_during(all[2].post(&children, &named("bad"))).await.failure(422);
    all[1].post(&children, &named("shop")).await.expect(201);
    // The third region knows neither of the move nor of that child.
    all[2].post(&children, &named("shop")).await.failure(409);
    all[2].post(&children, &named("lab")).await.expect(201);
    all[1].post(&children, &named("lab")).await.failure(409);
}

#[tokio::test(start_paused = true)]
async fn the_shard_that_a_workspace_names_is_listed_also_after_root_has_moved() {
    let all = three().await;
    let workspaces = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
    for (region, name) in all.iter().zip(["in-eu", "in-us"]) {
        region.post(workspaces, &json!({"metadata": {"name": name}})).await.expect(201);
    }
    let expect_shards = async |expected: [&str; 2]| {
        synchronize(&all);
        crate::tenants::settle(&all).await;
        for region in &all {
            let shards = region.get("/apis/core.kcp.io/v1alpha1/shards").await.expect(200);
            for (name, shard) in ["in-eu", "in-us"].into_iter().zip(expected) {
                let workspace = region.get(&format!("{workspaces}/{name}")).await.expect(200);
                assert_eq!(workspace["metadata"]["annotations"]["core.kcp.io/shard"], shard);
                assert!(shards["items"].as_array().unwrap().iter().any(|own| own["metadata"]["name"] == shard));
            }
        }
    };
    expect_shards(["root", "us"]).await;
    Move::begin(&all[0], &all[1], "/clusters/root").await.finish(&all);
    expect_shards(["eu", "root"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_with_another_clock_keeps_a_workspace_whose_pages_still_arrive() {
    let all = three().await;
    let (eu, us) = (&all[0], &all[1]);
    let moving = Move::begin(eu, us, ACME).await;
    let is_arriving = || us.home.read_local().transit(&moving.id).is_some();
    us.clock.0.fetch_add(3_600_000, Ordering::Relaxed);
    let mut mover = us.api.move_reconciler();
    drop(mover.reconcile().await.unwrap());

    for name in ["b", "c", "d", "e"] {
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(is_arriving(), "it is dropped before the page with {name}");
        eu.post(&maps(""), &map(name, &json!({}))).await.expect(201);
        moving.copy(false);
    }

    tokio::time::sleep(Duration::from_secs(15)).await;
    assert!(!is_arriving(), "the pages of a silent source stay");
}
