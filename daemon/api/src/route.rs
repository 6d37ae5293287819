//! Where a request is answered: at the home of its logical cluster, here or in another region.

mod access_pages;
pub(crate) mod authorization;
mod documents;
mod forwarding;
mod inactive;
pub(crate) mod inquiry;
mod lifecycle;
pub(crate) mod token_user;

use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::kind::Verb as KindVerb;
use hanse_schema::kind::{Kind, Part, by_plural};
use hanse_store::state::ROOT;

use crate::admission::Admission;
use crate::context::Context;
use crate::context::services::Services;
use crate::http::answer;
use crate::http::body::Answer;
use crate::http::request::{ADMIN_CLUSTER, RequestKind, ResourcePath, Verb};
use crate::http::status::{Failure, Subject};
use crate::kinds::conversion::Converter;
use crate::kinds::definitions::Found;
use crate::kinds::view::View;
use crate::kinds::{flow_control, shard};
use crate::route::authorization::{Permit, Place};
use crate::route::inquiry::Inquiry;
use crate::verbs;
use crate::verbs::call::Call;
use crate::workspace;

/// Answers a request that is permitted.
///
/// # Errors
/// There is nothing at its path, or what the verb says.
pub(crate) async fn route(
    services: &Arc<Services>,
    admission: &Admission,
    inquiry: Inquiry<'_>,
    permit: Permit,
) -> Result<Answer, Failure> {
    if let Place::Here(located) = permit.place() {
        inactive::check(&**services.federation.local(), &located.cluster, &inquiry)?;
    }
    let RequestKind::Resource(path) = &inquiry.request.kind else {
        return match (&inquiry.request.kind, permit.place()) {
            (RequestKind::MyWorkspaces, _) => Box::pin(access_pages::my_workspaces(services, &inquiry.user)).await,
            (RequestKind::WhoCan, Place::Here(located)) => {
                Box::pin(access_pages::who_can(services, &inquiry, &located.cluster)).await
            }
            (RequestKind::WhoCan, Place::Elsewhere(located)) => {
                Box::pin(forwarding::forward(services, inquiry, located)).await
            }
            (_, place) => Box::pin(documents::answer(services, &inquiry, place)).await,
        };
    };
    let of_region;
    let cluster = match permit.place() {
        Place::Host => return Err(Failure::NoSuchPath),
        Place::Elsewhere(located) => return Box::pin(forwarding::forward(services, inquiry, located)).await,
        Place::Wildcard => None,
        Place::Here(located) if shard::is_shards(path) && located.cluster.as_str() == ROOT => {
            if !path.verb.reads() {
                let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
                return Err(Failure::forbidden(
                    subject,
                    "the Shards in root are copies: write them at /services/admin",
                ));
            }
            of_region = shard::cluster();
            Some(&of_region)
        }
        Place::Here(located) if located.cluster.as_str() == ADMIN_CLUSTER && !shard::is_shards(path) => {
            return Err(Failure::NoSuchPath);
        }
        Place::Here(_)
            if path.group == flow_control::GROUP && by_plural(&path.group, &path.version, &path.resource).is_some() =>
        {
            of_region = flow_control::cluster();
            Some(&of_region)
        }
        Place::Here(located) => Some(&located.cluster),
    };
    let found = match by_plural(&path.group, &path.version, &path.resource) {
        Some(kind) => built_in(kind),
        None => custom(services, cluster.ok_or(Failure::NoSuchPath)?, path).await?,
    };
    answer_here(services, admission, inquiry, (cluster, found)).await
}

fn built_in(kind: &Arc<Kind>) -> Found {
    Found { kind: Arc::clone(kind), since: Revision::default() }
}

