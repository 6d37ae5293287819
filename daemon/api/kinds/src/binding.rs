//! An APIBinding, reduced to the data that requests need: its bound resources and its applied permission claims.

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_delivery::record;
use hanse_schema::export::{self, BOUND_CLUSTER, BOUND_CRDS};
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::{items, text};
use hanse_store::index::ScopeIndex;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;
use sha2::{Digest, Sha224};

use crate::permission_claim::PermissionClaim;

/// Label of bindings and endpoint slices: the [`hashed`] export.
pub const EXPORT_LABEL: &str = "internal.apis.kcp.io/export";
/// The prefix of the label on claimed objects. The [`hashed`] export follows it.
pub const CLAIMED: &str = "claimed.internal.apis.kcp.io/";

/// The condition of a binding that has served all resources of its export once.
pub const COMPLETED: &str = "InitialBindingCompleted";
/// The condition of a binding that serves all resources of its export, each with the export's schema.
pub const UP_TO_DATE: &str = "BindingUpToDate";

/// The parts of an APIBinding that serving its resources and claims needs.
#[derive(Debug)]
pub struct Binding {
    /// The APIBinding's `metadata.name`.
    pub name: String,
    /// `<logical cluster>:<name>`.
    pub export: String,
    /// Storage names.
    pub resources: Arc<[String]>,
    /// The permission claims that the binding grants to the provider.
    pub claims: Vec<Claim>,
    /// Whether the binding is being deleted, and its objects with it.
    pub deletes: bool,
    /// Whether the binding is being deleted, under either policy.
    pub is_deleting: bool,
    /// Whether the condition [`COMPLETED`] is true.
    pub is_completed: bool,
    /// The name of the cluster that gets its objects, if its export names clusters.
    pub cluster: Option<String>,
    /// The name of the cluster that it is moving away from.
    pub leaving: Option<String>,
    /// The prefix of its namespaces in its cluster.
    pub prefix: Option<String>,
}

/// The bindings of one logical cluster in one state. Each iterator is in the order of their names.
#[derive(Debug)]
pub struct Bindings(pub(crate) ScopeIndex<Arc<Binding>>);

impl Bindings {
    /// All bindings.
    pub fn iter(&self) -> impl Iterator<Item = &Binding> {
        self.0.values().map(|binding| &**binding)
    }

    /// The binding that serves `<plural>.<group>`.
    pub fn serving(&self, resource: &str) -> Option<&Binding> {
        self.with("resource", resource).next()
    }

    /// The binding that serves a storage name.
    pub fn holding(&self, storage: &str) -> Option<&Binding> {
        let mut serving = self.with("resource", export::shown_name(storage));
        serving.find(|binding| binding.resources.iter().any(|own| own == storage))
    }

    /// The bindings of the export `<logical cluster>:<name>`.
    pub fn of_export<'a>(&'a self, export: &str) -> impl Iterator<Item = &'a Binding> + use<'a> {
        self.with("export", export)
    }

    /// The bindings of a provider's exports that are not being deleted.
    pub fn of_provider<'a>(&'a self, provider: &str) -> impl Iterator<Item = &'a Binding> + use<'a> {
        self.with("provider", provider)
    }

    /// The claims of the bindings that claim the resource of a storage name, with any identity.
    pub fn claims_near<'a>(&'a self, storage: &str) -> impl Iterator<Item = &'a Claim> + use<'a> {
        self.with("claim", export::shown_name(storage)).flat_map(|binding| &binding.claims)
    }

    fn with<'a>(&'a self, field: &str, value: &str) -> impl Iterator<Item = &'a Binding> + use<'a> {
        let found = (self.0.count() > 0).then(|| self.0.with(&term(field, value)));
        found.into_iter().flatten().map(|(_, binding)| &**binding)
    }
}

fn term(field: &str, value: &str) -> String {
    format!("{field} {value}")
}

/// A permission claim: a provider's access to one resource of one consumer.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    /// As [`Binding::export`].
    pub export: String,
    /// See [`PermissionClaim::storage`].
    pub storage: String,
    /// The verbs that the provider may use; `*` matches all.
    pub verbs: Vec<String>,
    /// The key of the label.
    pub label: String,
    /// The label selector that restricts the claimed objects.
    pub selector: Selector,
    /// The selector's `matchLabels`, which are added to the objects that the provider writes.
    pub labels: Value,
    /// The v1alpha1 `resourceSelector` lists that restrict the claim: the binding's and the export's.
    pub places: Vec<Vec<Value>>,
    /// An additional filter, for a read that no label selector can describe.
    pub reach: Option<Arc<Reach>>,
    /// The revision at which the claims of `reach` were read.
    pub read_at: Revision,
    /// Whether the provider is the agent of a cluster that the export names.
    pub is_of_agent: bool,
    /// The only annotation that a write changes. The rest of the object stays as it is stored.
    pub only_annotation: Option<&'static str>,
}

/// The objects that several claims grant access to together.
#[derive(Debug)]
pub enum Reach {
    /// The objects that at least one of the claims covers.
    AnyOf(Vec<Claim>),
    /// By logical cluster.
    ByConsumer(BTreeMap<String, Claim>),
}

impl Reach {
    /// Whether one of the claims grants access to the object.
    pub fn opens(&self, key: &Key, object: &Object) -> bool {
        match self {
            Self::AnyOf(claims) => claims.iter().any(|claim| claim.opens(key, object)),
            Self::ByConsumer(claims) => claims.get(key.cluster_str()).is_some_and(|claim| claim.opens(key, object)),
        }
    }
}

