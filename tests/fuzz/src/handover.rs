//! Targets for a workspace's move: the requests of a source, and the label of its parcel. And for its restore under its
//! own id.

use std::sync::LazyLock;

use bytes::Bytes;
use hanse_base::id::{Epoch, RegionName, Revision};
use hanse_store::format;
use hanse_store::handover::revival::Revival;
use hanse_store::handover::{Handover, HandoverRequest, Page, Step};
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::staged::Stage;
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
    Target { name: "store-revival", run: revival, seeds: revivals },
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
        self.commit(txn_of(vec![operation]));
    }

    fn commit(&mut self, txn: Txn) {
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

    /// Creates a workspace, and deletes it.
    fn bury(&mut self, own: &str) {
        let content = Bytes::from_static(br#"{"metadata":{"deletionTimestamp":"2026-01-02T00:00:00Z"}}"#);
        self.commit(txn_of(vec![
            Operation::CreateWorkspace(workspace(own, "root", own)),
            Operation::UpdateWorkspace { id: id(own), version: 1, content, deleting: true },
            Operation::Delete(key("namespaces", own, "", "default")),
            Operation::FinishWorkspace { id: id(own) },
        ]));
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

fn txn_of(operations: Vec<Operation>) -> Txn {
    Txn { time_ms: TIME_MS, preconditions: Vec::new(), operations }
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

fn replica(state: &State) -> Machine {
    let mut machine = Machine::new(state.group().clone());
    machine.restore(&mut &written(state)[..]).expect("what was written is read");
    machine
}

/// Returns whether a transaction is done. The state must keep its invariants, and survive a snapshot.
fn applies(machine: &mut Machine, txn: &Txn) -> bool {
    let outcome = Outcome::decode(&machine.apply_batch(&[txn.encode()])[0]);
    machine.state().check();
    assert!(written(replica(machine.state()).state()) == written(machine.state()));
    matches!(outcome, Ok(Outcome::Done { .. }))
}

/// Applies a step of `us` at `eu`. A whole parcel must open. Returns whether the step was taken.
fn take(handover: &Handover) -> bool {
    let mut machine = replica(&EXPECTING.0);
    let mut apply = |handover: Handover| {
        (applies(&mut machine, &handover.txn(TIME_MS)), machine.state().transit(&id("w1")).map(|transit| transit.phase))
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

/// `eu` holds its own tombstone `t1`, and `t2` as the heir of `us`. It serves `w3`. `us` holds `t3`, and serves `w1`.
fn heir() -> Side {
    let [mut eu, mut us] = sides();
    eu.apply(Operation::CreateWorkspace(workspace("w3", "root", "live")));
    eu.bury("t1");
    us.bury("t2");
    us.bury("t3");
    us.commit(bequest("t2", "eu"));
    eu.merge(&us);
    eu
}

static HEIR: LazyLock<State> = LazyLock::new(|| heir().machine.snapshot());

fn bequest(own: &str, to: &str) -> Txn {
    txn_of(vec![Operation::Revival(Revival::Bequeath { ids: vec![id(own)], heir: group(to) })])
}

/// Restores a workspace under its own id, with a copy below it.
fn restoration(own: &str) -> Txn {
    let mut workspaces = vec![workspace(own, "root", "back"), workspace("w4", own, "copy")];
    let objects = workspaces.iter_mut().flat_map(|new| std::mem::take(&mut new.objects)).collect();
    let (kept, signer) = (vec![(id(own), Epoch(1))], Some(group("us")));
    txn_of(vec![
        Operation::Stage(Stage { id: id("stage"), position: 0, objects }),
        Operation::Revival(Revival::Restore { stage: id("stage"), workspaces, kept, signer }),
    ])
}

/// The log of `eu`, which passes one tombstone on, and restores another as its heir.
pub(crate) fn revived() -> Vec<Txn> {
    let mut eu = heir();
    eu.commit(bequest("t1", "us"));
    eu.commit(restoration("t2"));
    eu.log
}

/// Input: a command that restores or bequeaths. Only the ids that the group holds may change, and they are served again
/// only at a higher epoch.
fn revival(bytes: &[u8]) -> bool {
    let is_meant = |operation: &Operation| matches!(operation, Operation::Stage(_) | Operation::Revival(_));
    let Some(txn) = Txn::decode(bytes).ok().filter(|txn| txn.operations.iter().all(is_meant)) else { return false };
    let mut machine = replica(&HEIR);
    let is_done = applies(&mut machine, &txn);
    let state = machine.state();
    for other in ["t3", "w1", "w3"].map(id) {
        let [before, now] = [&*HEIR, state].map(|it| it.tree().get(&other).map(|node| (&node.owner, &node.row)));
        assert_eq!(before, now);
    }
    for held in ["t1", "t2"].map(id) {
        assert!(state.cluster(&held).is_none_or(|cluster| cluster.epoch > Epoch(1)));
    }
    is_done
}

fn revivals() -> Vec<Vec<u8>> {
    let txns = ["t1", "t2", "t3", "w3"].into_iter().flat_map(|own| [restoration(own), bequest(own, "ap")]);
    txns.map(|txn| txn.encode().to_vec()).collect()
}
