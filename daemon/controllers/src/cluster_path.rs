//! Keeps the path annotation, `spec.owner` and `status.URL` of a LogicalCluster up to date. All are written at creation.
//! This controller updates them when the workspace or one of its ancestors is renamed or moved, or when the region's URL
//! changes. The same step mirrors the phase into the Workspace ([`crate::phase`]).

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::metadata::LOGICAL_CLUSTER_NAME;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::Precondition;
use hanse_store::workspace::WORKSPACES;
use serde_json::Value;

use crate::object::{draft, parse};
use crate::phase;
use crate::task::{Item, Now, Step, Task};
use crate::workspace::LOGICAL_CLUSTERS;

/// JSON pointer to the path annotation of a LogicalCluster.
const PATH: &str = "/metadata/annotations/kcp.io~1path";
const SHARDS: &str = "shards.core.kcp.io";

/// Maps a store event to the logical cluster that it may have moved. A Workspace object contains its path and the
/// region's URL, so every change of either causes an event.
pub(crate) fn triggered(state: &State, event: &Event) -> Option<Item> {
    let key = &event.key;
    let id = match key.resource() {
        _ if event.kind == EventKind::Deleted => return None,
        WORKSPACES => state.workspace_row(key)?.0,
        // `root` has no Workspace, but the region's Shard contains the URL too.
        SHARDS if key.name() == state.group().as_str() => ClusterId::new(ROOT).ok()?,
        // A new LogicalCluster is created in the same commit as its Workspace.
        LOGICAL_CLUSTERS if event.kind == EventKind::Modified => key.cluster(),
        _ => return None,
    };
    item(state, id)
}

/// The item of a logical cluster that does not agree with its Workspace.
pub(crate) fn item(state: &State, id: ClusterId) -> Option<Item> {
    let (_, _, value) = description(state, &id)?;
    (phase::mirrored(state, &id, &value, 0).is_some() || corrected(state, &id, value).is_some())
        .then_some(Item::ClusterPath(id))
}

/// The next step for a logical cluster.
pub(crate) fn step(state: &State, id: &ClusterId, task: &Task, now: Now) -> Step {
    let Some((key, object, value)) = description(state, id) else { return Step::Gone };
    let mut batch = task.batch();
    if let Some(operation) = phase::mirrored(state, id, &value, now.wall_ms) {
        batch.require(Precondition::At(key.clone(), object.revision()));
        batch.push(operation, 0);
    }
    if let Some(value) = corrected(state, id, value) {
        batch.replace(&key, object, draft(&value));
    }
    if batch.is_empty() { Step::Gone } else { Step::Submit(batch.into_txn(now.wall_ms)) }
}

/// The LogicalCluster of a logical cluster that is not being deleted.
fn description<'s>(state: &'s State, id: &ClusterId) -> Option<(Key, &'s Arc<Object>, Value)> {
    state.cluster(id).filter(|cluster| !cluster.deleting)?;
    let key = Key::new(LOGICAL_CLUSTERS, id, "", LOGICAL_CLUSTER_NAME).ok()?;
    let object = state.get(&key)?;
    Some((key, object, parse(&object.bytes())))
}

/// The LogicalCluster with corrected path, owner and URL, or `None` if they are correct. Absent fields are not added.
fn corrected(state: &State, id: &ClusterId, mut value: Value) -> Option<Value> {
    let url = state.region().map(|region| ("/status/URL", format!("{}/clusters/{id}", region.url)));
    let desired = place_in_tree(state, id, &value);
    let mut changed = false;
    for (place, text) in desired.into_iter().flatten().chain(url) {
        if let Some(said) = value.pointer_mut(place).filter(|said| said.as_str() != Some(text.as_str())) {
            *said = text.into();
            changed = true;
        }
    }
    changed.then_some(value)
}

