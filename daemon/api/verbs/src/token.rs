//! POST `…/serviceaccounts/<name>/token`: issues a token for the account, as a TokenRequest. The token is not stored.
//! As upstream, a dry run gets a token too, because there is no write to skip.

use std::sync::Arc;

use bytes::Bytes;
use hanse_schema::cause::Cause;
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::TOKEN_REQUEST;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::types::authentication;
use hanse_schema::{default, metadata};
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use http::StatusCode;
use serde_json::Value;

use crate::body::{agree_on_namespace, sent};
use crate::call::Call;
use crate::response_format::ResponseFormat;
use crate::write::check_unstored;
use hanse_api_admission::Operation;
use hanse_api_authn::token::{Grant, Issuer, Reference};
use hanse_api_http::body::Response;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::stored_object;
use hanse_api_revocation::journal;

/// Signs the token that the body asks for.
pub(crate) async fn create(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of_own_type(call)?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let (mut request, mut warnings) = sent(call, &TOKEN_REQUEST, &body, options.field_validation)?;
    default::defaults(&TOKEN_REQUEST, &mut request);
    agree_on_namespace(call, &mut request)?;
    let uid = metadata::uid(&request).to_owned();
    let mut new = Operation::create(request, options.dry_run);
    let issuer = call.services.expect_issuer()?;
    let state = call.home.read_linearizable().await?;
    let validate = |request: &mut Value| {
        set(request, "uid", &uid);
        let account = account(call, &state, request)?;
        complete(call, issuer, &account, request);
        let mut causes = Vec::new();
        (TOKEN_REQUEST.rules.validate)(request, &mut causes);
        if causes.is_empty() { Ok(account) } else { Err(invalid("", causes)) }
    };
    let (account, told) = check_unstored(call, &mut new, validate).await?;
    warnings.extend(told);
    let mut request = new.object;
    let secret = bound(call, &state, &request["spec"]["boundObjectRef"])?;
    if let Some((key, _)) = &secret {
        let noted = Box::pin(journal::note_bound_token(call.services, Arc::clone(&state), key)).await;
        noted.map_err(|error| ApiError::Unavailable(error.to_string()))?;
    }
    grant(call, &state, issuer, account, secret.map(|(_, secret)| secret), &mut request)?;
    let request = redecode(&TOKEN_REQUEST, &request, FieldValidation::Ignore)?.value;
    let (version, kind) = (TOKEN_REQUEST.api_version(), &*TOKEN_REQUEST.kind);
    let written = (&authentication::TOKEN_REQUEST, (&*version, kind));
    let mut response = form.typed(StatusCode::CREATED, written, Bytes::from(request.to_string()))?;
    response::warn(&mut response, &warnings);
    Ok(response)
}

/// The service account that the path names. The request's name and uid, if set, must match it.
fn account(call: &Call<'_>, state: &State, request: &Value) -> Result<Reference, ApiError> {
    let name = call.name()?;
    let own = metadata::name(request);
    if !own.is_empty() && own != name {
        let rule = "must match the service account name if specified";
        return Err(invalid(name, vec![Cause::invalid("metadata.name", own, rule)]));
    }
    let object = state.get(&call.key(name)?).ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    let account = reference(name, object);
    let desired = metadata::uid(request);
    if !desired.is_empty() && desired != account.uid {
        let why = format!(
            "the UID in the token request ({desired}) does not match the UID of the service account ({})",
            account.uid
        );
        let subject = Subject::new(&TOKEN_REQUEST.group, &TOKEN_REQUEST.kind, name);
        return Err(ApiError::Conflict(subject, why));
    }
    Ok(account)
}

fn invalid(name: &str, causes: Vec<Cause>) -> ApiError {
    ApiError::invalid(&TOKEN_REQUEST.group, &TOKEN_REQUEST.kind, name, causes)
}

fn reference(name: &str, object: &Arc<Object>) -> Reference {
    Reference { name: name.to_owned(), uid: object.uid().unwrap_or_default() }
}

/// Fills in the request's metadata from the account, and the default audience.
fn complete(call: &Call<'_>, issuer: &Issuer, account: &Reference, request: &mut Value) {
    set(request, "name", &account.name);
    set(request, "uid", &account.uid);
    set(request, "creationTimestamp", &call.now_text());
    let audiences = &mut request["spec"]["audiences"];
    if audiences.as_array().is_none_or(Vec::is_empty) {
        *audiences = Value::from(vec![issuer.audience()]);
    }
}

fn set(request: &mut Value, field: &str, text: &str) {
    if let Some(metadata) = metadata::of_mut(request).filter(|_| !text.is_empty()) {
        metadata::set_field(metadata, field, Value::from(text));
    }
}

/// The Secret that the token is bound to. Upstream also binds tokens to Pods and Nodes, which this server does not
/// have.
fn bound(call: &Call<'_>, state: &State, desired: &Value) -> Result<Option<(Key, Reference)>, ApiError> {
    if desired.is_null() {
        return Ok(None);
    }
    let text = |field: &str| desired[field].as_str().unwrap_or_default();
    let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
    let (kind, name, uid) = (text("kind"), text("name"), text("uid"));
    if (group, kind) != ("", "Secret") {
        return Err(ApiError::BadRequest(format!(
            "cannot bind token to object of type {group}/{version}, Kind={kind}"
        )));
    }
    let missing = || ApiError::NotFound(Subject::new("", "secrets", name));
    let (cluster, namespace) = call.cluster.zip(call.path.namespace.as_deref()).ok_or_else(missing)?;
    let key = Key::new("secrets", cluster, namespace, name).ok().ok_or_else(missing)?;
    let secret = reference(name, state.get(&key).ok_or_else(missing)?);
    if !uid.is_empty() && uid != secret.uid {
        let why = format!(
            "the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and then recreated"
        );
        return Err(ApiError::Conflict(Subject::new(group, kind, name), why));
    }
    Ok(Some((key, secret)))
}

/// Signs the token, and puts it and its expiry into the request's status.
fn grant(
    call: &Call<'_>,
    state: &State,
    issuer: &Issuer,
    account: Reference,
    secret: Option<Reference>,
    request: &mut Value,
) -> Result<(), ApiError> {
    let missing = || ApiError::NotFound(call.subject(&account.name));
    let (cluster, namespace) = call.cluster.zip(call.path.namespace.as_deref()).ok_or_else(missing)?;
    let now_ms = call.now_ms();
    let seconds = request["spec"]["expirationSeconds"].as_u64().unwrap_or_default();
    let audiences = request["spec"]["audiences"].as_array().into_iter().flatten();
    let grant = Grant {
        cluster,
        namespace,
        account,
        secret,
        audiences: audiences.filter_map(Value::as_str).map(str::to_owned).collect(),
        id: stored_object::uuid(&*call.services.random),
        issued: now_ms / 1_000,
        seconds: Some(seconds),
    };
    let token = issuer.sign_as(call.services.own_issuer(state, cluster), grant)?;
    let end = Moment::from_unix_ms(now_ms.saturating_add(seconds.saturating_mul(1_000))).format(Precision::Seconds);
    request["status"] = serde_json::json!({"token": token, "expirationTimestamp": end});
    Ok(())
}
