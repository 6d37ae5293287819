//! Access queries that Kubernetes has no API for: the workspaces that a user may enter, the exports that a user may
//! bind, the bindings that a user may use, the subjects that may perform an action, the regions that serve them all, and the issuers to log in at.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::{ClusterId, GroupId};
use hanse_delivery::plan::{PLAN, Plan};
use hanse_delivery::record;
use hanse_schema::export::decision::resource_name;
use hanse_schema::export::{BINDINGS, resource_of};
use hanse_schema::value::items;
use hanse_schema::workspace_mark;
use hanse_store::state::State;
use serde_json::{Value, json};

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::paging::{self, Paging};
use hanse_api_authn::user::User;
use hanse_api_authz::decision::{Rights, grants};
use hanse_api_authz::policies::Freshness;
use hanse_api_authz::rule::{Action, RBAC};
use hanse_api_authz::subjects::may_have_rights_anywhere;
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::federation::RegionView;
use hanse_api_http::query::Query;
use hanse_api_http::request::EXPORT_SERVICE;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::workspace_type::region_urls;
use hanse_api_publication::copy::{self, Origin};
use hanse_api_publication::excerpt::{EXPORTS, scope};
use hanse_api_publication::lag::GRACE;

/// The number of workspaces checked before yielding to other requests.
const SLICE: usize = 64;

/// Lists the workspaces that the user may enter, from this region's state and copies. `incomplete` names the regions
/// whose copy is too old or lagging.
///
/// Pages follow the ids, so a rename or a move between two pages neither hides nor repeats a workspace. The continue
/// token is the last id of a page.
pub(super) async fn my_workspaces(services: &Services, user: &User, query: &Query) -> Result<Response, ApiError> {
    let limit = query.number("limit")?.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| *limit > 0);
    let after = match query.text("continue") {
        "" => None,
        token => Some(ClusterId::new(token).or(Err(ApiError::BadRequest(
            "the continue token is not valid: give metadata.continue of the previous page".to_owned(),
        )))?),
    };
    let state = services.federation.local().read_linearizable().await?;
    let incomplete = too_old(services, &state, user);
    let mut found = enterable(services, &state, user, &incomplete, after, limit.unwrap_or(usize::MAX)).await;
    let mut page = json!({"items": [], "incomplete": incomplete});
    if let Some(limit) = limit {
        page["metadata"] = if found.len() > limit { json!({"continue": found[limit - 1].1}) } else { json!({}) };
        found.truncate(limit);
    }
    found.sort_unstable();
    let entry = |(path, id, group): &(String, ClusterId, &GroupId)| {
        let mut entry = json!({"path": path, "cluster": id, "region": group});
        if let Some(mark) = state.tree().get(id).and_then(|node| workspace_mark::of_json(&node.row.content.unpack())) {
            entry["mark"] = mark.into();
        }
        entry
    };
    page["items"] = found.iter().map(entry).collect();
    Ok(json_page(page.to_string().into()))
}

/// The path, id and home of the workspaces after an id that the user may enter, by id. It stops soon after it has more
/// than `limit`. A workspace without a path has its id in that place.
pub(super) async fn enterable<'a>(
    services: &Services,
    state: &'a State,
    user: &User,
    skipped: &BTreeSet<GroupId>,
    mut after: Option<ClusterId>,
    limit: usize,
) -> Vec<(String, ClusterId, &'a GroupId)> {
    let mut found = Vec::new();
    while found.len() <= limit {
        let mut slice = services.policies.candidates(state, user, after.as_ref(), SLICE).await;
        for id in &slice {
            let Some(group) = state.home_of(id).filter(|group| !skipped.contains(*group)) else { continue };
            let policy = || services.policies.held_whole(state, id);
            if user.is_administrator() || policy().is_some_and(|policy| Rights::of(user, &policy).may_enter()) {
                found.push((state.tree().path_or_id(id), id.clone(), group));
            }
        }
        if slice.len() < SLICE {
            break;
        }
        after = slice.pop();
        tokio::task::yield_now().await;
    }
    found
}

/// Lists the regions with their addresses, because tenants may not list Shards. A region that is away is listed; one
/// whose Shard has not arrived yet is not.
pub(super) fn regions(services: &Services) -> Response {
    json_page(json!({"items": region_list(services)}).to_string().into())
}

