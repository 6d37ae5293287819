//! Resolves a token with a valid signature to a user: determines the request's logical cluster, and checks that the
//! service account still exists.

use std::sync::Arc;

use bytes::Bytes;
use hanse_store::key::Key;

use crate::route::authorization::is_for_home;
use crate::route::{agent, inactive};
use hanse_api_authn::token::account::confirm;
use hanse_api_authn::token::{Bearer, TokenError};
use hanse_api_authn::user::User;
use hanse_api_authz::rule::Action;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::{ClusterLocation, locate, look};
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose, Secret};
use hanse_api_http::request::{ClusterText, Request, RequestKind, Target};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::MARKED_INACTIVE;
use hanse_api_publication::copy::Origin;
use hanse_api_publication::excerpt::SERVICE_ACCOUNTS;

/// The user of a request with a token. As in kcp, a request at the host addresses the token's own logical cluster.
///
/// # Errors
/// 401 if the account or the token's bound object is gone; 403 while its workspace is inactive; 503 if this cannot be
/// determined.
pub(crate) async fn user(
    services: &Services,
    bearer: &Bearer,
    request: &mut Request,
    credentials: &ClientCredentials,
) -> Result<Arc<User>, ApiError> {
    let own = ClusterText::new(bearer.cluster().as_str())?;
    match (&request.target, &request.kind) {
        // These pages are the same for every user.
        (_, RequestKind::Health(..) | RequestKind::Version) => return Ok(Arc::new(bearer.user())),
        (_, RequestKind::Metrics) => {}
        (Target::Host, _) => request.target = Target::Cluster(own.clone()),
        _ => {}
    }
    let home = services.federation.local();
    let origin = locate(&**home, &own).await?.ok_or(ApiError::Unauthorized)?;
    if inactive::is_offline(&home.read_local(), &origin.cluster) {
        return Err(Action::of(request).refused(&bearer.user().name, MARKED_INACTIVE));
    }
    if origin.group == *home.group() {
        confirm(home, bearer, services.clock.wall_ms()).await?.or_else(refused)?;
    } else if is_published(services, bearer, request, &origin) {
        // Only a rejection by the home overrides a lagging copy.
        if services.policies.must_ask_about(&home.read_local(), &origin.group, &origin.cluster)
            && let Err(ApiError::Unauthorized) = Box::pin(vouched(services, &origin, credentials)).await
        {
            return Err(ApiError::Unauthorized);
        }
    } else if !is_forwarded_there(services, request, &origin).await? {
        Box::pin(vouched(services, &origin, credentials)).await?;
    }
    Ok(Arc::new(bearer.user()))
}

/// Authenticates a token that only the request's workspace can verify.
///
/// # Errors
/// 401: the workspace does not exist, or does not accept the token.
pub(crate) async fn of_workspace(
    services: &Services,
    token: &Secret,
    request: &Request,
) -> Result<Arc<User>, ApiError> {
    let Target::Cluster(text) = &request.target else { return Err(ApiError::Unauthorized) };
    let state = services.federation.local().read_local();
    let located = look(&state, text).ok_or(ApiError::Unauthorized)?;
    if let RequestKind::Agent(..) = request.kind {
        let invited =
            agent::proved(services, &state, &located.cluster, request, &ClientCredentials::Token(token.clone()))?;
        return Ok(Arc::new(agent::user(&invited)));
    }
    // The parent decides about a move, so its own issuers count.
    if matches!(request.kind, RequestKind::Move(_))
        && let Some(parent) = state.workspace_key(&located.cluster).map(Key::cluster)
        && let Some(user) = services.workspace_user(&parent, token.expose()).await
    {
        return Ok(Arc::new(user));
    }
    services.workspace_user(&located.cluster, token.expose()).await.map(Arc::new).ok_or(ApiError::Unauthorized)
}

/// Tells the sender of a rejected token what the sender can act on.
pub(crate) fn explained(refusal: ApiError, why: &TokenError, warnings: &RefusalWarnings) -> ApiError {
    match (&refusal, why) {
        (ApiError::Unauthorized, TokenError::Unverifiable(_)) => return ApiError::OutOfReach(why.to_string()),
        (_, TokenError::Ended(what)) => warnings.add(&[format!("{what}: ask your administrator for a new one")]),
        _ => {}
    }
    refusal
}

/// Whether a provider's service account is in a usable copy of its region's publications. Its controllers then do not
/// depend on that region, neither at the export's URL nor when they look that URL up.
fn is_published(services: &Services, bearer: &Bearer, request: &Request, origin: &ClusterLocation) -> bool {
    let is_of_provider =
        request.export.is_some() || matches!(request.kind, RequestKind::MyExports | RequestKind::MyConsumers);
    let Some((name, uid)) = bearer.unbound_account().filter(|_| is_of_provider) else { return false };
    let state = services.federation.local().read_local();
    let account =
        Origin::of(&state, &origin.cluster).key(SERVICE_ACCOUNTS, &name).and_then(|key| state.get(&key)?.uid());
    account.as_deref() == Some(uid) && services.policies.expect_usable(&state, &origin.group, &origin.cluster).is_ok()
}

/// Logs the reason and returns 401 without it.
fn refused(why: TokenError) -> Result<(), ApiError> {
    tracing::debug!(%why, "a token is refused");
    Err(ApiError::Unauthorized)
}

/// Whether the request will be forwarded to the token's own logical cluster, whose home then checks the account. If so,
/// readdresses the request by id, so that a rename cannot redirect it.
async fn is_forwarded_there(
    services: &Services,
    request: &mut Request,
    origin: &ClusterLocation,
) -> Result<bool, ApiError> {
    let Target::Cluster(text) = &request.target else { return Ok(false) };
    if !is_for_home(request) || locate(&**services.federation.local(), text).await?.as_ref() != Some(origin) {
        return Ok(false);
    }
    request.target = Target::Cluster(ClusterText::new(origin.cluster.as_str())?);
    Ok(true)
}

/// Asks the home of the logical cluster to check the account, with a SelfSubjectReview. The review succeeds only if the
/// account exists.
async fn vouched(
    services: &Services,
    located: &ClusterLocation,
    credentials: &ClientCredentials,
) -> Result<(), ApiError> {
    let question = ForwardedRequest {
        method: "POST".to_owned(),
        target: format!("/clusters/{}/apis/authentication.k8s.io/v1/selfsubjectreviews", located.cluster),
        headers: vec![("content-type".to_owned(), "application/json".to_owned())],
        body: Bytes::from_static(br#"{"kind":"SelfSubjectReview","apiVersion":"authentication.k8s.io/v1"}"#),
        credentials: credentials.clone(),
        purpose: Purpose::Plain,
    };
    let response = services.federation.forward(&located.group, question).await;
    // A review changes nothing, so it does not matter whether it arrived.
    let response =
        response.map_err(|error| ApiError::OutOfReach(format!("nobody can tell whose token it is: {error}")))?;
    match response.status {
        201 => Ok(()),
        401 => Err(ApiError::Unauthorized),
        _ => Err(ApiError::Unavailable(format!("the logical cluster {} cannot tell who asks", located.cluster))),
    }
}
