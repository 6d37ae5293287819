//! Roles and bindings, reduced to the fields that authorization needs.

use std::sync::Arc;

use hanse_schema::metadata;
use hanse_schema::value::{items, text};
use serde_json::Value;

use crate::platform;
use crate::rule::Rule;

/// The aggregated default roles. Each includes those before it.
pub(crate) const AGGREGATED: [&str; 3] = ["view", "edit", "admin"];

/// The default member of each of them.
pub(crate) const DEFAULT_MEMBERS: [&str; 3] =
    ["system:aggregate-to-view", "system:aggregate-to-edit", "system:aggregate-to-admin"];

/// A Role or a ClusterRole.
#[derive(Debug)]
pub(crate) struct Role {
    pub(crate) rules: Vec<Rule>,
    /// For each role in [`AGGREGATED`], whether this one is among its own members.
    pub(crate) aggregates_to: [bool; 3],
}

impl Role {
    pub(crate) fn of(object: &Value) -> Self {
        let adds_to =
            |role| metadata::label(object, &format!("rbac.authorization.k8s.io/aggregate-to-{role}")) == Some("true");
        Self { rules: Rule::list(&object["rules"]), aggregates_to: AGGREGATED.map(adds_to) }
    }

    /// An estimate of the memory that it takes in a policy.
    pub(crate) fn bytes(&self) -> usize {
        let lists =
            self.rules.iter().flat_map(|rule| [&rule.verbs, &rule.groups, &rule.resources, &rule.names, &rule.paths]);
        160 + self.rules.len() * size_of::<Rule>() + lists.flatten().map(|text| 40 + text.len()).sum::<usize>()
    }
}

/// A RoleBinding, or a ClusterRoleBinding.
#[derive(Debug, Default)]
pub struct RoleBinding {
    /// The binding's `metadata.name`.
    pub name: String,
    /// Empty for a ClusterRoleBinding.
    pub namespace: String,
    /// The name of the granted role, from `roleRef`.
    pub role: String,
    /// Whether `role` names a Role or a ClusterRole.
    pub role_kind: RoleKind,
    /// Includes service accounts, by their user names.
    pub users: Vec<Arc<str>>,
    /// The names of the group subjects.
    pub groups: Vec<Arc<str>>,
    /// Whether it is a ClusterRoleBinding of `admin` with the annotation of [`platform`].
    pub manages: bool,
    /// Whether it is stored in `system:admin`, so that no role of a workspace may change what it grants.
    pub is_shared: bool,
}

/// The scope in which a binding's role is looked up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RoleKind {
    /// In the binding's namespace.
    Role,
    /// Among the stored ClusterRoles, then among the default ones.
    ClusterRole,
    /// Among the default ones only: a stored role must not change what a default binding grants.
    #[default]
    Default,
}

impl RoleBinding {
    pub(crate) fn of(namespace: &str, object: &Value) -> Self {
        let (mut users, mut groups) = (Vec::new(), Vec::new());
        for subject in items(&object["subjects"]) {
            let name = text(&subject["name"]);
            let place = [text(&subject["namespace"]), namespace].into_iter().find(|place| !place.is_empty());
            match text(&subject["kind"]) {
                "User" => users.push(name.into()),
                "Group" => groups.push(name.into()),
                "ServiceAccount" => {
                    users.extend(place.map(|place| format!("system:serviceaccount:{place}:{name}").into()))
                }
                _ => {}
            }
        }
        Self {
            name: metadata::name(object).to_owned(),
            namespace: namespace.to_owned(),
            role: text(&object["roleRef"]["name"]).to_owned(),
            role_kind: if object["roleRef"]["kind"] == "Role" { RoleKind::Role } else { RoleKind::ClusterRole },
            users,
            groups,
            manages: namespace.is_empty() && platform::binds_admin(object) && platform::is_marked(object),
            is_shared: false,
        }
    }

    /// An estimate of the memory that it takes in a policy, with the index of its subjects.
    pub(crate) fn bytes(&self) -> usize {
        let subjects = self.subjects().map(|(_, name)| 288 + 2 * name.len());
        224 + self.name.len() + self.role.len() + subjects.sum::<usize>()
    }

    /// Whether the binding applies in a namespace. The empty namespace is the cluster scope.
    pub(crate) fn holds_in(&self, namespace: &str) -> bool {
        self.namespace.is_empty() || self.namespace == namespace
    }

    /// Kind and name of each subject.
    pub fn subjects(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.users.iter().map(|name| ("User", &**name)).chain(self.groups.iter().map(|name| ("Group", &**name)))
    }
}
