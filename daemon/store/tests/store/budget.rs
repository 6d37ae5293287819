//! The use of subtrees is counted exactly, and a budgeted transaction fits every budget that it draws on.

use hanse_base::id::ClusterId;
use hanse_store::budget::tally::{BOUND_DEFINITIONS, Use};
use hanse_store::budget::{Excess, Limits, Measure, defaults_of};
use hanse_store::key::{Key, Scope};
use hanse_store::machine::Machine;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Refusal, Txn};
use hanse_store::workspace::WORKSPACES;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};
use serde_json::json;

use crate::rig::{
    apply, configmap, create, deliver, done, guarded, id, key, machine, put, raise, raised, refused, reloaded, rename,
    txn, update,
};

const ROLES: &str = "clusterroles.rbac.authorization.k8s.io";
const EXPORTS: &str = "apiexports.apis.kcp.io";
const ACCOUNTS: &str = "serviceaccounts";

fn within(defaults: Limits, operations: Vec<Operation>) -> Txn {
    guarded(vec![Precondition::WithinBudget(defaults)], operations)
}

/// A transaction under the annotations alone.
fn budgeted(operation: Operation) -> Txn {
    within(Limits::NONE, vec![operation])
}

fn version(state: &State, workspace: &str) -> u64 {
    state.tree().get(&id(workspace)).map_or(1, |node| node.row.version)
}

/// `root:a:b` and `root:c`, each with one object.
fn three(mut machine: Machine) -> Machine {
    done(&mut machine, txn(vec![create("a", "root", "a"), create("b", "a", "b"), create("c", "root", "c")]));
    machine
}

/// Gives `a` one budget, which is this much above its use.
fn leave_room(machine: &mut Machine, measure: Measure, room: u64) {
    let limit = machine.state().used(&id("a")).of(measure) + room;
    let annotation = format!("budget.hanse.dev/{}", measure.name());
    let content = json!({"metadata": {"annotations": {(annotation): limit.to_string()}}}).to_string().into();
    let version = version(machine.state(), "a");
    done(machine, txn(vec![Operation::UpdateWorkspace { id: id("a"), version, content, deleting: false }]));
}

fn excess(machine: &mut Machine, txn: Txn) -> Excess {
    match refused(machine, txn) {
        Refusal::OverBudget(excess) => *excess,
        other => panic!("refused for another reason: {other}"),
    }
}

#[test]
fn each_measure_of_an_ancestor_refuses_and_spares_other_subtrees() {
    let large = "x".repeat(500);
    let sized = |resource: &str, cluster: &str| put(&key(resource, cluster, "", "o"), &large);
    let table = [
        (Measure::Bytes, 500, sized("secrets", "b"), sized("secrets", "c")),
        (Measure::Bytes, 500, put(&definition("b"), &large), put(&definition("c"), &large)),
        (Measure::Objects, 0, sized("secrets", "b"), sized("secrets", "c")),
        (Measure::Workspaces, 0, create("d", "b", "d"), create("d", "c", "d")),
        (Measure::Workspaces, 0, rename("c", 1, "b", "c"), rename("b", 1, "a", "renamed")),
        (Measure::Depth, 1, create("d", "b", "d"), create("d", "a", "d")),
        (Measure::Depth, 1, rename("c", 1, "b", "c"), rename("c", 1, "a", "c")),
        (Measure::Published, 500, sized(ROLES, "b"), sized(ACCOUNTS, "b")),
    ];
    for (measure, room, over, fitting) in table {
        let mut machine = three(raised("eu"));
        leave_room(&mut machine, measure, room);
        let excess = excess(&mut machine, budgeted(over));
        assert_eq!((excess.measure, &*excess.path), (measure, "root:a"));
        assert!(excess.to_string().ends_with(&format!("hanse ws budget root:a --{} AMOUNT", measure.name())));
        done(&mut machine, budgeted(fitting));
    }
}

#[test]
fn the_first_export_publishes_the_providers_service_accounts() {
    let mut machine = three(raised("eu"));
    done(&mut machine, txn(vec![put(&key(ACCOUNTS, "b", "", "o"), &"x".repeat(500))]));
    leave_room(&mut machine, Measure::Published, 500);
    assert_eq!(excess(&mut machine, budgeted(put(&key(EXPORTS, "b", "", "o"), ""))).measure, Measure::Published);
    done(&mut machine, budgeted(put(&key(EXPORTS, "a", "", "o"), "")));
}

