//! Authorizes a request and resolves impersonation. The home of the logical cluster decides: a request for another
//! region is forwarded undecided.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::cause::quote;
use hanse_schema::export;
use hanse_store::state::State;

use crate::route::action::ActionTarget;
use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::lifecycle::Controller;
use crate::route::provider::{Provider, ProviderTarget};
use crate::route::{agent, mounted, self_review};
use hanse_api_authn::user::{ACCOUNT_PREFIX, User};
use hanse_api_authz::decision::{DENIED, NO_ENTRY, Rights};
use hanse_api_authz::identity::lifecycle_of;
use hanse_api_authz::impersonation;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::{ClusterLocation, locate, look, root};
use hanse_api_http::federation::{ClientCredentials, Purpose};
use hanse_api_http::request::{AgentVerb, ClusterText, Request, RequestKind, Target, Verb};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::shard::is_shards;
use hanse_api_mount::object as mount;
use hanse_api_workspace::{handover, orphan};

/// The authorized destination of a request. Only [`authorize`] creates one, and routing uses it instead of the URL. So
/// no request reads across logical clusters without one, and a rename after the decision cannot redirect the request.
pub(crate) struct Permit {
    target: RouteTarget,
    /// Set for a request in the virtual workspace of an export.
    opened: Option<ProviderTarget>,
}

/// The destination of a [`Permit`].
pub(crate) enum RouteTarget {
    /// No logical cluster.
    Host,
    /// All logical clusters of this group.
    Wildcard,
    /// This daemon serves the logical cluster.
    Here(ClusterLocation),
    /// The request is forwarded to the home, which authorizes it.
    Elsewhere(ClusterLocation),
}

impl Permit {
    fn to(target: RouteTarget) -> Self {
        Self { target, opened: None }
    }

    pub(crate) fn target(&self) -> &RouteTarget {
        &self.target
    }

    pub(super) fn opened(&self) -> Option<&ProviderTarget> {
        self.opened.as_ref()
    }
}

/// Authorizes the request. On impersonation, replaces its user with the impersonated one.
///
/// # Errors
/// 403; 404 to administrators for a logical cluster that does not exist; 503 if the policy is unavailable.
pub(crate) async fn authorize(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
) -> Result<Permit, ApiError> {
    let permit = decide(services, authenticated).await;
    if permit.as_ref().is_err_and(|refusal| refusal.code() == 403) && self_review::redirect(authenticated)? {
        return Ok(Permit::to(RouteTarget::Host));
    }
    // For rejected discovery, kubectl shows only the warnings, not the message.
    if let Err(refusal) = &permit
        && refusal.code() == 403
        && matches!(&*authenticated.request.rest, "/api" | "/apis")
        && !authenticated.user.is_administrator()
    {
        authenticated.warnings.add(&[format!(
            "you may not use this workspace, or it does not exist: you are {}",
            quote(&authenticated.user.name)
        )]);
    }
    permit
}

