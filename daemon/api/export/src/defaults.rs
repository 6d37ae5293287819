//! The default APIBindings that a workspace gets from its type.

use std::collections::BTreeSet;

use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::permission_claim::PermissionClaim;
use hanse_api_kinds::type_spec::TypeSpec;
use hanse_base::id::ClusterId;
use hanse_schema::export::{BINDINGS, PLATFORM_ROLES, bound_export, condition};
use hanse_schema::metadata::{self, LOGICAL_CLUSTER_NAME};
use hanse_schema::value::{items, text};
use hanse_store::budget::Demand;
use hanse_store::budget::tally::Use;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::txn::Operation;
use serde_json::{Value, json};

use super::changes::{Changes, listed};
use super::offer::{Offer, provider};
use super::{binding, crd, system};
use hanse_api_context::Context;
use hanse_api_http::lifecycle::INITIALIZING;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::COMPLETED;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS, pending};
use hanse_api_kinds::reference::as_pinned;
use hanse_api_kinds::stored_object::set_annotation;
use hanse_api_kinds::workspace_type::{EXTENDED_MAX, type_of};

/// The initializer of a workspace whose default bindings are not all bound.
pub const INITIALIZER: &str = "system:apibindings";

/// An item of `defaultAPIBindings`, resolved.
#[derive(Debug, Clone)]
pub struct DefaultExport {
    /// The logical cluster that holds the APIExport.
    pub cluster: ClusterId,
    /// The name of the APIExport.
    pub name: String,
}

/// The initial bindings of a new logical cluster, and whether all are bound.
pub async fn first(
    context: &Context<'_>,
    id: &ClusterId,
    exports: &[DefaultExport],
) -> Result<(Vec<(Key, Draft)>, bool), ApiError> {
    if exports.is_empty() {
        return Ok((Vec::new(), true));
    }
    for export in exports {
        Box::pin(crd::catch_up(context.services, context.user, &export.cluster, &export.name)).await?;
    }
    let state = context.home.read_linearizable().await?;
    let (mut changes, mut bindings) = (Changes::new(context.services, &state, id), Vec::new());
    exports.iter().for_each(|export| add(&changes, &mut bindings, export));
    binding::compute_status(&mut changes, &mut bindings);
    let are_bound = are_bound(&bindings);
    bindings.into_iter().try_for_each(|binding| changes.put(BINDINGS, binding))?;
    let object = |operation| if let Operation::Put(key, draft) = operation { Some((key, draft)) } else { None };
    Ok((changes.txn.operations.into_iter().filter_map(object).collect(), are_bound))
}

/// Adds the bindings and claims of the workspace's types: those with the lifecycle `Maintain`, or all while the
/// workspace still waits for them. `bindings` need not have all stored ones: it gets those that matter.
pub(super) fn maintain(changes: &Changes<'_>, bindings: &mut Vec<Value>) {
    let is_new = waiting_description(changes).is_some();
    let (mut types, mut next) = (Vec::from_iter(type_of(changes.state, changes.cluster)), 0);
    let mut is_kept = is_new;
    while let Some((cluster, name)) = types.get(next).filter(|_| next <= EXTENDED_MAX).cloned() {
        let policy = changes.services.policies.held(changes.state, &cluster);
        let object = policy.workspace_type(&name).map(|object| as_pinned(changes.state, object)).unwrap_or_default();
        let spec = TypeSpec::of(&object);
        is_kept |= next == 0 && spec.maintains_bindings;
        let resolved =
            |reference: &PathReference| Some((provider(changes.state, &cluster, reference)?, reference.name.clone()));
        if is_kept || spec.maintains_bindings {
            for (cluster, name) in spec.default_bindings.iter().filter_map(resolved) {
                if !system::is_export(&cluster, &name) {
                    add(changes, bindings, &DefaultExport { cluster, name });
                }
            }
        }
        for base in spec.bases.iter().filter_map(resolved) {
            if !types.contains(&base) {
                types.push(base);
            }
        }
        next += 1;
    }
}

