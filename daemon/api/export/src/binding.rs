//! Computes the status of APIBindings, and so which binding serves each resource. A binding is computed together with
//! the [`related`] ones, so that one commit hands a resource from one binding to another. The names that all other
//! bindings hold come from an index.

use std::collections::{BTreeMap, BTreeSet};

use hanse_schema::crd::status::names_in;
use hanse_schema::export::{BINDINGS, CACHED, bound_export, bound_resources, condition, shown_name};
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::format::WITH_BINDING_WARNINGS;
use hanse_store::key::Scope;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use serde_json::{Value, json};

use super::changes::{CLAIMS_DECIDED, Changes, PROVIDER_WATCHING, Problem, listed};
use super::crd::{SCHEMA_NAME, SCHEMA_UID, STORAGE_VERSIONS, is_behind};
use super::dependency::Dependency;
use super::offer::{Offer, Resource};
use super::{claims, delivery, presence, shortage, system};
use hanse_api_http::status::qualified;
use hanse_api_kinds::binding::{Binding, Bindings, COMPLETED, EXPORT_LABEL, UP_TO_DATE, crd_key, crds_scope, hashed};
use hanse_api_kinds::crds::{CRDS, crd_of, names_unchanged};
use hanse_api_kinds::stored_object::{set_annotation, set_label};
use hanse_api_publication::excerpt::{EXPORTS, EXTRA};

/// The finalizer that keeps a binding until its objects are deleted or handed over.
pub(super) const FINALIZER: &str = "apis.kcp.io/apibinding-finalizer";
const SUCCEEDS: &str = "; this binding is its successor, and takes the objects over when that one is deleted";

/// The working state of one binding while its status is computed.
struct Party<'a> {
    object: &'a mut Value,
    export: String,
    offer: Option<Offer>,
    /// The storage names that it should serve. `None` if they are unknown; the binding then keeps its current
    /// resources.
    desired: Option<BTreeSet<String>>,
    /// `status.boundResources`, by storage name.
    bound: BTreeMap<String, Value>,
}

/// The other stored bindings from which these may take a resource, or to which they may hand one.
pub(super) fn related(changes: &Changes<'_>, bindings: &[Value]) -> Vec<Value> {
    let stored = changes.services.crds.bindings(changes.state, changes.cluster);
    let mut known: BTreeSet<String> = bindings.iter().map(|own| metadata::name(own).to_owned()).collect();
    let mut names: Vec<String> = bindings.iter().flat_map(|own| partners(changes, &stored, own)).collect();
    let mut found = Vec::new();
    while let Some(name) = names.pop() {
        if !known.contains(&name)
            && let Some(object) = changes.get(BINDINGS, "", &name)
        {
            known.insert(name);
            names.extend(partners(changes, &stored, &object));
            found.push(object);
        }
    }
    found.sort_by(|one, other| metadata::name(one).cmp(metadata::name(other)));
    found
}

/// The names of the bindings that serve a resource which this one lacks, and of its successors.
fn partners(changes: &Changes<'_>, stored: &Bindings, object: &Value) -> Vec<String> {
    let export = bound_export(object);
    let offer = Offer::named(changes.services, changes.state, &export);
    let Some(desired) = desired(object, offer.as_ref()) else { return Vec::new() };
    let bound: BTreeMap<String, &Value> = bound_resources(object).collect();
    let lacking = desired.iter().filter(|storage| !bound.contains_key(*storage));
    let holders = lacking.filter_map(|storage| stored.serving(shown_name(storage)));
    let successors = bound.iter().filter(|(storage, _)| !desired.contains(*storage)).filter_map(|(storage, entry)| {
        let schema = schema_of(changes.state, storage, &export).unwrap_or_else(|| text(&entry["schema"]["UID"]));
        successor(changes, stored, storage, schema)
    });
    holders.chain(successors).map(|binding| binding.name.clone()).collect()
}

/// A binding whose export offers a storage name with this schema. Its stored status may not show that yet.
fn successor<'b>(changes: &Changes<'_>, stored: &'b Bindings, storage: &str, schema: &str) -> Option<&'b Binding> {
    let all = Scope { namespace: Some(storage.to_owned()), ..crds_scope() };
    let mut alike = changes.state.list(&all, None).filter(|(_, crd)| crd.label(SCHEMA_UID) == Some(schema));
    alike.find_map(|(key, _)| {
        let binding = stored.of_export(key.name()).find(|binding| !binding.is_deleting)?;
        let offer = Offer::named(changes.services, changes.state, key.name())?;
        let is_offered = offer.resources().any(|resource| resource.key == *key);
        is_offered.then_some(binding)
    })
}

