//! A user, and the groups that decide what it may do.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// A user, as authorization and the objects that it makes see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct User {
    /// Name, for example `kcp-admin`.
    pub name: String,
    /// Unique id, may be empty.
    pub uid: String,
    /// Groups, `system:authenticated` or `system:unauthenticated` among them.
    pub groups: Vec<String>,
    /// What else is known, by key: which token it was, for instance.
    pub extra: BTreeMap<String, Vec<String>>,
}

/// Members may do everything, everywhere, by every path.
pub const MASTERS: &str = "system:masters";
/// kcp's administrators: everything but what is reserved to [`MASTERS`].
pub const KCP_ADMIN: &str = "system:kcp:admin";
const AUTHENTICATED: &str = "system:authenticated";

impl User {
    /// The user of a request without credentials.
    #[must_use]
    pub fn anonymous() -> Self {
        Self {
            name: "system:anonymous".to_owned(),
            uid: String::new(),
            groups: vec!["system:unauthenticated".to_owned()],
            extra: BTreeMap::new(),
        }
    }

    /// Whom admission sees when an operator restores a workspace. It has no rights.
    pub(crate) fn restorer() -> Self {
        Self { name: "system:hanse:restore".to_owned(), ..Self::default() }
    }

    /// Whether the user is a member.
    #[must_use]
    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// As Kubernetes' `UserInfo`.
    pub(crate) fn to_json(&self) -> Value {
        let mut info = Map::new();
        if !self.name.is_empty() {
            info.insert("username".to_owned(), Value::from(self.name.as_str()));
        }
        if !self.uid.is_empty() {
            info.insert("uid".to_owned(), Value::from(self.uid.as_str()));
        }
        if !self.groups.is_empty() {
            info.insert("groups".to_owned(), Value::from(self.groups.clone()));
        }
        if !self.extra.is_empty() {
            info.insert("extra".to_owned(), json!(self.extra));
        }
        Value::Object(info)
    }

    pub(crate) fn authenticated(name: &str, uid: &str, groups: impl Iterator<Item = String>) -> Self {
        let mut groups: Vec<String> = groups.filter(|group| !group.is_empty() && group != AUTHENTICATED).collect();
        groups.push(AUTHENTICATED.to_owned());
        Self { name: name.to_owned(), uid: uid.to_owned(), groups, extra: BTreeMap::new() }
    }
}
