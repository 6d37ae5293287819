//! Serves Kubernetes' workload kinds where they differ from other bound kinds, and where no binding serves them.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::select_all;
use futures_util::{StreamExt, stream};
use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_delivery::order::MIRROR;
use hanse_schema::export::BINDINGS;
use hanse_schema::kind::Kind;
use hanse_schema::kinds::workload::PLACEHOLDERS;
use hanse_schema::protobuf;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::state::State;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use http_body_util::BodyExt;
use serde_json::json;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::passing::pass;
use hanse_api_context::services::Services;
use hanse_api_export::delivery::Delivery;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::request::{RequestKind, ResourcePath, Verb};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::{ApiError, Subject, qualified};
use hanse_api_kinds::crds::CRDS;
use hanse_api_mount::watch::whole_events;
use hanse_api_publication::excerpt::scope;

/// The kind that stands in at a path that nothing else serves.
///
/// # Errors
/// 404 if there is none; 403 for a write that would store an object.
pub(super) fn placeholder(path: &ResourcePath) -> Result<&'static Arc<Kind>, ApiError> {
    let is_meant = |kind: &&Arc<Kind>| {
        (&*kind.group, &*kind.version, &*kind.plural) == (&*path.group, &*path.version, &*path.resource)
    };
    let kind = PLACEHOLDERS.iter().find(is_meant).ok_or(ApiError::NoSuchPath)?;
    let subject = Subject::new(&path.group, &path.resource, path.name.as_deref().unwrap_or_default());
    match path.verb {
        Verb::List | Verb::Watch => Ok(kind),
        Verb::Get | Verb::Delete if path.name.is_some() => Err(ApiError::NotFound(subject)),
        _ if ["persistentvolumes", "replicationcontrollers"].contains(&&*path.resource) => {
            Err(ApiError::forbidden(subject, "no export offers this kind: use a PersistentVolumeClaim or a Deployment"))
        }
        _ => Err(ApiError::forbidden(
            subject,
            format!(
                "this workspace has no compute for {}: bind an export that has (see `hanse api catalog`). The owner of a \
                 mounted cluster makes one with `hanse api publish --from CLUSTER --export compute --workloads`",
                path.resource
            ),
        )),
    }
}

/// Ends a watch with 410 when the source of its resource changes: to a CRD, a binding or another cluster, or back.
/// The versions of one source mean nothing to another.
pub(super) fn until_served_otherwise(
    services: &Arc<Services>,
    cluster: &ClusterId,
    path: &ResourcePath,
    response: Response,
) -> Response {
    let is_json =
        response.headers().get(CONTENT_TYPE).is_some_and(|own| own.as_bytes().starts_with(b"application/json"));
    if path.verb != Verb::Watch || response.status() != StatusCode::OK || !is_json {
        return response;
    }
    let (services, cluster, group, plural) =
        (Arc::clone(services), cluster.clone(), path.group.clone(), path.resource.clone());
    let (home, scopes) =
        (Arc::clone(services.federation.local()), [BINDINGS, CRDS].map(|own| scope(own, Some(&cluster))));
    let source = move |state: &State| {
        let bindings = services.crds.bindings(state, &cluster);
        let chosen = bindings.serving(&qualified(&group, &plural)).and_then(|binding| binding.cluster.clone());
        (services.crds.key(state, &cluster, (&group, &plural)), chosen)
    };
    let first = source(&home.read_local());
    let changed = Box::pin(async move {
        loop {
            let state = home.read_local();
            if source(&state) != first {
                let why = ApiError::Expired("the resource is served from elsewhere now: list it again".to_owned());
                return Ok(Bytes::from(format!("{}\n", json!({"type": "ERROR", "object": why.to_json()}))));
            }
            let mut changes = scopes.clone().map(|scope| home.hub().subscribe(scope, state.revision()));
            drop(state);
            drop(select_all(changes.iter_mut().map(|changes| Box::pin(changes.next()))).await);
        }
    });
    response.map(|body| {
        let mut chunks = body.into_data_stream().take_until(changed);
        Body::stream(stream::poll_fn(move |context| {
            chunks.poll_next_unpin(context).map(|chunk| chunk.or_else(|| chunks.take_result()))
        }))
    })
}

