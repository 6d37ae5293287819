//! Rewrites the objects of a backup for a restore. A workspace that keeps its id keeps its objects as they are. In a
//! *copy*, whatever named or opened the original names or opens the copy.
//!
//! The rewrite depends only on the backup and the [`Target`], so a retry after a crash produces the same objects. Only
//! the tokens that it signs differ.
//!
//! The objects inside the workspace do not pass admission again. Their logical cluster has no policies before the
//! commit, and a rule that is newer than an object must not make a backup unrestorable.

mod drill;
pub mod effects;
pub mod grants;
pub mod identities;
pub mod signer;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::default::account_token::is_account_token;
use hanse_schema::export::BINDINGS;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::text;
use hanse_store::backup::SavedCluster;
use hanse_store::drill::{is_drill, marked};
use hanse_store::key::Key;
use hanse_store::object::{Draft, take_over};
use hanse_store::state::ROOT;
use hanse_store::txn::NewWorkspace;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::content;
use hanse_api_kinds::logical_cluster;
use hanse_api_kinds::stored_object;
use hanse_api_kinds::workspace_type::TYPE_CLUSTER;
use hanse_api_publication::excerpt::AGENTS;
use signer::Signer;

/// The names of users and groups in which the id of a logical cluster follows.
const BEFORE_ID: [&str; 4] =
    ["system:kcp:serviceaccount:", "system:cluster:", "system:kcp:initializer:", "system:kcp:terminator:"];

/// The destination of a restore.
#[derive(Debug, Clone)]
pub struct Target {
    /// The id of the copy. The ids and uids of all else that is copied derive from it.
    pub id: ClusterId,
    /// The new parent.
    pub parent: ClusterId,
    /// The parent's path; empty if the destination is `root`.
    pub parent_path: String,
    /// The workspace's name in the parent.
    pub name: String,
    /// Scheme, host and port that clients of the region use, without a slash at the end.
    pub url: String,
}

/// The order in which objects are restored: dependencies first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// Namespaces.
    Namespaces,
    /// CRDs.
    Crds,
    /// Everything else.
    Others,
}

impl Rank {
    /// All ranks, in order.
    pub const ALL: [Self; 3] = [Self::Namespaces, Self::Crds, Self::Others];

    /// The rank of a key's resource.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        match key.resource() {
            "namespaces" => Self::Namespaces,
            "customresourcedefinitions.apiextensions.k8s.io" => Self::Crds,
            _ => Self::Others,
        }
    }
}

/// A backup cannot be restored as it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// An object of the backup cannot be stored.
    #[error("the object {0} of the backup is not one that can be stored")]
    Object(String),
    /// The logical clusters do not form one tree.
    #[error("the logical clusters of the backup do not form one tree")]
    Tree,
}

/// The choices of a restore besides its destination.
#[derive(Debug, Default)]
pub struct Renewal {
    /// The logical clusters that keep their ids. All others become copies.
    pub kept: BTreeSet<ClusterId>,
    /// Identifies the backup in the Workspaces that keep their ids.
    pub mark: String,
    /// The result of [`identities::Identities::renewed`].
    pub identities: BTreeMap<String, String>,
    /// Signs the token Secrets of copies.
    pub signer: Signer,
}

/// The place of a restored logical cluster.
#[derive(Debug)]
struct Place {
    id: ClusterId,
    parent: ClusterId,
    name: String,
    path: String,
}

/// Maps the objects of a backup to new logical clusters.
#[derive(Debug)]
pub struct Plan {
    target: Target,
    clusters: Vec<SavedCluster>,
    /// The places, by the ids in the backup.
    new: BTreeMap<ClusterId, Place>,
    uids: BTreeSet<Box<str>>,
    renewal: Renewal,
}

impl Plan {
    /// Plans copies of the logical clusters of a backup, parents before children. `uids` are those of all its objects.
    ///
    /// # Errors
    /// The logical clusters do not form one tree.
    pub fn new(target: Target, clusters: Vec<SavedCluster>, uids: BTreeSet<Box<str>>) -> Result<Self, PlanError> {
        Self::with(target, clusters, uids, Renewal::default())
    }

