//! Targets for a workspace's move: the requests of a source, and the label of its parcel.

use std::sync::LazyLock;

use hanse_base::id::{Epoch, RegionName, Revision};
use hanse_store::format;
use hanse_store::handover::{Handover, HandoverRequest, Page, Step};
use hanse_store::history::HistoryLimits;
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::snapshot::restore;
use hanse_store::state::State;
use hanse_store::transit::{DOORS, Phase, scope};
use hanse_store::txn::{Operation, Outcome, Region, Txn};
use serde_json::{Value, json};

use crate::names::{group, id};
use crate::store::{draft, key, workspace, written};
use crate::target::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "store-handover", run: request, seeds: requests },
    Target { name: "store-parcel-label", run: label, seeds: labels },
];

const TIME_MS: u64 = 1_000_000;

/// A group, and its log.
struct Side {
    machine: Machine,
    log: Vec<Txn>,
}

impl Side {
    fn new(name: &str) -> Self {
        let mut side = Self { machine: Machine::new(group(name)), log: Vec::new() };
        let region = RegionName::new(name).expect("it is a name");
        side.apply(Operation::Describe(Region { name: region, url: format!("https://{name}"), founder: group("eu") }));
        side.apply(Operation::RaiseFormat { to: format::WITH_MOVES, roster: 0 });
        side
    }

    fn apply(&mut self, operation: Operation) {
        let txn = Txn { time_ms: TIME_MS, preconditions: Vec::new(), operations: vec![operation] };
        let outcome = Outcome::decode(&self.machine.apply_batch(&[txn.encode()])[0]);
        assert!(matches!(outcome, Ok(Outcome::Done { .. })), "{txn:?}: {outcome:?}");
        self.log.push(txn);
    }

    fn merge(&mut self, other: &Self) {
        let cursor = self.machine.state().cursor(other.machine.state().group());
        for change in other.machine.state().changes().changes_after(&cursor, usize::MAX, usize::MAX).changes {
            let (document, sequence) = (change.document, change.sequence);
            self.apply(Operation::MergeChanges { document, sequence, changes: vec![change.bytes] });
        }
    }

    fn step(&mut self, peer: &Self, epoch: u64, step: Step) {
        let peer = peer.machine.state().group().clone();
        self.apply(Operation::Handover(Handover { id: id("w1"), epoch: Epoch(epoch), peer, step }));
    }

    /// Lets `w1` leave for a target. Returns its parcel, as one page.
    fn leave(&mut self, target: &mut Self, epoch: u64) -> Page {
        target.merge(self);
        self.step(target, epoch, Step::Offer);
        target.step(self, epoch, Step::Expect(Revision(0)));
        self.step(target, epoch, Step::Leave);
        let (state, moving) = (self.machine.state(), id("w1"));
        let scopes: Vec<_> = state.moving_resources(&moving).map(|resource| scope(resource, &moving)).collect();
        let objects = scopes.iter().flat_map(|scope| state.list(scope, None));
        let objects = objects.map(|(key, object)| (key.clone(), Some(object.draft()))).collect();
        Page { revision: state.revision(), objects, is_synced: true, total: Some(state.moving_objects(&moving)) }
    }

    fn give(&mut self, target: &mut Self, epoch: u64) {
        let page = self.leave(target, epoch);
        target.step(self, epoch, Step::Receive(page));
        target.step(self, epoch, Step::Open);
        self.merge(target);
        self.step(target, epoch, Step::Drop);
        self.step(target, epoch, Step::Discard);
    }
}

/// `eu`, and `us` with the workspace `w1`.
fn sides() -> [Side; 2] {
    let [eu, mut us] = ["eu", "us"].map(Side::new);
    us.apply(Operation::CreateWorkspace(workspace("w1", "root", "org")));
    us.apply(Operation::Put(key(DOORS[1], "w1", "", "cluster"), draft("door")));
    us.apply(Operation::ReserveName { parent: id("w1"), name: "next".into(), id: id("w2") });
    [eu, us]
}

/// The log of `eu`, at which a workspace arrives and which it leaves again.
pub(crate) fn there_and_back() -> Vec<Txn> {
    let [mut eu, mut us] = sides();
    us.give(&mut eu, 1);
    eu.give(&mut us, 2);
    eu.log
}

/// The state of `eu` when it expects `w1`, and the page that `us` would send.
static EXPECTING: LazyLock<(State, Page)> = LazyLock::new(|| {
    let [mut eu, mut us] = sides();
    let page = us.leave(&mut eu, 1);
    (eu.machine.snapshot(), page)
});

/// Applies a step of `us` at `eu`. A whole parcel must open, and the state must survive a snapshot. Returns whether the
/// step was taken.
fn take(handover: &Handover) -> bool {
    let read = |bytes: &[u8]| restore(&mut &*bytes, &group("eu"), HistoryLimits::default());
    let mut machine = Machine::new(group("eu"));
    machine.restore(&mut &written(&EXPECTING.0)[..]).expect("what was written is read");
    let mut apply = |handover: Handover| {
        let outcome = Outcome::decode(&machine.apply_batch(&[handover.txn(TIME_MS).encode()])[0]);
        machine.state().check();
        let once = written(machine.state());
        assert!(written(&read(&once).expect("what was written is read")) == once);
        (matches!(outcome, Ok(Outcome::Done { .. })), machine.state().transit(&id("w1")).map(|transit| transit.phase))
    };
    let (is_taken, phase) = apply(handover.clone());
    if phase == Some(Phase::Received) {
        assert_eq!(apply(Handover { step: Step::Open, ..handover.clone() }), (true, None), "a whole parcel opens");
    }
    is_taken
}

/// Input: a source's request. Checks the round trip, and its step at a target.
fn request(bytes: &[u8]) -> bool {
    let Ok(request) = HandoverRequest::decode(bytes) else { return false };
    assert_eq!(HandoverRequest::decode(&request.encode()).as_ref(), Ok(&request));
    let HandoverRequest { id, epoch, step, .. } = request;
    step.is_none_or(|step| take(&Handover { id, epoch, peer: group("us"), step }))
}

fn requests() -> Vec<Vec<u8>> {
    let last = EXPECTING.1.clone();
    let earlier = Page { total: None, ..last.clone() };
    let steps = [Step::Expect(Revision(0)), Step::Receive(earlier), Step::Receive(last), Step::Drop];
    let request = |step| HandoverRequest { id: id("w1"), epoch: Epoch(1), step, after: Revision(7) }.encode().to_vec();
    steps.into_iter().map(Some).chain([None]).map(request).collect()
}

fn label_key() -> Key {
    key("parcel/labels", "w1", "", "label")
}

/// Input: the JSON of a parcel's label.
fn label(bytes: &[u8]) -> bool {
    let Ok(spec) = serde_json::from_slice::<Value>(bytes) else { return false };
    let mut page = EXPECTING.1.clone();
    page.objects.push((label_key(), Draft::of(&json!({"metadata": {}, "spec": spec}))));
    take(&Handover { id: id("w1"), epoch: Epoch(1), peer: group("us"), step: Step::Receive(page) })
}

fn labels() -> Vec<Vec<u8>> {
    let drafts = EXPECTING.1.objects.iter().filter(|(key, _)| *key == label_key()).flat_map(|(_, draft)| draft);
    let objects = drafts.map(|draft| serde_json::from_slice::<Value>(&draft.bytes).expect("a draft is JSON"));
    objects.map(|object| object["spec"].to_string().into_bytes()).collect()
}
