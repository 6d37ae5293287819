//! Routes a request to the home of its logical cluster: serves it here, or forwards it to another region.

mod access_pages;
mod access_tree;
mod action;
pub mod admin;
mod agent;
mod any_schema;
pub(crate) mod attribution;
pub(crate) mod authenticated_request;
pub(crate) mod authorization;
mod consumers;
mod documents;
mod drill;
mod forwarding;
mod inactive;
mod ledger;
mod lifecycle;
pub(crate) mod mounted;
mod moves;
mod paging;
pub(crate) mod passage;
mod passing;
pub(crate) mod people;
mod provider;
mod registration;
mod self_review;
pub(crate) mod token_user;
mod watch_end;
mod workloads;

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::export::provider_of;
use hanse_schema::kind::Verb as KindVerb;
use hanse_schema::kind::{Kind, Subresource};
use hanse_schema::kinds::by_plural;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::state::{ROOT, State};

use crate::route::action::ActionTarget;
use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::{Permit, RouteTarget};
use crate::route::provider::ProviderTarget;
use crate::route::registration::Write;
use crate::route::watch_end::WatchEnd;
use crate::route::workloads::Workload;
use hanse_api_admission::Admission;
use hanse_api_authn::user::User;
use hanse_api_authz::rule::Action;
use hanse_api_context::Context;
use hanse_api_context::provider_watches::WatchTarget;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_export::{bound_schemas, cache, maximum};
use hanse_api_http::body::Response;
use hanse_api_http::federation::ClientCredentials;
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::query::Query;
use hanse_api_http::request::{ADMIN_CLUSTER, AgentVerb, Request, RequestKind, ResourcePath, Verb};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject, qualified};
use hanse_api_kinds::binding::{Claim, crd_by_identity};
use hanse_api_kinds::conversion::Converter;
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::view::View;
use hanse_api_kinds::{flow_control, shard};
use hanse_api_verbs::call::Call;

/// Serves or forwards an authorized request.
///
/// # Errors
/// Nothing is served at the path, or the verb fails.
pub(crate) async fn route(
    services: &Arc<Services>,
    admission: &Admission,
    mut authenticated: AuthenticatedRequest<'_>,
    permit: Permit,
) -> Result<Response, ApiError> {
    drill::check(&**services.federation.local(), &permit, &authenticated)?;
    if let RouteTarget::Here(located) = permit.target() {
        inactive::check(&**services.federation.local(), &located.cluster, &authenticated)?;
    }
    let RequestKind::Resource(path) = &authenticated.request.kind else {
        return route_non_resource(services, admission, authenticated, &permit).await;
    };
    if let RouteTarget::Here(located) = permit.target()
        && let Some(target) = ActionTarget::of(services, &located.cluster, &authenticated.request)
    {
        return Box::pin(target.respond(services, authenticated, &located.cluster)).await;
    }
    if shard::is_shards(path) && path.name.is_none() && path.verb.reads() {
        list_shards_once(services, &permit, &mut authenticated.request.query);
    }
    let of_region;
    let cluster = match permit.target() {
        RouteTarget::Here(located) if authenticated.request.is_for_schemas => {
            return Box::pin(serve_bound_schemas(services, admission, &mut authenticated, &located.cluster)).await;
        }
        RouteTarget::Host if self_review::is_asked(&authenticated) => None,
        RouteTarget::Host => return Err(ApiError::NoSuchPath),
        RouteTarget::Elsewhere(located) => {
            return Box::pin(forwarding::forward(services, authenticated, located)).await;
        }
        RouteTarget::Wildcard => None,
        RouteTarget::Here(located) if shard::is_shards(path) && located.cluster.as_str() == ROOT => {
            if !path.verb.reads() && !authenticated.user.is_administrator() {
                let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
                return Err(ApiError::forbidden(subject, "only administrators write Shards"));
            }
            of_region = shard::cluster();
            Some(&of_region)
        }
        RouteTarget::Here(located) if located.cluster.as_str() == ADMIN_CLUSTER && !shard::is_shards(path) => {
            return Err(ApiError::NoSuchPath);
        }
        RouteTarget::Here(_)
            if path.group == flow_control::GROUP && by_plural(&path.group, &path.version, &path.resource).is_some() =>
        {
            of_region = flow_control::cluster();
            Some(&of_region)
        }
        RouteTarget::Here(located) => Some(&located.cluster),
    };
    let (found, claim) = match (permit.opened(), by_plural(&path.group, &path.version, &path.resource)) {
        (Some(ProviderTarget::Resource(found, claim)), _) => (found.clone(), Some(&**claim)),
        (_, Some(kind)) => (ServedKind::built_in(kind), None),
        (None, None) if is_whole_wildcard(&authenticated.request, &permit) => {
            (Box::pin(any_schema::kind(services, path, &authenticated.headers)).await?, None)
        }
        (_, None) => {
            match (custom(services, cluster, (path, authenticated.request.identity.as_deref())).await, cluster) {
                (Err(ApiError::NoSuchPath), Some(cluster)) if authenticated.request.identity.is_none() => {
                    return Box::pin(serve_placeholder(services, admission, &mut authenticated, cluster)).await;
                }
                (found, _) => (found?, None),
            }
        }
    };
    if path.group == hanse_schema::people::GROUP && !path.verb.reads() && found.crd.is_none() {
        people::authorize(&authenticated, cluster)?;
    }
    let target = Target { cluster, found, claim };
    if target.found.kind.bound_as().is_some() {
        return Box::pin(serve_bound(services, admission, &mut authenticated, target)).await;
    }
    serve_here(services, admission, &mut authenticated, &target).await
}

