//! Writes of Shards, which label a region, cordon it or set its limits. A write to a copy waits until the copy is current, and
//! runs on it as a dry run. The resulting change goes to the owner as a merge patch.

use bytes::Bytes;
use hanse_base::id::GroupId;
use hanse_schema::metadata;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};

use super::{Sender, merge};
use hanse_api_context::Context;
use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::{forwarded_headers, forwarded_response};
use hanse_api_http::query::Query;
use hanse_api_http::request::{ResourcePath, Verb};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response::whole;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::shard::{self, CORDON};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::response_format::ResponseFormat;

const MERGE_PATCH: &str = "application/merge-patch+json";

/// Writes a Shard, and responds once this region shows the change.
pub async fn write(call: &Call<'_>, sender: &Sender<'_>, body: &mut RequestBody) -> Result<Response, ApiError> {
    let name = call.name()?;
    let old =
        shard::get(&*call.home.read_linearizable().await?, name).filter(|_| call.cluster == Some(&shard::cluster()));
    let old = old.ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    if name == call.home.group().as_str() || call.query.get("dryRun").is_some() {
        return hanse_api_verbs::respond(call, body).await;
    }
    let form = ResponseFormat::of(call)?;
    let owner = GroupId::new(metadata::label(&old, "region").unwrap_or(name))
        .map_err(|error| ApiError::Internal(error.to_string()))?;
    let response = at_owner((call, sender, &owner), None).await?;
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let original = response.into_body().collect().await.map_err(|error| ApiError::OutOfReach(error.to_string()))?;
    // Compared with an older copy, a write that undoes the last one would seem to change nothing.
    let old = shown(call, name, &parsed(&original.to_bytes())?).await.ok_or_else(|| {
        ApiError::Unavailable(format!("the last change of the Shard {name} has not arrived here, please try again"))
    })?;
    let mut headers = call.headers.clone();
    headers.remove(ACCEPT);
    let dry_run = format!("dryRun=All&{}", sender.request.raw_query);
    let new = parsed(&whole(again(call, call.path, &dry_run, &headers, body).await?.into_body())?)?;
    let response = at_owner((call, sender, &owner), Some(changes(&old, &new))).await?;
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    form.object(StatusCode::OK, &shown(call, name, &new).await.unwrap_or(new).to_string().into())
}

/// Waits until the local copy has the settings of `desired`. `None` on timeout.
async fn shown(call: &Call<'_>, name: &str, desired: &Value) -> Option<Value> {
    let shows = |state: &_| shard::get(state, name).filter(|shown| changes(shown, desired) == json!({}));
    merge::until(call.home, shard::scope(), |state| shows(state).is_some()).await.and_then(|state| shows(&state))
}

/// Reads the owner's own Shard, or writes a merge patch to it.
async fn at_owner(
    (call, sender, owner): (&Call<'_>, &Sender<'_>, &GroupId),
    patch: Option<Value>,
) -> Result<Response, ApiError> {
    let (verb, method) = if patch.is_some() { (Verb::Patch, "PATCH") } else { (Verb::Get, "GET") };
    let body = patch.map(|patch| Bytes::from(patch.to_string())).unwrap_or_default();
    let mut headers = call.headers.clone();
    headers.remove(ACCEPT);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(MERGE_PATCH));
    if owner == call.home.group() {
        let path = ResourcePath { name: Some(owner.to_string()), verb, ..call.path.clone() };
        return again(call, &path, "", &headers, &mut RequestBody::Whole(body)).await;
    }
    let mut forwarded = sender.forwarded(call, method, "", body)?;
    forwarded.target = format!("/services/admin/apis/core.kcp.io/v1alpha1/shards/{owner}");
    forwarded.headers = forwarded_headers(&headers);
    Ok(forwarded_response(call.services.federation.forward(owner, forwarded).await?))
}

/// Runs the verb again with another path, query and headers.
async fn again(
    call: &Call<'_>,
    path: &ResourcePath,
    query: &str,
    headers: &HeaderMap,
    body: &mut RequestBody,
) -> Result<Response, ApiError> {
    let (cluster, query) = (shard::cluster(), &Query::parse(query)?);
    let context = Context { query, headers, ..call.at(&cluster, path) };
    Box::pin(hanse_api_verbs::respond(&Call { context, admission: call.admission }, body)).await
}

/// A merge patch of the settings in which two Shards differ.
fn changes(old: &Value, new: &Value) -> Value {
    let mut patch = json!({});
    if metadata::annotation(old, CORDON) != metadata::annotation(new, CORDON) {
        patch["metadata"]["annotations"][CORDON] = metadata::annotation(new, CORDON).into();
    }
    for (key, _) in shard::given_labels(old).chain(shard::given_labels(new)) {
        if metadata::label(old, key) != metadata::label(new, key) {
            patch["metadata"]["labels"][key] = metadata::label(new, key).into();
        }
    }
    for limit in ["soft", "hard"] {
        let [old, new] = [old, new].map(|shard| &shard["spec"]["resourceLimits"][limit]["workspaces"]);
        if old != new {
            patch["spec"]["resourceLimits"][limit] = (!new.is_null()).then(|| json!({"workspaces": new})).into();
        }
    }
    patch
}
