//! The user type, and the well-known groups.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// A user, as seen by authorization and recorded in the objects that the user creates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct User {
    /// Name, for example `kcp-admin`.
    pub name: String,
    /// Unique id, may be empty.
    pub uid: String,
    /// Groups, `system:authenticated` or `system:unauthenticated` among them.
    pub groups: Vec<String>,
    /// Additional attributes by key, such as the id of the token.
    pub extra: BTreeMap<String, Vec<String>>,
}

/// The superuser group: members may do everything in every logical cluster, through every URL path.
pub const MASTERS: &str = "system:masters";
/// kcp's administrators: everything but what is reserved to [`MASTERS`].
pub const KCP_ADMIN: &str = "system:kcp:admin";
/// The group of all users with valid credentials.
pub const AUTHENTICATED: &str = "system:authenticated";
/// Key of `extra`: the logical clusters in which the user's identity is valid. Elsewhere the user is anonymous.
pub const SCOPES: &str = "authentication.kcp.io/scopes";
/// Key of `extra`: the logical cluster that has authenticated the user.
pub const ORIGIN: &str = "authentication.kcp.io/cluster-name";
/// The prefix of service accounts' user names.
pub const ACCOUNT_PREFIX: &str = "system:serviceaccount:";
/// Key of `extra`: the logical cluster that has approved the user's certificate, and which the user may therefore enter.
pub const CERTIFIED_BY: &str = "authentication.hanse.dev/certified-by";

impl User {
    /// The user of a request without credentials.
    #[must_use]
    pub(crate) fn anonymous() -> Self {
        Self {
            name: "system:anonymous".to_owned(),
            uid: String::new(),
            groups: vec!["system:unauthenticated".to_owned()],
            extra: BTreeMap::new(),
        }
    }

    /// The user that admission sees when an operator restores a workspace. It has no permissions.
    pub fn restorer() -> Self {
        Self { name: "system:hanse:restore".to_owned(), ..Self::default() }
    }

    /// Whether the user is a member.
    #[must_use]
    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// Whether the user is in [`MASTERS`], without a scope.
    pub fn is_master(&self) -> bool {
        self.is_in(MASTERS) && !self.extra.contains_key(SCOPES)
    }

    /// Whether the user may do everything in all logical clusters.
    pub fn is_administrator(&self) -> bool {
        // The groups of a service account count only in its own logical cluster.
        let is_account_of_one = || self.name.starts_with(ACCOUNT_PREFIX) && self.extra.contains_key(ORIGIN);
        self.is_master() || self.is_in(KCP_ADMIN) && !self.extra.contains_key(SCOPES) && !is_account_of_one()
    }

    /// The values of a key of `extra`.
    pub fn extra(&self, key: &str) -> &[String] {
        self.extra.get(key).map_or(&[], Vec::as_slice)
    }

    /// A service account without an origin, which therefore belongs to the logical cluster of the request.
    pub fn account(namespace: &str, name: &str) -> Self {
        let groups = ["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")];
        Self::authenticated(&format!("system:serviceaccount:{namespace}:{name}"), "", groups.into_iter())
    }

    /// Parses a `UserInfo`, a warrant or the spec of a review. They differ only in the field for the user name, which
    /// `name` selects.
    pub fn from_json(user: &Value, name: &str) -> Self {
        let text = |field: &str| user[field].as_str().unwrap_or_default().to_owned();
        let texts =
            |list: &Value| list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
        let extra = user["extra"].as_object().into_iter().flatten().map(|(key, list)| (key.clone(), texts(list)));
        Self { name: text(name), uid: text("uid"), groups: texts(&user["groups"]), extra: extra.collect() }
    }

    /// Serializes the user as Kubernetes' `UserInfo`.
    pub fn to_json(&self) -> Value {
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

    /// Creates a user whose last group is `system:authenticated`. Drops empty group names.
    pub fn authenticated(name: &str, uid: &str, groups: impl Iterator<Item = String>) -> Self {
        let mut groups: Vec<String> = groups.filter(|group| !group.is_empty() && group != AUTHENTICATED).collect();
        groups.push(AUTHENTICATED.to_owned());
        Self { name: name.to_owned(), uid: uid.to_owned(), groups, extra: BTreeMap::new() }
    }
}
