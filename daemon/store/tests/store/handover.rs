//! A workspace moves between groups: one serves it at a time and some group holds it, whatever comes late or is lost.

use std::ops::Range;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_store::adoption::Adoption;
use hanse_store::handover::revival::Revival;
use hanse_store::handover::{Handover, Page, Step};
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::roster::{MembershipChange, Roster};
use hanse_store::state::State;
use hanse_store::transit::{DOORS, Phase, scope};
use hanse_store::txn::{NewWorkspace, Operation, Refusal, Txn};
use hanse_tree::documents::Documents;
use hanse_tree::row::{Custody, ROW_BYTES_MAX, Row};
use serde_json::json;

use crate::members::region;
use crate::restored::{NOW_MS, learn, revived};
use crate::rig::{
    apply, configmap, content, create, data, deliver, done, draft, group, id, key, machine, put, raised, refused,
    reloaded, revision, snapshot, txn, update,
};

mod forgotten;

const NAMES: [&str; 3] = ["eu", "us", "ap"];
const EU: usize = 0;
const US: usize = 1;
const AP: usize = 2;

/// The stages of a move, each as the number of steps that are done.
const OFFERED: usize = 1;
const EXPECTED: usize = 2;
const COPIED: usize = 3;
const LEFT: usize = 4;
const RECEIVED: usize = 5;
const OPENED: usize = 6;
const DROPPED: usize = 7;
const OVER: usize = 8;

/// Three groups, and one logical cluster that moves. `eu` has founded `root`, and `us` has created `root:shop`.
struct Regions {
    all: [Machine; 3],
    id: ClusterId,
    /// The source, the target and the epoch of the current move.
    course: (usize, usize, Epoch),
    /// Every step so far, with the group that took it.
    taken: Vec<(usize, Txn)>,
}

impl Regions {
    fn new(moving: &str) -> Self {
        let mut regions =
            Self { all: NAMES.map(raised), id: id(moving), course: (US, AP, Epoch(1)), taken: Vec::new() };
        done(&mut regions.all[US], txn(vec![create("shop", "root", "shop")]));
        let home = if moving == "root" { EU } else { US };
        let doors = DOORS.map(|door| put(&key(door, moving, "", "cluster"), "door"));
        done(&mut regions.all[home], txn(doors.into()));
        regions.write(home, "first");
        regions.exchange();
        regions
    }

    /// `root:shop` at a stage of its move from `us` to `ap`.
    fn at(stage: usize) -> Self {
        let mut regions = Self::new("shop");
        regions.run(0..stage);
        regions
    }

    fn state(&self, at: usize) -> &State {
        self.all[at].state()
    }

    fn phase(&self, at: usize) -> Option<Phase> {
        self.state(at).transit(&self.id).map(|transit| transit.phase)
    }

    fn serving(&self) -> Vec<usize> {
        (0..3).filter(|at| self.state(*at).cluster(&self.id).is_some()).collect()
    }

    fn write(&mut self, at: usize, text: &str) {
        done(&mut self.all[at], txn(vec![put(&configmap(self.id.as_str(), "a"), text)]));
    }

    fn read(&self, at: usize) -> Option<String> {
        data(&self.all[at], &configmap(self.id.as_str(), "a"))
    }

    fn deliver(&mut self, from: usize, to: usize) {
        let [from, to] = self.all.get_disjoint_mut([from, to]).unwrap();
        deliver(from, to);
        reloaded(to);
    }

    fn exchange(&mut self) {
        for (from, to) in [(EU, US), (EU, AP), (US, EU), (US, AP), (AP, EU), (AP, US)] {
            self.deliver(from, to);
        }
    }

    /// A step of the current move, for its source or its target.
    fn handover(&self, at: usize, step: Step) -> Handover {
        let (from, to, epoch) = self.course;
        Handover { id: self.id.clone(), epoch, peer: group(NAMES[if at == from { to } else { from }]), step }
    }

    /// Takes a step. A replica that begins with a snapshot must come to the same state.
    fn take(&mut self, at: usize, step: Step) {
        let (txn, mut replica) = (self.handover(at, step).txn(NOW_MS), reloaded(&self.all[at]));
        assert_eq!(done(&mut self.all[at], txn.clone()), done(&mut replica, txn.clone()));
        assert!(snapshot(&reloaded(&self.all[at])) == snapshot(&replica));
        self.taken.push((at, txn));
    }

