//! PUT: replaces the whole object, or one of its subresources. Creates a missing object if the kind allows it.

use bytes::Bytes;
use hanse_schema::kind::Subresource;
use serde_json::Value;

use crate::body::agree_on_name;
use crate::body::decoded;
use crate::call::Call;
use crate::change::{change_or_create, expect_uid};
use crate::default_role;
use crate::response_format::ResponseFormat;
use crate::write::Desired;
use hanse_api_http::body::Response;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::ApiError;

/// Replaces the object with the one in the body.
pub(crate) async fn update(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = WriteOptions::parse(call.query, "UpdateOptions")?;
    let name = call.name()?;
    let (object, warnings) = decoded(call, &body, options.field_validation)?;
    agree_on_name(&object, name)?;
    let again = || decoded(call, &body, options.field_validation);
    let desired = |(object, warnings)| Desired { object, warnings, managed: false };
    // Most updates need one attempt, and no copy.
    let mut first = Some((object, warnings));
    let compute = |_: &Value| first.take().map_or_else(again, Ok).map(desired);
    let new = || {
        if !call.kind.create_on_update || call.subresource != Subresource::Object {
            return Err(ApiError::NotFound(call.subject(name)));
        }
        // A client that updates an object it has read does not intend to recreate it after a deletion.
        let mut new = desired(again()?);
        default_role::detach(call, name, &mut new.object);
        expect_uid(call, name, &new.object, "")?;
        Ok(new)
    };
    let (status, written) = change_or_create(call, name, &options, compute, new).await?;
    let mut response = form.object(status, &written.bytes)?;
    response::warn(&mut response, &written.warnings);
    Ok(response)
}