async fn serve_bound_schemas(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let RequestKind::Resource(path) = &authenticated.request.kind else { return Err(ApiError::NoSuchPath) };
    let is_asked = |kind: &&Arc<Kind>| {
        (&*kind.group, &*kind.version, &*kind.plural) == (&*path.group, &*path.version, &*path.resource)
    };
    let found = ServedKind::built_in(bound_schemas::kind().filter(is_asked).ok_or(ApiError::NoSuchPath)?);
    serve_here(services, admission, authenticated, &Target { cluster: Some(cluster), found, claim: None }).await
}

/// Serves a request at a path that no CRD and no binding serves.
async fn serve_placeholder(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    cluster: &ClusterId,
) -> Result<Response, ApiError> {
    let RequestKind::Resource(path) = authenticated.request.kind.clone() else { return Err(ApiError::NoSuchPath) };
    let found = ServedKind::built_in(workloads::placeholder(&path)?);
    // A real kind has fields to select by, such as `status.phase`. No object matches either way.
    authenticated.request.query.remove("fieldSelector");
    let target = Target { cluster: Some(cluster), found, claim: None };
    let response = serve_here(services, admission, authenticated, &target).await?;
    Ok(workloads::until_served_otherwise(services, cluster, &path, response))
}

fn list_shards_once(services: &Services, permit: &Permit, query: &mut Query) {
    let is_at_admin = matches!(permit.target(), RouteTarget::Here(at) if at.cluster.as_str() == ADMIN_CLUSTER);
    if let Some(once) = shard::once(&services.federation.local().read_local(), query, is_at_admin) {
        query.require_label(&once);
    }
}

/// Whether the request reads all logical clusters of this group, outside any virtual workspace and identity.
fn is_whole_wildcard(request: &Request, permit: &Permit) -> bool {
    matches!(permit.target(), RouteTarget::Wildcard) && request.identity.is_none() && request.service().is_empty()
}

