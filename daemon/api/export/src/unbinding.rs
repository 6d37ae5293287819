//! Finalizes a terminating APIBinding, after successors have taken over the resources that they can.

use hanse_delivery::record;
use hanse_schema::export::{BINDINGS, provider_of};
use hanse_schema::metadata;
use serde_json::Value;

use super::binding::{FINALIZER, remaining};
use super::changes::Changes;
use super::crd::SCHEMA_NAME;
use super::delivery::lost::remove_finalizer;
use super::dependency::Dependency;
use super::offer::Offer;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{Binding, crd_key};
use hanse_api_publication::excerpt::scope;

/// Deletes the binding's objects or waits, according to its `deletionPolicy`, and removes the finalizer once it serves
/// nothing. Deleting the workspace deletes the objects under either policy.
pub(super) fn step(changes: &mut Changes<'_>, mut object: Value) -> Result<(), ApiError> {
    let binding = Binding::of(&object);
    let left = remaining(changes, &binding, &object).join(", ");
    let successor = if left.is_empty() { None } else { unready_successor(changes, &binding) };
    let problem = match (left, &successor) {
        (left, _) if left.is_empty() => None,
        (left, Some(next)) => Some((
            "WaitingForSuccessor",
            format!(
                "{left}: the APIBinding {next} takes them over when it has its schema; see its conditions, or delete it"
            ),
        )),
        (left, None) if binding.deletes || changes.is_ending() || binding.resources.is_empty() => {
            Some(("SomeResourcesRemain", format!("Some resources are remaining: {left}")))
        }
        (left, None) => Some((
            "WaitingForSuccessor",
            format!("{left}: bind an export with the same schema and identity, or set deletionPolicy to Delete"),
        )),
    };
    changes.set_condition(&mut object, "BindingResourceDeleteSuccess", problem.as_ref());
    if problem.is_none() {
        object["metadata"]["finalizers"] = metadata::finalizers(&object).filter(|own| *own != FINALIZER).collect();
        if metadata::finalizers(&object).next().is_none() {
            changes.delete(&changes.key(BINDINGS, "", &binding.name)?);
            return Ok(());
        }
    }
    let keeps_copies = record::keeps(&object) || record::is_lost(&object);
    let deletes = (binding.deletes || keeps_copies && changes.is_ending()) && successor.is_none();
    binding.resources.iter().filter(|_| deletes).try_for_each(|storage| delete_all(changes, storage, keeps_copies))?;
    changes.put(BINDINGS, object)
}

/// The name of a binding that is no successor yet only because the group lacks the bound CRD of either: that is
/// refused, or its schema is on the way. The objects must wait for it, and the terminating binding depends on it.
fn unready_successor(changes: &mut Changes<'_>, binding: &Binding) -> Option<String> {
    let (services, state) = (changes.services, changes.state);
    let (provider, _) = binding.export.rsplit_once(':').filter(|_| !binding.resources.is_empty())?;
    let served = |storage: &str, export: &str| state.get(&crd_key(storage, export)?)?.label(SCHEMA_NAME);
    let own_offer = Offer::named(services, state, &binding.export);
    let names = |storage: &str, schema: &str| {
        own_offer.iter().flat_map(Offer::resources).any(|own| own.key.namespace() == storage && own.schema == schema)
    };
    let is_unready = |offer: Offer| {
        offer.resources().any(|resource| {
            let (storage, schema) = (resource.key.namespace(), Some(resource.schema));
            binding.resources.iter().any(|own| own == storage)
                && (served(storage, &binding.export) == schema || names(storage, resource.schema))
                && served(storage, resource.key.name()) != served(storage, &binding.export)
        })
    };
    let stored = services.crds.bindings(state, changes.cluster);
    let next = stored
        .of_provider(provider)
        .find(|other| Offer::named(services, state, &other.export).is_some_and(is_unready))?;
    let own = (BINDINGS, binding.name.as_str());
    changes.depends_on(own, (BINDINGS, "", &next.name));
    changes.depends(own, Dependency::Export(next.export.clone()));
    Some(next.name.clone())
}

/// Deletes the objects that no binding serves from a terminating logical cluster. No client can reach them to remove
/// their finalizers.
pub(super) fn remove_unserved(changes: &mut Changes<'_>) {
    if !changes.is_ending() {
        return;
    }
    let (state, cluster) = (changes.state, changes.cluster);
    let bindings = changes.services.crds.bindings(state, cluster);
    let is_served = |storage: &str| bindings.holding(storage).is_some();
    for storage in state.cluster_resources(cluster).filter(|own| provider_of(own).is_some() && !is_served(own)) {
        for (key, _) in state.list(&scope(storage, Some(cluster)), None) {
            if changes.is_full() {
                return;
            }
            changes.delete(key);
        }
    }
}

/// With `keeps_copies`, an object loses the finalizer by which an agent would delete its copy in a cluster. That needs
/// no agent, so it also frees a workspace whose cluster is gone.
fn delete_all(changes: &mut Changes<'_>, storage: &str, keeps_copies: bool) -> Result<(), ApiError> {
    let now = changes.now.clone();
    let delete = |object: &mut Value| {
        let is_released = keeps_copies && remove_finalizer(object);
        let begins = !metadata::is_deleting(object);
        if begins {
            metadata::begin_deletion(object, &now);
        }
        is_released || begins
    };
    changes.revise_all(storage, |object| keeps_copies || !object.deleting(), delete)
}