async fn decide(services: &Services, authenticated: &mut AuthenticatedRequest<'_>) -> Result<Permit, ApiError> {
    let desired = impersonation::requested(&authenticated.headers)?;
    if matches!(authenticated.request.kind, RequestKind::Health(..) | RequestKind::Version)
        && (!authenticated.user.is_administrator() || authenticated.request.export.is_some())
    {
        return Ok(Permit::to(RouteTarget::Host));
    }
    // A user reads this page to get credentials.
    if authenticated.request.kind == RequestKind::Login {
        return Ok(Permit::to(RouteTarget::Host));
    }
    if [Some(&*authenticated.user), desired.as_ref()].into_iter().flatten().any(|user| lifecycle_of(user).is_some()) {
        return Err(authenticated.refused("only virtual workspaces give the groups of initializers and terminators"));
    }
    // The region that owns the row has authorized the write. This request only runs the parent's admission, which
    // stores nothing.
    let is_question = authenticated.forwarded && is_question(&authenticated.request);
    if authenticated.credentials == ClientCredentials::Anonymous {
        if !is_question {
            let target = public_keys(services, authenticated).filter(|_| desired.is_none());
            return target.map(Permit::to).ok_or_else(|| authenticated.refused(DENIED));
        }
        authenticated.user = Arc::new(User::restorer());
    }
    if matches!(authenticated.request.kind, RequestKind::Mounted | RequestKind::Agent(..)) {
        return Box::pin(of_mount(services, authenticated, desired.as_ref())).await.map(Permit::to);
    }
    if authenticated.request.kind == RequestKind::Admin {
        return super::admin::authorize(authenticated).map(|()| Permit::to(RouteTarget::Host));
    }
    if authenticated.request.export.is_some() {
        return Box::pin(of_provider(services, authenticated, desired.as_ref())).await;
    }
    // These queries check the RBAC of every workspace, and need no permission in `root`.
    if authenticated.request.kind.spans_workspaces() && desired.is_none() {
        return Ok(Permit::to(RouteTarget::Host));
    }
    // The response is the same for every user.
    if authenticated.request.kind == RequestKind::Regions {
        return Ok(Permit::to(RouteTarget::Host));
    }
    let Target::Cluster(text) = &authenticated.request.target else {
        return Box::pin(outside_clusters(services, authenticated, desired)).await.map(Permit::to);
    };
    let located = find(services, text, authenticated).await?;
    // The replica did not know the workspace yet when the request was parsed.
    if text.as_str().contains(':')
        && !matches!(authenticated.request.kind, RequestKind::WhoCan | RequestKind::Move(_) | RequestKind::Budget)
        && mount::reference(&services.federation.local().read_local(), &located.cluster).is_some()
    {
        return Err(ApiError::Unavailable("the workspace has just been mounted, please try again".to_owned()));
    }
    // Any region can rank a subtree whose home is away. But only the home knows whether its service accounts still exist.
    let stands_in = authenticated.request.kind == RequestKind::Top
        && !services.policies.reaches(&located.group)
        && !authenticated.user.name.starts_with(ACCOUNT_PREFIX);
    let is_elsewhere = located.group != *services.federation.local().group() && !stands_in;
    if is_elsewhere && (is_question || is_for_home(&authenticated.request)) {
        if !is_question {
            hide_from_strangers(services, authenticated, &located)?;
        }
        return Ok(Permit::to(RouteTarget::Elsewhere(located)));
    }
    if let Some(lifecycle) = &authenticated.request.lifecycle {
        let controller = Box::pin(Controller::of(services, lifecycle, &authenticated.user, desired.as_ref())).await?;
        Box::pin(controller.in_one(services, authenticated, &located.cluster, is_question)).await?;
    } else if desired.is_some() {
        Box::pin(impersonate(services, authenticated, &located.cluster, desired)).await?;
    }
    if !is_question {
        in_cluster(services, authenticated, &located.cluster).await?;
    }
    Ok(Permit::to(RouteTarget::Here(located)))
}

/// Checks the request against the policy of its logical cluster.
async fn in_cluster(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<(), ApiError> {
    let AuthenticatedRequest { request, user, .. } = authenticated;
    if matches!(request.kind, RequestKind::Move(_)) {
        return Box::pin(handover::request::authorize(services, cluster, request, user)).await;
    }
    if user.is_administrator() {
        return Ok(());
    }
    let action =
        if request.is_for_schemas { Action::new("get", export::GROUP, "apibindings", "") } else { Action::of(request) };
    let target = ActionTarget::of(services, cluster, request);
    let expect = |rights: &Rights<'_>| match &target {
        Some(target) if rights.expect(&target.as_update(&action)).is_ok() => Ok(()),
        _ => rights.expect(&action),
    };
    match services.policies.decide(cluster, user, expect).await {
        Err(_) if Box::pin(orphan::is_by_owner(services, cluster, request, user)).await => Ok(()),
        decided => decided,
    }
}

