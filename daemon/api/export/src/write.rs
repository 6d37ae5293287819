//! The export steps of the write path: computes the status of the export kinds, sets claim labels, and checks that a
//! bound kind is still bound.

use hanse_api_kinds::path_reference::PathReference;
use hanse_base::id::ClusterId;
use hanse_schema::cause::Cause;
use hanse_schema::export::{BINDINGS, CACHE_GROUP, CACHED_RESOURCES, EXPORT_ROLES, GROUP, bound_export};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::object::Draft;
use hanse_store::state::State;
use hanse_store::txn::{Precondition, Refusal};
use serde_json::{Value, json};

use super::changes::{Changes, canonical};
use super::endpoints::{PARTITION_SETS, SLICES};
use super::offer::{Offer, provider};
use super::shortage::Growth;
use super::{binding, breakage, cache, claims, crd, delivery, endpoints, identity};
use hanse_api_authz::decision::Rights;
use hanse_api_authz::platform::check_declaration;
use hanse_api_authz::rule::Action;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{Binding, Bindings, Claim};
use hanse_api_kinds::crds::StatusCommit;
use hanse_api_kinds::reference;
use hanse_api_kinds::stored_object::set_label;
use hanse_api_kinds::workspace_type::WORKSPACE_TYPES;
use hanse_api_publication::excerpt::{CACHE_SLICES, CONVERSIONS, EXPORTS, SCHEMAS, scope};

/// The maximum number of bindings in a workspace, because its discovery documents list them all. Creating more returns
/// 403.
const BINDINGS_MAX: u64 = 20_000;

/// Completes an object that has passed admission. `old` is null for a creation.
///
/// # Errors
/// 403 without `bind`, outside a claim, or for bound CRDs beyond a budget; 422 for a schema that breaks objects; 503 if
/// the request must be retried.
pub async fn complete(
    context: &Context<'_>,
    object: &mut Value,
    old: &Value,
    settled: &mut StatusCommit,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let Some(cluster) = context.cluster else { return Ok(()) };
    if let Some(key) = context.kind.bound_as().and(context.view.found().crd.as_ref())
        && crd::is_fenced(context.services, &context.home.read_local(), key)
    {
        Box::pin(crd::switched(context.services, key)).await;
    }
    let (state, storage) = (context.home.read_local(), context.storage());
    let bindings = context.services.crds.bindings(&state, cluster);
    if let Some(claim) = context.claim {
        within(context, claim, object)?;
    }
    delivery::write::complete(context, (cluster, &bindings), object, old, warnings).await?;
    claims::label(&bindings, &storage, object);
    if [WORKSPACE_TYPES, SLICES, CACHE_SLICES].contains(&&*storage) {
        reference::pin_written(&state, object, old);
    }
    if context.kind.bound_as().is_some() {
        settled.conditions.extend(still_bound(context, &state, &bindings, object, old)?);
    } else if [BINDINGS, EXPORTS, SLICES, PARTITION_SETS, CACHED_RESOURCES, CACHE_SLICES].contains(&&*storage) {
        let own = Box::pin(own_kind(context, cluster, object, old, warnings)).await?;
        settled.conditions.extend(own.conditions);
        (settled.operations, settled.lock) = (own.operations, own.lock);
    } else if [SCHEMAS, CONVERSIONS].contains(&&*storage) {
        if old.is_null() {
            expect_callable(object)?;
        }
        Box::pin(check_in_use(context, cluster, &*object, old, warnings)).await?;
    }
    Ok(())
}

/// Restricts a provider's write to objects that its claim covers. As in kcp, the object gets the labels that the
/// claim's selector requires.
///
/// # Errors
/// 403.
pub fn within(context: &Context<'_>, claim: &Claim, object: &mut Value) -> Result<(), ApiError> {
    for (key, value) in claim.labels.as_object().into_iter().flatten() {
        if metadata::label(object, key).is_none() {
            set_label(object, key, text(value));
        }
    }
    if claim.covers((metadata::namespace(object), metadata::name(object)), |key| metadata::label(object, key)) {
        return Ok(());
    }
    Err(forbidden(context, object, "the object is outside the selector of the accepted claim".to_owned()))
}

