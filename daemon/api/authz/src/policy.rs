//! The authorization data of one logical cluster, parsed and indexed by subject.

use std::collections::HashMap;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_store::state::ROOT;
use serde_json::Value;

use crate::defaults;
use crate::identity::Identity;
use crate::role::{AGGREGATED, Role, RoleBinding, RoleKind};
use crate::rule::Rule;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_kinds::workspace_type::{BUILT_IN, WORKSPACE_TYPES};
use hanse_api_publication::excerpt::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES};

/// The storage resource name of Roles.
pub(crate) const ROLES: &str = "roles.rbac.authorization.k8s.io";
/// The storage resource name of RoleBindings.
pub(crate) const ROLE_BINDINGS: &str = "rolebindings.rbac.authorization.k8s.io";

/// One parsed object. A new policy shares unchanged entries with its predecessor.
#[derive(Debug, Clone)]
pub(crate) enum Entry {
    /// A role, with its namespace and name.
    Role(Arc<str>, Arc<str>, Arc<Role>),
    Binding(Arc<RoleBinding>),
    /// Any other object, with its resource and name.
    Other(&'static str, Arc<str>, Arc<Value>),
}

impl Entry {
    pub(crate) fn of(resource: &'static str, namespace: &str, object: Value) -> Self {
        let name = hanse_schema::metadata::name(&object).into();
        match resource {
            ROLES | CLUSTER_ROLES => Self::Role(namespace.into(), name, Arc::new(Role::of(&object))),
            ROLE_BINDINGS | CLUSTER_ROLE_BINDINGS => Self::Binding(Arc::new(RoleBinding::of(namespace, &object))),
            _ => Self::Other(resource, name, Arc::new(object)),
        }
    }
}

type ByName<T> = HashMap<Arc<str>, T>;

/// The policy of a logical cluster. If the home is in another region, it holds only published objects, so no Roles or
/// RoleBindings.
#[derive(Debug)]
pub struct Policy {
    /// The logical cluster that the policy governs.
    pub cluster: ClusterId,
    /// By namespace and name.
    roles: ByName<ByName<Arc<Role>>>,
    /// The ClusterRoles that aggregate into default roles.
    additions: Vec<Arc<Role>>,
    bindings: Vec<Arc<RoleBinding>>,
    by_user: ByName<Vec<Arc<RoleBinding>>>,
    by_group: ByName<Vec<Arc<RoleBinding>>>,
    /// By resource and name.
    others: HashMap<&'static str, ByName<Arc<Value>>>,
}

impl Policy {
    pub(crate) fn new(cluster: ClusterId, entries: impl IntoIterator<Item = Entry>) -> Self {
        let (roles, additions, bindings, by_user, by_group, others) = Default::default();
        let mut policy = Self { cluster, roles, additions, bindings, by_user, by_group, others };
        for entry in entries {
            match entry {
                Entry::Role(namespace, name, role) => {
                    if namespace.is_empty() && role.aggregates_to.is_some() {
                        policy.additions.push(Arc::clone(&role));
                    }
                    policy.roles.entry(namespace).or_default().insert(name, role);
                }
                Entry::Binding(binding) => policy.bind(binding),
                Entry::Other(resource, name, object) => {
                    drop(policy.others.entry(resource).or_default().insert(name, object))
                }
            }
        }
        if policy.cluster.as_str() == ROOT {
            for binding in defaults::of_root() {
                if !policy.bindings.iter().any(|own| own.namespace.is_empty() && own.name == binding.name) {
                    policy.bind(Arc::new(binding));
                }
            }
        }
        policy
    }

    fn bind(&mut self, binding: Arc<RoleBinding>) {
        for (index, names) in [(&mut self.by_user, &binding.users), (&mut self.by_group, &binding.groups)] {
            for name in names {
                let bound = index.entry(Arc::clone(name)).or_default();
                if !bound.last().is_some_and(|last| Arc::ptr_eq(last, &binding)) {
                    bound.push(Arc::clone(&binding));
                }
            }
        }
        self.bindings.push(binding);
    }

    /// A published object that is neither role nor binding.
    pub fn object(&self, resource: &str, name: &str) -> Option<&Arc<Value>> {
        self.others.get(resource)?.get(name)
    }

    /// A WorkspaceType of this logical cluster.
    pub fn workspace_type(&self, name: &str) -> Option<&Arc<Value>> {
        let built_in =
            || BUILT_IN.iter().find(|object| self.cluster.as_str() == ROOT && object["metadata"]["name"] == name);
        self.object(WORKSPACE_TYPES, name).or_else(built_in)
    }

    /// The LogicalCluster; null for one that is ready and requires no groups.
    pub fn description(&self) -> &Value {
        self.object(LOGICAL_CLUSTERS, hanse_schema::metadata::LOGICAL_CLUSTER_NAME)
            .map_or(&Value::Null, |object| object)
    }

    /// All bindings, the default ones last.
    pub fn bindings(&self) -> impl Iterator<Item = &RoleBinding> {
        self.bindings.iter().map(|binding| &**binding).chain(&*defaults::EVERYWHERE)
    }

    /// The bindings that match the user and apply in a namespace. Costs one lookup for each of the user's names and
    /// groups, regardless of the number of other bindings.
    pub(crate) fn bindings_of<'a>(
        &'a self,
        who: &'a Identity<'a>,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a RoleBinding> {
        let by_name = who.names.iter().filter_map(|name| self.by_user.get(&**name));
        let by_group = who.groups.iter().filter_map(|group| self.by_group.get(&**group));
        let default = defaults::EVERYWHERE.iter().filter(|binding| binding.groups.iter().any(|group| who.is_in(group)));
        by_name
            .chain(by_group)
            .flatten()
            .map(|binding| &**binding)
            .filter(|binding| binding.holds_in(namespace))
            .chain(default)
    }

    /// The rules of a binding's role; `None` if that role does not exist.
    pub fn rules<'a>(&'a self, binding: &RoleBinding) -> Option<impl Iterator<Item = &'a Rule> + use<'a>> {
        let stored = |namespace: &str| Some(&*self.roles.get(namespace)?.get(&*binding.role)?.rules);
        let stored = match binding.role_kind {
            RoleKind::Role => Some(
                stored(&binding.namespace).or_else(|| defaults::namespaced_role(&binding.namespace, &binding.role))?,
            ),
            RoleKind::ClusterRole => stored(""),
            RoleKind::Default => None,
        };
        let rank = AGGREGATED.iter().position(|name| stored.is_none() && *name == binding.role);
        let added = self.additions.iter().filter(move |role| role.aggregates_to <= rank).flat_map(|role| &role.rules);
        Some(stored.or_else(|| defaults::role(&binding.role))?.iter().chain(added))
    }
}
