//! The access rules and the keys of a workspace that moves, as each region sees them.

use std::sync::Arc;
use std::time::Duration;

use hanse_api_authn::token::Issuer;
use hanse_api_authn::user::User;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::policies::{Freshness, RbacCache};
use hanse_api_publication::copy::{self, Origin};
use hanse_api_publication::excerpt::CLUSTER_ROLE_BINDINGS;
use hanse_api_publication::stay;
use hanse_api_workspace::reports::Reporter;
use hanse_base::id::{ClusterId, Epoch, RegionName, Revision};
use hanse_runner::reconciler::Reconciler;
use hanse_store::budget::{Limits, report};
use hanse_store::format;
use hanse_store::handover::{Handover, Page, Step};
use hanse_store::history::HistoryLimits;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::roster::{MembershipChange, Roster};
use hanse_store::transit::scope;
use hanse_store::txn::{Operation, Outcome};

use crate::fixture::{ISSUER, Region, apply, regions_signing, synchronize};
use crate::tenants::{GLOBEX, WORKSPACES, follower, named, publish, settle};

/// The regions `eu`, `ap` and `us`, each with a key of its own. `globex` is in `us`, and admits bob and vera.
struct World {
    all: Vec<Region>,
    id: ClusterId,
    caches: Vec<RbacCache>,
}

