//! Decodes a request body into an object of the path's kind, name and namespace.

use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::decode;
use hanse_schema::kind::Kind;
use hanse_schema::{convert, metadata, protobuf};
use serde_json::Value;

use crate::call::Call;
use hanse_api_admission::write_rules;
use hanse_api_http::memory;
use hanse_api_http::negotiate::{self, BodyType};
use hanse_api_http::status::ApiError;
use hanse_api_http::yaml;

/// Decodes the body into the canonical stored representation, in the path's namespace, and returns it with its
/// warnings. Removes two things that clients send unintentionally: `resourceVersion` 0 and duplicate owner references.
pub fn decoded(call: &Call<'_>, body: &[u8], validation: FieldValidation) -> Result<(Value, Vec<String>), ApiError> {
    let (object, mut warnings) = sent(call, call.kind, body, validation)?;
    call.warnings.add(&warnings);
    let mut object = convert::to_stored(call.kind, object);
    agree_on_namespace(call, &mut object)?;
    metadata::drop_zero_version(&mut object);
    warnings.extend(write_rules::single_owners(&mut object, ""));
    Ok((object, warnings))
}

/// Decodes the body as `kind`, and returns it with its warnings. A subresource may use a different kind than the
/// path's.
pub(crate) fn sent(
    call: &Call<'_>,
    kind: &Kind,
    body: &[u8],
    validation: FieldValidation,
) -> Result<(Value, Vec<String>), ApiError> {
    let taken = if protobuf::speaks(kind) { BodyType::ALL } else { BodyType::TEXT };
    let encoding = negotiate::body(call.header(http::header::CONTENT_TYPE), taken)?;
    let (object, warnings) = match encoding {
        BodyType::Json => decode(kind, body, validation).map(|decoded| (decoded.value, decoded.warnings))?,
        BodyType::Yaml => yaml::object(kind, body, validation).map(|decoded| (decoded.value, decoded.warnings))?,
        // Protobuf fields are numbered, so there are no unknown field names.
        BodyType::Protobuf => (protobuf::decode(kind, body)?, Vec::new()),
    };
    if !matches!(encoding, BodyType::Json) {
        memory::reserve_decoded(&object)?;
    }
    Ok((object, warnings))
}

/// Checks the body's namespace against the path: the body may omit it, but not name another. As upstream, a
/// cluster-scoped object's namespace is dropped silently, because many charts set one on all their objects.
pub(crate) fn agree_on_namespace(call: &Call<'_>, object: &mut Value) -> Result<(), ApiError> {
    let Some(namespace) = call.path.namespace.as_deref() else {
        metadata::remove_field(object, "namespace");
        return Ok(());
    };
    match metadata::namespace(object) {
        "" => {
            if let Some(metadata) = metadata::of_mut(object) {
                metadata::set_field(metadata, "namespace", Value::from(namespace));
            }
            Ok(())
        }
        own if own == namespace => Ok(()),
        _ => Err(ApiError::BadRequest(
            "the namespace of the provided object does not match the namespace sent on the request".to_owned(),
        )),
    }
}

/// The body must name the object that the path names.
pub fn agree_on_name(object: &Value, name: &str) -> Result<(), ApiError> {
    match metadata::name(object) {
        own if own == name => Ok(()),
        "" => Err(ApiError::BadRequest(format!(
            "the name of the object ({name} based on URL) was undeterminable: name must be provided"
        ))),
        own => Err(ApiError::BadRequest(format!(
            "the name of the object ({own}) does not match the name on the URL ({name})"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::agree_on_name;

    #[test]
    fn a_body_that_names_another_object_is_refused_as_upstream_words_it() {
        let refused = |name: &str| {
            let failure = agree_on_name(&json!({"metadata": {"name": name}}), "b").unwrap_err();
            (failure.code(), failure.message())
        };
        let none = "the name of the object (b based on URL) was undeterminable: name must be provided";
        assert_eq!(refused(""), (400, none.to_owned()));
        let other = "the name of the object (a) does not match the name on the URL (b)";
        assert_eq!(refused("a"), (400, other.to_owned()));
        assert_eq!(agree_on_name(&json!({"metadata": {"name": "b"}}), "b"), Ok(()));
    }
}
