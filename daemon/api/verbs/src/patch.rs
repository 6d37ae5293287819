//! PATCH: JSON patch, JSON merge patch and strategic merge patch. (Server-side apply is in `server_side_apply`.)

use bytes::Bytes;
use hanse_schema::cause::Cause;
use hanse_schema::convert::{from_stored, to_stored};
use hanse_schema::decode::DecodeError;
use hanse_schema::patch::{Parsed, PatchType, apply, decode_result, parse_body};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde_json::Value;

use crate::body::agree_on_name;
use crate::body::agree_on_namespace;
use crate::call::Call;
use crate::change::change_or_create;
use crate::default_role;
use crate::response_format::ResponseFormat;
use crate::write::Desired;
use hanse_api_http::body::Response;
use hanse_api_http::negotiate;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;

/// Applies the patch in the body to the object.
pub(crate) async fn patch(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    if negotiate::is_apply(call.header(CONTENT_TYPE)) {
        return crate::server_side_apply::apply(call, body).await;
    }
    let form = ResponseFormat::of(call)?;
    Patch::type_of(call)?;
    let options = WriteOptions::parse(call.query, "PatchOptions")?;
    let name = call.name()?;
    let patch = Patch::parse(call, &body, &options)?;
    let compute = |old: &Value| patch.compute(call, old);
    let new = || {
        let mut new = patch.compute(call, &default_role::instead(call, name)?)?;
        default_role::detach(call, name, &mut new.object);
        Ok(new)
    };
    let (_, changed) = change_or_create(call, name, &options, compute, new).await?;
    let mut response = form.object(StatusCode::OK, &changed.bytes)?;
    response::warn(&mut response, &changed.warnings);
    Ok(response)
}

/// The error for a patch that applied but whose result is not an object of the kind. As upstream, it is 422, not 400.
pub(crate) fn misfit(patched: &Value, error: &DecodeError) -> ApiError {
    ApiError::invalid("", "", "", vec![Cause::invalid("patch", &patched.to_string(), error.why())])
}

/// A parsed patch.
pub struct Patch {
    parsed: Parsed,
}

impl Patch {
    /// The patch type of the request. Call it before parsing the options: the allowed options depend on it, and an
    /// unsupported patch type must not be reported as invalid options.
    ///
    /// # Errors
    /// 415 for a type that the kind does not support.
    pub fn type_of(call: &Call<'_>) -> Result<PatchType, ApiError> {
        let types = PatchType::accepted(call.kind);
        let allowed: Vec<negotiate::PatchType> = types
            .iter()
            .map(|patch_type| match patch_type {
                PatchType::Json => negotiate::PatchType::Json,
                PatchType::Merge => negotiate::PatchType::Merge,
                PatchType::Strategic => negotiate::PatchType::Strategic,
            })
            .chain([negotiate::PatchType::Apply])
            .collect();
        let media_type = negotiate::patch(call.header(CONTENT_TYPE), &allowed)?.media_type();
        let patch_type = PatchType::from_content_type(media_type);
        patch_type.ok_or_else(|| ApiError::UnsupportedMediaType(format!("{media_type} is not served")))
    }

    /// Parses the body according to its media type.
    ///
    /// # Errors
    /// 415 for a type that the kind does not support, 400 for a malformed patch.
    pub fn parse(call: &Call<'_>, body: &[u8], options: &WriteOptions) -> Result<Self, ApiError> {
        let validation = options.field_validation;
        Ok(Self { parsed: parse_body(Self::type_of(call)?, body, validation)? })
    }

    /// The `resourceVersion` that a merge patch specifies; empty if none.
    pub fn resource_version(&self) -> &str {
        self.parsed.patch.pointer("/metadata/resourceVersion").and_then(Value::as_str).unwrap_or_default()
    }

    /// Applies the patch to a stored object in the representation that the client sees, and canonicalizes the result.
    ///
    /// # Errors
    /// The patch does not apply, or its result is not an object of the kind.
    pub fn compute(&self, call: &Call<'_>, old: &Value) -> Result<Desired, ApiError> {
        let seen = from_stored(call.kind, old.clone());
        let patched = apply(call.kind, &seen, &self.parsed)?;
        // Upstream finds no name in a result without `apiVersion` and `kind`, as after a replacement of the path "".
        if call.kind.custom().is_none()
            && self.parsed.patch_type != PatchType::Strategic
            && patched.is_object()
            && patched.get("apiVersion").or(patched.get("kind")).is_none()
        {
            agree_on_name(&Value::Null, call.name()?)?;
        }
        let decoded = decode_result(call.kind, &patched, &self.parsed).map_err(|error| misfit(&patched, &error))?;
        let mut object = to_stored(call.kind, decoded.value);
        agree_on_namespace(call, &mut object)?;
        agree_on_name(&object, call.name()?)?;
        Ok(Desired { object, warnings: decoded.warnings, managed: false })
    }
}