/// A kind of a binding whose export offers workloads.
pub(super) struct Workload<'a> {
    consumer: &'a ClusterId,
    kind: Arc<Kind>,
    delivery: Delivery,
}

impl<'a> Workload<'a> {
    pub(super) fn of(services: &Services, consumer: &'a ClusterId, kind: &Arc<Kind>) -> Option<Self> {
        let (storage, state) =
            (kind.bound_as().filter(|_| kind.is_workload())?, services.federation.local().read_local());
        let delivery = Delivery::of(services, &state, services.crds.bindings(&state, consumer).holding(storage)?)?;
        delivery.plan.has_workloads().then(|| Self { consumer, kind: Arc::clone(kind), delivery })
    }

    /// The request's body as JSON, if it is an object in protobuf.
    ///
    /// # Errors
    /// 400 for a malformed body.
    pub(super) async fn decoded(
        &self,
        authenticated: &mut AuthenticatedRequest<'_>,
    ) -> Result<Option<RequestBody>, ApiError> {
        let RequestKind::Resource(path) = &authenticated.request.kind else { return Ok(None) };
        let content_type = authenticated.headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
        if !matches!(path.verb, Verb::Create | Verb::Update)
            || !content_type.starts_with(protobuf::MEDIA_TYPE.as_bytes())
        {
            return Ok(None);
        }
        let api_version = self.kind.api_version();
        let sent = match path.subresource.as_deref() {
            None | Some("status" | "ephemeralcontainers") => (&*api_version, &*self.kind.kind),
            Some("eviction") => ("policy/v1", "Eviction"),
            Some(_) => return Ok(None),
        };

        let body = authenticated.body.read().await?;
        let Some(object) = protobuf::decode_workload(sent, &body)? else { return Ok(None) };
        Arc::make_mut(&mut authenticated.headers).insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Ok(Some(RequestBody::Whole(object.to_string().into())))
    }

    /// Serves a request for a kind that is never stored. `None` for a request that the workspace serves.
    ///
    /// # Errors
    /// As [`pass`].
    pub(super) async fn ask(
        &self,
        services: &Arc<Services>,
        authenticated: &mut AuthenticatedRequest<'_>,
    ) -> Result<Option<Response>, ApiError> {
        let body = authenticated.body.read().await?;
        let RequestKind::Resource(path) = &authenticated.request.kind else { return Ok(None) };
        let (home, namespace) = (services.federation.local(), path.namespace.as_deref().unwrap_or_default());
        let passed = || pass(services, authenticated, (self.consumer, &self.delivery), Purpose::Ask, body.clone());
        if !self.delivery.plan.asks_for(&self.kind.qualified_resource()) {
            // The cluster has made this Job or claim, and the workspace only shows it.
            let key =
                Key::new(&self.kind.storage_name(), self.consumer, namespace, path.name.as_deref().unwrap_or_default());
            let is_mirror = |key: Key| home.read_local().get(&key).is_some_and(|own| own.label(MIRROR).is_some());
            // A StatefulSet's templates cannot change, so a patch of its claim is the only way to grow a volume.
            let grows =
                path.verb == Verb::Patch && path.subresource.is_none() && path.resource == "persistentvolumeclaims";
            let is_passed = grows || path.verb == Verb::Delete && !self.delivery.is_lost();
            if !is_passed || !key.is_ok_and(is_mirror) {
                return Ok(None);
            }
            let is_deleted = |own: &Response| own.status().is_success() || own.status() == StatusCode::NOT_FOUND;
            return Ok(Some(passed().await?).filter(|own| grows || !is_deleted(own)));
        }
        let may_create = path.subresource.is_none() && [Method::POST, Method::PATCH].contains(&authenticated.method);
        if may_create && self.kind.namespaced {
            let (state, key) =
                (home.read_linearizable().await?, Key::new(NAMESPACES, self.consumer, "", namespace).ok());
            if key.is_none_or(|key| state.get(&key).is_none_or(|own| own.deleting())) {
                return Err(ApiError::NotFound(Subject::new("", NAMESPACES, namespace)));
            }
        }
        Ok(Some(match passed().await? {
            response if path.verb == Verb::Watch && response.status() == StatusCode::OK => {
                until_served_otherwise(services, self.consumer, path, whole_events(response))
            }
            response => response,
        }))
    }
}
