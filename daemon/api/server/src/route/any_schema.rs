//! Lists and watches the metadata of a custom resource at `/clusters/*`, as kcp's controllers do.
//!
//! Workspaces define or bind one name with different schemas and versions, and only the metadata means the same in all.
//! So the response has the objects of every definition and identity, and converts none.

use std::sync::Arc;

use hanse_schema::crd::name;
use hanse_schema::export::shown_name;
use hanse_schema::kinds::{by_storage, metadata_only};
use hanse_store::key::Scope;
use hanse_store::state::State;
use http::HeaderMap;
use http::header::{ACCEPT, HeaderValue};

use hanse_api_context::services::Services;
use hanse_api_http::negotiate::{self, Encodings, Shape};
use hanse_api_http::request::{ResourcePath, Verb};
use hanse_api_http::status::{ApiError, qualified};
use hanse_api_kinds::binding::crds_scope;
use hanse_api_kinds::crds::{CRDS, ServedKind};

/// The kind for a wildcard request without an identity.
///
/// # Errors
/// 404 if the client asks for more than metadata, or if no workspace of this group has the resource.
pub(super) async fn kind(
    services: &Services,
    path: &ResourcePath,
    headers: &HeaderMap,
) -> Result<ServedKind, ApiError> {
    let accept = headers.get(ACCEPT).map(HeaderValue::as_bytes);
    let accepted = match path.verb {
        Verb::Watch => negotiate::stream(accept, Encodings::Everything),
        _ => negotiate::response_format(accept, Encodings::Everything),
    };
    let is_metadata = accepted
        .is_ok_and(|accepted| matches!(accepted.shape, Shape::PartialMetadata(_) | Shape::PartialMetadataList(_)));
    if !is_metadata || by_storage(&path.group, &path.resource).is_some() {
        return Err(ApiError::NoSuchPath);
    }
    let (home, resource) = (services.federation.local(), qualified(&path.group, &path.resource));
    if !is_defined(&home.read_local(), &resource) && !is_defined(&*home.read_linearizable().await?, &resource) {
        return Err(ApiError::NoSuchPath);
    }
    let kind = metadata_only(&path.group, &path.version, &path.resource, Scope::family_of(&resource));
    Ok(ServedKind::built_in(&Arc::new(kind)))
}

/// Scans the keys of the group's CRDs. Only `system:masters` can cause that.
fn is_defined(state: &State, resource: &str) -> bool {
    state.list(&crds_scope(), None).any(|(key, _)| shown_name(key.namespace()) == resource)
        || state.list(&Scope::all(CRDS), None).any(|(key, _)| name::resource(key.name()) == resource)
}
