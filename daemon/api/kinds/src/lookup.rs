//! Finds CRDs, bindings and exports by something other than their keys, at a cost that does not grow with their number.

use std::sync::Arc;

use hanse_api_http::cache::Cache;
use hanse_api_http::limits::{CATALOGUES_CACHED, CRDS_CACHED};
use hanse_api_http::status::qualified;
use hanse_base::id::ClusterId;
use hanse_schema::crd::status::names_in;
use hanse_schema::export::{BINDINGS, shown_name};
use hanse_schema::kinds::KINDS;
use hanse_schema::value::{items, text};
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::binding::{Binding, Bindings, EXPORT_LABEL, crds_scope, hashed};
use crate::crds::{CrdCache, crds_of};
use crate::index::ScopeIndexes;
use crate::stored_object::parsed;

/// A logical cluster whose bindings have no more terms than this needs no index of the group's bound CRDs.
const SCANNED_MAX: usize = 32;

/// The indexes of all logical clusters.
pub(crate) struct Lookups {
    bindings: ScopeIndexes<Arc<Binding>>,
    /// Lets bindings of one export share their list of resources.
    resources: Cache<Arc<[String]>, Arc<[String]>>,
    /// The CRDs of a logical cluster, and the bound CRDs of the group, by their accepted names.
    names: ScopeIndexes<()>,
    /// The bindings and the bound CRDs of the group by their export, and a provider's exports by their schemas.
    references: ScopeIndexes<()>,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            bindings: ScopeIndexes::new(CRDS_CACHED),
            resources: Cache::new(CATALOGUES_CACHED),
            names: ScopeIndexes::new(CATALOGUES_CACHED),
            references: ScopeIndexes::new(CATALOGUES_CACHED),
        }
    }
}

/// A definition that holds a name in a logical cluster.
#[derive(Debug)]
pub struct Holder {
    /// Its group and accepted names, as a partial CRD.
    pub names: Arc<Value>,
    /// The key of its CRD or bound CRD; `None` for a built-in kind.
    pub crd: Option<Key>,
    /// The name of the binding that serves it.
    pub binding: Option<String>,
}

impl CrdCache {
    /// The bindings of a logical cluster.
    pub fn bindings(&self, state: &State, cluster: &ClusterId) -> Bindings {
        let scope = Scope { resource: BINDINGS.to_owned(), cluster: Some(cluster.clone()), namespace: None };
        let shared = &self.lookups.resources;
        Bindings(self.lookups.bindings.of(state, &scope, |_, object| {
            let mut binding = Binding::of(&parsed(&object.bytes()).unwrap_or_default());
            match shared.get(&binding.resources) {
                Some(resources) => binding.resources = resources,
                None => shared.put(Arc::clone(&binding.resources), Arc::clone(&binding.resources)),
            }
            let terms = binding.terms();
            (Arc::new(binding), terms)
        }))
    }

    /// The CRDs, bound CRDs and built-in kinds that have a name in an API group of a logical cluster, in this order. The
    /// name is a plural, a singular, a short name, a kind or a list kind.
    pub fn holders(&self, state: &State, cluster: &ClusterId, group: &str, name: &str) -> Vec<Holder> {
        let local = self.lookups.names.of(state, &crds_of(cluster), accepted_names);
        let local = local.with(&qualified(group, name)).map(|(key, _)| (key.clone(), None));
        let bindings = self.bindings(state, cluster);
        let bound = self.candidates(state, &bindings, group, name).into_iter().filter_map(|key| {
            let binding = bindings.holding(key.namespace()).filter(|binding| binding.export == key.name())?;
            Some((key, Some(binding.name.clone())))
        });
        let custom = local
            .chain(bound)
            .filter_map(|(key, binding)| Some(Holder { names: self.holder(state, &key)?, crd: Some(key), binding }));
        let built_in = KINDS.iter().filter(|kind| kind.group == group).map(|kind| {
            let names = json!({
                "plural": kind.plural, "singular": kind.singular, "shortNames": kind.short_names,
                "kind": kind.kind, "listKind": kind.list_kind,
            });
            let names = Arc::new(json!({"spec": {"group": kind.group}, "status": {"acceptedNames": names}}));
            Holder { names, crd: None, binding: None }
        });
        let has_name = |holder: &Holder| names_in(&holder.names["status"]["acceptedNames"]).any(|own| own == name);
        custom.chain(built_in).filter(has_name).collect()
    }

    /// Bound CRDs among which are all that the bindings serve with this name: the group's that have the name, or the
    /// bindings' own, whichever are fewer.
    fn candidates(&self, state: &State, bindings: &Bindings, group: &str, name: &str) -> Vec<Key> {
        let size = bindings.0.size();
        if size > SCANNED_MAX {
            let all = self.lookups.names.of(state, &crds_scope(), accepted_names);
            let named: Vec<Key> = all.with(&qualified(group, name)).take(size).map(|(key, _)| key.clone()).collect();
            if named.len() < size {
                return named;
            }
        }
        let is_of_group = |key: &Key| shown_name(key.namespace()).split_once('.').map_or("", |(_, of)| of) == group;
        bindings.iter().flat_map(Binding::crds).filter(is_of_group).collect()
    }

    /// The bound CRDs that the group has for the export `<logical cluster>:<name>`, offered or not.
    pub fn bound_crds_of(&self, state: &State, export: &str) -> Vec<Key> {
        let all = self.lookups.references.of(state, &crds_scope(), |key, _| ((), vec![key.name().to_owned()]));
        all.with(export).map(|(key, _)| key.clone()).collect()
    }

    /// Whether a logical cluster of the group serves the bound CRD at a key.
    pub fn is_bound(&self, state: &State, crd: &Key) -> bool {
        let all = self.lookups.references.of(state, &Scope::all(BINDINGS), |_, binding| {
            ((), binding.label(EXPORT_LABEL).into_iter().map(str::to_owned).collect())
        });
        all.with(&hashed(crd.name())).any(|(key, _)| self.binds(state, &key.cluster(), crd.namespace(), crd.name()))
    }

    /// Whether a logical cluster binds a storage name through this export.
    pub fn binds(&self, state: &State, cluster: &ClusterId, storage: &str, export: &str) -> bool {
        self.bindings(state, cluster).holding(storage).is_some_and(|binding| binding.export == export)
    }

    /// The keys of the exports that name an APIResourceSchema. `exports` is the scope of one provider's exports, or of
    /// their copies.
    pub fn exports_naming(&self, state: &State, exports: &Scope, schema: &str) -> Vec<Key> {
        let all = self.lookups.references.of(state, exports, |_, export| {
            let export = parsed(&export.bytes()).unwrap_or_default();
            ((), items(&export["spec"]["resources"]).iter().map(|own| text(&own["schema"]).to_owned()).collect())
        });
        all.with(schema).map(|(key, _)| key.clone()).collect()
    }
}

/// The terms of a CRD: each accepted name as `<name>.<group>`. Skips the schemas.
fn accepted_names(_: &Key, crd: &Object) -> ((), Vec<String>) {
    #[derive(Deserialize)]
    struct Named {
        spec: Spec,
        status: Value,
    }
    #[derive(Deserialize)]
    struct Spec {
        #[serde(default)]
        group: Value,
    }
    let Ok(Named { spec, status }) = serde_json::from_slice::<Named>(&crd.bytes()) else { return ((), Vec::new()) };
    let terms = names_in(&status["acceptedNames"]).map(|name| qualified(text(&spec.group), name)).collect();
    ((), terms)
}
