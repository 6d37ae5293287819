//! `…/scale`: the number of replicas of a custom resource as an `autoscaling/v1` Scale, which autoscalers and `kubectl scale` read
//! and write without knowing the kind.

use bytes::Bytes;
use hanse_schema::cause::Cause;
use hanse_schema::kind::Scale;
use hanse_schema::kinds::SCALE;
use hanse_schema::metadata;
use hanse_schema::patch::{PatchType, apply, decode_result, parse_body};
use hanse_schema::types::autoscaling;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde_json::Value;

use crate::body::agree_on_name;
use crate::body::sent;
use crate::call::Call;
use crate::change::change;
use crate::get;
use crate::managed_fields::set_entries;
use crate::patch::misfit;
use crate::response_format::ResponseFormat;
use crate::server_side_apply::ApplyPatch;
use crate::write::Desired;
use hanse_api_http::body::Response;
use hanse_api_http::negotiate;
use hanse_api_http::query::{RequestedRevision, WriteOptions};
use hanse_api_http::request::Verb;
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::scale::{desired, dotted, of, set};
use hanse_api_kinds::stored_object::parsed;

/// Serves a request for the `scale` subresource.
pub(crate) async fn respond(call: &Call<'_>, body: &mut RequestBody) -> Result<Response, ApiError> {
    let scale = call.kind.scale.as_ref().ok_or(ApiError::NoSuchPath)?;
    match call.path.verb {
        Verb::Get => read(call, scale).await,
        Verb::Update => update(call, scale, body.read().await?).await,
        Verb::Patch => patch(call, scale, body.read().await?).await,
        _ => Err(ApiError::MethodNotServed),
    }
}

async fn read(call: &Call<'_>, scale: &Scale) -> Result<Response, ApiError> {
    let form = ResponseFormat::of_own_type(call)?;
    let name = call.name()?;
    let key = call.key(name)?;
    let state = get::state(call, RequestedRevision::parse(call.query.text("resourceVersion"))?).await?;
    let object = state.get(&key).ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    call.expect_visible(&key, object)?;
    shown(&form, scale, &call.view.value(object).await?)
}

async fn update(call: &Call<'_>, scale: &Scale, body: Bytes) -> Result<Response, ApiError> {
    let options = WriteOptions::parse(call.query, "UpdateOptions")?;
    let (object, warnings) = sent(call, &SCALE, &body, options.field_validation)?;
    write(call, scale, &options, |_| Ok(Desired { object: object.clone(), warnings: warnings.clone(), managed: false }))
        .await
}

async fn patch(call: &Call<'_>, scale: &Scale, body: Bytes) -> Result<Response, ApiError> {
    let allowed = [negotiate::PatchType::Json, negotiate::PatchType::Merge, negotiate::PatchType::Apply];
    let patch_type = negotiate::patch(call.header(CONTENT_TYPE), &allowed)?;
    if patch_type == negotiate::PatchType::Apply {
        let options = WriteOptions::parse_apply(call.query)?;
        let applied = ApplyPatch::read(call, &body, &options)?;
        return write(call, scale, &options, |old| applied.onto_scale(call, (old, to_change(scale, old)?), &options))
            .await;
    }
    let media_type = patch_type.media_type();
    let options = WriteOptions::parse(call.query, "PatchOptions")?;
    let Some(patch_type) = PatchType::from_content_type(media_type) else {
        return Err(ApiError::UnsupportedMediaType(format!("{media_type} is not served")));
    };
    let patch = parse_body(patch_type, &body, options.field_validation)?;
    write(call, scale, &options, |old| {
        let patched = apply(&SCALE, &to_change(scale, old)?, &patch)?;
        let decoded = decode_result(&SCALE, &patched, &patch).map_err(|error| misfit(&patched, &error))?;
        Ok(Desired { object: decoded.value, warnings: decoded.warnings, managed: false })
    })
    .await
}

/// Sets the object's desired replica count to that of the Scale that `scaled` computes from it.
async fn write(
    call: &Call<'_>,
    scale: &Scale,
    options: &WriteOptions,
    mut scaled: impl FnMut(&Value) -> Result<Desired, ApiError> + Send,
) -> Result<Response, ApiError> {
    let form = ResponseFormat::of_own_type(call)?;
    let name = call.name()?;
    let compute = |old: &Value| {
        let Desired { object: sent, warnings, managed } = scaled(old)?;
        if sent["spec"]["replicas"] == ABSENT {
            let field = dotted(&scale.spec_replicas);
            return Err(ApiError::BadRequest(format!("the spec replicas field {field:?} cannot be empty")));
        }
        agree_on_name(&sent, name)?;
        let replicas = &sent["spec"]["replicas"];
        if replicas.as_i64().is_some_and(|number| number < 0) {
            let field = dotted(&scale.spec_replicas);
            let cause = Cause::invalid_value(&field, Some(replicas), "should be a non-negative integer");
            return Err(ApiError::invalid(&call.kind.group, &call.kind.kind, name, vec![cause]));
        }
        let mut object = old.clone();
        set(&mut object, &scale.spec_replicas, sent["spec"]["replicas"].clone())?;
        if managed {
            set_entries(&mut object, sent["metadata"].get("managedFields").cloned());
        }
        if let Some(metadata) = metadata::of_mut(&mut object) {
            // Pass on the client's preconditions, if any.
            for field in ["resourceVersion", "uid"] {
                if let Some(text) = sent["metadata"][field].as_str().filter(|text| !text.is_empty()) {
                    metadata.insert(field.to_owned(), Value::from(text));
                }
            }
        }
        Ok(Desired { object, warnings, managed })
    };
    let changed = change(call, name, options, compute).await?;
    let changed = changed.ok_or_else(|| ApiError::NotFound(call.subject(name)))?;
    let mut response = shown(&form, scale, &parsed(&changed.bytes)?)?;
    response::warn(&mut response, &changed.warnings);
    Ok(response)
}

fn shown(form: &ResponseFormat, scale: &Scale, object: &Value) -> Result<Response, ApiError> {
    if desired(scale, object)?.is_none() {
        let field = dotted(&scale.spec_replicas);
        return Err(ApiError::Internal(format!("the spec replicas field {field:?} does not exist")));
    }
    let json = Bytes::from(of(scale, object).to_string());
    form.typed(StatusCode::OK, (&autoscaling::SCALE, ("autoscaling/v1", "Scale")), json)
}

/// The Scale to patch or apply to. A missing replica count is marked as absent, so that a patch that omits it does not
/// set it to 0.
fn to_change(scale: &Scale, object: &Value) -> Result<Value, ApiError> {
    let mut value = of(scale, object);
    if desired(scale, object)?.is_none() {
        value["spec"]["replicas"] = ABSENT.into();
    }
    Ok(value)
}

/// The sentinel for a missing replica count while a Scale is being changed. As upstream, the smallest `int32`
/// (apiextensions-apiserver, `registry/customresource/etcd.go`).
const ABSENT: i64 = i32::MIN as i64;
