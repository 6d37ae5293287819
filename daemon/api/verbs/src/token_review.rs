//! `TokenReview`: authenticates a token on behalf of a client.

use serde_json::{Value, json};

use crate::call::Call;
use hanse_api_authn::authenticate::Holder;
use hanse_api_authn::token::TokenError;
use hanse_api_authn::token::account::confirm;
use hanse_api_authn::user::User;
use hanse_api_http::status::ApiError;

/// The status of a TokenReview. An unknown token gives an unauthenticated status, not an error.
pub(crate) async fn status(call: &Call<'_>, review: &Value) -> Result<Value, ApiError> {
    let token = review["spec"]["token"].as_str().unwrap_or_default();
    if token.is_empty() {
        return Err(ApiError::BadRequest("token is required for TokenReview in authentication".to_owned()));
    }
    let desired = review["spec"]["audiences"].as_array().into_iter().flatten();
    let desired: Vec<String> = desired.filter_map(Value::as_str).map(str::to_owned).collect();
    let desired = Some(&*desired).filter(|desired| !desired.is_empty());
    Ok(match holder(call, token, desired).await? {
        Ok((user, audiences)) if audiences.is_empty() => json!({"authenticated": true, "user": user.to_json()}),
        Ok((user, audiences)) => json!({"authenticated": true, "user": user.to_json(), "audiences": audiences}),
        Err(TokenError::Unknown) => json!({"user": {}, "error": TokenError::Unknown.to_string()}),
        // An aggregate error, as upstream, which tries several authenticators.
        Err(why) => json!({"user": {}, "error": format!("[{}, {why}]", TokenError::Unknown)}),
    })
}

/// The user of a token, and the requested audiences for which it is valid. A service account's token is valid only in
/// its own logical cluster.
async fn holder(
    call: &Call<'_>,
    token: &str,
    desired: Option<&[String]>,
) -> Result<Result<(User, Vec<String>), TokenError>, ApiError> {
    let bearer = match call.services.authenticator.holder_of(token, desired, call.now_ms()).await {
        Ok((Holder::Account(bearer), _)) if call.cluster == Some(bearer.cluster()) => bearer,
        Ok((Holder::Account(_) | Holder::Stranger(..), _)) => return Ok(Err(TokenError::Unknown)),
        Ok((Holder::Known(user), audiences)) => return Ok(Ok((User::clone(&user), audiences))),
        Err(why) => {
            let own: Vec<String> = call.services.issuer().iter().map(|issuer| issuer.audience().to_owned()).collect();
            let for_api = desired.is_none_or(|desired| desired.iter().any(|audience| own.contains(audience)));
            let Some(cluster) = call.cluster.filter(|_| for_api) else { return Ok(Err(why)) };
            return Ok(call.services.workspace_user(cluster, token).await.map(|user| (user, own)).ok_or(why));
        }
    };
    let confirmed = confirm(call.home, &bearer, call.now_ms()).await?;
    Ok(confirmed.map(|()| (bearer.user(), bearer.audiences.clone())))
}