    fn refuses(&mut self, at: usize, step: Step) -> Refusal {
        let txn = self.handover(at, step).txn(NOW_MS);
        refused(&mut self.all[at], txn)
    }

    /// All objects that the source has to send, in one page.
    fn page(&self, is_last: bool) -> Page {
        let state = self.state(self.course.0);
        let scopes: Vec<_> = state.moving_resources(&self.id).map(|resource| scope(resource, &self.id)).collect();
        let objects = scopes.iter().flat_map(|scope| state.list(scope, None));
        let objects = objects.map(|(key, object)| (key.clone(), Some(object.draft()))).collect();
        let total = is_last.then(|| state.moving_objects(&self.id));
        Page { revision: state.revision(), objects, is_synced: true, total }
    }

    /// The step that follows a stage, and the group that takes it.
    fn step_after(&self, stage: usize) -> (usize, Step) {
        let (from, to, _) = self.course;
        match stage {
            0 => (from, Step::Offer),
            OFFERED => (to, Step::Expect(Revision(0))),
            EXPECTED => (to, Step::Receive(self.page(false))),
            COPIED => (from, Step::Leave),
            LEFT => (to, Step::Receive(self.page(true))),
            RECEIVED => (to, Step::Open),
            OPENED => (from, Step::Drop),
            _ => (from, Step::Discard),
        }
    }

    /// Takes the steps that follow these stages. No row travels but the target's, which the source needs to drop.
    fn run(&mut self, stages: Range<usize>) {
        for stage in stages {
            if stage == OPENED {
                self.deliver(self.course.1, self.course.0);
            }
            let (at, step) = self.step_after(stage);
            self.take(at, step);
        }
    }

    /// Chooses the next move, of which all groups know the source.
    fn aim(&mut self, to: usize) {
        self.exchange();
        let from = self.serving()[0];
        self.course = (from, to, self.state(from).epoch(&self.id));
    }

    fn move_to(&mut self, to: usize) {
        self.aim(to);
        self.run(0..OVER);
    }

    fn remove(&mut self, at: usize, removed: usize) {
        let known = MembershipChange::SetNeighbour { region: region(NAMES[removed]), roster: Roster::default() };
        let removed = MembershipChange::RemoveRegion { region: region(NAMES[removed]) };
        done(&mut self.all[at], txn(vec![Operation::Membership(known), Operation::Membership(removed)]));
        reloaded(&self.all[at]);
    }

    fn adopt(&mut self) {
        for (group, mut ids) in self.state(EU).stranded() {
            let adoption = Adoption::take(self.state(EU), &group, &mut ids);
            done(&mut self.all[EU], txn(vec![Operation::Adopt(adoption)]));
        }
    }

    /// `eu` adopts what another group offers.
    fn offer(&mut self, from: usize) {
        for (removed, mut ids) in self.state(from).stranded() {
            let mut adoption = Adoption::take(self.state(from), &removed, &mut ids);
            adoption.retain_unknown(self.state(EU), &group(NAMES[from]));
            done(&mut self.all[EU], txn(vec![Operation::Adopt(adoption)]));
        }
    }

    /// Replaces a group by its backup, which then learns from the two others.
    fn restore(&mut self, at: usize, backup: &[u8]) {
        self.all[at] = revived(NAMES[at], backup, NOW_MS);
        for other in (0..3).filter(|other| *other != at) {
            let [restored, other] = self.all.get_disjoint_mut([at, other]).unwrap();
            learn(restored, other);
            reloaded(restored);
        }
    }

    /// These groups have one tree, and only the owner among them serves.
    fn assert_agree(&self, groups: &[usize], owner: usize, epoch: u64) {
        for at in groups {
            let replica = reloaded(&self.all[*at]);
            let state = replica.state();
            assert_eq!((state.home_of(&self.id), state.epoch(&self.id)), (Some(&group(NAMES[owner])), Epoch(epoch)));
            assert_eq!(state.cluster(&self.id).map(|cluster| cluster.epoch), (*at == owner).then_some(Epoch(epoch)));
            assert_eq!(state.tree_digest(), self.state(owner).tree_digest());
        }
    }
}