/// Allows a request without credentials for the OpenID pages, if a binding grants it. The local policy decides, however
/// old: the keys are no secret, and a stranger must cause no work in another region.
fn public_keys(services: &Services, authenticated: &AuthenticatedRequest<'_>) -> Option<RouteTarget> {
    let AuthenticatedRequest { request, user, .. } = authenticated;
    if !matches!(request.kind, RequestKind::OpenId(_)) || request.export.is_some() || request.lifecycle.is_some() {
        return None;
    }
    let state = services.federation.local().read_local();
    let (cluster, target) = match &request.target {
        Target::Host => (root(), RouteTarget::Host),
        Target::Cluster(text) => {
            look(&state, text).map(|located| (located.cluster.clone(), RouteTarget::Here(located)))?
        }
        Target::Wildcard => return None,
    };
    Rights::of(user, &*services.policies.held_whole(&state, &cluster)?).grant(&Action::of(request)).then_some(target)
}

/// Every daemon authorizes requests for mounted clusters and their agents, so they keep working when the home is down.
/// Only a registration is forwarded to the home.
async fn of_mount(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    desired: Option<&User>,
) -> Result<RouteTarget, ApiError> {
    let AuthenticatedRequest { request, user, credentials, .. } = &*authenticated;
    let (Target::Cluster(text), None, None) = (&request.target, &request.export, &request.lifecycle) else {
        return Err(ApiError::NoSuchPath);
    };
    let state = services.federation.local().read_local();
    let RequestKind::Agent(_, verb) = request.kind else {
        let located = find(services, text, authenticated).await?;
        services.policies.decide_nearby(&located.cluster, user, |rights| mounted::role(rights, authenticated)).await?;
        return match desired {
            Some(_) => Err(authenticated.refused("a mounted cluster takes no impersonation: it is told who you are")),
            None => Ok(RouteTarget::Here(located)),
        };
    };
    let located = look(&state, text).ok_or(ApiError::Unauthorized)?;
    authenticated.user =
        Arc::new(agent::user(&agent::proved(services, &state, &located.cluster, request, credentials)?));
    Ok(if verb == AgentVerb::Register && located.group != *state.group() {
        RouteTarget::Elsewhere(located)
    } else {
        RouteTarget::Here(located)
    })
}

async fn of_provider(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    desired: Option<&User>,
) -> Result<Permit, ApiError> {
    if authenticated.forwarded && is_question(&authenticated.request) {
        return of_providers_question(services, authenticated, desired).await.map(Permit::to);
    }
    let provider = Provider::of(services, authenticated, desired).await?;
    let Target::Cluster(text) = &authenticated.request.target else {
        return Ok(Permit {
            target: RouteTarget::Wildcard,
            opened: Some(provider.open(services, authenticated, None).await?),
        });
    };
    let located = find(services, text, authenticated).await?;
    let opened = if located.group == *services.federation.local().group() {
        provider.open(services, authenticated, Some(&located.cluster)).await?
    } else if is_workspace_write(&authenticated.request) {
        provider.open_remote(services, authenticated, &located).await?
    } else {
        return Ok(Permit::to(RouteTarget::Elsewhere(located)));
    };
    Ok(Permit { opened: Some(opened), target: RouteTarget::Here(located) })
}

/// Routes the admission of a Workspace that a provider writes. The region that owns the row has checked the claim.
async fn of_providers_question(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    desired: Option<&User>,
) -> Result<RouteTarget, ApiError> {
    let (Target::Cluster(text), Some((provider, _))) = (&authenticated.request.target, &authenticated.request.export)
    else {
        return Err(ApiError::NoSuchPath);
    };
    let located = find(services, text, authenticated).await?;
    if located.group != *services.federation.local().group() {
        return Ok(RouteTarget::Elsewhere(located));
    }
    if let Some(desired) = desired {
        let assume = |rights: &Rights<'_>| impersonation::assume(rights, desired);
        authenticated.user = Arc::new(services.policies.decide_nearby(provider, &authenticated.user, assume).await?);
    }
    Ok(RouteTarget::Here(located))
}