/// See [`Party::desired`].
fn desired(binding: &Value, offer: Option<&Offer>) -> Option<BTreeSet<String>> {
    if metadata::is_deleting(binding) {
        return Some(BTreeSet::new());
    }
    let offer = offer.filter(|offer| !offer.identity().is_empty())?;
    Some(offer.resources().map(|resource| resource.key.namespace().to_owned()).collect())
}

/// The uid of the schema that an export has for a storage name. A cached resource has none here, because it cannot take
/// objects over.
fn schema_of<'s>(state: &'s State, storage: &str, export: &str) -> Option<&'s str> {
    state.get(&crd_key(storage, export)?).filter(|crd| crd.label(CACHED).is_none())?.label(SCHEMA_UID)
}

/// Writes the status of each binding. They must include their [`related`] ones, and `status.apiExportClusterName` must
/// already be set.
pub(super) fn compute_status(changes: &mut Changes<'_>, bindings: &mut [Value]) {
    changes.txn.preconditions.extend(names_unchanged(changes.state, changes.cluster));
    let mut parties: Vec<Party<'_>> = bindings.iter_mut().map(|object| Party::of(changes, object)).collect();
    for at in 0..parties.len() {
        release(changes, &mut parties, at);
    }
    let mut names = Names::of(changes, &parties);
    for party in &mut parties {
        let problem = party.acquire(changes, &mut names);
        party.write(changes, problem);
    }
    let parsed: Vec<Binding> = bindings.iter().map(Binding::of).collect();
    for (object, binding) in bindings.iter_mut().zip(&parsed) {
        let is_late = claims::is_late(changes, binding, &parsed);
        if is_late {
            changes.depends((BINDINGS, &binding.name), Dependency::Content(changes.cluster.clone()));
        }
        let problem = is_late.then(|| ("Applying", "the claimed objects are being labelled".to_owned()));
        changes.set_condition(object, "PermissionClaimsApplied", problem.as_ref());
        // Objects are reachable only through their binding, also for controllers that must remove their finalizers.
        let is_needed = !metadata::is_deleting(object) || !remaining(changes, binding, object).is_empty();
        if is_needed && !is_held(object) {
            object["metadata"]["finalizers"] = metadata::finalizers(object).chain([FINALIZER]).collect();
        }
    }
}

pub(super) fn is_held(binding: &Value) -> bool {
    metadata::finalizers(binding).any(|own| own == FINALIZER)
}

/// Describes the objects that block the deletion of a binding.
pub(super) fn remaining(changes: &Changes<'_>, binding: &Binding, object: &Value) -> Vec<String> {
    let own = |storage: &String| format!("{} has {} resource instances", shown_name(storage), changes.count(storage));
    let here = binding.resources.iter().map(own).chain(claims::awaiting_provider(changes, binding));
    here.chain(delivery::binding::remaining(changes, object)).collect()
}

/// Releases the resources that a binding should no longer serve: to a successor with the same schema and identity, or
/// once no object is left.
fn release(changes: &mut Changes<'_>, parties: &mut [Party<'_>], at: usize) {
    let Party { desired: Some(desired), bound, .. } = &parties[at] else { return };
    for storage in bound.keys().filter(|storage| !desired.contains(*storage)).cloned().collect::<Vec<_>>() {
        let schema = |party: &Party<'_>| party.schema(changes, &storage);
        let own = schema(&parties[at]).unwrap_or_else(|| text(&parties[at].bound[&storage]["schema"]["UID"]));
        let takes = |other: &Party<'_>| {
            other.desired.as_ref().is_some_and(|desired| desired.contains(&storage)) && schema(other) == Some(own)
        };
        if let Some(successor) = parties.iter().position(takes) {
            let entry = parties[at].bound.remove_entry(&storage);
            parties[successor].bound.extend(entry);
            if let Ok([own, next]) = parties.get_disjoint_mut([at, successor]) {
                delivery::binding::hand_over(changes.cluster, own.object, next.object);
            }
        } else if changes.count(&storage) == 0 {
            parties[at].bound.remove(&storage);
            changes
                .txn
                .preconditions
                .push(Precondition::ResourceEmpty { cluster: changes.cluster.clone(), resource: storage });
        } else {
            let deletion = Dependency::Deletion(changes.cluster.clone(), storage);
            changes.depends((BINDINGS, metadata::name(parties[at].object)), deletion);
        }
    }
}

impl<'a> Party<'a> {
    fn of(changes: &mut Changes<'_>, object: &'a mut Value) -> Self {
        let export = bound_export(object);
        let offer = Offer::named(changes.services, changes.state, &export);
        // An export's bound CRDs are not removed while the export is unchanged.
        offer.iter().filter_map(|offer| offer.origin.key(EXPORTS, &offer.name)).for_each(|key| changes.rest_on(&key));
        let own = (BINDINGS, metadata::name(object));
        changes.depends(own, Dependency::Export(export.clone()));
        if metadata::is_deleting(object) {
            changes.depends(own, Dependency::Ending(changes.cluster.clone()));
        }
        let desired = desired(object, offer.as_ref());
        let bound = bound_resources(object).map(|(storage, entry)| (storage, entry.clone())).collect();
        Self { object, export, offer, desired, bound }
    }

