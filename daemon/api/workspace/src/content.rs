//! The content of a workspace's row, and the initial objects of its logical cluster.

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::export::PLATFORM_ROLES;
use hanse_schema::kinds::by_kind;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::text;
use hanse_schema::workspace_mark::OWNER_ANNOTATION;
use hanse_store::budget::ANNOTATION_PREFIX;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::state::ROOT;
use hanse_store::workspace::shard::{SHARD_HASH, SHARD_NAME};
use hanse_store::workspace::{PARENT_DELETED, PHASE_LABEL, is_implied};
use serde_json::{Map, Value, json};

use super::types::Inheritance;
use crate::spec::WorkspaceSpec;
use hanse_api_admission::reserved_keys::is_reserved;
use hanse_api_authn::user::User;
use hanse_api_authz::identity::global_name;
use hanse_api_authz::rule::RBAC;
use hanse_api_http::lifecycle::STAGES;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, PATH_ANNOTATION, set_phase};
use hanse_api_kinds::stored_object::{self, CLUSTER_ANNOTATION};
use hanse_api_kinds::workspace_type::TYPE_CLUSTER;
use hanse_api_mount::object as mount;
use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, REQUIRED_GROUPS};
use hanse_api_verbs::namespace_defaults::{NamespaceTemplate, Plain, quoted};

/// The finalizer of every Workspace, removed when its logical cluster is empty.
pub(crate) const FINALIZER: &str = "core.kcp.io/logicalcluster";
/// The annotation of a restored workspace: the logical cluster and name of the original.
const RESTORED_ANNOTATION: &str = "hanse.dev/restored-from";
const TYPE_ANNOTATION: &str = "internal.tenancy.kcp.io/type";
const CLUSTER_HINT_ANNOTATION: &str = "internal.tenancy.kcp.io/cluster";
const REGION_LABEL: &str = "region";
/// The conditions that the projection adds.
const PROJECTED: [&str; 2] = ["NameConflict", PARENT_DELETED];
/// The initial namespaces of every logical cluster.
const NAMESPACES: [&str; 2] = ["default", "kube-system"];

/// Sets the system's fields on a new Workspace.
pub(super) fn ready(object: &mut Value, id: &ClusterId, user: &User) {
    let owner = json!({ "username": user.name }).to_string();
    stored_object::set_annotation(object, OWNER_ANNOTATION, &owner);
    stored_object::set_annotation(object, CLUSTER_HINT_ANNOTATION, id.as_str());
    keep_finalizer(object);
    set_phase(object);
}

/// Sets the fields that a new Workspace inherits from its type and its parent, and that admission must see.
pub(super) fn inherit(object: &mut Value, inherited: &Inheritance, user: &User) {
    let own = &inherited.own;
    if WorkspaceSpec::of(object).of_type.is_none_or(|of_type| of_type.path.is_empty()) {
        object["spec"]["type"] = json!({"name": own.name(), "path": own.path});
    }
    for (key, value) in &own.spec.labels {
        if metadata::label(object, key).is_none() {
            stored_object::set_label(object, key, value);
        }
    }
    let has_own = user.is_master() && metadata::annotation(object, REQUIRED_GROUPS).is_some();
    if let Some(groups) = inherited.required_groups.as_ref().filter(|_| !has_own) {
        stored_object::set_annotation(object, REQUIRED_GROUPS, groups);
    }
}

/// Sets the system's fields that derive from the type: its logical cluster, and the initializers and terminators.
pub(super) fn await_controllers(object: &mut Value, inherited: &Inheritance) {
    if inherited.own.cluster.as_str() != ROOT {
        stored_object::set_annotation(object, TYPE_CLUSTER, inherited.own.cluster.as_str());
    }
    object["status"] = json!({});
    for stage in &STAGES {
        let names = inherited.controllers(stage);
        if !names.is_empty() {
            object["status"][stage.list] = names.into();
        }
    }
}

/// Resets the system's fields of a Workspace that is restored from a backup.
pub(crate) fn restored(object: &mut Value, id: &ClusterId, from: &str) {
    stored_object::set_annotation(object, CLUSTER_HINT_ANNOTATION, id.as_str());
    stored_object::set_annotation(object, RESTORED_ANNOTATION, from);
    stored_object::set_label(object, PHASE_LABEL, "Ready");
    keep_finalizer(object);
    if let Some(map) = object.as_object_mut() {
        map.insert("status".to_owned(), json!({"phase": "Ready"}));
    }
}

/// Adds the system's finalizer if it is missing. Only the system may remove it.
pub(crate) fn keep_finalizer(object: &mut Value) {
    let Some(metadata) = metadata::of_mut(object) else { return };
    let mut finalizers = metadata.get("finalizers").and_then(Value::as_array).cloned().unwrap_or_default();
    if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
        finalizers.push(Value::from(FINALIZER));
        metadata::set_field(metadata, "finalizers", Value::Array(finalizers));
    }
}

