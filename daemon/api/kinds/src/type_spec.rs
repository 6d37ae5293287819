//! The `spec` of a WorkspaceType as a struct.

use hanse_api_http::lifecycle::{STAGES, Stage};
use hanse_schema::value::{items, text};
use serde_json::Value;

use crate::path_reference::PathReference;

/// The fields that decide the creation of a workspace. A missing or malformed field is empty, and leaves the others
/// in force: a copy from another region has not passed this region's validation.
#[derive(Debug, Clone, Default)]
pub struct TypeSpec {
    /// The stages in which a workspace waits for this type's controller: `initializer` and `terminator`.
    pub stages: Vec<&'static Stage>,
    /// `extend.with`.
    pub bases: Vec<PathReference>,
    /// `defaultChildWorkspaceType`.
    pub default_child: PathReference,
    /// `limitAllowedParents`.
    pub parents: TypeLimit,
    /// `limitAllowedChildren`.
    pub children: TypeLimit,
    /// `defaultAPIBindings`.
    pub default_bindings: Vec<PathReference>,
    /// Whether `defaultAPIBindingLifecycle` is `Maintain`.
    pub maintains_bindings: bool,
    /// `additionalWorkspaceLabels`.
    pub labels: Vec<(String, String)>,
}

/// Limits the types of a workspace's parent or children.
#[derive(Debug, Clone, Default)]
pub struct TypeLimit {
    /// Allows no type.
    pub none: bool,
    /// The allowed types. An empty list allows all.
    pub types: Vec<PathReference>,
}

impl TypeSpec {
    /// Reads a WorkspaceType.
    #[must_use]
    pub fn of(object: &Value) -> Self {
        let spec = &object["spec"];
        let references = |list: &Value| items(list).iter().map(PathReference::of).collect();
        let limit = |limit: &Value| TypeLimit { none: limit["none"] == true, types: references(&limit["types"]) };
        let labels = spec["additionalWorkspaceLabels"].as_object().into_iter().flatten();
        Self {
            stages: STAGES.iter().filter(|stage| spec[stage.actor] == true).collect(),
            bases: references(&spec["extend"]["with"]),
            default_child: PathReference::of(&spec["defaultChildWorkspaceType"]),
            parents: limit(&spec["limitAllowedParents"]),
            children: limit(&spec["limitAllowedChildren"]),
            default_bindings: items(&spec["defaultAPIBindings"])
                .iter()
                .map(PathReference::of_default_binding)
                .collect(),
            maintains_bindings: spec["defaultAPIBindingLifecycle"] == "Maintain",
            labels: labels.map(|(key, value)| (key.clone(), text(value).to_owned())).collect(),
        }
    }
}
