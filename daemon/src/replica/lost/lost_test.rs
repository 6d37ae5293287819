//! From a log to the files.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use bytes::Bytes;
use hanse_api_http::yaml;
use hanse_base::disk::RealDisk;
use hanse_base::id::{DaemonId, GroupId, LogIndex, RegionName, Revision, Term};
use hanse_raft::config::GroupConfig;
use hanse_raft::machine::Machine as _;
use hanse_raft::restore::{Origin, restore};
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::machine::Machine;
use hanse_store::object::Draft;
use hanse_store::record;
use hanse_store::txn::{NewWorkspace, Operation, Outcome, Region};
use proptest::prelude::{Just, Strategy, any};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value, json};

use super::loss::by_workspace;
use super::trail::{TrailedMachine, is_own};
use super::{LostArgs, lost, manifest};
use crate::replica::home::StateSnapshot;
use crate::testing::{cluster, config, group, txn};

fn key(resource: &str, name: &str) -> Key {
    Key::new(resource, &cluster("root"), "", name).unwrap()
}

fn put(resource: &str, name: &str) -> Operation {
    put_object(resource, &json!({"metadata": {"name": name, "uid": format!("uid-{name}")}}))
}

fn put_object(resource: &str, object: &Value) -> Operation {
    Operation::Put(key(resource, object["metadata"]["name"].as_str().unwrap()), Draft::of(object).unwrap())
}

fn delete(name: &str) -> Operation {
    Operation::Delete(key("things", name))
}

fn create(name: &str) -> Operation {
    Operation::CreateWorkspace(NewWorkspace {
        id: cluster(&format!("id-{name}")),
        parent: cluster("root"),
        name: name.to_owned(),
        reserved: false,
        content: Bytes::from_static(br#"{"metadata":{},"spec":{},"status":{"phase":"Ready"}}"#),
        objects: Vec::new(),
    })
}

/// The files, by name, for a log of one entry of which the region has kept the first part.
fn files(kept: Vec<Operation>, later: Vec<Operation>) -> BTreeMap<String, String> {
    let eu = GroupId::new("eu").unwrap();
    let region = Region { name: RegionName::new("eu").unwrap(), url: "https://eu".to_owned(), founder: eu.clone() };
    let founding = [Operation::Describe(region), Operation::FoundRoot(Vec::new())];
    let mut commands: Vec<Bytes> = founding.into_iter().chain(kept).map(|one| txn(one).encode()).collect();
    let mut standby = Machine::new(eu.clone());
    standby.apply_batch(&commands);
    commands.extend(later.into_iter().map(|one| txn(one).encode()));
    let machine = Machine::new(eu);
    let hub = Arc::clone(machine.hub());
    let (mut machine, trail) = TrailedMachine::new(machine, standby.state().revision());
    for outcome in machine.apply(LogIndex(1), &commands).unwrap() {
        let outcome = Outcome::decode(&outcome).unwrap();
        assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
    }
    machine.publish();
    let (state, trail) = (hub.view(), trail.lock().unwrap());
    let mut files = BTreeMap::new();
    for loss in by_workspace(&state, &trail) {
        let mut text = Vec::new();
        manifest::write(&mut text, &state, &trail, &loss).unwrap();
        files.insert(loss.file_name(), String::from_utf8(text).unwrap());
    }
    files
}

/// The objects that kubectl finds in a file.
fn objects(text: &str) -> Vec<Value> {
    let documents = text.split("\n---\n").map(|document| yaml::to_json(document.as_bytes()).unwrap().value);
    documents.filter(|document| !document.is_null()).collect()
}

fn names(text: &str) -> Vec<Value> {
    objects(text).iter().map(|object| object["metadata"]["name"].clone()).collect()
}

#[test]
fn a_revision_inside_an_entry_divides_the_kept_from_the_lost() {
    let mut kept = Vec::from(["same", "changed", "gone", "again", "early"].map(|name| put("things", name)));
    kept.push(delete("early"));
    let later = vec![
        put("things", "changed"),
        delete("gone"),
        delete("again"),
        put("things", "again"),
        put("things", "brief"),
        delete("brief"),
        put("apples", "apple"),
        put("namespaces", "space"),
        put("published/things", "copy"),
        put("shards.core.kcp.io", "us"),
        record::put(&record::key("kind", "fact"), &1),
    ];
    let files = files(kept, later);
    assert_eq!(files.keys().collect::<Vec<_>>(), ["root.yaml"]);
    let text = &files["root.yaml"];
    assert_eq!(names(text), ["space", "apple", "again", "changed"], "{text}");
    let deleted: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("# deleted: things/")).collect();
    assert_eq!(deleted.len(), 2, "{text}");
    assert!(deleted[0].starts_with("again (uid uid-again)") && deleted[0].ends_with("has its name"), "{text}");
    assert!(deleted[1].starts_with("gone (uid uid-gone)"), "{text}");
    assert!(!text.contains("shards") && !text.contains("unknown"), "{text}");
}

#[test]
fn a_new_workspace_can_be_applied_and_a_moved_or_deleted_one_cannot() {
    let end = |name: &str| Operation::UpdateWorkspace {
        id: cluster(name),
        version: 1,
        content: Bytes::from_static(br#"{"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"}}"#),
        deleting: true,
    };
    let (id, parent, name) = (cluster("id-moved"), cluster("id-same"), "here".to_owned());
    let later = vec![
        create("new"),
        Operation::MoveWorkspace { id, version: 1, parent, name, reserved: false },
        end("id-ending"),
        end("id-gone"),
        Operation::FinishWorkspace { id: cluster("id-gone") },
    ];
    let files = files(["same", "moved", "ending", "gone"].map(create).into(), later);
    assert_eq!(files.keys().collect::<Vec<_>>(), ["id-same.yaml", "root.yaml"]);
    let (root, same) = (&files["root.yaml"], &files["id-same.yaml"]);
    let new = json!({"apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": "new", "uid": "id-new"}, "spec": {}});
    assert_eq!(objects(root), [new], "{root}");
    for says in ["# deleted: workspaces.tenancy.kcp.io/gone", ", to root:same:here\n", "its deletion had begun"] {
        assert!(root.contains(says), "{says}: {root}");
    }
    assert!(objects(same).is_empty() && same.contains("it was moved from root:moved"), "{same}");
}

