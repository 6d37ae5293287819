//! Checks that a token's service account and its bound Secret still exist.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hanse_base::id::ClusterId;
use hanse_schema::default::account_token::INVALID_SINCE;
use hanse_schema::time::{Moment, Precision};
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use serde::Deserialize;

use super::{Bearer, Claims, Compact, LEEWAY_MS, Private, TokenError};
use hanse_api_http::status::ApiError;

/// Checks that the account and the bound Secret exist. A positive result from the local replica is trusted, as upstream
/// trusts its caches. A negative one is checked again on a linearizable read.
///
/// # Errors
/// 503: the linearizable read failed.
pub async fn confirm(home: &Arc<dyn Home>, bearer: &Bearer, now_ms: u64) -> Result<Result<(), TokenError>, ApiError> {
    if check(&home.read_local(), bearer, now_ms).is_ok() {
        return Ok(Ok(()));
    }
    Ok(check(&*home.read_linearizable().await?, bearer, now_ms))
}

fn check(state: &State, bearer: &Bearer, now_ms: u64) -> Result<(), TokenError> {
    let Private { namespace, account, secret, .. } = &bearer.claims.private;
    let find = |resource: &str, name: &str| find(state, resource, bearer.cluster(), namespace, name);
    let Some(object) = find("serviceaccounts", &account.name) else {
        return Err(TokenError::Missing(account.name.clone()));
    };
    let uid = object.uid().unwrap_or_default();
    if uid != account.uid {
        return Err(TokenError::Replaced(uid, account.uid.clone()));
    }
    if is_gone(object, now_ms) {
        return Err(TokenError::Deleted(format!("{namespace}/{}", account.name)));
    }
    let Some(secret) = secret else { return Ok(()) };
    let Some(object) = find("secrets", &secret.name) else { return Err(TokenError::Invalidated) };
    let uid = object.uid().unwrap_or_default();
    if uid != secret.uid {
        return Err(TokenError::SecretReplaced(uid, secret.uid.clone()));
    }
    if is_gone(object, now_ms) {
        return Err(TokenError::Invalidated);
    }
    let is_kept_there = bearer.claims.expires.is_none();
    if is_kept_there && object.label(INVALID_SINCE).is_some_and(|since| !since.is_empty()) {
        return Err(TokenError::Ended(format!("the token's Secret has the label {INVALID_SINCE}")));
    }
    if is_kept_there && !holds(object, &bearer.claims.id) { Err(TokenError::Overwritten) } else { Ok(()) }
}

/// Whether a Secret still holds the token with this id, which was issued for it. Overwriting the token revokes it.
fn holds(secret: &Object, id: &str) -> bool {
    #[derive(Deserialize)]
    struct Secret {
        data: Data,
    }
    #[derive(Deserialize)]
    struct Data {
        token: String,
    }
    let secret = serde_json::from_slice::<Secret>(&secret.bytes()).ok();
    let token = secret.and_then(|secret| STANDARD.decode(secret.data.token).ok());
    let token = token.and_then(|token| String::from_utf8(token).ok()).unwrap_or_default();
    let payload = Compact::new(&token).and_then(|token| token.payload());
    payload.is_some_and(|payload| serde_json::from_slice::<Claims>(&payload).is_ok_and(|claims| claims.id == id))
}

fn find<'s>(
    state: &'s State,
    resource: &str,
    cluster: &ClusterId,
    namespace: &str,
    name: &str,
) -> Option<&'s Arc<Object>> {
    state.get(&Key::new(resource, cluster, namespace, name).ok()?)
}

/// Whether the object's deletion started longer ago than the tolerated clock skew. Finalizers can keep a deleted object
/// for a long time.
fn is_gone(object: &Object, now_ms: u64) -> bool {
    #[derive(Deserialize)]
    struct Dated {
        metadata: Dates,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Dates {
        deletion_timestamp: String,
    }
    if !object.deleting() {
        return false;
    }
    let since = serde_json::from_slice::<Dated>(&object.bytes())
        .ok()
        .and_then(|dated| Moment::parse(&dated.metadata.deletion_timestamp, Precision::Seconds).ok())
        .and_then(|moment| u64::try_from(moment.unix_ms()).ok());
    since.is_none_or(|since| since < now_ms.saturating_sub(LEEWAY_MS))
}