/// The kind that a definition in the logical cluster gives the path. One that the local replica does not know is looked for
/// once more in a state that holds everything acknowledged, so that one finds what one has just defined.
async fn custom(services: &Services, cluster: &ClusterId, path: &ResourcePath) -> Result<Found, Failure> {
    let home = services.federation.local();
    let place = (&*path.group, &*path.version, &*path.resource);
    if let Some(found) = services.definitions.find(&home.view(), cluster, place) {
        return Ok(found);
    }
    services.definitions.find(&*home.read().await?, cluster, place).ok_or(Failure::NoSuchPath)
}

/// The part of the kind that the path names.
fn part(kind: &Kind, path: &ResourcePath) -> Result<Part, Failure> {
    if workspace::is_move(kind, path) || workspace::is_question(path) {
        return Ok(Part::Object);
    }
    let part = part_of(kind, path)?;
    check_shape(kind, part, path)?;
    Ok(part)
}

async fn answer_here(
    services: &Arc<Services>,
    admission: &Admission,
    inquiry: Inquiry<'_>,
    (cluster, found): (Option<&ClusterId>, Found),
) -> Result<Answer, Failure> {
    let Inquiry { request, headers, body, user, proof, purpose, carried, annotations, .. } = inquiry;
    let annotations = annotations.as_ref();
    let RequestKind::Resource(path) = &request.kind else { return Err(Failure::NoSuchPath) };
    let (user, purpose, headers, query) = (&*user, &purpose, &headers, &request.query);
    let (kind, part) = (&found.kind, part(&found.kind, path)?);
    let view = View::new(Arc::clone(kind), found.since, Converter::new(&services.egress, &services.random, cluster));
    let home = services.federation.local();
    let context =
        Context { services, home, cluster, kind, part, view, path, query, headers, user, purpose, annotations };
    let call = Call { context, admission };
    let sender = workspace::Sender { proof: &proof, request: &request, carried };
    if workspace::is_workspace(kind) && !path.verb.reads() {
        return Box::pin(workspace::write(&call, sender, body)).await;
    }
    if workspace::home::is_asked_for(&call) {
        return Box::pin(workspace::home::get(&call, &sender)).await;
    }
    if shard::is_shards(path) && !path.verb.reads() {
        return Box::pin(workspace::shard_write::write(&call, &sender, body)).await;
    }
    let changes =
        (path.verb == Verb::Watch && kind.group != "core.kcp.io").then(|| inactive::subscribe(&**home, cluster));
    let mut answer = verbs::answer(&call, body).await?;
    if let Some(changes) = changes {
        answer = answer.map(|body| body.until(inactive::went_offline(changes)));
    }
    if let Some(deprecation) = &kind.deprecation {
        answer::warn(&mut answer, std::slice::from_ref(&deprecation.to_string()));
    }
    Ok(answer)
}

fn part_of(kind: &Kind, path: &ResourcePath) -> Result<Part, Failure> {
    let Some(segment) = path.subresource.as_deref() else { return Ok(Part::Object) };
    let part = kind.subresources.iter().find(|part| part.segment() == Some(segment));
    part.copied().ok_or(Failure::NoSuchPath)
}

/// Whether the kind has the verb, and the path the parts that the verb needs.
fn check_shape(kind: &Kind, part: Part, path: &ResourcePath) -> Result<(), Failure> {
    if path.namespace.is_some() && !kind.namespaced {
        return Err(Failure::NoSuchPath);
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
    let fits = match path.verb {
        // As discovery says, it can only be replaced.
        verb if part == Part::Finalize => in_namespace && verb == Verb::Update,
        verb if part == Part::Token => in_namespace && verb == Verb::Create,
        Verb::Get if path.subresource.is_some() => in_namespace,
        Verb::Update | Verb::Patch => in_namespace,
        Verb::Get | Verb::Delete => in_namespace && path.subresource.is_none(),
        Verb::Create | Verb::DeleteCollection => in_namespace && path.name.is_none(),
        Verb::List | Verb::Watch => true,
    };
    if !fits || !kind.verbs.contains(&verb) { Err(Failure::MethodNotServed) } else { Ok(()) }
}