#[test]
fn at_each_step_at_most_one_group_serves_and_shows_the_doors() {
    let mut regions = Regions::new("shop");
    let reserve = Operation::ReserveName { parent: id("shop"), name: "team".into(), id: id("team1") };
    done(&mut regions.all[US], txn(vec![reserve]));
    for stage in OFFERED..=OVER {
        regions.run(stage - 1..stage);
        regions.exchange();
        let owner = [(..LEFT).contains(&stage).then_some(US), (OPENED..).contains(&stage).then_some(AP)];
        let owner: Vec<usize> = owner.into_iter().flatten().collect();
        assert_eq!(regions.serving(), owner, "stage {stage}");
        for at in 0..3 {
            let (state, serves) = (regions.state(at), owner.contains(&at));
            assert_eq!(state.home_of(&id("shop")), Some(&group(if stage < LEFT { "us" } else { "ap" })));
            assert_eq!(state.epoch(&id("shop")), Epoch(if stage < OPENED { 1 } else { 2 }));
            assert_eq!((state.resolve("root:shop"), state.ignored_rows().count()), (Some(id("shop")), 0));
            assert!(DOORS.iter().all(|door| state.get(&key(door, "shop", "", "cluster")).is_some() == serves));
            for change in [put(&configmap("shop", "a"), "x"), Operation::Delete(configmap("shop", "a"))] {
                assert!(serves || matches!(refused(&mut regions.all[at], txn(vec![change])), Refusal::NotHome { .. }));
            }
        }
        if stage == COPIED {
            regions.write(US, "last");
        }
    }
    regions.assert_agree(&[EU, US, AP], AP, 2);
    assert_eq!((regions.read(AP).as_deref(), regions.read(US)), (Some("last"), None));
    assert_eq!((regions.phase(US), regions.phase(AP)), (None, None));
    assert_eq!((regions.state(US).moving_objects(&id("shop")), regions.state(AP).moving_objects(&id("shop"))), (0, 2));
    assert_eq!(regions.state(AP).name_holder(&id("shop"), "team", 1_000_000), Some(&id("team1")));
    let custody = regions.state(EU).custody(&id("shop")).unwrap();
    assert_eq!((&custody.heir, &custody.previous, &custody.former), (&None, &Some(group("us")), &vec![group("us")]));
}

#[test]
fn revisions_rise_with_each_move_there_and_back_and_no_watch_of_the_target_ends() {
    let mut regions = Regions::new("shop");
    for (round, (from, to)) in (2..).zip([(US, AP), (AP, US), (US, AP), (AP, EU)]) {
        regions.write(from, &round.to_string());
        let (seen, watched) = (revision(&regions.all[from]), revision(&regions.all[to]));
        let mut watch = regions.all[to].hub().subscribe(scope("configmaps", &id("shop")), watched);
        regions.move_to(to);
        regions.exchange();
        regions.assert_agree(&[EU, US, AP], to, round);
        assert_eq!(regions.read(to), Some(round.to_string()));
        let state = regions.state(to);
        let arrived = state.get(&configmap("shop", "a")).unwrap().revision();
        assert!(seen < arrived && arrived <= state.custody(&id("shop")).unwrap().arrived);
        assert_eq!(watch.take().unwrap().unwrap().events.last().unwrap().revision, arrived);
        assert!(state.events_after(watched).unwrap().any(|event| event.revision == arrived));
    }
    assert_eq!(regions.state(EU).custody(&id("shop")).unwrap().former, [group("us"), group("ap")]);
}

#[test]
fn a_group_that_was_away_follows_a_chain_of_heirs_in_any_order() {
    for route in [&[AP, EU][..], &[AP, EU, AP], &[AP, US, EU]] {
        let mut regions = Regions::new("shop");
        let mut informed = raised("sa");
        deliver(&regions.all[US], &mut informed);
        route.iter().for_each(|to| regions.move_to(*to));
        let owner = regions.state(regions.serving()[0]);
        for order in [[EU, US, AP], [EU, AP, US], [US, EU, AP], [US, AP, EU], [AP, EU, US], [AP, US, EU]] {
            for mut observer in [reloaded(&informed), raised("sa")] {
                for from in order {
                    let before = observer.state().epoch(&id("shop"));
                    deliver(&regions.all[from], &mut observer);
                    observer = reloaded(&observer);
                    assert!(observer.state().epoch(&id("shop")) >= before);
                }
                assert_eq!(observer.state().tree_digest(), owner.tree_digest(), "{route:?} {order:?}");
                assert_eq!(observer.state().ignored_rows().count(), 0);
            }
        }
    }
}

