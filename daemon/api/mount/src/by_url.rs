//! kcp's form of a mount: the Workspace names any object of its parent that has `status.URL` and `status.phase`.
//!
//! ```text
//! Workspace ── spec.mount ──► the object ── copied by the parent's home ──► ClusterMount, named as the workspace's id
//! ```
//! The ClusterMount is published, so every region knows the URL. It has no agent. Only a Workspace with [`MARK`] is such
//! a mount: release 0.2.0 stored one with the same `spec` as an ordinary workspace, whose content must stay reachable.

use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_schema::workspace_mark::URL_MOUNT as MARK;
use hanse_store::drill::is_drill;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition, Txn};
use hanse_store::workspace::PHASE_LABEL;
use serde_json::{Value, json};

use crate::egress_checks::EgressChecks;
use crate::object::{self, API_VERSION, referred, time};
use crate::ordered::{self, OrderedCluster};
use crate::reconciler::{NOT_FOUND, condition, row};
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_kinds::shard;
use hanse_api_kinds::stored_object::{annotate_cluster, draft, parsed, set_annotation, set_label, uuid};
use hanse_api_publication::excerpt::{MOUNTS, scope};

/// Limits of what every region stores for one mount.
const URL_BYTES_MAX: usize = 2 << 10;
const BUNDLE_BYTES_MAX: usize = 32 << 10;

/// Where a ready mount leads.
pub enum Destination {
    /// The path or id of a workspace of this federation.
    Workspace(String),
    /// A cluster that the parent has ordered.
    Ordered(Box<OrderedCluster>),
    /// Any other server.
    Server(Box<Endpoint>),
}

/// Marks a new Workspace if it names another kind than ClusterMount. It is not ready until its object is.
pub fn mark(workspace: &mut Value) {
    if !workspace["spec"]["mount"].is_object() || referred(workspace).is_some() {
        return;
    }
    set_annotation(workspace, MARK, "{}");
    let status = json!({"phase": "Connecting", "message": "its object has not been read yet"});
    let created = metadata::text(workspace, "creationTimestamp").to_owned();
    workspace["status"]["conditions"] = json!([condition(&status, text(&status["message"]), &created)]);
    if workspace["status"]["phase"] == "Ready" {
        workspace["status"]["phase"] = "Unavailable".into();
        set_label(workspace, PHASE_LABEL, "Unavailable");
    }
}

/// Whether a Workspace is a mount of this form.
pub(crate) fn is_marked(workspace: &Value) -> bool {
    metadata::annotation(workspace, MARK).is_some() && workspace["spec"]["mount"].is_object()
}

/// Whether a ClusterMount is the copy of an object's status.
pub(crate) fn is_copy(mount: &Value) -> bool {
    text(&mount["spec"]["agent"]).is_empty() && mount["spec"]["cluster"] == metadata::name(mount)
}

/// The destination of a workspace, or why it has none now. `None` if it is no mount of this form.
pub fn destination(state: &State, cluster: &ClusterId) -> Option<Result<Destination, String>> {
    let (parent, _) = marked(state, cluster)?;
    if is_drill(cluster.as_str()) {
        return Some(Err("it is a drill, which leads to no cluster".to_owned()));
    }
    let mount = object::get(state, MOUNTS, &parent, cluster.as_str()).filter(is_copy).unwrap_or_default();
    let status = &mount["status"];
    if status["phase"] != "Ready" {
        return Some(Err(status["message"].as_str().unwrap_or("its object has not been read yet").to_owned()));
    }
    let url = text(&status["URL"]).trim_end_matches('/');
    if let Some(ordered) = OrderedCluster::at(url, &parent) {
        return Some(Ok(Destination::Ordered(Box::new(ordered))));
    }
    Some(match workspace_at(state, url) {
        Some(name) => Ok(Destination::Workspace(name.to_owned())),
        None => endpoint(status).map(|endpoint| Destination::Server(Box::new(endpoint))),
    })
}

/// The workspace that a URL names at one of the federation's regions.
fn workspace_at<'a>(state: &State, url: &'a str) -> Option<&'a str> {
    let (server, name) = url.split_once("/clusters/").filter(|(_, name)| !name.contains('/') && *name != "*")?;
    let is_own = |own: &str| own.trim_end_matches('/').eq_ignore_ascii_case(server);
    let shards = shard::scope();
    let mut shards = state.list(&shards, None).filter_map(|(_, stored)| parsed(&stored.bytes()).ok());
    let is_known = state.region().is_some_and(|region| is_own(&region.url))
        || shards.any(|shard| is_own(text(&shard["spec"]["baseURL"])));
    is_known.then_some(name)
}

fn endpoint(status: &Value) -> Result<Endpoint, String> {
    let (url, bundle) = (text(&status["URL"]), text(&status["caBundle"]));
    if url.len() > URL_BYTES_MAX || bundle.len() > BUNDLE_BYTES_MAX {
        return Err(format!("status.URL may have {URL_BYTES_MAX} bytes, and status.caBundle {BUNDLE_BYTES_MAX}"));
    }
    Endpoint::new(url, Some(bundle)).map_err(|error| format!("status.URL or status.caBundle cannot be used: {error}"))
}

