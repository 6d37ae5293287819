//! Secrets of type `kubernetes.io/service-account-token`, whose token is valid while the Secret exists. The commit that
//! creates the Secret includes the token, so no client sees it empty.

use hanse_schema::default::account_token::{self, ACCOUNT, ACCOUNT_UID, is_account_token};
use hanse_schema::metadata;
use hanse_store::key::Key;
use serde_json::Value;

use crate::call::Call;
use hanse_api_authn::token::{Grant, Reference};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object;

/// Fills in the token if the new object is such a Secret. Call it once the object has its name and uid, to which the
/// token is bound.
///
/// Upstream accepts a Secret without an account and deletes it a moment later; this server rejects it. If the account
/// is deleted concurrently, the garbage collector finds the owner missing and deletes the Secret, as for a later
/// deletion.
///
/// # Errors
/// 403 when there is no such account, 501 when this daemon signs no tokens.
pub(crate) async fn fill(call: &Call<'_>, object: &mut Value) -> Result<(), ApiError> {
    if call.storage() != "secrets" || !is_account_token(object) {
        return Ok(());
    }
    let (Some(cluster), namespace) = (call.cluster, metadata::namespace(object)) else { return Ok(()) };
    let issuer = call.services.expect_issuer()?;
    let given = |key| metadata::annotation(object, key).unwrap_or_default();
    let (name, desired) = (given(ACCOUNT), given(ACCOUNT_UID));
    let state = call.home.read_linearizable().await?;
    let account = Key::new("serviceaccounts", cluster, namespace, name).ok().and_then(|key| state.get(&key));
    let refused = |why: String| {
        let message = format!("error looking up service account {namespace}/{name}: {why}");
        Err(ApiError::forbidden(call.subject(metadata::name(object)), message))
    };
    let Some(uid) = account.and_then(|account| account.uid()) else {
        return refused(format!("serviceaccount \"{name}\" not found"));
    };
    if !desired.is_empty() && desired != uid {
        return refused(format!("its uid is not {desired}: leave the annotation {ACCOUNT_UID} out"));
    }
    let secret = Reference { name: metadata::name(object).to_owned(), uid: metadata::uid(object).to_owned() };
    let token = issuer.sign(Grant {
        cluster,
        namespace,
        account: Reference { name: name.to_owned(), uid: uid.clone() },
        secret: Some(secret),
        audiences: vec![issuer.audience().to_owned()],
        id: stored_object::uuid(&*call.services.random),
        issued: call.now_ms() / 1_000,
        seconds: None,
    })?;
    account_token::fill(object, &uid, &token, &call.services.root_ca);
    Ok(())
}