fn commit(region: &Region, operation: Operation) {
    let outcome = apply(&region.home, vec![operation]);
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

impl World {
    async fn new() -> Self {
        let issuer = |()| Arc::new(Issuer::new(ISSUER, &rcgen::KeyPair::generate().unwrap().serialize_der()).unwrap());
        let issuers = [(); 3].map(issuer);
        let all = regions_signing(&["eu", "ap", "us"], HistoryLimits::default(), &issuers.each_ref().map(Some));
        all[2].post(WORKSPACES, &named("globex")).await.expect(201);
        for user in ["bob", "vera"] {
            all[2].grant(GLOBEX, user, "cluster-admin").await;
        }
        synchronize(&all);
        settle(&all).await;
        let mut caches = Vec::new();
        for region in &all {
            commit(region, Operation::RaiseFormat { to: format::NEWEST, roster: 0 });
            caches.push(RbacCache::new(region.link.clone(), region.clock.clone(), Duration::from_secs(3600)));
        }
        let id = ClusterId::new(&all[2].id(GLOBEX).await).unwrap();
        Self { all, id, caches }
    }

    fn step(&self, at: &Region, peer: &Region, epoch: u64, step: Step) {
        let peer = peer.home.group().clone();
        commit(at, Operation::Handover(Handover { id: self.id.clone(), epoch: Epoch(epoch), peer, step }));
    }

    /// The target has no object yet when the source leaves.
    fn leave(&self, source: &Region, target: &Region, epoch: u64) {
        self.step(source, target, epoch, Step::Offer);
        self.step(target, source, epoch, Step::Expect(Revision(0)));
        self.step(source, target, epoch, Step::Leave);
    }

    fn deliver(&self, source: &Region, target: &Region, epoch: u64) {
        let (state, mut objects) = (source.home.read_local(), Vec::new());
        for resource in state.moving_resources(&self.id) {
            let all = scope(resource, &self.id);
            objects.extend(state.list(&all, None).map(|(key, object)| (key.clone(), Some(object.draft()))));
        }
        let total = Some(state.moving_objects(&self.id));
        let page = Page { revision: state.revision(), objects, is_synced: true, total };
        self.step(target, source, epoch, Step::Receive(page));
    }

    fn discard(&self, source: &Region, target: &Region, epoch: u64) {
        self.step(source, target, epoch, Step::Drop);
        while source.home.read_local().transit(&self.id).is_some() {
            self.step(source, target, epoch, Step::Discard);
        }
    }

    /// Asserts that every region has bob's binding, and admits exactly these users.
    async fn expect(&self, admitted: &[&str], when: &str) {
        for (region, cache) in self.all.iter().zip(&self.caches) {
            let (state, group) = (region.home.read_local(), region.home.group());
            let binding = Origin::of(&state, &self.id).key(CLUSTER_ROLE_BINDINGS, "cluster-admin-bob").unwrap();
            assert!(state.get(&binding).is_some(), "in {group} {when}");
            for name in ["bob", "vera", "nina"] {
                let user = User { name: name.to_owned(), ..User::default() };
                let policy = cache.of(&self.id, &user, Freshness::Local).await.unwrap();
                let enters = Rights::of(&user, &policy).may_enter();
                assert_eq!(enters, admitted.contains(&name), "{name} in {group} {when}");
            }
        }
    }

    /// Like [`World::expect`], also after the regions have exchanged their publications, and after their rows.
    async fn expect_throughout(&self, admitted: &[&str], when: &str) {
        self.expect(admitted, when).await;
        publish(&self.all).await;
        self.expect(admitted, when).await;
        synchronize(&self.all);
        self.expect(admitted, when).await;
    }
}

/// Lets a region follow another's changes, and compare its copy with a list.
async fn relist(to: &Region, from: &Region) {
    assert!(follower(to, from).reconcile().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn every_region_has_the_access_rules_at_each_step_of_a_move_and_of_the_way_back() {
    let world = World::new().await;
    let (eu, ap, us) = (&world.all[0], &world.all[1], &world.all[2]);
    for (source, target, epoch) in [(us, ap, 1), (ap, us, 2)] {
        world.leave(source, target, epoch);
        world.expect_throughout(&["bob", "vera"], "after the departure").await;
        world.deliver(source, target, epoch);
        world.expect_throughout(&["bob", "vera"], "after the last page").await;
        world.step(target, source, epoch, Step::Open);
        world.expect_throughout(&["bob", "vera"], "after the arrival").await;
        world.discard(source, target, epoch);
        world.expect_throughout(&["bob", "vera"], "without the parcel").await;
        let state = eu.home.read_local();
        assert_eq!(Origin::of(&state, &world.id).elsewhere.as_ref(), Some(target.home.group()));
        assert_eq!(state.count(&copy::scope(source.home.group(), CLUSTER_ROLE_BINDINGS, Some(&world.id))), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_report_of_a_workspace_moves_with_it() {
    let world = World::new().await;
    let (eu, ap, us) = (&world.all[0], &world.all[1], &world.all[2]);
    // These regions have no rosters, and know each other only by their rows.
    eu.post(WORKSPACES, &named("acme")).await.expect(201);
    let budget = serde_json::json!({"metadata": {"annotations": {"budget.hanse.dev/objects": "32"}}});
    us.merge(&format!("{WORKSPACES}/globex"), &budget).await.expect(200);
    let objects = us.home.read_local().tally().own(&world.id).objects;
    let mut reporters = [ap, us].map(|at| Reporter::new(at.home.clone(), at.clock.clone(), Limits::default()));
    for (has_moved, expected) in [(false, [0, 1]), (true, [1, 0])] {
        if has_moved {
            world.leave(us, ap, 1);
            world.deliver(us, ap, 1);
            world.step(ap, us, 1, Step::Open);
        }
        synchronize(&world.all);
        for reporter in &mut reporters {
            reporter.reconcile().await.unwrap();
        }
        publish(&world.all).await;
        let state = eu.home.read_local();
        assert_eq!([ap, us].map(|at| state.count(&copy::scope(at.home.group(), report::RESOURCE, None))), expected);
        for region in &world.all {
            assert_eq!(region.home.read_local().used(&world.id).objects, objects, "in {}", region.home.group());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_earlier_stay_is_kept_until_the_next_is_copied_and_hides_no_revocation() {
    let world = World::new().await;
    let (eu, ap, us) = (&world.all[0], &world.all[1], &world.all[2]);
    world.leave(us, ap, 1);
    world.deliver(us, ap, 1);
    world.step(ap, us, 1, Step::Open);
    synchronize(&world.all);
    commit(ap, Operation::Delete(Key::new(CLUSTER_ROLE_BINDINGS, &world.id, "", "cluster-admin-vera").unwrap()));
    world.expect(&["bob"], "before any copy of the new home").await;

    assert!(stay::needs_parcel(&us.home.read_local(), &world.id));
    relist(us, ap).await;
    assert!(!stay::needs_parcel(&us.home.read_local(), &world.id));
    world.discard(us, ap, 1);
    relist(eu, us).await;
    assert_eq!(Origin::of(&eu.home.read_local(), &world.id).elsewhere.as_ref(), Some(us.home.group()));
    world.expect(&["bob"], "after a list of the former home").await;
    world.expect_throughout(&["bob"], "at the end").await;
}

#[tokio::test(start_paused = true)]
async fn a_former_homes_token_outlives_that_region_until_it_is_distrusted() {
    let world = World::new().await;
    let (eu, ap, us) = (&world.all[0], &world.all[1], &world.all[2]);
    let (token, path) = (us.account_token(GLOBEX).await, format!("{GLOBEX}/api"));
    world.leave(us, ap, 1);
    world.deliver(us, ap, 1);
    world.step(ap, us, 1, Step::Open);
    synchronize(&world.all);
    publish(&world.all).await;
    world.discard(us, ap, 1);

    let refused = us.api.distrust("us").await.unwrap();
    assert!(refused["regions"][0]["error"].as_str().unwrap().contains("the region of `root`"), "{refused}");
    assert!(eu.api.distrust("mars").await.unwrap_err().contains("no region"));
    for region in &world.all {
        region.get_by(&token, &path).await.expect(200);
    }
    for region in [eu, ap] {
        let name = RegionName::new("us").unwrap();
        let known = MembershipChange::SetNeighbour { region: name.clone(), roster: Roster::default() };
        commit(region, Operation::Membership(known));
        commit(region, Operation::Membership(MembershipChange::RemoveRegion { region: name }));
        assert!(follower(region, us).forget().await.unwrap());
        assert!(copy::of_removed_regions(&region.home.read_local()).is_empty());
        region.get_by(&token, &path).await.expect(200);
    }

    let done = eu.api.distrust("us").await.unwrap();
    assert_eq!(done["regions"][0], serde_json::json!({"region": "ap", "struck": 1, "error": null}));
    synchronize(&world.all[..2]);
    let renewed = ap.account_token(GLOBEX).await;
    for region in [eu, ap] {
        region.get_by(&token, &path).await.failure(401);
        region.get_by(&renewed, &path).await.expect(200);
    }
}
