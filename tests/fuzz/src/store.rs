//! Targets for the state machine: log commands, snapshots, workspace backups and the backup file format.

use std::io::{Read, Write};
use std::net::SocketAddr;

use bytes::Bytes;
use hanse_backup::head::{Head, Subject};
use hanse_backup::reader::Reader;
use hanse_backup::writer::Writer;
use hanse_base::id::{DaemonId, RegionName, Revision};
use hanse_store::adoption::Adoption;
use hanse_store::backup::{ClusterReader, Saved};
use hanse_store::budget::Limits;
use hanse_store::budget::report::Report;
use hanse_store::history::HistoryLimits;
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::record;
use hanse_store::restored::Learned;
use hanse_store::roster::{Member, MemberRole, MembershipChange};
use hanse_store::snapshot::restore;
use hanse_store::staged::Stage;
use hanse_store::state::State;
use hanse_store::txn::{NewWorkspace, Operation, Outcome, Precondition, Region, Txn};
use hanse_store::yielding::Yielding;
use hanse_tree::document::DocumentId;

use crate::handover::{revived, there_and_back};
use crate::input;
use crate::names::{group, id};
use crate::target::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "store-command", run: command, seeds: commands },
    Target { name: "store-outcome", run: outcome, seeds: outcomes },
    Target { name: "store-apply", run: apply, seeds: logs },
    Target { name: "store-snapshot", run: snapshot, seeds: snapshots },
    Target { name: "store-backup", run: backup, seeds: backups },
    Target { name: "backup-file", run: backup_file, seeds: backup_files },
];

pub(crate) fn key(resource: &str, cluster: &str, namespace: &str, name: &str) -> Key {
    Key::new(resource, &id(cluster), namespace, name).expect("it is a key")
}

