//! References to an object of another workspace.

use std::fmt;

use hanse_schema::value::text;
use serde_json::Value;

/// Names a WorkspaceType or an APIExport.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PathReference {
    /// The path or the id of the workspace. It may be empty: the meaning of that depends on the field.
    pub path: String,
    /// The name of the object.
    pub name: String,
}

impl PathReference {
    /// Reads `{path, name}`.
    #[must_use]
    pub fn of(reference: &Value) -> Self {
        Self { path: text(&reference["path"]).to_owned(), name: text(&reference["name"]).to_owned() }
    }

    /// Reads `{path, export}`, an item of `defaultAPIBindings`.
    pub(crate) fn of_default_binding(reference: &Value) -> Self {
        Self { path: text(&reference["path"]).to_owned(), name: text(&reference["export"]).to_owned() }
    }
}

impl fmt::Display for PathReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.name)
    }
}
