//! Field managers: their identity, owned fields, API version and time of last change.

use super::set::Set;
use super::value::{self, Html};

/// The kind of write that a manager performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// Server-side apply.
    Apply,
    /// Any other write.
    Update,
}

impl Operation {
    /// The value of `operation` in `managedFields`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Apply => "Apply",
            Self::Update => "Update",
        }
    }
}

/// The key that distinguishes field managers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    /// Name given by the client.
    pub manager: String,
    /// The kind of write.
    pub operation: Operation,
    /// API version of the writes. Empty for `Apply` managers, whose identity spans all versions.
    pub api_version: String,
    /// Subresource through which it writes; empty for the object itself.
    pub subresource: String,
}

impl Identity {
    /// Creates an identity. An empty name becomes `unknown`.
    #[must_use]
    pub fn new(manager: &str, operation: Operation, api_version: &str, subresource: &str) -> Self {
        let manager = if manager.is_empty() { "unknown" } else { manager };
        Self {
            manager: manager.to_owned(),
            operation,
            api_version: if operation == Operation::Apply { String::new() } else { api_version.to_owned() },
            subresource: subresource.to_owned(),
        }
    }

    /// Upstream's string encoding of the identity, by which it sorts managers.
    pub(crate) fn sort_key(&self) -> String {
        let mut key = String::from("{");
        let fields = [
            ("manager", self.manager.as_str()),
            ("operation", self.operation.as_str()),
            ("apiVersion", &self.api_version),
            ("subresource", &self.subresource),
        ];
        for (name, text) in fields {
            if !text.is_empty() {
                if key.len() > 1 {
                    key.push(',');
                }
                value::push_text(&mut key, name, Html::Plain);
                key.push(':');
                value::push_text(&mut key, text, Html::Escaped);
            }
        }
        key.push('}');
        key
    }
}

/// An entry of `managedFields`.
#[derive(Clone, Debug)]
pub struct Manager {
    /// The manager's identity.
    pub identity: Identity,
    /// The API version that the field paths refer to.
    pub api_version: String,
    /// The fields that it owns.
    pub set: Set,
    /// Time of the last change: RFC 3339 in UTC, with seconds.
    pub time: Option<String>,
}
