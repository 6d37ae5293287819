//! Resolves the owners that an object names in `metadata.ownerReferences`.
//!
//! A reference names its owner by API version, kind, name and uid. The resource is looked up in the table of built-in
//! kinds, then in the CRDs that the same logical cluster has or binds.

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, Revision};
use hanse_delivery::plan::Plan;
use hanse_schema::crd::name;
use hanse_schema::crd::status::ESTABLISHED;
use hanse_schema::export::{self, BINDINGS, BOUND_CLUSTER, BOUND_CRDS};
use hanse_schema::kinds;
use hanse_schema::metadata::{self, FINALIZER_FOREGROUND};
use hanse_schema::value::items;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde::Deserialize;
use serde_json::Value;

use crate::object::{finalizers, parse, set_list};

/// Group-resource of CRDs.
pub(crate) const CUSTOM_RESOURCE_DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";

/// The scope that holds the instances of a CRD.
pub(crate) fn instances(key: &Key) -> Scope {
    Scope { resource: name::resource(key.name()).to_owned(), cluster: Some(key.cluster()), namespace: None }
}

/// The key of the CRD that would define the object at a key.
pub(crate) fn definition(key: &Key) -> Option<Key> {
    let (plural, group) = key.resource().split_once('.').unwrap_or((key.resource(), ""));
    Key::new(CUSTOM_RESOURCE_DEFINITIONS, &key.cluster(), "", &name::of(group, plural)?).ok()
}

/// The keys of the bound CRDs that a logical cluster's bindings serve in an API group.
pub(crate) fn bound_crds(state: &State, cluster: &ClusterId, group: &str) -> Vec<Key> {
    bound_crds_where(state, cluster, group, |_, _| true)
}

/// As [`bound_crds`], of the storage names that are wanted from their binding.
fn bound_crds_where(state: &State, cluster: &ClusterId, group: &str, is_wanted: fn(&Value, &str) -> bool) -> Vec<Key> {
    let scope = Scope { resource: BINDINGS.to_owned(), cluster: Some(cluster.clone()), namespace: None };
    let mut keys = Vec::new();
    for (_, binding) in state.list(&scope, None).filter(|(_, binding)| group.is_empty() || binding.contains_word(group))
    {
        let binding = parse(&binding.bytes());
        let of_group = export::bound_resources(&binding).filter(|(_, entry)| export::resource_of(entry).0 == group);
        keys.extend(of_group.filter(|(storage, _)| is_wanted(&binding, storage)).filter_map(|(storage, _)| {
            Key::new(BOUND_CRDS, &ClusterId::new(BOUND_CLUSTER).ok()?, &storage, &export::bound_export(&binding)).ok()
        }));
    }
    keys
}

/// One entry of `metadata.ownerReferences`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reference<'a> {
    pub(crate) api_version: &'a str,
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
    pub(crate) uid: &'a str,
    /// Whether a foreground deletion of the owner waits for this object.
    pub(crate) blocks: bool,
}

/// The owner references of an object. Entries without a uid are skipped.
pub(crate) fn references(object: &Value) -> Vec<Reference<'_>> {
    let entries = metadata::owner_references(object).iter().filter(|entry| entry["uid"].is_string());
    let read = |entry| Reference {
        api_version: text_of(entry, "apiVersion"),
        kind: text_of(entry, "kind"),
        name: text_of(entry, "name"),
        uid: text_of(entry, "uid"),
        blocks: entry["blockOwnerDeletion"] == true,
    };
    entries.map(read).collect()
}

fn text_of<'a>(entry: &'a Value, field: &str) -> &'a str {
    entry.get(field).and_then(Value::as_str).unwrap_or_default()
}

/// The state of the owner that a reference names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The owner exists and does not wait for its dependents.
    Solid,
    /// The owner does not exist.
    Dangling,
    /// The owner exists, and its foreground deletion waits for its dependents.
    Waiting,
    /// The owner's kind is unknown. Its CRD may not have been created yet.
    Unresolved,
    /// The owner's kind is namespaced and the object is cluster-scoped, so the reference is invalid.
    Misplaced,
}