/// Preconditions that prevent a write with an outdated schema, and a create after the binding has released the
/// resource.
fn still_bound(
    context: &Context<'_>,
    state: &State,
    bindings: &Bindings,
    object: &Value,
    old: &Value,
) -> Result<Vec<Precondition>, ApiError> {
    let found = context.view.found();
    let key = found.crd.as_ref().filter(|key| state.get(key).is_some() && !found.is_outdated(state));
    let key = key.ok_or_else(|| ApiError::Unavailable("the export has just changed, please try again".to_owned()))?;
    let mut conditions = vec![Precondition::At(key.clone(), found.since)];
    if let Some(cluster) = context.cluster.filter(|_| old.is_null()) {
        let binding = bindings.holding(key.namespace()).ok_or(ApiError::NoSuchPath)?;
        expect_open(context, binding, object)?;
        conditions.push(Precondition::ResourceUnchanged {
            cluster: cluster.clone(),
            resource: BINDINGS.to_owned(),
            since: state.revision(),
        });
    }
    Ok(conditions)
}

/// Rejects a new object of a binding that is being deleted. As in kcp, this check precedes validation.
///
/// # Errors
/// 403.
pub fn may_create(context: &Context<'_>, object: &Value) -> Result<(), ApiError> {
    let Some((cluster, storage)) = context.cluster.zip(context.kind.bound_as()) else { return Ok(()) };
    let bindings = context.services.crds.bindings(&context.home.read_local(), cluster);
    bindings.holding(storage).map_or(Ok(()), |binding| expect_open(context, binding, object))
}

fn expect_open(context: &Context<'_>, binding: &Binding, object: &Value) -> Result<(), ApiError> {
    if !binding.deletes {
        return Ok(());
    }
    Err(forbidden(context, object, format!("create not allowed while APIBinding {} is being deleted", binding.name)))
}

async fn own_kind(
    context: &Context<'_>,
    cluster: &ClusterId,
    object: &mut Value,
    old: &Value,
    warnings: &mut Vec<String>,
) -> Result<StatusCommit, ApiError> {
    let (services, storage) = (context.services, context.storage());
    if context.subresource == Subresource::Status && [GROUP, CACHE_GROUP].contains(&&*context.kind.group) {
        return Err(forbidden(context, object, "its status is written by the system".to_owned()));
    }
    if cluster.as_str().starts_with("system:") {
        return Err(forbidden(context, object, "create it in a workspace".to_owned()));
    }
    if old.is_null() && storage == BINDINGS {
        let provider = may_bind(context, cluster, object, &object["spec"]["reference"]["export"]).await?;
        object["status"]["apiExportClusterName"] = provider.as_str().into();
    } else if old.is_null() && storage == SLICES {
        may_bind(context, cluster, object, &object["spec"]["export"]).await?;
    } else if storage == SLICES {
        expect_same_provider(&*context.home.read_linearizable().await?, cluster, object, old)?;
    } else if storage == BINDINGS
        && let Some(offer) = Offer::named(services, &context.home.read_local(), &bound_export(old))
    {
        // Ignore errors: a consumer must be able to withdraw a claim while the provider's region is unreachable.
        drop(crd::catch_up(services, context.user, &offer.origin.cluster, &offer.name).await);
    }
    if storage == BINDINGS {
        Box::pin(delivery::write::of_binding(context, cluster, object, old)).await?;
    }
    cache::admission::check(context, cluster, object, old).await?;
    let lock = services.crds.writers.take(cluster).await;
    let state = context.home.read_linearizable().await?;
    let mut changes = Changes::new(services, &state, cluster);
    match &*storage {
        BINDINGS if old.is_null() && changes.count(BINDINGS) >= BINDINGS_MAX => {
            return Err(forbidden(
                context,
                object,
                format!("a workspace has at most {BINDINGS_MAX} bindings: delete one"),
            ));
        }
        BINDINGS => {
            let is_forced = metadata::is_deleting(object) && !binding::is_held(object);
            let mut all = binding::related(&changes, std::slice::from_ref(object));
            all.push(object.take());
            binding::compute_status(&mut changes, &mut all);
            *object = all.pop().unwrap_or_default();
            if is_forced && binding::is_held(object) {
                warnings.push(format!(
                    "{} stays while objects need the binding: delete them, or their finalizers",
                    binding::FINALIZER
                ));
            }
            all.into_iter().try_for_each(|other| changes.put(BINDINGS, other))?;
        }
        EXPORTS => {
            check_roles(object, old)?;
            identity::compute_status(&mut changes, object, old)?;
            refuse_breakage(&changes, (object, old), warnings).await?;
            define(&mut changes, (object, old)).await.map_err(|refusal| over_budget(context, object, &refusal))?;
        }
        CACHED_RESOURCES => {
            identity::verify(&mut changes, CACHED_RESOURCES, object, old)?;
            cache::status::of_written(&changes, object);
        }
        CACHE_SLICES => cache::status::of_slice(&mut changes, object),
        SLICES => endpoints::compute_slice_status(&mut changes, object),
        _ => endpoints::compute_set_status(&mut changes, object)?,
    }
    *object = canonical(context.kind, object)?;
    Ok(StatusCommit { conditions: changes.txn.preconditions, operations: changes.txn.operations, lock: Some(lock) })
}

