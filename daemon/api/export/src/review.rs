//! Access reviews by a provider: checks its permissions in one consumer.

use hanse_schema::export::{GROUP, resource_of};
use hanse_schema::value::text;
use serde_json::Value;

use super::offer::Offer;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::rule::Action;
use hanse_api_context::Context;
use hanse_api_http::status::{ApiError, qualified};
use hanse_api_kinds::binding::{Binding, Claim};

/// Whether the export grants the user the `resourceAttributes` of a review. Claim selectors are ignored.
///
/// # Errors
/// The export no longer exists, or the RBAC of its workspace is unavailable.
pub async fn allows(context: &Context<'_>, export: &str, asked: &Value) -> Result<bool, ApiError> {
    let (services, state) = (context.services, context.home.read_linearizable().await?);
    let (offer, cluster) = Offer::named(services, &state, export).zip(context.cluster).ok_or(ApiError::NoSuchPath)?;
    let (verb, resource) = (text(&asked["verb"]), resource_of(asked));
    let name = qualified(resource.0, resource.1);
    let claimed = offer.claim_on(resource).and_then(|claim| claim.storage());
    let is_accepted = |claim: &Claim| claimed.as_ref() == Some(&claim.storage) && claim.allows(verb);
    let opens = |binding: &Binding| binding.storage(&name).is_some() || binding.claims.iter().any(is_accepted);
    let is_open = resource == (GROUP, "apibindings") && matches!(verb, "get" | "list" | "watch")
        || services.crds.bindings(&state, cluster).of_export(export).any(opens);
    if !is_open || !matches!(text(&asked["subresource"]), "" | "status" | "scale") {
        return Ok(false);
    }
    let content = Action { subresource: "content", ..Action::new(verb, GROUP, "apiexports", &offer.name) };
    let granted = |rights: &Rights<'_>| Ok(rights.grant(&content));
    services.policies.decide_nearby(&offer.origin.cluster, context.user, granted).await
}