/// Resolves a reference held by an object in `namespace`.
pub(crate) fn look(
    state: &State,
    (cluster, namespace): (&ClusterId, &str),
    reference: &Reference<'_>,
    crds: &mut Crds,
) -> Owner {
    let Some((resource, namespaced)) = crds.resource(state, cluster, reference.api_version, reference.kind) else {
        return Owner::Unresolved;
    };
    if namespaced && namespace.is_empty() {
        return Owner::Misplaced;
    }
    let namespace = if namespaced { namespace } else { "" };
    let key = Key::new(&resource, cluster, namespace, reference.name);
    let Some(owner) = key.ok().and_then(|key| state.get(&key)) else { return Owner::Dangling };
    if owner.uid().as_deref() != Some(reference.uid) {
        Owner::Dangling
    } else if waits_in_foreground(owner) {
        Owner::Waiting
    } else {
        Owner::Solid
    }
}

/// Whether an object is in foreground deletion.
pub(crate) fn waits_in_foreground(object: &Object) -> bool {
    object.awaits_collection() && finalizers(object).iter().any(|finalizer| finalizer == FINALIZER_FOREGROUND)
}

/// Whether the owner exists in another namespace, where the reference cannot reach it. No index finds an object by uid
/// alone. In case kind or name are wrong too, this also checks the references of other dependents with the same owner
/// uid.
pub(crate) fn is_elsewhere(
    state: &State,
    (cluster, namespace): (&ClusterId, &str),
    reference: &Reference<'_>,
    crds: &mut Crds,
) -> bool {
    if is_named_elsewhere(state, cluster, namespace, reference, crds) {
        return true;
    }
    let others =
        state.dependents(cluster, reference.uid, None).filter(|key| !["", namespace].contains(&key.namespace()));
    others.take(DEPENDENTS_ASKED_MAX).any(|key| {
        let Some(other) = state.get(key).map(|object| parse(&object.bytes())) else { return false };
        references(&other).iter().filter(|other| other.uid == reference.uid).any(|other| {
            let kind = crds.resource(state, cluster, other.api_version, other.kind);
            kind.is_some_and(|(_, namespaced)| namespaced)
                && matches!(look(state, (cluster, key.namespace()), other, crds), Owner::Solid | Owner::Waiting)
        })
    })
}

fn is_named_elsewhere(
    state: &State,
    cluster: &ClusterId,
    namespace: &str,
    reference: &Reference<'_>,
    crds: &mut Crds,
) -> bool {
    let Some((resource, true)) = crds.resource(state, cluster, reference.api_version, reference.kind) else {
        return false;
    };
    let scope = Scope { resource: "namespaces".to_owned(), cluster: Some(cluster.clone()), namespace: None };
    let namespaces = state.list(&scope, None).map(|(key, _)| key.name()).filter(|name| *name != namespace);
    let key = |namespace: &str| Key::new(&resource, cluster, namespace, reference.name).ok();
    let owners = namespaces.take(NAMESPACES_LOOKED_AT_MAX).filter_map(key);
    owners.filter_map(|key| state.get(&key)).any(|owner| owner.uid().as_deref() == Some(reference.uid))
}

/// Cache of parsed CRDs, so that a large CRD is not parsed once for each of its instances.
#[derive(Debug, Default)]
pub(crate) struct Crds {
    known: BTreeMap<Key, (Revision, Option<Crd>)>,
}

impl Crds {
    /// The group-resource that objects of a kind are stored under, and whether they live in namespaces.
    fn resource(&mut self, state: &State, cluster: &ClusterId, version: &str, kind: &str) -> Option<(String, bool)> {
        let (group, version) = match version.split_once('/') {
            Some((group, version)) => (group, version),
            None => ("", version),
        };
        if let Some(kind) = kinds::by_kind(group, version, kind) {
            return Some((kind.storage_name(), kind.namespaced));
        }
        let likely = name::of(group, &format!("{}s", kind.to_lowercase()));
        let likely = likely.and_then(|name| Key::new(CUSTOM_RESOURCE_DEFINITIONS, cluster, "", &name).ok());
        if let Some(found) = likely.and_then(|key| self.of(state, &key, version, kind)) {
            return Some(found);
        }
        let scope =
            Scope { resource: CUSTOM_RESOURCE_DEFINITIONS.to_owned(), cluster: Some(cluster.clone()), namespace: None };
        let of_group = |key: &&Key| name::parts(key.name()).0 == group;
        state
            .list(&scope, None)
            .map(|(key, _)| key)
            .filter(of_group)
            .find_map(|key| self.of(state, key, version, kind))
            .or_else(|| self.bound(state, cluster, group, version, kind))
    }