impl Binding {
    /// Reads an APIBinding. Omits claims that have no storage name or an invalid selector.
    pub fn of(object: &Value) -> Self {
        let export = export::bound_export(object);
        let claim = |json: &Value| {
            let claim = PermissionClaim::of(json);
            let accepted = PermissionClaim::all(object).filter(|own| own.resource == claim.resource);
            let accepted = accepted.flat_map(|own| export::claimed_places(object, own.json())).collect();
            let places: [Vec<Value>; 2] = [accepted, export::asked_places(object, json)];
            Some(Claim {
                export: export.clone(),
                storage: claim.storage()?,
                verbs: claim.verbs().map(str::to_owned).collect(),
                label: format!("{CLAIMED}{}", hashed(&export)),
                selector: Selector::from_object(claim.selector, "").ok()?,
                labels: claim.selector["matchLabels"].clone(),
                places: places.into_iter().filter(|places| !places.is_empty()).collect(),
                ..Claim::default()
            })
        };
        Self {
            name: metadata::name(object).to_owned(),
            resources: export::bound_resources(object).map(|(storage, _)| storage).collect(),
            claims: items(&object["status"]["appliedPermissionClaims"]).iter().filter_map(claim).collect(),
            deletes: metadata::is_deleting(object) && object["spec"]["deletionPolicy"] != "WaitForSuccessor",
            is_deleting: metadata::is_deleting(object),
            is_completed: export::condition(object, COMPLETED)["status"] == "True",
            cluster: metadata::annotation(object, record::CLUSTER).map(str::to_owned),
            leaving: record::Leaving::any(object).map(|leaving| leaving.cluster),
            prefix: metadata::annotation(object, record::PREFIX).map(str::to_owned),
            export,
        }
    }

    /// The terms by which [`Bindings`] finds it.
    pub(crate) fn terms(&self) -> Vec<String> {
        let mut terms = vec![term("export", &self.export)];
        terms.extend(self.resources.iter().map(|storage| term("resource", export::shown_name(storage))));
        terms.extend(self.claims.iter().map(|claim| term("claim", export::shown_name(&claim.storage))));
        if !self.is_deleting {
            terms.extend(self.export.rsplit_once(':').map(|(provider, _)| term("provider", provider)));
        }
        terms
    }

    /// The storage name of `<plural>.<group>`, if this binding serves it.
    pub fn storage(&self, resource: &str) -> Option<&str> {
        self.resources.iter().map(String::as_str).find(|storage| export::shown_name(storage) == resource)
    }

    /// The keys of the bound CRDs that the binding serves.
    pub fn crds(&self) -> impl Iterator<Item = Key> {
        self.resources.iter().filter_map(|storage| crd_key(storage, &self.export))
    }
}

impl Claim {
    /// Whether the claim covers the resource with this storage name. A claimed name that ends in `:` is a prefix.
    pub fn is_on(&self, storage: &str) -> bool {
        if self.storage.ends_with(':') { storage.starts_with(&self.storage) } else { storage == self.storage }
    }

    /// Whether the claim lists `verb` or `*`.
    pub fn allows(&self, verb: &str) -> bool {
        self.verbs.iter().any(|own| own == "*" || own == verb)
    }

    /// Whether the claim grants access to a stored object.
    pub fn opens(&self, key: &Key, object: &Object) -> bool {
        self.covers((key.namespace(), key.name()), |label| object.label(label))
            && self.reach.as_ref().is_none_or(|reach| reach.opens(key, object))
    }

    /// Whether the claim covers the object with this namespace, name and labels.
    pub fn covers<'a>(&self, (namespace, name): (&str, &str), label: impl Fn(&str) -> Option<&'a str>) -> bool {
        let fits = |place: &Value| {
            ["", namespace].contains(&text(&place["namespace"])) && ["", name].contains(&text(&place["name"]))
        };
        self.selector.matches_with(label) && self.places.iter().all(|places| places.iter().any(fits))
    }
}

/// The scope of all bound CRDs of a group.
pub fn crds_scope() -> Scope {
    Scope { resource: BOUND_CRDS.to_owned(), cluster: ClusterId::new(BOUND_CLUSTER).ok(), namespace: None }
}

/// The key of the bound CRD that this group serves for one resource of an export.
pub fn crd_key(storage: &str, export: &str) -> Option<Key> {
    Key::new(BOUND_CRDS, &ClusterId::new(BOUND_CLUSTER).ok()?, storage, export).ok()
}

/// Finds the bound CRD for `<plural>.<group>:<identity>:`. If several providers share an identity, the one with the
/// most objects in this group wins.
pub fn crd_by_identity(state: &State, start: &str) -> Option<Key> {
    let (scope, after) = (crds_scope(), crd_key(start, "-")?);
    let keys = state.list(&scope, Some(&after)).take_while(|(key, _)| key.namespace().starts_with(start));
    let weight = |(key, object): &(&Key, &Arc<Object>)| {
        (
            state.count(&Scope { resource: key.namespace().to_owned(), cluster: None, namespace: None }),
            object.revision(),
        )
    };
    keys.max_by_key(weight).map(|(key, _)| key.clone())
}

/// SHA-224 in base 62, as kcp uses it in labels.
pub fn hashed(text: &str) -> String {
    const DIGITS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    let mut number: Vec<usize> = Sha224::digest(text).iter().copied().map(usize::from).collect();
    let mut digits = Vec::new();
    while number.iter().any(|byte| *byte > 0) {
        let mut rest = 0;
        for byte in &mut number {
            (*byte, rest) = ((rest * 256 + *byte) / 62, (rest * 256 + *byte) % 62);
        }
        digits.push(char::from(DIGITS[rest]));
    }
    digits.into_iter().rev().collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_hash_is_that_of_kcp() {
        assert_eq!(super::hashed("hello"), "bPWFAjMdldrWYheSsV0t7VkdTNtgGHBplr6qLF");
    }
}
