//! Serves the discovery and OpenAPI documents of a logical cluster.
//!
//! The home serves them, because it has the CRDs.

use std::sync::Arc;

use http::header::{ACCEPT, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName};

use crate::route::authorization::{Permit, Place};
use crate::route::forwarding::forward;
use crate::route::inquiry::Inquiry;
use crate::route::provider::Opened;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_http::answer::json_page;
use hanse_api_http::body::Answer;
use hanse_api_http::federation::Purpose;
use hanse_api_http::federation::locate::Located;
use hanse_api_http::request::{ADMIN_CLUSTER, DiscoveryPath, OpenApiPath, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::status::Failure;
use hanse_api_kinds::catalogue::Catalogue;
use hanse_api_kinds::{discovery, openapi};

/// Returns the requested document.
///
/// # Errors
/// There is no such document, group or logical cluster.
pub(super) async fn answer(
    services: &Arc<Services>,
    inquiry: &Inquiry<'_>,
    permit: &Permit,
) -> Result<Answer, Failure> {
    let (home, place) = (services.federation.local(), permit.place());
    if let Place::Elsewhere(located) = place
        && let Some(answer) = forwarded(services, inquiry, located).await?
    {
        return Ok(answer);
    }
    let catalogue = match (place, permit.opened()) {
        (_, Some(Opened::Documents(catalogue))) => Arc::clone(catalogue),
        (Place::Wildcard, _) => Catalogue::of_only("logicalclusters"),
        (Place::Here(located), _) if located.cluster.as_str() == ADMIN_CLUSTER => Catalogue::of_only("shards"),
        (Place::Here(located), _) => services.definitions.catalogue(&*home.read().await?, Some(&located.cluster)),
        _ => services.definitions.catalogue(&home.view(), None),
    };
    match &inquiry.request.kind {
        RequestKind::OpenApi(path) => described(catalogue, path.clone(), inquiry).await,
        RequestKind::Discovery(path) => discovered(services, &catalogue, path, inquiry),
        _ => Err(Failure::NoSuchPath),
    }
}

fn discovered(
    services: &Services,
    catalogue: &Catalogue,
    path: &DiscoveryPath,
    inquiry: &Inquiry<'_>,
) -> Result<Answer, Failure> {
    let header = |name: HeaderName| header(&inquiry.headers, name);
    let place = match path {
        DiscoveryPath::Index => return Ok(index(services.issuer().is_some())),
        DiscoveryPath::Core => discovery::Place::Core,
        DiscoveryPath::Groups => discovery::Place::Groups,
        DiscoveryPath::Group(group) => discovery::Place::Group(group),
        DiscoveryPath::Version(group, version) => discovery::Place::Version(group, version),
    };
    catalogue.discovery(place, header(ACCEPT), header(IF_NONE_MATCH))
}

/// Builds an OpenAPI document on a blocking thread, because with many CRDs it takes long enough to stall other
/// requests.
async fn described(catalogue: Arc<Catalogue>, path: OpenApiPath, inquiry: &Inquiry<'_>) -> Result<Answer, Failure> {
    let header = |name: HeaderName| header(&inquiry.headers, name).map(<[u8]>::to_vec);
    let (accept, known) = (header(ACCEPT), header(IF_NONE_MATCH));
    let hash = inquiry.request.query.get("hash").map(str::to_owned);
    let work = move || {
        let document = match &path {
            OpenApiPath::V3(group, version) if group.is_empty() => format!("api/{version}"),
            OpenApiPath::V3(group, version) => format!("apis/{group}/{version}"),
            OpenApiPath::V3Outline(path) => path.clone(),
            OpenApiPath::V2 | OpenApiPath::V3Index => String::new(),
        };
        let place = match path {
            OpenApiPath::V2 => openapi::Place::V2,
            OpenApiPath::V3Index => openapi::Place::Index,
            OpenApiPath::V3(..) | OpenApiPath::V3Outline(_) => openapi::Place::Document(&document, hash.as_deref()),
        };
        catalogue.openapi(place, accept.as_deref(), known.as_deref())
    };
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|_| Err(Failure::Internal("an OpenAPI document could not be made".to_owned())))
}

fn header(headers: &HeaderMap, name: HeaderName) -> Option<&[u8]> {
    headers.get(name).map(http::HeaderValue::as_bytes)
}

/// The paths at the host, sorted.
fn index(signs_tokens: bool) -> Answer {
    const PATHS: [&str; 10] = [
        "/api",
        "/api/v1",
        "/apis",
        "/healthz",
        "/livez",
        "/metrics",
        "/openapi/v2",
        "/openapi/v3",
        "/readyz",
        "/version",
    ];
    const OF_TOKENS: [&str; 2] = ["/.well-known/openid-configuration", "/openid/v1/jwks"];
    let mut paths: Vec<&str> = PATHS.into_iter().chain(OF_TOKENS.into_iter().filter(|_| signs_tokens)).collect();
    paths.sort_unstable();
    json_page(bytes::Bytes::from(serde_json::json!({ "paths": paths }).to_string()))
}

/// Fetches the document from the home. Returns `None` while the home is unreachable. The caller then lists the built-in
/// kinds, some of which every region serves.
async fn forwarded(
    services: &Arc<Services>,
    inquiry: &Inquiry<'_>,
    located: &Located,
) -> Result<Option<Answer>, Failure> {
    if inquiry.carried || !services.policies.reaches(&located.group) {
        return Ok(None);
    }
    let inquiry = Inquiry {
        method: inquiry.method.clone(),
        request: inquiry.request.clone(),
        headers: inquiry.headers.clone(),
        body: &mut RequestBody::Whole(bytes::Bytes::new()),
        user: Arc::clone(&inquiry.user),
        proof: inquiry.proof.clone(),
        purpose: Purpose::Plain,
        carried: false,
        annotations: None,
        warnings: RefusalWarnings::default(),
    };
    match forward(services, inquiry, located).await {
        Err(Failure::OutOfReach(_)) => Ok(None),
        answer => answer.map(Some),
    }
}
