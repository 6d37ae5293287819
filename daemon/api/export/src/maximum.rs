//! The maximal permission policy of an export: the provider's RBAC sets an upper bound on what consumers may do with
//! its resources.

use hanse_schema::export::BOUND_CRDS;
use hanse_store::key::Key;

use super::offer::Offer;
use hanse_api_authn::user::User;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::identity::Identity;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_http::status::ApiError;

const PREFIX: &str = "apis.kcp.io:binding:";

/// Checks an action in a logical cluster on the resource of a bound CRD. Only the provider's ClusterRoleBindings count,
/// because consumers' namespaces do not exist in the provider's workspace.
pub async fn check(
    services: &Services,
    crd: &Key,
    user: &User,
    cluster: &str,
    action: &Action<'_>,
) -> Result<(), ApiError> {
    if crd.resource() != BOUND_CRDS || user.is_administrator() {
        return Ok(());
    }
    let offer = Offer::named(services, &services.federation.local().read_local(), crd.name());
    let Some(offer) = offer.filter(Offer::has_maximal_policy) else {
        return Ok(());
    };
    let who = Identity::of(user, cluster);
    let groups: Vec<String> = who.groups.iter().map(|group| format!("{PREFIX}{group}")).collect();
    let decide = |rights: &Rights<'_>| {
        let mut prefixed = who.names.iter().map(|name| User {
            name: format!("{PREFIX}{name}"),
            groups: groups.clone(),
            ..User::default()
        });
        match prefixed.any(|user| Rights::of(&user, rights.policy).grant(&Action { namespace: "", ..*action })) {
            true => Ok(()),
            false => Err(action.refused(
                &user.name,
                &format!("access denied by the maximal permission policy of the export {}", offer.name),
            )),
        }
    };
    Box::pin(services.policies.decide_nearby(&offer.origin.cluster, user, decide)).await
}