/// The row's content: the object without the fields that each region's projection adds.
pub(crate) fn of_row(object: &Value) -> Bytes {
    let created = metadata::text(object, "creationTimestamp").to_owned();
    let mut object = object.clone();
    if let Some(metadata) = metadata::of_mut(&mut object) {
        for field in ["name", "namespace", "resourceVersion"] {
            metadata.shift_remove(field);
        }
        remove(metadata, "annotations", &[CLUSTER_ANNOTATION, SHARD_NAME, SHARD_HASH]);
        remove(metadata, "labels", &[REGION_LABEL]);
    }
    if let Some(map) = object.as_object_mut() {
        remove(map, "spec", &["URL", "cluster"]);
        if let Some(status) = map.get_mut("status").and_then(Value::as_object_mut)
            && let Some(Value::Array(mut conditions)) = status.shift_remove("conditions")
        {
            conditions
                .retain(|condition| !PROJECTED.contains(&text(&condition["type"])) && !is_implied(condition, &created));
            if !conditions.is_empty() {
                status.insert("conditions".to_owned(), conditions.into());
            }
        }
    }
    Bytes::from(object.to_string())
}

fn remove(map: &mut Map<String, Value>, field: &str, keys: &[&str]) {
    if let Some(inner) = map.get_mut(field).and_then(Value::as_object_mut) {
        for key in keys {
            inner.shift_remove(*key);
        }
    }
}

/// A logical cluster to create.
pub(crate) struct NewCluster<'a> {
    pub(crate) id: &'a ClusterId,
    /// Its path at creation.
    pub(crate) path: &'a str,
    /// Scheme, host and port that clients of the home's region use.
    pub(crate) url: &'a str,
    /// The CA certificates with which clients verify the API there, in PEM; may be empty.
    pub(crate) root_ca: &'a str,
    /// The creator.
    pub(crate) user: Option<&'a User>,
    /// Its parent and its Workspace; `None` for `root`.
    pub(crate) owner: Option<(&'a ClusterId, &'a Value)>,
    /// The creation timestamp.
    pub(crate) now: &'a str,
}

