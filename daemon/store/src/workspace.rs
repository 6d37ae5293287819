//! Renders a region's Workspace object from the row's content, as its home wrote it, and from facts that the reading
//! region adds: name, parent, owner and URL.
//!
//! A row may come from another region, which may be faulty or hostile. One object that typed clients cannot decode
//! would break their whole list, so fields that do not match the shape of a Workspace are dropped.

pub mod shard;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use serde_json::{Map, Value, json};

use crate::object::{Draft, Labels, Object};

/// Group-resource of Workspace objects.
pub const WORKSPACES: &str = "workspaces.tenancy.kcp.io";

/// The facts that the reading region adds to a Workspace.
#[derive(Debug)]
pub(crate) struct Facts<'a> {
    /// The logical cluster behind it.
    pub(crate) id: &'a ClusterId,
    /// The logical cluster that it is listed in.
    pub(crate) parent: &'a ClusterId,
    /// The name that it has there.
    pub(crate) name: &'a str,
    /// Name of the group that is its home.
    pub(crate) owner: &'a str,
    /// Whether that group is the home of `root`, too.
    pub(crate) has_root: bool,
    /// Name of the owner's region.
    pub(crate) region: &'a str,
    /// The URL at which this region's clients reach it.
    pub(crate) url: String,
    /// On a name conflict: the name that it claimed, and the id of the workspace that has that name.
    pub(crate) conflict: Option<(&'a str, Option<&'a ClusterId>)>,
    /// What has become of an orphan's parent.
    pub(crate) lost_parent: Option<LostParent>,
}

/// What a region knows of an orphan's parent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LostParent {
    /// It has the tombstone.
    Deleted,
    /// The tombstone is forgotten, or the parent's row has not arrived.
    WithoutRow,
}

/// Renders the Workspace object.
pub(crate) fn render(facts: &Facts<'_>, content: &[u8]) -> Draft {
    let mut object = parse(content);
    let mut metadata = taken(&mut object, "metadata");
    let mut spec = taken(&mut object, "spec");
    let mut status = taken(&mut object, "status");
    metadata.remove("resourceVersion");
    metadata.remove("namespace");
    metadata.insert("name".into(), facts.name.into());
    // Clients identify objects by their uid.
    metadata.entry("uid").or_insert_with(|| facts.id.as_str().into());
    let mut annotations = taken(&mut metadata, "annotations");
    annotations.insert("kcp.io/cluster".into(), facts.parent.as_str().into());
    shard::annotate(&mut annotations, &spec, facts.owner, facts.has_root);
    metadata.insert("annotations".into(), annotations.into());
    let mut label_map = taken(&mut metadata, "labels");
    label_map.insert("region".into(), facts.region.into());
    if let Some(phase) = status.get("phase") {
        label_map.insert(PHASE_LABEL.into(), phase.clone());
    }
    let labels = sorted(&label_map);
    metadata.insert("labels".into(), label_map.into());
    spec.insert("cluster".into(), facts.id.as_str().into());
    spec.insert("URL".into(), facts.url.as_str().into());
    let created = created(&metadata);
    set_implied(&mut status, &created);
    if let Some(lost) = facts.lost_parent {
        add_condition(&mut status, parent_deleted(facts, lost, &created));
    }
    set_conflict(&mut status, facts, &created);
    let deleting = metadata.contains_key("deletionTimestamp");
    let (bytes, revision_at) = written(&metadata, &spec, &status);
    // No owners: a workspace is deleted through its row at its home, never by this region's garbage collector.
    Draft { bytes, revision_at, labels, deleting, ..Draft::default() }
}

