//! Describes the endpoints of discovery and `/version`. Client generators read them.

use serde_json::{Map, Value, json};

use super::operation::{capital, group_word, tag};
use super::schema::{add_type, reference};
use crate::field::TypeDescriptor;
use crate::types::meta::discovery::{GROUP, GROUP_LIST, RESOURCE_LIST, VERSION_INFO, VERSIONS};

/// The document of `version`, `api`, `apis` or `apis/<group>`, for a server of this release of Kubernetes.
#[must_use]
pub fn document(path: &str, release: &str) -> Value {
    let (id, tag, response) = match (path, path.strip_prefix("apis/")) {
        (_, Some(group)) => (format!("get{}APIGroup", group_word(group)), tag(group, ""), &GROUP),
        ("version", _) => ("getCodeVersion".to_owned(), "version".to_owned(), &VERSION_INFO),
        ("api", _) => ("getCoreAPIVersions".to_owned(), "core".to_owned(), &VERSIONS),
        _ => ("getAPIVersions".to_owned(), "apis".to_owned(), &GROUP_LIST),
    };
    let mut schemas = Map::new();
    let item = item(&id, &tag, response, &mut schemas);
    let token = json!({"type": "apiKey", "description": "a bearer token", "name": "authorization", "in": "header"});
    json!({
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": release},
        "paths": {format!("/{path}/"): item},
        "components": {"schemas": schemas, "securitySchemes": {"BearerToken": token}},
    })
}

/// Adds the path that lists the resources of a group version.
pub(super) fn add(group: &str, version: &str, paths: &mut Map<String, Value>, schemas: &mut Map<String, Value>) {
    let id = format!("get{}{}APIResources", group_word(group), capital(version));
    let item = item(&id, &tag(group, version), &RESOURCE_LIST, schemas);
    paths.insert(format!("/{}/", super::path(group, version)), item);
}

/// The path item of a GET. Adds the schemas of its response.
fn item(id: &str, tag: &str, response: &'static TypeDescriptor, schemas: &mut Map<String, Value>) -> Value {
    add_type(response, schemas);
    let schema = reference(&response.schema_name());
    let responses = json!({"200": {"description": "OK", "content": {"application/json": {"schema": schema}}}});
    json!({"get": {"description": "what is served here", "operationId": id, "tags": [tag], "responses": responses}})
}