pub(crate) fn draft(data: &str) -> Draft {
    let start = r#"{"metadata":{"uid":"u","resourceVersion":""#;
    let bytes = Bytes::from(format!(r#"{start}"}},"data":"{data}"}}"#));
    Draft { bytes, revision_at: u32::try_from(start.len()).expect("it is short"), ..Draft::default() }
}

fn region() -> RegionName {
    RegionName::new("eu").expect("it is a name")
}

pub(crate) fn workspace(own: &str, parent: &str, name: &str) -> NewWorkspace {
    NewWorkspace {
        id: id(own),
        parent: id(parent),
        name: name.to_owned(),
        reserved: false,
        content: Bytes::from_static(br#"{"metadata":{"uid":"u"},"spec":{},"status":{"phase":"Ready"}}"#),
        objects: vec![(key("namespaces", own, "", "default"), draft("ns"))],
    }
}

/// A few transactions that cover the life cycle of a group.
fn txns() -> Vec<Txn> {
    let settings = key("configmaps", "root", "default", "settings");
    let member = |number: u16| Member {
        daemon: DaemonId(number.into()),
        name: format!("eu-{number}"),
        role: MemberRole::Voter,
        drained: false,
        peers: SocketAddr::from(([127, 0, 0, 1], 7000 + number)),
        api: String::new(),
    };
    let deleting = Bytes::from_static(br#"{"metadata":{"deletionTimestamp":"2026-01-02T00:00:00Z"}}"#);
    let foreign = DocumentId { group: group("us"), ordinal: 0, generation: 0 };
    let operations = [
        vec![Operation::Describe(Region { name: region(), url: "https://eu".into(), founder: group("eu") })],
        vec![Operation::FoundRoot(vec![(key("namespaces", "root", "", "default"), draft("ns"))])],
        vec![Operation::Membership(MembershipChange::Seed { members: vec![member(1)], neighbours: Vec::new() })],
        vec![Operation::Membership(MembershipChange::PutMember { version: 1, member: member(2) })],
        vec![Operation::CreateWorkspace(workspace("w1", "root", "org"))],
        vec![Operation::ReserveName { parent: id("root"), name: "next".into(), id: id("w2") }],
        vec![Operation::CreateWorkspace(workspace("w2", "root", "next"))],
        vec![Operation::MoveWorkspace {
            id: id("w2"),
            version: 1,
            parent: id("w1"),
            name: "n".into(),
            reserved: false,
        }],
        vec![Operation::Put(settings.clone(), draft("a")), Operation::Delete(settings)],
        vec![Operation::UpdateWorkspace { id: id("w2"), version: 2, content: deleting, deleting: true }],
        vec![Operation::Delete(key("namespaces", "w2", "", "default"))],
        vec![Operation::FinishWorkspace { id: id("w2") }],
        vec![Operation::Stage(Stage {
            id: id("w3"),
            position: 0,
            objects: vec![(key("namespaces", "w3", "", "default"), draft("ns"))],
        })],
        vec![Operation::CreateStaged(vec![NewWorkspace { objects: Vec::new(), ..workspace("w3", "root", "back") }])],
        vec![Operation::MergeChanges { document: foreign, sequence: 1, changes: vec![Bytes::from_static(b"junk")] }],
        vec![Operation::RaiseFormat { to: 2, roster: 2 }],
        vec![Operation::RaiseFormat { to: 3, roster: 2 }],
        vec![Operation::Salvage(Learned { group: group("us"), rows: Vec::new(), seen: vec![(0, 0, 9)], whole: true })],
        vec![Operation::RaiseFormat { to: 5, roster: 2 }],
        vec![Operation::Adopt(Adoption { group: group("us"), rows: vec![Bytes::from_static(b"junk")] })],
        vec![Operation::AcceptAdoption(vec![id("w1")])],
    ];
    let guard = Precondition::CountBelow {
        cluster: id("root"),
        namespace: "default".into(),
        resource: "configmaps".into(),
        limit: 5,
        quota: "q".into(),
        item: "count/configmaps".into(),
    };
    let unchanged =
        Precondition::ResourceUnchanged { cluster: id("root"), resource: "secrets".into(), since: Revision(1) };
    let mut txns: Vec<Txn> = operations
        .into_iter()
        .map(|operations| Txn { time_ms: 1_000_000, preconditions: Vec::new(), operations })
        .collect();
    txns[8].preconditions = vec![guard, unchanged, Precondition::ClusterLive(id("root"))];
    txns
}

/// The life cycle, and then writes under a budget, a quota of the whole workspace, and another region's report.
fn budgeted() -> Vec<Txn> {
    let quota = Precondition::ClusterCountBelow {
        cluster: id("w4"),
        resource: "configmaps".into(),
        limit: 5,
        quota: "q".into(),
        item: "count/configmaps".into(),
    };
    let content = Bytes::from_static(br#"{"metadata":{"annotations":{"budget.hanse.dev/objects":"3"}}}"#);
    let report = key("published/records/use", "system:published:us", "system:records", "w4");
    let put = |name| Operation::Put(key("configmaps", "w4", "default", name), draft(name));
    let operations = [
        Operation::RaiseFormat { to: 7, roster: 2 },
        Operation::CreateWorkspace(NewWorkspace { content, ..workspace("w4", "w1", "team") }),
        record::put(&report, &Report { objects: 1, bytes: 100, published: 0 }),
        put("fits"),
        put("exceeds"),
    ];
    let preconditions = vec![quota, Precondition::WithinBudget(Limits::default())];
    let txn = |operation| Txn { time_ms: 1_000_000, preconditions: preconditions.clone(), operations: vec![operation] };
    txns().into_iter().chain(operations.map(txn)).collect()
}

/// The life cycle, and then the operations of format 8.
fn yielding() -> Vec<Txn> {
    let operations = [
        Operation::RaiseFormat { to: 8, roster: 2 },
        Operation::Yield(Yielding::ClaimLast(id("w1"))),
        Operation::Yield(Yielding::Follow(id("w1"), Bytes::from_static(b"junk"))),
        Operation::Yield(Yielding::Forget(id("w1"))),
        Operation::ForgetTombstones(vec![id("w2")]),
    ];
    let txn = |operation| Txn { time_ms: 1_000_000, preconditions: Vec::new(), operations: vec![operation] };
    txns().into_iter().chain(operations.map(txn)).collect()
}

fn commands() -> Vec<Vec<u8>> {
    [budgeted(), yielding(), there_and_back(), revived()].iter().flatten().map(|txn| txn.encode().to_vec()).collect()
}

fn logs() -> Vec<Vec<u8>> {
    [budgeted(), yielding(), there_and_back(), revived()]
        .iter()
        .map(|txns| input::framed(txns.iter().map(Txn::encode)))
        .collect()
}

/// Input: a log command. Checks the round trip.
fn command(bytes: &[u8]) -> bool {
    let Ok(txn) = Txn::decode(bytes) else { return false };
    assert_eq!(Txn::decode(&txn.encode()), Ok(txn));
    true
}

/// The outcome of a command: a decoded value must survive a round trip.
fn outcome(bytes: &[u8]) -> bool {
    let Ok(outcome) = Outcome::decode(bytes) else { return false };
    assert_eq!(Outcome::decode(&outcome.encode()), Ok(outcome));
    true
}

fn outcomes() -> Vec<Vec<u8>> {
    let mut machine = Machine::new(group("eu"));
    let commands: Vec<Bytes> = txns().iter().map(Txn::encode).chain([Bytes::new()]).collect();
    machine.apply_batch(&commands).iter().map(|outcome| outcome.to_vec()).collect()
}

/// Input: length-prefixed commands. For any commands, the state keeps its invariants and two replicas agree.
fn apply(bytes: &[u8]) -> bool {
    let commands: Vec<Bytes> = input::frames(bytes).into_iter().map(Bytes::copy_from_slice).take(32).collect();
    let [mut one, mut other] = [(); 2].map(|()| Machine::new(group("eu")));
    for command in commands.chunks(3) {
        assert_eq!(one.apply_batch(command), other.apply_batch(command));
        one.state().check();
        one.publish();
    }
    let written = written(one.state());
    assert!(written == self::written(other.state()), "two replicas have the same bytes");
    let restored =
        restore(&mut &written[..], &group("eu"), HistoryLimits::default()).expect("what was written is read");
    assert!(self::written(&restored) == written, "a snapshot is the whole state");
    one.state().revision() > Machine::new(group("eu")).state().revision()
}

pub(crate) fn written(state: &State) -> Vec<u8> {
    let mut bytes = Vec::new();
    state.write(&mut bytes).expect("memory takes everything");
    bytes
}

fn grown() -> Machine {
    let mut machine = Machine::new(group("eu"));
    let _outcomes = machine.apply_batch(&txns().iter().map(Txn::encode).collect::<Vec<_>>());
    machine
}

/// Input: a snapshot. An accepted one must satisfy the state's invariants, also after further commands, and survive a
/// round trip.
fn snapshot(bytes: &[u8]) -> bool {
    let read = |mut bytes: &[u8]| restore(&mut bytes, &group("eu"), HistoryLimits::default());
    let Ok(state) = read(bytes) else { return false };
    state.check();
    let once = written(&state);
    assert!(written(&read(&once).expect("what was written is read")) == once);
    let mut machine = Machine::new(group("eu"));
    machine.restore(&mut &once[..]).expect("what was written is read");
    let _outcomes = machine.apply_batch(&txns().iter().map(Txn::encode).collect::<Vec<_>>());
    machine.state().check();
    true
}

fn snapshots() -> Vec<Vec<u8>> {
    let mut machine = Machine::new(group("eu"));
    let mut snapshots = vec![written(grown().state()), written(machine.state())];
    for txn in there_and_back() {
        let _outcomes = machine.apply_batch(&[txn.encode()]);
        if matches!(txn.operations[..], [Operation::Handover(_)]) {
            snapshots.push(written(machine.state()));
        }
    }
    for txns in [revived(), budgeted()] {
        let mut machine = Machine::new(group("eu"));
        let _outcomes = machine.apply_batch(&txns.iter().map(Txn::encode).collect::<Vec<_>>());
        snapshots.push(written(machine.state()));
    }
    snapshots
}

/// Input: a workspace backup. Each object must belong to the workspace that precedes it.
fn backup(bytes: &[u8]) -> bool {
    let Ok(mut reader) = ClusterReader::new(bytes) else { return false };
    let mut cluster = None;
    loop {
        match reader.next_saved() {
            Ok(Some(Saved::Cluster(saved))) => cluster = Some(saved.id),
            Ok(Some(Saved::Object { key, .. })) => assert_eq!(Some(key.cluster()), cluster),
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn backups() -> Vec<Vec<u8>> {
    let machine = grown();
    let mut bytes = Vec::new();
    machine.state().write_clusters(&[id("w1"), id("w3")], &mut bytes).expect("they are at home here");
    vec![bytes]
}

/// Verifies the input as a raw backup file. Also writes a file from the input as header and body, which must read back
/// unchanged.
fn backup_file(bytes: &[u8]) -> bool {
    let raw = hanse_backup::reader::verify(bytes).is_ok();
    let [head, body] = input::parts(bytes);
    let Ok(head) = serde_json::from_slice::<Head>(head) else { return raw };
    let mut writer = Writer::new(Vec::new(), &head).expect("heads of few bytes are written");
    writer.write_all(body).expect("memory takes everything");
    let (file, whole) = writer.finish().expect("memory takes everything");
    let (mut reader, read) = Reader::new(&file[..]).expect("what was written is read");
    let mut contents = Vec::new();
    reader.read_to_end(&mut contents).expect("what was written is read");
    assert_eq!((read, contents), (head, body.to_vec()));
    assert_eq!(reader.finish().expect("what was written is whole"), whole);
    true
}

fn backup_files() -> Vec<Vec<u8>> {
    let head = Head {
        subject: Subject::Workspace { path: "root:org".into(), cluster: "w1".into(), recursive: true },
        federation: "f".into(),
        region: "eu".into(),
        group: "eu".into(),
        revision: 42,
        time_ms: 1_700_000_000_000,
        daemon_version: "0.1.0".into(),
        term: 3,
        index: 99,
        workspaces: 2,
        objects: 7,
    };
    let text = serde_json::to_string(&head).expect("it is written to memory");
    let mut writer = Writer::new(Vec::new(), &head).expect("it is short");
    writer.write_all(b"body").expect("memory takes everything");
    vec![input::joined([&text, "body"]), writer.finish().expect("memory takes everything").0]
}