/// Adds the implied conditions and the shard's hash to a Workspace object that an older version rendered without them.
/// `None` for bytes that no version has rendered.
pub(crate) fn completed(object: &Object, owner_of_root: Option<&str>) -> Option<Draft> {
    let mut value = serde_json::from_slice(&object.bytes()).ok()?;
    let mut metadata = taken(&mut value, "metadata");
    let spec = taken(&mut value, "spec");
    let mut status = taken(&mut value, "status");
    metadata.shift_remove("resourceVersion");
    let annotations = metadata.get_mut("annotations")?.as_object_mut()?;
    let owner = annotations.get(shard::SHARD_NAME)?.as_str()?.to_owned();
    shard::annotate(annotations, &spec, &owner, owner_of_root == Some(owner.as_str()));
    let created = created(&metadata);
    // The conflict condition comes last, as in `render`.
    let conflict = taken_conflict(&mut status);
    set_implied(&mut status, &created);
    if let Some(conflict) = conflict {
        add_condition(&mut status, conflict);
    }
    let (bytes, revision_at) = written(&metadata, &spec, &status);
    Some(Draft { bytes, revision_at, ..object.draft() })
}

/// Whether a stored LogicalCluster or Workspace is offline. Parses nothing.
#[must_use]
pub fn is_inactive(object: &Object) -> bool {
    object.label(PHASE_LABEL) == Some("Inactive")
}

/// Whether a row's content marks the workspace as being deleted.
pub(crate) fn is_deleting(content: &[u8]) -> bool {
    taken(&mut parse(content), "metadata").contains_key("deletionTimestamp")
}

/// Whether a row's content has the mark of [`lost`].
pub(crate) fn is_content_lost(content: &[u8]) -> bool {
    let is_marked = |condition: &Value| condition["type"] == CONTENT_LOST;
    memchr::memmem::find(content, CONTENT_LOST.as_bytes()).is_some()
        && Value::Object(parse(content))["status"]["conditions"].as_array().is_some_and(|all| all.iter().any(is_marked))
}

/// Marks a row's content as lost. For rows that only other groups knew after their group was restored from a backup.
pub(crate) fn lost(content: &[u8], restored_ms: u64) -> Bytes {
    let message = "the region was restored from a backup that is older than this workspace: its objects are lost; move the workspaces below it away, delete it, and make or restore it under this name again";
    marked_lost(parse(content), "RestoredFromBackup", message, restored_ms)
}

/// Like [`lost`], for the rows of a removed region.
pub(crate) fn lost_with_region(content: &[u8], region: &str, adopted_ms: u64) -> Bytes {
    let mut object = parse(content);
    // The controllers that these lists wait for would remove themselves from a LogicalCluster that is gone.
    if let Some(Value::Object(status)) = object.get_mut("status") {
        status.shift_remove("initializers");
        status.shift_remove("terminators");
    }
    let message = format!(
        "its region {region} was removed from the federation: its objects are lost; move the workspaces below it away, delete it, and make or restore it under this name again"
    );
    marked_lost(object, "RegionRemoved", &message, adopted_ms)
}

fn marked_lost(mut object: Map<String, Value>, reason: &str, message: &str, lost_ms: u64) -> Bytes {
    let mut status = taken(&mut object, "status");
    let conditions = match status.get_mut("conditions").map(Value::take) {
        Some(Value::Array(conditions)) => conditions,
        _ => Vec::new(),
    };
    let mut conditions: Vec<Value> =
        conditions.into_iter().filter(|condition| condition["type"] != CONTENT_LOST).collect();
    let when = time::OffsetDateTime::from_unix_timestamp(i64::try_from(lost_ms / 1000).unwrap_or_default());
    let when = when.ok().and_then(|when| when.format(&time::format_description::well_known::Rfc3339).ok());
    conditions.push(json!({
        "type": CONTENT_LOST,
        "status": "True",
        "severity": "Error",
        "reason": reason,
        "message": message,
        "lastTransitionTime": when.unwrap_or_else(|| "1970-01-01T00:00:00Z".into()),
    }));
    status.insert("phase".into(), "Unavailable".into());
    status.insert("conditions".into(), Value::Array(conditions));
    object.insert("status".into(), status.into());
    Bytes::from(Value::Object(object).to_string())
}