/// The path and the owner, each with its JSON pointer. `None` for a logical cluster without a parent.
fn place_in_tree(state: &State, id: &ClusterId, value: &Value) -> Option<[(&'static str, String); 3]> {
    let (node, path) = (state.tree().get(id)?, state.tree().path(id)?);
    let parent = node.parent.as_ref()?;
    let is_home = value["metadata"]["annotations"]["internal.tenancy.kcp.io/type"] == "root:home";
    let path =
        value["spec"]["createdBy"]["username"].as_str().filter(|_| is_home).map_or(path, |user| format!("user:{user}"));
    Some([(PATH, path), ("/spec/owner/cluster", parent.to_string()), ("/spec/owner/name", String::from(&*node.name))])
}

#[cfg(test)]
mod tests {
    use hanse_store::txn::Operation;
    use serde_json::{Value, json};

    use crate::rig_test::{Group, cluster, key, workspace};
    use crate::work_queue::WorkQueue;

    fn describe(group: &Group, id: &str, parent: &str, path: &str) {
        let value = json!({
            "metadata": {"name": "cluster", "resourceVersion": "", "annotations": {"kcp.io/path": path, "mine": "x"}},
            "spec": {"owner": {"cluster": parent, "name": id, "uid": "u"}},
        });
        group.put(&key("logicalclusters.core.kcp.io", id, "", "cluster"), &value);
    }

    fn move_workspace(group: &Group, id: &str, parent: &str, name: &str) {
        let version = group.state().tree().get(&cluster(id)).unwrap().row.version;
        let (id, parent, name) = (cluster(id), cluster(parent), name.to_owned());
        group.apply(vec![Operation::MoveWorkspace { id, version, parent, name, reserved: false }]);
    }

    fn said(group: &Group, id: &str) -> [String; 4] {
        let value = group.get(&key("logicalclusters.core.kcp.io", id, "", "cluster")).unwrap();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (annotations, owner) = (&value["metadata"]["annotations"], &value["spec"]["owner"]);
        [&annotations["kcp.io/path"], &owner["cluster"], &owner["name"], &annotations["mine"]].map(text)
    }

    #[test]
    fn a_logical_cluster_knows_its_place_after_a_move_above_it() {
        let mut group = Group::new();
        for (id, parent, path) in
            [("org", "root", "root:org"), ("team", "org", "root:org:team"), ("b", "root", "root:b")]
        {
            group.create_workspace(id, parent, &workspace());
            describe(&group, id, parent, path);
        }
        assert_eq!(group.settle(), 0);
        move_workspace(&group, "org", "b", "firm");
        assert_eq!(group.settle(), 2);
        assert_eq!(said(&group, "org"), ["root:b:firm", "b", "firm", "x"]);
        assert_eq!(said(&group, "team"), ["root:b:firm:team", "org", "team", "x"]);
        describe(&group, "team", "org", "root:elsewhere");
        assert_eq!(group.settle(), 1, "nobody else has a say in it");
        assert_eq!(said(&group, "team")[0], "root:b:firm:team");
    }

    #[test]
    fn logical_clusters_follow_the_url_of_their_region() {
        let mut group = Group::new();
        group.create_workspace("org", "root", &workspace());
        let description = |id: &str| key("logicalclusters.core.kcp.io", id, "", "cluster");
        for id in ["root", "org"] {
            let status = json!({"URL": format!("https://127.0.0.1:6443/clusters/{id}")});
            group.put(
                &description(id),
                &json!({"metadata": {"name": "cluster", "resourceVersion": ""}, "status": status}),
            );
        }
        assert_eq!(group.settle(), 0);
        for (url, has_new_leader) in [("https://b", false), ("https://c", true)] {
            let mut region = group.state().region().unwrap().clone();
            region.url = url.to_owned();
            group.apply(vec![Operation::Describe(region)]);
            if has_new_leader {
                group.work_queue = WorkQueue::default();
            } else {
                let shard = json!({"metadata": {"name": "eu", "resourceVersion": ""}, "spec": {"baseURL": url}});
                group.put(&key("shards.core.kcp.io", "root", "", "eu"), &shard);
            }
            assert_eq!(group.settle(), 2);
            for id in ["root", "org"] {
                assert_eq!(group.get(&description(id)).unwrap()["status"]["URL"], format!("{url}/clusters/{id}"));
            }
        }
    }

    #[test]
    fn a_new_leader_finds_those_that_were_moved_before() {
        let mut group = Group::new();
        group.create_workspace("org", "root", &workspace());
        describe(&group, "org", "root", "root:org");
        group.settle();
        move_workspace(&group, "org", "root", "firm");
        group.work_queue = WorkQueue::default();
        group.settle();
        assert_eq!(said(&group, "org"), ["root:firm", "root", "firm", "x"]);
    }
}
