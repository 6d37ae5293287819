//! What a source must know about all of its objects: the schemas that exports name, and the policy bindings that have
//! parameters. It follows the history window, so a change costs the same however many objects there are.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::value::items;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use imbl::{OrdMap, OrdSet};

use crate::excerpt::{CONVERSIONS, EXPORTS, SCHEMAS, scope};
use crate::parameters::POLICIES;
use hanse_api_kinds::stored_object::parsed;

const INDEXED: [&str; 3] = [EXPORTS, POLICIES[0].0, POLICIES[1].0];

/// The index of this group's publications. One for each daemon; it is built at the first request of another region.
#[derive(Default)]
pub struct SourceIndex(Mutex<PublicationIndex>);

impl SourceIndex {
    /// The replica's newest state, and its index.
    pub(crate) fn current(&self, home: &dyn Home) -> (Arc<State>, PublicationIndex) {
        let mut index = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let state = home.hub().view();
        index.advance(&state);
        (state, index.clone())
    }
}

/// The index of one state. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct PublicationIndex {
    revision: Revision,
    /// The number of objects of each of [`INDEXED`].
    counts: [u64; 3],
    /// The schemas that each export names.
    exports: OrdMap<Key, Arc<BTreeSet<String>>>,
    /// The number of exports that name each schema.
    named: OrdMap<(ClusterId, String), u64>,
    /// The policy bindings that have a `paramRef`.
    pub(crate) referring: OrdSet<Key>,
}

impl PublicationIndex {
    /// False for a schema or a conversion that no export of its logical cluster names.
    pub(crate) fn is_needed(&self, key: &Key) -> bool {
        ![SCHEMAS, CONVERSIONS].contains(&key.resource())
            || self.named.contains_key(&(key.cluster(), key.name().to_owned()))
    }

    fn advance(&mut self, state: &State) {
        let counts = INDEXED.map(|resource| state.count(&scope(resource, None)));
        let is_later = state.revision() >= self.revision;
        // After a snapshot only the count tells of a deletion.
        let is_same = counts == self.counts && INDEXED.iter().all(|kind| state.newest_change(kind) <= self.revision);
        match state.events_after(self.revision) {
            _ if is_later && is_same => {}
            Ok(events) if is_later => {
                for event in events.filter(|event| INDEXED.contains(&event.key.resource())) {
                    self.note(&event.key, state.get(&event.key));
                }
            }
            _ => {
                *self = Self::default();
                for all in INDEXED.map(|resource| scope(resource, None)) {
                    state.list(&all, None).for_each(|(key, object)| self.note(key, Some(object)));
                }
            }
        }
        (self.revision, self.counts) = (state.revision(), counts);
    }

    fn note(&mut self, key: &Key, object: Option<&Arc<Object>>) {
        if key.resource() != EXPORTS {
            let binding = object.and_then(|object| parsed(&object.bytes()).ok()).unwrap_or_default();
            if binding["spec"]["paramRef"].is_object() {
                self.referring.insert(key.clone());
            } else {
                self.referring.remove(key);
            }
            return;
        }
        let (before, after) = (self.exports.remove(key).unwrap_or_default(), schemas_of(object));
        for name in before.symmetric_difference(&after) {
            let schema = (key.cluster(), name.clone());
            let exports = self.named.remove(&schema).unwrap_or(0);
            let exports = if after.contains(name) { exports + 1 } else { exports.saturating_sub(1) };
            if exports > 0 {
                self.named.insert(schema, exports);
            }
        }
        if !after.is_empty() {
            self.exports.insert(key.clone(), Arc::new(after));
        }
    }
}

/// The names of the schemas that an export names.
pub(crate) fn schemas_of(export: Option<&Arc<Object>>) -> BTreeSet<String> {
    let export = export.and_then(|export| parsed(&export.bytes()).ok()).unwrap_or_default();
    let resources = items(&export["spec"]["resources"]);
    resources.iter().filter_map(|resource| resource["schema"].as_str()).map(str::to_owned).collect()
}