    /// The uid of the schema that its export has for a storage name.
    fn schema<'s>(&self, changes: &Changes<'s>, storage: &str) -> Option<&'s str> {
        schema_of(changes.state, storage, &self.export)
    }

    /// Binds each resource of its export whose names are free. Returns the most important problem.
    fn acquire(&mut self, changes: &mut Changes<'_>, names: &mut Names) -> Option<Problem> {
        let offer = self.offer.as_ref().filter(|_| !metadata::is_deleting(self.object))?;
        let (state, mut problems) = (changes.state, Vec::new());
        for resource in offer.resources() {
            let (storage, schema) = (resource.key.namespace(), resource.schema);
            let Some(crd) = state.get(&resource.key) else {
                problems.push(match shortage::message(state, &self.export) {
                    Some(why) => (shortage::REASON, format!("this region cannot serve {schema}: {why}")),
                    None => (
                        "APIResourceSchemaInvalid",
                        format!("the schema {schema} is missing, or cannot be served: tell the export's owner"),
                    ),
                });
                continue;
            };
            if !self.bound.contains_key(storage) && self.bound.keys().any(|own| shown_name(own) == shown_name(storage))
            {
                let why = format!(
                    "the export has another identity than the objects of {}, which are served as they were: ask its \
                     owner to restore the identity, or delete the objects",
                    shown_name(storage)
                );
                problems.push(("IdentityChanged", why));
                continue;
            }
            if !self.bound.contains_key(storage)
                && let Err(why) = names.take(changes, &resource, metadata::name(self.object))
            {
                let outlook = names.outlook(storage, schema_of(state, storage, &self.export).unwrap_or_default());
                problems.push(("NamingConflicts", format!("unable to bind {}: {why}{outlook}", shown_name(storage))));
                continue;
            }
            let [served, uid, versions] =
                [SCHEMA_NAME, SCHEMA_UID, STORAGE_VERSIONS].map(|key| crd.label(key).unwrap_or_default());
            if is_behind(state, offer, &resource) {
                let why = shortage::message(state, &self.export).unwrap_or_else(|| {
                    format!("{schema} is missing, or it or its APIConversion would break stored objects")
                });
                problems.push(("SchemaHeldBack", format!("this region keeps {served} as it was: {why}")));
            }
            let (schema, versions) = (
                json!({"name": served, "UID": uid, "identityHash": offer.identity()}),
                versions.split(',').collect::<Value>(),
            );
            self.bound.insert(storage.to_owned(), json!({"group": resource.group, "resource": resource.plural, "schema": schema, "storageVersions": versions}));
        }
        // Report a resource without a successor before those that have one.
        problems.into_iter().min_by_key(|(reason, why)| (*reason == "SchemaHeldBack", why.ends_with(SUCCEEDS)))
    }

    fn write(&mut self, changes: &mut Changes<'_>, problem: Option<Problem>) {
        let Self { object, offer, export, .. } = self;
        let invalid = match offer {
            None => Some(("APIExportNotFound", format!("APIExport {export} not found"))),
            Some(offer) if offer.identity().is_empty() => {
                Some(("MissingIdentityHash", format!("APIExport {export} has no identity yet")))
            }
            Some(_) => None,
        };
        changes.set_condition(object, "APIExportValid", invalid.as_ref());
        if !metadata::is_deleting(object) {
            let problem = invalid.or(problem);
            changes.set_condition(object, UP_TO_DATE, problem.as_ref());
            let problem = problem
                .filter(|(reason, _)| *reason != "SchemaHeldBack" && condition(object, COMPLETED)["status"] != "True");
            changes.set_condition(object, COMPLETED, problem.as_ref());
            changes.set_condition(object, "Ready", problem.as_ref());
            object["status"]["phase"] = if problem.is_some() { "Binding" } else { "Bound" }.into();
        }
        object["status"]["boundResources"] = listed(std::mem::take(&mut self.bound).into_values().collect());
        claims::compute_status(changes, object, offer.as_ref());
        if changes.state.format() >= WITH_BINDING_WARNINGS {
            let undecided = claims::undecided(object, offer.as_ref());
            changes.set_condition(object, CLAIMS_DECIDED, undecided.as_ref());
            // The server itself provides the built-in exports.
            let is_built_in = offer.as_ref().is_some_and(|offer| system::is_export(&offer.origin.cluster, &offer.name));
            let absence = presence::problem(changes, metadata::name(object), export).filter(|_| !is_built_in);
            changes.set_condition(object, PROVIDER_WATCHING, absence.as_ref());
        }
        delivery::binding::compute_status(changes, object, offer.as_ref());
        changes.set_path(object);
        set_label(object, EXPORT_LABEL, &hashed(export));
        if let Some((offer, own)) = offer.as_ref().zip(object["metadata"]["annotations"].as_object_mut()) {
            own.retain(|key, _| !key.starts_with(EXTRA));
            for (key, value) in
                metadata::annotations(&offer.object).into_iter().flatten().filter(|(key, _)| key.starts_with(EXTRA))
            {
                set_annotation(object, key, text(value));
            }
        }
    }
}