/// Serves or forwards a request whose path names no resource.
async fn route_non_resource(
    services: &Arc<Services>,
    admission: &Admission,
    mut authenticated: AuthenticatedRequest<'_>,
    permit: &Permit,
) -> Result<Response, ApiError> {
    match (&authenticated.request.kind, permit.target()) {
        (RequestKind::MyWorkspaces, _) => {
            Box::pin(access_pages::my_workspaces(services, &authenticated.user, &authenticated.request.query)).await
        }
        (RequestKind::MyExports, _) => {
            Box::pin(access_pages::my_exports(services, &authenticated.user, &authenticated.request.query)).await
        }
        (RequestKind::MyTree, _) => {
            Box::pin(access_tree::respond(services, &authenticated.user, &authenticated.request.query)).await
        }
        (RequestKind::MyConsumers, _) => Box::pin(consumers::respond(services, &authenticated)).await,
        (RequestKind::Regions, _) => Ok(access_pages::regions(services)),
        (RequestKind::Login, _) => Ok(access_pages::login(services, &authenticated.user)),
        (RequestKind::Top, RouteTarget::Here(located)) => {
            Box::pin(crate::top::respond(services, &authenticated.request, &located.cluster)).await
        }
        (RequestKind::MyBindings, RouteTarget::Here(located)) => {
            Box::pin(access_pages::my_bindings(services, &authenticated, &located.cluster)).await
        }
        (RequestKind::Top | RequestKind::MyBindings, RouteTarget::Elsewhere(located)) => {
            Box::pin(forwarding::forward(services, authenticated, located)).await
        }
        (RequestKind::WhoCan, RouteTarget::Here(located)) => {
            Box::pin(access_pages::who_can(services, &authenticated, &located.cluster)).await
        }
        (RequestKind::Move(_), RouteTarget::Here(located)) => {
            Box::pin(moves::respond(services, admission, &mut authenticated, &located.cluster)).await
        }
        (RequestKind::Budget, RouteTarget::Here(located)) => {
            Box::pin(hanse_api_workspace::budget::respond(services, &located.cluster)).await
        }
        (RequestKind::AgentPlace, RouteTarget::Here(located)) => agent::place(services, &authenticated.user, located),
        (RequestKind::Mounted, RouteTarget::Here(located)) => {
            Box::pin(mounted::respond(services, authenticated, &located.cluster)).await
        }
        (RequestKind::Agent(_, AgentVerb::Register), RouteTarget::Here(ClusterLocation { cluster, .. })) => {
            let user = Arc::clone(&authenticated.user);
            let write = |write| Box::pin(write_directly(services, admission, cluster, (&user, "hanse-agent"), write));
            Box::pin(registration::register(services, &mut authenticated, cluster, write)).await
        }
        (RequestKind::Agent(..), RouteTarget::Here(located)) => {
            Box::pin(agent::connect(services, &authenticated, &located.cluster)).await
        }
        (kind, RouteTarget::Elsewhere(located))
            if matches!(
                kind,
                RequestKind::WhoCan | RequestKind::Move(_) | RequestKind::Budget | RequestKind::Agent(..)
            ) || authenticated.request.export.is_some() =>
        {
            Box::pin(forwarding::forward(services, authenticated, located)).await
        }
        _ => Box::pin(documents::respond(services, &authenticated, permit)).await,
    }
}

/// Runs a write in this region without RBAC, as a user and under a field manager. An agent's ClusterAgent or an
/// administrator's command has allowed it.
async fn write_directly(
    services: &Arc<Services>,
    admission: &Admission,
    cluster: &ClusterId,
    (user, manager): (&Arc<User>, &str),
    Write { method, path, object, purpose }: Write,
) -> Result<(), ApiError> {
    let request = Request::parse(&method, &path, &format!("fieldManager={manager}"))?;
    let RequestKind::Resource(path) = &request.kind else { return Err(ApiError::NoSuchPath) };
    let found =
        ServedKind::built_in(by_plural(&path.group, &path.version, &path.resource).ok_or(ApiError::NoSuchPath)?);
    let mut authenticated = AuthenticatedRequest {
        method,
        request,
        headers: Arc::new(
            [(http::header::CONTENT_TYPE, http::HeaderValue::from_static("application/json"))].into_iter().collect(),
        ),
        body: &mut RequestBody::Whole(object.to_string().into()),
        user: Arc::clone(user),
        credentials: ClientCredentials::Anonymous,
        purpose,
        forwarded: true,
        ledger: None,
        annotations: None,
        warnings: RefusalWarnings::default(),
    };
    serve_here(services, admission, &mut authenticated, &Target { cluster: Some(cluster), found, claim: None })
        .await
        .map(drop)
}

/// The objects that a request addresses.
struct Target<'a> {
    cluster: Option<&'a ClusterId>,
    found: ServedKind,
    claim: Option<&'a Claim>,
}

/// Finds the kind that a CRD or a binding serves at the path. If the local replica lacks it, retries with a
/// linearizable read, so a client finds a kind that it has just defined.
async fn custom(
    services: &Services,
    cluster: Option<&ClusterId>,
    (path, identity): (&ResourcePath, Option<&str>),
) -> Result<ServedKind, ApiError> {
    let (home, crds) = (services.federation.local(), &services.crds);
    let start = identity.map(|identity| format!("{}:{identity}:", qualified(&path.group, &path.resource)));
    let find = |state: &State| {
        let key = match cluster {
            Some(cluster) => crds.key(state, cluster, (&path.group, &path.resource))?,
            None => crd_by_identity(state, start.as_ref()?)?,
        };
        crds.at(state, &key, &path.version)
            .filter(|_| start.as_ref().is_none_or(|start| key.namespace().starts_with(start)))
    };
    if let Some(found) = find(&home.read_local()) {
        return Ok(found);
    }
    find(&*home.read_linearizable().await?).ok_or(ApiError::NoSuchPath)
}

