//! Admission rules and server-computed fields of kcp's own kinds.

use std::collections::BTreeSet;

use hanse_schema::cause::{Cause, quote};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::state::ROOT;
use serde_json::Value;

use hanse_api_authn::token::workspace_issuer::{ISSUER_BASE, check_base};
use hanse_api_authz::identity::lifecycle_of;
use hanse_api_authz::rule::TENANCY;
use hanse_api_context::Context;
use hanse_api_http::lifecycle::STAGES;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, BYTES_MAX, OBJECTS_MAX, pending, wants_inactive};
use hanse_api_kinds::shard::{self, CORDON, FORMAT, MEMORY_RESERVE, SETTINGS, SITES};
use hanse_api_kinds::workspace_type;

/// Checks a write. `old` is null for a creation.
///
/// # Errors
/// 403 or 422, with the rule.
pub(crate) fn check(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    match (&*context.kind.group, &*context.kind.plural) {
        ("core.kcp.io", "shards") => of_shard(context, object, old),
        ("core.kcp.io", "logicalclusters") if !old.is_null() => of_logical_cluster(context, object, old),
        (TENANCY, "workspacetypes") => of_type(context, object),
        ("migration.kcp.io", "logicalclustermigrations") => of_migration(context, object),
        _ => Ok(()),
    }
}

/// Fills in the fields derived from the rest of the object.
pub(crate) fn complete(context: &Context<'_>, object: &mut Value) {
    match (&*context.kind.group, &*context.kind.plural) {
        ("core.kcp.io", "shards") if metadata::name(object) == context.home.group().as_str() => {
            shard::set_status(object, shard::used(&context.home.read_local()), &context.now_text());
        }
        ("core.kcp.io", "logicalclusters") => logical_cluster::compute_status(object),
        (TENANCY, "workspacetypes") => {
            if let Some(cluster) = context.cluster {
                let state = context.home.read_local();
                workspace_type::compute_status(object, &state, cluster, &workspace_type::region_urls(&state));
            }
        }
        _ => {}
    }
}

/// A warning for an object that is valid to store but will not work.
pub(crate) fn warning(context: &Context<'_>, object: &Value) -> Option<String> {
    let is_login = context.kind.plural == "workspaceauthenticationconfigurations"
        && context.kind.group == TENANCY
        && !object.is_null();
    let why = context.services.workspace_issuers.compile(context.cluster.filter(|_| is_login)?, object).err()?;
    Some(format!("nobody can log in by this configuration: spec.{why}"))
}

fn forbidden(context: &Context<'_>, object: &Value, why: impl Into<String>) -> ApiError {
    ApiError::forbidden(context.subject(metadata::name(object)), why)
}

fn invalid(context: &Context<'_>, object: &Value, cause: Cause) -> ApiError {
    ApiError::invalid(&context.kind.group, &context.kind.kind, metadata::name(object), vec![cause])
}

/// A migration moves any workspace, so no role of a tenant may be enough to write one.
fn of_migration(context: &Context<'_>, object: &Value) -> Result<(), ApiError> {
    let why = "only administrators write LogicalClusterMigrations: type `hanse ws move`";
    if context.user.is_administrator() { Ok(()) } else { Err(forbidden(context, object, why)) }
}

fn of_shard(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let fixed = ["/spec/baseURL", "/spec/externalURL", "/spec/virtualWorkspaceURL", "/metadata/ownerReferences"];
    if context.subresource != Subresource::Object
        || fixed.iter().any(|field| object.pointer(field) != old.pointer(field))
        || shard::DERIVED_LABELS.iter().any(|key| metadata::label(object, key) != metadata::label(old, key))
        || [SITES, FORMAT, SETTINGS, MEMORY_RESERVE]
            .iter()
            .any(|key| metadata::annotation(object, key) != metadata::annotation(old, key))
    {
        return Err(forbidden(
            context,
            object,
            format!(
                "only spec.resourceLimits, the annotation {CORDON} and labels other than {} can be changed",
                shard::DERIVED_LABELS.join(", ")
            ),
        ));
    }
    for limit in ["soft", "hard"] {
        let mut amounts = object["spec"]["resourceLimits"][limit].as_object().into_iter().flatten();
        if let Some((key, amount)) =
            amounts.find(|(key, amount)| *key != "workspaces" || shard::number(amount).is_none())
        {
            let field = format!("spec.resourceLimits.{limit}.{key}");
            return Err(invalid(
                context,
                object,
                Cause::invalid_value(field, Some(amount), "must be a number of workspaces, 0 or more"),
            ));
        }
    }
    Ok(())
}