/// Parses the content and drops fields that do not match a Workspace's shape. The result may be empty.
fn parse(content: &[u8]) -> Map<String, Value> {
    let mut value = serde_json::from_slice(content).unwrap_or(Value::Null);
    match (WORKSPACE.fit(&mut value), value) {
        (true, Value::Object(object)) => object,
        _ => Map::new(),
    }
}

fn taken(object: &mut Map<String, Value>, field: &str) -> Map<String, Value> {
    match object.get_mut(field).map(Value::take) {
        Some(Value::Object(inner)) => inner,
        _ => Map::new(),
    }
}

fn sorted(labels: &Map<String, Value>) -> Labels {
    let texts = labels.iter().filter_map(|(key, value)| Some((Box::from(key.as_str()), Box::from(value.as_str()?))));
    let mut labels: Vec<_> = texts.collect();
    labels.sort();
    labels.into_boxed_slice()
}

/// The `lastTransitionTime` of the conditions that a region adds.
fn created(metadata: &Map<String, Value>) -> Value {
    metadata.get("creationTimestamp").cloned().unwrap_or_else(|| "1970-01-01T00:00:00Z".into())
}

/// Whether a condition is one that every region adds to a ready workspace, so that rows need not store it. `created` is
/// the workspace's `creationTimestamp`.
#[must_use]
pub fn is_implied(condition: &Value, created: &str) -> bool {
    let known = IMPLIED.iter().any(|name| condition["type"] == *name);
    known && condition["status"] == "True" && condition["lastTransitionTime"] == created
}

/// The commit that creates a workspace also schedules and initializes it, unless its row has other conditions.
fn set_implied(status: &mut Map<String, Value>, created: &Value) {
    if status.get("phase").is_none_or(|phase| phase != "Ready") {
        return;
    }
    for name in IMPLIED {
        let conditions = status.get("conditions").and_then(Value::as_array);
        if !conditions.into_iter().flatten().any(|condition| condition["type"] == name) {
            add_condition(status, json!({"type": name, "status": "True", "lastTransitionTime": created}));
        }
    }
}

fn add_condition(status: &mut Map<String, Value>, condition: Value) {
    match status.get_mut("conditions") {
        Some(Value::Array(conditions)) => conditions.push(condition),
        _ => drop(status.insert("conditions".into(), Value::Array(vec![condition]))),
    }
}

fn parent_deleted(Facts { parent, name, .. }: &Facts<'_>, lost: LostParent, created: &Value) -> Value {
    let (status, reason, cause) = match lost {
        LostParent::Deleted => ("True", "NotNamedByDeletion", "its parent was deleted without it"),
        LostParent::WithoutRow => {
            ("Unknown", "ParentUnknown", "its parent was deleted long ago, or this region has not heard of it yet")
        }
    };
    json!({
        "type": PARENT_DELETED,
        "status": status,
        "severity": "Warning",
        "reason": reason,
        "message": format!("{cause}: its path is {parent}:{name} until you move it below another workspace, or delete it"),
        "lastTransitionTime": created,
    })
}

/// Sets the condition `NameConflict` if there is a conflict, and removes it otherwise.
fn set_conflict(status: &mut Map<String, Value>, facts: &Facts<'_>, created: &Value) {
    drop(taken_conflict(status));
    let Some((claimed, winner)) = &facts.conflict else { return };
    let winner = winner.map_or("another workspace", ClusterId::as_str);
    let condition = json!({
        "type": CONFLICT,
        "status": "True",
        "severity": "Warning",
        "reason": "NameTaken",
        "message": format!("the name {claimed:?} was taken at the same time by the workspace with the id {winner}"),
        "lastTransitionTime": created,
    });
    add_condition(status, condition);
}

fn taken_conflict(status: &mut Map<String, Value>) -> Option<Value> {
    let Some(Value::Array(conditions)) = status.get_mut("conditions") else { return None };
    conditions.extract_if(.., |condition| condition["type"] == CONFLICT).last()
}

