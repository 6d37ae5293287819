//! Authorizes a request and resolves impersonation. The home of the logical cluster decides: a request for another
//! region is forwarded undecided.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::cause::quote;

use crate::route::inquiry::Inquiry;
use crate::route::lifecycle::Controller;
use crate::route::provider::{Opened, Provider};
use crate::route::{agent, mounted};
use hanse_api_authn::user::User;
use hanse_api_authz::decision::{DENIED, NO_ENTRY, Rights};
use hanse_api_authz::identity::lifecycle_of;
use hanse_api_authz::impersonation;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::{Located, locate, look, root};
use hanse_api_http::federation::{Proof, Purpose};
use hanse_api_http::request::{AgentVerb, ClusterText, Request, RequestKind, Target, Verb};
use hanse_api_http::status::{Failure, Subject};
use hanse_api_kinds::shard::is_shards;
use hanse_api_mount::object as mount;
use hanse_api_workspace::orphan;

/// The authorized destination of a request. Only [`authorize`] creates one, and routing uses it instead of the URL. So
/// no request reads across logical clusters without one, and a rename after the decision cannot redirect the request.
pub(crate) struct Permit {
    place: Place,
    /// Set for a request in the virtual workspace of an export.
    opened: Option<Opened>,
}

/// The destination of a [`Permit`].
pub(crate) enum Place {
    /// No logical cluster.
    Host,
    /// All logical clusters of this group.
    Wildcard,
    /// This daemon serves the logical cluster.
    Here(Located),
    /// The request is forwarded to the home, which authorizes it.
    Elsewhere(Located),
}

impl Permit {
    fn to(place: Place) -> Self {
        Self { place, opened: None }
    }

    pub(crate) fn place(&self) -> &Place {
        &self.place
    }

    pub(super) fn opened(&self) -> Option<&Opened> {
        self.opened.as_ref()
    }
}

/// Authorizes the request. On impersonation, replaces its user with the impersonated one.
///
/// # Errors
/// 403; 404 to administrators for a logical cluster that does not exist; 503 if the policy is unavailable.
pub(crate) async fn authorize(services: &Services, inquiry: &mut Inquiry<'_>) -> Result<Permit, Failure> {
    let permit = decide(services, inquiry).await;
    // For rejected discovery, kubectl shows only the warnings, not the message.
    if let Err(refusal) = &permit
        && refusal.code() == 403
        && matches!(&*inquiry.request.rest, "/api" | "/apis")
        && !inquiry.user.is_administrator()
    {
        inquiry.warnings.add(&[format!(
            "you may not use this workspace, or it does not exist: you are {}",
            quote(&inquiry.user.name)
        )]);
    }
    permit
}

async fn decide(services: &Services, inquiry: &mut Inquiry<'_>) -> Result<Permit, Failure> {
    let wanted = impersonation::wanted(&inquiry.headers)?;
    if matches!(inquiry.request.kind, RequestKind::Health(..) | RequestKind::Version)
        && (!inquiry.user.is_administrator() || inquiry.request.export.is_some())
    {
        return Ok(Permit::to(Place::Host));
    }
    if [Some(&*inquiry.user), wanted.as_ref()].into_iter().flatten().any(|user| lifecycle_of(user).is_some()) {
        return Err(inquiry.refused("only virtual workspaces give the groups of initializers and terminators"));
    }
    // The region that owns the row has authorized the write. This request only runs the parent's admission, which
    // stores nothing.
    let is_question = inquiry.carried
        && matches!(&inquiry.request.kind, RequestKind::Resource(path) if hanse_api_workspace::is_question(path));
    if inquiry.proof == Proof::Anonymous {
        if !is_question {
            return Err(inquiry.refused(DENIED));
        }
        inquiry.user = Arc::new(User::restorer());
    }
    if matches!(inquiry.request.kind, RequestKind::Mounted | RequestKind::Agent(..)) {
        return Box::pin(of_mount(services, inquiry, wanted.as_ref())).await.map(Permit::to);
    }
    if inquiry.request.export.is_some() {
        return Box::pin(of_provider(services, inquiry, wanted.as_ref())).await;
    }
    // These queries check the RBAC of every workspace, and need no permission in `root`.
    if matches!(inquiry.request.kind, RequestKind::MyWorkspaces | RequestKind::MyExports) && wanted.is_none() {
        return Ok(Permit::to(Place::Host));
    }
    let Target::Cluster(text) = &inquiry.request.target else {
        return Box::pin(outside_clusters(services, inquiry, wanted)).await.map(Permit::to);
    };
    let located = find(services, text, inquiry).await?;
    // The replica did not know the workspace yet when the request was parsed.
    if text.as_str().contains(':')
        && inquiry.request.kind != RequestKind::WhoCan
        && mount::reference(&services.federation.local().view(), &located.cluster).is_some()
    {
        return Err(Failure::Unavailable("the workspace has just been mounted, please try again".to_owned()));
    }
    if located.group != *services.federation.local().group() && is_for_home(&inquiry.request) {
        hide_from_strangers(services, inquiry, &located)?;
        return Ok(Permit::to(Place::Elsewhere(located)));
    }
    if let Some(lifecycle) = &inquiry.request.lifecycle {
        let controller = Box::pin(Controller::of(services, lifecycle, &inquiry.user, wanted.as_ref())).await?;
        Box::pin(controller.in_one(services, inquiry, &located.cluster, is_question)).await?;
    } else if wanted.is_some() {
        Box::pin(impersonate(services, inquiry, &located.cluster, wanted)).await?;
    }
    if !inquiry.user.is_administrator() && !is_question {
        let action = Action::of(&inquiry.request);
        let Inquiry { request, user, .. } = &*inquiry;
        if let Err(refusal) = services.policies.decide(&located.cluster, user, |rights| rights.expect(&action)).await
            && !Box::pin(orphan::is_by_owner(services, &located.cluster, request, user)).await
        {
            return Err(refusal);
        }
    }
    Ok(Permit::to(Place::Here(located)))
}

