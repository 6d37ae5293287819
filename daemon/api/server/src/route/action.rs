//! Passes an action, such as the start of a virtual machine, to the cluster to which its object was delivered.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_store::key::Key;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::passing::pass;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_export::delivery::Delivery;
use hanse_api_export::maximum;
use hanse_api_http::body::Response;
use hanse_api_http::request::{Request, RequestKind};
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::binding::crd_key;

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
        let body = authenticated.body.read().await?;
        let (home, action) = (services.federation.local(), Action::of(&authenticated.request));
        let update = self.as_update(&action);
        maximum::check(services, &self.crd, &authenticated.user, consumer.as_str(), &update).await?;
        let key = Key::new(&self.storage, consumer, action.namespace, action.name).ok();
        let state = home.read_linearizable().await?;
        if key.is_none_or(|key| state.get(&key).is_none()) {
            return Err(ApiError::NotFound(Subject::new(update.group, update.resource, action.name)));
        }
        pass(services, &authenticated, (consumer, &self.delivery), Purpose::Action, body).await
    }
}