/// Checks that the forwarding region is trusted to assert that a client holds the key of its certificate. Any region
/// may request a parent's admission, because it may create its own workspaces.
///
/// # Errors
/// 403 naming the alternatives; 401 for an agent's connection that another region forwarded.
pub(crate) fn believe(services: &Services, from: &GroupId, request: &Request, user: &User) -> Result<(), ApiError> {
    let is_foreign = from != services.federation.local().group();
    // A region that has seen an agent's certificate must not be able to receive that agent's requests.
    if is_foreign && matches!(request.kind, RequestKind::Agent(_, AgentVerb::Control | AgentVerb::Data)) {
        return Err(ApiError::Unauthorized);
    }
    if is_question(request) || !is_foreign || services.authenticator.believes(from) {
        return Ok(());
    }
    let why =
        format!("client certificates do not count through region {from}: connect to {}, or use a token", services.url);
    Err(Action::of(request).refused(&user.name, &why))
}

/// Whether the request asks a parent's home to admit a Workspace.
pub(crate) fn is_question(request: &Request) -> bool {
    matches!(&request.kind, RequestKind::Resource(path) if hanse_api_workspace::is_question(path))
}

/// Whether the request writes Workspaces, which the region of each child does.
pub(crate) fn is_workspace_write(request: &Request) -> bool {
    matches!(&request.kind, RequestKind::Resource(path) if hanse_api_workspace::is_projected(path) && !path.verb.reads())
}

/// Whether only the home can serve the request. Every region holds all Workspaces and Shards.
pub(crate) fn is_for_home(request: &Request) -> bool {
    match &request.kind {
        RequestKind::Top | RequestKind::MyBindings => true,
        RequestKind::Resource(path) => !hanse_api_workspace::is_projected(path) && !is_shards(path),
        RequestKind::Discovery(_)
        | RequestKind::OpenApi(_)
        | RequestKind::WhoCan
        | RequestKind::Move(_)
        | RequestKind::Budget => true,
        _ => false,
    }
}

async fn impersonate(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    cluster: &ClusterId,
    desired: Option<User>,
) -> Result<(), ApiError> {
    if let Some(desired) = desired {
        let assume = |rights: &Rights<'_>| match rights.may_enter() {
            true => impersonation::assume(rights, &desired),
            false => Err(authenticated.refused(NO_ENTRY)),
        };
        authenticated.user = Arc::new(services.policies.decide(cluster, &authenticated.user, assume).await?);
    }
    Ok(())
}

/// Authorizes a request outside any logical cluster. At the host, the RBAC of `root` applies, as in kcp. Wildcard
/// requests require `system:masters`.
async fn outside_clusters(
    services: &Services,
    authenticated: &mut AuthenticatedRequest<'_>,
    desired: Option<User>,
) -> Result<RouteTarget, ApiError> {
    if let Some(lifecycle) = &authenticated.request.lifecycle {
        let controller = Controller::of(services, lifecycle, &authenticated.user, desired.as_ref()).await?;
        return controller.in_all(authenticated).map(|()| RouteTarget::Wildcard);
    }
    impersonate(services, authenticated, &root(), desired).await?;
    if let (Target::Wildcard, RequestKind::Resource(path)) =
        (&authenticated.request.target, &authenticated.request.kind)
    {
        if !matches!(path.verb, Verb::List | Verb::Watch) {
            let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
            return Err(ApiError::MethodNotAllowed(subject, path.verb.as_str().to_owned()));
        }
        return if authenticated.user.is_master() {
            Ok(RouteTarget::Wildcard)
        } else {
            Err(authenticated.refused(DENIED))
        };
    }
    if !authenticated.user.is_administrator() {
        let (action, user) = (Action::of(&authenticated.request), &authenticated.user);
        let granted =
            |rights: &Rights<'_>| if rights.grant(&action) { Ok(()) } else { Err(action.refused(&user.name, DENIED)) };
        services.policies.decide_at_host(user, granted).await?;
    }
    Ok(RouteTarget::Host)
}