/// Every daemon authorizes requests for mounted clusters and their agents, so they keep working when the home is down.
/// Only a registration is forwarded to the home.
async fn of_mount(services: &Services, inquiry: &mut Inquiry<'_>, wanted: Option<&User>) -> Result<Place, Failure> {
    let Inquiry { request, user, proof, .. } = &*inquiry;
    let (Target::Cluster(text), None, None) = (&request.target, &request.export, &request.lifecycle) else {
        return Err(Failure::NoSuchPath);
    };
    let state = services.federation.local().view();
    let RequestKind::Agent(_, verb) = request.kind else {
        let located = find(services, text, inquiry).await?;
        services.policies.decide_nearby(&located.cluster, user, |rights| mounted::role(rights, inquiry)).await?;
        return match wanted {
            Some(_) => Err(inquiry.refused("a mounted cluster takes no impersonation: it is told who you are")),
            None => Ok(Place::Here(located)),
        };
    };
    let located = look(&state, text).ok_or(Failure::Unauthorized)?;
    inquiry.user = Arc::new(agent::user(&agent::proved(services, &state, &located.cluster, request, proof)?));
    Ok(if verb == AgentVerb::Register && located.group != *state.group() {
        Place::Elsewhere(located)
    } else {
        Place::Here(located)
    })
}

async fn of_provider(services: &Services, inquiry: &mut Inquiry<'_>, wanted: Option<&User>) -> Result<Permit, Failure> {
    let provider = Provider::of(services, inquiry, wanted).await?;
    let Target::Cluster(text) = &inquiry.request.target else {
        return Ok(Permit { place: Place::Wildcard, opened: Some(provider.open(services, inquiry, None).await?) });
    };
    let located = find(services, text, inquiry).await?;
    if located.group != *services.federation.local().group() {
        return Ok(Permit::to(Place::Elsewhere(located)));
    }
    Ok(Permit {
        opened: Some(provider.open(services, inquiry, Some(&located.cluster)).await?),
        place: Place::Here(located),
    })
}

/// Checks that the forwarding region is trusted to assert that a client holds the key of its certificate. Any region
/// may request a parent's admission, because it may create its own workspaces.
///
/// # Errors
/// 403 naming the alternatives; 401 for an agent's connection that another region forwarded.
pub(crate) fn believe(services: &Services, from: &GroupId, request: &Request, user: &User) -> Result<(), Failure> {
    let is_foreign = from != services.federation.local().group();
    // A region that has seen an agent's certificate must not be able to receive that agent's requests.
    if is_foreign && matches!(request.kind, RequestKind::Agent(_, AgentVerb::Control | AgentVerb::Data)) {
        return Err(Failure::Unauthorized);
    }
    let is_question = matches!(&request.kind, RequestKind::Resource(path) if hanse_api_workspace::is_question(path));
    if is_question || !is_foreign || services.authenticator.believes(from) {
        return Ok(());
    }
    let why =
        format!("client certificates do not count through region {from}: connect to {}, or use a token", services.url);
    Err(Action::of(request).refused(&user.name, &why))
}

/// Whether only the home can serve the request. Every region holds all Workspaces and Shards.
pub(super) fn is_for_home(request: &Request) -> bool {
    match &request.kind {
        RequestKind::Resource(path) => !hanse_api_workspace::is_projected(path) && !is_shards(path),
        RequestKind::Discovery(_) | RequestKind::OpenApi(_) | RequestKind::WhoCan => true,
        _ => false,
    }
}

