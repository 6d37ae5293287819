//! The `spec` of a Workspace as a struct.

use hanse_api_kinds::path_reference::PathReference;
use serde_json::Value;

/// The fields that decide a workspace's type and placement.
#[derive(Debug)]
pub(crate) struct WorkspaceSpec<'a> {
    /// `type`; `None` selects the default child type of the parent.
    pub(crate) of_type: Option<PathReference>,
    /// Whether `mount` is set.
    pub(crate) has_mount: bool,
    /// `location.selector`, a label selector for regions.
    pub(crate) selector: Option<&'a Value>,
}

impl<'a> WorkspaceSpec<'a> {
    pub(crate) fn of(workspace: &'a Value) -> Self {
        let spec = &workspace["spec"];
        let present = |field: &'a Value| (!field.is_null()).then_some(field);
        Self {
            of_type: present(&spec["type"]).map(PathReference::of),
            has_mount: spec["mount"].is_object(),
            selector: present(&spec["location"]["selector"]),
        }
    }
}