#[test]
fn a_workspace_is_own_data_only_at_its_home() {
    let home = group("eu");
    home.apply(&[txn(create("shop"))]);
    let state = home.read_local();
    let key = state.workspace_key(&cluster("id-shop")).unwrap();
    assert!(is_own(&state, key, state.get(key).unwrap()));
    assert!(!is_own(&group("us").read_local(), key, state.get(key).unwrap()));
}

#[test]
fn an_owner_is_left_out_only_if_it_gets_another_uid() {
    let owners = json!([{"uid": "uid-old"}, {"uid": "uid-new"}]);
    let owned = put_object("things", &json!({"metadata": {"name": "owned", "ownerReferences": owners}}));
    let files = files(vec![put("things", "old")], vec![put("things", "old"), put("things", "new"), owned]);
    assert_eq!(objects(&files["root.yaml"])[2]["metadata"]["ownerReferences"], json!([{"uid": "uid-old"}]));
}

#[test]
fn a_new_binding_names_its_provider_by_id_and_an_old_one_keeps_its_path() {
    let binding = |name: &str| {
        let (spec, status) =
            (json!({"reference": {"export": {"path": "root:a"}}}), json!({"apiExportClusterName": "id-a"}));
        put_object("apibindings.apis.kcp.io", &json!({"metadata": {"name": name}, "spec": spec, "status": status}))
    };
    let files = files(vec![binding("old")], vec![binding("new"), binding("old")]);
    let objects = objects(&files["root.yaml"]);
    let paths: Vec<&Value> = objects.iter().map(|object| &object["spec"]["reference"]["export"]["path"]).collect();
    assert_eq!(paths, ["id-a", "root:a"]);
}

fn text() -> impl Strategy<Value = String> {
    let pieces = vec![
        "\n",
        "\r",
        "\n---\n",
        "\nkind: x",
        "\u{85}",
        "\u{2028}",
        "\u{feff}",
        "\u{1b}",
        "\t",
        " ",
        "#",
        ": ",
        "- ",
        "\"",
        "'",
        "\\",
        "&a",
        "*a",
        "no",
        "1e3",
        "a",
        "船",
    ];
    proptest::collection::vec(proptest::sample::select(pieces), 0..5).prop_map(|pieces| pieces.concat())
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = proptest::prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        text().prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 16, 4, |inner| {
        proptest::prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::Array),
            proptest::collection::vec((text(), inner), 0..4).prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

#[test]
fn a_file_parses_to_the_lost_objects_and_to_nothing_else_whatever_their_texts_are() {
    let config = Config { cases: 64, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let checked = runner.run(&(text(), value()), |(name, spec)| {
        let object =
            |prefix: &str| json!({"kind": "Thing", "metadata": {"name": format!("{prefix}{name}")}, "spec": spec});
        let (gone, mut ending) = (format!("gone{name}"), object("ending"));
        ending["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        let later = vec![put_object("things", &object("new")), put_object("things", &ending), delete(&gone)];
        let files = files(vec![put("things", &gone)], later);
        assert_eq!(objects(&files["root.yaml"]), [object("new")]);
        Ok(())
    });
    checked.unwrap();
}

#[tokio::test]
async fn a_snapshot_of_a_former_daemon_gives_the_changes_and_says_where_deletions_are_unknown() {
    let home = group("eu");
    home.apply(&[put("things", "gone"), put("things", "same"), put("apples", "same")].map(txn));
    let Revision(kept) = home.read_local().revision();
    home.apply(&[delete("gone"), put("pears", "new")].map(txn));
    let state = home.read_local();
    let directory = tempfile::tempdir().unwrap();
    let (data, to) = (directory.path().join("data.old"), directory.path().join("found"));
    let former = GroupConfig::new(state.group().clone(), DaemonId(99), data.clone(), [DaemonId(99)].into());
    let origin = Origin { term: Term(1), index: LogIndex(9), salt: 1 };
    restore(&former, Arc::new(RealDisk), origin, Box::new(StateSnapshot((*state).clone()))).await.unwrap();
    let run = async |after: u64| {
        let args = LostArgs { config: "unused".into(), data: Some(data.clone()), after: Some(after), to: to.clone() };
        let mut out = Vec::new();
        let ended = Box::pin(lost(&args, &config(), &mut out)).await;
        ended.map(|()| String::from_utf8(out).unwrap())
    };
    let says = run(state.revision().0).await.unwrap();
    assert!(says.contains("nothing is lost") && !to.exists(), "{says}");
    let says = run(kept).await.unwrap();
    assert!(says.contains(&format!("up to revision {} cannot be listed", state.revision())), "{says}");
    let text = fs::read_to_string(to.join("root.yaml")).unwrap();
    assert_eq!(names(&text), ["new"]);
    assert!(text.contains("#   things\n") && !text.contains("apples"), "{text}");
    assert_eq!(fs::metadata(to.join("root.yaml")).unwrap().permissions().mode() & 0o077, 0);
    assert!(run(kept).await.unwrap_err().to_string().contains("is not empty"));
}