    /// Like [`Plan::new`], with further choices. `uids` are those of the objects of the copies.
    ///
    /// # Errors
    /// The logical clusters do not form one tree.
    pub fn with(
        target: Target,
        clusters: Vec<SavedCluster>,
        mut uids: BTreeSet<Box<str>>,
        renewal: Renewal,
    ) -> Result<Self, PlanError> {
        let mut new: BTreeMap<ClusterId, Place> = BTreeMap::new();
        for cluster in &clusters {
            let (id, parent, above, name) = if new.is_empty() {
                (target.id.clone(), &target.parent, &target.parent_path, &target.name)
            } else {
                let above = new.get(&cluster.parent).ok_or(PlanError::Tree)?;
                let id = derived_id(&[b"cluster", target.id.as_str().as_bytes(), cluster.id.as_str().as_bytes()]);
                let is_drill = is_drill(above.id.as_str()) || is_drill(cluster.id.as_str());
                (if is_drill { marked(id) } else { id }, &above.id, &above.path, &cluster.name)
            };
            let is_kept = renewal.kept.contains(&cluster.id);
            let id = if is_kept { cluster.id.clone() } else { id };
            let path = if above.is_empty() { name.clone() } else { format!("{above}:{name}") };
            let place = Place { id, parent: parent.clone(), name: name.clone(), path };
            if new.insert(cluster.id.clone(), place).is_some() {
                return Err(PlanError::Tree);
            }
            uids.extend(uid_of(&cluster.content).filter(|_| !is_kept));
        }
        if new.is_empty() {
            return Err(PlanError::Tree);
        }
        Ok(Self { target, clusters, new, uids, renewal })
    }

    /// Rewrites an object for its new logical cluster. In a copy, replaces the uids, ids, identities and credentials
    /// of the backup. Keeps everything else, including finalizers, deletion state and managed fields.
    ///
    /// # Errors
    /// The bytes are not an object that can be stored.
    pub fn object(&self, key: &Key, bytes: &[u8]) -> Result<(Key, Draft), PlanError> {
        let wrong = || PlanError::Object(format!("{key:?}"));
        let mut object: Value = hanse_schema::json::parse(bytes).ok().ok_or_else(wrong)?;
        let place = self.new.get(key.cluster_str()).ok_or_else(wrong)?;
        if !object["metadata"].is_object() {
            return Err(wrong());
        }
        let (is_kept, mut resource) = (self.renewal.kept.contains(key.cluster_str()), key.resource().to_owned());
        let mut names = [key.namespace(), key.name()].map(Value::from);
        if !is_kept {
            // A name can have an id in it, and must stay that of the object's metadata.
            names.iter_mut().for_each(|name| self.renew(name));
            self.detach(key.resource(), &mut object, &place.id);
            // The storage name of a bound resource has its export's identity, and its provider's id.
            if let [name, identity, provider] = key.resource().split(':').collect::<Vec<_>>()[..] {
                let identity = self.renewal.identities.get(identity).map_or(identity, String::as_str);
                let provider = self.new_id(provider);
                resource = format!("{name}:{identity}:{provider}");
            }
        }
        if is_drill(place.id.as_str()) {
            drill::release(key.resource(), &mut object);
        }
        stored_object::annotate_cluster(&mut object, &place.id);
        if *key == logical_cluster::key(&key.cluster()).ok_or_else(wrong)? {
            self.renew_cluster(&mut object, place, is_kept);
        }
        let key = Key::new(&resource, &place.id, text(&names[0]), text(&names[1])).ok().ok_or_else(wrong)?;
        // CRDs are restored first, so an instance gets a newer revision even if it follows an earlier schema.
        take_over(&mut object);
        Ok((key, Draft::of(&object).ok_or_else(wrong)?))
    }