/// Checks that the user may bind an export, and returns its logical cluster. The error does not reveal whether the
/// export exists.
async fn may_bind(
    context: &Context<'_>,
    cluster: &ClusterId,
    object: &Value,
    reference: &Value,
) -> Result<ClusterId, ApiError> {
    let reference = &PathReference::of(reference);
    let name = &*reference.name;
    let path = if reference.path.is_empty() { cluster.as_str() } else { &reference.path };
    let refused = || {
        forbidden(
            context,
            object,
            format!("unable to create {}: no permission to bind to export {path}:{name}", context.kind.kind),
        )
    };
    let provider = provider(&*context.home.read_linearizable().await?, cluster, reference).ok_or_else(refused)?;
    let bind = Action::bind(name);
    let may = |rights: &Rights<'_>| if rights.grant(&bind) { rights.expect_active(&bind) } else { Err(refused()) };
    context.services.policies.decide_on(&provider, context.user, &bind, may).await?;
    crd::catch_up(context.services, context.user, &provider, name).await?;
    // As in kcp, a slice waits only for an export of its own workspace that it names without a path.
    if context.storage() == SLICES && !reference.path.is_empty() {
        Offer::find(context.services, &*context.home.read_linearizable().await?, &provider, name)
            .ok_or_else(refused)?;
    }
    Ok(provider)
}

/// Checks that a slice whose path is added or removed still names an export of the same workspace.
fn expect_same_provider(state: &State, cluster: &ClusterId, slice: &Value, old: &Value) -> Result<(), ApiError> {
    let named = |slice: &Value| PathReference::of(&reference::as_pinned(state, slice)["spec"]["export"]);
    let (new, old) = (named(slice), named(old));
    if new.path == old.path || provider(state, cluster, &new) == provider(state, cluster, &old) {
        return Ok(());
    }
    let why = "APIExport reference must not be changed";
    let cause = Cause::invalid_value("spec.export", slice["spec"].get("export"), why);
    Err(ApiError::invalid(GROUP, "APIExportEndpointSlice", metadata::name(slice), vec![cause]))
}

/// Refuses a new schema whose conversion webhook is a Service. Only its consumers would get the error otherwise.
fn expect_callable(schema: &Value) -> Result<(), ApiError> {
    let conversion = &schema["spec"]["conversion"];
    if conversion["strategy"] != "Webhook" || !text(&conversion["webhook"]["clientConfig"]["url"]).is_empty() {
        return Ok(());
    }
    let why =
        "a workspace has no Services: give a URL that every region reaches, or strategy: None and an APIConversion";
    let cause = Cause::required("spec.conversion.webhook.clientConfig.url", why);
    Err(ApiError::invalid(GROUP, "APIResourceSchema", metadata::name(schema), vec![cause]))
}

/// Checks a changed declaration of what the default roles may do. An unchanged one may name resources that have left.
fn check_roles(export: &Value, old: &Value) -> Result<(), ApiError> {
    let [new, old] = [export, old].map(|object| metadata::annotation(object, EXPORT_ROLES));
    new.filter(|_| new != old).map_or(Ok(()), |new| check_declaration(export, new)).map_err(|why| {
        let cause = Cause::invalid_value(format!("metadata.annotations[{EXPORT_ROLES}]"), None, why);
        ApiError::invalid(GROUP, "APIExport", metadata::name(export), vec![cause])
    })
}

