//! Writes the loss of one workspace as YAML for `kubectl apply -f`, one object at a time.
//!
//! What cannot be applied is in comments: deletions, and the last state of objects that applying would harm. No text of
//! a user can end a line: the YAML writer escapes values, and `comment` escapes the rest.

use std::collections::BTreeSet;
use std::io::{self, Write};

use hanse_api_http::yaml;
use hanse_schema::export::BINDINGS;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::workspace::{PHASE_LABEL, WORKSPACES};
use serde_json::Value;

use super::loss::{Loss, path_of};
use super::trail::{Deletion, SHARDS, Trail};

const LOGICAL_CLUSTERS: &str = "logicalclusters.core.kcp.io";
/// The fields that the server sets on every object, by the pointer of their map. Some would be preconditions.
const OF_SERVER: [(&str, &[&str]); 2] = [
    ("/metadata", &["uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink"]),
    ("/metadata/annotations", &["kcp.io/cluster"]),
];
/// The further fields that it sets on a Workspace. One that is made again gets another logical cluster.
const OF_SERVER_IN_WORKSPACE: [(&str, &[&str]); 4] = [
    ("", &["status"]),
    ("/spec", &["cluster", "URL"]),
    ("/metadata/labels", &["region", PHASE_LABEL]),
    (
        "/metadata/annotations",
        &[
            "core.kcp.io/shard",
            "internal.tenancy.kcp.io/cluster",
            "internal.tenancy.kcp.io/shard",
            "internal.tenancy.kcp.io/type-cluster",
        ],
    ),
];

/// Writes the file of one workspace.
pub(super) fn write(out: &mut dyn Write, state: &State, trail: &Trail, loss: &Loss) -> io::Result<()> {
    let Loss { cluster, path, .. } = loss;
    comment(out, &format!("Workspace {cluster} ({path} on this disk): what changed after revision {}.", trail.after))?;
    if state.home_of(cluster).is_none() {
        comment(out, "This workspace was deleted.")?;
    } else {
        comment(out, "Review it: the region may have newer writes. Apply it twice if it defines or binds a resource.")?;
        comment(
            out,
            &format!("Apply it at URL/clusters/{cluster}, never by the path: another workspace may have that now."),
        )?;
    }
    if let Some(resources) = trail.doubts.get(cluster) {
        comment(out, &format!("Deletions up to revision {} are unknown. There may be some in:", trail.listed_after))?;
        for resource in resources {
            comment(out, &format!("  {}", plain_resource(resource)))?;
        }
    }
    for (key, deletion) in &loss.deleted {
        comment(out, &ending(state, key, deletion))?;
    }
    // The objects that get another uid when they are applied. After a gap, any may be new.
    let new = loss.changed.iter().filter(|(key, _)| trail.has_gap() || trail.created.contains(key));
    let new_uids: BTreeSet<String> = new.filter_map(|(_, object)| object.uid()).collect();
    for (key, object) in &loss.changed {
        let objection = objection(state, trail, loss, key, object);
        document(out, key, object, objection.as_deref(), &new_uids, trail.created.contains(key))?;
    }
    Ok(())
}

/// Whether the file has more than comments.
pub(super) fn has_objects(state: &State, trail: &Trail, loss: &Loss) -> bool {
    loss.changed.iter().any(|(key, object)| objection(state, trail, loss, key, object).is_none())
}

/// The line about a deletion or a move.
fn ending(state: &State, key: &Key, deletion: &Deletion) -> String {
    let what = format!("{}, at revision {}", named(key, deletion.uid.as_deref()), deletion.revision);
    match deletion.workspace.as_ref().and_then(|id| state.workspace_key(id)) {
        Some(present) => format!("moved: {what}, to {}", place(state, present)),
        None if state.get(key).is_some() => format!("deleted: {what}; a new object has its name"),
        None => format!("deleted: {what}"),
    }
}

