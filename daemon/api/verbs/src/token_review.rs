//! `TokenReview`: authenticates a token on behalf of a client.

use serde_json::{Value, json};

use crate::call::Call;
use hanse_api_authn::authenticate::Holder;
use hanse_api_authn::token::Refused;
use hanse_api_authn::token::account::confirm;
use hanse_api_authn::user::User;
use hanse_api_http::status::Failure;

/// The status of a TokenReview. An unknown token gives an unauthenticated status, not an error.
pub(crate) async fn status(call: &Call<'_>, review: &Value) -> Result<Value, Failure> {
    let token = review["spec"]["token"].as_str().unwrap_or_default();
    if token.is_empty() {
        return Err(Failure::BadRequest("token is required for TokenReview in authentication".to_owned()));
    }
    let wanted = review["spec"]["audiences"].as_array().into_iter().flatten();
    let wanted: Vec<String> = wanted.filter_map(Value::as_str).map(str::to_owned).collect();
    let wanted = Some(&*wanted).filter(|wanted| !wanted.is_empty());
    Ok(match holder(call, token, wanted).await? {
        Ok((user, audiences)) if audiences.is_empty() => json!({"authenticated": true, "user": user.to_json()}),
        Ok((user, audiences)) => json!({"authenticated": true, "user": user.to_json(), "audiences": audiences}),
        Err(Refused::Unknown) => json!({"user": {}, "error": Refused::Unknown.to_string()}),
        // An aggregate error, as upstream, which tries several authenticators.
        Err(why) => json!({"user": {}, "error": format!("[{}, {why}]", Refused::Unknown)}),
    })
}

/// The user of a token, and the requested audiences for which it is valid. A service account's token is valid only in
/// its own logical cluster.
async fn holder(
    call: &Call<'_>,
    token: &str,
    wanted: Option<&[String]>,
) -> Result<Result<(User, Vec<String>), Refused>, Failure> {
    let bearer = match call.services.authenticator.holder_of(token, wanted, call.now_ms()).await {
        Ok((Holder::Account(bearer), _)) if call.cluster == Some(bearer.cluster()) => bearer,
        Ok((Holder::Account(_) | Holder::Stranger(_), _)) => return Ok(Err(Refused::Unknown)),
        Ok((Holder::Known(user), audiences)) => return Ok(Ok((User::clone(&user), audiences))),
        Err(why) => {
            let own: Vec<String> = call.services.issuer().iter().map(|issuer| issuer.audience().to_owned()).collect();
            let for_api = wanted.is_none_or(|wanted| wanted.iter().any(|audience| own.contains(audience)));
            let Some(cluster) = call.cluster.filter(|_| for_api) else { return Ok(Err(why)) };
            return Ok(call.services.workspace_user(cluster, token).await.map(|user| (user, own)).ok_or(why));
        }
    };
    let confirmed = confirm(call.home, &bearer, call.now_ms()).await?;
    Ok(confirmed.map(|()| (bearer.user(), bearer.audiences.clone())))
}
