//! The federation's users and issuers: who may write them, and the end of a removed user's open requests. [`commands`]
//! has what `hanse user` and `hanse issuer` ask for.

pub(crate) mod commands;

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::state::ROOT;

use crate::route::authenticated_request::AuthenticatedRequest;
use hanse_api_authn::directory::{SOURCE, end_ms};
use hanse_api_authn::user::User;
use hanse_api_context::services::Services;
use hanse_api_http::body::Body;
use hanse_api_http::federation::ClientCredentials;
use hanse_api_http::status::ApiError;
use hanse_api_publication::removal;

/// A stream looks at the wall clock at least this often, because a timer does not follow a clock that is set.
const CLOCK_EVERY: Duration = Duration::from_secs(600);

/// Admits a write of a FederationUser or FederationIssuer. Such an object can make an administrator, so no role suffices.
/// A forwarding region could replay an administrator's certificate without its key.
///
/// # Errors
/// 403 with the rule.
pub(crate) fn authorize(authenticated: &AuthenticatedRequest<'_>, cluster: Option<&ClusterId>) -> Result<(), ApiError> {
    let why = if cluster.is_none_or(|cluster| cluster.as_str() != ROOT) {
        "users and issuers count only in the workspace root"
    } else if !authenticated.user.is_administrator() {
        "only the federation's administrators change users and issuers"
    } else if authenticated.forwarded && matches!(authenticated.credentials, ClientCredentials::Certificate(_)) {
        "a client certificate does not count for this through another region: connect to the home of root"
    } else {
        return Ok(());
    };
    Err(authenticated.refused(why))
}

/// Ends a watch or a tunnel when its user is removed or expires, or when the user's issuer is removed.
pub(crate) fn until_removed(services: &Arc<Services>, user: &Arc<User>, body: Body) -> Body {
    if user.extra(SOURCE).is_empty() || !body.is_open() {
        return body;
    }
    let (services, user) = (Arc::clone(services), Arc::clone(user));
    body.until(async move {
        let (home, end_ms) = (services.federation.local(), end_ms(&user));
        loop {
            let mut removals = home.hub().subscribe(removal::records(), home.read_local().revision());
            let left = end_ms.map(|end_ms| Duration::from_millis(end_ms.saturating_sub(services.clock.wall_ms())));
            if services.people.has_removed(&user) || left == Some(Duration::ZERO) {
                return;
            }
            match left {
                Some(left) => drop(tokio::time::timeout(left.min(CLOCK_EVERY), removals.next()).await),
                None => drop(removals.next().await),
            }
        }
    })
}
