//! Converts objects between the verbs' representation and the version that a webhook or policy matched.

use std::sync::Arc;

use hanse_schema::convert::{from_stored, to_stored};
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kind::{Kind, Scale, Shape, Subresource};
use hanse_schema::kinds::TOKEN_REQUEST;
use hanse_schema::{default, structural};
use serde_json::Value;

use crate::attributes::{Attributes, Operation};
use crate::review::VersionedObjects;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::scale;

/// Converts an object to `kind`, which is the request's kind or one of its equivalents.
///
/// # Errors
/// The conversion failed.
pub(crate) async fn shown(context: &Context<'_>, kind: &Arc<Kind>, object: &Value) -> Result<Value, ApiError> {
    let shown = match &kind.shape {
        Shape::Typed(_) => from_stored(kind, object.clone()),
        Shape::Structural(_) => converted(context, context.kind, kind, object.clone()).await?,
    };
    Ok(match scaled(context, kind) {
        Some(scale) => scale::of(scale, &shown),
        None => shown,
    })
}

/// The kind's scale paths, if the request is for the `scale` subresource. Admission then sees a Scale, not the object.
fn scaled<'k>(context: &Context<'_>, kind: &'k Kind) -> Option<&'k Scale> {
    kind.scale.as_ref().filter(|_| context.subresource == Subresource::Scale)
}

/// Converts the new and the old object of an operation to `kind`.
///
/// # Errors
/// The conversion failed.
pub(crate) async fn both(
    attributes: &Attributes<'_>,
    operation: &Operation,
    kind: &Arc<Kind>,
) -> Result<VersionedObjects, ApiError> {
    let mut objects = [None, None];
    for (place, object) in objects.iter_mut().zip([&operation.object, &operation.old]) {
        if !object.is_null() {
            *place = Some(shown(attributes.context, kind, object).await?);
        }
    }
    let [object, old] = objects;
    Ok(VersionedObjects { object, old })
}

/// Converts the result of a mutating webhook or policy back to the verbs' representation: decodes it, drops unknown
/// fields and applies defaults. Also returns whether it differs from `shown`.
///
/// # Errors
/// The result is no longer an object of the kind.
pub(crate) async fn taken(
    context: &Context<'_>,
    kind: &Arc<Kind>,
    object: &Value,
    shown: &Value,
    made: &Value,
) -> Result<(bool, Value), ApiError> {
    for field in ["apiVersion", "kind"] {
        if made.get(field) != shown.get(field) {
            return Err(ApiError::Internal(format!("the {field} of an object cannot be changed by admission")));
        }
    }
    if let Some(scale) = scaled(context, context.kind) {
        let mut object = object.clone();
        scale::set(&mut object, &scale.spec_replicas, made["spec"]["replicas"].clone())?;
        return Ok((shown != made, object));
    }
    if context.subresource == Subresource::Token {
        let mut object = redecode(&TOKEN_REQUEST, made, FieldValidation::Ignore)
            .map_err(|error| ApiError::Internal(error.to_string()))?
            .value;
        default::defaults(&TOKEN_REQUEST, &mut object);
        return Ok((shown != made, object));
    }
    let decoded = redecode(kind, made, FieldValidation::Ignore);
    let decoded = decoded.map_err(|error| ApiError::Internal(error.to_string()))?.value;
    let changed = decoded != *shown;
    let mut object = match &kind.shape {
        Shape::Typed(_) => to_stored(kind, decoded),
        Shape::Structural(_) => converted(context, kind, context.kind, decoded).await?,
    };
    default::defaults(context.kind, &mut object);
    Ok((changed, object))
}

/// Converts a custom resource between versions.
async fn converted(context: &Context<'_>, from: &Kind, to: &Kind, object: Value) -> Result<Value, ApiError> {
    let Shape::Structural(custom) = &to.shape else { return Ok(object) };
    if from.version == to.version {
        return Ok(object);
    }
    let converter = context.converter();
    let mut values = converter.convert(custom, &to.api_version(), vec![object]).await?;
    let mut value = values.pop().ok_or_else(|| ApiError::Internal("a conversion gave no object".to_owned()))?;
    structural::decode::restore(&mut value, &custom.schema);
    Ok(value)
}