#[test]
fn root_moves_and_is_not_founded_again() {
    let mut regions = Regions::new("root");
    for (epoch, to) in [(2, US), (3, AP), (4, EU)] {
        regions.move_to(to);
        regions.exchange();
        regions.assert_agree(&[EU, US, AP], to, epoch);
        assert_eq!(regions.read(to).as_deref(), Some("first"));
        let mut later = raised("sa");
        regions.all.iter().rev().for_each(|from| deliver(from, &mut later));
        for machine in regions.all.iter_mut().chain([&mut later]) {
            assert_eq!(machine.state().owner_of_root(), Some(&group(NAMES[to])));
            assert_eq!(machine.state().resolve("root:shop"), Some(id("shop")));
            refused(machine, txn(vec![Operation::FoundRoot(Vec::new())]));
        }
    }
}

#[test]
fn a_move_is_withdrawn_until_the_workspace_has_left() {
    for stage in OFFERED..=OVER {
        let (mut regions, withdraw) = (Regions::at(stage), Step::Withdraw("why".into()));
        if stage >= LEFT {
            regions.refuses(US, withdraw);
            continue;
        }
        regions.take(US, withdraw);
        assert_eq!(regions.phase(US), Some(Phase::Withdrawn("why".into())));
        regions.refuses(US, Step::Leave);
        regions.write(US, "stays");
        if stage >= EXPECTED {
            regions.take(AP, Step::Drop);
        }
        assert_eq!((regions.phase(AP), regions.read(AP)), (None, None));
        regions.move_to(EU);
        assert_eq!(regions.read(EU).as_deref(), Some("stays"));
    }
}

#[test]
fn a_step_that_is_early_repeated_or_of_another_epoch_changes_nothing() {
    let mut regions = Regions::new("shop");
    for stage in 0..OVER {
        let (at, step) = regions.step_after(stage);
        let other = Handover { epoch: Epoch(2), ..regions.handover(at, step) };
        refused(&mut regions.all[at], other.txn(NOW_MS));
        if stage < RECEIVED {
            regions.refuses(AP, Step::Open);
        }
        if stage <= OPENED {
            // The source has not seen the target's row.
            for step in [Step::Drop, Step::Discard, Step::Return, Step::Keep, Step::Forget] {
                regions.refuses(US, step);
            }
        }
        if stage == RECEIVED {
            regions.refuses(AP, Step::Drop);
        }
        regions.run(stage..stage + 1);
        let (before, (_, again)) = ((regions.phase(at), regions.serving()), regions.taken[stage].clone());
        apply(&mut regions.all[at], &[again]);
        assert_eq!((regions.phase(at), regions.serving()), before, "stage {stage}");
    }
}

#[test]
fn no_step_of_an_earlier_move_is_taken_during_a_later_one() {
    let mut regions = Regions::at(OVER);
    regions.move_to(US);
    regions.aim(AP);
    let late = regions.taken.clone();
    for stage in 0..OVER {
        regions.run(stage..stage + 1);
        for (at, txn) in &late {
            refused(&mut regions.all[*at], txn.clone());
        }
    }
    assert_eq!(regions.read(AP).as_deref(), Some("first"));
}

#[test]
fn a_move_needs_the_format_an_owner_and_a_workspace_that_stays() {
    let mut regions = Regions::at(OFFERED);
    let elsewhere = Handover { peer: group("eu"), ..regions.handover(US, Step::Offer) };
    assert!(matches!(refused(&mut regions.all[US], elsewhere.txn(NOW_MS)), Refusal::Forbidden { .. }));
    let stranger = Handover { peer: group("eu"), ..regions.handover(AP, Step::Expect(Revision(0))) };
    assert!(matches!(refused(&mut regions.all[AP], stranger.txn(NOW_MS)), Refusal::NotHome { .. }));
    let mut older = machine("ap");
    deliver(&regions.all[US], &mut older);
    let expect = regions.handover(AP, Step::Expect(Revision(0))).txn(NOW_MS);
    assert!(matches!(refused(&mut older, expect), Refusal::Malformed { .. }));
    done(&mut regions.all[US], txn(vec![update("shop", 1, "x", true)]));
    assert!(matches!(regions.refuses(US, Step::Leave), Refusal::Deleting { .. }));
}