/// The parent and the Workspace of a marked workspace.
fn marked(state: &State, cluster: &ClusterId) -> Option<(ClusterId, Value)> {
    let node = state.may_be_mount(cluster).then(|| state.tree().get(cluster))?.filter(|node| !node.row.deleted)?;
    let workspace = parsed(&node.row.content.unpack()).ok().filter(is_marked)?;
    Some((node.parent.clone()?, workspace))
}

/// The copies that this group must write or delete, and whether it has the parent of any such mount.
pub(crate) fn copies(
    state: &State,
    crds: &CrdCache,
    checks: &mut EgressChecks,
    random: &dyn Random,
    time_ms: u64,
) -> (Vec<Txn>, bool) {
    let (mut txns, mut has_mounts) = (Vec::new(), false);
    for id in state.possible_mounts() {
        let Some((parent, workspace)) = marked(state, id).filter(|(parent, _)| state.cluster(parent).is_some()) else {
            continue;
        };
        has_mounts = true;
        let Ok(key) = Key::new(MOUNTS, &parent, "", id.as_str()) else { continue };
        let Some(status) = status(state, crds, checks, &parent, &workspace["spec"]["mount"]["ref"]) else { continue };
        let mut operations = Vec::from_iter(row(state, &key, id, &status, time_ms));
        let stored = state.get(&key);
        let old = stored.and_then(|stored| parsed(&stored.bytes()).ok());
        if old.as_ref().is_none_or(|old| !is_copy(old) || old["status"] != status) {
            let mut mount = old.unwrap_or_else(|| {
                let metadata =
                    json!({"name": id, "uid": uuid(random), "generation": 1, "creationTimestamp": time(time_ms)});
                json!({"apiVersion": API_VERSION, "kind": "ClusterMount", "metadata": metadata})
            });
            annotate_cluster(&mut mount, &parent);
            mount["spec"] = json!({"agent": "", "cluster": id});
            mount["status"] = status;
            operations.extend(draft(&mount).map(|draft| Operation::Put(key.clone(), draft)));
        }
        if !operations.is_empty() {
            let unchanged = match stored {
                Some(stored) => Precondition::At(key, stored.revision()),
                None => Precondition::Absent(key),
            };
            txns.push(Txn { time_ms, preconditions: vec![unchanged, Precondition::ClusterLive(parent)], operations });
        }
    }
    txns.extend(leftovers(state, time_ms));
    (txns, has_mounts)
}

/// Deletes the copies whose workspace is gone, or has another parent.
fn leftovers(state: &State, time_ms: u64) -> Vec<Txn> {
    let mut txns = Vec::new();
    for (key, stored) in state.list(&scope(MOUNTS, None), None) {
        let parent = ClusterId::new(key.name()).ok().and_then(|id| marked(state, &id)).map(|(parent, _)| parent);
        let is_free = |mount: Value| is_copy(&mount) && metadata::finalizers(&mount).next().is_none();
        if parent != Some(key.cluster())
            && state.cluster(&key.cluster()).is_some()
            && parsed(&stored.bytes()).is_ok_and(is_free)
        {
            let preconditions = vec![Precondition::At(key.clone(), stored.revision())];
            txns.push(Txn { time_ms, preconditions, operations: vec![Operation::Delete(key.clone())] });
        }
    }
    txns
}

/// The status of a ClusterMount for the object that a reference names. `None` while its URL waits for a check.
fn status(
    state: &State,
    crds: &CrdCache,
    checks: &mut EgressChecks,
    parent: &ClusterId,
    reference: &Value,
) -> Option<Value> {
    let (api_version, kind, name) =
        (text(&reference["apiVersion"]), text(&reference["kind"]), text(&reference["name"]));
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let object = crds.by_kind(state, parent, group, version, kind).and_then(|found| {
        let namespace = if found.kind.namespaced { text(&reference["namespace"]) } else { "" };
        let storage = found.kind.storage_name();
        Some((parsed(&state.get(&Key::new(&storage, parent, namespace, name).ok()?)?.bytes()).ok()?, storage))
    });
    let not_ready =
        |phase: &str, why: &str| Some(json!({"phase": phase, "message": format!("{kind:.64} \"{name:.253}\"{why}")}));
    let Some((object, storage)) = object else { return not_ready(NOT_FOUND, " not found") };
    match ordered::url(state, crds, parent, &storage, &object) {
        Some(Ok(url)) => return Some(json!({"URL": url, "phase": "Ready"})),
        Some(Err(why)) => return not_ready("Connecting", &format!(": {why:.400}")),
        None => {}
    }
    let own = &object["status"];
    if own["phase"] != "Ready" {
        return not_ready("Connecting", " is not Ready: see its status");
    }
    let server = match endpoint(own) {
        Ok(server) => server,
        Err(why) => return not_ready("Connecting", &format!(": {why}")),
    };
    if workspace_at(state, text(&own["URL"]).trim_end_matches('/')).is_none() && checks.is_forbidden(server)? {
        return not_ready("Connecting", ": the operator's [egress] rules forbid the address of status.URL");
    }
    let mut status = json!({"URL": own["URL"], "phase": "Ready"});
    if !text(&own["caBundle"]).is_empty() {
        status["caBundle"] = own["caBundle"].clone();
    }
    Some(status)
}
