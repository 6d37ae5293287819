//! References by path in WorkspaceTypes and endpoint slices. A path can later name another workspace, but a
//! reference keeps its original target.
//!
//! The server *pins* a reference when it is written, or as soon as its path resolves: an annotation holds the id of
//! that logical cluster for as long as the reference stays in the object. The id is the annotation's whole value, so a
//! restore rewrites it.

use std::borrow::Cow;

use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use hanse_store::state::State;
use serde_json::Value;

use crate::binding::hashed;
use crate::stored_object::set_annotation;
use hanse_api_http::federation::locate::look;
use hanse_api_http::request::ClusterText;

/// The prefix of the pin annotations. The server overwrites those that a client sends.
pub const PINNED: &str = "references.hanse.dev/";
/// The fields that hold a reference, or a list of them.
const FIELDS: [&str; 7] = [
    "/spec/clusterCachedResource",
    "/spec/defaultAPIBindings",
    "/spec/defaultChildWorkspaceType",
    "/spec/export",
    "/spec/extend/with",
    "/spec/limitAllowedChildren/types",
    "/spec/limitAllowedParents/types",
];

/// A reference whose path is not an id.
struct Reference {
    /// The JSON pointer to its path in the object.
    pointer: String,
    path: String,
    annotation: String,
}

/// Pins the references of an object that a client writes. Those that the stored object has keep their pins.
pub fn pin_written(state: &State, object: &mut Value, old: &Value) {
    if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.retain(|key, _| !key.starts_with(PINNED));
    }
    for Reference { annotation, .. } in references(object) {
        if let Some(id) = metadata::annotation(old, &annotation) {
            set_annotation(object, &annotation, id);
        }
    }
    pin(state, object);
}

/// Pins the references that have no pin yet. Returns whether all have one now.
pub fn pin(state: &State, object: &mut Value) -> bool {
    let mut are_pinned = true;
    for Reference { path, annotation, .. } in references(object) {
        match (metadata::annotation(object, &annotation), resolved(state, &path)) {
            (Some(_), _) => {}
            (None, Some(id)) => set_annotation(object, &annotation, id.as_str()),
            (None, None) => are_pinned = false,
        }
    }
    are_pinned
}

/// Returns the object with each path replaced by its pinned id, if the path no longer resolves to that id.
pub fn as_pinned<'a>(state: &State, object: &'a Value) -> Cow<'a, Value> {
    let mut pinned = Cow::Borrowed(object);
    for Reference { pointer, path, annotation } in references(object) {
        let Some(id) = metadata::annotation(object, &annotation).filter(|_| !Mutant::PathsResolvedAnew.lives()) else {
            continue;
        };
        if resolved(state, &path).is_none_or(|now| now.as_str() != id)
            && let Some(path) = pinned.to_mut().pointer_mut(&pointer)
        {
            *path = id.into();
        }
    }
    pinned
}

fn resolved(state: &State, path: &str) -> Option<ClusterId> {
    look(state, &ClusterText::new(path).ok()?).map(|located| located.cluster)
}

fn references(object: &Value) -> Vec<Reference> {
    let mut found = Vec::new();
    for (field, value) in FIELDS.into_iter().filter_map(|field| Some((field, object.pointer(field)?))) {
        let listed = items(value).iter().enumerate().map(|(index, item)| (Some(index), item));
        for (index, reference) in listed.chain([(None, value)]).filter(|(_, item)| text(&item["path"]).contains(':')) {
            let [path, name, export] = ["path", "name", "export"].map(|part| text(&reference[part]));
            found.push(Reference {
                pointer: index.map_or_else(|| format!("{field}/path"), |index| format!("{field}/{index}/path")),
                path: path.to_owned(),
                annotation: format!("{PINNED}{}", hashed(&format!("{field}|{path}|{name}|{export}"))),
            });
        }
    }
    found
}