    /// The path that a logical cluster of the backup gets.
    #[must_use]
    pub fn path_of(&self, original: &ClusterId) -> String {
        self.new.get(original).map_or_else(|| original.to_string(), |place| place.path.clone())
    }

    /// The path of the copy of a logical cluster. `None` if that keeps its id, or becomes a drill.
    #[must_use]
    pub fn path_of_live_copy(&self, original: &ClusterId) -> Option<String> {
        let place = self.new.get(original).filter(|place| place.id != *original && !is_drill(place.id.as_str()))?;
        Some(place.path.clone())
    }

    /// Makes an object of the copy `id` independent of the original.
    fn detach(&self, resource: &str, object: &mut Value, id: &ClusterId) {
        if resource == BINDINGS {
            let provider = text(&object["status"]["apiExportClusterName"]).to_owned();
            self.repath(object.pointer_mut("/spec/reference/export/path"), &provider);
        }
        self.renew(object);
        if resource == "secrets" && is_account_token(object) {
            self.renewal.signer.fill(object, id);
        }
        // Neither the original's agent nor its invitation is the copy's.
        if resource == AGENTS {
            if let Some(status) = object.get_mut("status").and_then(Value::as_object_mut) {
                status.clear();
            }
            if let Some(expires) = object.pointer_mut("/spec/tokenExpires") {
                *expires = Moment::from_unix_ms(0).format(Precision::Seconds).into();
            }
        }
    }

    /// Sets a path that has led to the logical cluster `old`, if that is in the backup.
    fn repath(&self, path: Option<&mut Value>, old: &str) {
        if let Some((path, place)) = path.filter(|path| !text(path).is_empty()).zip(self.place_of(old)) {
            *path = place.path.as_str().into();
        }
    }

    /// The place of a logical cluster that an object refers to. References to `root` stay also in a drill of `root`:
    /// its id is a common word, and begins every path.
    fn place_of(&self, id: &str) -> Option<&Place> {
        self.new.get(id).filter(|_| id != ROOT)
    }

    fn new_id<'a>(&'a self, id: &'a str) -> &'a str {
        self.place_of(id).map_or(id, |place| place.id.as_str())
    }

    /// The workspaces, without their objects. The first is the requested one, whose name is not reserved yet.
    #[must_use]
    pub fn workspaces(&self, now_ms: u64) -> Vec<NewWorkspace> {
        let now = Moment::from_unix_ms(now_ms).format(Precision::Seconds);
        let workspace = |(position, cluster): (usize, &SavedCluster)| {
            let place = self.new.get(&cluster.id)?;
            Some(NewWorkspace {
                id: place.id.clone(),
                parent: place.parent.clone(),
                name: place.name.clone(),
                reserved: position > 0,
                content: self.content(cluster, &place.id, &now),
                objects: Vec::new(),
            })
        };
        self.clusters.iter().enumerate().filter_map(workspace).collect()
    }

    /// The row's content of a restored workspace: keeps the users' fields and resets the system's.
    fn content(&self, cluster: &SavedCluster, id: &ClusterId, now: &str) -> Bytes {
        let mut object = hanse_schema::json::parse(&cluster.content).unwrap_or_else(|_| json!({}));
        if !object.is_object() {
            object = json!({});
        }
        if !object["metadata"].is_object() {
            object["metadata"] = json!({});
        }
        let (is_kept, mut from) = (*id == cluster.id, format!("{} {}", cluster.id, cluster.name));
        if is_kept {
            from = format!("{from} {}", self.renewal.mark);
        } else {
            let of_type = metadata::annotation(&object, TYPE_CLUSTER).unwrap_or_default().to_owned();
            self.repath(object.pointer_mut("/spec/type/path"), &of_type);
            self.renew(&mut object);
            if cluster.id.as_str() == ROOT {
                object = json!({"metadata": {}, "spec": {"type": {"name": "universal", "path": ROOT}}});
            }
        }
        let uid = uid_of(&cluster.content).unwrap_or_else(|| cluster.id.as_str().into());
        if let Some(metadata) = metadata::of_mut(&mut object) {
            for field in ["deletionTimestamp", "deletionGracePeriodSeconds", "finalizers"] {
                metadata.shift_remove(field);
            }
            if !is_kept {
                metadata::set_field(metadata, "uid", Value::from(self.uid(&uid)));
                metadata::set_field(metadata, "creationTimestamp", Value::from(now));
            }
        }
        content::restored(&mut object, id, &from);
        content::of_row(&object)
    }

