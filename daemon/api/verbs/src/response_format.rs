//! Content negotiation for responses: encoding, shape and indentation.

use std::sync::Arc;

use bytes::Bytes;
use hanse_schema::field::TypeDescriptor;
use hanse_schema::protobuf::{encode_type, speaks};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};

use hanse_api_context::Context;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::indent::indented;
use hanse_api_http::memory;
use hanse_api_http::negotiate::{self, AcceptedFormat, Encodings, Format};
use hanse_api_http::response::{user_agent, whole};
use hanse_api_http::status::ApiError;
use hanse_api_http::yaml;
use hanse_api_kinds::table::{Include, Shaper};

/// The negotiated representation of a call's response.
pub struct ResponseFormat {
    pub(crate) accepted: AcceptedFormat,
    pub(crate) shaper: Shaper,
    pretty: bool,
}

impl ResponseFormat {
    /// Reads the headers and parameters of a request for objects.
    ///
    /// # Errors
    /// 406, or 400 for an unknown `includeObject`.
    pub fn of(call: &Context<'_>) -> Result<Self, ApiError> {
        Self::accepted(call, negotiate::response_format(call.header(ACCEPT), spoken(call))?)
    }

    /// Like [`ResponseFormat::of`], for a response that has its own type whatever the kind: a `Scale`.
    pub(crate) fn of_own_type(call: &Context<'_>) -> Result<Self, ApiError> {
        Self::accepted(call, negotiate::response_format(call.header(ACCEPT), Encodings::Everything)?)
    }

    /// As [`ResponseFormat::of`], for a watch.
    pub(crate) fn of_watch(call: &Context<'_>) -> Result<Self, ApiError> {
        Self::accepted(call, negotiate::stream(call.header(ACCEPT), spoken(call))?)
    }

    fn accepted(call: &Context<'_>, accepted: AcceptedFormat) -> Result<Self, ApiError> {
        let include = Include::parse(call.query.get("includeObject"))?;
        let shaper = Shaper::new(Arc::clone(call.kind), accepted.shape, include);
        let mut shaper = shaper.at(call.now_ms()).written_as(accepted.format);
        shaper.note_regions(&*call.services.federation);
        let pretty = accepted.pretty || negotiate::pretty(call.query.get("pretty"), user_agent(call.headers));
        Ok(Self { accepted, shaper, pretty })
    }

    /// The response for a stored object, in the negotiated representation.
    pub fn object(&self, status: StatusCode, stored: &Bytes) -> Result<Response, ApiError> {
        self.shaped(status, Body::whole(self.shaper.object(stored)?))
    }

    /// The response for a JSON object whose type is not a served kind. It is sent whole, whatever shape was requested,
    /// as upstream sends a `Status`.
    pub(crate) fn typed(
        &self,
        status: StatusCode,
        (descriptor, kind): (&TypeDescriptor, (&str, &str)),
        json: Bytes,
    ) -> Result<Response, ApiError> {
        let bytes = match self.accepted.format {
            Format::Protobuf => encode_type(descriptor, kind, &json)?.into(),
            Format::Json | Format::Yaml => json,
        };
        self.shaped(status, Body::whole(bytes))
    }

    /// Like [`ResponseFormat::shaped`] for a list, which may be too long to rewrite in memory.
    pub(crate) fn list(&self, body: Body) -> Result<Response, ApiError> {
        let body = match (self.accepted.format, self.pretty) {
            (Format::Json, false) | (Format::Protobuf, _) => body,
            (format, _) => memory::reserve_rewrite(body, format == Format::Yaml)?,
        };
        self.shaped(StatusCode::OK, body)
    }

    /// The response for the shaper's output. Protobuf is sent unchanged. JSON is indented or converted to YAML if
    /// requested.
    pub(crate) fn shaped(&self, status: StatusCode, body: Body) -> Result<Response, ApiError> {
        let body = match (self.accepted.format, self.pretty) {
            (Format::Json, false) | (Format::Protobuf, _) => body,
            (Format::Json, true) => Body::whole(indented(&whole(body)?)),
            (Format::Yaml, _) => Body::whole(yaml::from_json(&whole(body)?)?),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(self.accepted.format.media_type()));
        Ok(response)
    }
}

/// The encodings and shapes that the call's kind supports.
fn spoken(call: &Context<'_>) -> Encodings {
    match (speaks(call.kind), call.kind.is_review()) {
        (true, true) => Encodings::Untabled,
        (true, false) => Encodings::Everything,
        (false, _) => Encodings::Text,
    }
}