    fn bound(
        &mut self,
        state: &State,
        cluster: &ClusterId,
        group: &str,
        version: &str,
        kind: &str,
    ) -> Option<(String, bool)> {
        // Neither a cached owner nor a pod of a cluster is stored here, so its absence tells nothing.
        let is_stored = |binding: &Value, storage: &str| {
            Plan::of(binding).is_none_or(|plan| !plan.asks_for(export::shown_name(storage)))
        };
        bound_crds_where(state, cluster, group, is_stored).into_iter().find_map(|key| {
            state.get(&key).filter(|crd| crd.label(export::CACHED).is_none())?;
            Some((key.namespace().to_owned(), self.of(state, &key, version, kind)?.1))
        })
    }

    /// The group-resource of the CRD at the key and whether it is namespaced, if the CRD serves this version and kind.
    fn of(&mut self, state: &State, key: &Key, version: &str, kind: &str) -> Option<(String, bool)> {
        let object = state.get(key)?;
        if self.known.get(key).is_none_or(|(revision, _)| *revision != object.revision()) {
            if self.known.len() >= CRDS_KNOWN_MAX {
                self.known.clear();
            }
            let read = serde_json::from_slice(&object.bytes()).ok();
            self.known.insert(key.clone(), (object.revision(), read));
        }
        let (_, crd) = self.known.get(key)?;
        let Crd { spec, status } = crd.as_ref()?;
        // Another definition may serve the kind, and have the owner.
        if items(&status["conditions"]).iter().any(|own| own["type"] == ESTABLISHED && own["status"] == "False") {
            return None;
        }
        let serves = spec.versions.iter().any(|other| other.served && other.name == version);
        (serves && spec.names.kind == kind).then(|| (instances(key).resource, spec.scope == "Namespaced"))
    }
}

/// The few fields of a CustomResourceDefinition that say which resource it defines.
#[derive(Debug, Deserialize)]
struct Crd {
    spec: Spec,
    #[serde(default)]
    status: Value,
}

/// The needed fields of a CRD's `spec`.
#[derive(Debug, Deserialize)]
struct Spec {
    names: Names,
    scope: String,
    #[serde(default)]
    versions: Vec<Version>,
}

/// The needed field of a CRD's `spec.names`.
#[derive(Debug, Deserialize)]
struct Names {
    kind: String,
}

/// The needed fields of an entry of a CRD's `spec.versions`.
#[derive(Debug, Deserialize)]
struct Version {
    name: String,
    #[serde(default)]
    served: bool,
}

/// The object without the owner references whose uid `goes` selects.
pub(crate) fn without(object: &Object, mut goes: impl FnMut(&str) -> bool) -> Value {
    let mut value = parse(&object.bytes());
    let kept = metadata::owner_references(&value).iter().filter(|entry| !goes(text_of(entry, "uid"))).cloned();
    let kept: Vec<Value> = kept.collect();
    set_list(&mut value, "ownerReferences", kept);
    value
}

/// Maximum number of cached CRDs. The cache is cleared when it is full.
const CRDS_KNOWN_MAX: usize = 4_096;
/// Maximum number of dependents in other namespaces that are checked in search of a misplaced owner.
const DEPENDENTS_ASKED_MAX: usize = 16;
/// Maximum number of namespaces that are searched for a misplaced owner. The result only decides whether an Event is
/// recorded.
const NAMESPACES_LOOKED_AT_MAX: usize = 1_000;