/// The object's bytes, and the offset for its revision, which is the first field of the metadata.
fn written(metadata: &Map<String, Value>, spec: &Map<String, Value>, status: &Map<String, Value>) -> (Bytes, u32) {
    let start = r#"{"apiVersion":"tenancy.kcp.io/v1alpha1","kind":"Workspace","metadata":{"resourceVersion":""#;
    let mut bytes = Vec::with_capacity(1024);
    bytes.extend_from_slice(start.as_bytes());
    bytes.extend_from_slice(b"\",");
    // The map's keys are strings, so writing it to memory cannot fail.
    let json = |map: &Map<String, Value>| serde_json::to_vec(map).expect("a JSON value can be written");
    bytes.extend_from_slice(&json(metadata)[1..]);
    bytes.extend_from_slice(b",\"spec\":");
    bytes.extend_from_slice(&json(spec));
    bytes.extend_from_slice(b",\"status\":");
    bytes.extend_from_slice(&json(status));
    bytes.push(b'}');
    (Bytes::from(bytes), u32::try_from(start.len()).expect("a constant of some bytes"))
}

/// The label that repeats `status.phase`.
pub const PHASE_LABEL: &str = "tenancy.kcp.io/phase";
/// The condition of an orphan. Each region adds it; no row stores it.
pub const PARENT_DELETED: &str = "ParentDeleted";
const CONFLICT: &str = "NameConflict";
/// See [`is_implied`]; kcp's names.
const IMPLIED: [&str; 2] = ["WorkspaceScheduled", "WorkspaceInitialized"];
const CONTENT_LOST: &str = "ContentLost";

/// The type that a JSON value must have for typed clients to decode it. They ignore fields that are not listed.
enum Shape {
    Text,
    Time,
    Integer,
    Bool,
    Texts,
    TextMap,
    Anything,
    Object(&'static [(&'static str, Self)]),
    List(&'static Self),
}

impl Shape {
    /// Removes the parts of the value that do not match. Returns false if the value itself must be removed.
    fn fit(&self, value: &mut Value) -> bool {
        match self {
            Self::Text => value.is_string(),
            Self::Time => value.as_str().is_some_and(is_time),
            Self::Integer => value.is_i64(),
            Self::Bool => value.is_boolean(),
            Self::Texts => value.as_array().is_some_and(|list| list.iter().all(Value::is_string)),
            Self::TextMap => value.as_object().is_some_and(|map| map.values().all(Value::is_string)),
            Self::Anything => value.is_object(),
            Self::Object(fields) => match value {
                Value::Object(object) => {
                    for (field, shape) in *fields {
                        if object.get_mut(*field).is_some_and(|value| !shape.fit(value)) {
                            object.shift_remove(*field);
                        }
                    }
                    true
                }
                _ => false,
            },
            Self::List(shape) => match value {
                Value::Array(list) => {
                    list.retain_mut(|value| shape.fit(value));
                    true
                }
                _ => false,
            },
        }
    }
}

fn is_time(text: &str) -> bool {
    time::OffsetDateTime::parse(text, &time::format_description::well_known::Rfc3339).is_ok()
}

const WORKSPACE: Shape = Shape::Object(&[("metadata", METADATA), ("spec", SPEC), ("status", STATUS)]);

const METADATA: Shape = Shape::Object(&[
    ("uid", Shape::Text),
    ("generateName", Shape::Text),
    ("selfLink", Shape::Text),
    ("generation", Shape::Integer),
    ("creationTimestamp", Shape::Time),
    ("deletionTimestamp", Shape::Time),
    ("deletionGracePeriodSeconds", Shape::Integer),
    ("labels", Shape::TextMap),
    ("annotations", Shape::TextMap),
    ("finalizers", Shape::Texts),
    ("ownerReferences", Shape::List(&OWNER)),
    ("managedFields", Shape::List(&MANAGED)),
]);

const OWNER: Shape = Shape::Object(&[
    ("apiVersion", Shape::Text),
    ("kind", Shape::Text),
    ("name", Shape::Text),
    ("uid", Shape::Text),
    ("controller", Shape::Bool),
    ("blockOwnerDeletion", Shape::Bool),
]);