/// Serves a request for a bound kind.
async fn serve_bound(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    target: Target<'_>,
) -> Result<Response, ApiError> {
    let key = target.found.crd.clone().ok_or(ApiError::NoSuchPath)?;
    if let Some(cluster) = target.cluster.filter(|_| target.claim.is_none()) {
        maximum::check(services, &key, &authenticated.user, cluster.as_str(), &Action::of(&authenticated.request))
            .await?;
        if let Some(workload) = Workload::of(services, cluster, &target.found.kind) {
            let mut decoded = Box::pin(workload.decoded(authenticated)).await?;
            let mut authenticated = authenticated.with_body(decoded.as_mut());
            return match Box::pin(workload.ask(services, &mut authenticated)).await? {
                Some(response) => Ok(response),
                None => Box::pin(serve_current(services, admission, &mut authenticated, target, &key)).await,
            };
        }
    }
    serve_current(services, admission, authenticated, target, &key).await
}

/// If the export changes meanwhile, a read or a rejected write restarts with the new schema.
async fn serve_current(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    mut target: Target<'_>,
    key: &Key,
) -> Result<Response, ApiError> {
    loop {
        let response = serve_here(services, admission, authenticated, &target).await;
        let (state, ServedKind { kind, since, .. }) = (services.federation.local().read_local(), &target.found);
        let changed_nothing = authenticated.method == http::Method::GET
            || response.as_ref().is_err_and(|failure| !matches!(failure.code(), 500 | 504));
        if !changed_nothing {
            return response;
        }
        // A successor binding may serve the kind by now, but not to the former provider.
        let now = match target.cluster.filter(|_| target.claim.is_none()) {
            Some(cluster) => services.crds.find(&state, cluster, (&kind.group, &kind.version, &kind.plural)),
            None => services.crds.at(&state, key, &kind.version),
        };
        match now.filter(|now| now.since != *since && now.kind.bound_as() == kind.bound_as()) {
            Some(now) => target.found = now,
            None => return response,
        }
    }
}

/// The subresource that the path names.
fn subresource(kind: &Kind, path: &ResourcePath) -> Result<Subresource, ApiError> {
    if hanse_api_workspace::is_move(kind, path) || hanse_api_workspace::is_question(path) {
        return Ok(Subresource::Object);
    }
    if kind.is_cached() && !path.verb.reads() {
        let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
        return Err(ApiError::forbidden(subject, "a cached resource is read-only: its provider changes the originals"));
    }
    let subresource = subresource_of(kind, path)?;
    check_shape(kind, subresource, path)?;
    Ok(subresource)
}

async fn serve_here(
    services: &Arc<Services>,
    admission: &Admission,
    authenticated: &mut AuthenticatedRequest<'_>,
    &Target { cluster, ref found, claim }: &Target<'_>,
) -> Result<Response, ApiError> {
    let AuthenticatedRequest {
        request,
        headers,
        body,
        user,
        credentials,
        purpose,
        forwarded,
        ledger,
        annotations,
        warnings,
        ..
    } = authenticated;
    let annotations = annotations.as_ref();
    let RequestKind::Resource(path) = &request.kind else { return Err(ApiError::NoSuchPath) };
    let (user, purpose, headers, query) = (&**user, &*purpose, &**headers, &request.query);
    let (kind, subresource) = (&found.kind, subresource(&found.kind, path)?);
    let view = view_of(services, cluster, found).await?;
    let recording = ledger.as_ref().map(|ledger| Arc::clone(ledger) as Arc<dyn Home>);
    let home = recording.as_ref().unwrap_or_else(|| services.federation.local());
    let context = Context {
        services,
        home,
        cluster,
        kind,
        subresource,
        view,
        path,
        query,
        headers,
        user,
        purpose,
        annotations,
        warnings,
        claim,
    };
    let call = Call { context, admission };
    let sender = hanse_api_workspace::Sender { credentials, request, forwarded: *forwarded };
    let is_row = hanse_api_workspace::is_workspace(kind);
    if let Some(ledger) = ledger
        && (hanse_api_workspace::is_question(path) || !is_row && !shard::is_shards(path))
    {
        ledger.complete();
    }
    if is_row && !path.verb.reads() {
        return Box::pin(hanse_api_workspace::write(&call, sender, body)).await;
    }
    if hanse_api_workspace::home::is_asked_for(&call) {
        return Box::pin(hanse_api_workspace::home::get(&call, &sender)).await;
    }
    if shard::is_shards(path) && !path.verb.reads() {
        return Box::pin(hanse_api_workspace::shard_write::write(&call, &sender, body)).await;
    }
    let watch_end = (path.verb == Verb::Watch).then(|| WatchEnd::of(&call, request));
    let deprecation = kind.deprecation.as_ref().map(ToString::to_string);
    warnings.add(deprecation.as_slice());
    let mut response = hanse_api_verbs::respond(&call, body).await?;
    if let Some(watch_end) = watch_end {
        response = response.map(|body| watch_end.applied_to(body));
        if let Some((provider, name)) = request.export.as_ref().filter(|_| !kind.is_cached()) {
            let target = WatchTarget { export: format!("{provider}:{name}"), consumer: cluster.cloned() };
            response = response.map(|body| body.holding(services.provider_watches.open(target)));
        }
    }
    response::warn(&mut response, deprecation.as_slice());
    Ok(response)
}