#[test]
fn a_row_of_a_group_that_is_no_heir_does_not_count() {
    for stage in [0, LEFT, OVER] {
        let mut regions = Regions::at(stage);
        regions.exchange();
        let custody = Custody { previous: Some(group("us")), former: vec![group("us")], ..Custody::default() };
        let row = Row::clone(&regions.state(US).tree().get(&id("shop")).unwrap().row);
        let mut documents = Documents::new(group("sa"), 4096);
        documents.put(&Row { epoch: Epoch(9), custody: Some(Arc::new(custody)), ..row }).unwrap();
        for change in documents.commit() {
            let (document, sequence) = (change.document, change.sequence);
            let merge = txn(vec![Operation::MergeChanges { document, sequence, changes: vec![change.bytes] }]);
            for machine in &mut regions.all {
                done(machine, merge.clone());
            }
        }
        regions.run(stage..OVER);
        regions.exchange();
        regions.assert_agree(&[EU, US, AP], AP, 2);
    }
}

fn label(row: &Row) -> Draft {
    let row = STANDARD.encode(row.encode().unwrap());
    Draft::of(&json!({"metadata": {}, "spec": {"row": row, "reservations": []}})).unwrap()
}

#[test]
fn a_page_or_label_that_is_not_of_this_move_is_refused() {
    let mut regions = Regions::at(LEFT);
    let (last, label_key) = (regions.page(true), key("parcel/labels", "shop", "", "label"));
    let row = Row::clone(&regions.state(US).tree().get(&id("shop")).unwrap().row);
    let with = |key: &Key, draft: Draft| {
        let mut page = last.clone();
        page.objects.push((key.clone(), Some(draft)));
        page
    };
    let padded = |bytes: usize| Row { content: vec![b' '; bytes].into(), ..row.clone() };
    let largest = (0..200).map(|less| padded(ROW_BYTES_MAX - less)).find(|row| row.encode().is_ok()).unwrap();
    let pages = [
        with(&configmap("root", "a"), draft("x")),
        with(&key(DOORS[1], "shop", "", "cluster"), draft("x")),
        with(&configmap("shop", "a"), Draft::default()),
        with(&label_key, draft("no label")),
        with(&label_key, label(&Row { id: id("other"), ..row.clone() })),
        with(&label_key, label(&Row { epoch: Epoch(7), ..row.clone() })),
        with(&label_key, label(&Row { custody: None, ..row.clone() })),
        with(&label_key, label(&Row { deleted: true, ..row.clone() })),
        with(&label_key, label(&Row { placements: Vec::new(), ..row.clone() })),
        with(&label_key, label(&largest)),
        Page { revision: Revision(u64::MAX), ..last.clone() },
    ];
    for page in pages {
        regions.refuses(AP, Step::Receive(page));
    }
    regions.take(AP, Step::Receive(with(&label_key, label(&row))));
    assert_eq!(regions.phase(AP), Some(Phase::Received));
}

#[test]
fn a_copy_with_an_object_too_many_or_from_another_history_begins_again() {
    for has_other_history in [false, true] {
        let mut regions = Regions::at(COPIED);
        done(&mut regions.all[US], txn(vec![Operation::Delete(configmap("shop", "a"))]));
        regions.run(COPIED..LEFT);
        let step = if has_other_history { Step::Expect(Revision(9)) } else { Step::Receive(regions.page(true)) };
        regions.take(AP, step);
        assert_eq!(regions.phase(AP), Some(Phase::Discarding));
        regions.refuses(AP, Step::Open);
        regions.take(AP, Step::Discard);
        regions.run(OFFERED..EXPECTED);
        regions.run(LEFT..OVER);
        assert_eq!((regions.serving(), regions.read(AP)), (vec![AP], None));
    }
}