#[test]
fn the_transactions_of_one_entry_share_the_room() {
    let mut machine = three(raised("eu"));
    leave_room(&mut machine, Measure::Objects, 3);
    let both = |number: usize| budgeted(put(&configmap(["a", "b"][number % 2], &format!("o{number}")), ""));
    let mut txns: Vec<Txn> = (0..5).map(both).collect();
    txns.extend([txn(vec![Operation::Delete(configmap("a", "o0"))]), both(5), both(6)]);
    let outcomes = apply(&mut machine, &txns);
    let passed: Vec<bool> = outcomes.iter().map(|outcome| matches!(outcome, Outcome::Done { .. })).collect();
    assert_eq!(passed, [true, true, true, false, false, true, true, false]);
}

#[test]
fn data_far_over_a_budget_changes_within_its_size_class() {
    let mut machine = three(raised("eu"));
    let sized = |name: &str, bytes: usize| put(&configmap("b", name), &"x".repeat(bytes));
    done(&mut machine, txn(vec![sized("o", 1_000)]));
    leave_room(&mut machine, Measure::Bytes, 0);
    excess(&mut machine, budgeted(sized("o", 1_001)));
    done(&mut machine, txn(vec![sized("restored", 10_000)]));
    done(&mut machine, budgeted(sized("o", 4_000)));
    excess(&mut machine, budgeted(sized("o", 4_100)));
    excess(&mut machine, budgeted(sized("new", 0)));
    done(&mut machine, budgeted(sized("restored", 9_000)));
    done(&mut machine, budgeted(Operation::Delete(configmap("b", "restored"))));
}

#[test]
fn a_workspace_that_is_being_deleted_does_not_grow_beyond_its_parents_budget() {
    let mut machine = three(raised("eu"));
    done(&mut machine, txn(vec![update("b", 1, "", true)]));
    leave_room(&mut machine, Measure::Bytes, 0);
    excess(&mut machine, budgeted(update("b", 2, &"x".repeat(1_000), true)));
}

#[test]
fn an_older_format_checks_before_the_proposal() {
    let mut machine = three(machine("eu"));
    let write = || txn(vec![put(&configmap("b", "o"), "")]);
    let objects = |limit| Limits::NONE.with(Measure::Objects, limit);
    assert_eq!(write().budgeted(machine.state(), objects(3)), Ok(write()), "older programs read it");
    assert!(matches!(write().budgeted(machine.state(), objects(2)), Err(Refusal::OverBudget(_))));
    raise(&mut machine);
    let proposed = write().budgeted(machine.state(), objects(2)).unwrap();
    assert_eq!(excess(&mut machine, proposed).workspace, id("a"));
}

#[test]
fn only_root_and_the_parent_of_homes_have_no_defaults() {
    let defaults = Limits::default();
    for (workspace, is_free) in [("root", true), ("homes", true), ("homes-2", true), ("homes-x", false), ("a", false)] {
        assert_eq!(*defaults_of(workspace, &defaults) == Limits::NONE, is_free, "{workspace}");
    }
}

#[test]
fn the_bytes_of_the_precondition_and_of_its_refusal_stay() {
    let limits = [Measure::Bytes, Measure::Objects, Measure::Workspaces, Measure::Depth, Measure::Published];
    let limits = limits.into_iter().zip(1..).fold(Limits::NONE, |all, (measure, limit)| all.with(measure, limit));
    let command = Txn { time_ms: 1, ..within(limits, vec![]) };
    assert_eq!(&command.encode()[..], b"\x08\x01\x01\x0a\x01\x02\x03\x04\x05\x00");
    assert_eq!(Txn::decode(&command.encode()), Ok(command));
    let excess =
        Excess { workspace: id("w"), path: "p".into(), measure: Measure::Published, used: 1, requested: 2, limit: 300 };
    let outcome = Outcome::Refused(Refusal::OverBudget(Box::new(excess)));
    assert_eq!(&outcome.encode()[..], b"\x02\x01\x0a\x01w\x01p\x04\x01\x02\xac\x02");
    assert_eq!(Outcome::decode(&outcome.encode()), Ok(outcome));
}

/// The workspaces of the property test. Those at even positions are at home in `eu`, the others in `us`.
const IDS: [&str; 7] = ["root", "w1", "w2", "w3", "w4", "w5", "w6"];
const OBJECTS_MAX: u64 = 4;

fn definition(provider: &str) -> Key {
    key(BOUND_DEFINITIONS, "system:x", "", &format!("{provider}:d"))
}

fn lineage(state: &State, workspace: &str) -> Vec<ClusterId> {
    [id(workspace)].into_iter().chain(state.tree().ancestors(&id(workspace)).cloned()).collect()
}