    /// Rewrites the LogicalCluster object.
    fn renew_cluster(&self, object: &mut Value, Place { id, parent, name, path }: &Place, is_kept: bool) {
        let was = metadata::annotation(object, logical_cluster::PATH_ANNOTATION).unwrap_or_default();
        if !(is_kept && was.starts_with("user:")) {
            stored_object::set_annotation(object, logical_cluster::PATH_ANNOTATION, path);
        }
        if let Some(metadata) = metadata::of_mut(object) {
            for field in ["deletionTimestamp", "deletionGracePeriodSeconds"] {
                metadata.shift_remove(field);
            }
        }
        if object["spec"]["owner"].is_object() {
            object["spec"]["owner"]["cluster"] = parent.as_str().into();
            object["spec"]["owner"]["name"] = name.as_str().into();
        }
        if object["status"].is_object() {
            logical_cluster::compute_status(object);
            object["status"]["URL"] = format!("{}/clusters/{id}", self.target.url).into();
        }
    }

    /// Replaces old uids, ids and identities with new ones.
    fn renew(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                if self.uids.contains(text.as_str()) {
                    *text = self.uid(text);
                } else if let Some(place) = self.place_of(text) {
                    *text = place.id.as_str().to_owned();
                } else if let Some(new) = self.renewal.identities.get(text.as_str()) {
                    text.clone_from(new);
                } else if text.contains("identityHash") {
                    // Annotations repeat claims as JSON.
                    for (old, new) in &self.renewal.identities {
                        *text = text.replace(old.as_str(), new);
                    }
                } else if text.contains(':') && !text.contains(char::is_whitespace) {
                    let renewed: String = text.split_inclusive([',', ';']).map(|name| self.renew_name(name)).collect();
                    *text = renewed;
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.renew(item)),
            Value::Object(map) => map.values_mut().for_each(|value| self.renew(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Replaces the id in a name that has one: a user, a group, an initializer, a terminator, or a path.
    fn renew_name(&self, name: &str) -> String {
        let after = |prefix: &&str| Some(name.find(*prefix)? + prefix.len());
        let (before, rest) = name.split_at(BEFORE_ID.iter().find_map(after).unwrap_or_default());
        let (id, rest) = rest.split_at(rest.find([':', ',', ';']).unwrap_or(rest.len()));
        format!("{before}{}{rest}", self.new_id(id))
    }

    fn uid(&self, old: &str) -> String {
        let hash = digest(&[b"uid", self.target.id.as_str().as_bytes(), old.as_bytes()]);
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash[..16]);
        stored_object::uuid_of(bytes)
    }
}

/// Derives the id of a restored logical cluster deterministically from `parts`.
///
/// # Panics
/// Never: 16 letters and digits are an id.
#[must_use]
pub fn derived_id(parts: &[&[u8]]) -> ClusterId {
    const ALPHABET: &[u8; 36] = b"abcdefghijklmnopqrstuvwxyz0123456789";
    let text: String = digest(parts)
        .chunks(2)
        .map(|pair| usize::from(u16::from_le_bytes([pair[0], pair[1]])) % ALPHABET.len())
        .map(|at| char::from(ALPHABET[at]))
        .collect();
    ClusterId::new(&text).expect("16 letters and digits are an id")
}

/// `metadata.uid` of an object's JSON.
fn uid_of(bytes: &[u8]) -> Option<Box<str>> {
    let object: Value = hanse_schema::json::parse(bytes).ok()?;
    object.pointer("/metadata/uid").and_then(Value::as_str).filter(|uid| !uid.is_empty()).map(Box::from)
}

fn digest(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use hanse_base::id::{ClusterId, Revision};
    use hanse_store::backup::SavedCluster;
    use hanse_store::key::Key;
    use hanse_store::object::Object;
    use serde_json::{Value, json};

    use super::identities::Identities;
    use super::{Plan, PlanError, Rank, Target, derived_id};

    const UID: &str = "11111111-1111-4111-8111-111111111111";
    const OWNER: &str = "22222222-2222-4222-8222-222222222222";

    fn id(text: &str) -> ClusterId {
        ClusterId::new(text).unwrap()
    }

    fn saved(own: &str, parent: &str, name: &str) -> SavedCluster {
        let content = json!({
            "metadata": {"uid": format!("uid-of-{own}"), "deletionTimestamp": "2026-01-01T00:00:00Z",
                "labels": {"team": "a"}, "annotations": {"internal.tenancy.kcp.io/cluster": own}},
            "spec": {"type": {"name": "universal", "path": "root"}},
            "status": {"phase": "Deleting", "conditions": [{"type": "WorkspaceDeletionContentSuccess"}]},
        });
        let content = Bytes::from(content.to_string());
        SavedCluster { id: id(own), parent: id(parent), name: name.to_owned(), content }
    }

    fn plan() -> Plan {
        let target = Target {
            id: id("newcluster"),
            parent: id("newparent"),
            parent_path: "root:x".to_owned(),
            name: "copy".to_owned(),
            url: "https://eu".to_owned(),
        };
        let uids = [UID, OWNER].map(Box::from);
        let clusters = vec![saved("oldcluster", "oldparent", "org"), saved("oldchild", "oldcluster", "team")];
        Plan::new(target, clusters, BTreeSet::from(uids)).unwrap()
    }

    fn object(plan: &Plan, key: &Key, value: &Value) -> (Key, Value) {
        let (place, draft) = plan.object(key, value.to_string().as_bytes()).unwrap();
        let object = Object::new(&draft, Revision(7)).unwrap();
        (place, serde_json::from_slice(&object.bytes()).unwrap())
    }

    #[test]
    fn uids_and_clusters_are_renewed_alike_wherever_they_stand_and_the_rest_stays() {
        let plan = plan();
        let key = Key::new("configmaps", &id("oldcluster"), "default", "a").unwrap();
        let before = json!({
            "kind": "ConfigMap",
            "metadata": {"name": "a", "namespace": "default", "uid": UID, "resourceVersion": "5",
                "annotations": {"kcp.io/cluster": "oldcluster"}, "finalizers": ["x/y"],
                "deletionTimestamp": "2026-01-01T00:00:00Z",
                "ownerReferences": [{"uid": OWNER, "name": "o"}, {"uid": "foreign", "name": "p"}],
                "managedFields": [{"manager": "m", "fieldsV1": {"f:data": {}}}]},
            "data": {"note": format!("{UID} is not a value of its own"), "other": "oldchild", "oldcluster": "key"},
        });
        let (place, after) = object(&plan, &key, &before);
        assert_eq!(place, Key::new("configmaps", &id("newcluster"), "default", "a").unwrap());
        let (uid, owner) = (after["metadata"]["uid"].clone(), after["metadata"]["ownerReferences"][0]["uid"].clone());
        assert!(uid != UID && owner != OWNER && uid != owner);
        assert_eq!(uid.as_str().unwrap().len(), UID.len());
        let mut expected = before;
        expected["metadata"]["uid"] = uid;
        expected["metadata"]["ownerReferences"][0]["uid"] = owner.clone();
        expected["metadata"]["resourceVersion"] = "7".into();
        expected["metadata"]["annotations"]["kcp.io/cluster"] = "newcluster".into();
        let child = derived_id(&[b"cluster", b"newcluster", b"oldchild"]);
        expected["data"]["other"] = child.as_str().into();
        assert_eq!(after, expected);
        // The owner itself gets the uid that its dependents name.
        let (_, after) = object(&plan, &key, &json!({"metadata": {"name": "o", "uid": OWNER}}));
        assert_eq!(after["metadata"]["uid"], owner);
    }

    #[test]
    fn nothing_in_a_copy_names_or_opens_the_original() {
        let copied = |resource: &str, value: Value| {
            object(&plan(), &Key::new(resource, &id("oldcluster"), "", "a").unwrap(), &value).1
        };
        let names = |id: &str| {
            let groups = format!("a,system:cluster:{id};b");
            json!([format!("system:kcp:serviceaccount:{id}:default:ci"), groups, format!("{id}:project")])
        };
        let after = copied("things", json!({"metadata": {}, "names": names("oldcluster"), "path": "root:oldcluster"}));
        assert_eq!((&after["names"], &after["path"]), (&names("newcluster"), &json!("root:oldcluster")));
        let secret = json!({"metadata": {}, "type": "kubernetes.io/service-account-token", "data": {"token": "b2xk"}});
        assert!(copied("secrets", secret)["data"]["token"].is_null());
        let agent = json!({"metadata": {}, "status": {"keyHash": "old"}});
        assert_eq!(copied("clusteragents.mounts.hanse.dev", agent)["status"], json!({}));
        let binding = json!({"metadata": {}, "spec": {"reference": {"export": {"path": "root:org:team"}}},
            "status": {"apiExportClusterName": "oldchild"}});
        let binding = copied("apibindings.apis.kcp.io", binding);
        assert_eq!(binding["spec"]["reference"]["export"]["path"], "root:x:copy:team");
    }

    #[test]
    fn the_export_of_a_copy_has_a_key_of_its_own_unless_another_provider_shares_it() {
        use base64::Engine;
        use hanse_api_kinds::permission_claim::identity_hash;

        let key = |resource: &str, namespace: &str| Key::new(resource, &id("oldcluster"), namespace, "a").unwrap();
        let (hash, mut identities, mut plan) = (identity_hash(b"old"), Identities::default(), plan());
        let export = json!({"metadata": {}, "status": {"identityHash": hash}});
        let secret = json!({"metadata": {}, "data": {"key": "b2xk"}});
        let objects = [(key("apiexports.apis.kcp.io", ""), export), (key("secrets", "kcp-system"), secret)];
        objects.iter().for_each(|(key, value)| identities.note(key, value.to_string().as_bytes()));
        plan.renewal.identities = identities.renewed(&id("newcluster"), &BTreeSet::new());
        let [export, secret] = objects.map(|(key, value)| object(&plan, &key, &value).1);
        let new = base64::engine::general_purpose::STANDARD.decode(secret["data"]["key"].as_str().unwrap()).unwrap();
        let new = identity_hash(&new);
        assert!(new != hash && export["status"]["identityHash"] == new);
        let (place, _) = object(&plan, &key(&format!("boats.x:{hash}:oldcluster"), ""), &json!({"metadata": {}}));
        assert_eq!(place.resource(), format!("boats.x:{new}:newcluster"));
        let bound = json!([{"schema": {"identityHash": hash}}]);
        let binding = json!({"status": {"apiExportClusterName": "other", "boundResources": bound}});
        identities.note(&key("apibindings.apis.kcp.io", ""), binding.to_string().as_bytes());
        assert!(identities.renewed(&id("newcluster"), &BTreeSet::new()).is_empty());
    }

    #[test]
    fn a_restored_custom_resource_does_not_pass_for_one_that_its_definition_has_made() {
        let key = Key::new("crontabs.example.com", &id("oldcluster"), "default", "a").unwrap();
        let before = json!({"apiVersion": "example.com/v1", "kind": "CronTab", "metadata": {"name": "a"}});
        let (_, draft) = plan().object(&key, before.to_string().as_bytes()).unwrap();
        assert!(!Object::new(&draft, Revision(7)).unwrap().begins_with_version("example.com/v1"));
    }

    #[test]
    fn a_logical_cluster_knows_its_new_place() {
        let cluster = |own: &str, owner: &str| {
            let key = Key::new("logicalclusters.core.kcp.io", &id(own), "", "cluster").unwrap();
            let value = json!({
                "metadata": {"name": "cluster", "annotations": {"kcp.io/cluster": own, "kcp.io/path": "root:old"}},
                "spec": {"owner": {"cluster": owner, "name": "org", "uid": format!("uid-of-{own}")}},
                "status": {"phase": "Deleting", "URL": "https://us/clusters/oldcluster"},
            });
            object(&plan(), &key, &value).1
        };
        let top = cluster("oldcluster", "oldparent");
        assert_eq!(top["metadata"]["annotations"]["kcp.io/path"], "root:x:copy");
        assert_eq!(
            (&top["spec"]["owner"]["cluster"], &top["spec"]["owner"]["name"]),
            (&json!("newparent"), &json!("copy"))
        );
        assert_eq!(top["status"], json!({"phase": "Ready", "URL": "https://eu/clusters/newcluster"}));
        let below = cluster("oldchild", "oldcluster");
        assert_eq!(below["metadata"]["annotations"]["kcp.io/path"], "root:x:copy:team");
        assert_eq!(below["spec"]["owner"]["cluster"], "newcluster");
        let rows = plan().workspaces(0);
        let uid = |row: &Bytes| serde_json::from_slice::<Value>(row).unwrap()["metadata"]["uid"].clone();
        assert_eq!(
            [uid(&rows[0].content), uid(&rows[1].content)],
            [top, below].map(|it| it["spec"]["owner"]["uid"].clone())
        );
    }

    #[test]
    fn the_workspaces_are_ready_again_and_keep_what_their_users_gave_them() {
        let rows = plan().workspaces(0);
        let places: Vec<_> = rows.iter().map(|row| (row.parent.as_str(), row.name.as_str(), row.reserved)).collect();
        assert_eq!(places, [("newparent", "copy", false), ("newcluster", "team", true)]);
        let content: Value = serde_json::from_slice(&rows[0].content).unwrap();
        assert_eq!(content["status"], json!({"phase": "Ready"}));
        assert_eq!(content["metadata"]["labels"]["team"], "a");
        assert_eq!(content["metadata"]["annotations"]["internal.tenancy.kcp.io/cluster"], "newcluster");
        assert!(content["metadata"].get("deletionTimestamp").is_none());
        assert_eq!(content["metadata"]["finalizers"], json!(["core.kcp.io/logicalcluster"]));
    }

    #[test]
    fn a_backup_that_is_no_tree_and_an_object_that_is_none_are_refused() {
        let target = Target {
            id: id("n"),
            parent: id("root"),
            parent_path: "root".to_owned(),
            name: "n".to_owned(),
            url: String::new(),
        };
        let lone = vec![saved("a", "root", "a"), saved("b", "elsewhere", "b")];
        for clusters in [vec![], lone, vec![saved("a", "root", "a"), saved("a", "a", "a")]] {
            assert_eq!(Plan::new(target.clone(), clusters, BTreeSet::new()).unwrap_err(), PlanError::Tree);
        }
        let key = Key::new("configmaps", &id("oldcluster"), "default", "a").unwrap();
        for junk in ["", "7", "[]", "{}", r#"{"metadata":7}"#] {
            assert!(plan().object(&key, junk.as_bytes()).is_err(), "{junk}");
        }
        let other = Key::new("configmaps", &id("stranger"), "default", "a").unwrap();
        assert!(plan().object(&other, br#"{"metadata":{}}"#).is_err());
        assert!(Rank::of(&key) == Rank::Others && Rank::ALL.is_sorted());
    }
}
