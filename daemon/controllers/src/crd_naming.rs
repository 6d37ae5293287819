//! CRD naming: a CustomResourceDefinition with a name conflict gets the name once the CRD or the APIBinding that holds it
//! is deleted or changes its names.
//!
//! [`hanse_schema::crd::status`] assigns the names, as it does in the transaction that writes a CRD.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::crd::status;
use hanse_schema::export::BINDINGS;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::text;
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::index::{NewestIndex, ScopeIndex};
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::object::{contains, draft, parse};
use crate::reference::{CUSTOM_RESOURCE_DEFINITIONS, bound_crds};
use crate::task::{Now, Step, Task};

/// The maximum number of logical clusters whose index is kept.
const INDEXES_MAX: usize = 64;
/// The relation of a CRD to a name that it has.
const HOLDS: &str = "holds";
/// The relation of a CRD with a name conflict to a name that it asks for.
const WANTS: &str = "wants";

/// The CRDs by the names that they hold or want, for logical clusters that have had a name conflict.
#[derive(Debug, Default)]
pub(crate) struct Names {
    by_cluster: BTreeMap<ClusterId, Arc<NewestIndex<()>>>,
}

impl Names {
    /// The CRDs that want a name that the event's CRD may have released.
    pub(crate) fn waiting(&mut self, state: &State, event: &Event) -> BTreeSet<Key> {
        let Some(previous) = &event.previous else { return BTreeSet::new() };
        let before = partial(previous);
        let held = &before["status"]["acceptedNames"];
        if event.kind != EventKind::Deleted && partial(&event.object)["status"]["acceptedNames"] == *held {
            return BTreeSet::new();
        }
        self.find(state, &event.key, WANTS, held)
    }

    /// Forgets the logical clusters that are no longer at home here.
    pub(crate) fn keep_at_home(&mut self, state: &State) {
        self.by_cluster.retain(|id, _| state.cluster(id).is_some());
    }

    /// The CRDs of the key's logical cluster and API group that have this relation to one of the names.
    fn find(&mut self, state: &State, key: &Key, relation: &str, names: &Value) -> BTreeSet<Key> {
        let cluster = key.cluster();
        let (index, newest) = ScopeIndex::of(state, &crds_beside(key), || self.by_cluster.get(&cluster).cloned(), read);
        if let Some(newest) = newest {
            if self.by_cluster.len() >= INDEXES_MAX && !self.by_cluster.contains_key(&cluster) {
                self.by_cluster.clear();
            }
            self.by_cluster.insert(cluster, newest);
        }
        let mut found = BTreeSet::new();
        for term in terms(key, relation, names) {
            found.extend(index.with(&term).map(|(other, _)| other.clone()));
        }
        found
    }
}

/// Whether the event of an APIBinding may have released a name.
pub(crate) fn may_unbind(event: &Event) -> bool {
    let bound = |binding: &Object| parse(&binding.bytes()).pointer("/status/boundResources").cloned();
    event.kind == EventKind::Deleted
        || event.previous.as_ref().is_some_and(|before| bound(before) != bound(&event.object))
}

/// The scope of the CRDs of a key's logical cluster.
pub(crate) fn crds_beside(key: &Key) -> Scope {
    Scope { resource: CUSTOM_RESOURCE_DEFINITIONS.to_owned(), cluster: Some(key.cluster()), namespace: None }
}

fn read(key: &Key, crd: &Object) -> ((), Vec<String>) {
    let crd = partial(crd);
    let mut all = terms(key, HOLDS, &crd["status"]["acceptedNames"]);
    if !status::is_true(&crd, status::NAMES_ACCEPTED) {
        all.extend(terms(key, WANTS, &crd["spec"]["names"]));
    }
    ((), all)
}

fn terms(key: &Key, relation: &str, names: &Value) -> Vec<String> {
    let group = key.name().split_once('.').map_or("", |(_, group)| group);
    status::names_in(names).map(|name| format!("{relation} {name}.{group}")).collect()
}

