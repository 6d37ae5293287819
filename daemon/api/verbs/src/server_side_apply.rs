//! Server-side apply: PATCH with `application/apply-patch+yaml` (KEP-555).

use bytes::Bytes;
use hanse_schema::convert::applied_to_stored;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::storage_kind;
use hanse_schema::metadata;
use serde_json::Value;

use crate::body::agree_on_name;
use crate::body::agree_on_namespace;
use crate::call::Call;
use crate::change::change_or_create;
use crate::managed_fields::Manager;
use crate::response_format::ResponseFormat;
use crate::write::Desired;
use hanse_api_http::body::Response;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;
use hanse_api_http::yaml;

/// Merges the applied configuration into the object, or creates the object.
pub(crate) async fn apply(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = WriteOptions::parse_apply(call.query)?;
    let name = call.name()?;
    let applied = ApplyPatch::read(call, &body, &options)?;
    let compute = |old: &Value| applied.onto(call, Some(old), &options);
    let new = || match call.subresource.segment() {
        Some(_) => Err(ApiError::NotFound(call.subject(name))),
        None => applied.anew(call, &options),
    };
    let (status, written) = change_or_create(call, name, &options, compute, new).await?;
    let mut response = form.object(status, &written.bytes)?;
    response::warn(&mut response, &written.warnings);
    Ok(response)
}

/// The error for an apply with a uid when the object does not exist. The uid forbids creating another.
fn missing(call: &Call<'_>, name: &str, uid: &str) -> ApiError {
    let why = format!("uid mismatch: the provided object specified uid {uid}, and no existing object was found");
    ApiError::Conflict(call.subject(name), why)
}

/// Parses the body and fills in its name from the path. Also returns its duplicate keys.
fn read(call: &Call<'_>, body: &[u8]) -> Result<(Value, Vec<String>), ApiError> {
    let (mut applied, duplicates) = yaml::applied(body)?;
    hanse_api_http::memory::reserve_decoded(&applied)?;
    if !applied["metadata"].is_object() {
        applied["metadata"] = Value::Object(serde_json::Map::new());
    }
    let name = call.name()?;
    if metadata::name(&applied).is_empty()
        && let Some(metadata) = metadata::of_mut(&mut applied)
    {
        metadata::set_field(metadata, "name", Value::from(name));
    }
    if applied["metadata"].get("namespace").is_some() {
        agree_on_namespace(call, &mut applied)?;
    }
    agree_on_name(&applied, name)?;
    Ok((applied, duplicates))
}

/// Restores applied nulls. Decoding drops a null that the schema does not allow, but an applied one must reach
/// validation, or it would silently delete the field.
fn keep_nulls(applied: &Value, merged: &Value, decoded: &mut Value) {
    match (applied, decoded) {
        (Value::Object(applied), Value::Object(decoded)) => {
            for (name, value) in applied.iter().filter(|(name, _)| *name != "metadata") {
                match decoded.get_mut(name) {
                    Some(decoded) => keep_nulls(value, &merged[name], decoded),
                    None if value.is_null() && merged.get(name).is_some() => {
                        drop(decoded.insert(name.clone(), Value::Null))
                    }
                    None => {}
                }
            }
        }
        (Value::Array(applied), Value::Array(decoded)) if applied.len() == decoded.len() => {
            applied
                .iter()
                .zip(decoded)
                .enumerate()
                .for_each(|(at, (applied, decoded))| keep_nulls(applied, &merged[at], decoded));
        }
        _ => {}
    }
}

/// A parsed apply configuration.
pub struct ApplyPatch {
    applied: Value,
    /// Problems with the body that do not reject it.
    warnings: Vec<String>,
}

impl ApplyPatch {
    /// Parses a body.
    ///
    /// # Errors
    /// The body is not an object, or not the one that the path names.
    pub fn read(call: &Call<'_>, body: &[u8], options: &WriteOptions) -> Result<Self, ApiError> {
        let (applied, duplicates) = read(call, body)?;
        let warnings = yaml::applied_duplicates(duplicates, options.field_validation)?;
        Ok(Self { applied, warnings })
    }

    /// The `resourceVersion` that the client specifies; empty if none.
    pub fn resource_version(&self) -> &str {
        metadata::resource_version(&self.applied)
    }

    /// Merges the configuration into the stored object, and canonicalizes the result.
    ///
    /// # Errors
    /// Another manager owns a field, or the result is not an object of the kind.
    pub fn onto(&self, call: &Call<'_>, live: Option<&Value>, options: &WriteOptions) -> Result<Desired, ApiError> {
        let manager = Manager::new(call, options);
        // Events are applied in the form in which they are stored.
        let applied = applied_to_stored(call.kind, self.applied.clone());
        let merged = manager.apply(live, &applied, options.force)?;
        let mut decoded = redecode(storage_kind(call.kind), &merged, options.field_validation)?;
        agree_on_namespace(call, &mut decoded.value)?;
        if call.kind.custom().is_some() {
            // Charts are full of nulls, which a built-in kind takes for absent fields.
            if !call.kind.is_workload() {
                keep_nulls(&applied, &merged, &mut decoded.value);
            }
        }
        let warnings = self.warnings.iter().cloned().chain(decoded.warnings).collect();
        Ok(Desired { object: decoded.value, warnings, managed: true })
    }

    /// Merges the configuration into the Scale of a stored object, with [`Manager::apply_scale`].
    ///
    /// # Errors
    /// Another manager owns the replica count, or the body is not a Scale.
    pub(crate) fn onto_scale(
        &self,
        call: &Call<'_>,
        live: (&Value, Value),
        options: &WriteOptions,
    ) -> Result<Desired, ApiError> {
        let object = Manager::new(call, options).apply_scale(live, &self.applied, options.force)?;
        Ok(Desired { object, warnings: self.warnings.clone(), managed: true })
    }

    /// Builds the object to create when none exists.
    ///
    /// # Errors
    /// Those of `onto`; 409 if the body has the uid of an object that no longer exists.
    pub fn anew(&self, call: &Call<'_>, options: &WriteOptions) -> Result<Desired, ApiError> {
        let desired = self.onto(call, None, options)?;
        match metadata::uid(&desired.object) {
            "" => Ok(desired),
            uid => Err(missing(call, call.name()?, uid)),
        }
    }
}