async fn view_of(services: &Services, cluster: Option<&ClusterId>, found: &ServedKind) -> Result<View, ApiError> {
    let provider = found.kind.bound_as().and_then(provider_of).and_then(|id| ClusterId::new(id).ok());
    let converter = Converter::new(&services.egress, &services.random, cluster.or(provider.as_ref()));
    let mut view = View::new(found.clone(), converter);
    if found.kind.is_cached() {
        view.cache = Box::pin(cache::source::entries(services, cluster, found)).await?.map(Arc::new);
    }
    Ok(view)
}

fn subresource_of(kind: &Kind, path: &ResourcePath) -> Result<Subresource, ApiError> {
    let Some(segment) = path.subresource.as_deref() else { return Ok(Subresource::Object) };
    let subresource = kind.subresources.iter().find(|subresource| subresource.segment() == Some(segment));
    subresource.copied().ok_or_else(|| match (kind.custom(), &path.name) {
        (Some(_), Some(name)) => ApiError::NotFound(Subject::new(&path.group, &path.resource, name)),
        _ => ApiError::NoSuchPath,
    })
}

/// Checks that the kind supports the verb, and that the path has the segments that the verb needs.
fn check_shape(kind: &Kind, subresource: Subresource, path: &ResourcePath) -> Result<(), ApiError> {
    if path.namespace.is_some() && !kind.namespaced {
        return Err(ApiError::NoSuchPath);
    }
    let verb = match path.verb {
        Verb::Get => KindVerb::Get,
        Verb::List => KindVerb::List,
        Verb::Watch => KindVerb::Watch,
        Verb::Create => KindVerb::Create,
        Verb::Update => KindVerb::Update,
        Verb::Patch => KindVerb::Patch,
        Verb::Delete => KindVerb::Delete,
        Verb::DeleteCollection => KindVerb::DeleteCollection,
    };
    let in_namespace = path.namespace.is_some() || !kind.namespaced;
    // Crossplane deletes a custom kind across all namespaces this way, and continues only after a 404.
    if !in_namespace
        && !matches!(path.verb, Verb::List | Verb::Watch)
        && (path.name.is_some() || kind.custom().is_some())
    {
        return Err(ApiError::NoSuchPath);
    }
    let fits = match path.verb {
        // As discovery states, `finalize` supports only update.
        verb if subresource == Subresource::Finalize => in_namespace && verb == Verb::Update,
        verb if subresource == Subresource::Token => in_namespace && verb == Verb::Create,
        Verb::Get if path.subresource.is_some() => in_namespace,
        Verb::Update | Verb::Patch => in_namespace && path.name.is_some(),
        Verb::Get | Verb::Delete => in_namespace && path.subresource.is_none(),
        Verb::Create | Verb::DeleteCollection => in_namespace && path.name.is_none(),
        Verb::List | Verb::Watch => true,
    };
    if kind.custom().is_some() && path.name.is_none() && matches!(path.verb, Verb::Update | Verb::Patch) {
        return Err(ApiError::BadRequest("name must be provided".to_owned()));
    }
    if !fits && kind.custom().is_some() {
        return Err(ApiError::MethodNotAllowed(
            Subject::new(&path.group, &path.resource, ""),
            path.verb.as_str().to_owned(),
        ));
    }
    if !fits || !kind.verbs.contains(&verb) { Err(ApiError::MethodNotServed) } else { Ok(()) }
}