/// The initial objects of a logical cluster.
///
/// # Errors
/// Only when an object breaks a limit, which these do not.
pub(crate) fn first_objects(new: &NewCluster<'_>, random: &dyn Random) -> Result<Vec<(Key, Draft)>, ApiError> {
    let key = logical_cluster::key(new.id).ok_or_else(|| ApiError::Internal(format!("{} has no key", new.id)))?;
    let mut objects = vec![(key, stored_object::draft(&logical_cluster(new, random)?)?)];
    let beginning = NamespaceTemplate { cluster: new.id, root_ca: new.root_ca, now: new.now };
    if let Some((user, (parent, workspace))) = new.user.zip(new.owner) {
        let is_mount = workspace["spec"]["mount"].is_object();
        let named = metadata::annotation(workspace, mount::OWNER_ANNOTATION).filter(|_| is_mount);
        let administrator = quoted(&named.map_or_else(|| global_name(user, parent.as_str()), str::to_owned));
        let subject = format!(r#"{{"kind":"User","apiGroup":"{RBAC}","name":{administrator}}}"#);
        let role = format!(r#"{{"apiGroup":"{RBAC}","kind":"ClusterRole","name":"cluster-admin"}}"#);
        let binding = Plain {
            resource: CLUSTER_ROLE_BINDINGS,
            kind: "ClusterRoleBinding",
            api_version: "rbac.authorization.k8s.io/v1",
            name: "workspace-admin",
            fields: &format!(r#""subjects":[{subject}],"roleRef":{role}"#),
            ..Plain::default()
        };
        objects.push(beginning.object(&binding, random)?);
    }
    for name in NAMESPACES {
        let namespace = Plain {
            resource: hanse_store::key::NAMESPACES,
            kind: "Namespace",
            api_version: "v1",
            name,
            label: Some(("kubernetes.io/metadata.name", name)),
            fields: r#""spec":{"finalizers":["kubernetes"]},"status":{"phase":"Active"}"#,
            ..Plain::default()
        };
        objects.push(beginning.object(&namespace, random)?);
        objects.extend(beginning.objects(name, random)?);
    }
    Ok(objects)
}

fn logical_cluster(new: &NewCluster<'_>, random: &dyn Random) -> Result<Value, ApiError> {
    let mut annotations = json!({
        CLUSTER_ANNOTATION: new.id.as_str(),
        PATH_ANNOTATION: new.path,
        PLATFORM_ROLES: "true",
        TYPE_ANNOTATION: "root:root",
    });
    let mut spec = json!({"directlyDeletable": false});
    let mut status = json!({"URL": format!("{}/clusters/{}", new.url, new.id)});
    if let Some((parent, workspace)) = new.owner {
        spec["owner"] = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "resource": "workspaces",
            "name": metadata::name(workspace), "cluster": parent.as_str(), "uid": metadata::uid(workspace),
        });
        annotations[TYPE_ANNOTATION] = WorkspaceSpec::of(workspace).of_type.unwrap_or_default().to_string().into();
        if let Some(groups) = metadata::annotation(workspace, REQUIRED_GROUPS) {
            annotations[REQUIRED_GROUPS] = groups.into();
        }
        for (stage, names) in STAGES.iter().filter_map(|stage| Some((stage, workspace["status"].get(stage.list)?))) {
            (spec[stage.list], status[stage.list]) = (names.clone(), names.clone());
        }
    }
    if let Some(user) = new.user {
        annotations[OWNER_ANNOTATION] = json!({ "username": user.name }).to_string().into();
        spec["createdBy"] = user.to_json();
        if annotations[TYPE_ANNOTATION] == "root:home" {
            annotations[PATH_ANNOTATION] = format!("user:{}", user.name).into();
        }
    }
    let mut object = json!({
        "apiVersion": "core.kcp.io/v1alpha1",
        "kind": "LogicalCluster",
        "metadata": {
            "name": metadata::LOGICAL_CLUSTER_NAME,
            "uid": stored_object::uuid(random),
            "generation": 1,
            "creationTimestamp": new.now,
        },
    });
    (object["metadata"]["annotations"], object["spec"], object["status"]) = (annotations, spec, status);
    logical_cluster::compute_status(&mut object);
    // Canonicalize, so that a later identical write is recognized as a no-op.
    let kind = by_kind("core.kcp.io", "v1alpha1", "LogicalCluster");
    let kind = kind.ok_or_else(|| ApiError::Internal("LogicalCluster is not served".to_owned()))?;
    Ok(redecode(kind, &object, FieldValidation::Ignore)?.value)
}

/// The initial objects of the logical cluster `root`, for the daemon that founds a federation (`Operation::FoundRoot`).
///
/// `url` is the founding region's URL, without a trailing slash. `root_ca` holds the CA certificates with which clients
/// verify it, in PEM, or is empty. `now_ms` is the wall clock.
///
/// # Panics
/// Never: these objects are small and have valid names.
#[must_use]
pub fn root_objects(url: &str, root_ca: &str, now_ms: u64, random: &dyn Random) -> Vec<(Key, Draft)> {
    let id = ClusterId::new("root").expect("root is the id of a logical cluster");
    let now = Moment::from_unix_ms(now_ms).format(Precision::Seconds);
    let new = NewCluster { id: &id, path: "root", url, root_ca, user: None, owner: None, now: &now };
    first_objects(&new, random).expect("root's first objects are within all limits")
}

/// Restores server-set fields and budgets that a server-side apply has pruned. Rows have no field managers before their
/// first apply, so kubectl and Argo CD take ownership of all existing fields.
pub(super) fn keep_system_fields(user: &User, object: &mut Value, old: &Value) {
    let missing = |field: &str| -> Vec<(&String, &str)> {
        let texts = old["metadata"][field]
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(key, text)| Some((key, text.as_str()?)));
        let is_system = |key: &str| {
            is_reserved(user, key)
                || key.starts_with(ANNOTATION_PREFIX)
                || [OWNER_ANNOTATION, REGION_LABEL].contains(&key)
        };
        texts.filter(|(key, _)| is_system(key) && object["metadata"][field].get(key).is_none()).collect()
    };
    let (annotations, labels) = (missing("annotations"), missing("labels"));
    annotations.into_iter().for_each(|(key, text)| stored_object::set_annotation(object, key, text));
    labels.into_iter().for_each(|(key, text)| stored_object::set_label(object, key, text));
    for field in ["/type/name", "/type/path", "/cluster", "/URL"] {
        if let (Some(was), None) = (old["spec"].pointer(field), object["spec"].pointer(field)) {
            *field.split('/').skip(1).fold(&mut object["spec"], |place, name| &mut place[name]) = was.clone();
        }
    }
    let is_held = |object: &Value| metadata::finalizers(object).any(|name| name == FINALIZER);
    if is_held(old) && !is_held(object) {
        object["metadata"]["finalizers"] = metadata::finalizers(object).chain([FINALIZER]).collect();
    }
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{ClusterId, Revision};
    use hanse_base::random::SystemRandom;
    use hanse_schema::decode::FieldValidation;
    use hanse_schema::decode::object::decode;
    use hanse_schema::kinds::KINDS;
    use hanse_store::object::{Draft, Object};
    use serde_json::{Value, json};

    use super::{NewCluster, first_objects, of_row, ready, root_objects};
    use hanse_api_authn::user::User;

    #[test]
    fn root_begins_with_its_cluster_its_namespaces_and_their_accounts() {
        let objects = root_objects("https://127.0.0.1:6443", "PEM", 0, &SystemRandom);
        let keys: Vec<String> = objects.iter().map(|(key, _)| format!("{key:?}")).collect();
        let expected = [
            "logicalclusters.core.kcp.io/root//cluster",
            "namespaces/root//default",
            "serviceaccounts/root/default/default",
            "configmaps/root/default/kube-root-ca.crt",
            "namespaces/root//kube-system",
            "serviceaccounts/root/kube-system/default",
            "configmaps/root/kube-system/kube-root-ca.crt",
        ];
        assert_eq!(keys, expected);
        for (key, draft) in &objects {
            let object = Object::new(draft, Revision(7)).unwrap();
            let value: Value = serde_json::from_slice(&object.bytes()).unwrap();
            assert_eq!(value["metadata"]["resourceVersion"], "7", "{key:?}");
            assert_eq!(value["metadata"]["annotations"]["kcp.io/cluster"], "root", "{key:?}");
        }
        let cluster: Value = serde_json::from_slice(&objects[0].1.bytes).unwrap();
        assert_eq!(cluster["status"]["URL"], "https://127.0.0.1:6443/clusters/root");
        assert_eq!(cluster["metadata"]["annotations"]["kcp.io/path"], "root");
    }

    #[test]
    fn first_objects_are_what_a_write_of_them_would_store_whatever_the_texts() {
        let (id, parent) = (ClusterId::new("abc").unwrap(), ClusterId::new("root").unwrap());
        let user = User { name: "a\"},\\\n\u{1}é".into(), ..User::default() };
        let workspace =
            json!({"metadata": {"name": "w", "uid": "u"}, "spec": {"type": {"name": "universal", "path": "root"}}});
        let new = NewCluster {
            id: &id,
            path: "root:w",
            url: "https://x",
            root_ca: &user.name,
            user: Some(&user),
            owner: Some((&parent, &workspace)),
            now: "2001-01-01T00:00:00Z",
        };
        let mut values = Vec::new();
        for (key, draft) in first_objects(&new, &SystemRandom).unwrap() {
            let kind = KINDS.iter().find(|kind| kind.qualified_resource() == key.resource()).unwrap();
            let value = decode(kind, &draft.bytes, FieldValidation::Strict).unwrap().value;
            assert_eq!(Draft::of(&value).unwrap(), draft);
            values.push(value);
        }
        assert_eq!([&values[1]["subjects"][0]["name"], &values[4]["data"]["ca.crt"]], [&user.name; 2]);
    }

    #[test]
    fn the_rows_content_is_without_what_regions_add() {
        let mut object = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace",
            "metadata": {"name": "w", "resourceVersion": "5", "labels": {"region": "eu", "l": "1"},
                "annotations": {"kcp.io/cluster": "root", "core.kcp.io/shard": "eu", "a": "1"}},
            "spec": {"type": {"name": "universal", "path": "root"}, "URL": "https://x", "cluster": "abc"},
        });
        let user = User { name: "u".into(), uid: String::new(), ..User::default() };
        ready(&mut object, &ClusterId::new("abc").unwrap(), &user);
        let since = "2026-01-01T00:00:00Z";
        object["metadata"]["creationTimestamp"] = json!(since);
        object["status"]["conditions"] = json!([
            {"type": "WorkspaceScheduled", "status": "True", "lastTransitionTime": since},
            {"type": "WorkspaceInitialized", "status": "False", "lastTransitionTime": since},
            {"type": "NameConflict"},
        ]);
        let content: Value = serde_json::from_slice(&of_row(&object)).unwrap();
        let expected = json!({
            "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace",
            "metadata": {
                "labels": {"l": "1", "tenancy.kcp.io/phase": "Ready"},
                "annotations": {"a": "1", "experimental.tenancy.kcp.io/owner": "{\"username\":\"u\"}",
                    "internal.tenancy.kcp.io/cluster": "abc"},
                "finalizers": ["core.kcp.io/logicalcluster"],
                "creationTimestamp": since,
            },
            "spec": {"type": {"name": "universal", "path": "root"}},
            "status": {"phase": "Ready", "conditions": [
                {"type": "WorkspaceInitialized", "status": "False", "lastTransitionTime": since},
            ]},
        });
        assert_eq!(content, expected);
    }
}
