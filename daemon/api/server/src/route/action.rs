//! Passes an action, such as the start of a virtual machine, to the cluster to which its object was delivered.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_store::key::Key;
use hanse_tunnel::headers::stays_below;
use http::header::{LOCATION, SET_COOKIE};

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::inactive;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_export::delivery::Delivery;
use hanse_api_export::maximum;
use hanse_api_http::body::Response;
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::binding::crd_key;
use hanse_api_mount::relay;
use hanse_api_mount::tunnel::SendError;

/// The bound resource that an action is for.
pub(super) struct ActionTarget {
    delivery: Delivery,
    /// `<plural>.<group>`.
    resource: String,
    storage: String,
    crd: Key,
}

impl ActionTarget {
    /// `None` unless a binding of the logical cluster passes the request's API group through.
    pub(super) fn of(services: &Services, cluster: &ClusterId, request: &Request) -> Option<Self> {
        let RequestKind::Resource(path) = &request.kind else { return None };
        if !path.may_be_action() || !request.service().is_empty() {
            return None;
        }
        let state = services.federation.local().read_local();
        let bindings = services.crds.bindings(&state, cluster);
        bindings.iter().filter(|binding| binding.cluster.is_some()).find_map(|binding| {
            let delivery =
                Delivery::of(services, &state, binding).filter(|own| own.plan.actions.contains(&path.group))?;
            let resource = delivery.plan.resource_named(&path.resource)?.to_owned();
            let storage = binding.storage(&resource)?.to_owned();
            Some(Self { crd: crd_key(&storage, &binding.export)?, delivery, resource, storage })
        })
    }

    /// The update of the action's object. A user who may do that needs no rule for the action itself.
    pub(super) fn as_update<'a>(&'a self, action: &Action<'a>) -> Action<'a> {
        let group = self.resource.split_once('.').map_or("", |(_, group)| group);
        Action { verb: "update", group, subresource: "", ..*action }
    }

    pub(super) async fn respond(
        &self,
        services: &Arc<Services>,
        authenticated: AuthenticatedRequest<'_>,
        consumer: &ClusterId,
    ) -> Result<Response, ApiError> {
        let AuthenticatedRequest { method, request, headers, body, user, .. } = authenticated;
        let (home, action) = (services.federation.local(), Action::of(&request));
        let update = self.as_update(&action);
        maximum::check(services, &self.crd, &user, consumer.as_str(), &update).await?;
        let key = Key::new(&self.storage, consumer, action.namespace, action.name).ok();
        let state = home.read_linearizable().await?;
        if key.is_none_or(|key| state.get(&key).is_none()) {
            return Err(ApiError::NotFound(Subject::new(update.group, update.resource, action.name)));
        }
        let mark = if request.raw_query.is_empty() { "" } else { "?" };
        let sent = http::Request::builder().method(method).uri(format!("{}{mark}{}", request.rest, request.raw_query));
        let sent = sent.body(body.read().await?).ok().filter(|_| stays_below(&request.rest));
        let mut sent = sent.ok_or_else(|| ApiError::BadRequest("the URL is too long, or holds `..`".to_owned()))?;
        *sent.headers_mut() = http::HeaderMap::clone(&headers);
        let permit = services.concurrency.take(consumer, &user.name)?;
        let (cluster, mount) = self.delivery.destination().map_err(ApiError::OutOfReach)?;
        let errand = self.delivery.errand(consumer, Purpose::Action);
        let mut response = match relay::send(&services.tunnels, &*services.federation, &mount, &errand, sent).await {
            Ok(response) => response,
            Err(SendError::NotSent) => return Err(ApiError::OutOfReach(format!("cluster {cluster} is out of reach"))),
            Err(SendError::NoResponse) => {
                let why = "the action may have happened or may still happen; read before trying again";
                return Err(ApiError::Timeout(format!("the way to cluster {cluster} broke: {why}")));
            }
        };
        // A client would follow a redirect with its credentials for Hanse.
        [LOCATION, SET_COOKIE].iter().for_each(|name| drop(response.headers_mut().remove(name)));
        let mut closing = services.closing.subscribe();
        let closed = async move { drop(closing.wait_for(|closing| *closing).await) };
        let offline = inactive::ended(Arc::clone(home), consumer.clone(), inactive::is_emptied);
        Ok(response.map(|body| body.until(closed).until(offline).holding(permit)))
    }
}