async fn impersonate(
    services: &Services,
    inquiry: &mut Inquiry<'_>,
    cluster: &ClusterId,
    wanted: Option<User>,
) -> Result<(), Failure> {
    if let Some(wanted) = wanted {
        let assume = |rights: &Rights<'_>| match rights.may_enter() {
            true => impersonation::assume(rights, &wanted),
            false => Err(inquiry.refused(NO_ENTRY)),
        };
        inquiry.user = Arc::new(services.policies.decide(cluster, &inquiry.user, assume).await?);
    }
    Ok(())
}

/// Authorizes a request outside any logical cluster. At the host, the RBAC of `root` applies, as in kcp. Wildcard
/// requests require `system:masters`.
async fn outside_clusters(
    services: &Services,
    inquiry: &mut Inquiry<'_>,
    wanted: Option<User>,
) -> Result<Place, Failure> {
    if let Some(lifecycle) = &inquiry.request.lifecycle {
        let controller = Controller::of(services, lifecycle, &inquiry.user, wanted.as_ref()).await?;
        return controller.in_all(inquiry).map(|()| Place::Wildcard);
    }
    impersonate(services, inquiry, &root(), wanted).await?;
    if let (Target::Wildcard, RequestKind::Resource(path)) = (&inquiry.request.target, &inquiry.request.kind) {
        if !matches!(path.verb, Verb::List | Verb::Watch) {
            let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
            return Err(Failure::MethodNotAllowed(subject, path.verb.as_str().to_owned()));
        }
        return if inquiry.user.is_master() { Ok(Place::Wildcard) } else { Err(inquiry.refused(DENIED)) };
    }
    if !inquiry.user.is_administrator() {
        let (action, user) = (Action::of(&inquiry.request), &inquiry.user);
        let granted =
            |rights: &Rights<'_>| if rights.grant(&action) { Ok(()) } else { Err(action.refused(&user.name, DENIED)) };
        services.policies.decide(&root(), user, granted).await?;
    }
    Ok(Place::Host)
}

/// Returns 403 instead of 503 to a user without access while the home is unreachable. A 503 would reveal that the
/// workspace exists, and its region.
fn hide_from_strangers(services: &Services, inquiry: &Inquiry<'_>, located: &Located) -> Result<(), Failure> {
    if inquiry.user.is_administrator()
        || inquiry.request.lifecycle.is_some()
        || services.policies.reaches(&located.group)
    {
        return Ok(());
    }
    let view = services.federation.local().view();
    let is_known = services.policies.expect_young(&view, &located.group).is_ok();
    if is_known && !Rights::of(&inquiry.user, &services.policies.held(&view, &located.cluster)).may_enter() {
        return Err(inquiry.refused(NO_ENTRY));
    }
    Ok(())
}

/// Finds the logical cluster. Only administrators learn that it does not exist.
async fn find(services: &Services, text: &ClusterText, inquiry: &Inquiry<'_>) -> Result<Located, Failure> {
    // Resolving paths would reveal to the author of any type or export which workspaces exist.
    if (inquiry.request.lifecycle.is_some() || inquiry.request.export.is_some()) && text.id().is_none() {
        return Err(Failure::BadRequest(
            "a virtual workspace takes the id of a logical cluster, not a path".to_owned(),
        ));
    }
    let home = services.federation.local();
    if let Some(located) = locate(&**home, text).await? {
        return Ok(located);
    }
    if let Some(located) = text.id().and_then(|id| orphan::deleted_parent(&home.view(), id, &inquiry.request)) {
        return Ok(located);
    }
    // A child can be placed here before this region has learned of its parent.
    if matches!(inquiry.purpose, Purpose::CreateWorkspace { .. })
        && let Some(id) = text.id()
        && hanse_api_workspace::parent_known(home, &id).await
        && let Some(located) = locate(&**home, text).await?
    {
        return Ok(located);
    }
    Err(match text.id() {
        // kcp's plugin reports "not found" after a 403 from discovery, and gives up on a 404.
        None if inquiry.user.is_administrator() && matches!(&*inquiry.request.rest, "/api" | "/apis") => {
            let why = format!("there is no workspace {}", text.as_str());
            inquiry.warnings.add(&[format!("{}: {why}", Failure::NoSuchPath.message())]);
            inquiry.refused(&why)
        }
        None if inquiry.user.is_administrator() => {
            Failure::NotFound(Subject::new("tenancy.kcp.io", "workspaces", text.as_str()))
        }
        Some(id) if inquiry.user.is_master() => {
            Failure::NotFound(Subject::new("core.kcp.io", "logicalclusters", id.as_str()))
        }
        Some(id) if inquiry.user.is_administrator() => {
            inquiry.refused(&format!("there is no logical cluster {id} that you may access: {DENIED}"))
        }
        _ => inquiry.refused(NO_ENTRY),
    })
}
