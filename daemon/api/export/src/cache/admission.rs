//! Decides whether a user may create a cached resource, or refer to one. Either opens objects to other workspaces.

use hanse_base::id::ClusterId;
use hanse_schema::export::{CACHE_GROUP, CACHED_RESOURCES, resource_of};
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::format::WITH_CACHES;
use serde_json::Value;

use super::plan::{self, NAMESPACED};
use super::source::Slice;
use crate::changes::Changes;
use crate::offer::VirtualStorage;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::rule::Action;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::{reference, shard};
use hanse_api_publication::excerpt::{CACHE_SLICES, EXPORTS, scope};

/// The most ClusterCachedResources in a workspace. A new one is compared with all others.
const CACHES_MAX: u64 = 500;

/// Checks a write of one of the export kinds. `old` is null for a creation.
pub(crate) async fn check(
    context: &Context<'_>,
    cluster: &ClusterId,
    object: &mut Value,
    old: &Value,
) -> Result<(), ApiError> {
    let has_caches =
        |export: &Value| items(&export["spec"]["resources"]).iter().any(|own| VirtualStorage::of(own).is_some());
    let differs = |field: &&str| object["spec"][field] != old["spec"][field];
    match &*context.storage() {
        CACHED_RESOURCES if ["group", "version", "resource", "labelSelector"].iter().any(differs) => {
            check_resource(context, cluster, object, old.is_null()).await?;
        }
        CACHE_SLICES if old.is_null() => may_refer(context, cluster, object).await?,
        EXPORTS if has_caches(object) && !has_caches(old) => {}
        _ => return Ok(()),
    }
    expect_format(context, object)
}

async fn check_resource(
    context: &Context<'_>,
    cluster: &ClusterId,
    cached: &Value,
    is_new: bool,
) -> Result<(), ApiError> {
    let (spec, (group, plural)) = (&cached["spec"], resource_of(&cached["spec"]));
    let list = Action::new("list", group, plural, "");
    let may_list = |rights: &Rights<'_>| match rights.grant(&list) {
        true => Ok(()),
        false => Err(forbidden(context, cached, &format!("it takes the permission to list {plural}"))),
    };
    context.services.policies.decide(cluster, context.user, may_list).await?;
    let state = context.home.read_linearizable().await?;
    let changes = Changes::new(context.services, &state, cluster);
    if let Err((NAMESPACED, _)) = plan::kind_of(&changes, spec) {
        return Err(forbidden(context, cached, "Resource referenced in ClusterCachedResource must be cluster-scoped"));
    }
    if is_new && changes.count(CACHED_RESOURCES) >= CACHES_MAX {
        return Err(forbidden(context, cached, &format!("a workspace has at most {CACHES_MAX} of them: delete one")));
    }
    let is_alike = |other: Value| {
        ["group", "version", "resource"].iter().all(|part| text(&other["spec"][part]) == text(&spec[part]))
    };
    for (key, _) in state.list(&scope(CACHED_RESOURCES, Some(cluster)), None) {
        if key.name() != metadata::name(cached) && changes.get(CACHED_RESOURCES, "", key.name()).is_some_and(is_alike) {
            let why = format!("ClusterCachedResource with this GVR already exists in the workspace: {}", key.name());
            return Err(forbidden(context, cached, &why));
        }
    }
    Ok(())
}

/// Checks the verb `bind` on a cached resource of another workspace. The error does not reveal whether that exists.
async fn may_refer(context: &Context<'_>, cluster: &ClusterId, slice: &mut Value) -> Result<(), ApiError> {
    let state = context.home.read_linearizable().await?;
    // The permission holds for the workspace that has the path now.
    reference::pin(&state, slice);
    let refused = || forbidden(context, slice, "it takes the verb bind on the ClusterCachedResource in its workspace");
    let (owner, name) = Slice::of(&state, cluster, slice).cache.ok_or_else(refused)?;
    if owner == *cluster {
        return Ok(());
    }
    let bind = Action::new("bind", CACHE_GROUP, "clustercachedresources", &name);
    let may = |rights: &Rights<'_>| if rights.grant(&bind) { rights.expect_active(&bind) } else { Err(refused()) };
    context.services.policies.decide_on(&owner, context.user, &bind, may).await
}

/// A region of an older version would serve a cached resource as an empty one that consumers can write.
fn expect_format(context: &Context<'_>, object: &Value) -> Result<(), ApiError> {
    let (state, regions) = (context.home.read_local(), context.services.federation.regions());
    let Some(outdated) = regions.iter().find(|region| shard::format_of(&state, &region.group) < WITH_CACHES) else {
        return Ok(());
    };
    let why = format!(
        "cached resources need format {WITH_CACHES} in every region: finish the upgrade of {}",
        outdated.region
    );
    Err(forbidden(context, object, &why))
}

fn forbidden(context: &Context<'_>, object: &Value, why: &str) -> ApiError {
    ApiError::forbidden(context.subject(metadata::name(object)), why)
}