/// Returns 403 instead of 503 to a user without access while the home is unreachable. A 503 would reveal that the
/// workspace exists, and its region.
fn hide_from_strangers(
    services: &Services,
    authenticated: &AuthenticatedRequest<'_>,
    located: &ClusterLocation,
) -> Result<(), ApiError> {
    if authenticated.user.is_administrator()
        || authenticated.request.lifecycle.is_some()
        || services.policies.reaches(&located.group)
    {
        return Ok(());
    }
    let view = services.federation.local().read_local();
    let is_known = services.policies.expect_young(&view, &located.group).is_ok();
    if is_known && !Rights::of(&authenticated.user, &services.policies.held(&view, &located.cluster)).may_enter() {
        return Err(authenticated.refused(NO_ENTRY));
    }
    Ok(())
}

/// As in kcp, `system:masters` list a deleted logical cluster, to see that nothing is left. Any group can answer that.
/// An unknown id gets no such answer: its workspace may be new in another region.
fn deleted(state: &State, id: ClusterId, authenticated: &AuthenticatedRequest<'_>) -> Option<ClusterLocation> {
    let AuthenticatedRequest { request, user, .. } = authenticated;
    let is_list = matches!(&request.kind, RequestKind::Resource(path) if path.verb == Verb::List);
    let is_deleted = state.tree().get(&id).is_some_and(|node| node.row.deleted);
    (is_list && is_deleted && user.is_master() && request.service().is_empty())
        .then(|| ClusterLocation { cluster: id, group: state.group().clone() })
}

/// Finds the logical cluster. Only administrators learn that it does not exist.
async fn find(
    services: &Services,
    text: &ClusterText,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<ClusterLocation, ApiError> {
    // Resolving paths would reveal to the author of any type or export which workspaces exist.
    if (authenticated.request.lifecycle.is_some() || authenticated.request.export.is_some()) && text.id().is_none() {
        return Err(ApiError::BadRequest(
            "a virtual workspace takes the id of a logical cluster, not a path".to_owned(),
        ));
    }
    let home = services.federation.local();
    if let Some(located) = locate(&**home, text).await? {
        return Ok(located);
    }
    if let Some(located) =
        text.id().and_then(|id| orphan::deleted_parent(&home.read_local(), id, &authenticated.request))
    {
        return Ok(located);
    }
    if let Some(located) = text.id().and_then(|id| deleted(&home.read_local(), id, authenticated)) {
        return Ok(located);
    }
    // A child can be placed here before this region has learned of its parent.
    if matches!(authenticated.purpose, Purpose::CreateWorkspace { .. })
        && let Some(id) = text.id()
        && hanse_api_workspace::parent_known(home, &id).await
        && let Some(located) = locate(&**home, text).await?
    {
        return Ok(located);
    }
    Err(match text.id() {
        // kcp's plugin reports "not found" after a 403 from discovery, and gives up on a 404.
        None if authenticated.user.is_administrator() && matches!(&*authenticated.request.rest, "/api" | "/apis") => {
            let why = format!("there is no workspace {}", text.as_str());
            authenticated.warnings.add(&[format!("{}: {why}", ApiError::NoSuchPath.message())]);
            authenticated.refused(&why)
        }
        None if authenticated.user.is_administrator() => {
            ApiError::NotFound(Subject::new("tenancy.kcp.io", "workspaces", text.as_str()))
        }
        Some(id) if authenticated.user.is_master() => {
            ApiError::NotFound(Subject::new("core.kcp.io", "logicalclusters", id.as_str()))
        }
        Some(id) if authenticated.user.is_administrator() => {
            authenticated.refused(&format!("there is no logical cluster {id} that you may access: {DENIED}"))
        }
        _ => authenticated.refused(NO_ENTRY),
    })
}