#[test]
fn after_the_removal_of_the_target_the_source_serves_unless_it_has_seen_the_arrival() {
    for stage in OFFERED..=OVER {
        let mut regions = Regions::at(stage);
        regions.deliver(US, EU);
        regions.deliver(AP, EU);
        regions.remove(US, AP);
        regions.remove(EU, AP);
        let (owner, epoch) = if stage < LEFT {
            regions.refuses(US, Step::Return);
            regions.take(US, Step::Withdraw("removed".into()));
            assert!(matches!(regions.refuses(US, Step::Offer), Refusal::Forbidden { .. }));
            (US, 1)
        } else if stage < DROPPED {
            regions.take(US, Step::Return);
            assert!(revision(&regions.all[US]) > revision(&regions.all[AP]));
            (US, 3)
        } else {
            regions.refuses(US, Step::Return);
            (EU, 3)
        };
        regions.deliver(US, EU);
        regions.adopt();
        regions.deliver(EU, US);
        regions.assert_agree(&[EU, US], owner, epoch);
        assert_eq!(regions.state(owner).is_content_lost(&id("shop")), owner == EU, "stage {stage}");
        assert_eq!(regions.read(owner).is_some(), owner == US);
    }
}

#[test]
fn after_the_removal_of_the_source_the_target_serves_if_it_has_the_whole_parcel() {
    for stage in EXPECTED..=OPENED {
        let mut regions = Regions::at(stage);
        regions.remove(AP, US);
        regions.remove(EU, US);
        if stage < RECEIVED {
            regions.refuses(AP, Step::Expect(Revision(0)));
            regions.take(AP, Step::Drop);
        } else {
            regions.run(stage..OPENED);
        }
        regions.deliver(AP, EU);
        regions.adopt();
        regions.deliver(EU, AP);
        regions.assert_agree(&[EU, AP], if stage < RECEIVED { EU } else { AP }, 2);
        assert_eq!((regions.phase(AP), regions.read(AP).is_some()), (None, stage >= RECEIVED), "stage {stage}");
    }
}

#[test]
fn a_workspace_that_has_left_a_removed_source_is_adopted_only_when_its_target_gives_it_up() {
    for stage in [LEFT, RECEIVED] {
        let mut regions = Regions::at(stage);
        regions.deliver(US, EU);
        regions.remove(EU, US);
        regions.remove(AP, US);
        regions.adopt();
        regions.offer(AP);
        assert!(regions.serving().is_empty(), "stage {stage}");
        regions.take(AP, if stage == LEFT { Step::Drop } else { Step::Open });
        regions.offer(AP);
        regions.deliver(AP, EU);
        regions.deliver(EU, AP);
        regions.assert_agree(&[EU, AP], if stage == LEFT { EU } else { AP }, 2);
    }
}

#[test]
fn a_tombstone_of_a_removed_region_is_adopted_only_when_its_heir_gives_it_up() {
    for is_restored in [false, true] {
        let (mut regions, shop) = (Regions::new("shop"), id("shop"));
        let mut ending = vec![update("shop", 1, "x", true)];
        ending.extend(regions.state(US).cluster_content(&shop, None).cloned().map(Operation::Delete));
        ending.push(Operation::FinishWorkspace { id: shop.clone() });
        ending.push(Operation::Revival(Revival::Bequeath { ids: vec![shop.clone()], heir: group("ap") }));
        done(&mut regions.all[US], txn(ending));
        regions.exchange();
        regions.remove(EU, US);
        regions.adopt();
        if is_restored {
            let (name, content) = ("back".to_owned(), content("restored", false));
            let new =
                NewWorkspace { id: shop.clone(), parent: id("root"), name, reserved: true, content, objects: vec![] };
            let (workspaces, kept) = (vec![new], vec![(shop.clone(), Epoch(1))]);
            let restore = Revival::Restore { stage: id("stage"), workspaces, kept, signer: None };
            done(&mut regions.all[AP], txn(vec![Operation::Revival(restore)]));
        }
        regions.remove(AP, US);
        regions.offer(AP);
        regions.deliver(AP, EU);
        regions.deliver(EU, AP);
        for at in [EU, AP] {
            let node = regions.state(at).tree().get(&shop).unwrap();
            let owner = if is_restored { "ap" } else { "eu" };
            assert_eq!((node.owner.as_str(), node.row.epoch, node.row.deleted), (owner, Epoch(2), !is_restored));
        }
    }
}