/// The reason why an object must not be applied, if there is one.
fn objection(state: &State, trail: &Trail, loss: &Loss, key: &Key, object: &Object) -> Option<String> {
    let was_ever_moved = || {
        let node = state.workspace_row(key).and_then(|(id, _)| state.tree().get(&id));
        node.is_some_and(|node| node.row.placements.len() > 1)
    };
    if object.deleting() {
        Some("its deletion had begun".to_owned())
    } else if let Some(former) = loss.moved.get(key) {
        Some(format!("it was moved from {}: move it again, since applying makes an empty one", place(state, former)))
    } else if trail.has_gap() && was_ever_moved() {
        Some("it may have been moved here, and applying would make an empty one".to_owned())
    } else {
        [LOGICAL_CLUSTERS, SHARDS].contains(&key.resource()).then(|| "the server makes it: only compare it".to_owned())
    }
}

/// Writes one object; as a comment if there is an objection.
fn document(
    out: &mut dyn Write,
    key: &Key,
    object: &Object,
    objection: Option<&str>,
    new_uids: &BTreeSet<String>,
    is_created: bool,
) -> io::Result<()> {
    let bytes = object.bytes();
    let mut value: Value = serde_json::from_slice(&bytes)
        .or_else(|_too_deep| hanse_schema::json::parse(&bytes))
        .map_err(|why| io::Error::other(format!("{key:?} is no JSON ({why})")))?;
    writeln!(out, "---")?;
    comment(out, &format!("changed: {}, at revision {}", named(key, object.uid().as_deref()), object.revision()))?;
    // The garbage collector would delete an object that names its owner's old uid.
    if let Some(Value::Array(owners)) = value.pointer_mut("/metadata/ownerReferences") {
        let is_new = |owner: &mut Value| owner["uid"].as_str().is_some_and(|uid| new_uids.contains(uid));
        for owner in owners.extract_if(.., is_new) {
            comment(out, &format!("left out, because this owner gets another uid: {owner}"))?;
        }
    }
    remove(&mut value, &OF_SERVER);
    if key.resource() == WORKSPACES {
        remove(&mut value, &OF_SERVER_IN_WORKSPACE);
        // With its uid it changes no other workspace that has taken its name. A creation ignores the uid.
        if let Some(uid) = object.uid() {
            value["metadata"]["uid"] = uid.into();
        }
    }
    // The path of a new binding may lead to another provider by now. That of an existing one cannot change.
    if key.resource() == BINDINGS && is_created {
        let provider = value["status"]["apiExportClusterName"].clone();
        if let Some(path) = value.pointer_mut("/spec/reference/export/path").filter(|_| provider.is_string()) {
            *path = provider;
        }
    }
    let text = yaml::from_json(value.to_string().as_bytes()).map_err(|error| io::Error::other(format!("{error:?}")))?;
    let Some(objection) = objection else { return out.write_all(&text) };
    comment(out, &format!("not to be applied: {objection}"))?;
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        out.write_all(b"#   ")?;
        out.write_all(line)?;
    }
    Ok(())
}

fn remove(object: &mut Value, fields: &[(&str, &[&str])]) {
    for (pointer, names) in fields {
        if let Some(Value::Object(map)) = object.pointer_mut(pointer) {
            map.retain(|name, _| !names.contains(&name.as_str()));
        }
    }
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.retain(|_, field| field.as_object().is_none_or(|map| !map.is_empty()));
    }
}

/// An object as kubectl names it, with its namespace and uid.
fn named(key: &Key, uid: Option<&str>) -> String {
    let namespace = if key.namespace().is_empty() { String::new() } else { format!(" in {}", key.namespace()) };
    let uid = uid.map(|uid| format!(" (uid {uid})")).unwrap_or_default();
    format!("{}/{}{namespace}{uid}", plain_resource(key.resource()), key.name())
}

/// A resource without the identity and the provider under which a bound one is stored.
fn plain_resource(resource: &str) -> &str {
    resource.split_once(':').map_or(resource, |(plain, _)| plain)
}

/// The path of the workspace that has this key.
fn place(state: &State, key: &Key) -> String {
    format!("{}:{}", path_of(state, &key.cluster()), key.name())
}

/// Writes one line of comment in printable ASCII.
fn comment(out: &mut dyn Write, text: &str) -> io::Result<()> {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, ' '..='~') {
            line.push(c);
        } else {
            line.extend(c.escape_default());
        }
    }
    writeln!(out, "# {line}")
}