/// A CRD's group, names and status. Skips the schemas.
fn partial(crd: &Object) -> Value {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Named {
        spec: Spec,
        status: Value,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Spec {
        group: Value,
        names: Value,
    }
    #[cfg(test)]
    tests::READS.set(tests::READS.get() + 1);
    let Named { spec, status } = serde_json::from_slice::<Named>(&crd.bytes()).unwrap_or_default();
    json!({"spec": {"group": spec.group, "names": spec.names}, "status": status})
}

/// Whether a CRD appears to have a name conflict. A byte search avoids parsing.
pub(crate) fn seems_refused(crd: &Object) -> bool {
    contains(&crd.bytes(), br#"Conflict","message":""#)
}

/// The next step for a CRD with a name conflict.
pub(crate) fn step(state: &State, names: &mut Names, key: &Key, task: &Task, now: Now) -> Step {
    let Some(object) = state.get(key).filter(|object| !object.deleting()) else { return Step::Gone };
    let mut crd = parse(&object.bytes());
    if status::is_true(&crd, status::NAMES_ACCEPTED) {
        return Step::Gone;
    }
    let before = crd.clone();
    let holders = names.find(state, key, HOLDS, &crd["spec"]["names"]);
    let others = holders.iter().filter(|other| *other != key).filter_map(|other| state.get(other));
    let mut others: Vec<Value> = others.map(|other| partial(other)).collect();
    let group = &crd["spec"]["group"];
    for bound in bound_crds(state, &key.cluster(), text(group)) {
        // A binding holds its plural also while the group lacks its bound CRD.
        let names = json!({"plural": bound.namespace().split(['.', ':']).next()});
        let lacking = || json!({"spec": {"group": group}, "status": {"acceptedNames": names}});
        others.push(state.get(&bound).map_or_else(lacking, |other| partial(other)));
    }
    let time = Moment::from_unix_ms(now.wall_ms).format(Precision::Seconds);
    status::update(&mut crd, &others, &time);
    if crd == before {
        return Step::Gone;
    }
    let mut batch = task.batch();
    for resource in [CUSTOM_RESOURCE_DEFINITIONS, BINDINGS].map(str::to_owned) {
        batch.require(Precondition::ResourceUnchanged { cluster: key.cluster(), resource, since: state.revision() });
    }
    batch.replace(key, object, draft(&crd));
    Step::Submit(batch.into_txn(now.wall_ms))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde_json::{Value, json};

    use hanse_schema::crd::status;
    use hanse_store::key::Key;

    use crate::object::parse;
    use crate::reference::CUSTOM_RESOURCE_DEFINITIONS;
    use crate::rig_test::{Group, cluster};

    thread_local! {
        /// The number of times that the names of a CRD were read.
        pub(super) static READS: Cell<usize> = const { Cell::new(0) };
    }

    fn key(plural: &str) -> Key {
        Key::new(CUSTOM_RESOURCE_DEFINITIONS, &cluster("root"), "", &format!("{plural}.example.com")).unwrap()
    }

    fn crd(plural: &str, kind: &str, others: &[Value]) -> Value {
        let mut value = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{plural}.example.com"), "resourceVersion": ""},
            "spec": {
                "group": "example.com", "scope": "Namespaced",
                "names": {"plural": plural, "singular": plural, "kind": kind, "listKind": format!("{kind}List")},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}],
            },
        });
        status::update(&mut value, others, "2026-01-01T00:00:00Z");
        value
    }

    #[test]
    fn a_name_that_is_given_up_goes_to_who_waits_for_it() {
        let mut group = Group::new();
        let first = crd("ones", "Thing", &[]);
        let second = crd("twos", "Thing", std::slice::from_ref(&first));
        assert!(!status::is_true(&second, status::ESTABLISHED), "the kind is taken");
        group.put(&key("ones"), &first);
        group.put(&key("twos"), &second);
        group.settle();
        let established = |group: &Group| {
            let object = group.state().get(&key("twos")).unwrap().bytes();
            status::is_true(&parse(&object), status::ESTABLISHED)
        };
        assert!(!established(&group));
        group.delete(&key("ones"));
        group.settle();
        assert!(established(&group));
    }

    #[test]
    fn a_name_that_a_binding_holds_is_free_when_the_binding_is_gone() {
        for (plural, kind) in [("things", "Other"), ("others", "Thing")] {
            let mut group = Group::new();
            let binding = group.bind_things(&json!({}));
            group.put(&key(plural), &crd(plural, kind, &[crd("things", "Thing", &[])]));
            // A new leader looks at every CRD with a conflict.
            group.settle();
            assert!(!status::is_true(&group.get(&key(plural)).unwrap(), status::ESTABLISHED), "{plural}");
            group.delete(&binding);
            group.settle();
            assert!(status::is_true(&group.get(&key(plural)).unwrap(), status::ESTABLISHED), "{plural}");
        }
    }

    /// The reads for passing one kind on, among this many held kinds that each have a CRD waiting.
    fn reads_among(count: usize) -> usize {
        let mut group = Group::new();
        for number in 0..count {
            let (holds, waits, kind) = (format!("a{number}"), format!("b{number}"), format!("Kind{number}"));
            let holder = crd(&holds, &kind, &[]);
            group.put(&key(&holds), &holder);
            group.put(&key(&waits), &crd(&waits, &kind, std::slice::from_ref(&holder)));
        }
        group.settle();
        READS.set(0);
        group.put(&key("a1"), &crd("a1", "Renamed", &[]));
        group.settle();
        let established = |plural: &str| status::is_true(&group.get(&key(plural)).unwrap(), status::ESTABLISHED);
        assert_eq!(["b0", "b1", "b2"].map(established), [false, true, false]);
        READS.get()
    }

    #[test]
    fn a_released_name_costs_the_same_among_many_crds() {
        let few = reads_among(3);
        assert!(few > 0);
        assert_eq!(reads_among(100), few);
    }
}