#[test]
fn a_source_that_is_restored_does_not_serve_what_has_left() {
    for stage in 0..=OVER {
        let mut regions = Regions::at(stage);
        let backup = snapshot(&regions.all[US]);
        regions.run(stage..OVER);
        regions.exchange();
        regions.restore(US, &backup);
        regions.assert_agree(&[EU, US, AP], AP, 2);
        let phase = match stage {
            0 => Some(Phase::Kept),
            DROPPED => Some(Phase::Discarding),
            OVER => None,
            _ => Some(Phase::Left),
        };
        assert_eq!((regions.phase(US), regions.read(US).is_some()), (phase, stage < OVER), "stage {stage}");
    }
}

#[test]
fn a_departure_that_the_source_has_lost_goes_on_with_the_writes_since() {
    for is_withdrawn in [false, true] {
        let mut regions = Regions::at(COPIED);
        let mut standby = reloaded(&regions.all[US]);
        regions.run(COPIED..LEFT);
        regions.exchange();
        done(&mut standby, txn(vec![put(&configmap("shop", "a"), "since")]));
        if is_withdrawn {
            done(&mut standby, regions.handover(US, Step::Withdraw("why".into())).txn(NOW_MS));
        }
        regions.restore(US, &snapshot(&standby));
        assert_eq!((regions.serving(), regions.phase(US)), (vec![], Some(Phase::Left)));
        regions.run(LEFT..OVER);
        regions.exchange();
        regions.assert_agree(&[EU, US, AP], AP, 2);
        assert_eq!(regions.read(AP).as_deref(), Some("since"));
    }
}

#[test]
fn a_target_that_is_restored_stays_the_owner_and_the_source_keeps_what_is_lost() {
    for stage in 0..=OPENED {
        let mut regions = Regions::at(stage);
        let backup = snapshot(&regions.all[AP]);
        regions.run(stage..OPENED);
        regions.exchange();
        regions.restore(AP, &backup);
        regions.assert_agree(&[EU, US, AP], AP, 2);
        let is_lost = stage < RECEIVED;
        assert_eq!(regions.state(US).is_content_lost(&id("shop")), is_lost, "stage {stage}");
        assert_eq!((regions.phase(AP), regions.read(AP).is_none()), (None, is_lost), "stage {stage}");
        if is_lost {
            regions.take(US, Step::Keep);
            assert_eq!((regions.phase(US), regions.read(US).as_deref()), (Some(Phase::Kept), Some("first")));
            regions.take(US, Step::Drop);
            assert_eq!((regions.phase(US), regions.read(US)), (None, None));
        }
    }
}

#[test]
fn a_backup_from_before_a_move_there_and_back_is_served_at_the_last_epoch() {
    let mut regions = Regions::new("shop");
    let backup = snapshot(&regions.all[US]);
    regions.move_to(AP);
    regions.write(AP, "lost");
    regions.move_to(US);
    regions.exchange();
    regions.restore(US, &backup);
    regions.assert_agree(&[EU, US, AP], US, 3);
    assert_eq!(regions.read(US).as_deref(), Some("first"));
    regions.move_to(EU);
    assert_eq!((regions.serving(), regions.read(EU).as_deref()), (vec![EU], Some("first")));
}

#[test]
fn a_kept_parcel_is_sent_only_to_an_heir_that_has_never_opened_it() {
    let mut regions = Regions::at(0);
    let backup = snapshot(&regions.all[US]);
    regions.run(0..LEFT);
    regions.exchange();
    regions.restore(US, &backup);
    assert_eq!((regions.phase(US), regions.serving()), (Some(Phase::Kept), vec![]));
    regions.take(US, Step::Send);
    // The pages of the lost history go first.
    regions.take(AP, Step::Expect(Revision(7)));
    regions.take(AP, Step::Discard);
    regions.take(AP, Step::Expect(Revision(7)));
    regions.run(LEFT..OVER);
    regions.exchange();
    regions.assert_agree(&[EU, US, AP], AP, 2);
    assert_eq!(regions.read(AP).as_deref(), Some("first"));

    regions.restore(US, &backup);
    assert!(matches!(regions.refuses(US, Step::Send), Refusal::Changed { .. }));
}
