//! Pages about the server itself: health, version, metrics, and the keys of service accounts' tokens.

use bytes::Bytes;
use hanse_base::id::GroupId;
use hanse_store::state::ROOT;
use http::HeaderValue;
use http::header::CONTENT_TYPE;

use crate::health::{self, Check, ProbeOptions};
use crate::route::authorization::RouteTarget;
use hanse_api_authn::token;
use hanse_api_context::services::Services;
use hanse_api_http::body::{Body, Response};
use hanse_api_http::request::{Probe, Request, RequestKind};
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_http::version::version;
use hanse_api_publication::{copy, region_keys};

/// Whether a request is for one of these pages.
pub(crate) fn has(kind: &RequestKind) -> bool {
    matches!(kind, RequestKind::Health(..) | RequestKind::Version | RequestKind::Metrics | RequestKind::OpenId(_))
}

/// Serves the version page or an OpenID page.
///
/// # Errors
/// There is no such page.
pub(crate) fn page(services: &Services, request: &Request, place: &RouteTarget) -> Result<Response, ApiError> {
    match &request.kind {
        RequestKind::Version => Ok(json_page(version(services.commit))),
        RequestKind::OpenId(path) => {
            let issuer = services.issuer().ok_or(ApiError::NoSuchPath)?;
            let state = services.federation.local().read_local();
            let of = |group: &GroupId| services.region_keys.of_group(&state, group);
            let mut keys = vec![issuer.public_keys()];
            keys.extend(copy::groups(&state).iter().filter_map(of));
            let (mut url, mut own) = (services.url.clone(), None);
            // If regions have their own keys, a logical cluster lists only those of its home and its former homes.
            if let RouteTarget::Here(located) = place {
                own = services.own_issuer(&state, &located.cluster);
                let mut counting = services.region_keys.of_cluster(&state, &located.cluster);
                if counting.is_empty() || region_keys::signers(&state, &located.cluster).contains(&state.group()) {
                    counting.insert(0, issuer.public_keys());
                }
                let differ = keys.iter().chain(&counting).any(|other| other.text() != keys[0].text());
                if differ {
                    keys = counting;
                }
                // The RBAC of `root` guards the host's page, so a tenant cannot grant access to it.
                if differ || located.cluster.as_str() != ROOT {
                    url = format!("{url}/clusters/{}", located.cluster);
                }
            }
            Ok(token::page::page(issuer, own.as_deref(), &keys, *path, &url))
        }
        _ => Err(ApiError::NoSuchPath),
    }
}

/// The response to `/metrics`.
pub(crate) fn metrics(text: String) -> Response {
    let mut response = Response::new(Body::whole(Bytes::from(text)));
    let media_type = HeaderValue::from_static(hanse_metrics::exposition::MEDIA_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    response
}

/// The response to a probe, or to one of its checks.
///
/// # Errors
/// There is no such check.
pub(crate) fn health(
    checks: &[Check],
    probe: Probe,
    name: Option<&str>,
    request: &Request,
) -> Result<Response, ApiError> {
    let query = &request.query;
    match name {
        Some(name) => health::single(checks, name).ok_or(ApiError::NoSuchPath),
        None => {
            let exclude = query.all("exclude").map(str::to_owned).collect();
            Ok(health::all(probe, checks, &ProbeOptions { verbose: query.get("verbose").is_some(), exclude }))
        }
    }
}