const MANAGED: Shape = Shape::Object(&[
    ("manager", Shape::Text),
    ("operation", Shape::Text),
    ("apiVersion", Shape::Text),
    ("time", Shape::Time),
    ("fieldsType", Shape::Text),
    ("fieldsV1", Shape::Anything),
    ("subresource", Shape::Text),
]);

const SPEC: Shape = Shape::Object(&[
    ("type", Shape::Object(&[("name", Shape::Text), ("path", Shape::Text)])),
    ("location", Shape::Object(&[("selector", SELECTOR)])),
    ("mount", Shape::Object(&[("ref", OWNER)])),
]);

const SELECTOR: Shape = Shape::Object(&[
    ("matchLabels", Shape::TextMap),
    (
        "matchExpressions",
        Shape::List(&Shape::Object(&[("key", Shape::Text), ("operator", Shape::Text), ("values", Shape::Texts)])),
    ),
]);

const STATUS: Shape = Shape::Object(&[
    ("phase", Shape::Text),
    ("initializers", Shape::Texts),
    ("terminators", Shape::Texts),
    (
        "conditions",
        Shape::List(&Shape::Object(&[
            ("type", Shape::Text),
            ("status", Shape::Text),
            ("severity", Shape::Text),
            ("reason", Shape::Text),
            ("message", Shape::Text),
            ("lastTransitionTime", Shape::Time),
        ])),
    ),
]);

#[cfg(test)]
mod tests {
    use super::{Facts, completed, is_deleting, render};
    use crate::object::{Draft, Object};
    use hanse_base::id::{ClusterId, Revision};
    use serde_json::{Value, json};

    fn rendered(content: &[u8], conflict: Option<&str>) -> Draft {
        let (id, parent) = (ClusterId::new("abc").unwrap(), ClusterId::new("root").unwrap());
        let winner = ClusterId::new("winner").unwrap();
        let facts = Facts {
            id: &id,
            parent: &parent,
            name: "org",
            owner: "eu",
            has_root: true,
            region: "eu",
            url: "https://127.0.0.1:6443/clusters/root:org".into(),
            conflict: conflict.map(|name| (name, Some(&winner))),
            lost_parent: None,
        };
        render(&facts, content)
    }

    fn shown(content: &[u8], conflict: Option<&str>) -> Value {
        let draft = rendered(content, conflict);
        let object = Object::new(&draft, Revision(42)).expect("there is a place for the revision");
        let value: Value = serde_json::from_slice(&object.bytes()).expect("it is JSON");
        assert_eq!(value["metadata"]["resourceVersion"], "42");
        assert_eq!(value["metadata"]["name"], "org");
        assert_eq!(value["spec"]["cluster"], "abc");
        assert_eq!(object.deleting(), is_deleting(content));
        assert_eq!(object.deleting(), value["metadata"]["deletionTimestamp"].is_string());
        assert!(
            object.labels().is_sorted()
                && object.labels().len() == value["metadata"]["labels"].as_object().unwrap().len()
        );
        value
    }