async fn refuse_breakage(
    changes: &Changes<'_>,
    (export, old): (&Value, &Value),
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let (name, state) = (metadata::name(export), changes.state);
    let offer = Offer::of(state, changes.cluster, export.clone());
    let mut causes = Vec::new();
    for (index, resource) in offer.resources().enumerate() {
        if resource.is_in(old) || old.is_null() && state.get(&resource.key).is_none() {
            continue;
        }
        let Some(crd) = crd::desired(state, &offer, &resource) else { continue };
        let broken = breakage::everywhere(changes.services, state, &offer.id(), &crd["spec"], warnings).await;
        if !broken.is_empty() {
            let why = would_break(&broken);
            causes.push(Cause::invalid(format!("spec.resources[{index}].schema"), resource.schema, why));
        }
    }
    if causes.is_empty() { Ok(()) } else { Err(ApiError::invalid(GROUP, "APIExport", name, causes)) }
}

/// Checks that the bound CRDs of the schemas that an export newly names fit the budgets. Adds those that need no check
/// of stored objects to the transaction, so that the next export is checked against them.
async fn define(changes: &mut Changes<'_>, (export, old): (&Value, &Value)) -> Result<(), Refusal> {
    let (services, state) = (changes.services, changes.state);
    let (offer, mut growth) = (Offer::of(state, changes.cluster, export.clone()), Growth::new(changes.cluster));
    for resource in offer.resources().filter(|resource| !resource.is_in(old)) {
        let Some(draft) = crd::desired(state, &offer, &resource).and_then(|crd| Draft::of(&crd)) else { continue };
        growth.add(services, state, &resource.key, &draft)?;
        let is_unused = state.get(&resource.key).is_none() && state.count(&scope(resource.key.namespace(), None)) == 0;
        if is_unused && !changes.is_full() {
            changes.put_draft(resource.key.clone(), draft);
        }
        tokio::task::coop::consume_budget().await;
    }
    Ok(())
}

/// Like [`refuse_breakage`] and [`define`], for a schema or an APIConversion that exports already refer to. It leaves
/// their bound CRDs to the reconciler.
async fn check_in_use(
    context: &Context<'_>,
    cluster: &ClusterId,
    object: &Value,
    old: &Value,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let (state, storage, name) = (context.home.read_linearizable().await?, context.storage(), metadata::name(object));
    let changes = Changes::new(context.services, &state, cluster);
    let is_new = match old.is_null() {
        true => changes.get(&storage, "", name).is_none(),
        false => storage == CONVERSIONS && object["spec"] != old["spec"],
    };
    if !is_new {
        return Ok(());
    }
    let exports = context.services.crds.exports_naming(&state, &scope(EXPORTS, Some(cluster)), name);
    if exports.is_empty() {
        return Ok(());
    }
    let [schema, conversion] = [SCHEMAS, CONVERSIONS]
        .map(|kind| if storage == kind { object.clone() } else { changes.get(kind, "", name).unwrap_or_default() });
    // The bound CRDs of one schema differ in a few bytes only, so the first stands for the size of all.
    let (mut growth, mut sample): (Growth, Option<Draft>) = (Growth::new(cluster), None);
    for key in exports {
        let offer = Offer::of(&state, cluster, changes.get(EXPORTS, "", key.name()).unwrap_or_default());
        let Some(resource) = offer.resources().find(|resource| resource.schema == name) else { continue };
        if sample.is_none() {
            let spec = crd::spec_of(&resource, &schema, &conversion);
            sample = spec.and_then(|spec| Draft::of(&crd::established(&json!({}), &spec)));
        }
        let Some(draft) = &sample else { continue };
        growth
            .add(context.services, &state, &resource.key, draft)
            .map_err(|refusal| over_budget(context, object, &refusal))?;
        let spec = state.get(&resource.key).and_then(|_| crd::spec_of(&resource, &schema, &conversion));
        let Some(spec) = spec else { continue };
        let broken = breakage::everywhere(context.services, &state, &offer.id(), &spec, warnings).await;
        if !broken.is_empty() {
            let why = format!("the export {} uses it, and {}", offer.name, would_break(&broken));
            return Err(ApiError::invalid(GROUP, &context.kind.kind, name, vec![Cause::forbidden("spec", why)]));
        }
    }
    Ok(())
}

fn would_break(broken: &[String]) -> String {
    format!("it would break stored objects; change or delete them first: {}", broken.join("; "))
}

fn over_budget(context: &Context<'_>, object: &Value, refusal: &Refusal) -> ApiError {
    let why = format!("every region builds a definition for each resource of each export: {refusal}");
    ApiError::OverLimit(context.subject(metadata::name(object)), why)
}

fn forbidden(context: &Context<'_>, object: &Value, why: String) -> ApiError {
    ApiError::forbidden(context.subject(metadata::name(object)), why)
}
