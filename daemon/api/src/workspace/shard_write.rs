//! Cordons a region or sets its limits. A write to a copy is tried on the copy, and what it would change goes to the owner as a patch.

use bytes::Bytes;
use hanse_base::id::GroupId;
use hanse_schema::metadata;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, StatusCode};
use serde_json::{Value, json};

use super::{Sender, merge};
use crate::context::Context;
use crate::federation::envelope::carried_answer;
use crate::http::answer::whole;
use crate::http::body::Answer;
use crate::http::query::Query;
use crate::http::request::{ResourcePath, Verb};
use crate::http::request_body::RequestBody;
use crate::http::status::Failure;
use crate::kinds::shard::{self, CORDON};
use crate::kinds::stored_object::parsed;
use crate::verbs;
use crate::verbs::call::Call;
use crate::verbs::form::Form;

const MERGE_PATCH: &str = "application/merge-patch+json";

/// Writes a Shard, and answers when this region shows the change.
pub(crate) async fn write(call: &Call<'_>, sender: &Sender<'_>, body: &mut RequestBody) -> Result<Answer, Failure> {
    let name = call.name()?;
    let old = shard::get(&*call.home.read().await?, name).filter(|_| call.cluster == Some(&shard::cluster()));
    let old = old.ok_or_else(|| Failure::NotFound(call.subject(name)))?;
    if name == call.home.group().as_str() || call.query.get("dryRun").is_some() {
        return verbs::answer(call, body).await;
    }
    let form = Form::of(call)?;
    let mut headers = call.headers.clone();
    headers.remove(ACCEPT);
    let dry_run = format!("dryRun=All&{}", sender.request.raw_query);
    let new = parsed(&whole(again(call, (call.path, &dry_run, &headers), body).await?.into_body())?)?;
    let patch = Bytes::from(changes(&old, &new).to_string());
    let owner = GroupId::new(metadata::label(&old, "region").unwrap_or(name))
        .map_err(|error| Failure::Internal(error.to_string()))?;
    if owner == *call.home.group() {
        let path = ResourcePath { name: Some(owner.to_string()), verb: Verb::Patch, ..call.path.clone() };
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(MERGE_PATCH));
        again(call, (&path, "", &headers), &mut RequestBody::Whole(patch)).await?;
    } else {
        let mut carried = sender.carried(call, "PATCH", "", patch)?;
        carried.target = format!("/services/admin/apis/core.kcp.io/v1alpha1/shards/{owner}");
        carried.headers.retain(|(name, _)| name != CONTENT_TYPE.as_str());
        carried.headers.push((CONTENT_TYPE.as_str().to_owned(), MERGE_PATCH.to_owned()));
        let answer = call.services.federation.carry(&owner, carried).await?;
        if answer.status != StatusCode::OK.as_u16() {
            return Ok(carried_answer(answer));
        }
    }
    let shows = |state: &_| shard::get(state, name).filter(|shown| changes(shown, &new) == json!({}));
    let shown =
        merge::until(call.home, shard::scope(), |state| shows(state).is_some()).await.and_then(|state| shows(&state));
    form.object(StatusCode::OK, &shown.unwrap_or(new).to_string().into())
}

/// The verb with another path, query and headers.
async fn again(
    call: &Call<'_>,
    (path, query, headers): (&ResourcePath, &str, &HeaderMap),
    body: &mut RequestBody,
) -> Result<Answer, Failure> {
    let (cluster, query) = (shard::cluster(), &Query::parse(query)?);
    let context = Context { query, headers, ..call.at(&cluster, path) };
    Box::pin(verbs::answer(&Call { context, admission: call.admission }, body)).await
}

/// A merge patch of the settings in which two Shards differ.
fn changes(old: &Value, new: &Value) -> Value {
    let mut patch = json!({});
    if metadata::annotation(old, CORDON) != metadata::annotation(new, CORDON) {
        patch["metadata"]["annotations"][CORDON] = metadata::annotation(new, CORDON).into();
    }
    for limit in ["soft", "hard"] {
        let [old, new] = [old, new].map(|shard| &shard["spec"]["resourceLimits"][limit]["workspaces"]);
        if old != new {
            patch["spec"]["resourceLimits"][limit] = (!new.is_null()).then(|| json!({"workspaces": new})).into();
        }
    }
    patch
}
