//! What a source must know about all of its objects: the schemas that exports name, and the policy bindings that have
//! parameters. A change costs the same however many objects there are: see [`hanse_store::index`].

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use hanse_schema::value::items;
use hanse_store::home::Home;
use hanse_store::index::{NewestIndex, ScopeIndex};
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;

use crate::excerpt::{CONVERSIONS, EXPORTS, SCHEMAS, scope};
use crate::parameters::POLICIES;
use hanse_api_kinds::stored_object::parsed;

/// The term of a policy binding that has a `paramRef`.
const REFERRING: &str = "paramRef";

/// The index of this group's publications. One for each daemon; it is built at the first request of another region.
#[derive(Default)]
pub struct SourceIndex(Mutex<[Kept; 3]>);

type Kept = Option<Arc<NewestIndex<()>>>;

impl SourceIndex {
    /// The replica's newest state, and its index.
    pub(crate) fn current(&self, home: &dyn Home) -> (Arc<State>, PublicationIndex) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let state = home.hub().view();
        let exports = advance(&mut kept[0], &state, EXPORTS);
        let mutating = advance(&mut kept[1], &state, POLICIES[0].0);
        let validating = advance(&mut kept[2], &state, POLICIES[1].0);
        (state, PublicationIndex { exports, policy_bindings: [mutating, validating] })
    }
}

/// The index of one state.
#[derive(Default)]
pub(crate) struct PublicationIndex {
    /// The exports, by the schemas that they name.
    exports: ScopeIndex<()>,
    policy_bindings: [ScopeIndex<()>; 2],
}

impl PublicationIndex {
    /// False for a schema or a conversion that no export of its logical cluster names.
    pub(crate) fn is_needed(&self, key: &Key) -> bool {
        ![SCHEMAS, CONVERSIONS].contains(&key.resource())
            || self.exports.with(&schema_term(key, key.name())).next().is_some()
    }

    /// The policy bindings that have a `paramRef`, in order.
    pub(crate) fn referring(&self) -> impl Iterator<Item = &Key> {
        self.policy_bindings.iter().flat_map(|index| index.with(REFERRING)).map(|(key, _)| key)
    }
}

/// The index of a resource in the whole group.
fn advance(kept: &mut Kept, state: &State, resource: &str) -> ScopeIndex<()> {
    let (index, newest) = ScopeIndex::of(state, &scope(resource, None), || kept.clone(), read);
    if newest.is_some() || index.count() == 0 {
        *kept = newest;
    }
    index
}

/// The terms of an export or a policy binding.
fn read(key: &Key, object: &Object) -> ((), Vec<String>) {
    if key.resource() == EXPORTS {
        return ((), schemas_of(object).iter().map(|name| schema_term(key, name)).collect());
    }
    let is_referring = parsed(&object.bytes()).is_ok_and(|binding| binding["spec"]["paramRef"].is_object());
    ((), if is_referring { vec![REFERRING.to_owned()] } else { Vec::new() })
}

/// The term of a schema in the logical cluster of `beside`.
fn schema_term(beside: &Key, name: &str) -> String {
    format!("{}/{name}", beside.cluster_str())
}

/// The names of the schemas that an export names.
pub(crate) fn schemas_of(export: &Object) -> BTreeSet<String> {
    let export = parsed(&export.bytes()).unwrap_or_default();
    let resources = items(&export["spec"]["resources"]);
    resources.iter().filter_map(|resource| resource["schema"].as_str()).map(str::to_owned).collect()
}