/// In the status, clients may write conditions and remove initializers and terminators. A controller may remove only
/// its own.
fn of_logical_cluster(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    if ["/spec", "/status/phase", "/status/URL"].iter().any(|field| object.pointer(field) != old.pointer(field)) {
        return Err(forbidden(context, object, "spec and status of a LogicalCluster are written by the system"));
    }
    // The garbage collector would delete it, and with it the workspace's limits and terminators.
    if metadata::owner_references(object).iter().any(|owner| !metadata::owner_references(old).contains(owner)) {
        return Err(forbidden(context, object, "a LogicalCluster has no ownerReferences: it goes with its Workspace"));
    }
    if wants_inactive(object) && !wants_inactive(old) && old["status"]["phase"] != "Ready" {
        let why = format!(
            "LogicalCluster can only be marked inactive in phase \"Ready\", but is in phase {}",
            old["status"]["phase"]
        );
        return Err(forbidden(context, object, why));
    }
    if let Some(base) = metadata::annotation(object, ISSUER_BASE)
        && let Err(rule) = check_base(base)
    {
        return Err(invalid(
            context,
            object,
            Cause::invalid(format!("metadata.annotations[{ISSUER_BASE}]"), base, rule),
        ));
    }
    for key in [OBJECTS_MAX, BYTES_MAX] {
        if let Some(limit) =
            metadata::annotation(object, key).filter(|limit| logical_cluster::limit_of(limit).is_none())
        {
            let cause = Cause::invalid(
                format!("metadata.annotations[{key}]"),
                limit,
                "must be a quantity such as 5000 or 64Mi",
            );
            return Err(invalid(context, object, cause));
        }
    }
    for stage in &STAGES {
        let [new, old] = [object, old].map(|object| pending(object, stage).collect::<BTreeSet<_>>());
        if let Some(own @ (own_stage, name)) = lifecycle_of(context.user)
            && new.symmetric_difference(&old).any(|changed| (stage, *changed) != own)
        {
            let why = format!("only removing the {} {} is supported", quote(name), own_stage.actor);
            return Err(invalid(
                context,
                object,
                Cause::invalid_value(format!("status.{}", stage.list), object["status"].get(stage.list), why),
            ));
        }
        if !new.is_subset(&old) || new.len() < pending(object, stage).count() {
            return Err(forbidden(context, object, format!("status.{} must not grow", stage.list)));
        }
    }
    Ok(())
}

fn of_type(context: &Context<'_>, object: &Value) -> Result<(), ApiError> {
    if metadata::name(object) == ROOT && context.cluster.is_none_or(|cluster| cluster.as_str() != ROOT) {
        return Err(forbidden(context, object, "root workspace type can only be created in root cluster"));
    }
    let spec = &object["spec"];
    let limits = ["limitAllowedChildren", "limitAllowedParents"].into_iter().flat_map(|limit| {
        items(&spec[limit]["types"])
            .iter()
            .enumerate()
            .map(move |(index, reference)| (format!("{limit}.types[{index}]"), reference))
    });
    let mut references = limits.chain([("defaultChildWorkspaceType".to_owned(), &spec["defaultChildWorkspaceType"])]);
    match references.find(|(_, reference)| text(&reference["path"]).is_empty()) {
        Some((field, _)) => Err(forbidden(context, object, format!(".spec.{field}.path must be set"))),
        None => Ok(()),
    }
}