/// The items of [`regions`].
pub(super) fn region_list(services: &Services) -> Vec<Value> {
    let (state, mut regions) = (services.federation.local().read_local(), services.federation.regions());
    regions.sort_by(|a, b| a.group.cmp(&b.group));
    let items = regions.iter().filter_map(|view| {
        let shard = shard::get(&state, view.group.as_str())?;
        Some(json!({"name": view.region, "server": shard["spec"]["baseURL"].as_str()?}))
    });
    items.collect()
}

/// Tells `hanse login` where to log in, and which authority verifies this API. The sender's name confirms a login, also
/// while the home of `root` is away.
pub(super) fn login(services: &Services, user: &User) -> Response {
    let issuers = services.login_issuers();
    let mut page = json!({"issuers": issuers, "certificateAuthority": services.root_ca, "user": user.name});
    // The regions name the contexts, which `hanse` checks before the login. Without an issuer they stay private.
    if !items(&page["issuers"]).is_empty() {
        page["regions"] = region_list(services).into();
    }
    json_page(page.to_string().into())
}

/// The logical clusters that may have an export on which the user has rights.
async fn providers(services: &Services, state: &State, user: &User) -> Vec<ClusterId> {
    if !may_have_rights_anywhere(user) {
        return services.policies.candidates(state, user, None, usize::MAX).await;
    }
    let mut found = BTreeSet::new();
    for all in [EXPORTS, &copy::stored_as(EXPORTS)].map(|resource| scope(resource, None)) {
        for (key, _) in state.list(&all, None) {
            tokio::task::coop::consume_budget().await;
            found.extend(ClusterId::new(copy::original(key).1).ok());
        }
    }
    found.into_iter().collect()
}

/// Like [`my_workspaces`], for the exports that the user may bind, or whose content the user may list. Without
/// `limit`, one response has all.
pub(super) async fn my_exports(services: &Services, user: &User, query: &Query) -> Result<Response, ApiError> {
    let (paging, may) = (Paging::of(query)?, paging::word(query, "may", &["bind", "serve"])?);
    let limit = query.get("limit").map_or(usize::MAX, |_| paging.limit);
    let after = paging.after.rsplit_once('/').unwrap_or_default();
    let state = services.federation.local().read_linearizable().await?;
    let (incomplete, urls) = (too_old(services, &state, user), region_urls(&state));
    let url_of = |view: RegionView| {
        let url = shard::get(&state, view.group.as_str())?["spec"]["virtualWorkspaceURL"].as_str()?.to_owned();
        Some((view.region.to_string(), url))
    };
    let regions: Vec<(String, String)> = services.federation.regions().into_iter().filter_map(url_of).collect();
    let (mut found, mut total) = (BTreeMap::new(), 0_usize);
    for id in providers(services, &state, user).await {
        tokio::task::coop::consume_budget().await;
        let Some(group) = state.home_of(&id).filter(|group| !incomplete.contains(*group)) else { continue };
        let exports = Origin::of(&state, &id).scope(EXPORTS);
        if state.count(&exports) == 0 {
            continue;
        }
        let any_policy = || user.is_administrator().then(|| services.policies.held(&state, &id));
        let Some(policy) = services.policies.held_whole(&state, &id).or_else(any_policy) else { continue };
        for (key, _) in state.list(&exports, None) {
            tokio::task::coop::consume_budget().await;
            let name = key.name();
            let content = Action { verb: "list", subresource: "content", ..Action::bind(name) };
            let [binds, serves] = [Action::bind(name), content].map(|action| Rights::of(user, &policy).grant(&action));
            let is_wanted = binds && may != "serve" || serves && may != "bind";
            let Some(export) = policy.object(EXPORTS, name).filter(|_| is_wanted) else { continue };
            let path = state.tree().path_or_id(&id);
            let [resources, claims] = ["resources", "permissionClaims"].map(|list| items(&export["spec"][list]));
            if !resources.iter().map(resource_name).chain([format!("{path}:{name}")]).any(|own| paging.finds(&own)) {
                continue;
            }
            total += 1;
            if (&*path, name) <= after {
                continue;
            }
            let endpoint = |url: &String| format!("{url}{EXPORT_SERVICE}{id}/{name}");
            let endpoints: Vec<String> = urls.iter().map(endpoint).collect();
            let regions: BTreeMap<_, _> = regions.iter().map(|(region, url)| (region, endpoint(url))).collect();
            let mut entry = json!({
                "path": path, "cluster": id, "name": name, "region": group, "resources": resources, "claims": claims,
                "endpoints": endpoints, "regions": regions, "binds": binds, "serves": serves,
            });
            if let Some(plan) = Plan::of(export) {
                entry["delivery"] = json!(plan);
            }
            found.insert((path, name.to_owned()), entry);
            if found.len() - 1 > limit {
                found.pop_last();
            }
        }
    }
    let mut page = json!({"items": Vec::from_iter(found.values().take(limit)), "incomplete": incomplete});
    if limit < usize::MAX {
        let last = found.keys().nth(limit - 1).filter(|_| found.len() > limit);
        page["metadata"] = paging::metadata(last.map(|(path, name)| format!("{path}/{name}")).as_deref());
        page["total"] = total.into();
    }
    Ok(json_page(page.to_string().into()))
}