/// The model: the use of a subtree, from a scan of its objects.
fn counted(state: &State, top: &ClusterId) -> Use {
    let mut sum = Use::default();
    for member in IDS.into_iter().filter(|member| lineage(state, member).contains(top)) {
        let sizes = |resource: &str| -> Vec<u64> {
            let scope = Scope::all(resource);
            let own = state.list(&scope, None).filter(|(key, _)| key.cluster_str() == member);
            own.map(|(_, object)| object.bytes().len() as u64).collect()
        };
        let bytes = |resource: &str| sizes(resource).into_iter().sum::<u64>();
        for resource in ["namespaces", "secrets", ROLES, EXPORTS, ACCOUNTS] {
            sum.objects += sizes(resource).len() as u64;
            sum.bytes += bytes(resource);
        }
        sum.published += bytes(ROLES) + bytes(EXPORTS) + if bytes(EXPORTS) > 0 { bytes(ACCOUNTS) } else { 0 };
        sum.workspaces += sizes(WORKSPACES).len() as u64;
        let tombstones = state.tree().iter().filter(|(_, node)| node.row.deleted && node.parent == Some(id(member)));
        sum.derived += tombstones.count() as u64 * hanse_store::tombstone::TOMBSTONE_BYTES;
        sum.derived += bytes(WORKSPACES) + state.get(&definition(member)).map_or(0, |it| it.bytes().len() as u64);
    }
    sum
}

/// Puts an object under a budget, and checks the outcome against the model.
fn put_within(machine: &mut Machine, workspace: &str, object: &Key, data: &str) {
    let state = machine.state();
    let is_full = |id: &ClusterId| id.as_str() != "root" && counted(state, id).objects >= OBJECTS_MAX;
    let is_new = state.get(object).is_none() && state.cluster(&id(workspace)).is_some();
    let is_over = is_new && lineage(state, workspace).iter().any(is_full);
    let write = within(Limits::NONE.with(Measure::Objects, OBJECTS_MAX), vec![put(object, data)]);
    let outcome = apply(machine, &[write]).remove(0);
    assert_eq!(matches!(outcome, Outcome::Refused(Refusal::OverBudget(_))), is_over, "{outcome:?}");
}

/// One random action at the home of a workspace. The state machine may refuse it.
fn act(home: &mut Machine, away: &mut Machine, workspace: &str, (action, choice): (u8, usize)) {
    let (state, other) = (home.snapshot(), IDS[choice % IDS.len()]);
    let object = key(["secrets", ROLES, EXPORTS, ACCOUNTS][choice % 4], workspace, "", "o");
    let data = "x".repeat(choice % 100);
    let moved = |child: &str, parent: &str| rename(child, version(&state, child), parent, child);
    let operations = match action {
        0..=3 => return put_within(home, workspace, &object, &data),
        4 => vec![Operation::Delete(object)],
        5..=7 => vec![create(workspace, other, workspace)],
        8 | 9 => vec![moved(workspace, other)],
        // A child and its parent swap places.
        10 | 11 => match &lineage(&state, workspace)[..] {
            [_, parent, above, ..] => vec![moved(workspace, above.as_str()), moved(parent.as_str(), workspace)],
            _ => return,
        },
        12 => {
            let id = id(workspace);
            let content = state.cluster_content(&id, None).filter(|key| key.resource() != WORKSPACES);
            let mut operations = vec![update(workspace, version(&state, workspace), "", true)];
            operations.extend(content.cloned().map(Operation::Delete));
            operations.push(Operation::FinishWorkspace { id });
            operations
        }
        13 => vec![put(&definition(other), &data)],
        14 => vec![Operation::Delete(definition(other))],
        15 => {
            *home = reloaded(home);
            return;
        }
        _ => return deliver(home, away),
    };
    apply(home, &[txn(operations)]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn the_use_of_every_subtree_is_that_of_a_scan(acts in vec((1..IDS.len(), 0..20_u8, any::<usize>()), 0..80)) {
        let (mut eu, mut us) = (raised("eu"), raised("us"));
        done(&mut eu, txn(vec![create("w2", "root", "w2"), create("w4", "w2", "w4")]));
        deliver(&eu, &mut us);
        done(&mut us, txn(vec![create("w1", "w4", "w1"), create("w3", "w1", "w3")]));
        for (number, action, choice) in acts {
            let (home, away) = if number.is_multiple_of(2) { (&mut eu, &mut us) } else { (&mut us, &mut eu) };
            act(home, away, IDS[number], (action, choice));
            for state in [eu.state(), us.state()] {
                for top in IDS.map(id) {
                    assert_eq!(state.used(&top), counted(state, &top), "{top} in {}", state.group());
                }
            }
        }
    }
}