    #[test]
    fn a_workspace_that_an_older_version_has_shown_gets_what_it_lacks_and_nothing_else() {
        let content = br#"{"status":{"phase":"Ready","conditions":[{"type":"Own","status":"True"}]}}"#;
        let draft = rendered(content, Some("taken"));
        let implied =
            |name: &str| format!(r#",{{"type":"{name}","status":"True","lastTransitionTime":"1970-01-01T00:00:00Z"}}"#);
        let text = String::from_utf8(draft.bytes.to_vec()).unwrap();
        let older = text.replace(&implied("WorkspaceScheduled"), "").replace(&implied("WorkspaceInitialized"), "");
        let older = older.replace(r#""root","internal.tenancy.kcp.io/shard":"1pfxsevk""#, r#""eu""#);
        assert!(older.len() + 200 < text.len());
        // The winner of its name was another one then, which is not put right here.
        let with = |text: String| Draft { bytes: text.replace("winner", "earlier").into(), ..draft.clone() };
        assert_eq!(completed(&Object::new(&with(older), Revision(42)).unwrap(), Some("eu")), Some(with(text)));
    }

    #[test]
    fn a_workspace_shows_what_its_home_wrote_and_what_the_region_adds() {
        let content = json!({
            "apiVersion": "x", "kind": "y",
            "metadata": {"uid": "u", "creationTimestamp": "2026-01-01T00:00:00Z", "labels": {"z": "1", "a": "2"},
                "annotations": {"k": "v"}, "generation": 3, "name": "other", "resourceVersion": "9"},
            "spec": {"type": {"name": "universal", "path": "root"}},
            "status": {"phase": "Ready", "conditions": [{"type": "NameConflict", "status": "True"}]},
        });
        let shown = shown(content.to_string().as_bytes(), None);
        let expected = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace",
            "metadata": {"name": "org", "resourceVersion": "42", "uid": "u", "creationTimestamp": "2026-01-01T00:00:00Z",
                "labels": {"z": "1", "a": "2", "region": "eu", "tenancy.kcp.io/phase": "Ready"}, "generation": 3,
                "annotations": {"k": "v", "kcp.io/cluster": "root", "core.kcp.io/shard": "root",
                    "internal.tenancy.kcp.io/shard": "1pfxsevk"}},
            "spec": {"type": {"name": "universal", "path": "root"}, "cluster": "abc",
                "URL": "https://127.0.0.1:6443/clusters/root:org"},
            "status": {"phase": "Ready", "conditions": [
                {"type": "WorkspaceScheduled", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"},
                {"type": "WorkspaceInitialized", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"},
            ]},
        });
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_workspace_is_initialized_when_it_is_ready_unless_its_row_says_otherwise() {
        let conditions = |status: Value| {
            let shown = shown(json!({ "status": status }).to_string().as_bytes(), None);
            let list = shown["status"]["conditions"].as_array().cloned().unwrap_or_default();
            list.iter().map(|one| format!("{} {}", one["type"], one["status"]).replace('"', "")).collect::<Vec<_>>()
        };
        assert_eq!(conditions(json!({"phase": "Ready"})), ["WorkspaceScheduled True", "WorkspaceInitialized True"]);
        assert!(conditions(json!({"phase": "Deleting"})).is_empty());
        let waits = json!({"phase": "Ready", "conditions": [{"type": "WorkspaceInitialized", "status": "False"}]});
        assert_eq!(conditions(waits), ["WorkspaceInitialized False", "WorkspaceScheduled True"]);
    }

    #[test]
    fn a_conflict_is_a_condition_that_names_the_winner() {
        let content = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"}});
        let shown = shown(content.to_string().as_bytes(), Some("same"));
        let condition = &shown["status"]["conditions"][0];
        assert_eq!(condition["type"], "NameConflict");
        assert_eq!(condition["lastTransitionTime"], "2026-01-01T00:00:00Z");
        let message = condition["message"].as_str().unwrap();
        assert!(message.contains("\"same\"") && message.contains("winner"), "{message}");
    }

    #[test]
    fn a_hostile_row_is_shown_without_what_would_break_a_client() {
        let deep = "[".repeat(100_000);
        let junk: [&[u8]; 8] = [
            b"",
            b"null",
            b"[]",
            b"\xff\xff",
            b"{\"metadata\":",
            br#"{"metadata":7,"spec":[],"status":"x"}"#,
            br#"{"metadata":{"labels":{"a":1},"annotations":[],"uid":3,"creationTimestamp":"now","deletionTimestamp":1,
                "finalizers":[1],"managedFields":[1,{"time":5}]},"spec":{"type":7},"status":{"phase":{},"conditions":{}}}"#,
            deep.as_bytes(),
        ];
        for content in junk {
            let shown = shown(content, Some("same"));
            assert_eq!(shown["metadata"]["uid"], "abc");
            assert_eq!(shown["metadata"]["labels"], json!({"region": "eu"}));
            assert!(shown["spec"].get("type").is_none());
            assert_eq!(shown["status"]["conditions"].as_array().unwrap().len(), 1);
        }
    }
}
