//! Serves the discovery and OpenAPI documents of a logical cluster.
//!
//! The home serves them, because it has the CRDs.

use std::sync::Arc;

use http::header::{ACCEPT, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName};

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::{Permit, RouteTarget};
use crate::route::forwarding::forward;
use crate::route::provider::ProviderTarget;
use hanse_api_context::refusal_warnings::RefusalWarnings;
use hanse_api_context::services::Services;
use hanse_api_export::bound_schemas;
use hanse_api_http::blocking;
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::federation::{Purpose, moving};
use hanse_api_http::memory;
use hanse_api_http::request::{ADMIN_CLUSTER, DiscoveryPath, OpenApiPath, RequestKind};
use hanse_api_http::request_body::RequestBody;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::catalogue::Catalogue;
use hanse_api_kinds::outline::Schemas;
use hanse_api_kinds::{discovery, openapi};

/// Returns the requested document.
///
/// # Errors
/// There is no such document, group or logical cluster.
pub(super) async fn respond(
    services: &Arc<Services>,
    authenticated: &AuthenticatedRequest<'_>,
    permit: &Permit,
) -> Result<Response, ApiError> {
    let (home, place) = (services.federation.local(), permit.target());
    if let RouteTarget::Elsewhere(located) = place
        && let Some(response) = forwarded(services, authenticated, located).await?
    {
        return Ok(response);
    }
    let mut schemas = Schemas::default();
    let catalogue = match (place, permit.opened()) {
        (_, Some(ProviderTarget::Documents(catalogue, own))) => {
            schemas.clone_from(own);
            Arc::clone(catalogue)
        }
        _ if authenticated.request.is_for_schemas => Catalogue::of_read_only(bound_schemas::PLURAL),
        (RouteTarget::Wildcard, _) => Catalogue::of_read_only("logicalclusters"),
        (RouteTarget::Here(located), _) if located.cluster.as_str() == ADMIN_CLUSTER => Catalogue::of_only("shards"),
        (RouteTarget::Here(located), _) => {
            let state = home.read_linearizable().await?;
            if matches!(authenticated.request.kind, RequestKind::OpenApi(OpenApiPath::V2 | OpenApiPath::V3(..))) {
                schemas = services.crds.schemas(&state, &located.cluster)?;
            }
            services.crds.catalogue(&state, Some(&located.cluster))?
        }
        _ => services.crds.catalogue(&home.read_local(), None)?,
    };
    match &authenticated.request.kind {
        RequestKind::OpenApi(path) => described(catalogue, schemas, path.clone(), authenticated).await,
        RequestKind::Discovery(path) => discovered(services, &catalogue, path, authenticated),
        _ => Err(ApiError::NoSuchPath),
    }
}

fn discovered(
    services: &Services,
    catalogue: &Catalogue,
    path: &DiscoveryPath,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<Response, ApiError> {
    let header = |name: HeaderName| header(&authenticated.headers, name);
    let place = match path {
        DiscoveryPath::Index => return Ok(index(services.issuer().is_some())),
        DiscoveryPath::Core => discovery::DiscoveryTarget::Core,
        DiscoveryPath::Groups => discovery::DiscoveryTarget::Groups,
        DiscoveryPath::Group(group) => discovery::DiscoveryTarget::Group(group),
        DiscoveryPath::Version(group, version) => discovery::DiscoveryTarget::Version(group, version),
    };
    catalogue.discovery(place, header(ACCEPT), header(IF_NONE_MATCH))
}

/// Builds an OpenAPI document on a blocking thread, because with many CRDs it takes long enough to stall other
/// requests.
async fn described(
    catalogue: Arc<Catalogue>,
    schemas: Schemas,
    path: OpenApiPath,
    authenticated: &AuthenticatedRequest<'_>,
) -> Result<Response, ApiError> {
    let header = |name: HeaderName| header(&authenticated.headers, name).map(<[u8]>::to_vec);
    let (accept, known) = (header(ACCEPT), header(IF_NONE_MATCH));
    let hash = authenticated.request.query.get("hash").map(str::to_owned);
    let work = move || {
        let document = match &path {
            OpenApiPath::V3(group, version) if group.is_empty() => format!("api/{version}"),
            OpenApiPath::V3(group, version) => format!("apis/{group}/{version}"),
            OpenApiPath::V3Outline(path) => path.clone(),
            OpenApiPath::V2 | OpenApiPath::V3Index => String::new(),
        };
        let place = match path {
            OpenApiPath::V2 => openapi::OpenApiTarget::V2,
            OpenApiPath::V3Index => openapi::OpenApiTarget::Index,
            OpenApiPath::V3(..) | OpenApiPath::V3Outline(_) => {
                openapi::OpenApiTarget::Document(&document, hash.as_deref())
            }
        };
        catalogue.openapi(place, &schemas, accept.as_deref(), known.as_deref())
    };
    let charge = memory::charge();
    let done = blocking::run(move || memory::sync_scope(charge, work)).await;
    done.unwrap_or_else(|| Err(ApiError::Internal("an OpenAPI document could not be made".to_owned())))
}

fn header(headers: &HeaderMap, name: HeaderName) -> Option<&[u8]> {
    headers.get(name).map(http::HeaderValue::as_bytes)
}

/// The paths at the host, sorted.
fn index(signs_tokens: bool) -> Response {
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
    authenticated: &AuthenticatedRequest<'_>,
    located: &ClusterLocation,
) -> Result<Option<Response>, ApiError> {
    let is_last_stop = authenticated.forwarded
        && moving::onward(&services.federation.local().read_local(), &located.cluster, &authenticated.headers).is_err();
    if is_last_stop || !services.policies.reaches(&located.group) {
        return Ok(None);
    }
    let authenticated = AuthenticatedRequest {
        method: authenticated.method.clone(),
        request: authenticated.request.clone(),
        headers: Arc::clone(&authenticated.headers),
        body: &mut RequestBody::Whole(bytes::Bytes::new()),
        user: Arc::clone(&authenticated.user),
        credentials: authenticated.credentials.clone(),
        purpose: Purpose::Plain,
        forwarded: authenticated.forwarded,
        ledger: None,
        annotations: None,
        warnings: RefusalWarnings::default(),
    };
    match forward(services, authenticated, located).await {
        Err(ApiError::OutOfReach(_)) => Ok(None),
        response => response.map(Some),
    }
}