/// The names of resources and kinds that the bindings under computation hold.
#[derive(Default)]
struct Names {
    /// The names of these bindings. Their stored status does not count.
    parties: BTreeSet<String>,
    /// The name and the export of the binding that holds each `<name>.<group>`.
    taken: BTreeMap<String, (String, String)>,
    /// The storage name and the uid of the schema of each bound resource, by `<plural>.<group>`.
    bound: BTreeMap<String, (String, String)>,
}

impl Names {
    fn of(changes: &Changes<'_>, parties: &[Party<'_>]) -> Self {
        let mut names = Self::default();
        for party in parties {
            let holder = (metadata::name(party.object).to_owned(), party.export.clone());
            names.parties.insert(holder.0.clone());
            for (storage, entry) in &party.bound {
                let schema = party.schema(changes, storage).unwrap_or_else(|| text(&entry["schema"]["UID"]));
                names.bound.insert(shown_name(storage).to_owned(), (storage.clone(), schema.to_owned()));
                let crd =
                    crd_key(storage, &party.export).and_then(|key| changes.services.crds.holder(changes.state, &key));
                let all = crd.iter().flat_map(|crd| names_of(crd)).chain([shown_name(storage).to_owned()]);
                names.taken.extend(all.map(|name| (name, holder.clone())));
            }
        }
        names
    }

    /// Takes the names of a resource for a binding, or says who has one of them. The binding then depends on that holder.
    fn take(&mut self, changes: &mut Changes<'_>, resource: &Resource<'_>, binding: &str) -> Result<(), String> {
        let (crds, state, cluster) = (&changes.services.crds, changes.state, changes.cluster);
        let waiting = (BINDINGS, binding);
        if let Some(key) = crd_of(cluster, resource.group, resource.plural).filter(|key| state.get(key).is_some()) {
            changes.depends(waiting, Dependency::Object(key));
            return Err("a CustomResourceDefinition of this workspace defines it".to_owned());
        }
        let own = crds.holder(state, &resource.key).unwrap_or_default();
        for name in names_in(&own["status"]["acceptedNames"]) {
            let mut holders = crds.holders(state, cluster, resource.group, name);
            holders.retain(|holder| holder.binding.as_ref().is_none_or(|other| !self.parties.contains(other)));
            let name = qualified(resource.group, name);
            if let Some(holder) = holders.iter().find(|holder| holder.binding.is_none()) {
                if let Some(key) = &holder.crd {
                    changes.depends_on(waiting, (CRDS, "", key.name()));
                }
                let plural = &holder.names["status"]["acceptedNames"]["plural"];
                return Err(format!("the resource {plural} has the name {name}"));
            }
            let stored = holders.into_iter().find_map(|holder| Some((holder.binding?, holder.crd?.name().to_owned())));
            if let Some((other, export)) = self.taken.get(&name).cloned().or(stored) {
                if other == binding {
                    return Err(format!("another resource of this binding has the name {name}"));
                }
                changes.depends_on(waiting, (BINDINGS, "", &other));
                changes.depends(waiting, Dependency::Export(export));
                return Err(format!("APIBinding {} has the name {name}", json!(other)));
            }
        }
        let holder = (binding.to_owned(), resource.key.name().to_owned());
        self.taken.extend(names_of(&own).map(|name| (name, holder.clone())));
        Ok(())
    }

    /// Explains to a waiting binding what happens to the objects when the binding that now serves the resource is
    /// deleted.
    fn outlook(&self, storage: &str, schema: &str) -> String {
        let other = match self.bound.get(shown_name(storage)) {
            None => return String::new(),
            Some((held, _)) if held != storage => "identity",
            Some((_, held)) if held != schema => "schema",
            Some(_) => return SUCCEEDS.to_owned(),
        };
        format!(
            "; this binding is no successor, because its export has another {other}: deleting that binding deletes the objects"
        )
    }
}

fn names_of(holder: &Value) -> impl Iterator<Item = String> {
    let group = text(&holder["spec"]["group"]);
    names_in(&holder["status"]["acceptedNames"]).map(move |name| qualified(group, name))
}
