//! Generates OpenAPI documents from the descriptors and from CRD schemas, for `kubectl explain`, `kubectl apply` and
//! `kubectl edit`. [`document`] builds v3, and [`v2`] translates it to v2.

mod custom;
pub mod discovery;
mod operation;
pub mod part;
mod schema;
mod standard;
pub mod v2;

use std::sync::Arc;

use serde_json::{Map, Value, json};

use crate::kind::{Kind, Verb};
use crate::types::meta;
use operation::{Operation, Target};
use part::face;

/// The groups and versions that are served, each once, in the order of discovery.
#[must_use]
pub fn group_versions<'a>(kinds: impl IntoIterator<Item = &'a Arc<Kind>>) -> Vec<(&'a str, &'a str)> {
    let mut all = Vec::new();
    for kind in kinds {
        let pair = (kind.group.as_ref(), kind.version.as_ref());
        if !all.contains(&pair) {
            all.push(pair);
        }
    }
    all
}

/// The path of a group and version in `/openapi/v3`, `api/v1` or `apis/<group>/<version>`.
#[must_use]
pub fn path(group: &str, version: &str) -> String {
    if group.is_empty() { format!("api/{version}") } else { format!("apis/{group}/{version}") }
}

/// Builds the v3 document of a group version, or returns `None` if no kind belongs to it. The result depends only on
/// the kinds, so the caller can cache it.
#[must_use]
pub fn document(kinds: &[Arc<Kind>], group: &str, version: &str) -> Option<Value> {
    let kinds: Vec<&Arc<Kind>> = kinds.iter().filter(|kind| kind.group == group && kind.version == version).collect();
    if kinds.is_empty() {
        return None;
    }
    let (mut paths, mut schemas) = (Map::new(), Map::new());
    for kind in &kinds {
        add_paths(kind, &mut paths);
        schema::add_kind(kind, &mut schemas);
        if kind.is_of_kubernetes() && kind.verbs.contains(&Verb::Watch) {
            schema::add_type(&meta::discovery::WATCH_EVENT, &mut schemas);
        }
    }
    // Reviews are never patched or deleted.
    if kinds.iter().any(|kind| !kind.is_review()) {
        schema::add_type(&meta::STATUS, &mut schemas);
        schema::add_type(&meta::DELETE_OPTIONS, &mut schemas);
        schema::add_patch(&mut schemas);
    }
    if kinds.iter().any(|kind| kind.is_of_kubernetes()) {
        discovery::add(group, version, &mut paths, &mut schemas);
    }
    paths.sort_keys();
    schemas.sort_keys();
    Some(json!({
        "openapi": "3.0.0",
        "info": {"title": "Hanse", "version": version},
        "paths": paths,
        "components": {"schemas": schemas},
    }))
}

fn add_paths(kind: &Kind, paths: &mut Map<String, Value>) {
    let base = format!("/{}", path(&kind.group, &kind.version));
    let scope = if kind.namespaced { "/namespaces/{namespace}" } else { "" };
    let collection = format!("{base}{scope}/{}", kind.plural);
    let mut add = |path: String, target: Target, verbs: &[Verb]| {
        if let Some(item) = item(kind, target, verbs) {
            paths.insert(path, item);
        }
    };
    let of_kind = |wanted: &[Verb]| wanted.iter().copied().filter(|verb| kind.verbs.contains(verb)).collect::<Vec<_>>();
    add(collection.clone(), Target::Collection, &of_kind(&[Verb::List, Verb::Create, Verb::DeleteCollection]));
    if kind.namespaced {
        add(format!("{base}/{}", kind.plural), Target::AllNamespaces, &of_kind(&[Verb::List]));
    }
    let one = of_kind(&[Verb::Get, Verb::Update, Verb::Patch, Verb::Delete]);
    add(format!("{collection}/{{name}}"), Target::Object, &one);
    // Every kind serves these deprecated paths. Upstream describes them only for its own.
    if kind.is_of_kubernetes() {
        let (watch, watched) = (of_kind(&[Verb::Watch]), format!("{base}/watch{scope}/{}", kind.plural));
        add(format!("{watched}/{{name}}"), Target::Object, &watch);
        add(watched, Target::Collection, &watch);
        if kind.namespaced {
            add(format!("{base}/watch/{}", kind.plural), Target::AllNamespaces, &watch);
        }
    }
    for part in &kind.subresources {
        if let (Some(segment), Some(face)) = (part.segment(), face(*part)) {
            add(format!("{collection}/{{name}}/{segment}"), Target::Part(segment, face.other), face.verbs);
        }
    }
}

/// The path item with the operations at one path; `None` if there are none.
fn item(kind: &Kind, target: Target, verbs: &[Verb]) -> Option<Value> {
    let mut item = Map::new();
    for verb in verbs {
        let operation = Operation { kind, target, verb: *verb };
        item.insert(operation.method().to_owned(), operation.describe());
    }
    if item.is_empty() {
        return None;
    }
    let parameters = operation::path_parameters(kind, target);
    // Go omits an empty list when it re-encodes the document.
    if parameters.get(0).is_some() {
        item.insert("parameters".to_owned(), parameters);
    }
    Some(Value::Object(item))
}

#[cfg(test)]
mod custom_test;
#[cfg(test)]
mod openapi_test;