/// Lists the APIBindings with a resource that the user may list, in the query's `namespace` or in all. Whoever orders
/// from an API must see why it does not work, and no role below `admin` reads APIBindings.
pub(super) async fn my_bindings(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let state = services.federation.local().read_linearizable().await?;
    let (policy, namespace) = (services.policies.held(&state, cluster), authenticated.request.query.text("namespace"));
    let rights = Rights::of(&authenticated.user, &policy);
    let may_list = |resource: &Value| {
        let (group, plural) = resource_of(resource);
        rights.grant(&Action { namespace, ..Action::new("list", group, plural, "") })
    };
    let (all, mut found) = (scope(BINDINGS, Some(cluster)), Vec::new());
    for (key, object) in state.list(&all, None) {
        tokio::task::coop::consume_budget().await;
        let binding = parsed(&object.bytes())?;
        if items(&binding["status"]["boundResources"]).iter().any(may_list) {
            let own = &binding["metadata"];
            let shown = ["kcp.io/path", PLAN, record::CLUSTER, record::PREFIX, record::LEAVING].into_iter();
            let annotations: Value =
                shown.filter_map(|key| Some((key, own["annotations"].get(key)?.clone()))).collect();
            let metadata =
                json!({"name": key.name(), "annotations": annotations, "deletionTimestamp": own["deletionTimestamp"]});
            found.push(json!({"metadata": metadata, "spec": binding["spec"], "status": binding["status"]}));
        }
    }
    Ok(json_page(json!({"items": found}).to_string().into()))
}

/// The regions whose copy is too old or lagging to decide about this user.
pub(super) fn too_old(services: &Services, state: &State, user: &User) -> BTreeSet<GroupId> {
    let others = services.federation.regions().into_iter().filter(|region| !region.local && !user.is_administrator());
    let policies = &services.policies;
    let is_outdated = |group: &GroupId| {
        policies.expect_young(state, group).is_err()
            || policies.lags.lag(state, group) > GRACE && policies.reaches(group)
    };
    others.map(|region| region.group).filter(is_outdated).collect()
}

/// Lists the subjects whose bindings grant the queried action, limited to the bindings that the requesting user may
/// list.
pub(super) async fn who_can(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let query = &authenticated.request.query;
    let [verb, group, resource, subresource, namespace, name] =
        ["verb", "group", "resource", "subresource", "namespace", "name"].map(|field| query.text(field));
    let action = Action { verb, group, resource, subresource, namespace, name, path: query.get("path") };
    if verb.is_empty() || resource.is_empty() == action.path.is_none() {
        return Err(ApiError::BadRequest("give the parameter verb, and either resource or path".to_owned()));
    }
    let policy = services.policies.of(cluster, &authenticated.user, Freshness::Newest).await?;
    let rights = Rights::of(&authenticated.user, &policy);
    rights.expect(&Action { namespace, ..Action::new("list", RBAC, "rolebindings", "") })?;
    let complete = rights.grant(&Action::new("list", RBAC, "clusterrolebindings", ""));
    // A query without a namespace matches bindings in any namespace.
    let is_asked = |own: &str| {
        if own.is_empty() { complete } else { action.path.is_none() && (namespace.is_empty() || own == namespace) }
    };
    let mut items = Vec::new();
    for binding in policy.bindings().filter(|binding| is_asked(&binding.namespace) && grants(&policy, binding, &action))
    {
        items.extend(binding.subjects().map(|(kind, name)| {
            json!({"kind": kind, "name": name, "namespace": binding.namespace, "role": binding.role, "binding": binding.name})
        }));
    }
    Ok(json_page(json!({"items": items, "complete": complete}).to_string().into()))
}