/// Removes the initializer `system:apibindings` once all bindings are bound. `bindings` replace the stored ones of their
/// names.
pub(super) fn initialized(changes: &mut Changes<'_>, bindings: &[Value]) -> Result<(), ApiError> {
    let Some(mut description) = waiting_description(changes).filter(|_| are_bound(bindings)) else { return Ok(()) };
    let changed: BTreeSet<&str> = bindings.iter().map(metadata::name).collect();
    let stored = changes.services.crds.bindings(changes.state, changes.cluster);
    if stored.iter().any(|binding| !binding.is_completed && !changed.contains(binding.name.as_str())) {
        return Ok(());
    }
    description["status"]["initializers"] =
        listed(pending(&description, &INITIALIZING).filter(|name| *name != INITIALIZER).map(Value::from).collect());
    logical_cluster::compute_status(&mut description);
    changes.put(LOGICAL_CLUSTERS, description)
}

fn waiting_description(changes: &Changes<'_>) -> Option<Value> {
    changes
        .get(LOGICAL_CLUSTERS, "", LOGICAL_CLUSTER_NAME)
        .filter(|object| logical_cluster::awaits(object, &INITIALIZING, INITIALIZER))
}

fn are_bound(bindings: &[Value]) -> bool {
    bindings.iter().all(|binding| condition(binding, COMPLETED)["status"] == "True")
}

/// Creates the default binding of an export unless it is already bound, and accepts the undecided claims.
fn add(changes: &Changes<'_>, bindings: &mut Vec<Value>, DefaultExport { cluster, name }: &DefaultExport) {
    let path = changes.state.tree().path_or_id(cluster);
    let mut new = system::default_binding(changes.cluster, (cluster.as_str(), &path), name);
    set_annotation(&mut new, PLATFORM_ROLES, "true");
    let (id, own) = (bound_export(&new), metadata::name(&new).to_owned());
    // The name of a default binding derives from the provider's path at the time of its creation.
    let is_default = |other: &Value| {
        let path = text(&other["spec"]["reference"]["export"]["path"]);
        metadata::name(other)
            == metadata::name(&system::default_binding(changes.cluster, (cluster.as_str(), path), name))
    };
    let stored = changes.services.crds.bindings(changes.state, changes.cluster);
    let get = |name: &str| changes.get(BINDINGS, "", name);
    let named = get(&own);
    let default = match &named {
        Some(named) if bound_export(named) == id && is_default(named) => None,
        _ => stored.of_export(&id).filter_map(|other| get(&other.name)).find(is_default),
    };
    for known in named.into_iter().chain(default) {
        if !bindings.iter().any(|other| metadata::name(other) == metadata::name(&known)) {
            bindings.push(known);
        }
    }
    let is_bound = stored.of_export(&id).next().is_some();
    if !is_bound && !bindings.iter().any(|other| bound_export(other) == id || metadata::name(other) == own) {
        let count = bindings.len() as u64 + 1;
        let adds = Use { objects: count, bytes: count * new.to_string().len() as u64, ..Use::default() };
        let demand = Demand::new(changes.cluster.clone(), adds);
        // A type's author can multiply these bindings by all workspaces of the type.
        if changes.state.expect_demand(&demand, &changes.services.workspaces.budgets).is_ok() {
            bindings.push(new);
        }
    }
    let Some(binding) = bindings.iter_mut().find(|other| bound_export(other) == id && is_default(other)) else {
        return;
    };
    let mut decisions = items(&binding["spec"]["permissionClaims"]).to_vec();
    for claim in Offer::find(changes.services, changes.state, cluster, name).iter().flat_map(Offer::claims) {
        if !decisions.iter().any(|decision| PermissionClaim::of(decision).decides(&claim)) {
            let selector = claim.default_selector.cloned().unwrap_or_else(|| json!({"matchAll": true}));
            let mut decision = claim.item(&claim.verbs().collect::<Vec<_>>(), &selector);
            decision["state"] = "Accepted".into();
            decisions.push(decision);
        }
    }
    binding["spec"]["permissionClaims"] = listed(decisions);
}
