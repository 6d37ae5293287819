//! Serves the console where users can log in, and keeps what tenants serve out of its origin.
//!
//! A mounted cluster chooses its responses, and they have the daemon's origin. A workspace's own host name is another
//! origin, and needs none of this.

use hanse_api_context::services::Services;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::status::ApiError;
use http::header::CONTENT_TYPE;
use http::request::Parts;

/// Responds to a request for a file of the console, and refuses one by which a browser would take anything else as a
/// script, a worker or a frame. `None` for all other requests.
pub(crate) fn intercept(services: &Services, request: &Parts, path: &str) -> Option<Result<Response, ApiError>> {
    let is_file = hanse_console::has(path);
    let is_embedded = request.headers.get("sec-fetch-dest").is_some_and(|own| own != "empty" && own != "document");
    if !is_file && !is_embedded {
        return None;
    }
    let issuers = services.login_issuers();
    if issuers.is_empty() {
        let why = "this region serves no console, because no issuer has a client for logins: type `hanse console`";
        return is_file.then(|| Err(ApiError::ForbiddenPath(why.to_owned())));
    }
    if !is_file {
        return Some(Err(ApiError::ForbiddenPath("a page cannot embed a response of the API".to_owned())));
    }
    let keys = services.key_sets();
    let mut urls: Vec<String> = issuers.into_iter().map(|issuer| issuer.url).collect();
    let token_endpoints = keys.iter().filter(|own| urls.iter().any(|url| url == own.issuer()));
    urls.extend(token_endpoints.filter_map(|own| own.token_endpoint()).collect::<Vec<_>>());
    Some(Ok(hanse_console::respond(&request.method, path, &urls).map(|body| Body::whole(body.into()))))
}

/// Confines a response that is no file of the console. No browser runs JSON or protobuf, so nearly all stay as they are.
pub(crate) fn confine(services: &Services, response: &mut Response) {
    let mut types = response.headers().get_all(CONTENT_TYPE).iter().map(http::HeaderValue::as_bytes);
    // Of several types, in one header or in two, a browser takes the last.
    let is_inert = types.next().filter(|own| !own.contains(&b',') && types.next().is_none()).is_some_and(|own| {
        let essence = own.split(|byte| *byte == b';').next().unwrap_or_default();
        essence == b"application/json" || essence == hanse_schema::protobuf::MEDIA_TYPE.as_bytes()
    });
    if !is_inert && !services.login_issuers().is_empty() {
        hanse_console::confine(response.headers_mut());
    }
}
